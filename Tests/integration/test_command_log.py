"""COMMANDLOG, compared with Valkey, and HOTKEYS, as documented for Valkey 9.2."""

import pytest

from wire import wait_for

pytestmark = pytest.mark.apus_only


@pytest.mark.parametrize("limit", [-1, 100, 5000, 2**20])
def test_large_commands_are_logged_as_in_valkey(start, workers, limit):
    def entries(node):
        large = "x" * (max(limit, 0) + 50)
        with node.wire() as wire:
            wire.pipeline([
                ["CLIENT", "SETNAME", "me"], ["SET", "k", large], ["SET", "s", "v"], ["GET", "k"], ["GET", "s"], ["AUTH", large],
                ["RPUSH", "l", large], ["LRANGE", "l", 0, -1], ["ECHO", large], ["PING"],
            ])
            logs = [wire.call("COMMANDLOG", "GET", -1, kind) for kind in ("large-reply", "LARGE-REQUEST")]
            rest = wire.pipeline([["COMMANDLOG", *words.split()] for words in (
                "LEN large-request", "RESET large-request", "LEN large-request", "GET 0 slow", "GET -2 slow", "GET x slow", "LEN x",
            )])
        return [[(number, size, words, name) for number, _, size, words, _, name in log] for log in logs], rest

    options = ("--commandlog-request-larger-than", limit, "--commandlog-reply-larger-than", limit, "--commandlog-large-request-max-len", 3)

    assert entries(start("apus", *options, workers=workers)) == entries(start("valkey", *options))


def test_the_reply_of_a_long_command_is_logged(start):
    node = start("apus", "--commandlog-reply-larger-than", 100_000)
    node.call("RPUSH", "l", *["x"] * 20_000)

    node.call("LRANGE", "l", 0, -1)

    assert [entry[2] for entry in node.call("COMMANDLOG", "GET", -1, "large-reply")] == [len("*20000\r\n") + 20_000 * len("$1\r\nx\r\n")]


def test_only_the_newest_large_replies_are_kept(start, workers):
    node = start("apus", "--commandlog-reply-larger-than", 50, "--commandlog-large-reply-max-len", 2, workers=workers)
    calls = [[b"ECHO", letter * 100] for letter in (b"a", b"b", b"c")]

    for call in calls:
        node.call(*call)

    assert [entry[3] for entry in node.call("COMMANDLOG", "GET", -1, "large-reply")] == [calls[2], calls[1]]


def test_the_hottest_key_is_found_among_many(start, workers):
    node = start("apus", workers=workers)
    assert node.call("HOTKEYS", "GET") == []
    node.call("CONFIG", "SET", "hotkeys-top-k", 4, "hotkeys-sampling-percentage", 100)
    load = [["MGET", "hot", "hot", f"cold{number}"] for number in range(30)]

    with node.wire() as wire:
        wire.call("SELECT", 3)
        found = wait_for(lambda: wire.pipeline([*load, ["HOTKEYS", "GET"]])[-1])
        assert found[0][:5] == [b"key", b"hot", b"db", 3, b"qps"] and found[0][5] > found[1][5] and len(found) <= 4
        assert wire.pipeline([["FLUSHDB"] if workers == 1 else ["HOTKEYS", "RESET"], ["HOTKEYS", "GET"]]) == ["OK", []]


def test_the_rate_of_a_hot_key_is_the_average_of_its_window(start):
    node = start("apus", "--hotkeys-top-k", 4, "--hotkeys-sampling-percentage", 100, "--hotkeys-window-seconds", 2)
    with node.wire() as wire:
        wire.pipeline([["HOTKEYS", "RESET"], ["MGET", *["hot"] * 100]])

        assert wait_for(lambda: wire.call("HOTKEYS", "GET")) == [[b"key", b"hot", b"db", 0, b"qps", 50]]
