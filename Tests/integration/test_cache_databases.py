"""The writes of `cache-databases` wait for no replica and no failover, and all other databases keep their promises."""

import contextlib
import time

import pytest

from gateways import TAGS, Repeater, SharedCluster, counter, fields, is_error, multi, role
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

CACHE, DATA = 1, 4
LEAVE = "redis.call('SELECT', 4) return redis.call('SET', KEYS[1], 1)"


@pytest.fixture(scope="module")
def shared(lasting):
    return SharedCluster(lasting, 6, "--replica-write-quorum-timeout", 20_000, workers=2)


@pytest.fixture
def cluster(shared, request):
    for lent in shared.lend(request):
        lent.configure("replica-write-quorum", 1, "cluster-node-timeout", 60_000, "min-replicas-to-write", 0)
        set_caches(lent, "0-1")
        yield lent


def caches(node):
    return node.info().get("cluster_cache_databases", "")


def set_caches(cluster, value):
    cluster.configure("cache-databases", value)
    wait_for_value([value] * len(cluster.nodes), lambda: [caches(node) for node in cluster.nodes])


def connect(cluster, database, port="gateway"):
    """Connects to the gateway of the third primary, or to the ordinary port of the first."""
    if port == "gateway":
        wire = cluster.connect(cluster.primaries[2])
    else:
        wire = cluster.connections.enter_context(cluster.primaries[0].wire())
    assert wire.call("SELECT", database) == "OK"
    return wire


