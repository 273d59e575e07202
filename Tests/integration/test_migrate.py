"""MIGRATE moves keys to another server. Its errors, COMMAND INFO and statistics are those of Redis."""

import re

import pytest

from nodes import IS_APUS, free_port
from wire import Error, command

KINDS = ["apus", "redis", "valkey"]
IOERR_WRITING = Error("IOERR error or timeout writing to target instance")
BUSY = Error("ERR Target instance replied with error: BUSYKEY Target key name already exists.")


class TestBetweenServers:
    @pytest.mark.parametrize("kind", KINDS)
    def test_a_key_moves_with_its_value_and_expiry(self, server, start, kind):
        other = start(kind)
        server.call("SET", "number", "12345")
        server.call("SET", "text", b"\x00\xff" * 5000)
        server.call("SET", "expiring", "v", "PX", "100000")

        for key in ("number", "text", "expiring"):
            assert server.call("MIGRATE", "127.0.0.1", other.port, key, 0, 5000) == "OK"

        assert server.call("EXISTS", "number", "text", "expiring") == 0
        assert other.call("MGET", "number", "text", "expiring") == [b"12345", b"\x00\xff" * 5000, b"v"]
        assert other.call("PTTL", "number") == -1
        assert 90000 < other.call("PTTL", "expiring") <= 100000

    @pytest.mark.parametrize("kind", [kind for kind in KINDS if IS_APUS or kind != "valkey"])
    def test_keys_can_come_from_redis_and_valkey(self, server, start, kind):
        """Redis 7.0 cannot read the payloads of Valkey 9. Apus can read those of both."""
        source = start(kind)
        source.call("SET", "key", "v")

        assert source.call("MIGRATE", "127.0.0.1", server.port, "key", 0, 5000) == "OK"

        assert server.call("GET", "key") == b"v"

    def test_many_keys_of_all_slots_can_be_moved_together(self, server, start):
        other = start("redis")
        keys = [f"key:{number}" for number in range(500)]
        with server.wire() as wire:
            wire.send(b"".join(command("SET", key, key) for key in keys))
            assert [wire.read() for _ in keys] == ["OK"] * len(keys)

        assert server.call("MIGRATE", "127.0.0.1", other.port, "", 0, 5000, "KEYS", *keys, "nosuch") == "OK"

        assert server.call("DBSIZE") == 0
        assert other.call("MGET", *keys) == [key.encode() for key in keys]

    def test_a_large_value_moves(self, server, start):
        other = start("redis")
        value = bytes(range(256)) * (64 << 10)
        server.call("SET", "large", value)

        assert server.call("MIGRATE", "127.0.0.1", other.port, "large", 0, 5000) == "OK"

        assert other.call("GET", "large") == value

    @pytest.mark.parametrize("timeout", [2**63 - 1, 2**63 - 2, 2**62, 2**53], ids=["2^63-1", "2^63-2", "2^62", "2^53"])
    def test_the_timeout_can_be_extremely_long(self, start, workers, timeout):
        server, other = start("apus", workers=workers), start("redis")
        server.call("SET", "key", "value")

        assert server.call("MIGRATE", "127.0.0.1", free_port(), "key", 0, timeout) == IOERR_WRITING
        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, timeout) == "OK"

        assert (server.call("EXISTS", "key"), other.call("GET", "key")) == (0, b"value")

    def test_one_connection_is_used_for_several_databases(self, start, workers):
        server, other = start("apus", workers=workers), start("redis")
        for number in (0, 9, 9, 0, 3):
            server.call("SET", f"key:{number}", "v")
            assert server.call("MIGRATE", "127.0.0.1", other.port, f"key:{number}", number, 5000, "REPLACE") == "OK"

        assert re.findall(rb"db\d:keys=\d", other.call("INFO", "keyspace")) == [b"db0:keys=1", b"db3:keys=1", b"db9:keys=1"]
        assert "migrate_cached_sockets:1" in server.call("INFO", "stats").decode()

    def test_copy_leaves_the_key_and_replace_overwrites(self, server, start):
        other = start("redis")
        server.call("SET", "key", "new")
        other.call("SET", "key", "old")

        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000) == BUSY
        assert (server.call("GET", "key"), other.call("GET", "key")) == (b"new", b"old")
        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000, "COPY", "REPLACE") == "OK"
        assert (server.call("GET", "key"), other.call("GET", "key")) == (b"new", b"new")
        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000, "REPLACE") == "OK"
        assert (server.call("EXISTS", "key"), other.call("GET", "key")) == (0, b"new")

    def test_refused_keys_stay_and_the_others_are_moved(self, server, start):
        other = start("redis")
        for key in ("a", "b", "c"):
            server.call("SET", key, "v")
        other.call("SET", "b", "old")

        assert server.call("MIGRATE", "127.0.0.1", other.port, "", 0, 5000, "KEYS", "a", "b", "c") == BUSY

        assert server.call("EXISTS", "a", "b", "c") == server.call("EXISTS", "b") == 1
        assert other.call("MGET", "a", "b", "c") == [b"v", b"old", b"v"]

    @pytest.mark.parametrize("words", [["AUTH", "right"], ["AUTH2", "default", "right"]], ids=" ".join)
    def test_a_password_is_sent_to_the_target(self, server, start, words):
        other = start("redis", "--requirepass", "right")
        server.call("SET", "key", "v")
        needed = Error("ERR Target instance replied with error: NOAUTH Authentication required.")
        wrong = Error(
            "ERR Target instance replied with error: WRONGPASS invalid username-password pair or user is disabled."
        )

        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000) == needed
        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000, *words[:-1], "wrong") == wrong
        assert server.call("EXISTS", "key") == 1
        assert server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000, *words) == "OK"
        assert server.call("EXISTS", "key") == 0

    @pytest.mark.apus_only
    def test_a_refused_password_leaves_no_copy_on_the_target(self, server, start):
        """Redis sends the key together with the password. If the target needs no password, both servers then have the
        key.
        """
        other = start("redis")
        server.call("SET", "key", "v")

        reply = server.call("MIGRATE", "127.0.0.1", other.port, "key", 0, 5000, "AUTH", "vain")

        assert reply.startswith("ERR Target instance replied with error: ERR AUTH <password> called without any password")
        assert (server.call("EXISTS", "key"), other.call("EXISTS", "key")) == (1, 0)


