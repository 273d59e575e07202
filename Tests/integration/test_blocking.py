"""Blocking commands: which client is served first, and by which changes. Most tests also run with Valkey 9.1."""

import contextlib
import random
import time

import pytest

from clients import KEYS, ClientPool, node, pool, valkey
from wire import Error, Null, command, wait_for


def test_the_client_that_came_first_is_served_first(node, pool):
    first, second, third = (pool.waiting("BLPOP", "a", 0) for _ in range(3))

    assert node.call("RPUSH", "a", 1) == 1
    assert first.read() == [b"a", b"1"]
    assert second.is_quiet(0.05)
    # One push of several elements serves several clients. The remaining elements stay in the list.
    assert node.call("RPUSH", "a", 2, 3, 4) == 3
    assert (second.read(), third.read()) == ([b"a", b"2"], [b"a", b"3"])
    assert node.call("LRANGE", "a", 0, -1) == [b"4"]


@pytest.mark.parametrize("words, reply", [
    (("BLPOP", "a", 0), [b"a", b"1"]), (("BRPOP", "a", 0), [b"a", b"3"]), (("BLMPOP", 0, 1, "a", "LEFT"), [b"a", [b"1"]]),
    (("BLMPOP", 0, 2, "b", "a", "RIGHT", "COUNT", 2), [b"a", [b"3", b"2"]]), (("BLMOVE", "a", "b", "LEFT", "RIGHT", 0), b"1"),
    (("BRPOPLPUSH", "a", "b", 0), b"3"), (("BLMOVE", "a", "a", "LEFT", "RIGHT", 0), b"1"),
])
@pytest.mark.parametrize("version", [2, 3])
def test_a_waiting_command_gets_the_same_reply_as_without_a_wait(node, pool, words, reply, version):
    waiting = pool.waiting(*words, version=version)

    node.call("RPUSH", "a", 1, 2, 3)

    assert waiting.read() == reply
    node.call("DEL", "a", "b")
    node.call("RPUSH", "a", 1, 2, 3)
    assert node.call(*words) == reply


@pytest.mark.parametrize("words, reply", [
    (("BZPOPMIN", "b", "a", 0), [b"a", b"x", b"1"]), (("BZPOPMAX", "a", 0), [b"a", b"z", b"3"]),
    (("BZMPOP", 0, 1, "a", "MIN"), [b"a", [[b"x", b"1"]]]),
    (("BZMPOP", 0, 2, "b", "a", "MAX", "COUNT", 2), [b"a", [[b"z", b"3"], [b"y", b"2"]]]),
])
@pytest.mark.parametrize("making", [
    ("ZADD", "a", 1, "x", 2, "y", 3, "z"), ("ZUNIONSTORE", "a", 1, "source"), ("ZRANGESTORE", "a", "source", 0, -1),
    ("COPY", "source", "a"), ("RENAME", "source", "a"),
])
def test_clients_can_wait_for_sorted_sets(node, pool, words, reply, making):
    node.call("ZADD", "source", 1, "x", 2, "y", 3, "z")
    waiting = pool.waiting(*words)

    node.call(*making)

    assert waiting.read() == reply
    node.call("DEL", "a")
    node.call("ZADD", "a", 1, "x", 2, "y", 3, "z")
    assert node.call(*words) == reply


def test_a_list_does_not_serve_a_client_that_waits_for_a_sorted_set(node, pool):
    waiting = pool.waiting("BZPOPMIN", "a", 0)

    node.call("RPUSH", "a", 1)
    assert waiting.is_quiet(0.05)
    node.call("DEL", "a")
    node.call("ZADD", "a", 1, "x")

    assert waiting.read() == [b"a", b"x", b"1"]
    assert node.call("EXISTS", "a") == 0


def test_the_first_key_named_is_preferred(node, pool):
    waiting = pool.waiting("BLPOP", "a", "b", 0)

    with pool.client() as pusher:
        pusher.send(command("MULTI") + command("RPUSH", "b", 2) + command("RPUSH", "a", 1) + command("EXEC"))
        assert [pusher.read() for _ in range(4)][-1] == [1, 1]

    assert waiting.read() == [b"a", b"1"]
    assert node.call("LRANGE", "b", 0, -1) == [b"2"]


