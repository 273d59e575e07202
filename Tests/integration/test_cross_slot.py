"""With `cluster-allow-cross-slot yes`, a cluster of one shard serves keys of several slots, and stays one shard."""

import concurrent.futures
import random

import pytest

import tool
from certificates import Authority
from nodes import SLOTS, join, wait_for_cluster
from single_shard import CROSS_SLOT, SECRET, connect, form
from test_autopilot import Fleet
from wire import Error, command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
WORKERS = [1, 4]
CROSSSLOT = "CROSSSLOT Keys in request don't hash to the same slot"
ONE_SHARD = "ERR cluster-allow-cross-slot keeps this cluster at one shard"
DEBUG = ("--enable-debug-command", "yes")

#: A capital letter stands for a random key of one type, and N for a number.
LINES = (
    """
    MSET K N K N K N | MSETNX K N K N | MGET K K K | DEL K L S Z | UNLINK K H | EXISTS K L S Z | TOUCH K L | LCS K K
    RENAME K K | RENAME L L | RENAME H H | RENAMENX Z Z | COPY S S REPLACE | COPY H H | EXPIRE K 9000 | PERSIST K
    BITOP XOR K K K | PFADD P N N | PFMERGE P P P | PFCOUNT P P | HSET H N N | HEXPIRE H 9000 FIELDS 1 N | HLEN H
    RPUSH L N N N | LMOVE L L LEFT RIGHT | RPOPLPUSH L L | LMPOP 2 L L LEFT | LRANGE L 0 -1 | SORT L STORE L
    SADD S N N N | SMOVE S S N | SUNIONSTORE S S S | SINTERSTORE S S S | SDIFFSTORE S S S | SINTERCARD 2 S S | SORT S
    ZADD Z N N N N | ZUNIONSTORE Z 2 Z S | ZINTER 2 Z Z | ZDIFFSTORE Z 2 Z Z | ZRANGESTORE Z Z 0 2 | ZMPOP 2 Z Z MIN
    SORT L BY nosort GET K* GET # | SORT_RO S GET K* | SORT S GET K* STORE R
""".strip()
    .replace("\n", "|")
    .split("|")
)
SCRIPT = "redis.call('MSET', KEYS[1], ARGV[1], 'K' .. ARGV[1], 1) return redis.call('SORT', KEYS[2], 'GET', 'K*')"


def conversation(length):
    choices = random.Random(1)

    def fill(line):
        number = choices.randrange
        return [
            number(12) if word == "N" else f"{word}{number(12)}" if len(word) == 1 and word.isupper() else word
            for word in line.split()
        ]

    for _ in range(length):
        yield fill(choices.choice(LINES))
        if choices.random() < 0.1:
            yield from [fill("WATCH K L"), ["MULTI"], *map(fill, choices.sample(LINES, 4)), ["EXEC"]]
            yield ["EVAL", choices.choice(["", "#!lua\n"]) + SCRIPT, *fill("2 K S N")]


def test_replies_are_those_of_a_server_without_a_cluster_and_all_copies_agree(start, workers):
    options = ("--appendonly", "yes", "--cluster-slot-stats-enabled", "yes", *DEBUG)
    primary, replica = form(start, *options, replicas=1, workers=workers)
    # The replica and the file must apply the changes whatever the directive says.
    assert replica.call("CONFIG", "SET", "cluster-allow-cross-slot", "no") == "OK"
    with primary.wire() as ours, start("valkey").wire() as theirs:
        for words in conversation(3000):
            assert ours.call(*words) == theirs.call(*words), words
        keys = theirs.call("KEYS", "*")
        assert ours.call("WAIT", 1, 10000) == 1
    assert replica.call("CONFIG", "SET", "cluster-allow-cross-slot", "yes") == "OK"
    digest = primary.call("DEBUG", "DIGEST", "WITHTIMES")

    def check(node):
        assert node.call("DEBUG", "DIGEST", "WITHTIMES") == digest and "CRITICAL" not in node.log()
        assert node.call("EXISTS", *keys) == node.call("DBSIZE") == len(keys) > 30
        assert all(
            key in node.call("CLUSTER", "GETKEYSINSLOT", node.call("CLUSTER", "KEYSLOT", key), 9) for key in keys
        )

    check(primary)
    check(replica)
    replica.kill()
    assert primary.call("CLUSTER", "FORGET", next(name for name in primary.nodes() if name != primary.id)) == "OK"
    primary.restart()
    wait_for_value(len(keys), lambda: primary.call("EXISTS", *keys), 30)
    check(primary)