class TestMistakes:
    CALLS = [
        ["{port}", "nokey", "0", "100"], ["{port}", "key", "0"], ["{port}", "key", "x", "100"], ["{port}", "key", "0", "x"],
        ["{port}", "key", "0", "100", "FOO"], ["{port}", "key", "0", "100", "AUTH"], ["{port}", "key", "0", "100", "AUTH2", "x"],
        ["{port}", "key", "0", "100", "KEYS", "a"], ["{port}", "", "0", "100", "KEYS"], ["{port}", "", "0", "100"],
        ["{port}", "", "0", "100", "KEYS", "no", "none"], ["{port}", "key", "99", "100"], ["{port}", "key", "4294967296", "100"],
        ["{dead}", "key", "0", "100"], ["x", "key", "0", "100"], ["70000", "key", "0", "100"],
        ["{port}", "key", "0", "-5", "COPY", "REPLACE"], ["{port}", "", "0", "100", "COPY", "keys", "auth", "x"],
    ]

    @pytest.mark.parametrize("arguments", CALLS, ids=" ".join)
    def test_errors_are_the_same_as_in_redis(self, compare, lasting, arguments):
        target = lasting_target(lasting)
        filled = [word.format(port=target.port, dead=free_port()) for word in arguments]
        compare("SET", "key", "v")
        compare("MIGRATE", "127.0.0.1", *filled)
        compare("EXISTS", "key")

    def test_an_unknown_host_is_not_reached(self, compare):
        compare("SET", "key", "v")
        compare("MIGRATE", "nosuch.invalid", "6379", "key", "0", "1000")

    FORMS = [
        ["h", "1", "", "0", "5", "KEYS", "a", "keys", "b"], ["h", "1", "k", "0", "5", "COPY"],
        ["h", "1", "", "0", "5", "AUTH", "keys", "KEYS", "b"], ["h", "1", "k", "0", "5", "KEYS", "b"], ["h", "1", "", "0", "5"],
        ["h", "1", "", "0", "5", "AUTH2", "keys", "keys", "keys", "b"],
    ]

    @pytest.mark.parametrize("arguments", FORMS, ids=" ".join)
    def test_command_getkeys_is_the_same_as_in_redis(self, compare, arguments):
        compare("COMMAND", "GETKEYS", "MIGRATE", *arguments)

    def test_command_info_is_the_same_as_in_redis(self, compare):
        compare("COMMAND", "INFO", "migrate")


def lasting_target(lasting):
    for node in lasting.nodes:
        if getattr(node, "is_target", False):
            return node
    node = lasting("redis")
    node.is_target = True
    return node


class TestReplies:
    def test_migrate_respects_client_reply(self, server, start):
        other = start("redis")
        server.call("MSET", "{t}a", "1", "{t}b", "2", "{t}c", "3")
        with server.wire() as wire:
            wire.send(
                command("CLIENT", "REPLY", "SKIP") + command("MIGRATE", "127.0.0.1", other.port, "{t}a", 0, 5000)
                + command("PING") + command("CLIENT", "REPLY", "OFF")
                + command("MIGRATE", "127.0.0.1", other.port, "{t}b", 0, 5000) + command("CLIENT", "REPLY", "ON")
                + command("MIGRATE", "127.0.0.1", other.port, "{t}c", 0, 5000)
            )
            assert [wire.read() for _ in range(3)] == ["PONG", "OK", "OK"]
        assert other.call("DBSIZE") == 3

    def test_failures_are_counted_as_in_redis(self, server, peer):
        dead = free_port()
        for node in (server, peer):
            node.call("CONFIG", "RESETSTAT")
            node.call("SET", "key", "v")
            node.call("MIGRATE", "127.0.0.1", dead, "key", 0, 100)
        ours, theirs = (
            re.findall(r"cmdstat_migrate:calls=(\d+).*failed_calls=(\d+)", node.call("INFO", "commandstats").decode())
            + re.findall(r"errorstat_.*", node.call("INFO", "errorstats").decode()) for node in (server, peer)
        )
        assert ours == theirs and ours

    def test_passwords_are_not_shown(self, server):
        server.call("SLOWLOG", "RESET")
        server.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
        server.call("MIGRATE", "127.0.0.1", "1", "key", "9", "5000", "AUTH", "secret")
        server.call("MIGRATE", "127.0.0.1", "1", "", "9", "5000", "AUTH2", "user", "secret", "KEYS", "auth", "b")
        server.call("CONFIG", "SET", "slowlog-log-slower-than", "10000")
        shown = [entry[3] for entry in server.call("SLOWLOG", "GET", "10") if entry[3][0] == b"MIGRATE"]
        hidden = b"(redacted)"
        assert sorted(shown) == sorted([
            [b"MIGRATE", b"127.0.0.1", b"1", b"key", b"9", b"5000", b"AUTH", hidden],
            [b"MIGRATE", b"127.0.0.1", b"1", b"", b"9", b"5000", b"AUTH2", hidden, hidden, b"KEYS", b"auth", b"b"],
        ])
