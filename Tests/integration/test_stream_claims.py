"""XREADGROUP with CLAIM, according to the documentation of Redis 8.4. Redis 7.0 and Valkey 9.1 lack this option."""

import time

import pytest

from stopwatch import Stopwatch
from wire import Error, Null, command, wait_for

pytestmark = pytest.mark.apus_only


@pytest.fixture
def node(lasting_server):
    lasting_server.call("FLUSHALL")
    for key in "ab":  # With several workers, the keys are in two partitions.
        lasting_server.call("XGROUP", "CREATE", key, "g", "0", "MKSTREAM")
    return lasting_server


def blocked(node):
    return node.client().info("clients")["blocked_clients"]


def waiting(node, wire, *words):
    """Sends a command that has to wait."""
    before = blocked(node)
    wire.send(command("XREADGROUP", "GROUP", "g", *words))
    wait_for(lambda: blocked(node) == before + 1, what=f"{words!r} waits")


def milliseconds_since(began):
    """Returns an upper bound, because the server rounds its times."""
    return (time.monotonic() - began) * 1000 + 2


def hand_out(node, key, *ids):
    """Adds entries, and delivers them to a consumer."""
    for entry in ids:
        node.call("XADD", key, entry, "f", "v")
    node.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">")


@pytest.mark.parametrize("version", [2, 3])
def test_the_reply_contains_idle_times_and_delivery_counts(node, version):
    began = time.monotonic()
    hand_out(node, "a", "1-0")
    time.sleep(0.05)
    node.call("XADD", "a", "2-0", "f", "w")
    with node.wire() as wire:
        if version == 3:
            wire.call("HELLO", 3)
        reply = wire.call("XREADGROUP", "GROUP", "g", "d", "CLAIM", 40, "STREAMS", "a", "b", ">", ">")

    entries = dict(reply)[b"a"]
    idle = entries[0][2]
    assert entries == [[b"1-0", [b"f", b"v"], idle, 1], [b"2-0", [b"f", b"w"], 0, 0]]
    assert 40 <= idle <= milliseconds_since(began)
    assert [(entry[0], entry[1], entry[3]) for entry in node.call("XPENDING", "a", "g", "-", "+", 9)] == [(b"1-0", b"d", 2), (b"2-0", b"d", 1)]


def test_a_wait_ends_when_an_entry_has_been_idle_long_enough(node):
    began = time.monotonic()
    with Stopwatch(node) as watch, node.wire() as wire:
        hand_out(node, "a", "1-0", "2-0")
        reply = wire.call("XREADGROUP", "GROUP", "g", "d", "BLOCK", 0, "CLAIM", 400, "STREAMS", "a", "b", ">", ">")

    assert watch.wall > 0.39 and watch.own < 5
    assert [entry[0] for entry in reply[0][1]] == [b"1-0", b"2-0"]
    assert all(400 <= entry[2] <= milliseconds_since(began) and entry[3] == 1 for entry in reply[0][1])


def test_a_wait_ends_with_null_at_its_timeout(node):
    hand_out(node, "a", "1-0")
    with node.wire() as wire, Stopwatch(node) as watch:
        assert wire.call("XREADGROUP", "GROUP", "g", "d", "BLOCK", 150, "CLAIM", 100_000, "STREAMS", "a", ">") == Null("null array")
    assert watch.wall > 0.1 and watch.own < 5


def test_a_new_entry_ends_a_wait(node):
    hand_out(node, "a", "1-0")
    with node.wire() as wire:
        waiting(node, wire, "d", "BLOCK", 0, "CLAIM", 100_000, "STREAMS", "a", ">")
        node.call("XADD", "a", "2-0", "f", "v")
        assert wire.read() == [[b"a", [[b"2-0", [b"f", b"v"], 0, 0]]]]


def test_a_released_entry_or_a_changed_idle_time_ends_a_wait(node):
    hand_out(node, "b", "1-0", "2-0", "3-0")
    with node.wire() as wire:
        waiting(node, wire, "d", "BLOCK", 0, "CLAIM", 100_000, "STREAMS", "a", "b", ">", ">")
        node.call("XNACK", "b", "g", "FAIL", "IDS", 2, "3-0", "1-0")
        assert wire.read() == [[b"b", [[b"3-0", [b"f", b"v"], -1, 1], [b"1-0", [b"f", b"v"], -1, 1]]]]

        waiting(node, wire, "d", "BLOCK", 0, "CLAIM", 100_000, "STREAMS", "a", "b", ">", ">")
        node.call("XCLAIM", "b", "g", "c", 0, "2-0", "IDLE", 200_000)
        assert [entry[0] for entry in wire.read()[0][1]] == [b"2-0"]


def test_waiting_clients_are_served_in_their_order(node):
    with node.wire() as first, node.wire() as second, node.wire() as third:
        waiting(node, first, "d", "BLOCK", 0, "CLAIM", 300, "STREAMS", "a", ">")
        waiting(node, second, "e", "BLOCK", 0, "CLAIM", 300, "STREAMS", "a", ">")
        waiting(node, third, "e", "BLOCK", 0, "STREAMS", "a", ">")
        node.call("XADD", "a", "1-0", "f", "v")

        assert first.read() == [[b"a", [[b"1-0", [b"f", b"v"], 0, 0]]]]
        reply = second.read()
        assert reply[0][1][0][3] == 1 and reply[0][1][0][2] >= 300
        assert third.is_quiet()
        node.call("XADD", "a", "2-0", "f", "v")
        assert third.read() == [[b"a", [[b"2-0", [b"f", b"v"]]]]]


def test_a_wait_ends_when_the_group_is_destroyed(node):
    hand_out(node, "a", "1-0")
    with node.wire() as wire:
        waiting(node, wire, "d", "BLOCK", 0, "CLAIM", 100_000, "STREAMS", "a", ">")
        node.call("XGROUP", "DESTROY", "a", "g")
        assert isinstance(wire.read(), Error)


def test_commands_do_not_wait_in_a_transaction(node):
    hand_out(node, "a", "1-0")
    with node.wire() as wire:
        wire.call("MULTI")
        wire.call("XREADGROUP", "GROUP", "g", "d", "BLOCK", 0, "CLAIM", 0, "STREAMS", "a", ">")
        wire.call("XREADGROUP", "GROUP", "g", "d", "BLOCK", 0, "CLAIM", 100_000, "STREAMS", "a", ">")
        claimed, nothing = wire.call("EXEC")

    assert [entry[0] for entry in claimed[0][1]] == [b"1-0"] and nothing == Null("null array")


@pytest.mark.alone
def test_disconnected_and_unblocked_clients_leave_no_waits(node):
    hand_out(node, "a", "1-0")
    with node.wire() as wire, node.wire() as other:
        number = wire.call("CLIENT", "ID")
        waiting(node, wire, "d", "BLOCK", 0, "CLAIM", 200, "STREAMS", "a", "b", ">", ">")
        waiting(node, other, "e", "BLOCK", 0, "CLAIM", 100_000, "STREAMS", "a", "b", ">", ">")
        assert node.call("CLIENT", "UNBLOCK", number) == 1
        assert wire.read() == Null("null array")
    wait_for(lambda: blocked(node) == 0, what="no client waits")
    assert node.client().info("clients")["clients_in_timeout_table"] == 0
    assert node.call("XREADGROUP", "GROUP", "g", "d", "CLAIM", 0, "STREAMS", "a", ">")[0][1][0][3] == 1
