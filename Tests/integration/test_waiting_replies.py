"""Replies that wait for the end of a worker's turn, while a later command of that turn ends their connection."""

import pytest

from test_slow_scripts import LOOP, make_busy
from wire import command

pytestmark = pytest.mark.apus_only
RUNS = {
    "script": ([("EVAL", "return redis.call('INCR', 'k')", 0)], [1]),
    "transaction": ([("MULTI",), ("INCR", "k"), ("EXEC",)], ["OK", "QUEUED", [1]]),
    "setting": ([("CONFIG", "SET", "hz", 20)], ["OK"]),
}


@pytest.mark.parametrize("run", RUNS)
@pytest.mark.parametrize("ending", ["SHUTDOWN NOSAVE", "ACL DELUSER first", "CLIENT KILL USER first"])
def test_they_leave_before_the_connection_ends(start, run, ending):
    node = start("apus", "--user", "first", "on", "nopass", "+@all", "~*", workers=1)
    requests, replies = RUNS[run]
    with node.wire() as first, node.wire() as second:
        assert second.call("PING") == "PONG"
        assert first.call("AUTH", "first", "any") == "OK"

        node.pause()  # The requests gather for one turn.
        first.send(b"".join(command(*request) for request in requests))
        second.send(command(*ending.split()))
        node.resume()

        assert [first.read() for _ in replies] == replies


def test_they_leave_before_a_shutdown_beside_a_slow_script(start):
    node = start("apus", "--busy-reply-threshold", 10, workers=1)
    with make_busy(node, "EVAL", LOOP), node.wire() as first, node.wire() as second:
        assert all(b"# Server" in wire.call("INFO", "server") for wire in (second, first))

        node.pause()
        first.send(command("INFO", "server"))
        second.send(command("SHUTDOWN", "NOSAVE"))
        node.resume()

        assert b"# Server" in first.read()