@contextlib.contextmanager
def stopped(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def send(wire, commands):
    wire.send(b"".join(command(*words) for words in commands))


def last_reply_waits(wire, commands):
    """The replies before the last one may come with it."""
    for words in commands[:-1]:
        assert not is_error(wire.call(*words))
    send(wire, commands[-1:])
    return wire.is_quiet(0.3)


@pytest.mark.parametrize("port", ["gateway", "ordinary"])
def test_a_cache_and_the_readers_of_data_go_on_without_the_replica(cluster, port):
    cache, data = connect(cluster, CACHE, port), connect(cluster, DATA, port)
    assert data.call("SET", "{b}", "kept") == "OK"

    with stopped(cluster.replica(0)):
        assert cache.pipeline([("SET", "{b}", 1), ("INCR", "{b}"), ("MSET", "{b}1", 1, "{b}2", 2)]) == ["OK", 2, "OK"]
        assert cache.pipeline(multi("INCR {b}", "DEL {b}1"))[-1] == [3, 1]
        assert cache.call("EVAL", "return redis.call('INCR', KEYS[1])", 1, "{b}") == 4
        assert data.call("GET", "{b}") == b"kept"
        assert last_reply_waits(data, [("SET", "{b}", "new")])
        assert cache.call("GET", "{b}") == b"4"

    assert data.read() == "OK"


@pytest.mark.parametrize("port", ["gateway", "ordinary"])
@pytest.mark.parametrize(
    "commands",
    [
        [("MOVE", "{b}", DATA)],
        [("COPY", "{b}", "{b}2", "DB", DATA)],
        multi("SELECT 4", "SET {b} 1"),
        multi("GET {b}", "SELECT 4", "GET {b}"),
        [("EVAL", LEAVE, 1, "{b}")],
        [("EVAL", "local v = redis.call('GET', KEYS[1]) redis.call('SELECT', 4) return v", 1, "{b}")],
        [("WATCH", "{b}"), ("SELECT", DATA), *multi("GET {b}")],
    ],
    ids=["move", "copy", "multi", "reading multi", "script", "reading script", "watch"],
)
def test_work_on_both_kinds_waits_for_the_replica(cluster, port, commands):
    wire = connect(cluster, CACHE, port)

    with stopped(cluster.replica(0)):
        assert wire.call("SET", "{b}", 1) == "OK"
        assert last_reply_waits(wire, commands)

    assert not is_error(wire.read())


def test_a_write_after_a_select_in_the_same_pipeline_waits(cluster):
    wire = connect(cluster, CACHE, "ordinary")

    with stopped(cluster.replica(0)):
        send(wire, [("SET", "{b}", 1), ("SELECT", DATA), ("SET", "{b}", 2)])
        assert wire.is_quiet(0.3)

    assert [wire.read() for _ in range(3)] == ["OK"] * 3


def test_a_pipeline_through_both_kinds_waits_only_for_data(cluster):
    wire = connect(cluster, DATA, "ordinary")
    assert wire.call("SET", "{b}", "kept") == "OK"

    with stopped(cluster.replica(0)):
        replies = wire.pipeline([("SELECT", CACHE), ("SET", "{b}", 1), ("SELECT", DATA), ("GET", "{b}")])

    assert replies == ["OK", "OK", "OK", b"kept"]


def test_a_long_command_of_a_cache_blocks_no_reader_of_data(cluster):
    cache, data = connect(cluster, CACHE), connect(cluster, DATA)
    assert cache.call("SADD", "{b}", *range(40_000)) == 40_000 and data.call("SET", "{b}", 1) == "OK"

    with stopped(cluster.replica(0)):
        assert cache.call("SUNIONSTORE", "{b}2", "{b}") == 40_000
        assert data.call("GET", "{b}") == b"1"


@pytest.mark.parametrize(
    "words",
    [
        ("SUNIONSTORE", "{c}", "{b}"),
        (
            "EVAL",
            "local v = redis.call('SCARD', '{b}') redis.call('SELECT', 4) return redis.call('INCRBY', '{c}', v)",
            0,
        ),
    ],
)
def test_a_transaction_across_shards_waits_for_the_cache_keys_that_it_reads(cluster, words):
    wire = connect(cluster, CACHE)

    with stopped(cluster.replica(0)):
        assert wire.call("SADD", "{b}", 1) == 1
        assert last_reply_waits(wire, [words])

    assert wire.read() == 1


def test_a_former_cache_shows_only_confirmed_changes(cluster):
    wire, replica = connect(cluster, CACHE, "ordinary"), cluster.replica(0)

    with stopped(replica):
        assert wire.call("SET", "{b}", 1) == "OK"
        assert cluster.primaries[0].call("CONFIG", "SET", "cache-databases", "") == "OK"
        assert last_reply_waits(wire, [("GET", "{b}")])

    assert wire.read() == b"1"


def test_a_database_is_a_cache_only_while_all_living_members_agree(cluster):
    doubter = cluster.replica(1)

    assert doubter.call("CONFIG", "SET", "cache-databases", "1-2") == "OK"
    wait_for_value({"1"}, lambda: {caches(node) for node in cluster.nodes})

    cluster.configure("cluster-node-timeout", 1000)
    doubter.kill()
    wait_for_value({"0-1"}, lambda: {caches(node) for node in cluster.nodes if node is not doubter}, 30)


def test_only_min_replicas_to_write_refuses_the_writes_of_a_cache(cluster):
    cache, data = connect(cluster, CACHE, "ordinary"), connect(cluster, DATA, "ordinary")
    # A script that leaves the cache would wait for a change of the fixture that the replica has not confirmed.
    assert data.call("SET", "{b}", 0) == "OK"
    cluster.replica(0).kill()
    wait_for(lambda: "too-few-replicas" in cluster.primaries[0].info()["cluster_findings"])

    assert is_error(data.call("SET", "{b}", 1), "NOREPLICAS")
    assert cache.call("SET", "{b}", 1) == "OK" and connect(cluster, CACHE).call("INCR", "{b}") == 2
    assert connect(cluster, CACHE).call("EVAL", "return redis.call('INCR', KEYS[1])", 1, "{b}") == 3
    assert is_error(cache.call("MOVE", "{b}", DATA), "NOREPLICAS")
    assert "NOREPLICAS" in cache.call("EVAL", LEAVE, 1, "{b}")

    assert cluster.primaries[0].call("CONFIG", "SET", "min-replicas-to-write", 1) == "OK"
    assert is_error(cache.call("SET", "{b}", 1), "NOREPLICAS")


@pytest.mark.parametrize("failure", ["kill", "pause"])
def test_a_shard_that_is_down_gives_errors_and_the_others_go_on(cluster, failure):
    cache, data, entry = connect(cluster, CACHE), connect(cluster, DATA), cluster.primaries[2]
    assert cache.call("MSET", *(word for tag in TAGS for word in (tag, 1))) == "OK"
    counts = [counter(entry, name) for name in ("cache_failures", "timeouts")]

    getattr(cluster.primaries[0], failure)()
    begin = time.monotonic()
    assert is_error(cache.call("GET", "{b}"), "CLUSTERDOWN")
    replies = cache.pipeline([("SET", "{b}", 2), ("INCR", "{c}"), ("MGET", *TAGS), ("GET", "{a}"), *multi("GET {b}")])

    others = [("DBSIZE",), ("BLPOP", "{b}", 0), ("XREAD", "STREAMS", "{b}", 0), ("RENAME", "{c}", "{b}"), ("SCAN", 0)]
    assert all(is_error(cache.call(*words), "CLUSTERDOWN") for words in others)
    assert time.monotonic() - begin < 10, "gateway-timeout is 30 s"
    assert [is_error(reply, "CLUSTERDOWN") for reply in replies] == [True, False, True, False, False, False, True]
    assert (replies[1], replies[3]) == (2, b"1")
    assert counter(entry, "cache_failures") > counts[0] and counter(entry, "timeouts") == counts[1]
    assert last_reply_waits(data, [("GET", "{b}")])

    cluster.fail_over(0, "TAKEOVER")
    wait_for(lambda: not is_error(cache.call("GET", "{b}")), 30)


@pytest.mark.parametrize("idle_seconds", [0.5, 2])
def test_an_old_failure_gives_no_error_after_the_primary_has_returned(cluster, idle_seconds):
    cluster.configure("replica-write-quorum", 0)
    cache, primary = connect(cluster, CACHE), cluster.primaries[0]
    primary.kill()
    assert is_error(cache.call("SET", "{b}", 1), "CLUSTERDOWN")
    primary.start()
    set_caches(cluster, "0-1")
    wait_for_value("OK", lambda: primary.call("SET", "{b}", 1), 30)
    time.sleep(idle_seconds)  # A gateway makes an attempt at most twice a second.

    assert cache.call("SET", "{b}", 2) == "OK"


@pytest.mark.parametrize("change", ["failover", "atomic move"])
def test_a_planned_change_loses_no_write_and_gives_no_error(cluster, change):
    wire = connect(cluster, CACHE)

    def step(number):
        replies = wire.pipeline([words for tag in TAGS for words in (("GET", tag), ("SET", tag, number + 1))])
        assert replies == [b"%d" % number, "OK"] * 3

    assert wire.call("MSET", *(word for tag in TAGS for word in (tag, 0))) == "OK"
    with Repeater(step):
        cluster.change(change)


def test_a_pipeline_leaves_at_once_for_all_shards(cluster):
    cache, data = connect(cluster, CACHE), connect(cluster, DATA)
    commands = [("GET", "{b}"), ("SET", "{b}", 1), ("MSET", "{b}1", 1, "{c}1", 1), ("GET", "{c}"), ("SET", "{c}", 1)]
    for wire in cache, data:
        wire.pipeline([("GET", tag) for tag in TAGS])

    def count(database):
        with cluster.primaries[1].wire() as wire:
            return wire.pipeline([("SELECT", database), ("DBSIZE",)])[1]

    assert cluster.primaries[0].call("CLIENT", "PAUSE", 60_000, "WRITE") == "OK"
    send(data, commands)
    send(cache, commands)
    wait_for_value(2, lambda: count(CACHE))
    assert count(DATA) == 0

    assert cluster.primaries[0].call("CLIENT", "UNPAUSE") == "OK"
    assert [cache.read() for _ in commands] == [data.read() for _ in commands]


def test_wait_covers_the_writes_of_a_cache(cluster):
    wire = connect(cluster, CACHE)

    with stopped(cluster.replica(0)):
        assert wire.pipeline([("SET", "{b}", 1), ("WAIT", 1, 100)]) == ["OK", 0]

    assert wire.call("WAIT", 1, 10_000) == 1


def test_a_bulk_load_keeps_pace_with_a_slow_replica(cluster):
    primary, replica = cluster.primaries[0], cluster.replica(0)
    wire, value = connect(cluster, CACHE, "ordinary"), "x" * 100_000
    assert primary.call("CONFIG", "SET", "client-output-buffer-limit", "replica 16mb 0 0") == "OK"
    synchronizations = [fields(primary.call("INFO", "stats"))[name] for name in ("sync_full", "sync_partial_ok")]

    def limp(_):
        with stopped(replica):
            time.sleep(0.5)
        time.sleep(0.1)

    with Repeater(limp, step_count=1):
        for _ in range(30):
            assert wire.pipeline([("SET", "{b}", value)] * 50) == ["OK"] * 50

    assert primary.call("CONFIG", "SET", "client-output-buffer-limit", "replica 256mb 64mb 60") == "OK"
    cluster.wait_for_replicas()
    assert [
        fields(primary.call("INFO", "stats"))[name] for name in ("sync_full", "sync_partial_ok")
    ] == synchronizations
    assert role(primary)["connected_slaves"] == "1"


def test_a_bulk_load_lets_the_full_copy_for_the_quorum_finish(start):
    options = ["--cache-databases", CACHE, "--replica-write-quorum", 1, "--repl-diskless-sync-delay", 0]
    primary = start("apus", *options, "--client-output-buffer-limit", "replica 8mb 0 0", "--rdb-key-save-delay", 20_000)
    replica = start("apus")

    with primary.wire(timeout=60) as wire:
        wire.pipeline([("SELECT", CACHE), *(("SET", number, 1) for number in range(100))])
        with Repeater(lambda _: wire.pipeline([("SET", "large", "x" * 100_000)] * 5)):
            assert replica.call("REPLICAOF", *primary.address) == "OK"
            wait_for_value("OK", lambda: primary.call("SET", "a", 1), 30)

    assert fields(primary.call("INFO", "stats"))["sync_full"] == "1"


def test_a_single_server_has_caches(start, workers):
    primary = start("apus", "--cache-databases", CACHE, "--replica-write-quorum", 1, workers=workers)

    with primary.wire() as wire:
        replies = wire.pipeline([("SET", "a", 1), ("SELECT", CACHE), ("SET", "a", 1)])

    assert is_error(replies[0], "NOREPLICAS") and replies[2] == "OK"