def test_clients_are_served_after_a_transaction(node, pool):
    waiting = pool.waiting("BLPOP", "a", 0)

    with pool.client() as pusher:
        pusher.send(
            command("MULTI") + command("RPUSH", "a", 1) + command("DEL", "a") + command("RPUSH", "a", 2)
            + command("EXEC")
        )
        assert [pusher.read() for _ in range(5)][-1] == [1, 1, 1]

    assert waiting.read() == [b"a", b"2"]


def test_commands_do_not_wait_inside_a_transaction(node, pool):
    for version in (2, 3):
        client = pool.client(version)
        queued = [("BLPOP", "a", 0), ("BLMPOP", 0, 1, "a", "LEFT"), ("BLMOVE", "a", "b", "LEFT", "LEFT", 0), ("BRPOPLPUSH", "a", "b", 0)]
        client.call("MULTI")
        for words in queued:
            client.call(*words)

        replies = client.call("EXEC")

        null, null_array = (Null("null bulk"), Null("null array")) if version == 2 else (Null("null"), Null("null"))
        assert replies == [null_array, null_array, null, null]


@pytest.mark.parametrize("make", [
    [("RPUSH", "x", 1), ("RENAME", "x", "a")], [("RPUSH", "x", 1), ("RENAMENX", "x", "a")], [("RPUSH", "x", 1), ("COPY", "x", "a")],
    [("RPUSH", "x", 1), ("LMOVE", "x", "a", "LEFT", "RIGHT")], [("RPUSH", "x", 1), ("RPOPLPUSH", "x", "a")],
    [("SELECT", 1), ("RPUSH", "a", 1), ("MOVE", "a", 0)], [("SELECT", 1), ("RPUSH", "a", 1), ("SWAPDB", 0, 1)],
    [("SELECT", 1), ("RPUSH", "a", 1), ("COPY", "a", "a", "DB", 0), ("DEL", "a")],
    [("SET", "a", "x"), ("DEL", "a"), ("LPUSH", "a", 1)],
    [("RPUSH", "x", 1), ("DUMP", "x"), ("RESTORE", "a", 0, "what DUMP gave")],
], ids=lambda make: make[-1][0])
def test_every_command_that_creates_the_key_serves_a_client(node, pool, make):
    waiting = pool.waiting("BLPOP", "a", 0)

    with pool.client() as maker:
        reply = None
        for words in make:
            reply = maker.call(*(reply if word == "what DUMP gave" else word for word in words))
            assert not isinstance(reply, Error)

    assert waiting.read() == [b"a", b"1"]


def test_a_key_of_another_type_is_ignored(node, pool):
    waiting = pool.waiting("BLPOP", "a", 0)

    node.call("SET", "a", "x")
    assert waiting.is_quiet(0.05)
    node.call("DEL", "a")
    node.call("RPUSH", "a", 1)

    assert waiting.read() == [b"a", b"1"]


def test_a_wrong_type_is_an_error_at_the_start_or_at_the_end_of_a_wait(node, pool):
    node.call("SET", "b", "x")
    wrong = Error("WRONGTYPE Operation against a key holding the wrong kind of value")
    assert node.call("BLPOP", "a", "b", 0) == wrong

    to_string = pool.waiting("BLMOVE", "a", "b", "LEFT", "RIGHT", 0)
    next_one = pool.waiting("BLPOP", "a", 0)
    node.call("RPUSH", "a", 1)

    # The element that could not be moved is given to the next client.
    assert (to_string.read(), next_one.read()) == (wrong, [b"a", b"1"])


def test_a_wrong_type_of_an_earlier_key_is_an_error_when_a_later_key_is_pushed(node, pool):
    """A blocked command runs again from the start when it is woken, so it checks all its keys again."""
    waiting = pool.waiting("BLPOP", "a", "b", 0)
    popping = pool.waiting("BLMPOP", 0, 2, "a", "b", "LEFT")
    node.call("SET", "a", "x")
    assert waiting.is_quiet(0.05)

    node.call("RPUSH", "b", 1)

    wrong = Error("WRONGTYPE Operation against a key holding the wrong kind of value")
    assert (waiting.read(), popping.read()) == (wrong, wrong)
    assert node.call("LRANGE", "b", 0, -1) == [b"1"]


