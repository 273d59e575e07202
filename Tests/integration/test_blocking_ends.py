"""How blocking commands end (timeout, disconnect, CLIENT UNBLOCK, cluster changes), and how INFO, CLIENT LIST, the slow
log and MONITOR show them.

Most tests also run with Valkey 9.1.
"""

import itertools
import random
import time

import pytest

from clients import KEYS, ClientPool, node, pool, valkey
from nodes import give_out_slots, wait_for_cluster
from stopwatch import Stopwatch
from wire import Error, Null, command, wait_for, wait_for_value


def test_monitors_show_a_waiting_command_once(node, pool):
    monitor = pool.client()
    monitor.call("MONITOR")
    waiting = pool.waiting("BLPOP", "a", 0)

    node.call("RPUSH", "a", 1)
    waiting.read()
    node.call("PING")

    monitor.socket.settimeout(5)
    seen = monitor.until(b'"PING"').decode()
    assert (seen.count('"BLPOP" "a" "0"'), seen.count('"RPUSH" "a" "1"'), seen.count("LPOP")) == (1, 1, 1)


def test_an_unblocked_command_is_counted(node, pool):
    node.call("CONFIG", "RESETSTAT")
    client = pool.client()
    number = client.call("CLIENT", "ID")
    assert client.call("BLPOP", "a", 0.01) == Null("null array")
    client.send(command("BLPOP", "a", "b", 0))
    wait_for(lambda: pool.blocked() == 1, what="the client waits")
    node.call("CLIENT", "UNBLOCK", number, "ERROR")
    client.read()

    stats = node.client().info("commandstats")["cmdstat_blpop"]
    errors = node.client().info("errorstats")
    assert (stats["calls"], errors["errorstat_UNBLOCKED"]) == (2, {"count": 1})
    # Like Redis 7.0, Apus counts the unblocked command as a failed call. Valkey 9.1 does not.
    assert stats["failed_calls"] == (1 if node.kind == "apus" else 0)


@pytest.mark.parametrize("version, null", [(2, "null array"), (3, "null")])
@pytest.mark.parametrize("words", [
    ("BLPOP", "a", "b", 0.05), ("BRPOP", "a", "0.05"), ("BLMPOP", 0.05, 2, "a", "b", "LEFT"), ("BLMOVE", "a", "b", "LEFT", "RIGHT", 0.05),
    ("BRPOPLPUSH", "a", "b", 0.05), ("BZPOPMIN", "a", "b", 0.05), ("BZMPOP", 0.05, 2, "a", "b", "MAX"),
])
def test_a_timeout_returns_null_at_the_right_time(node, pool, words, version, null):
    client = pool.client(version)

    with Stopwatch(node) as watch:
        assert client.call(*words) == Null(null)

    assert watch.wall > 0.045 and watch.own < 1
    assert client.call("PING") == "PONG"


@pytest.mark.alone
def test_timeouts_end_after_other_clients_have_disconnected(node, pool):
    waits = list(range(20))
    random.Random(7).shuffle(waits)
    clients = {number: pool.waiting("BLPOP", "a", 1 + number * 0.02) for number in waits}
    gone = [number for number in waits if number % 3 == 0]
    for number in gone:
        clients[number].close()
    wait_for(lambda: node.client().info("clients")["clients_in_timeout_table"] == 20 - len(gone), what="some clients have disconnected")

    for number in sorted(set(waits) - set(gone)):
        assert clients[number].read() == Null("null array")
    assert node.client().info("clients")["clients_in_timeout_table"] == 0


def test_a_disconnected_client_is_not_served(node, pool):
    gone = pool.waiting("BLPOP", "a", "b", 0)
    stays = pool.waiting("BLPOP", "a", 0)
    gone.close()
    wait_for(lambda: pool.blocked() == 1, what="one client waits")

    node.call("RPUSH", "a", 1)

    assert stays.read() == [b"a", b"1"]


def hang_up(node, waiting, number):
    waiting.close()


def kill(node, waiting, number):
    assert node.call("CLIENT", "KILL", "ID", number) == 1


