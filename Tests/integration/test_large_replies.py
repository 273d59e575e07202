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
