"""Slow clients, large replies and slow scripts on the gateway, and what an operator sees of forwarded commands."""

import re

import pytest

from gateways import TAGS, SharedCluster, counter, fields, is_error, start_member
from nodes import SLOTS, free_port
from standbys import form
from web import Web
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
MEGABYTE = 1 << 20


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 3, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def neighbours(cluster, node):
    """Returns a connection for each worker, so that one shares its links with any other client."""
    return [cluster.connect(node) for _ in range(2)]


def guests(node, name):
    return [line for line in node.call("CLIENT", "LIST").decode().splitlines() if f" name={name} " in line]


class TestQueues:
    def test_a_client_that_does_not_read_delays_nobody(self, cluster):
        entry = cluster.primaries[0]
        slow, others = cluster.connect(entry), neighbours(cluster, entry)
        slow.call("SETRANGE", "{a}large", MEGABYTE - 1, "x")

        slow.send(command("GET", "{a}large") * 40)

        assert [wire.call("INCR", "{a}") for wire in others * 20] == list(range(1, 41))
        assert [len(slow.read()) for _ in range(40)] == [MEGABYTE] * 40

    def test_the_output_limit_closes_a_client_that_does_not_read(self, cluster):
        entry = cluster.primaries[0]
        entry.call("CONFIG", "SET", "client-output-buffer-limit", "normal 4mb 0 0 pubsub 4mb 0 0")
        reader, subscriber, other = (cluster.connect(entry) for _ in range(3))
        for wire in reader, subscriber:
            wire.call("CLIENT", "SETNAME", "slow")
        other.call("SETRANGE", "{a}large", MEGABYTE - 1, "x")
        subscriber.call("SUBSCRIBE", "news")

        reader.send(command("GET", "{a}large") * 100)
        wait_for_value(0, lambda: cluster.primaries[1].call("PUBLISH", "news", "x" * MEGABYTE), every=0)

        wait_for_value([[], [], []], lambda: [guests(node, "slow") for node in cluster.nodes])
        assert other.call("INCR", "{a}") == 1

    def test_a_huge_reply_evicts_no_key(self, cluster):
        entry, _, owner = cluster.primaries
        wire, others = cluster.connect(entry), neighbours(cluster, entry)
        wire.call("SETRANGE", "{a}huge", 48 * MEGABYTE - 1, "x")
        wire.pipeline([("SET", f"{tag}{number}", 1) for tag in TAGS for number in range(100)])
        for node in entry, owner:
            limit = int(fields(node.call("INFO", "memory"))["used_memory"]) + 12 * MEGABYTE
            node.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-random")

        wire.send(command("GET", "{a}huge"))
        for other in others * 100:
            assert other.call("MSET", "{a}0", 2, "{b}0", 2) == "OK"

        assert len(wire.read()) == 48 * MEGABYTE
        assert wire.call("DBSIZE") == 301

    def test_a_stopped_shard_does_not_fill_the_entry_with_requests(self, cluster):
        entry, _, owner = cluster.primaries
        wire, request = cluster.connect(entry), command("SET", "{a}", "x" * 1000)
        wire.call("GET", "{a}")
        before = int(fields(entry.call("INFO", "memory"))["used_memory"])
        owner.pause()

        wire.socket.settimeout(0.3)
        with pytest.raises(TimeoutError):
            wire.send(request * 64_000)

        assert int(fields(entry.call("INFO", "memory"))["used_memory"]) < before + 8 * MEGABYTE
        assert [other.call("INCR", "{c}") for other in neighbours(cluster, entry)] == [1, 2]

    @pytest.mark.parametrize("key", ["{a}", "{b}"])
    def test_a_slow_script_can_be_killed(self, cluster, key):
        entry = cluster.primaries[0]
        cluster.configure("busy-reply-threshold", 10)
        wire, leaving, other = (cluster.connect(entry) for _ in range(3))
        leaving.call("WATCH", key)

        wire.send(command("EVAL", "while true do end", 1, key))
        wait_for(lambda: is_error(other.call("GET", key), "BUSY"))
        leaving.close()

        assert other.call("SCRIPT", "KILL") == "OK"
        assert "Script killed" in wire.read()
        assert is_error(other.call("SCRIPT", "KILL"), "NOTBUSY")


class TestObservation:
    def test_the_owner_names_the_real_client(self, cluster):
        entry, _, owner = cluster.primaries
        wire = cluster.connect(entry)
        address = "{}:{}".format(*wire.socket.getsockname())
        wire.pipeline([("GET", "{a}"), ("CLIENT", "SETNAME", "real")])
        owner.call("CONFIG", "SET", "slowlog-log-slower-than", 0)

        wire.call("INCR", "{a}")

        entries = [entry[3:6] for entry in owner.call("SLOWLOG", "GET")]
        assert [[b"INCR", b"{a}"], address.encode(), b"real"] in entries
        (guest,) = guests(owner, "real")
        assert f" addr={address} " in guest and " flags=g " in guest
        (client,) = guests(owner.gateway, "real")
        assert " flags=N " in client
        wire.close()
        wait_for_value([], lambda: guests(owner, "real"))

    def test_client_kill_at_the_owner_closes_the_real_client(self, cluster):
        entry, _, owner = cluster.primaries
        wire = cluster.connect(entry)
        wire.call("GET", "{a}")

        assert owner.call("CLIENT", "KILL", "ADDR", "{}:{}".format(*wire.socket.getsockname())) == 1

        assert wire.is_closed(10)

    @pytest.mark.slow
    def test_the_metrics_count_forwarded_commands_and_their_delay(self, start, workers):
        web = Web(free_port())
        node = start_member(start, "--http-port", web.port, workers=workers)
        node.add_slots(0, SLOTS - 1)

        with node.gateway.wire() as wire:
            assert wire.pipeline([("DBSIZE",), ("PING",)]) == [0, "PONG"]
            metrics = dict(re.findall(r"(?m)^apus_gateway_(\w+) (\S+)$", web.get("/metrics").text))

        assert counter(node, "forwarded_commands") == 1 and counter(node, "delay_usec") > 0
        assert float(metrics["forwarded_commands_total"]) == float(metrics["clients"]) == 1
        assert float(metrics["delay_seconds_total"]) > 0


def test_idle_links_keep_no_room_for_their_largest_message(start):
    """That memory counts towards `maxmemory`, and each of the workers has a link to each shard."""
    entry = form(start, 3, spares=1, workers=8)[-1]

    def write(value):
        for _ in range(8):  # Each new connection goes to the next worker.
            with entry.gateway.wire() as wire:
                assert [wire.call("SET", tag, value) for tag in TAGS] == ["OK"] * 3

    def allocated():
        return int(fields(entry.call("INFO", "memory"))["allocator_allocated"])

    write("small")
    before = allocated()

    write("x" * 2 * MEGABYTE)

    wait_for(lambda: allocated() - before < 3 * MEGABYTE, 5)