def test_transactions_and_scripts_are_atomic_across_partitions(start, workers):
    (node,) = form(start, workers=workers)
    accounts = [f"account:{number}" for number in range(20)]
    script = "redis.call('DECR', KEYS[1]) return redis.call('INCR', ARGV[1])"

    def transfer(seed):
        choices = random.Random(seed)
        with node.wire() as wire:
            for _ in range(200):
                source, target = choices.sample(accounts, 2)
                assert isinstance(wire.call("EVAL", script, 1, source, target), int)
                assert len(wire.pipeline([["MULTI"], ["DECR", source], ["INCR", target], ["EXEC"]])[-1]) == 2
                assert sum(int(amount or 0) for amount in wire.call("MGET", *accounts)) == 0

    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(transfer, range(6)))


def test_waiting_watching_and_shard_channels_span_slots(start, workers):
    (node,) = form(start, workers=workers)
    with node.wire() as mover, node.wire() as popper, node.wire() as watcher, node.wire() as subscriber:
        mover.send(command("BLMOVE", "a", "b", "LEFT", "LEFT", 0))
        popper.send(command("BLPOP", "c", "b", 0))
        wait_for_value(2, lambda: node.client().info()["blocked_clients"])
        assert watcher.call("WATCH", "x", "y", "a") == "OK"
        assert [subscriber.call("SSUBSCRIBE", "a", "b")[2], subscriber.read()[2]] == [1, 2]

        node.call("RPUSH", "a", "job")
        node.call("SPUBLISH", "b", "news")

        assert (mover.read(), popper.read()) == (b"job", [b"b", b"job"])
        assert not watcher.pipeline([["MULTI"], ["MSET", "x", 1, "y", 1], ["EXEC"]])[-1]
        assert subscriber.read() == [b"smessage", b"b", b"news"]


def test_sort_and_long_commands_span_slots(start, workers):
    (node,) = form(start, workers=workers)
    node.call("SADD", "a", *range(30000))
    node.call("SADD", "b", *range(20000, 50000))
    node.call("RPUSH", "list", 1, 2, 3)
    node.call("MSET", "weight1", 30, "weight2", 10, "weight3", 20)

    assert node.call("SUNIONSTORE", "c", "a", "b") == 50000
    assert [node.call("SCARD", key) for key in "abc"] == [30000, 30000, 50000]
    assert node.call("SORT", "list", "BY", "weight*") == [b"2", b"3", b"1"]


def test_statistics_count_a_command_for_the_slot_of_its_first_key(start):
    (node,) = form(start, "--cluster-slot-stats-enabled", "yes")

    node.call("MSET", "a", 1, "b", 2)

    slots = [node.call("CLUSTER", "KEYSLOT", key) for key in "ab"]
    rows = [node.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", slot, slot)[0][1] for slot in slots]
    figures = [dict(zip(row[::2], row[1::2], strict=True)) for row in rows]
    assert [(row[b"key-count"], row[b"network-bytes-in"] > 0) for row in figures] == [(1, True), (1, False)]


def test_the_directive_can_change_while_clients_queue_and_wait(start, workers):
    (node,) = form(start, "--cluster-allow-cross-slot", "no", workers=workers)
    assert node.call("MGET", "a", "b") == CROSSSLOT
    assert node.call("CONFIG", "SET", "cluster-allow-cross-slot", "yes") == "OK"
    with node.wire() as waiting, node.wire() as queuing:
        waiting.send(command("BLPOP", "a", "b", 0))
        wait_for_value(1, lambda: node.client().info()["blocked_clients"])
        assert queuing.pipeline([["MULTI"], ["MSET", "a", 1, "b", 2]]) == ["OK", "QUEUED"]

        assert node.call("CONFIG", "SET", "cluster-allow-cross-slot", "no") == "OK"

        assert waiting.read() == queuing.call("EXEC") == CROSSSLOT


def test_no_command_makes_a_second_shard(start):
    primary, spare = form(start, spares=1)
    refusals = [
        primary.call("CLUSTER", "SETSLOT", 0, "MIGRATING", spare.id),
        primary.call("CLUSTER", "SETSLOT", 0, "NODE", spare.id),
        primary.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 9, "NODE", spare.id),
        spare.call("CLUSTER", "SETSLOT", 0, "IMPORTING", primary.id),
        spare.call("CLUSTER", "SETSLOT", 0, "NODE", spare.id),
    ]
    assert "cluster-allow-cross-slot" in tool.run("rebalance", primary, "--yes", code=1).stderr
    assert primary.call("CLUSTER", "DELSLOTS", 0) == spare.call("CLUSTER", "DELSLOTS", 0) == "OK"
    refusals += [spare.call("CLUSTER", "ADDSLOTS", 0), spare.call("CLUSTER", "ADDSLOTSRANGE", 0, 0)]

    assert all(refusal.startswith(ONE_SHARD) for refusal in refusals), refusals
    assert primary.call("CLUSTER", "ADDSLOTS", 0) == "OK"


