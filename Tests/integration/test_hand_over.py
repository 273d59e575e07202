"""A hand-over that is cut short leaves one owner, and a restart never discards the best copy of a shard.

The key b is in slot 3300, and f in 3168. The first of three primaries owns both. The second one owns c.
"""

import shutil
import time

import pytest

from nodes import join, wait_for_cluster
from test_atomic_migration import migrate, migrations, wait_for_end
from wire import wait_for

pytestmark = pytest.mark.apus_only
WORKERS = [1, 4]
OPTIONS = ["--enable-debug-command", "yes"]
#: No node is declared dead, and no lease ends, during a test.
PATIENT = ["--cluster-node-timeout", 60_000, "--cluster-manual-failover-timeout", 1000]
QUORUM = ["--replica-write-quorum", 1]
TRY_AGAIN = "TRYAGAIN The slot is being handed over to another node"
#: The arguments of DEBUG DROP-CLUSTER-PACKET-FILTER.
NOTHING, EVERYTHING, VOTES = -1, -2, 6


@pytest.fixture
def form(start, workers):
    def form(options, replicas_of=()):
        """Returns three primaries, and a replica for each of the primaries with these numbers."""
        nodes = [start("apus", *OPTIONS, *options, cluster=True, workers=workers) for _ in range(3 + len(replicas_of))]
        join(nodes[:3])
        for replica in nodes[3:]:
            for primary in nodes[:3]:
                replica.meet(primary)
        wait_for_cluster(nodes)
        for replica, number in zip(nodes[3:], replicas_of, strict=True):
            assert replica.call("CLUSTER", "REPLICATE", nodes[number].id) == "OK"
            replica.wait_for_link()
        for replica in nodes[3:]:
            wait_for(lambda r=replica: all("slave" in node.flags(r.id) for node in nodes), what="all know the replica")
        return nodes

    return form


def ignore(node, packets):
    assert node.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", packets) == "OK"


def write(node, key, value):
    wait_for(lambda: node.call("SET", key, value) == "OK", 60, what=f"{node} accepts a write")


def owner(nodes, key, value):
    """Waits for the primary that shows the value."""
    return wait_for(lambda: next((n for n in nodes if n.call("GET", key) == value), None), 60, what=f"{key} is served")


def obstacle(node):
    return node.info()["cluster_handover_obstacle"]


class TestAMigrationWithoutAMajority:
    @pytest.fixture
    def undecided(self, form):
        """The source has offered the slot of b. The target hears nothing, and the third primary is stopped."""
        source, target, voter = nodes = form([*PATIENT, "--appendonly", "yes", "--appendfsync", "always"])
        write(source, "b", "old")
        ignore(target, EVERYTHING)
        voter.pause()
        migrate(source, target, 3300, 3300)
        wait_for(lambda: source.call("SET", "b", "old") == TRY_AGAIN, what="the offer is overdue")
        return nodes

    def test_only_its_slot_waits_until_a_majority_has_cancelled_the_offer(self, undecided):
        source, target, voter = undecided
        assert source.call("GET", "b") == TRY_AGAIN
        assert target.call("SET", "b", "lost").startswith("MOVED 3300 ")
        assert source.call("SET", "f", "other slot") == "OK"
        assert migrations(source)[0]["state"] == "failover-granted"

        voter.resume()
        write(source, "b", "new")
        ignore(target, NOTHING)

        assert wait_for_end(source, target) == ["failed", "failed"]
        assert target.call("CLUSTER", "COUNTKEYSINSLOT", 3300) == 0
        migrate(source, target, 3300, 3300)
        assert wait_for_end(source, target) == ["success", "success"]
        assert target.call("GET", "b") == b"new"

    def test_the_offer_outlasts_a_restart_of_the_source(self, undecided):
        source, _, voter = undecided
        source.kill()
        source.start()
        assert source.info()["cluster_handover_pending"] == "1"

        voter.resume()

        assert owner([source], "b", b"old") is source
        assert source.info()["cluster_handover_pending"] == "0"

    def test_a_target_that_restarts_deletes_the_keys_when_the_offer_has_ended(self, undecided):
        source, target, voter = undecided
        target.kill()
        target.start()
        voter.resume()

        assert owner([source], "b", b"old") is source
        wait_for(lambda: target.info()["cluster_handover_pending"] == "0", what="the target knows the result")
        wait_for(lambda: target.call("DBSIZE") == 0, what="the target has deleted the key")

    def test_an_administrator_can_keep_the_slot(self, undecided):
        source, _, _ = undecided
        wait_for(lambda: "CLUSTER BUMPEPOCH" in obstacle(source), what="the source names the remedy")
        assert "CLUSTER BUMPEPOCH" in source.log()

        assert source.call("CLUSTER", "BUMPEPOCH").startswith("BUMPED ")

        assert source.call("SET", "b", "new") == "OK"
        assert obstacle(source) == "none"


def test_a_replica_without_the_imported_keys_leaves_the_slot_to_the_source(form):
    source, target, voter, replica = form([], replicas_of=[1])
    write(source, "b", "old")
    # The replica cannot connect again, and the target does not hear that it has won.
    assert replica.call("CONFIG", "SET", "masterauth", "wrong") == "OK"
    assert target.call("CLIENT", "KILL", "TYPE", "replica") == 1
    ignore(target, VOTES)
    migrate(source, target, 3300, 3300)
    wait_for(lambda: voter.info()["cluster_handover_open_votes"] == "1", every=0.001, what="the target has votes")

    target.kill()

    wait_for(lambda: "master" in replica.flags(replica.id), 60, what="the replica has replaced the target")
    assert owner([source, replica], "b", b"old") is source


