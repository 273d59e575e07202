"""GET sends a long string from its place in memory. The reply must still be whole, in order, and of one moment."""

import random
import threading

import pytest

from wire import command

pytestmark = pytest.mark.apus_only
SIZES = [(32 << 10) - 1, 32 << 10, 300_000, (1 << 20) - 40, 1 << 20]


def test_a_client_that_reads_late_gets_the_values_from_before_its_writes(server):
    values = [random.Random(size).randbytes(size) for size in SIZES]
    with server.wire() as wire:
        wire.pipeline([("SET", number, value) for number, value in enumerate(values)])
        before = int(wire.call("CLIENT", "INFO").split(b"tot-net-out=")[1].split()[0])
        numbers = list(range(len(values))) * 6
        lines = [("GET", number) for number in numbers] + [("SETRANGE", 2, 0, "x" * 1000), ("DEL", 3)]
        wire.send(b"".join(command(*line) for line in lines))
        server.call("PING")

        assert [wire.read() for _ in lines] == [values[number] for number in numbers] + [300_000, 1]
        sent = int(wire.call("CLIENT", "INFO").split(b"tot-net-out=")[1].split()[0]) - before
        assert 0 < sent - 6 * sum(SIZES) < 2000


def test_transactions_scripts_and_silent_clients_get_no_stray_bytes(server):
    value = b"-" * 100_000
    server.call("SET", "k", value)
    with server.wire() as wire:
        assert wire.pipeline([("MULTI",), ("GET", "k")]) == ["OK", "QUEUED"] and wire.call("EXEC") == [value]
        assert wire.call("EVAL", "return #redis.call('GET', KEYS[1])", 1, "k") == len(value)
        for mode in ("SKIP",), ("OFF",):
            wire.send(command("CLIENT", "REPLY", *mode))
            assert wire.is_quiet(0.05)
            wire.send(command("GET", "k"))
            assert wire.is_quiet(0.05)


def test_a_reader_never_sees_half_of_a_write(server):
    size, is_done = 400_000, threading.Event()
    server.call("SET", "k", b"a" * size)

    def write():
        with server.wire() as wire:
            while not is_done.is_set():
                wire.pipeline([("SETRANGE", "k", 0, b"b" * size), ("SET", "k", b"a" * size)])

    writer = threading.Thread(target=write)
    writer.start()
    try:
        with server.wire() as wire:
            assert {wire.call("GET", "k") for _ in range(200)} <= {b"a" * size, b"b" * size}
    finally:
        is_done.set()
        writer.join()
