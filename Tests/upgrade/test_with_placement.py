"""A version without `single-shard-databases` never gets a key of such a database, and there is a way back to it."""

import shutil
from functools import partial

import pytest

import nodes
import stored
from gateways import Cluster, is_error, multi, start_member
from placed_keys import KEYS, NAME, SLOTS, connect, fill, has_all, size
from test_upgrade import EARLIER, Member
from wire import wait_for, wait_for_value


@pytest.fixture
def add(tmp_path):
    """Starts a node with the given program."""
    members = []

    def start(command, kind, *options, **_):
        members.append(Member(kind, tmp_path / str(len(members)), *options))
        return members[-1].start_as(command)

    yield lambda command: start_member(partial(start, command), "--appendonly", "yes")
    for member in members:
        member.kill()


@pytest.fixture
def cluster(add):
    """Has the present version, and keys in the single-shard database 8."""
    cluster = Cluster([add(nodes.APUS) for _ in range(3)])
    with cluster.connections:
        wait_for_value("OK", partial(cluster.nodes[0].gateway.call, "CONFIG", "SET", NAME, 8))
        fill(connect(cluster, 8, cluster.nodes[0]))
        yield cluster


def test_the_rule_changes_only_after_the_last_member_is_upgraded(add):
    cluster = Cluster([add(command) for command in (nodes.APUS, nodes.APUS, nodes.APUS, EARLIER)])
    change = partial(cluster.nodes[0].gateway.call, "CONFIG", "SET", NAME, 8)
    assert "until all members run" in change()

    assert cluster.nodes[3].stop() == 0
    assert "until all members run" in change()
    cluster.nodes[3].start()

    wait_for_value("OK", change)


def test_an_earlier_member_gets_no_slot_and_no_copy(cluster, add):
    owner, earlier = cluster.nodes[0], add(EARLIER)
    for node in cluster.nodes:
        node.meet(earlier)
    nodes.wait_for_cluster([*cluster.nodes, earlier])

    for words in (
        ("MIGRATESLOTS", "SLOTSRANGE", SLOTS[8], SLOTS[8], "NODE"),
        ("SETSLOT", 1, "MIGRATING"),
        ("SETSLOT", 1, "NODE"),
    ):
        assert "before it gets slots" in owner.call("CLUSTER", *words, earlier.id)

    # Its gateway computes slots from the names. A write through it fails, or reaches the right shard.
    earlier.call("CONFIG", "SET", "gateway-timeout", 500)
    wire = connect(cluster, 8, earlier)
    for words in ("SET", "{a}", 1), ("MSET", "{b}", 1, "{c}", 1), ("EVAL", "return redis.call('SET', '{e}', 1)", 0):
        before = size(owner, 8)
        assert is_error(wire.call(*words)) == (size(owner, 8) == before)
    assert is_error(reply := wire.call("MGET", *KEYS)) or reply == [key.encode() for key in KEYS]

    assert earlier.call("CLUSTER", "REPLICATE", owner.id) == "OK"
    wait_for(lambda: "transaction" in earlier.log(), 30, what="the replica refuses the snapshot")
    assert [size(node, 8) for node in cluster.nodes[1:]] == [0, 0]
    assert earlier.replication()["master_link_status"] == "down" and has_all(connect(cluster, 8, owner))


@pytest.mark.parametrize("name", stored.PLACEMENT_FILES)
def test_an_earlier_member_refuses_the_files(tmp_path, monkeypatch, name):
    shutil.copytree(stored.PLACEMENT / name, tmp_path / "node")
    monkeypatch.setattr(nodes, "APUS", EARLIER)
    node = Member("apus", tmp_path / "node", "--cluster-databases", 16, *stored.PLACEMENT_FILES[name])
    try:
        assert node.launch().wait() == 1
        assert ("transaction" if name == "rdb" else "its format 2 is newer than 1") in node.log()
    finally:
        node.kill()


def test_the_way_back_empties_the_databases_and_rewrites_the_logs(cluster):
    entry = cluster.nodes[0]
    fill(connect(cluster, 0, entry))
    assert connect(cluster, 8, entry).call("FLUSHDB") == "OK"
    assert entry.gateway.call("CONFIG", "SET", NAME, "") == "OK"
    fill(connect(cluster, 8, entry))

    for node in cluster.nodes:
        assert not is_error(node.call("BGREWRITEAOF"))
        wait_for(lambda node=node: b"aof_rewrite_in_progress:0" in node.call("INFO"), what="the rewrite ends")
    for node in cluster.nodes:
        assert node.stop() == 0
        node.start_as(EARLIER)
        cluster.wait_for_rest()
        assert all(has_all(connect(cluster, database, each)) for database in (0, 8) for each in cluster.nodes)


def test_an_earlier_member_gets_no_roles_and_no_conditions_of_exec(add):
    entry, _, earlier = Cluster([add(command) for command in (nodes.APUS, nodes.APUS, EARLIER)]).nodes
    entry.call("ACL", "SETROLE", "r", "~*", "+incr", "+@transaction")
    assert "1.3" in entry.gateway.call("ACL", "SETROLE", "r")
    assert "1.3" in entry.gateway.call("ACL", "SETUSER", "u", "role=r")

    entry.call("ACL", "SETUSER", "u", "on", "nopass", "role=r")
    earlier.call("ACL", "SETUSER", "u", "on", "~*", "+@all")
    with entry.gateway.wire() as wire:
        assert wire.pipeline([("AUTH", "u", ""), ("INCR", "{a}")]) == ["OK", 1]
        assert "1.3" in wire.pipeline([("MULTI",), ("INCR", "{a}"), ("EXEC", "XX", "{a}")])[-1]


def test_new_commands_are_refused_whole_beside_an_earlier_member(add):
    cluster = Cluster([add(command) for command in (nodes.APUS, nodes.APUS, EARLIER)])
    lines = ["ZMOVE {c} {a} MIN", "BZMOVE {a} {e} MIN 0", "MOVE {a} 1 REPLACE", "XREAD MAXCOUNT 1 STREAMS {b} {a} 0 0"]
    script = "redis.call('DEL', '{c}') redis.call(unpack(ARGV))"
    with cluster.nodes[0].gateway.wire() as wire:
        wire.call("ZADD", "{c}", 1, "m")
        for words in map(str.split, lines):
            for calls in [words], multi("DEL {c}", words), [("EVAL", script, 1, "{b}", *words)]:
                assert "Finish the upgrade" in wire.pipeline(calls)[-1], calls
        assert wire.call("KEYS", "*") == [b"{c}"]


def test_no_key_is_blessed_and_no_member_expires_beside_an_earlier_member(add):
    entry = Cluster([add(command) for command in (nodes.APUS, nodes.APUS, EARLIER)]).nodes[0]
    entry.call("SADD", "{b}", "m")
    for line in ("BLESS SET {b} NO-EVICT", "SEXPIRE {b} 9 MEMBERS 1 m", "SADDEX {b} EX 9 MEMBERS 1 n"):
        assert "1.3" in entry.call(*line.split()), line
