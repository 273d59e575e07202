"""WATCH with keys that expire, and the number of watching clients in INFO."""

import time

import pytest

from wire import Null, wait_for, wait_for_value

WORKERS = [1, 2, 4]

#: The replies to an EXEC that was cancelled, and to one that has run PING.
ABORTED, DONE = Null("null array"), ["PONG"]


@pytest.fixture
def wire(server):
    """A connection to a server that removes expired keys only when a command finds them."""
    with server.wire() as wire:
        wire.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        yield wire
        wire.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)


def watch_expiring_key(wire):
    """Watches a key that expires in 30 ms. Tries again if the key has expired before WATCH, as on a busy machine."""
    steps = [("UNWATCH",), ("SET", "k", "x", "PX", 30), ("WATCH", "k"), ("EXISTS", "k")]
    wait_for(lambda: wire.pipeline(steps)[-1], what="the key is watched before it expires")


@pytest.mark.parametrize("seen_by", [None, ("EXISTS", "k"), ("DEL", "k"), ("FLUSHALL",)], ids=["nobody", "EXISTS", "DEL", "FLUSHALL"])
@pytest.mark.parametrize("when, reply", [("after WATCH", ABORTED), ("before WATCH", DONE)])
def test_a_watched_key_that_expires_cancels_the_transaction_only_if_it_existed(server, wire, when, reply, seen_by):
    if when == "after WATCH":
        watch_expiring_key(wire)
        time.sleep(0.05)
    else:
        wire.call("SET", "k", "x", "PX", 30)
        time.sleep(0.05)
        wire.call("WATCH", "k")
    if seen_by:
        server.call(*seen_by)

    assert wire.pipeline([("MULTI",), ("PING",), ("EXEC",)])[-1] == reply


def test_a_watched_key_that_expires_while_commands_are_queued_cancels_the_transaction(wire):
    watch_expiring_key(wire)
    wire.pipeline([("MULTI",), ("PING",)])
    time.sleep(0.07)

    assert wire.call("EXEC") == ABORTED


def test_the_transaction_runs_if_the_watched_key_expires_later(wire):
    wire.call("SET", "k", "x", "PX", 60_000)
    wire.call("WATCH", "k")

    assert wire.pipeline([("MULTI",), ("PING",), ("EXEC",)])[-1] == DONE


@pytest.mark.apus_only
@pytest.mark.parametrize("end", ["UNWATCH", "DISCARD", "EXEC", "RESET", "QUIT"])
def test_a_client_that_stops_watching_is_no_longer_counted(server, end):
    """The fields are the same as in Valkey."""

    def counts():
        info = server.client().info("clients")
        return info["watching_clients"], info["total_watched_keys"]

    with server.wire() as wire:
        wire.call("WATCH", "a", "b")
        assert counts() == (1, 2)

        if end in ("DISCARD", "EXEC"):
            wire.call("MULTI")
        wire.call(end)

        wait_for_value((0, 0), counts)


@pytest.mark.apus_only
def test_a_key_is_watched_only_once(wire):
    for _ in range(2):
        wire.pipeline([("UNWATCH",), ("WATCH", "a", "a"), ("WATCH", "a", "b"), ("WATCH", "b")])

        assert b" watch=2 " in wire.call("CLIENT", "INFO")


@pytest.mark.apus_only
def test_watched_keys_count_as_memory_of_their_client(wire):
    def memory():
        return int(wire.call("CLIENT", "INFO").split(b"tot-mem=")[1].split()[0])

    for number in range(100):
        wire.call("WATCH", f"{number:01000}")
    assert memory() > 100_000

    wire.call("UNWATCH")
    assert memory() < 100_000
