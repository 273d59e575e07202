"""Each database of `single-shard-databases` has one slot, and otherwise behaves like any database of one server."""

import itertools
import time
from functools import partial

import pytest

import differential
import test_gateway_differential as plain
import test_gateway_script_differential as scripts
import test_redis8_mode
from gateways import (
    TAGS,
    Cluster,
    Repeater,
    SharedCluster,
    counter,
    is_error,
    multi,
    shard_of,
    start_member,
    transactions,
)
from nodes import wait_for_cluster
from placed_keys import KEYS, NAME, SLOTS, TAG, connect, fill, has_all, size
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture(scope="module")
def shared(lasting, workers):
    options = (*plain.OPTIONS, *test_redis8_mode.MODE, f"--{NAME}", "3,8-9", "--repl-diskless-load", "swapdb")
    return SharedCluster(lasting, 6, *options, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def rule(node):
    return node.call("CONFIG", "GET", NAME)[1].decode()


class TestKeys:
    def test_all_requests_run_on_one_shard(self, cluster):
        wire, before = connect(cluster, 8), counter(cluster.replica(2), "transactions")
        fill(wire)
        clear = "for _, key in ipairs(redis.call('KEYS', 'key1*')) do redis.call('DEL', key) end return 1"

        replies = wire.pipeline([("RENAME", "key0", "x"), *multi("INCR a", "INCR b", "DBSIZE"), ("EVAL", clear, 0)])

        assert replies == ["OK", "OK", *["QUEUED"] * 3, [1, 1, 42], 1]
        assert [size(node, 8) for node in cluster.primaries] == [31, 0, 0]
        assert len(wire.call("SCAN", 0, "COUNT", 1000)[1]) == len(wire.call("KEYS", "*")) == 31
        assert wire.pipeline([("FLUSHDB",), ("DBSIZE",)]) == ["OK", 0]
        assert counter(cluster.replica(2), "transactions") == before

    def test_the_ordinary_port_redirects_to_the_slot_of_the_database(self, cluster):
        with cluster.primaries[1].wire() as wire:
            commands = [("SET", "{c}", 0), ("SELECT", 9), ("MSET", "{c}", 9, "b", 9), ("SPUBLISH", "{c}", "")]
            replies = wire.pipeline([*commands, ("SELECT", 8), ("GET", "{c}"), ("SELECT", 0), ("GET", "{c}")])

        moved = f"MOVED {SLOTS[8]} 127.0.0.1:{cluster.primaries[0].port}"
        assert replies == ["OK", "OK", "OK", 0, "OK", moved, "OK", b"0"]

    def test_a_watch_holds_for_a_long_script_before_a_select(self, cluster):
        source = "for i = 1, 50 do local n = redis.call('INCR', KEYS[1]) end return 1"
        commands = [("WATCH", "s"), ("MULTI",), ("EVAL", source, 1, "n"), ("SELECT", 0), ("INCR", "{b}"), ("EXEC",)]

        assert connect(cluster, 3).pipeline(commands)[-1] == [1, "OK", 1]

    def test_a_multi_may_sort_in_a_spread_database(self, cluster):
        connect(cluster, 0).pipeline([("RPUSH", "{b}", 1, 2), ("MSET", "w1", 9, "w2", 8)])

        replies = connect(cluster, 8).pipeline(multi("SET a 1", "SELECT 0", "SORT {b} BY w*"))

        assert replies[-1] == ["OK", "OK", [b"2", b"1"]]

    @pytest.mark.parametrize("key", TAGS)
    def test_move_and_copy_change_the_slot(self, cluster, key):
        commands = [("RPUSH", key, "x"), ("MOVE", key, 8), ("SELECT", 8), ("COPY", key, key, "DB", 9), ("MOVE", key, 1)]

        assert connect(cluster, 0).pipeline(commands) == [1, 1, "OK", 1, 1]
        assert [connect(cluster, database).call("LLEN", key) for database in (0, 1, 8, 9)] == [0, 1, 0, 1]
        cluster.wait_for_replicas()
        assert size(cluster.replica(shard_of(key)), 1) == 1

    def test_keys_in_a_script_locks_no_other_database(self, cluster):
        cluster.configure("busy-reply-threshold", 100)
        wire, others = connect(cluster, 0), [connect(cluster, database) for database in (1, 8)]
        wire.send(command("EVAL", "redis.call('KEYS', '*') while true do end", 0))
        wait_for(lambda: is_error(cluster.primaries[0].call("GET", "{b}"), "BUSY"))

        for other in others:
            assert other.pipeline([("MSET", "a", 1, "b", 1), ("SET", "lock", 1, "PX", 1)]) == ["OK", "OK"]
            wait_for_value(0, partial(other.call, "EXISTS", "lock"))
            assert other.call("FLUSHDB") == "OK"

        assert others[0].call("SCRIPT", "KILL") == "OK" and is_error(wire.read())

    @pytest.mark.slow
    def test_random_requests_have_the_effects_of_one_redis(self, cluster, start):
        single = start("redis8", *plain.OPTIONS)
        program = scripts.Program(cluster.connections.enter_context(single.wire()), has_other_types=False)
        contest, history = scripts.Contest((cluster.replica(1).gateway, single), 2), []
        cluster.connections.callback(contest.close)
        contest.check([["SCRIPT", "LOAD", scripts.SCRIPT], ["FUNCTION", "LOAD", "REPLACE", scripts.LIBRARY]], [])

        for _ in range(differential.ROUNDS):
            units = [program.one_of(program.unit(), [program.command()]) for _ in range(10)]
            contest.check([["SELECT", "3"], *itertools.chain.from_iterable(units)], history)

        for shard, primary in enumerate(cluster.primaries):
            wait_for_value(primary.call("DEBUG", "DIGEST"), partial(cluster.replica(shard).call, "DEBUG", "DIGEST"))


@pytest.mark.not_in_sample
class TestMoves:
    def test_a_database_fails_over_and_moves_under_writes(self, cluster):
        wire, writer, consumer = (connect(cluster, 8) for _ in range(3))
        fill(wire)
        consumer.send(command("BLPOP", "jobs", "other", 0))

        def write(number):
            replies = writer.pipeline([("GET", "key1"), *multi("INCR a", "INCR b"), ("INCR", "c")])
            assert replies[-2:] == [[number + 1] * 2, number + 1]

        with Repeater(write):
            cluster.fail_over(0)
            cluster.wait_for_rest()
            cluster.move_atomically(TAG, 1)

        assert has_all(wire) and size(cluster.replica(1), 8) == 43
        assert (wire.call("RPUSH", "other", "x"), consumer.read()) == (1, [b"other", b"x"])

    def test_a_database_is_whole_while_it_moves_key_by_key(self, cluster):
        wire = connect(cluster, 8)
        fill(wire)
        cluster.open_slot(TAG, 1)
        with cluster.primaries[0].wire() as source:
            source.call("SELECT", 8)
            assert source.call("MIGRATE", *cluster.primaries[1].address, "", 8, 5000, "KEYS", *KEYS[:15]) == "OK"

        assert has_all(wire) and len(wire.call("SCAN", 0, "COUNT", 1000)[1]) == 40
        assert wire.pipeline([("DBSIZE",), ("EVAL", "return #redis.call('KEYS', '*')", 0)]) == [40, 40]
        assert wire.pipeline(multi("SPUBLISH key1 x", "GET key1"))[-1] == [0, b"key1"]
        assert wire.pipeline([("RPUSH", "l", 1, 30), ("SORT", "l", "GET", "key*")])[-1] == [b"key1", b"key30"]
        assert wire.pipeline([("FLUSHDB",), ("EXISTS", *KEYS)]) == ["OK", 0]
        cluster.close_slot(TAG, 1)


class TestChanges:
    @pytest.mark.parametrize("database, value", [(8, "3 9"), (5, "3 5 8-9")])
    def test_a_database_with_keys_keeps_its_placement(self, cluster, database, value):
        wire = connect(cluster, database)
        wire.call("SET", "{c}", 1)

        reply = wire.call("CONFIG", "SET", NAME, value)

        assert f"database {database} is not empty" in reply and "--database" in reply
        assert {rule(node) for node in cluster.nodes} == {"3 8-9"}

    @pytest.mark.parametrize("value", ["0-9", "9-8", "x", "-1", "16", "63", "1-99999999999999999999"])
    def test_an_impossible_rule_is_refused(self, cluster, value):
        assert is_error(cluster.primaries[0].gateway.call("CONFIG", "SET", NAME, value), "ERR")

    def test_clients_that_wait_in_an_empty_database_follow_its_change(self, cluster):
        wire, consumer, watcher = (connect(cluster, 5) for _ in range(3))
        ways = [cluster.primaries[1].call, partial(cluster.replica(0).call, "CLUSTER", "EVERYWHERE")]
        for call, value, owner in zip(ways, ["3 5 8-9", "3 8-9"], [1, 2], strict=True):
            consumer.send(command("BLPOP", "{a}jobs", 0))
            watcher.call("WATCH", "{a}jobs")

            assert not is_error(reply := call("CONFIG", "SET", NAME, value)), reply

            assert (wire.call("RPUSH", "{a}jobs", 1, 2), consumer.read()) == (2, [b"{a}jobs", b"1"])
            assert not watcher.pipeline(multi("PING"))[-1]
            assert size(cluster.primaries[owner], 5) == 1
            assert wire.call("FLUSHDB") == "OK"
            wait_for_value({value}, lambda: {rule(node) for node in cluster.nodes})

    def test_an_open_change_holds_up_only_its_databases(self, cluster):
        administrator, other = connect(cluster, 0, cluster.primaries[0]), connect(cluster, 0, cluster.primaries[1])
        writers = [connect(cluster, database, cluster.primaries[1]) for database in (0, 5)]
        # A change opens its links to all shards before it locks anything.
        for value in ("3 5 8-9", "3 8-9"):
            wait_for_value("OK", partial(administrator.call, "CONFIG", "SET", NAME, value))
        wait_for_value({"3 8-9"}, lambda: {rule(node) for node in cluster.nodes})
        cluster.primaries[2].pause()
        try:
            administrator.begin("CONFIG", "SET", NAME, "3 5 8-9")
            wait_for(lambda: any(entry["slots"] == b"all" for entry in transactions(cluster.primaries[1])))
            other.begin("CONFIG", "SET", NAME, "3 6 8-9")
            writers[1].begin("GET", TAGS[1])

            assert writers[0].call("SET", TAGS[1], 1) == "OK"
            assert writers[1].is_quiet()
        finally:
            cluster.primaries[2].resume()

        # Both changes follow the same rule, so only one of them can succeed.
        (winner,) = [value for wire, value in ((administrator, "3 5 8-9"), (other, "3 6 8-9")) if wire.read() == "OK"]
        assert not writers[1].read()
        wait_for_value({winner}, lambda: {rule(node) for node in cluster.nodes})
        wait_for_value("OK", partial(administrator.call, "CONFIG", "SET", NAME, "3 8-9"))
        wait_for_value({"3 8-9"}, lambda: {rule(node) for node in cluster.nodes})

    @pytest.mark.not_in_sample
    def test_no_write_is_hidden_by_a_change_beside_it(self, cluster):
        writer, administrator = connect(cluster, 5), cluster.primaries[0].gateway

        def write(number):
            assert [writer.call(*words) for words in (("SET", number, 1), ("DEL", number))] == ["OK", 1]

        with Repeater(write):
            for value in ["3 5 8-9", "3 8-9"] * 3:
                wait_for_value("OK", partial(administrator.call, "CONFIG", "SET", NAME, value))


@pytest.mark.not_in_sample
def test_spread_keys_stay_when_all_nodes_restart_with_the_databases_for_queues(start):
    """Compose and `helm template` give an existing cluster the settings of a new one."""
    cluster = Cluster([start_member(start, "--appendonly", "yes") for _ in range(3)])
    fill(connect(cluster, 8, cluster.primaries[2]))
    sizes = [size(node, 8) for node in cluster.nodes]
    cluster.connections.close()

    for node in cluster.nodes:
        node.stop()
        node.options += [f"--{NAME}", "8-15"]
    for node in cluster.nodes:
        node.start()
    wait_for_cluster(cluster.nodes)

    wait_for_value([""] * 3, lambda: [rule(node) for node in cluster.nodes])
    wait_for(lambda: all("outdated-placement" in node.info()["cluster_findings"] for node in cluster.nodes))
    assert (
        all(sizes)
        and [size(node, 8) for node in cluster.nodes] == sizes
        and has_all(connect(cluster, 8, cluster.primaries[2]))
    )
    cluster.connections.close()


@pytest.mark.not_in_sample
def test_the_data_decide_after_a_restart_and_a_new_node_follows(start, workers):
    cluster = Cluster([start_member(start, "--appendonly", "yes", workers=workers) for _ in range(3)])
    owner, wire = cluster.primaries[0], connect(cluster, 8, cluster.primaries[2])
    assert wire.call("CONFIG", "SET", NAME, "8-9") == "OK"
    fill(wire)

    owner.stop()
    owner.options += [f"--{NAME}", "9"]
    owner.start()
    newcomer = start_member(start, workers=workers)
    owner.meet(newcomer)
    wait_for_cluster([*cluster.nodes, newcomer])

    assert has_all(wire) and has_all(connect(cluster, 8, newcomer))
    assert "outdated-placement" in owner.info()["cluster_findings"]
    assert owner.call("DEBUG", "RELOAD") == "OK" and has_all(wire)
    assert owner.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOTS[8], SLOTS[8], "NODE", newcomer.id) == "OK"
    wait_for_value(40, partial(size, newcomer, 8))
    assert has_all(wire)
    cluster.connections.close()


