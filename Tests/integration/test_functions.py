"""FUNCTION and FCALL: the replies are those of Redis, and Apus exchanges libraries with Redis and Valkey."""

import shutil

import pytest

from replicas import wait_for_replica
from wire import wait_for

WORKERS = [1, 4]
DIRECTIONS = [("apus", "apus"), ("apus", "redis"), ("redis", "apus"), ("apus", "valkey"), ("valkey", "apus")]


def library(name, function, result="#arguments"):
    return f"""#!lua name={name}
        redis.register_function{{
            function_name = '{function}', description = 'A test.', flags = {{'no-writes', 'allow-stale'}},
            callback = function(keys, arguments) return {result} end,
        }}"""


@pytest.mark.parametrize("version", [2, 3])
def test_replies_are_those_of_redis(compare, version):
    compare.ours.call("HELLO", version), compare.theirs.call("HELLO", version)
    for words in [
        ("FLUSH",), ("LOAD", library("one", "f")), ("LOAD", library("one", "g")), ("LOAD", library("two", "f")),
        ("LOAD", "REPLACE", library("one", "g", "keys[1] or missing")), ("LOAD", "x", "y"), ("LOAD", "return"), ("LOAD", "#!lua name=a\n"),
        ("LOAD", "#!lua name=a\n("), ("LOAD", "#!lua name=a\nx()"), ("LOAD", "#!js name=a\n"), ("LOAD", library("a-b", "f")),
        ("LIST",), ("LIST", "WITHCODE", "LIBRARYNAME", "O*"), ("LIST", "x"), ("STATS",), ("KILL",), ("DELETE", "two"),
        ("RESTORE", "short"), ("RESTORE", "x", "y"), ("FLUSH", "x"),
    ]:
        compare("FUNCTION", *words)
    for words in [("g", 1, 5), ("G", 1, 5), ("g", 0), ("f", 0), ("g", "x"), ("g", 1)]:
        compare("FCALL", *words)


def test_all_workers_run_the_newest_library(server):
    for number in range(3):
        server.call("FUNCTION", "LOAD", "REPLACE", library("newest", "newest", number))
        assert [server.call("FCALL", "newest", 0) for _ in range(4)] == [number] * 4


@pytest.mark.parametrize("writer, reader", DIRECTIONS)
def test_libraries_are_transferred_by_rdb_files_dumps_and_replication(start, workers, writer, reader):
    source = start(writer, "--repl-diskless-sync-delay", 0, workers=workers)
    source.call("FUNCTION", "LOAD", library("saved", "saved"))
    source.call("SAVE")
    target = start(reader, "--repl-diskless-load", "swapdb", workers=workers, start=False)
    shutil.copy(source.folder / "dump.rdb", target.folder)
    assert target.start().call("FCALL", "saved", 0, "a") == 1

    source.call("FUNCTION", "LOAD", library("dumped", "dumped"))
    assert target.call("FUNCTION", "RESTORE", source.call("FUNCTION", "DUMP"), "REPLACE") == "OK"
    assert target.call("FCALL", "dumped", 0) == 0

    source.call("FUNCTION", "DELETE", "saved")
    target.call("REPLICAOF", "127.0.0.1", source.port)
    wait_for_replica(target, source)
    source.call("FUNCTION", "LOAD", library("streamed", "streamed"))
    wait_for_replica(target, source)
    assert sorted(entry[1] for entry in target.call("FUNCTION", "LIST")) == [b"dumped", b"streamed"]


@pytest.mark.parametrize("has_preamble", ["yes", "no"])
def test_libraries_are_restored_from_the_append_only_file(start, workers, has_preamble):
    node = start("apus", "--appendonly", "yes", "--aof-use-rdb-preamble", has_preamble, workers=workers)
    node.call("FUNCTION", "LOAD", library("base", "base"))
    node.call("BGREWRITEAOF")
    wait_for(lambda: node.client().info("persistence")["aof_rewrites"] and not node.client().info("persistence")["aof_rewrite_in_progress"])
    node.call("FUNCTION", "LOAD", library("later", "later"))
    node.restart()
    assert [node.call("FCALL", name, 0) for name in ("base", "later")] == [0, 0]


def test_redis_cli_saves_only_the_functions(start, server):
    server.call("SET", "key", 1)
    server.call("FUNCTION", "LOAD", "REPLACE", library("copied", "copied"))
    copy = start("redis", start=False)
    server.cli("--functions-rdb", copy.folder / "dump.rdb")
    assert (copy.start().call("FCALL", "copied", 0), copy.call("DBSIZE")) == (0, 0)


@pytest.mark.apus_only
def test_each_worker_has_one_copy_of_a_library(start):
    node = start("apus", workers=2)
    node.call("FUNCTION", "LOAD", "#!lua name=l\nlocal n = 0 redis.register_function('count', function() n = n + 1 return n end)")
    wires = [node.wire() for _ in range(8)]

    counts = [wire.call("FCALL", "count", 0) for wire in wires]

    assert counts.count(1) == 2 and max(counts) > 2