class TestAPlannedFailover:
    def test_the_primary_resumes_only_when_a_majority_has_cancelled_it(self, form):
        primary, *voters, replica = form(PATIENT, replicas_of=[0])
        write(primary, "b", "old")
        for voter in voters:
            voter.pause()
        assert replica.call("CLUSTER", "FAILOVER") == "OK"
        wait_for(lambda: primary.call("GET", "b") == TRY_AGAIN, what="the offer is overdue")
        time.sleep(2)  # By the rules of Redis, the pause would have ended now.
        assert primary.call("SET", "b", "early") == TRY_AGAIN

        for voter in voters:
            voter.resume()

        write(primary, "b", "new")
        assert primary.info()["cluster_handover_pending"] == "0"

    def test_a_replica_without_the_data_does_not_take_over(self, form):
        primary, *_, replica = form(PATIENT, replicas_of=[1])
        write(primary, "b", "old")
        assert primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 100) == "OK"
        assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
        wait_for(lambda: primary.nodes()[replica.id][3] == primary.id, what="the primary knows its replica")

        assert replica.call("CLUSTER", "FAILOVER") == "OK"

        replica.wait_for_log("The manual failover has taken too long")
        assert "slave" in replica.flags(replica.id)
        assert owner([primary], "b", b"old") is primary


class TestRestartsWithAWriteQuorum:
    def test_two_of_three_primaries_without_files_are_replaced(self, form):
        first, second, _, *replicas = form(QUORUM, replicas_of=[0, 1])
        write(first, "b", "one")
        write(second, "c", "two")

        for primary in (first, second):
            primary.kill()
        for primary in (first, second):
            primary.start()

        assert [owner(replicas, "b", b"one"), owner(replicas, "c", b"two")] == replicas

    @pytest.mark.parametrize("keeper", [0, 3], ids=["primary", "replica"])
    def test_the_node_with_files_leads_a_shard_that_has_restarted(self, form, keeper):
        nodes = form(QUORUM, replicas_of=[0, 0])
        shard = [nodes[0], *nodes[3:]]
        write(nodes[0], "b", "saved")
        wait_for(lambda: nodes[keeper].call("DBSIZE") == 1, what="the key has arrived")
        assert nodes[keeper].call("SAVE") == "OK"

        for node in shard:
            node.kill()
        for node in shard:
            node.start()

        assert owner(shard, "b", b"saved") is nodes[keeper]

    @pytest.mark.parametrize("files", ["lost", "old"])
    def test_appendfsync_always_does_not_make_a_primary_trust_wrong_files(self, form, files):
        primary, *_, replica = form([*QUORUM, "--appendonly", "yes", "--appendfsync", "always"], replicas_of=[0])
        folder, backup = primary.folder / "appendonlydir", primary.folder / "backup"
        shutil.copytree(folder, backup)
        write(primary, "b", "acknowledged")
        primary.kill()
        shutil.rmtree(folder)
        if files == "old":
            backup.rename(folder)
        else:
            # The first restart creates empty files, before the replica can take over.
            replica.pause()
            primary.start().kill()
            replica.resume()

        primary.start()

        assert owner([primary, replica], "b", b"acknowledged") is replica

    def test_a_shard_stays_down_while_a_silent_replica_may_have_more(self, form):
        primary, *_, replica = form(QUORUM, replicas_of=[0])
        write(primary, "b", "acknowledged")
        replica.pause()
        primary.kill()
        primary.start()

        wait_for(lambda: "CLUSTER FAILOVER FORCE" in obstacle(primary), 60, what="the primary names the remedy")
        assert primary.call("GET", "b").startswith("CLUSTERDOWN ")

        replica.resume()
        assert owner([replica], "b", b"acknowledged") is replica


def test_a_former_primary_answers_although_it_waits_for_its_disk(form):
    primary, *_, replica = form([*QUORUM, "--appendonly", "yes", "--appendfsync", "always"], replicas_of=[0])
    assert replica.call("CLUSTER", "FAILOVER") == "OK"
    write(replica, "b", "new")

    with primary.wire() as wire:
        assert wire.call("READONLY") == "OK"
        assert wire.call("GET", "b") == b"new"


def test_a_replica_that_has_missed_an_epoch_cannot_synchronize(form):
    primary, *_ = form(QUORUM)
    assert primary.call("CLUSTER", "BUMPEPOCH").startswith(("BUMPED", "STILL"))
    epoch = int(primary.info()["cluster_my_epoch"])

    for known, reply in ((epoch - 1, "NOMASTERLINK"), (epoch, "FULLRESYNC")):
        with primary.wire() as wire:
            assert wire.call("REPLCONF", "primary-epoch", known) == "OK"
            assert wire.call("PSYNC", "?", -1).startswith(reply)


def test_a_member_without_the_rules_is_shown(start):
    nodes = [start("apus", cluster=True), start("apus", cluster=True)]
    join(nodes)
    assert nodes[0].info()["cluster_handover_rules"] == "majority"

    nodes[0].meet(start("redis", cluster=True))

    wait_for(lambda: {node.info()["cluster_handover_rules"] for node in nodes} == {"classic"}, what="all know")
