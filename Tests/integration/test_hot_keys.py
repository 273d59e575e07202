"""HOTKEYS of Valkey 9.2.

The expected values come from its manual page, and from src/commands/hotkeys*.json and src/hotkeys.c in its repository.
"""

import pytest

from wire import wait_for

pytestmark = pytest.mark.apus_only
SAMPLE_ALL = ("--hotkeys-top-k", 16, "--hotkeys-sampling-percentage", 100, "--enable-debug-command", "yes")


def names(report):
    return {(entry[1].decode(), entry[3]) for entry in report}


def freeze(node, *lines):
    """Repeats the commands until a report has them. Then lengthens the window, so that the report stays."""
    def is_frozen():
        wire.pipeline([["CONFIG", "SET", "hotkeys-window-seconds", 1], ["MULTI"], *(line.split() for line in lines), ["EXEC"]])
        if not wire.call("HOTKEYS", "GET"):
            return False
        return wire.pipeline([["CONFIG", "SET", "hotkeys-window-seconds", 300], ["HOTKEYS", "GET"]])[1]

    with node.wire() as wire:
        return names(wait_for(is_frozen, 30))


def test_the_hottest_key_is_found_among_many(start, workers):
    node = start("apus", workers=workers)
    assert node.call("HOTKEYS", "GET") == []
    node.call("CONFIG", "SET", "hotkeys-top-k", 4, "hotkeys-sampling-percentage", 100)
    load = [["MGET", "hot", "hot", f"cold{number}"] for number in range(30)]

    with node.wire() as wire:
        wire.call("SELECT", 3)
        found = wait_for(lambda: wire.pipeline([*load, ["HOTKEYS", "GET"]])[-1])
        assert found[0][:5] == [b"key", b"hot", b"db", 3, b"qps"] and found[0][5] > found[1][5] and len(found) <= 4
        assert wire.pipeline([["FLUSHDB"] if workers == 1 else ["HOTKEYS", "RESET"], ["HOTKEYS", "GET"]]) == ["OK", []]


def test_the_rate_of_a_hot_key_is_the_average_of_its_window(start):
    node = start("apus", "--hotkeys-top-k", 4, "--hotkeys-sampling-percentage", 100, "--hotkeys-window-seconds", 2)
    with node.wire() as wire:
        wire.pipeline([["HOTKEYS", "RESET"], ["MGET", *["hot"] * 100]])

        assert wait_for(lambda: wire.call("HOTKEYS", "GET")) == [[b"key", b"hot", b"db", 0, b"qps", 50]]


@pytest.mark.parametrize("name, arity, flags, categories", [
    ("hotkeys", -2, "", "@slow"), ("hotkeys|help", 2, "loading stale", "@slow"),
    ("hotkeys|get", 2, "admin loading stale", "@admin @dangerous @slow"),
    ("hotkeys|reset", 2, "admin loading stale", "@admin @dangerous @slow"),
])
def test_the_commands_are_described_as_in_valkey(start, name, arity, flags, categories):
    info = start("apus").call("COMMAND", "INFO", name)[0]

    assert (info[1], sorted(info[2]), sorted(info[6])) == (arity, flags.split(), categories.split())


@pytest.mark.parametrize("name, default, least, most", [
    ("hotkeys-top-k", 0, 0, 1000), ("hotkeys-sampling-percentage", 1, 1, 100), ("hotkeys-window-seconds", 1, 1, 300),
])
def test_the_directives_have_the_ranges_of_valkey(start, name, default, least, most):
    node = start("apus")

    assert int(node.call("CONFIG", "GET", name)[1]) == default
    assert node.call("CONFIG", "SET", name, most + 1).endswith(f"between {least} and {most} inclusive")


def test_only_accesses_of_clients_count(start, workers):
    node = start("apus", *SAMPLE_ALL, workers=workers)
    counted = ["GET read", "DEL deleted", "TTL timed", "EVAL redis.call('get','scripted') 1 declared"]

    found = freeze(node, *counted, "OBJECT ENCODING object", "DEBUG OBJECT debugged", "MEMORY USAGE measured", "SPUBLISH channel m")

    assert found == {("read", 0), ("deleted", 0), ("timed", 0), ("scripted", 0)}


def test_watch_is_not_an_access(start):
    with start("apus", *SAMPLE_ALL).wire() as wire:
        report = wait_for(lambda: wire.pipeline([["WATCH", "watched"], ["GET", "read"], ["HOTKEYS", "GET"]])[-1])

    assert names(report) == {("read", 0)}


def test_counts_are_deleted_with_their_database(start, workers):
    node = start("apus", *SAMPLE_ALL, workers=workers)
    both = {("a", 0), ("b", 1)}
    assert freeze(node, "SELECT 1", "GET b", "SELECT 0", "GET a") == both

    for line, left in ("SWAPDB 0 1", both), ("FLUSHDB WRONG", both), ("FLUSHALL WRONG", both), ("FLUSHDB", {("b", 1)}):
        node.call(*line.split())

        assert names(node.call("HOTKEYS", "GET")) == left, line


@pytest.mark.parametrize("line", ["FLUSHALL", "HOTKEYS RESET", "DEBUG RELOAD", "EVAL redis.call('hotkeys','reset') 0", "CONFIG SET hotkeys-top-k 0"])
def test_no_window_is_complete_after_a_reset(start, line):
    node = start("apus", *SAMPLE_ALL)
    freeze(node, "GET a")
    assert node.client().info("hotkeys")["hotkeys_last_window_duration_ms"] == 1000

    node.call(*line.split())

    assert node.call("HOTKEYS", "GET") == []
    assert node.client().info("hotkeys") == {"hotkeys_last_window_samples": 0, "hotkeys_last_window_duration_ms": 0}


def test_a_full_synchronization_deletes_the_counts(start):
    primary, replica = start("apus", "--repl-diskless-sync-delay", 0), start("apus", *SAMPLE_ALL, "--repl-diskless-load", "disabled")
    freeze(replica, "GET a")

    replica.call("REPLICAOF", *primary.address)

    replica.wait_for_link()
    assert replica.call("HOTKEYS", "GET") == []


def test_the_counts_of_a_flushed_slot_are_deleted(start):
    node = start("apus", *SAMPLE_ALL, cluster=True)
    node.add_slots(0, 16383)
    wait_for(lambda: node.info()["cluster_state"] == "ok")
    freeze(node, "GET {user1000}a")

    node.call("CLUSTER", "FLUSHSLOT", 0)
    assert node.call("HOTKEYS", "GET")
    node.call("CLUSTER", "FLUSHSLOT", 3443)
    assert node.call("HOTKEYS", "GET") == []
