"""A node knows whom it has met: no ordinary event merges two clusters, or lets a replica copy the wrong node."""

import shutil
import socket
import time

import pytest

from nodes import free_port, join, wait_for_cluster
from shards import KEY_COUNT, fill, form, size, wait_for_promotion
from test_atomic_migration import migrate, migrations
from wire import wait_for

pytestmark = pytest.mark.apus_only
WORKERS = [2]
#: The rights that docs/security.md gives the user for replication.
LEAST_RIGHTS = ("replica", "on", ">password", "+psync", "+replconf", "+ping")


@pytest.fixture
def nodes(start, workers):
    def nodes(count, *options, kind="apus"):
        return [
            start(kind, "--enable-debug-command", "yes", *options, cluster=True, workers=workers) for _ in range(count)
        ]

    return nodes


def ids(nodes):
    return {node.info()["cluster_id"] for node in nodes}


def test_the_id_is_shared_by_the_members_and_survives_a_restart(nodes):
    members, (other,) = nodes(3), nodes(1)
    assert ids(members) == {"none"}
    form(members)
    form([other])
    (identity,) = wait_for(lambda: len(found := ids(members)) == 1 and found)

    members[0].restart()

    assert ids(members) == {identity} != ids([other])
    assert f"clusterId {identity}" in (members[0].folder / "nodes.conf").read_text()


@pytest.mark.parametrize("kind", ["redis", "redis8", "valkey"])
def test_the_peers_open_the_file_of_a_node_that_was_reset(nodes, start, kind):
    node, former = nodes(2)
    form([former])
    former.meet(node)
    wait_for_cluster([node, former])
    assert node.call("CLUSTER", "RESET") == "OK"
    node.add_slots(0, 5)
    identifier = node.id
    node.stop()
    peer = start(kind, cluster=True, start=False)
    shutil.copy(node.folder / "nodes.conf", peer.folder)

    assert peer.start().nodes()[identifier][8:] == ["0-5"]


@pytest.mark.parametrize("kind", ["apus", "redis", "valkey"])
def test_a_meet_that_would_delete_keys_needs_force(nodes, kind):
    (ours,), (theirs,) = nodes(1), nodes(1, kind=kind)
    for node in ours, theirs:
        form([node])
        fill(node, "a")
    time.sleep(0.3)

    ours.meet(theirs)
    wait_for(lambda: ours.info()["cluster_meet_refusals"] == "1")
    theirs.meet(ours)
    time.sleep(3)

    assert int(ours.info()["cluster_meet_refusals"]) >= 2
    assert "may hold keys" in ours.info()["cluster_meet_last_refusal"] and "may hold keys" in ours.log()
    assert [(len(node.nodes()), size(node)) for node in (ours, theirs)] == [(1, KEY_COUNT)] * 2
    assert ours.call("CLUSTER", "MEET", theirs.host, theirs.port, "FORCE") == "OK"
    wait_for_cluster([ours, theirs], slots=False)


def assert_refused(node, *others):
    wait_for(lambda: node.info()["cluster_meet_refusals"] != "0")
    assert "may hold keys" in node.info()["cluster_meet_last_refusal"]
    assert [len(other.nodes()) for other in others] == [1] * len(others)


def test_a_key_that_was_just_written_prevents_a_meet(nodes):
    full, empty = nodes(2)
    for node in full, empty:
        form([node])

    with full.wire() as wire:
        assert wire.pipeline([("SET", "key", 1), ("CLUSTER", "MEET", empty.host, empty.port)]) == ["OK", "OK"]

    assert_refused(empty, empty)


def test_a_node_that_is_loading_its_keys_refuses_a_meet(nodes):
    full, empty = nodes(2, "--key-load-delay", 30_000)
    for node in full, empty:
        form([node])
    fill(full, "a")
    full.call("SAVE")
    full.stop()
    full.launch()
    wait_for(lambda: full.log().count("Server initialized") == 2)

    empty.meet(full)

    full.wait_for_log("may hold keys")
    wait_for(lambda: size(full) == KEY_COUNT)


def test_the_parts_of_a_split_cluster_keep_their_keys(nodes):
    first, second = parts = nodes(2)
    form(parts)
    first.call("CLUSTER", "FORGET", second.id)
    second.call("CLUSTER", "FORGET", first.id)
    first.add_slots(8192, 16383)
    second.add_slots(0, 8191)
    wait_for(lambda: all(node.info()["cluster_state"] == "ok" for node in parts))
    fill(first, "a")

    first.meet(second)

    assert_refused(second, second)
    assert size(first) == KEY_COUNT


@pytest.mark.parametrize("kind", ["redis", "valkey"])
@pytest.mark.parametrize("begins", [True, False])
def test_an_empty_node_takes_no_slots_from_a_peer(nodes, kind, begins):
    (ours,), (theirs,) = nodes(1), nodes(1, kind=kind)
    for node, epoch in (theirs, 1), (ours, 2):
        node.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
        node.add_slots(0, 16383)
    wait_for(lambda: theirs.info()["cluster_state"] == "ok")
    fill(theirs, "a")
    sender, receiver = (ours, theirs) if begins else (theirs, ours)

    sender.meet(receiver)

    assert_refused(ours, ours)
    time.sleep(1)
    assert size(theirs) == KEY_COUNT