def unblock(node, waiting, number):
    assert node.call("CLIENT", "UNBLOCK", number) == 1


def unblock_with_an_error(node, waiting, number):
    assert node.call("CLIENT", "UNBLOCK", number, "ERROR") == 1


def push(node, waiting, number):
    assert node.call("RPUSH", "a", 1) == 1


def push_to_a_wrong_target(node, waiting, number):
    node.call("SET", "b", "not a list")
    assert node.call("RPUSH", "a", 1) == 1


def wait_for_the_time_out(node, waiting, number):
    assert waiting.read() == Null("null array")


@pytest.mark.parametrize("words, end", [
    (("BLPOP", "a", "b", 100), hang_up), (("BLPOP", "a", "b", 100), kill), (("BLPOP", "a", 100), unblock), (("BLPOP", "a", "b", 100), unblock_with_an_error),
    (("BLPOP", "a", "b", 100), push), (("BLPOP", "a", 0), push), (("BLMOVE", "a", "b", "LEFT", "LEFT", 100), push_to_a_wrong_target),
    (("BLPOP", "a", "b", 0.2), wait_for_the_time_out), (("BZPOPMIN", "a", 0.2), wait_for_the_time_out),
], ids=lambda value: value.__name__ if callable(value) else f"{value[0]} {value[-1]}")
def test_a_wait_is_no_longer_counted_when_it_has_ended(node, pool, words, end):
    waiting = pool.client()
    number = waiting.call("CLIENT", "ID")
    waiting.send(command(*words))
    wait_for_value(1, pool.blocked)
    assert pool.counts("clients_in_timeout_table") == {"clients_in_timeout_table": 0 if words[-1] == 0 else 1}

    end(node, waiting, number)

    wait_for_value({"blocked_clients": 0, "clients_in_timeout_table": 0}, lambda: pool.counts("blocked_clients", "clients_in_timeout_table"))


def test_a_killed_client_is_not_served(node, pool):
    for keys in (["a"], ["a", "b", "c"]):
        killed = pool.client()
        number = killed.call("CLIENT", "ID")
        killed.send(command("BLPOP", *keys, 0))
        wait_for(lambda: pool.blocked() == 1, what="the client waits")

        assert node.call("CLIENT", "KILL", "ID", number) == 1

        assert killed.is_closed()
        node.call("RPUSH", "a", 1)
        assert node.call("LPOP", "a") == b"1"


def test_client_unblock_ends_a_wait(node, pool):
    for keys, (words, reply) in itertools.product((["a"], ["a", "b", "c"]), [
        ([], Null("null array")), (["TIMEOUT"], Null("null array")),
        (["error"], Error("UNBLOCKED client unblocked via CLIENT UNBLOCK")),
    ]):
        client = pool.client()
        number = client.call("CLIENT", "ID")
        assert node.call("CLIENT", "UNBLOCK", number, *words) == 0
        client.send(command("BLPOP", *keys, 0))
        wait_for(lambda: pool.blocked() == 1, what="the client waits")

        assert node.call("CLIENT", "UNBLOCK", number, *words) == 1

        assert client.read() == reply
        assert client.call("PING") == "PONG"
        assert pool.blocked() == 0
    assert node.call("CLIENT", "UNBLOCK", 999_999) == 0
    assert node.call("CLIENT", "UNBLOCK", "x") == Error("ERR value is not an integer or out of range")
    assert node.call("CLIENT", "UNBLOCK", 1, "x") == Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")


def test_waits_are_shown_in_info_and_client_list(node, pool):
    waiting = pool.waiting("BLPOP", "a", "b", "a", 0)
    pool.waiting("BLMOVE", "a", "c", "LEFT", "LEFT", 1000)

    info = node.client().info("clients")
    assert (info["blocked_clients"], info["clients_in_timeout_table"], info["total_blocking_keys"]) == (2, 1, 2)
    assert node.call("CLIENT", "LIST").decode().count("flags=b ") == 2

    node.call("RPUSH", "a", 1)
    assert waiting.read() == [b"a", b"1"]
    info = node.client().info("clients")
    assert (info["blocked_clients"], info["total_blocking_keys"]) == (1, 1)