def test_the_tool_creates_only_one_shard_and_fails_it_over(start):
    nodes = [start("apus", *CROSS_SLOT, cluster=True) for _ in range(3)]

    assert "cluster-allow-cross-slot" in tool.run("create", *nodes, "--replicas", 0, "--yes", code=1).stderr
    tool.run("create", *nodes, "--replicas", 2, "--yes")

    assert list(tool.shares(nodes[0]).values()) == [SLOTS]
    replica = next(node for node in nodes if not tool.is_primary(node))

    tool.run("failover", replica, "--yes")

    assert tool.shares(nodes[0]) == {tool.address(replica): SLOTS}


def test_the_directive_is_refused_with_the_reason(start):
    def refusal(node):
        reply = node.call("CONFIG", "SET", "cluster-allow-cross-slot", "yes")
        assert isinstance(reply, Error)
        return reply

    two = [start("apus", *SECRET, cluster=True) for _ in range(2)]
    join(two)
    unsafe = start("apus", "--cluster-allow-cross-slot", "yes", cluster=True, start=False).launch()

    assert "the cluster has 2 shards" in refusal(two[0])
    assert "cluster-enabled" in refusal(start("apus"))
    assert "cluster-secret" in refusal(start("apus", cluster=True))
    assert unsafe.wait() == 1 and "cluster-secret" in unsafe.log()


def test_another_server_among_the_members_ends_the_effect(start, tmp_path):
    authority = Authority(tmp_path)
    (node,) = connect([authority.start(start, "apus", "--cluster-allow-cross-slot", "yes", cluster=True)], 0)
    assert node.call("MSET", "a", 1, "b", 2) == "OK"

    node.meet(authority.start(start, "valkey", cluster=True))

    wait_for_value(CROSSSLOT, lambda: node.call("MGET", "a", "b"))
    assert "all Apus" in node.call("SENTINEL", "MASTERS")
    assert node.call("CONFIG", "SET", "cluster-allow-cross-slot", "no") == "OK"
    assert "all Apus" in node.call("CONFIG", "SET", "cluster-allow-cross-slot", "yes")


def test_a_second_shard_ends_the_effect_until_it_is_merged(start):
    ours, other = start("apus", *CROSS_SLOT, cluster=True), start("apus", *SECRET, cluster=True)
    ours.add_slots(1, SLOTS - 1)
    other.add_slots(0, 0)
    ours.meet(other)
    wait_for_cluster([ours, other])
    assert ours.call("SET", "a", 1) == other.call("SET", "", 2) == "OK"  # The empty key is in slot 0.

    assert ours.call("MGET", "a", "b") == CROSSSLOT
    assert ours.info()["cluster_allow_cross_slot"] == "no-effect"
    assert "no effect: the cluster has 2 shards" in ours.log()
    assert other.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", ours.id) == "OK"

    wait_for(lambda: ours.call("MGET", "a", "") == [b"1", b"2"], 30)


def test_without_a_sentinel_name_replicas_redirect(start):
    nodes = [start("apus", *CROSS_SLOT, "--cluster-sentinel-name", "", cluster=True) for _ in range(2)]
    primary, replica = connect(nodes, 1)
    with primary.wire() as writer, replica.wire() as reader:
        assert writer.pipeline([["MSET", "a", 1, "b", 2], ["WAIT", 1, 10000]]) == ["OK", 1]

        assert (
            reader.call("MGET", "a", "b")
            == reader.call("MSET", "a", 1, "b", 2)
            == f"MOVED 15495 {tool.address(primary)}"
        )
        assert reader.pipeline([["READONLY"], ["MGET", "a", "b"]]) == ["OK", [b"1", b"2"]]
        assert reader.call("SENTINEL", "MASTERS").startswith("ERR unknown command")


def test_it_is_not_shared_in_a_cluster_of_two_shards(start):
    fleet = Fleet(start, 2, "--cluster-autopilot-replicas", 0, seed_count=1)
    node = fleet.add(2)[0]
    fleet.wait_for_shape(1, 1)

    reply = node.call("CLUSTER", "EVERYWHERE", "CONFIG", "SET", "cluster-allow-cross-slot", "yes")

    assert isinstance(reply, Error) and "the cluster has 2 shards" in str(reply)
