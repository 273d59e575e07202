"""Replies that depend on `compatible-version`: by default those of Valkey 9.1, and with 7.0 those of Redis 7.0."""

import contextlib

import pytest

from wire import Closed, wait_for

LINES = [
    "SCAN -1", "SSCAN none -1", "RPUSH l a", "OBJECT ENCODING l", "RPUSH l " + "x" * 9000, "OBJECT ENCODING l", "SET s abc",
    "BITCOUNT s 1", "ZADD z 3.1 a inf b 2 c", "ZRANGE z 0 -1 WITHSCORES", "MULTI", "SAVE", "CONFIG NOSUCH", "EXEC", "MULTI",
    "EXEC x", "DEBUG ERROR TEXT", "XGROUP CREATE x g 0 MKSTREAM ENTRIESREAD 5", "XINFO GROUPS x",
    "EVAL return(redis.REDIS_VERSION) 0", "COMMAND GETKEYS GET", "COMMAND GETKEYSANDFLAGS PING",
    "GEOSEARCH g FROMLONLAT 0 0 ASC COUNT 1", "GEOSEARCHSTORE d g FROMLONLAT 0 0 ASC COUNT 1",
    "EVAL return(redis.pcall('xread','block',0,'streams','none','$')) 0",
    *(f"EVAL return(redis.pcall({words})) 0" for words in ("'blpop','none',0", "'wait',0,0", "'blmpop',0,1,'none','left'")),
]
WRONG_LINE_ENDS = [
    b"*2\r\n$4\r\nECHO\r\n$2\r\nhiXX", b"*1\rX$4\r\nPING\r\n", b"*1\r\n$4\rXPING\r\n",
    *(b"*2\r\n$4\r\nECHO\r\n$%d\rX%s\r\n" % (length, b"x" * length) for length in (10, 100, 1000)),
]


@pytest.mark.apus_only
@pytest.mark.parametrize("kind, options", [("valkey", []), ("redis", ["--compatible-version", "7.0"])])
def test_replies_are_those_of_the_chosen_version(start, kind, options):
    node, peer = start("apus", "--enable-debug-command", "yes", *options), start(kind, "--enable-debug-command", "yes")

    assert node.client().info()["redis_version"] == peer.client().info()["redis_version"]
    with node.wire() as ours, peer.wire() as theirs:
        for line in LINES:
            assert ours.call(*line.split()) == theirs.call(*line.split()), line[:50]
        for words in ["SSCAN", "none", " 0"], ["SSCAN", "none", " "], ["SSCAN", "none", "0 "]:
            assert ours.call(*words) == theirs.call(*words), words
    for request in WRONG_LINE_ENDS:
        with node.wire() as ours, peer.wire() as theirs:
            for wire in (ours, theirs):
                wire.send(request + b"PING\r\nQUIT\r\n")
            assert ours.until_closed() == theirs.until_closed(), request[:30]


@pytest.mark.parametrize("line", [
    "DEBUG nosuch", "CLIENT nosuch", "MEMORY PURGE", "CLIENT TRACKINGINFO", "CONFIG SET hz 10 maxmemory", "SLOWLOG GET x",
    "REPLICAOF host x", "CLIENT TRACKING ON REDIRECT 0",
])
def test_replies_on_which_both_versions_agree(compare, line):
    compare(*line.split())


@pytest.mark.parametrize("kind", ["apus", "redis", "valkey"])
@pytest.mark.parametrize("name, reply, file", [
    ("MONITOR", "ERR MONITOR isn't allowed for DENY BLOCKING client", ""), ("BGSAVE", "Background saving scheduled", "dump.rdb"),
    ("BGREWRITEAOF", "Background append only file rewriting scheduled", "appendonlydir"),
])
def test_some_commands_do_not_start_inside_a_transaction(start, kind, name, reply, file):
    node = start(kind)
    with node.wire() as wire:
        assert wire.pipeline([["MULTI"], [name], ["EXEC"]])[-1] == [reply]

    wait_for((node.folder / file).exists)


@pytest.mark.apus_only
def test_patterns_match_only_the_directives_of_redis_70(start):
    node = start("apus", "--compatible-version", "7.0")

    assert sorted(node.call("CONFIG", "GET", "*")[::2]) == sorted(start("redis").call("CONFIG", "GET", "*")[::2])
    assert node.call("CONFIG", "GET", "compatible-version") == [b"compatible-version", b"7.0"]


@pytest.mark.apus_only
@pytest.mark.parametrize("kind, options, is_limited", [
    ("apus", [], True), ("valkey", [], True), ("apus", ["--compatible-version", "7.0"], False), ("redis", [], False),
])
def test_queued_commands_count_for_the_query_buffer_limit(start, kind, options, is_limited):
    node = start(kind, "--client-query-buffer-limit", "1mb", *options)
    with node.wire() as wire, contextlib.suppress(Closed, ConnectionError):
        for words in [["MULTI"], *[["SET", "k", "x" * 100_000]] * 20, ["EXEC"]]:
            wire.call(*words)

    assert node.call("EXISTS", "k") == (not is_limited)


@pytest.mark.apus_only
@pytest.mark.parametrize("kind, options", [("valkey", []), ("redis8", ["--compatible-version", "8.8"])])
def test_the_last_entry_after_a_deletion_is_that_of_the_chosen_version(start, kind, options):
    lines = [line.split() for line in ("XADD s 1-1 f 1", "XADD s 2-1 f 2", "XDEL s 2-1", "XREAD STREAMS s +")]
    with start("apus", *options).wire() as ours, start(kind).wire() as theirs:
        assert ours.pipeline(lines) == theirs.pipeline(lines)
