"""COMMANDLOG, compared with Valkey."""

import pytest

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
