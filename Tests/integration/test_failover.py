"""Failovers in clusters of Apus, Redis and Valkey, in which Apus nodes cast the votes; and the lease of a primary."""

import signal
import time

import pytest

from nodes import SLOTS, join, slot_owners, wait_for_cluster
from wire import Error, command, wait_for

PEERS = ["redis", "valkey"]
#: The kinds of a primary and its replica.
SHARDS = [("apus", "apus"), *[(kind, kind) for kind in PEERS], *[("apus", kind) for kind in PEERS], *[(kind, "apus") for kind in PEERS]]


class MixedCluster:
    """Two primaries that vote, and another primary with a replica, which needs their votes."""

    def __init__(self, start, kinds, *options):
        self.voters = [start("apus", cluster=True) for _ in range(2)]
        self.primary, self.replica = (start(kind, *options, cluster=True) for kind in kinds)
        join([*self.voters, self.primary])
        self.voters[0].meet(self.replica)
        wait_for_cluster(self.nodes)
        assert self.replica.call("CLUSTER", "REPLICATE", self.primary.id) == "OK"
        self.replica.wait_for_link()
        self.wait_until_all_see(self.replica, "slave")

    @property
    def nodes(self):
        return [*self.voters, self.primary, self.replica]

    @property
    def running(self):
        return [node for node in self.nodes if node.process.poll() is None]

    def wait_until_all_see(self, node, flag, seconds=30):
        identifier = node.id
        for other in self.running:
            wait_for(lambda: flag in other.flags(identifier), seconds, 0.05, f"{other} sees that {node} is {flag}")

    def read_from_replica(self, key):
        with self.replica.wire() as wire:
            assert wire.call("READONLY") == "OK"
            return wire.call("GET", key)

    def has_taken_over(self):
        """Whether every running node reports the replica as the owner of the primary's slots, and the cluster as ok."""
        share = (SLOTS * 2 // 3, SLOTS - 1, self.replica.port)
        return all(share in slot_owners(node) and node.info()["cluster_state"] == "ok" for node in self.running)

    def vote_epoch(self, voter):
        """Returns the last epoch in which the voter voted, from its nodes.conf."""
        return int((voter.folder / "nodes.conf").read_text().split("lastVoteEpoch ")[1])


@pytest.fixture(params=SHARDS, ids="<-".join)
def cluster(start, request):
    return MixedCluster(start, request.param)


@pytest.mark.parametrize("kind", ["apus", *PEERS])
def test_a_replica_redirects_writes_to_its_primary(start, kind):
    primary, replica = (start(kind, cluster=True) for _ in range(2))
    join([primary])
    primary.meet(replica)
    wait_for(lambda: replica.call("CLUSTER", "REPLICATE", primary.id) == "OK", what="it becomes a replica")
    replica.wait_for_link()
    moved = Error(f"MOVED 15495 127.0.0.1:{primary.port}")
    wait_for(lambda: replica.call("GET", "a") == moved, what="the replica knows who owns the slots")

    with replica.wire() as wire:
        for role in ("READWRITE", "READONLY"):
            assert wire.pipeline([[role], ["SET", "a", "1"], ["MULTI"], ["SET", "a", "1"]]) == ["OK", moved, "OK", moved]
            assert str(wire.call("EXEC")).startswith("EXECABORT")
        assert str(wire.call("FLUSHALL")).startswith("READONLY"), "a command without keys is not redirected"


def test_the_replica_of_a_dead_primary_is_elected(cluster):
    assert cluster.primary.call("SET", "a", "kept") == "OK"  # slot 15495, which the primary owns
    assert cluster.primary.call("WAIT", 1, 5000) == 1
    wait_for(lambda: cluster.read_from_replica("a") == b"kept", 10, what="the replica has the key")

    cluster.primary.kill()
    wait_for(cluster.has_taken_over, 30, 0.1, "the replica owns its primary's slots")

    assert all(cluster.vote_epoch(voter) > 0 for voter in cluster.voters)
    assert cluster.replica.call("GET", "a") == b"kept"
    assert cluster.voters[0].call("GET", "a") == Error(f"MOVED 15495 127.0.0.1:{cluster.replica.port}")
    epochs = {node.info()["cluster_current_epoch"] for node in cluster.running}
    assert len(epochs) == 1

    # The former primary returns as a replica of the new one.
    cluster.primary.start()
    cluster.wait_until_all_see(cluster.primary, "slave")
    wait_for_cluster(cluster.nodes)
    assert cluster.has_taken_over()
    assert cluster.replica.call("SET", "a", "new") == "OK"
    assert cluster.replica.call("WAIT", 1, 15000) == 1


@pytest.mark.apus_only
def test_a_replaced_primary_continues_with_its_append_only_file(start):
    cluster = MixedCluster(start, ("apus", "apus"), "--appendonly", "yes", "--appendfsync", "always")
    assert cluster.primary.call("SET", "a", "kept") == "OK"
    assert cluster.primary.call("WAIT", 1, 5000) == 1

    cluster.primary.kill()
    wait_for(cluster.has_taken_over, 30, 0.1, "the replica owns its primary's slots")
    assert cluster.replica.call("SET", "a", "new") == "OK"
    cluster.primary.start()

    cluster.primary.wait_for_log("Successful partial resynchronization")
    wait_for(lambda: cluster.replica.call("WAIT", 1, 1000) == 1, what="it has all changes")
    assert "Full resync" not in cluster.primary.log()


@pytest.mark.parametrize("mode", [(), ("FORCE",), ("TAKEOVER",)], ids=lambda mode: mode[0] if mode else "agreed")
def test_a_replica_can_take_over_on_command(cluster, mode):
    assert cluster.replica.call("CLUSTER", "FAILOVER", *mode) == "OK"

    wait_for(cluster.has_taken_over, 15, 0.05, "the replica owns its primary's slots")
    cluster.wait_until_all_see(cluster.primary, "slave")
    assert any(cluster.vote_epoch(voter) > 0 for voter in cluster.voters) == (mode != ("TAKEOVER",))


#: Pairs of the shutdown method and the servers of (primary, replica). Redis 7.0 has no failover on shutdown.
SUCCESSIONS = [("SIGTERM", ("apus", "apus")), *[("SHUTDOWN", pair) for pair in SHARDS if "redis" not in pair]]


@pytest.mark.parametrize(("way", "kinds"), SUCCESSIONS, ids=lambda value: value if isinstance(value, str) else "<-".join(value))
def test_a_replica_takes_over_when_its_primary_is_shut_down(start, way, kinds):
    cluster = MixedCluster(start, kinds, "--shutdown-on-sigterm", "nosave failover", "--cluster-node-timeout", 60_000)
    with cluster.primary.wire() as wire:
        wire.pipeline([("SET", "a", number) for number in range(1000)])
        if way == "SHUTDOWN":
            wire.send(command("SHUTDOWN", "NOSAVE", "FAILOVER"))
        else:
            cluster.primary.process.send_signal(signal.SIGTERM)
        assert cluster.primary.wait() == 0

    # The node timeout is a minute, so a takeover within 10 seconds must be caused by the shutdown.
    wait_for(cluster.has_taken_over, 10, 0.05, "the replica owns its primary's slots")
    assert cluster.replica.call("GET", "a") == b"999"


@pytest.mark.apus_only
def test_no_replica_takes_over_if_the_shutdown_is_refused(start):
    cluster = MixedCluster(start, ("apus", "apus"))
    (cluster.primary.folder / "dump.rdb").mkdir()  # The data cannot be saved.
    for option in ("SAVE", "SAFE"):
        assert cluster.primary.call("SHUTDOWN", option, "FAILOVER") == Error("ERR Errors trying to SHUTDOWN. Check logs.")
        assert cluster.primary.call("SET", "a", option) == "OK"
    time.sleep(1)
    assert "failover to replica" not in cluster.primary.log()
    assert cluster.primary.call("ROLE")[0] == b"master"


@pytest.mark.apus_only
def test_shutdown_failover_succeeds_without_a_replica(start, workers):
    node = start("apus", cluster=True, workers=workers)
    node.add_slots(0, SLOTS - 1)
    wait_for_cluster([node])
    assert node.call("SHUTDOWN", "SAFE") == Error("ERR Errors trying to SHUTDOWN. Check logs.")
    assert "This is a voting primary" in node.log()
    assert node.call("SET", "a", "b") == "OK"
    with node.wire() as wire:
        wire.send(command("SHUTDOWN", "FAILOVER"))
        assert node.wait() == 0
    assert "Unable to find a replica" in node.log()


def test_a_voter_remembers_the_epoch_of_its_vote_after_a_crash(cluster):
    cluster.primary.kill()
    wait_for(cluster.has_taken_over, 30, 0.1, "the replica owns its primary's slots")
    epochs = [cluster.vote_epoch(voter) for voter in cluster.voters]

    for voter in cluster.voters:
        voter.restart(signal.SIGKILL)
    wait_for(cluster.has_taken_over, 30, 0.1, "the voters are back")

    assert [cluster.vote_epoch(voter) for voter in cluster.voters] == epochs
    for voter in cluster.voters:
        assert int(voter.info()["cluster_current_epoch"]) >= max(epochs)


def test_a_node_with_slots_cannot_become_a_replica(start):
    ours, theirs, primary = start("apus", cluster=True), start("redis", cluster=True), start("redis", cluster=True)
    for node in (ours, theirs):
        node.meet(primary)
    wait_for_cluster([ours, theirs, primary], slots=False)
    ours.add_slots(0, 9)
    theirs.add_slots(10, 19)

    for node in (ours, theirs):
        assert node.call("CLUSTER", "REPLICATE", node.id) == Error("ERR Can't replicate myself")
        not_empty = Error("ERR To set a master the node must be empty and without assigned slots.")
        assert node.call("CLUSTER", "REPLICATE", primary.id) == not_empty

    assert ours.call("CLUSTER", "FLUSHSLOTS") == "OK"
    assert ours.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    wait_for(lambda: "slave" in ours.flags(ours.id), what="the node is a replica")
    assert ours.call("CLUSTER", "REPLICATE", "NO", "ONE") == "OK"
    wait_for(lambda: "master" in ours.flags(ours.id), what="the node is a primary again")


def test_replicas_are_listed(cluster):
    for node in cluster.voters:
        assert node.call("CLUSTER", "COUNT-FAILURE-REPORTS", cluster.primary.id) == 0
        for name in ("REPLICAS", "SLAVES"):
            (line,) = node.call("CLUSTER", name, cluster.primary.id)
            assert line.split()[0].decode() == cluster.replica.id
        assert node.call("CLUSTER", "REPLICAS", cluster.replica.id) == Error("ERR The specified node is not a master")


class TestTheLease:
    """A primary without a majority refuses its clients within 98 % of its node timeout, which is 2 seconds here."""

    @pytest.fixture
    def three(self, start, workers):
        nodes = [start("apus", cluster=True, workers=workers) for _ in range(3)]
        join(nodes)
        return nodes

    def test_the_lease_ends_before_other_nodes_can_replace_the_node(self, three):
        alone, *others = three
        with alone.wire() as wire:
            assert wire.call("SET", "b", "v") == "OK"  # slot 3300
            for other in others:
                other.pause()
            began = time.monotonic()
            try:
                sent = began
                while wire.call("SET", "b", "v") == "OK":
                    assert sent - began < 2.0, "a write that was sent after the node timeout was accepted"
                    time.sleep(0.001)
                    sent = time.monotonic()
                assert wire.call("GET", "b") == Error("CLUSTERDOWN The cluster is down")
                wait_for(lambda: alone.info()["cluster_state"] == "fail", 1, what="the cluster thread reports the same")
            finally:
                for other in others:
                    other.resume()
        wait_for_cluster(three)
        assert alone.call("SET", "b", "v") == "OK"

    def test_the_lease_has_ended_when_a_stopped_process_continues(self, three):
        """Requests that arrived while the process was stopped are refused, because the node may have been replaced."""
        sleeper = three[0]
        with sleeper.wire() as wire:
            assert wire.call("SET", "b", "before") == "OK"
            sleeper.pause()
            wire.send(command("SET", "b", "after"))
            time.sleep(2.5)
            sleeper.resume()
            assert wire.read() == Error("CLUSTERDOWN The cluster is down")
        wait_for_cluster(three)
        assert sleeper.call("GET", "b") == b"before"

    def test_the_lease_is_renewed_by_heartbeats(self, three):
        until = time.monotonic() + 10
        with three[0].wire() as wire:
            while time.monotonic() < until:
                assert wire.call("SET", "b", "v") == "OK"
                time.sleep(0.001)
