"""Replicas and administrators get in when applications have used up `maxclients`."""

import contextlib

import pytest

from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

FULL = "ERR max number of clients reached"


@contextlib.contextmanager
def full(node, *login):
    """Yields the only client that has a place."""
    with node.wire() as wire:
        if login:
            wire.call("AUTH", *login)
        wait_for(lambda: b"connected_clients:1\r" in wire.call("INFO", "clients"))
        assert wire.call("CONFIG", "SET", "maxclients", 1) == "OK"
        yield wire


@pytest.mark.parametrize("words", [("PING",), ("GET", "a"), ("PUBLISH", "a", 1), ("EVAL", "return 1", 0)])
def test_an_application_is_refused(start, words):
    node = start("apus")
    with full(node) as first, node.wire() as wire:
        assert wire.call(*words) == FULL
        assert wire.is_closed()
        assert b"rejected_connections:1\r" in first.call("INFO", "stats")


def test_a_silent_client_is_refused(start):
    node = start("apus")
    with full(node), node.wire() as wire:
        assert wire.read() == FULL


def test_an_administrator_keeps_the_place_in_a_flood(start):
    node = start("apus", "--requirepass", "word")
    with full(node, "word"), node.wire() as administrator, contextlib.ExitStack() as stack:
        assert administrator.call("AUTH", "word") == "OK"
        assert administrator.call("CONFIG", "GET", "maxclients") == [b"maxclients", b"1"]
        flood = []
        for _ in range(300):
            flood.append(stack.enter_context(node.wire()))
            assert flood[-1].call("AUTH", "word") == "OK"

        assert flood[0].read() == FULL
        assert administrator.call("CONFIG", "SET", "maxclients", 10) == "OK"


def test_an_administrator_with_a_name_may_test_the_connection(start):
    node = start("apus", "--user", "root", "on", ">word", "~*", "+@all")
    with full(node), node.wire() as wire:
        assert wire.pipeline([("AUTH", "root", "word"), ("PING",), ("DBSIZE",)]) == ["OK", "PONG", 0]


def test_a_user_without_the_right_is_no_administrator(start):
    node = start("apus", "--user", "app", "on", ">word", "~*", "+@all", "-@admin", "+module|list")
    with full(node), node.wire() as wire:
        assert wire.call("AUTH", "app", "word") == "OK"
        assert wire.call("CONFIG", "GET", "maxclients").startswith("NOPERM")
        assert wire.call("MODULE", "LIST") != FULL
        assert wire.call("GET", "a") == FULL


@pytest.mark.parametrize("password", ["", "word"])
def test_a_replica_gets_its_copy(start, password):
    primary = start("apus", "--requirepass", password, "--repl-diskless-sync-delay", 0)
    with full(primary, *filter(None, [password])) as wire:
        wire.call("SET", "a", 1)

        replica = start("apus", "--replicaof", primary.host, primary.port, "--masterauth", password)

        wait_for_value(b"1", lambda: replica.call("GET", "a"))
