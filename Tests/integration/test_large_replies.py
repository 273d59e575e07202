"""A pipeline with large replies runs over several turns of its worker. No request is lost or repeated between them."""

import pytest

from wire import command, wait_for_value

VALUE = bytes(range(256)) * 2400
READ = ("EVAL", "return redis.call('GET', KEYS[1])", 1, "large")


def test_the_replies_keep_their_order(server):
    server.call("SET", "large", VALUE)
    with server.wire() as wire:
        replies = wire.pipeline([READ, ("INCR", "count")] * 20)

    assert replies[1::2] == list(range(1, 21))
    assert set(replies[::2]) == {VALUE}


@pytest.mark.parametrize("count", [8, 80])
def test_all_requests_run_if_the_client_has_ended_its_stream(server, count):
    server.call("SET", "large", VALUE)
    with server.wire() as wire:
        wire.send((command(*READ) + command("INCR", "count")) * count)
        wire.finish()

        wait_for_value(b"%d" % count, lambda: server.call("GET", "count"))


def test_all_requests_run_if_the_client_closes_without_reading(server):
    server.call("SET", "large", VALUE * 4)
    for _ in range(10):
        with server.wire() as wire:
            wire.send((command("GET", "large") + command("INCR", "count")) * 3)

    wait_for_value(b"30", lambda: server.call("GET", "count"))


@pytest.mark.parametrize("size", [(128 << 10) - 11, (128 << 10) - 10, (256 << 10) - 11, 20 << 20])
def test_large_replies_arrive_whole_before_the_connection_ends(server, size):
    value = (VALUE * 40)[:size]
    server.call("SET", "large", value)
    with server.wire() as wire:
        wire.send(command("MGET", "large") * 2 + command("QUIT"))

        assert [wire.read() for _ in range(3)] == [[value], [value], "OK"]


@pytest.mark.parametrize("surplus", [-1, 0, 1])
def test_the_reply_of_a_long_command_may_end_at_the_edge_of_a_piece(server, surplus):
    elements = [b"x"] * 30_000
    # A request of these words is as long as the reply. A last element of 10,000 to 99,999 bytes has a frame of 10.
    elements.append(b"y" * ((256 << 10) + surplus - len(command(*elements)) - 10))
    assert len(command(*elements)) == (256 << 10) + surplus
    server.call("RPUSH", "list", *elements)
    with server.wire() as wire:
        assert wire.call("LRANGE", "list", 0, -1) == elements
        assert wire.call("PING") == "PONG"


def test_the_large_reply_of_a_long_command_needs_no_further_request(server):
    members = [b"%064d" % number for number in range(50_000)]
    server.call("SADD", "set", *members)
    with server.wire() as wire:
        for _ in range(3):
            assert sorted(wire.call("SMEMBERS", "set")) == members


@pytest.mark.apus_only
def test_a_long_command_is_answered_whole_after_the_client_has_ended_its_stream(server):
    elements = [b"%08d" % number for number in range(30_000)]
    server.call("RPUSH", "list", *elements)
    for _ in range(5):
        with server.wire() as wire:
            wire.send(command("LRANGE", "list", 0, -1))
            wire.finish()

            assert wire.read() == elements