def test_databases_have_separate_waits(node, pool):
    elsewhere, here = pool.client(), pool.waiting("BLPOP", "a", 0)
    elsewhere.call("SELECT", 1)
    elsewhere.send(command("BLPOP", "a", 0))
    wait_for(lambda: pool.blocked() == 2, what="both wait")

    with pool.client() as pusher:
        pusher.call("SELECT", 1)
        pusher.call("RPUSH", "a", 1)
    assert elsewhere.read() == [b"a", b"1"]
    assert here.is_quiet(0.05)

    node.call("RPUSH", "a", 0)
    assert here.read() == [b"a", b"0"]


def test_a_pusher_sees_only_the_elements_that_are_left(node, pool):
    """Waiting clients are served before the next command of the same pipeline."""
    waiting = [pool.waiting("BLPOP", "a", 0), pool.waiting("BLPOP", "a", "b", "c", "d", 0)]
    pusher = pool.client()

    pusher.send(b"".join(command(*words) for words in [("RPUSH", "a", 1, 2, 3), ("LLEN", "a"), ("LPOP", "a"), ("EXISTS", "a")]))

    assert [pusher.read() for _ in range(4)] == [3, 1, b"3", 0]
    assert [wire.read() for wire in waiting] == [[b"a", b"1"], [b"a", b"2"]]


def test_an_expired_key_serves_no_client(node, pool):
    waiting = pool.waiting("BLPOP", "a", 0)
    node.call("RPUSH", "x", 1)
    node.call("PEXPIRE", "x", 1)
    time.sleep(0.02)
    assert node.call("RENAME", "x", "a") == Error("ERR no such key")
    node.call("RPUSH", "x", 2)

    assert node.call("RENAME", "x", "a") == "OK"
    assert waiting.read() == [b"a", b"2"]


def test_a_key_that_expires_during_its_transaction_serves_no_client(node, pool):
    waiting = pool.waiting("BZPOPMIN", "a", 0)

    with pool.client() as maker:
        replies = maker.pipeline([("MULTI",), ("ZADD", "a", 1, "old"), ("PEXPIRE", "a", 100), ("DEBUG", "SLEEP", 0.2), ("EXEC",)])

    assert replies[-1] == [1, 1, "OK"]
    assert waiting.is_quiet(0.1)
    assert node.call("EXISTS", "a") == 0
    node.call("ZADD", "a", 2, "new")
    assert waiting.read() == [b"a", b"new", b"2"]


def test_many_clients_are_served_by_one_push(node, pool):
    clients = [pool.client() for _ in range(300)]
    for client in clients:
        client.send(command("BLPOP", "b", "a", 0))
    wait_for(lambda: pool.blocked() == 300, what="all wait")

    node.call("RPUSH", "a", *range(301))

    assert sorted(int(client.read()[1]) for client in clients) == list(range(300))
    assert node.call("LRANGE", "a", 0, -1) == [b"300"]


def test_a_pause_delays_new_waits_but_not_the_timeouts_of_old_ones(node, pool):
    waiting = pool.waiting("BLPOP", "a", 0.1)
    node.call("CLIENT", "PAUSE", 300, "WRITE")
    late = pool.client()
    late.send(command("BLPOP", "a", 0))

    assert waiting.read() == Null("null array")
    node.call("CLIENT", "UNPAUSE")
    wait_for(lambda: pool.blocked() == 1, what="it waits")
    node.call("RPUSH", "a", 1)
    assert late.read() == [b"a", b"1"]