@pytest.mark.parametrize("closes", [0, 1])
def test_a_meet_succeeds_although_its_first_packets_are_lost(nodes, closes):
    one, other = nodes(2, "--cluster-node-timeout", 4000)
    assert other.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", 2) == "OK"
    assert other.call("DEBUG", "CLOSE-CLUSTER-LINK-ON-PACKET-DROP", closes) == "OK"

    for _ in range(3):
        one.meet(other)
    wait_for(lambda: int(other.info().get("cluster_stats_messages_meet_received", 0)) >= 2)
    assert len(other.nodes()) == 1
    other.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -1)

    wait_for_cluster([one, other], slots=False)


def test_a_node_of_another_cluster_gets_the_address_of_a_hanging_member(nodes, start):
    first, second, spare, stranger = nodes(4)
    form([first, second], [spare])
    spare.kill()
    with socket.create_server(("127.0.0.1", spare.port + 10000), backlog=128):
        time.sleep(5)

    newcomer = start("apus", cluster=True, port=spare.port)
    newcomer.meet(stranger)
    wait_for(lambda: all("noaddr" in str(node.nodes()) for node in (first, second)))
    time.sleep(1)

    assert set(newcomer.nodes()) == set(stranger.nodes()) == {newcomer.id, stranger.id}
    assert len(first.nodes()) == 3


@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_a_forgotten_node_stays_out_until_it_is_met(nodes, kind):
    members, (removed,) = nodes(2, "--cluster-blacklist-ttl", 2), nodes(1, kind=kind)
    form(members, [removed])
    identifier = removed.id
    # Until a heartbeat shows that its handshake has succeeded, a node repeats the MEET.
    pongs = int(removed.info()["cluster_stats_messages_pong_received"])
    wait_for(lambda: int(removed.info()["cluster_stats_messages_pong_received"]) >= pongs + 4)

    for node in members:
        assert node.call("CLUSTER", "FORGET", identifier) == "OK"
    time.sleep(6)
    assert [len(node.nodes()) for node in members] == [2, 2]

    removed.meet(members[0])
    wait_for_cluster([*members, removed])


@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_a_node_that_was_reset_brings_no_member_into_its_new_cluster(nodes, kind):
    former, (leaver, host) = nodes(2, kind=kind), nodes(2)
    form(former, [leaver])
    form([host])
    fill(former[0], "b", 1)
    shard = former[0].call("CLUSTER", "MYSHARDID")

    assert leaver.call("CLUSTER", "RESET", "SOFT") == "OK"
    assert size(leaver) == 0
    leaver.meet(host)
    time.sleep(5)

    assert set(host.nodes()) == set(leaver.nodes()) == {host.id, leaver.id}
    assert host.id not in former[0].nodes()
    assert (size(former[0]), former[0].call("CLUSTER", "MYSHARDID")) == (KEY_COUNT, shard)


def test_a_primary_that_is_reset_after_an_empty_restart_wipes_no_replica(nodes):
    *primaries, replica = nodes(4)
    form(primaries, [replica])
    fill(primaries[0], "b", 1)
    replica.pause()
    primaries[0].kill()

    assert primaries[0].start().call("CLUSTER", "RESET", "SOFT") == "OK"
    replica.resume()

    wait_for_promotion(replica)
    assert size(replica) == KEY_COUNT


@pytest.mark.parametrize("kind", ["apus", "redis", "redis8", "valkey"])
@pytest.mark.parametrize("has_least_rights", [False, True])
def test_a_replica_copies_only_its_primary(start, nodes, kind, has_least_rights):
    rights = ("--user", *LEAST_RIGHTS)
    (primary,) = nodes(1, *rights, kind=kind)
    login = ("--masteruser", "replica", "--masterauth", "password") if has_least_rights else ()
    (replica,) = nodes(1, *login)
    form([primary], [replica])
    fill(primary, "b", 1)

    primary.kill()
    # Its bus has another port, so the replica learns nothing there.
    impostor = start(kind, *rights, "--cluster-port", free_port(), cluster=True, port=primary.port)
    replica.wait_for_log("so no data are copied")

    assert size(replica) == KEY_COUNT
    assert impostor.client().info("stats")["sync_full"] == 0


@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_slots_move_only_to_their_target(nodes, kind):
    (source,), (bystander, target) = nodes(1), nodes(2, kind=kind)
    join([source, bystander, target])
    fill(source, "b")
    assert target.call("CONFIG", "SET", "cluster-announce-port", bystander.port) == "OK"
    wait_for(lambda: f":{bystander.port}@" in source.nodes()[target.id][1], 20)

    migrate(source, target, 3300, 3300)

    wait_for(lambda: migrations(source)[0]["state"] == "failed")
    assert "target node" in migrations(source)[0]["message"]
    assert (size(source), size(bystander)) == (KEY_COUNT, 0)
