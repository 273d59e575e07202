"""GET and SET do not copy long strings. Values and replies must still be whole, in order, and of one moment."""

import random
import threading
import time

import pytest

from wire import command, wait_for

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


WRITES_THAT_READ = [("GETDEL", "k"), ("GETSET", "k", "new"), ("GETEX", "k", "EX", 100), ("GETEX", "k", "PXAT", 1)]


@pytest.mark.parametrize("size", SIZES)
def test_a_write_returns_the_whole_value_that_it_frees_or_moves(server, size):
    values = [random.Random(number).randbytes(size) for number in range(3 * len(WRITES_THAT_READ))]
    writes = [(name, number, *rest) for number, (name, _, *rest) in enumerate(3 * WRITES_THAT_READ)]
    with server.wire() as wire:
        wire.pipeline([("SET", number, value) for number, value in enumerate(values)])
        wire.send(b"".join(command(*write) for write in writes))
        server.call("PING")

        assert [wire.read() for _ in writes] == values
        assert wire.call("MGET", 1, 2) == [b"new", values[2]] and wire.call("TTL", 2) > 0
        assert wire.call("EXISTS", 0, 3) == 0


@pytest.mark.parametrize("write", WRITES_THAT_READ)
def test_the_reply_of_such_a_write_waits_for_the_disk(start, write):
    node = start("apus", "--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes")
    value = b"x" * 40_000
    with node.wire() as wire:
        wire.call("SET", "k", value)
        wire.call("DEBUG", "AOF-FLUSH-SLEEP", 500_000)
        before = time.monotonic()

        assert wire.call(*write) == value and time.monotonic() - before >= 0.5


def test_the_event_of_such_a_write_comes_before_later_replies(start):
    node, value = start("apus", "--notify-keyspace-events", "Eg", workers=2), b"x" * 40_000
    with node.wire() as writer, node.wire() as subscriber:
        subscriber.call("SUBSCRIBE", "__keyevent@0__:del")
        for _ in range(3000):
            assert writer.call("SET", "k", value) == "OK" and writer.call("GETDEL", "k") == value

            assert subscriber.call("PING")[0] == b"message" and subscriber.read()[0] == b"pong"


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


def test_random_writes_of_huge_strings_reach_the_replica_and_the_files(start, workers):
    primary = start("apus", "--appendonly", "yes", "--enable-debug-command", "yes", workers=workers)
    replica = start("apus", "--replicaof", *primary.address, "--enable-debug-command", "yes")
    replica.wait_for_link()
    chance, model = random.Random(1), {}
    with primary.wire() as wire:
        for _ in range(60):
            key, size = chance.choice("abc"), chance.choice([256 << 10, (320 << 10) - 16, 300_000, 3_000_000])
            value = model[key] = chance.randbytes(size - chance.randrange(60))
            lines = [chance.choice([("SET", key, value), ("SET", key, value, "EX", 999), ("MSET", key, value, "d", 1)])]
            if chance.random() < 0.3:
                lines.append(("APPEND", key, "tail"))
                model[key] += b"tail"
            if chance.random() < 0.3:
                lines.append(("SETRANGE", key, 0, "head"))
                model[key] = b"head" + model[key][4:]
            if chance.random() < 0.1:
                lines.append(("BGSAVE", "SCHEDULE"))
            assert wire.pipeline([*lines, ("GET", key)])[-1] == model[key]
        assert wire.call("WAIT", 1, 5000) == 1

    primary.restart()
    for node in primary, replica:
        assert node.call("MGET", *model) == list(model.values())


def test_a_huge_value_needs_its_memory_only_once(start):
    node = start("apus")
    before = node.peak_megabytes()

    node.call("SET", "k", b"x" * (130 << 20))

    assert node.call("STRLEN", "k") == 130 << 20 and node.peak_megabytes() - before < 1.5 * 130


def test_the_slow_log_has_the_request_while_other_clients_change_its_value(start):
    node, size = start("apus", "--slowlog-log-slower-than", 0, "--slowlog-max-len", 100_000, workers=2), 300_000
    is_done = threading.Event()

    def disturb():
        with node.wire() as wire:
            while not is_done.is_set():
                wire.pipeline([("SETRANGE", "k", 0, "bbbb"), ("DEL", "k")])

    with node.wire() as wire:
        other = threading.Thread(target=disturb)
        other.start()
        try:
            for _ in range(300):
                wire.call("SET", "k", b"a" * size)
        finally:
            is_done.set()
            other.join()

    values = [entry[3][2] for entry in node.call("SLOWLOG", "GET", -1) if entry[3][0] == b"SET"]
    assert values and all(value.startswith(b"a" * 128) for value in values)


@pytest.mark.parametrize("announced, sent", [(135_000_000, 9_500_000), (30_000_000, 2_548_576)])
def test_the_room_for_a_slow_upload_displaces_few_keys(start, announced, sent):
    node = start("apus", "--maxmemory", "30mb", "--maxmemory-policy", "allkeys-lru")
    # The buffers of clients may evict keys for 2 % of `maxmemory`.
    fewest = 2000 - (30 << 20) // 50 // 10_000 - 5
    with node.wire() as wire:
        wire.pipeline([("SET", number, b"x" * 10_000) for number in range(2000)])
        assert wire.is_quiet(0.5)

        for part in b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n" % announced + b"x" * sent, b"x":
            wire.send(part)
            assert wire.is_quiet(0.5)
            assert node.call("SET", "another", 1) == "OK" and node.call("DBSIZE") >= fewest
        wait_for(lambda: node.client().info()["mem_clients_normal"] > announced)
