"""A slow command does not delay clients with other keys, not even those of its own worker."""

import select

import pytest
from redis.crc import key_slot

from nodes import SLOTS
from stopwatch import Stopwatch
from wire import command, wait_for

pytestmark = pytest.mark.apus_only

HUGE = "{huge}"
ELEMENTS = 1_200_000
CLIENTS = 8
#: The limit for a client's 99th percentile latency, in seconds, without waits for a CPU.
LIMIT = 0.02

SLOW = {
    "SORT": ("RPUSH", lambda number: [number * 7919 % ELEMENTS], ("SORT", HUGE, "ALPHA", "STORE", HUGE + "sorted")),
    "ZUNIONSTORE": ("ZADD", lambda number: [number * 7919 % ELEMENTS, number], ("ZUNIONSTORE", HUGE + "union", 2, HUGE, HUGE)),
}


def fill(wire, add, element):
    for start in range(0, ELEMENTS, 10_000):
        wire.call(add, HUGE, *(word for number in range(start, start + 10_000) for word in element(number)))


def distant_keys(count):
    """Returns keys in other partitions than the huge key: their slots differ from its slot by an odd number."""
    names = (f"key:{number}" for number in range(10_000))
    return [name for name in names if (key_slot(name.encode()) - key_slot(HUGE.encode())) % 2][:count]


@pytest.mark.parametrize("rivals", [0, 4], ids=["alone", "with others that wait for its key"])
@pytest.mark.parametrize("slow", SLOW)
@pytest.mark.parametrize("count_of_workers", [1, 2, 4])
@pytest.mark.slow
def test_other_clients_are_served_during_a_slow_command(start, count_of_workers, slow, rivals):
    node = start("apus", workers=count_of_workers, cluster=True)
    node.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    wait_for(lambda: "cluster_state:ok" in node.call("CLUSTER", "INFO").decode(), what="the node serves all slots")
    add, element, slow_command = SLOW[slow]
    with node.wire(timeout=60) as wire:
        fill(wire, add, element)
        others = {key: node.wire(timeout=60) for key in distant_keys(CLIENTS)}
        latencies = {key: [] for key in others}
        waiting = [node.wire(timeout=60) for _ in range(rivals)]

        wire.begin(*slow_command)
        for rival in waiting:
            rival.send(command("EXISTS", HUGE))
        while not wire.buffer and not select.select([wire.socket], [], [], 0.001)[0]:
            for key, other in others.items():
                with Stopwatch(node) as watch:
                    other.call("GET", key)
                latencies[key].append(watch.own)

        assert wire.read() == ELEMENTS
        assert [rival.read() for rival in waiting] == [1] * rivals
    for times in latencies.values():
        assert len(times) >= 5, f"each client gets replies before {slow} ends"
        assert sorted(times)[len(times) * 99 // 100] < LIMIT


@pytest.fixture
def sortable(start, workers):
    """A server with a list that takes long to sort."""
    node = start("apus", workers=workers)
    node.call("EVAL", "for i = 1, 200000 do redis.call('RPUSH', 'list', math.random(1e9)) end", 0)
    return node


def test_a_command_that_waits_for_a_long_one_runs_after_its_client_has_stopped_sending(sortable):
    with sortable.wire(timeout=60) as sorter, sortable.wire(timeout=60) as writer:
        sorter.begin("SORT", "list", "ALPHA", "STORE", "sorted")
        writer.send(command("RPUSH", "list", "new") + command("SET", "other", 1))
        writer.finish()

        assert writer.until_closed() == b":200001\r\n+OK\r\n"


def test_a_pipeline_of_long_commands_lets_others_use_its_key(sortable):
    with sortable.wire(timeout=60) as sorter, sortable.wire(timeout=60) as writer:
        sorter.send(command("SORT", "list", "ALPHA", "STORE", "sorted") * 100)
        assert sorter.read() == 200_000

        assert writer.call("DEL", "list") == 1

        assert [sorter.read() for _ in range(99)].count(0) > 50


SEARCHES = {
    "LREM": (("LREM", "list", 0, 3), 20_000),
    "LREM of one": (("LREM", "list", -1, "first"), 1),
    "LINSERT": (("LINSERT", "list", "AFTER", "last", "new"), 200_003),
    "LPOS": (("LPOS", "list", 3, "RANK", -20_000, "COUNT", 2), [3]),
    "XRANGE": (("XRANGE", "stream", 2, "+"), [[b"%d-0" % number, [b"f", b"v"]] for number in range(2, 20_001)]),
}


@pytest.mark.parametrize("name", SEARCHES)
@pytest.mark.not_in_sample
def test_a_long_search_lets_others_go_first_and_reaches_the_file(start, name):
    words, expected = SEARCHES[name]
    node = start("apus", "--appendonly", "yes", "--enable-debug-command", "yes", workers=1)
    node.call("EVAL", """
        redis.call('RPUSH', 'list', 'first')
        for i = 1, 200000 do redis.call('RPUSH', 'list', i % 10) end
        redis.call('RPUSH', 'list', 'last')
        for i = 1, 20000 do redis.call('XADD', 'stream', i, 'f', 'v') end""", 0)  # fmt: skip
    with node.wire() as searcher, node.wire() as other:
        assert (searcher.call("PING"), other.call("PING")) == ("PONG", "PONG")
        # Both clients have their requests there at the server's next turn, the searcher first.
        node.pause()
        searcher.send(command(*words) + command("INCR", "order"))
        other.send(command("INCR", "order"))
        node.resume()
        assert (searcher.read(), searcher.read(), other.read()) == (expected, 2, 1)
    digest = node.call("DEBUG", "DIGEST")
    node.restart()
    assert node.call("DEBUG", "DIGEST") == digest
