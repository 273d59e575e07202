"""Large values are unlinked at once and freed incrementally. INFO counts them as in Valkey 9.1."""

import subprocess

import pytest

from stopwatch import Stopwatch
from wire import command, wait_for

MEMBERS = 300_000


@pytest.fixture(scope="module")
def node(lasting, workers):
    return lasting("apus", workers=workers)


@pytest.fixture(scope="module", params=["apus", "valkey"])
def lasting_either(request, lasting, workers):
    """A test with this fixture runs with the server under test, and with Valkey."""
    return lasting(request.param, workers=workers)


@pytest.fixture
def either(lasting_either):
    """The server of `lasting_either` without keys, with its counters reset and lazy freeing enabled."""
    server = lasting_either
    server.call("FLUSHALL", "SYNC")
    freed(server, None)
    server.call("CONFIG", "RESETSTAT")
    for kind in ("user-del", "user-flush", "server-del", "expire"):
        server.call("CONFIG", "SET", f"lazyfree-lazy-{kind}", "yes")
    return server


def lazyfree(server):
    info = server.client().info()
    return info["lazyfree_pending_objects"], info["lazyfreed_objects"]


def freed(server, count):
    """Waits until everything is freed, and checks the number of freed objects unless `count` is None."""
    wait_for(lambda: lazyfree(server)[0] == 0, what="nothing is left to be freed")
    if count is not None:
        assert lazyfree(server)[1] == count


def fill(server, name, kind, count):
    """Creates a collection `name` with `count` elements."""
    commands = []
    for start in range(0, count, 1000):
        numbers = range(start, min(count, start + 1000))
        elements = [f"element:{number}:of a {kind}" for number in numbers]
        match kind:
            case "set" | "list":
                commands.append([{"set": "SADD", "list": "RPUSH"}[kind], name, *elements])
            case "zset":
                commands.append(["ZADD", name, *(word for number, element in zip(numbers, elements) for word in (number, element))])
            case "hash":
                commands.append(["HSET", name, *(word for element in elements for word in (element, "value"))])
            case "stream":
                commands += [["XADD", name, "*", "field", element] for element in elements]
    with server.wire(timeout=60) as wire:
        wire.send(b"".join(command(*words) for words in commands))
        for _ in commands:
            wire.read()


@pytest.mark.parametrize("kind", ["set", "list", "zset", "hash", "stream"])
def test_a_large_value_counts_as_one_object(either, kind):
    fill(either, "k", kind, 40_000)

    assert either.call("UNLINK", "k") == 1

    assert either.call("EXISTS", "k") == 0
    freed(either, 1)


def test_small_values_and_strings_are_freed_at_once(either):
    either.call("SADD", "set", *range(60))
    either.call("ZADD", "zset", 1, "one")
    either.call("SET", "string", "x" * 1_000_000)
    either.call("SADD", "table", *(f"member:{number}" for number in range(200)))
    either.call("SPOP", "table", 140)

    assert either.call("UNLINK", "set", "zset", "string", "table") == 4

    freed(either, 0)


@pytest.mark.parametrize(
    "remove, setting",
    [
        (["DEL", "k"], "user-del"), (["SET", "k", "x"], "server-del"), (["RENAME", "other", "k"], "server-del"),
        (["SUNIONSTORE", "k", "none"], "server-del"), (["PEXPIRE", "k", "1"], "expire"),
    ],
)
@pytest.mark.parametrize("is_lazy", [True, False])
def test_each_reason_for_a_removal_has_its_own_setting(either, remove, setting, is_lazy):
    fill(either, "k", "set", 5000)
    either.call("SET", "other", "x")
    either.call("CONFIG", "SET", f"lazyfree-lazy-{setting}", "yes" if is_lazy else "no")

    either.call(*remove)
    wait_for(lambda: either.call("TYPE", "k") != "set", what="the set is gone")

    freed(either, 1 if is_lazy else 0)


@pytest.mark.parametrize("command, count", [("FLUSHALL", 1001), ("FLUSHDB", 1001), ("FLUSHALL ASYNC", 1001), ("FLUSHALL SYNC", 0)])
def test_a_flush_counts_every_key(either, command, count):
    for number in range(1000):
        either.call("SET", f"key:{number}", "x")
    fill(either, "set", "set", 5000)

    either.call(*command.split())

    assert either.call("DBSIZE") == 0
    freed(either, count)


def microseconds(node, kind, *words, without_cpu_waits=False):
    """Returns the time of a command that removes a large collection `k`: the best of five, because other processes also run."""
    times = []
    for _ in range(5):
        fill(node, "k", kind, MEMBERS)
        freed(node, None)
        node.call("CONFIG", "RESETSTAT")
        with Stopwatch(node) as watch:
            node.call(*words)
        usec = node.client().info("commandstats")[f"cmdstat_{words[0].lower()}"]["usec"]
        times.append(usec - watch.server_wait * 1e6 if without_cpu_waits else usec)
        node.call("UNLINK", "k")
    freed(node, None)
    return min(times)


@pytest.mark.apus_only
@pytest.mark.parametrize("kind", ["set", "zset"])
@pytest.mark.slow
@pytest.mark.alone
def test_commands_are_quick_while_a_large_value_is_freed(node, kind):
    node.call("FLUSHALL", "SYNC")
    node.call("CONFIG", "SET", "lazyfree-lazy-user-del", "no")
    at_once = microseconds(node, kind, "DEL", "k")
    node.call("CONFIG", "SET", "lazyfree-lazy-user-del", "yes")

    for words in (["UNLINK", "k"], ["DEL", "k"], ["SET", "k", "x"], ["FLUSHALL"]):
        # FLUSHALL needs all partitions, which may take a millisecond or two on a busy machine.
        least = 2 if words == ["FLUSHALL"] else 10
        assert microseconds(node, kind, *words, without_cpu_waits=True) < at_once / least, f"{words} takes long"


def test_a_stream_with_thousands_of_groups_is_freed_in_slices(start):
    node = start("apus")
    with node.wire() as wire:
        wire.pipeline([("XGROUP", "CREATE", "stream", number, 0, "MKSTREAM") for number in range(20_000)])

    node.call("UNLINK", "stream")

    wait_for(lambda: node.client().info("memory")["lazyfree_pending_objects"] == 0)


@pytest.mark.apus_only
def test_freeing_keeps_up_with_commands_that_replace_large_values(start, workers):
    node = start("apus", workers=workers)
    node.call("SADD", "source", *[f"member-{number:050}" for number in range(3000)])
    load = ["redis-benchmark", "-p", str(node.port), "-c", "10", "-n", "4000", "-q", "SUNIONSTORE", "copy", "source"]

    subprocess.run(load, check=True, capture_output=True)

    assert node.peak_megabytes() < 300, "all copies together have 800 MB"


@pytest.mark.apus_only
def test_a_usual_slice_of_maintenance_takes_less_than_50_microseconds(start, workers):
    """Only the median is checked, because other processes interrupt some slices."""
    node = start("apus", "--enable-debug-command", "yes", workers=workers)
    node.call("DEBUG", "POPULATE", MEMBERS)
    node.call("CONFIG", "RESETSTAT")

    node.call("FLUSHALL", "ASYNC")

    freed(node, MEMBERS)
    assert 0 < node.client().info("stats")["maintenance_slice_usec"]["p50"] < 50
