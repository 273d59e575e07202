"""Exporters, redis-cli and client libraries find the fields and replies that they get from Redis 8 and Valkey."""

import random
import subprocess

import pytest

from wire import Error, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture
def node(start, workers):
    return start("apus", "--enable-debug-command", "yes", workers=workers)


def test_info_counts_reads_writes_and_turns(node):
    before = node.client().info()
    with node.wire() as wire:
        for _ in range(100):
            wire.call("PING")
        wire.call("DEBUG", "SLEEP", 0.05)
        wire.call("PING")
    after = node.client().info()

    def growth(name):
        return after[name] - before[name]

    assert 100 < growth("total_reads_processed") < 120 and 100 < growth("total_writes_processed") < 120
    assert growth("eventloop_cycles") >= 100
    assert growth("eventloop_duration_sum") > 45_000 and growth("eventloop_duration_cmd_sum") > 45_000
    main, whole = (after[f"used_cpu_sys{part}"] + after[f"used_cpu_user{part}"] for part in ("_main_thread", ""))
    assert 0 < main <= whole
    assert after["listener0"] == {"name": "tcp", "bind": "-::*", "port": node.port}
    wait_for(lambda: node.client().info()["instantaneous_eventloop_cycles_per_sec"] > 0)


def test_info_shows_that_active_expiry_is_behind(node):
    node.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    node.call("EVAL", "for i = 1, 50000 do redis.call('SET', i, 1, 'PX', 1) end", 0)

    node.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)

    wait_for_value(0, lambda: node.call("DBSIZE"), seconds=30)
    assert node.client().info()["expired_time_cap_reached_count"] > 0
    wait_for_value(0, lambda: node.client().info()["expired_stale_perc"])


def test_a_writable_replica_counts_and_removes_its_own_keys(node, start):
    primary = start("apus", "--repl-diskless-sync-delay", 0)
    node.call("CONFIG", "SET", "replica-read-only", "no")
    node.call("REPLICAOF", primary.host, primary.port)
    node.wait_for_link()

    with node.wire() as wire:
        wire.pipeline([("SET", "lasting", 1), ("SET", "late", 1, "EX", 1000), ("SET", "soon", 1, "EX", 1000)])
        wait_for_value(2, lambda: node.client().info()["slave_expires_tracked_keys"])
        wire.call("PEXPIRE", "soon", 50)

        wait_for_value(2, lambda: wire.call("DBSIZE"))
    assert node.client().info()["slave_expires_tracked_keys"] == 1


def test_the_numbers_of_clients_follow_their_states(node):
    def counts():
        info = node.client().info("clients")
        return [info[f"{kind}_clients"] for kind in ("blocked", "pubsub", "watching")]

    with node.wire() as blocked, node.wire() as subscriber, node.wire() as watcher:
        blocked.send(b"BLPOP list 0\r\n")
        subscriber.call("SUBSCRIBE", "news")
        watcher.call("WATCH", "key")
        wait_for_value([1, 1, 1], counts)

        node.call("RPUSH", "list", 1)
        blocked.read()
        watcher.call("UNWATCH")
        assert counts() == [0, 1, 0]
    wait_for_value([0, 0, 0], counts)


def test_the_figures_of_the_allocator_follow_a_large_change_at_once(node):
    with node.wire() as wire:
        before, _, after = wire.pipeline(
            [("MEMORY", "STATS"), ("SETRANGE", "large", 8 << 20, "x"), ("MEMORY", "STATS")]
        )

    position = before.index(b"allocator.allocated") + 1
    assert after[position] - before[position] > 7 << 20


def test_memory_stats_names_the_databases_with_keys(node):
    with node.wire() as wire:
        wire.pipeline([("SET", "a", 1), ("SELECT", 3), ("SET", "a", 1), ("SELECT", 5), ("SET", "a", 1), ("DEL", "a")])

    tables = {name: value for name, value in node.client().memory_stats().items() if name.startswith("db.")}

    assert list(tables) == ["db.0", "db.3"] and tables["db.3"]["overhead.hashtable.main"] > 0


def test_latency_latest_has_the_sum_and_the_count(node):
    node.call("CONFIG", "SET", "latency-monitor-threshold", 100)
    for _ in range(2):
        node.call("DEBUG", "SLEEP", 0.11)

    _, _, _, longest, total, count = next(event for event in node.call("LATENCY", "LATEST") if event[0] == b"command")

    assert count == 2 and longest + 100 <= total <= 2 * longest


def test_redis_cli_prints_the_changes_and_confirms_none(node):
    words = ["timeout", "20", "stdbuf", "-oL", "redis-cli", "-p", str(node.port), "--replica"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as cli:
        wait_for_value(1, lambda: node.client().info("replication")["connected_slaves"])
        node.call("SET", "hello", "world")

        assert '"SET","hello","world"\n' in iter(cli.stdout.readline, "")
        cli.terminate()


def test_flushdb_invalidates_for_a_client_that_has_read_nothing(node):
    with node.wire() as wire:
        wire.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON")])
        node.call("FLUSHDB")

        assert wire.read()[0] == b"invalidate"


@pytest.mark.parametrize(
    "commands",
    [
        [("SUBSCRIBE", "a"), ("EXEC",)],
        [("MULTI",), ("SSUBSCRIBE", "a"), ("EXEC",)],
        [(b"fo\xff\0o", b"a\xfe\0b", b"x\ny", "z" * 200)],
        [("EVAL", "local a = redis.call('TIME') for i = 1, 1e5 do end return a[2] == redis.call('TIME')[2]", 0)],
    ],
)
def test_replies_are_those_of_redis_8(node, lasting_redis8, commands):
    with node.wire() as ours, lasting_redis8.wire() as theirs:
        assert ours.pipeline(commands) == theirs.pipeline(commands)


@pytest.fixture(scope="module")
def lasting_redis8(lasting):
    return lasting("redis8")


@pytest.mark.parametrize("seed", range(5))
def test_the_lag_is_the_number_of_unread_entries_if_it_is_known(node, seed):
    draw, known = random.Random(seed), 0
    with node.wire() as wire:
        wire.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
        for step in range(1, 400):
            add = ("XADD", "s", step, "field", 1)
            others = (
                ("XTRIM", "s", "MAXLEN", draw.randrange(8)),
                ("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "s", ">"),
            )
            deletions = [("XDEL", "s", step - draw.randrange(min(step, 9)))] * (seed % 2)
            assert not isinstance(wire.call(*draw.choice([add, add, add, *others, *deletions])), Error)

            group = wire.call("XINFO", "GROUPS", "s")[0]
            if isinstance(group[11], int):
                known += 1
                assert group[11] == len(wire.call("XRANGE", "s", b"(" + group[7], "+")), f"step {step}"
    assert known > (50 if seed % 2 else 398)