def lone_primary(start, workers):
    node = start_member(start, f"--{NAME}", "8", workers=workers)
    node.add_slots(0, 16383)
    wait_for_cluster([node])
    return node


def call_in_8(node, *words):
    with node.gateway.wire() as wire:
        return wire.pipeline([("SELECT", 8), words])[1]


def test_the_file_of_a_new_replica_does_not_decide_after_a_failover(start, workers):
    primary, replica = lone_primary(start, workers), start_member(start, f"--{NAME}", "8", workers=workers)
    wait_for_value("OK", lambda: primary.call("CONFIG", "SET", NAME, ""))
    assert call_in_8(primary, "SET", "k", 1) == "OK"
    primary.meet(replica)
    wait_for_cluster([primary, replica])
    replica.call("CLUSTER", "REPLICATE", primary.id)
    replica.wait_for_link()

    replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    wait_for_value(b"slave", lambda: primary.call("ROLE")[0])

    assert (rule(replica), call_in_8(replica, "GET", "k")) == ("", b"1")


def test_an_older_rule_does_not_return_with_an_older_dump(start, workers):
    cluster = Cluster([start_member(start, f"--{NAME}", "8", workers=workers) for _ in range(3)])
    old, *others = cluster.nodes
    assert call_in_8(old, "EXISTS", "k") == 0 and old.call("SAVE") == "OK"
    wait_for_value("OK", lambda: old.call("CONFIG", "SET", NAME, ""))
    assert call_in_8(old, "MSET", "{c}", 1, "{a}", 1) == "OK"
    assert [node.call("SAVE") for node in others] == ["OK", "OK"]

    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    wait_for_cluster(cluster.nodes)

    wait_for_value("", partial(rule, old))
    assert call_in_8(old, "EXISTS", "{c}", "{a}") == 2


def test_the_idle_keys_of_a_database_are_evicted_before_fresh_ones(start, workers):
    node = lone_primary(start, workers)
    with node.gateway.wire() as wire:
        wire.pipeline([("SELECT", 8), *(("SET", number, "x" * 4000) for number in range(4000)), ("SELECT", 0)])
        time.sleep(2.1)
        limit = node.client().info("memory")["used_memory"] + 1_000_000
        node.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")
        for number in range(2000):
            wire.call("SET", number, "x" * 4000)

    assert size(node, 0) > 1000 and size(node, 8) < 3500


def test_clusterscan_finds_keys_with_any_hash_tag(start, workers):
    node = lone_primary(start, workers)
    assert call_in_8(node, "SET", "{c}1", 1) == "OK"

    with node.wire() as wire:
        cursor, _ = wire.pipeline([("SELECT", 8), ("CLUSTERSCAN", 0, "MATCH", "{c}*")])[-1]

        assert wire.call("CLUSTERSCAN", cursor, "MATCH", "{c}*") == [b"0", [b"{c}1"]]
