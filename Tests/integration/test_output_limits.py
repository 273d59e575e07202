"""The server closes a client whose pending output exceeds client-output-buffer-limit, which bounds its memory use."""

import socket
import time

import pytest

from stopwatch import Stopwatch
from wire import command, wait_for

#: How many MB the server's peak memory may grow during a test. The output limit is 1 MB, and the data are small.
MARGIN = 40

CLOSED = "for overcoming of output buffer limits"


@pytest.fixture
def node(start, workers):
    return start("apus", "--client-output-buffer-limit", "normal 1mb 0 0", workers=workers)


def test_a_monitor_that_reads_nothing_is_closed_even_if_it_waits_for_a_key(node):
    before = node.peak_megabytes()
    with node.wire() as monitor, node.wire() as other:
        monitor.send(command("MONITOR") + command("BLPOP", "nokey", 0))

        for _ in range(200):
            other.pipeline([("ECHO", "x" * 10_000)] * 50)

        node.wait_for_log(CLOSED)
        assert node.peak_megabytes() - before < MARGIN
    wait_for(lambda: node.client().info("clients")["blocked_clients"] == 0, what="no client waits")


@pytest.mark.parametrize("make, ask", [
    (("SADD", "k", "x" * 1000), ("SRANDMEMBER", "k", -300_000)),
    (("HSET", "k", "x" * 1000, "y"), ("HRANDFIELD", "k", -300_000, "WITHVALUES")),
    (("ZADD", "k", 1, "x" * 1000), ("ZRANDMEMBER", "k", -300_000)),
    (("SET", "k", "x" * 100_000), ("MGET", *["k"] * 3000)),
], ids=lambda words: words[0])
def test_a_single_reply_needs_no_more_memory_than_the_limit(node, make, ask):
    """Each complete reply would have 300 MB."""
    node.call(*make)
    before = node.peak_megabytes()

    with node.wire(timeout=60) as wire:
        wire.send(command(*ask))
        received = len(wire.until_closed())

    node.wait_for_log(CLOSED)
    assert received < MARGIN << 20
    assert node.peak_megabytes() - before < MARGIN
    assert node.call("PING") == "PONG"


@pytest.mark.parametrize("rest", [0, 8], ids=["all is read", "a part is read"])
def test_the_time_above_the_soft_limit_starts_again_after_a_time_below_it(start, workers, rest):
    """The limit is 10 MB. The client requests 40 MB at a time, reads them late, and leaves `rest` MB unread."""
    node = start("apus", "--client-output-buffer-limit", "normal 0 10mb 4", workers=workers)
    node.call("SET", "large", "x" * (1 << 20))
    node.call("SET", "medium", "x" * (1 << 18))
    with node.wire(timeout=30) as slow:
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        unread = 0
        for _ in range(3):
            slow.send(command("GET", "large") * 40)
            unread += 40
            time.sleep(2)
            while unread > rest:
                slow.read()
                unread -= 1
            # Redis compares the output with the limit only when it adds a reply that is not small.
            slow.send(command("GET", "medium"))
            unread += 1

        # The client exceeded the limit for six seconds in total, but never for more than four at a time.
        assert CLOSED not in node.log()
        assert [len(slow.read()) for _ in range(unread)][-1] == 1 << 18


def test_a_client_that_exceeds_the_hard_limit_is_closed(start, workers):
    node = start("apus", "--client-output-buffer-limit", "normal 4mb 0 0", workers=workers)
    node.call("SET", "big", b"x" * (1 << 20))
    with node.wire() as slow:
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        slow.send(command("GET", "big") * 100)

        node.wait_for_log(CLOSED)
        assert len(slow.until_closed()) < 100 << 20
    assert node.call("PING") == "PONG"


def test_a_client_that_exceeds_the_soft_limit_is_closed_after_its_seconds(start, workers):
    node = start("apus", "--client-output-buffer-limit", "normal 0 1mb 2", workers=workers)
    node.call("SET", "big", b"x" * (1 << 20))
    with node.wire() as slow:
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)

        with Stopwatch(node) as watch:
            slow.send(command("GET", "big") * 40)
            node.wait_for_log(CLOSED)

        # Redis counts whole seconds, and checks each client once a second.
        assert watch.wall > 1.9 and watch.own < 6


@pytest.mark.apus_only
def test_a_short_request_cannot_ask_for_terabytes_of_random_members(start):
    node = start("apus")
    node.call("SADD", "set", "x" * 100_000)
    with node.wire(timeout=60) as wire:
        wire.send(command("SRANDMEMBER", "set", -60_000_000))

        assert wire.until_closed() == b""
    assert node.call("PING") == "PONG"


@pytest.mark.apus_only
def test_the_limit_applies_to_a_blocked_command_that_another_client_serves(start, workers):
    node = start("apus", "--client-output-buffer-limit", "normal 1mb 0 0", workers=workers)
    with node.wire() as wire:
        wire.send(command("XREAD", "BLOCK", 0, "STREAMS", *["stream"] * 300, *[0] * 300))
        wait_for(lambda: node.client().info("clients")["blocked_clients"])
        node.call("XADD", "stream", "*", "field", "x" * 1_000_000)

        assert wire.until_closed() == b""
    assert node.peak_megabytes() < 100
