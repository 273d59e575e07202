"""`apus archive follow --from snapshot` gives all keys of one moment and then the changes, also to a real Redis."""

import contextlib
import json
import random
import select
import subprocess
import time

import pytest

import tool
from archives import Archive, moment
from gateways import Cluster, is_error, start_member
from nodes import APUS
from open_transactions import KEYS, NEW, OLD, OpenTransaction
from standbys import changes, commands, form, lines
from wire import wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

LIBRARY = "#!lua name=a\nredis.register_function('f', function() return 7 end)"
WRITES = """
    SET #s v EX 1000, RPUSH #l 3 1 2, EXPIRE #l 100000000, SADD #x a b, SADD #i 1 2, ZADD #z .5 a inf b, HSET #h a 1 b 2
    HEXPIRE #h 1000 FIELDS 1 b, EXPIRE #h 2000, XADD #t 1 a 1, XADD #t 2 a 2, XGROUP CREATE #t g 0
    XREADGROUP GROUP g c STREAMS #t >, XDEL #t 1, ARSET #r 5 x, VADD #v VALUES 2 1 0 a, XADD #p IDMP producer id * a 1
"""


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.fixture
def source(start, archive):
    node = start("apus", *archive.options, "--save", "")
    archive.catch_up()
    return node


def follow(archive, *options):
    return [APUS[0], "archive", "follow", archive.url, "--from", "snapshot", *map(str, options)]


def printed(archive, *options):
    archive.catch_up()
    return subprocess.run(follow(archive, *options), capture_output=True, check=True, timeout=60).stdout


def load(target, feed):
    with target.wire() as wire:
        wire.send(feed + b"*2\r\n$4\r\nECHO\r\n$3\r\nend\r\n")
        while (reply := wire.read()) != b"end":
            assert not any(map(is_error, reply if isinstance(reply, list) else [reply])), reply


def write_all_types(wire, prefix):
    calls = [call.split() for line in WRITES.replace("#", prefix).strip().splitlines() for call in line.split(",")]
    # Redis 8.8 stores a value of this length in another form than earlier versions.
    for call in [*calls, ("XADD", f"{prefix}w", 1, "a", "x" * 16_378)]:
        assert not is_error(wire.call(*call)), call


def values(wire, key):
    reads = {
        "string": [("GET", key)],
        "list": [("LRANGE", key, 0, -1)],
        "set": [("SORT", key, "ALPHA")],
        "zset": [("ZRANGE", key, 0, -1, "WITHSCORES")],
        "hash": [("HMGET", key, "a", "b"), ("HPEXPIRETIME", key, "FIELDS", 2, "a", "b")],
        "stream": [("XRANGE", key, "-", "+"), *[("XPENDING", key, "g")] * key.endswith(b"t")],
        "array": [("ARGET", key, 5)],
        "vectorset": [("VCARD", key), ("VISMEMBER", key, "a")],
    }
    return wire.pipeline([*reads[wire.call("TYPE", key)], ("PEXPIRETIME", key)])


def everything(node):
    with node.wire() as wire:
        wire.call("SELECT", 2)
        return {key: values(wire, key) for key in wire.call("KEYS", "*")}


@pytest.mark.parametrize("version", [10, 14, 80])
def test_redis_gets_every_type_from_a_snapshot_and_from_later_restores(start, archive, tmp_path, version):
    nodes = form(start, 2, *archive.options, "--compatible-version", "8.8", "--rdb-min-version", version)
    target, options = start("redis8"), ("--to", "latest", "--format", "resp", "--cursor-file", tmp_path / "cursor")
    with nodes[0].gateway.wire() as wire:
        wire.pipeline([("FUNCTION", "LOAD", LIBRARY), ("FT.CREATE", "index", "SCHEMA", "a", "TEXT"), ("SELECT", 2)])
        write_all_types(wire, "{a}")
        load(target, printed(archive, *options))
        assert everything(target) == everything(nodes[0].gateway) != {}
        assert target.call("FCALL", "f", 0) == 7

        for key in wire.call("KEYS", "*"):
            assert wire.call("RENAME", key, key.replace(b"{a}", b"{b}")) == "OK"
        assert wire.call("RESTORE", "copy", 0, wire.call("DUMP", "{b}h")) == "OK"
        load(target, printed(archive, *options))
    assert everything(target) == everything(nodes[0].gateway)


def test_json_has_the_matching_keys_then_a_cursor_and_then_the_changes(source, archive):
    with source.wire() as wire:
        wire.pipeline([("FUNCTION", "LOAD", LIBRARY), ("FT.CREATE", "index", "SCHEMA", "a", "TEXT")])
        wire.pipeline([("SET", "cart", 1), ("SELECT", 3), ("RPUSH", "user:1", "a"), ("RPUSH", "user:1", "b")])
        archive.catch_up()
        first, *keys, cursor = lines(archive, "--match", "user:*", start="snapshot")[:4]
        whole = {line["command"][0] for line in changes(lines(archive, start="snapshot"))}
        wire.call("RPUSH", "user:1", "c")

    assert first["type"] == "snapshot" and commands(keys) == ["DEL user:1", "RPUSH user:1 a b"]
    assert all((line["snapshot"], line["database"], line["keys"]) == (True, 3, ["user:1"]) for line in keys)
    assert commands(lines(archive, start=cursor["cursor"])) == ["RPUSH user:1 c"]
    assert whole == {"FUNCTION", "FT._CREATEIFNX", "SET", "DEL", "RPUSH"}