def test_a_waiting_command_is_counted_once_when_it_ends(node, pool):
    node.call("CONFIG", "RESETSTAT")
    node.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
    node.call("SLOWLOG", "RESET")
    with Stopwatch(node) as blocking:
        waiting = pool.waiting("BRPOP", "a", 0)
        assert "cmdstat_brpop" not in node.client().info("commandstats")
    time.sleep(0.1)

    with Stopwatch(node) as serving:
        node.call("RPUSH", "a", 1)
        waiting.read()

    stats = node.client().info("commandstats")["cmdstat_brpop"]
    assert (stats["calls"], stats["failed_calls"]) == (1, 0)
    assert stats["usec"] / 1e6 < blocking.wall + serving.wall, "the wait does not count"
    logged = [entry[3] for entry in node.call("SLOWLOG", "GET", -1)]
    assert logged.count([b"BRPOP", b"a", b"0"]) == 1
    node.call("CONFIG", "SET", "slowlog-log-slower-than", 10_000)


@pytest.mark.parametrize("keys", [["a"], KEYS], ids=["one key", "several keys"])
def test_disconnected_clients_leave_no_waits_or_descriptors(start, workers, keys):
    node = start("apus", workers=workers)
    descriptors = node.descriptor_count()
    for number in range(1000):
        with node.wire() as client:
            client.send(command("BLPOP", *keys, 0))
            time.sleep(0.0002 * (number % 3) * (number % 5))

    # INFO uses its own connection.
    wait_for_value({"connected_clients": 1, "blocked_clients": 0}, lambda: ClientPool(node).counts("connected_clients", "blocked_clients"))
    wait_for_value(descriptors, node.descriptor_count)
    assert [node.call("RPUSH", key, "x") for key in keys] == [1] * len(keys)
    assert [node.call("LLEN", key) for key in keys] == [1] * len(keys)


@pytest.fixture
def cluster(start, workers):
    nodes = [start("apus", "--cluster-node-timeout", "15000", workers=workers, cluster=True) for _ in range(2)]
    nodes[0].meet(nodes[1])
    give_out_slots(nodes)
    wait_for_cluster(nodes)
    return nodes


@pytest.mark.apus_only
def test_a_client_that_waits_for_a_moved_slot_is_redirected(cluster):
    source, target = cluster
    with ClientPool(source) as pool:
        slot = source.call("CLUSTER", "KEYSLOT", "b")
        assert slot < 8192
        waiting = pool.waiting("BLPOP", "b", 0)
        target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
        # A migrating slot is still served.
        assert waiting.is_quiet(0.3)
        for node in (target, source):
            assert node.call("CLUSTER", "SETSLOT", slot, "NODE", target.id) == "OK"

        assert waiting.read() == Error(f"MOVED {slot} 127.0.0.1:{target.port}")
        assert pool.blocked() == 0


@pytest.mark.apus_only
def test_a_wait_ends_when_the_cluster_is_down(cluster):
    source, _ = cluster
    with ClientPool(source) as pool:
        waiting = pool.waiting("BLPOP", "b", 0)

        assert source.call("CLUSTER", "DELSLOTS", 0) == "OK"

        assert waiting.read() == Error("CLUSTERDOWN The cluster is down")


@pytest.mark.apus_only
@pytest.mark.parametrize("line, reason, expected", [
    ("WAIT 1 0", "TIMEOUT", 0), ("WAITAOF 0 1 0", "TIMEOUT", [0, 0]),
    ("WAIT 1 0", "ERROR", "UNBLOCKED client unblocked via CLIENT UNBLOCK"),
])
def test_client_unblock_ends_the_wait_for_replicas(start, workers, line, reason, expected):
    node = start("apus", workers=workers)
    with node.wire() as wire:
        number = wire.call("CLIENT", "ID")
        wire.send(command(*line.split()))

        wait_for(lambda: node.call("CLIENT", "UNBLOCK", number, reason) == 1, what="the client was blocked")

        assert wire.read() == expected
        assert node.call("CLIENT", "UNBLOCK", number) == 0