def test_a_move_serves_clients_that_wait_for_its_target(node, pool):
    to_b = pool.waiting("BLMOVE", "a", "b", "LEFT", "RIGHT", 0)
    to_c = pool.waiting("BRPOPLPUSH", "b", "c", 0)
    last = pool.waiting("BLPOP", "c", 0)

    node.call("RPUSH", "a", 1)

    assert (to_b.read(), to_c.read(), last.read()) == (b"1", b"1", [b"c", b"1"])
    assert node.call("EXISTS", "a", "b", "c") == 0


def test_clients_that_move_elements_in_a_circle_are_served_once(node, pool):
    pool.waiting("BLMOVE", "a", "b", "LEFT", "RIGHT", 0)
    pool.waiting("BLMOVE", "b", "a", "LEFT", "RIGHT", 0)

    node.call("RPUSH", "a", 1)

    wait_for(lambda: pool.blocked() == 0, what="no client waits")
    assert node.call("LRANGE", "a", 0, -1) == [b"1"]


def test_commands_after_a_waiting_command_wait_too(node, pool):
    before = pool.blocked()
    client = pool.client()
    client.send(command("SET", "x", 1) + command("BLPOP", "a", 0) + command("INCR", "x") + command("BLPOP", "a", 0))
    # Commands before the waiting one are answered.
    assert client.read() == "OK"
    wait_for(lambda: pool.blocked() == before + 1, what="the client waits")
    client.send(command("INCR", "x"))
    assert node.call("GET", "x") == b"1"

    node.call("RPUSH", "a", "one")
    assert (client.read(), client.read()) == ([b"a", b"one"], 2)
    wait_for(lambda: pool.blocked() == before + 1, what="the client waits again")
    node.call("RPUSH", "a", "two")

    assert (client.read(), client.read()) == ([b"a", b"two"], 3)


def test_client_reply_skip_applies_to_a_waiting_command(node, pool):
    for keys in (["a"], ["a", "b", "c"]):
        client = pool.client()
        client.send(command("CLIENT", "REPLY", "SKIP") + command("BLPOP", *keys, 0) + command("PING"))
        wait_for(lambda: pool.blocked() == 1, what="the client waits")

        node.call("RPUSH", "a", 1)

        assert client.read() == "PONG"


def test_flushing_does_not_serve_clients(node, pool):
    waiting = pool.waiting("BLPOP", "a", "b", 0)

    node.call("FLUSHALL")
    node.call("FLUSHDB")
    assert waiting.is_quiet(0.05)
    node.call("RPUSH", "b", 1)

    assert waiting.read() == [b"b", b"1"]


def test_large_replies_before_a_wait_arrive(node, pool):
    """Replies that do not fit into the socket buffer are sent while the client is blocked."""
    node.call("SET", "large", b"x" * 8_000_000)
    client = pool.client()
    client.send(command("GET", "large") + command("BLPOP", "a", 0))
    wait_for(lambda: pool.blocked() == 1, what="the client waits")

    assert client.read() == b"x" * 8_000_000
    node.call("RPUSH", "a", 1)
    assert client.read() == [b"a", b"1"]


@pytest.mark.parametrize("seed", range(3))
def test_every_element_is_given_to_exactly_one_client(node, seed):
    """Three producers push to four keys while twelve consumers pop from them."""
    chance = random.Random(seed)
    total, taken = 300, []
    with ClientPool(node) as pool:
        consumers = [pool.client() for _ in range(12)]
        for consumer in consumers:
            consumer.send(command("BLPOP", *chance.sample(KEYS, chance.randint(1, 4)), 0))
        producers = [pool.client() for _ in range(3)]
        for number in range(total):
            producers[number % 3].send(command("RPUSH", chance.choice(KEYS), number))
            if number % 10 == 0:
                consumer = chance.choice(consumers)
                consumer.send(command("BLPOP", *chance.sample(KEYS, 2), 0))
        for producer, count in zip(producers, [100, 100, 100]):
            for _ in range(count):
                producer.read()
        for consumer in consumers:
            consumer.socket.settimeout(0.2)
            with contextlib.suppress(TimeoutError):
                while True:
                    taken.append(consumer.read()[1])
        left = [value for key in KEYS for value in node.call("LRANGE", key, 0, -1)]

        assert sorted(map(int, taken + left)) == list(range(total))
