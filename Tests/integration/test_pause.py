"""CLIENT PAUSE delays writes. Keys that expire during the pause do not exist afterwards."""

import time

import pytest

from wire import Null, wait_for

WORKERS = [1, 2, 4]


def test_a_key_that_expired_during_a_pause_is_replaced_by_the_next_write(start, workers):
    """The test repeats the commands, because the server may also remove the key itself between two steps."""
    node = start("apus", "--hz", "1", workers=workers)
    with node.wire() as wire:
        for turn in range(5):
            assert wire.pipeline([
                ("DEL", "k"), ("RPUSH", "k", "old"), ("PEXPIRE", "k", 20), ("CLIENT", "PAUSE", 30, "WRITE"),
            ])[1:] == [1, 1, "OK"]
            time.sleep(0.034)

            replies = wire.pipeline([
                ("LPUSH", "k", "new"), ("DBSIZE",), ("KEYS", "*"), ("TTL", "k"), ("LPOP", "k"), ("EXISTS", "k"), ("LPOP", "k"), ("DBSIZE",),
            ])

            assert replies == [1, 1, [b"k"], -1, b"new", 0, Null("null bulk"), 0], f"turn {turn}"


@pytest.fixture
def paused(server):
    """Pauses writes when it is called. The pause ends with the test."""
    with server.wire() as control:
        yield lambda: control.call("CLIENT", "PAUSE", 60_000, "WRITE")
        control.call("CLIENT", "UNPAUSE")


@pytest.mark.parametrize("write, reply", [
    (("SET", "k", "new"), "OK"), (("LPUSH", "l", "new"), 1), (("INCR", "n"), 1), (("DEL", "k"), 1),
], ids=["SET", "LPUSH", "INCR", "DEL"])
def test_a_transaction_with_a_write_waits_until_the_pause_ends(server, paused, write, reply):
    server.call("SET", "k", "old")
    with server.wire() as writer, server.wire() as reader:
        writer.pipeline([("MULTI",), ("GET", "k"), write])
        paused()

        writer.send(b"EXEC\r\n")

        assert writer.is_quiet(0.3)
        # Transactions that only read are not delayed.
        assert reader.pipeline([("MULTI",), ("GET", "k"), ("DBSIZE",), ("EXEC",)])[-1] == [b"old", 1]
        assert server.call("CLIENT", "UNPAUSE") == "OK"
        assert writer.read() == [b"old", reply]


def test_a_write_that_is_queued_during_a_pause_waits_too(server, paused):
    with server.wire() as writer:
        assert writer.call("MULTI") == "OK"
        paused()

        writer.send(b"SET k x\r\nEXEC\r\n")

        assert writer.is_quiet(0.2)
        server.call("CLIENT", "UNPAUSE")
        assert [writer.read(), writer.read()] == ["QUEUED", ["OK"]]


def test_a_paused_client_is_not_closed_as_idle(start):
    with start("apus", "--timeout", 1).wire() as wire:
        wire.call("CLIENT", "PAUSE", 3500, "WRITE")

        assert wire.call("SET", "k", "x") == "OK"


def test_a_replica_confirms_changes_during_a_pause_of_all_commands(start):
    node = start("apus", "--repl-diskless-sync-delay", 0)
    with node.wire() as replica, node.wire() as writer:
        replica.send(b"PSYNC ? -1\r\n")
        wait_for(lambda: b"state=online" in node.call("INFO", "replication"))
        writer.call("SET", "k", "x")
        writer.send(b"WAIT 1 2000\r\n")
        wait_for(lambda: node.client().info("clients")["blocked_clients"])
        node.call("CLIENT", "PAUSE", 3000, "ALL")

        replica.send(b"REPLCONF ACK 9999\r\n")

        assert writer.read() == 1


@pytest.mark.apus_only
def test_a_blocked_client_claims_entries_only_after_the_pause(server, paused):
    with server.wire() as wire:
        wire.pipeline([
            ("XADD", "s", "1-1", "f", "v"), ("XGROUP", "CREATE", "s", "g", 0), ("XREADGROUP", "GROUP", "g", "old", "STREAMS", "s", ">"),
        ])
        wire.send(b"XREADGROUP GROUP g new BLOCK 0 CLAIM 800 STREAMS s >\r\n")
        wait_for(lambda: server.client().info("clients")["blocked_clients"])

        paused()

        assert wire.is_quiet(1)
        server.call("CLIENT", "UNPAUSE")
        assert wire.read()[0][0] == b"s"


def test_a_long_command_changes_nothing_during_a_pause(server, paused):
    server.call("RPUSH", "l", *(number * 7919 % 300_007 for number in range(300_000)))
    with server.wire() as writer, server.wire() as reader:
        writer.begin("SORT", "l", "ALPHA", "STORE", "sorted")

        paused()

        count = reader.call("DBSIZE")
        time.sleep(0.5)
        assert reader.call("DBSIZE") == count


def test_a_replica_keeps_expired_keys_after_a_pause(start, workers):
    node = start("apus", workers=workers)
    node.wire().pipeline([("SET", "k", "v", "PX", 500), ("REPLICAOF", "127.0.0.1", 1), ("CLIENT", "PAUSE", 30, "WRITE")])

    wait_for(lambda: not node.call("GET", "k"), what="the key has expired")
    time.sleep(0.3)

    assert node.call("DBSIZE") == 1
