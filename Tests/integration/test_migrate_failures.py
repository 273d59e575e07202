"""MIGRATE with a target or a source that fails."""

import random
import threading
import time

import pytest

from migration import (
    answers, hangs_up_after_reading, hangs_up_at_once, hangs_up_in_the_middle_of_an_answer, silent, target,
)
from wire import Error

IOERR_READING = Error("IOERR error or timeout reading to target instance")
IOERR_WRITING = Error("IOERR error or timeout writing to target instance")


class TestTargetsThatFail:
    """The source removes a key only after the target has confirmed it. Without an answer, both may have the key."""

    @pytest.mark.parametrize(
        "step, expected", [
            (silent, IOERR_READING), (hangs_up_after_reading, IOERR_READING), (hangs_up_in_the_middle_of_an_answer, IOERR_READING),
            (hangs_up_at_once, (IOERR_READING, IOERR_WRITING)),
            (answers(b"-OOM no\r\n"), Error("ERR Target instance replied with error: OOM no")),
        ], ids=["silent", "hangs up after reading", "hangs up in an answer", "hangs up at once", "refuses"],
    )
    def test_the_key_is_kept(self, server, target, step, expected):
        other = target(*[step] * 3)
        server.call("SET", "key", "v")

        reply = server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 300, "REPLACE")

        assert reply == expected or reply in expected
        assert server.call("GET", "key") == b"v"
        assert server.call("SET", "key", "w") == "OK"

    @pytest.mark.apus_only
    def test_the_last_error_of_a_target_that_hangs_up_during_a_value_is_reported(self, server, start):
        other = start("redis", "--proto-max-bulk-len", "1mb")
        server.call("SET", "key", random.Random(1).randbytes(32 << 20))  # Too large for the buffers of the sockets

        reply = server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 20_000)

        assert reply == Error("ERR Target instance replied with error: ERR Protocol error: invalid bulk length")
        assert server.call("STRLEN", "key") == 32 << 20

    def test_confirmed_keys_are_removed_even_if_the_connection_ends(self, server, target):
        def confirms_two(target, connection):
            target.receive(connection)
            connection.sendall(b"+OK\r\n+OK\r\n")
            connection.close()

        other = target(confirms_two)
        for key in ("{t}a", "{t}b", "{t}c"):
            server.call("SET", key, "v")

        reply = server.call("MIGRATE", "127.0.0.1", other.port, "", 0, 300, "REPLACE", "KEYS", "{t}a", "{t}b", "{t}c")

        assert reply == IOERR_READING
        assert [server.call("EXISTS", key) for key in ("{t}a", "{t}b", "{t}c")] == [0, 0, 1]

    def test_the_next_call_finds_a_restarted_target(self, server, start):
        other = start("redis")
        for _ in range(3):
            server.call("SET", "key", "v")
            assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000, "REPLACE") == "OK"
            other.restart()

    def test_no_key_is_lost_if_the_target_crashes(self, server, start):
        """At any moment, at least one server has the key. A call with REPLACE then moves it."""
        other = start("redis", "--save", "", "--appendonly", "yes", "--appendfsync", "always")
        for round in range(6):
            keys = [f"{{t}}{round}:{number}" for number in range(50)]
            for key in keys:
                server.call("SET", key, key)
            killer = threading.Timer(0.002 * round, other.kill)
            killer.start()
            reply = server.call("MIGRATE", "127.0.0.1", other.port, "", 0, 1000, "KEYS", *keys)
            killer.join()
            left = [key for key in keys if server.call("EXISTS", key)]
            other.start()
            there = [key for key in keys if other.call("EXISTS", key)]
            assert set(left) | set(there) == set(keys), f"round {round}: {reply}"
            assert (reply == "OK") == (not left)

            if left:
                assert server.call("MIGRATE", "127.0.0.1", other.port, "", 0, 5000, "REPLACE", "KEYS", *left) == "OK"
            assert other.call("MGET", *keys) == [key.encode() for key in keys]

    def test_a_moved_key_remains_on_the_target_if_the_source_crashes(self, start, workers, target):
        """The source runs without persistence, so its keys are lost. The target has the confirmed ones."""
        source, other = start("apus", workers=workers), start("redis")
        source.call("SET", "moved", "v")
        assert source.call("MIGRATE", "127.0.0.1", other.port, "moved", 0, 5000) == "OK"
        source.kill()
        assert other.call("GET", "moved") == b"v"

    @pytest.mark.alone
    def test_the_timeout_starts_again_with_each_part_of_an_answer(self, server, target):
        """A target that answers byte by byte may need more time in total than the timeout."""
        def slow(target, connection):
            target.receive(connection)
            for byte in b"+OK\r\n":
                time.sleep(0.15)
                connection.sendall(bytes([byte]))

        other = target(slow)
        server.call("SET", "key", "v")

        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 400, "REPLACE") == "OK"