def test_an_interrupted_snapshot_comes_again_with_the_same_moment(source, archive, tmp_path):
    source.wire().pipeline([("SET", number, "x" * 1000) for number in range(1000)])
    archive.catch_up()
    options = ("--cursor-file", tmp_path / "cursor", "--to", "latest")
    with subprocess.Popen(follow(archive, *options), stdout=subprocess.PIPE) as process:
        begun, first = (json.loads(process.stdout.readline()) for _ in range(2))
        process.kill()
    source.call("DEL", *first["keys"])

    feed = [json.loads(line) for line in printed(archive, *options).splitlines()]

    assert feed[0] == begun and len(changes(feed)) == 1001
    assert changes(feed)[-1]["command"] == ["DEL", *first["keys"]]


@pytest.mark.parametrize(("kind", "ends"), [("redis8", True), ("redis8", False), ("apus", False)])
def test_keys_that_are_prolonged_during_the_copy_stay(start, source, archive, kind, ends):
    target, expiry = start(kind), int(time.time() * 1000) + 4000
    with source.wire() as wire:
        wire.pipeline([("SET", number, "x" * 1000, "EX", 1000) for number in range(300)])
        wire.pipeline([("SET", key, 1, "PXAT", expiry) for key in ("kept", "gone", "old")])
        wire.call("HSETEX", "hash", "PXAT", expiry, "FIELDS", 2, "kept", 1, "gone", 1)
        archive.catch_up()
        with contextlib.ExitStack() as stack:
            words = follow(archive, "--format", "resp", *("--to", "latest") * ends)
            process = stack.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE))
            stack.callback(process.kill)
            assert select.select([process.stdout], [], [], 60)[0]
            wire.pipeline([("SET", "late", 1, "PXAT", expiry), ("RENAME", "old", "new"), ("PERSIST", "new")])
            wire.pipeline(
                [("EXPIRE", "kept", 500), ("EXPIRE", "late", 500), ("HEXPIRE", "hash", 500, "FIELDS", 1, "kept")]
            )
            wait_for_value(
                [], lambda: wire.call("KEYS", "gone") + [b"field"] * wire.call("HEXISTS", "hash", "gone"), 30
            )
            archive.catch_up()
            pipe = ["redis-cli", "-p", str(target.port), "--pipe"]
            stack.callback(stack.enter_context(subprocess.Popen(pipe, stdin=process.stdout)).kill)

            def times(node):
                keys = [node.call("PEXPIRETIME", key) for key in ("0", "kept", "gone", "late", "new")]
                return keys, node.call("HPEXPIRETIME", "hash", "FIELDS", 2, "kept", "gone")

            wait_for_value(times(source), lambda: times(target), 30)


@pytest.mark.parametrize(("step", "expected"), [("reserved", OLD), ("decided", NEW)])
def test_an_open_transaction_is_whole_or_absent_and_counts_once(start, archive, tmp_path, step, expected):
    cluster, target = Cluster([start_member(start, *archive.options) for _ in range(3)]), start("redis8")
    archive.catch_up()
    transaction = OpenTransaction(cluster, "script").stop(step)
    between = moment()
    transaction.assert_success()
    options = ("--format", "resp", "--cursor-file", tmp_path / "cursor", "--to")

    load(target, printed(archive, *options, f"{between:.3f}"))
    assert [target.call("LRANGE", key, 0, -1) for key in KEYS] == [expected] * 3
    load(target, printed(archive, *options, "latest"))
    assert tool.contents([target]) == tool.contents(cluster.primaries)


def test_an_empty_cursor_file_gives_a_warning(source, archive, tmp_path):
    (path := tmp_path / "cursor").touch()
    options = ("--from", "earliest", "--to", "latest", "--cursor-file", path)

    assert "is empty" in archive.run("follow", *options).stderr
    assert archive.run("follow", *options).stderr == ""
    path.write_text("snapshot soon")
    assert "damaged" in archive.run("follow", *options, code=64).stderr


def test_a_damaged_cursor_file_never_skips_or_repeats_a_change(source, archive, tmp_path):
    options = ("--to", "latest", "--cursor-file", path := tmp_path / "cursor")
    source.call("SET", "before", 1)
    archive.catch_up()
    archive.run("follow", "--from", "earliest", *options)
    whole, draw = path.read_bytes(), random.Random(98)
    source.call("SET", "after", 1)
    archive.catch_up()
    insertions = [b" ", b"\0", b"\xff", b"f", b"\n", b" postponed ", b" postponed -1", b" postponed %d" % (2**63 - 1)]

    for _ in range(60):
        place = draw.choice([draw.randrange(1, len(whole)), len(whole) - 1])
        path.write_bytes(whole[:place] + draw.choice(insertions) + whole[place + draw.choice([0, 1, 500]) :])
        content, done = path.read_bytes(), archive.run("follow", *options, code=None)

        if done.returncode == 0:
            assert commands([json.loads(line) for line in done.stdout.splitlines()]) == ["SET after 1"], content
        else:
            assert done.returncode == 64 and "damaged" in done.stderr and path.read_bytes() == content, content
