"""KEYS on a large database, which runs in steps and must still show one moment."""

import contextlib
import threading
import time

import pytest

from wire import command, wait_for

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
WORKERS = [1, 4]
COUNT = 60_000
FILL = f"for i = 1, {COUNT} do redis.call('SET', 'k' .. i, 1) end"
NAMES = sorted(b"k%d" % number for number in range(1, COUNT + 1))


@pytest.fixture
def node(start, workers):
    node = start("apus", workers=workers)
    node.call("EVAL", FILL, 0)
    return node


@contextlib.contextmanager
def repeating(node, commands_of):
    """Sends the pipelines `commands_of(0)`, `commands_of(1)` and so on until the context ends."""
    is_over = threading.Event()

    def repeat():
        with node.wire() as wire:
            turn = 0
            while not is_over.is_set():
                wire.pipeline(commands_of(turn))
                turn += 1

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def test_the_reply_is_that_of_one_piece_and_keeps_its_place_in_a_pipeline(node):
    with node.wire() as wire:
        replies = wire.pipeline(
            [["SET", "gone", 1, "PXAT", 1], ["KEYS", "*"], ["KEYS", "k5999?"], ["KEYS", "x"], ["PING"]]
        )
        assert sorted(replies[1]) == NAMES
        assert sorted(replies[2]) == [b"k5999%d" % digit for digit in range(10)]
        assert replies[3:] == [[], "PONG"]
        assert sorted(wire.pipeline([["MULTI"], ["KEYS", "*"], ["EXEC"]])[2][0]) == NAMES
    assert node.client().info("commandstats")["cmdstat_keys"]["calls"] == 4


def test_commands_of_others_run_between_the_steps(start):
    node = start("apus", workers=1)
    node.call("EVAL", FILL, 0)
    with node.wire() as lister, node.wire() as writer:
        assert (lister.call("PING"), writer.call("PING")) == ("PONG", "PONG")
        # Both requests are there at the server's next turn, the one of KEYS first.
        node.pause()
        lister.send(command("KEYS", "late*"))
        writer.send(command("SET", "late", 1))
        node.resume()
        assert (lister.read(), writer.read()) == ([b"late"], "OK")


def test_a_key_that_is_renamed_all_the_time_is_listed_once(node):
    node.call("SET", "token0", 1)
    with repeating(node, lambda turn: [["RENAME", f"token{turn}", f"token{turn + 1}"]]), node.wire() as wire:
        found = [wire.call("KEYS", "token*") for _ in range(40)]
    assert [len(names) for names in found] == [1] * 40
    assert found[0] != found[-1]


def test_a_swap_shows_all_keys_of_one_database(node):
    node.call("EVAL", f"redis.call('SELECT', 1) {FILL.replace('k', 'm')}", 0)
    with repeating(node, lambda _: [["SWAPDB", 0, 1]]), node.wire() as wire:
        for _ in range(10):
            names = wire.call("KEYS", "?*000")
            assert len(set(names)) == len(names) == COUNT // 1000 and len({name[0] for name in names}) == 1


def test_the_slow_log_has_the_command_and_its_client_may_leave(node):
    node.call("CONFIG", "SET", "slowlog-log-slower-than", 100)
    node.call("SLOWLOG", "RESET")
    with node.wire() as wire:
        wire.call("KEYS", "x*")
    assert [b"KEYS", b"x*"] in [entry[3] for entry in node.call("SLOWLOG", "GET")]
    for _ in range(20):
        with node.wire() as wire:
            wire.send(command("KEYS", "*"))
    wait_for(lambda: node.client().info("clients")["connected_clients"] == 1)
    assert sorted(node.call("KEYS", "*")) == NAMES


def test_keys_that_expire_together_are_listed_together(node):
    with node.wire() as wire:
        end = int(time.time() * 1000) + 1000
        wire.pipeline([["SET", f"brief{number}", 1, "PXAT", end] for number in range(500)])
        counts = set()
        while 0 not in counts:
            counts.add(len(wire.call("KEYS", "brief*")))
    assert counts <= {0, 500}
