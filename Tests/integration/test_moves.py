"""A move of slots evicts nothing, keeps the whole value, and goes to a node that can serve it.

The keys that end in {user1000} are in slot 3443, which the first of two nodes owns. Those that end in {1} are in slot
9842, which the second one owns.
"""

import re

import pytest

import tool
from nodes import join, wait_for_cluster
from test_atomic_migration import migrate, migrations, wait_for_end
from test_redis_migration import OPTIONS, add_replica, begin, form, wait_for_task
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
SLOT = 3443
MEGABYTE = 1 << 20
VALUE = "x" * 4000
STREAM = "jobs{user1000}"
CACHE = ["--maxmemory-policy", "allkeys-lru"]


def pair(start, source, target, *options, workers=None):
    return form(start, [source, target], *options, workers=workers)


def figure(node, name):
    return int(re.search(rf"\b{name}:(\d+)".encode(), node.call("INFO"))[1])


def store(node, tag, count, first=0):
    with node.wire() as wire:
        for batch in range(first, first + count, 50):
            assert set(wire.pipeline([("SET", f"{batch + i}{{{tag}}}", VALUE) for i in range(50)])) == {"OK"}


def overfill(node):
    """Writes 6 MB to the second node, and checks that it evicts keys for them."""
    with node.wire() as wire:
        wire.pipeline([("SET", f"more:{i}{{1}}", VALUE) for i in range(1500)])
    assert figure(node, "evicted_keys") > 0


def leave_room(node, byte_count):
    assert node.call("CONFIG", "SET", "maxmemory", figure(node, "used_memory") + byte_count) == "OK"


def move(source, target):
    """Moves the slot with the command that both servers have, and returns the reason of a failure."""
    if "redis8" not in (source.kind, target.kind):
        migrate(source, target, SLOT, SLOT)
        wait_for_end(source, target)
        return migrations(source)[0]["message"]
    return move_by_task(target)


def move_by_task(target):
    identifier = begin(target, SLOT, SLOT)
    task = wait_for_task(target, identifier, lambda task: task["last_error"] or task["state"] == "completed")
    target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL")
    return task["last_error"]


def has_lost_nothing(target, count):
    return (figure(target, "evicted_keys"), target.call("DBSIZE")) == (0, count)


class TestMemory:
    @pytest.fixture
    def crowded(self, start, workers):
        """A source with 8 MB in the slot, and a cache with 500 keys that has room for 3 MB."""
        source, target = pair(start, "apus", "apus", *CACHE, workers=workers)
        store(source, "user1000", 2000)
        store(target, "1", 500)
        leave_room(target, 3 * MEGABYTE)
        return source, target

    @pytest.mark.parametrize("by_task", [False, True])
    def test_the_target_refuses_slots_that_do_not_fit(self, crowded, by_task):
        source, target = crowded
        source.call("FUNCTION", "LOAD", library("left"))
        target.call("CONFIG", "RESETSTAT")

        reason = move_by_task(target) if by_task else move(source, target)

        needed, free = map(int, re.search(r"need (\d+) bytes, and (\d+) bytes are free", reason).groups())
        assert 2000 * len(VALUE) < needed < 2200 * len(VALUE) and free < 4 * MEGABYTE
        source.wait_for_log(reason)
        target.wait_for_log(reason)
        assert has_lost_nothing(target, 500) and source.call("DBSIZE") == 2000
        assert b"cmdstat_set:" not in target.call("INFO", "commandstats")
        assert target.call("FUNCTION", "LIST") == []

    def test_the_size_counts_each_key(self, start):
        """A sample of the slot would probably miss its only large key."""
        source, target = pair(start, "apus", "apus", *CACHE)
        with source.wire() as wire:
            wire.pipeline([("SET", f"{i}{{user1000}}", i) for i in range(3000)])
        source.call("SET", "large{user1000}", "x" * 6 * MEGABYTE)
        leave_room(target, 3 * MEGABYTE)

        assert int(re.search(r"memory: the slots need (\d+)", move(source, target))[1]) > 6 * MEGABYTE

    def test_slots_that_fit_move_and_evict_nothing(self, crowded):
        source, target = crowded
        leave_room(target, 11 * MEGABYTE)
        leave_room(source, MEGABYTE)

        assert move(source, target) == ""
        assert has_lost_nothing(target, 2500) and figure(source, "evicted_keys") == 0

    def test_empty_slots_move_to_a_full_node(self, crowded):
        source, target = crowded
        target.call("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", MEGABYTE)

        migrate(source, target, 0, 100)

        assert wait_for_end(source, target) == ["success", "success"]

    @pytest.mark.parametrize("kind", ["valkey", "redis8"])
    def test_an_import_of_unknown_size_fails_at_the_limit(self, start, workers, kind):
        source, target = pair(start, kind, "apus", *CACHE, workers=workers)
        store(source, "user1000", 2000)
        store(target, "1", 500)
        leave_room(target, 3 * MEGABYTE)

        move(source, target)

        wait_for_end(target)
        assert any("too little memory" in each["message"] for each in migrations(target))
        assert has_lost_nothing(target, 500) and source.call("DBSIZE") == 2000
        assert target.call("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 0

    def test_the_import_gives_way_to_the_writes_of_clients(self, crowded):
        source, target = crowded
        leave_room(target, 10 * MEGABYTE)
        before = figure(target, "used_memory")
        source.call("CONFIG", "SET", "slot-migration-bandwidth", 2 * MEGABYTE)
        migrate(source, target, SLOT, SLOT)
        wait_for(lambda: figure(target, "used_memory") > before + 3 * MEGABYTE, what="a part has arrived")

        store(target, "1", 2000, first=500)

        assert wait_for_end(source, target) == ["failed", "failed"]
        assert "too little memory" in migrations(source)[0]["message"]
        assert has_lost_nothing(target, 2500)
        overfill(target)

    def test_a_replica_evicts_nothing_for_an_import_that_fails(self, start):
        nodes = source, target = pair(start, "apus", "apus", *CACHE, "--repl-diskless-sync-delay", 0)
        replica = add_replica(start, "apus", target, nodes, *CACHE, "--replica-ignore-maxmemory", "no")
        store(source, "user1000", 5000)
        store(target, "1", 500)
        wait_for_value(500, lambda: replica.call("DBSIZE"))
        before = figure(replica, "used_memory")
        leave_room(replica, MEGABYTE)
        source.call("CONFIG", "SET", "slot-migration-bandwidth", 4 * MEGABYTE)
        migrate(source, target, SLOT, SLOT)
        wait_for(lambda: figure(replica, "used_memory") > before + 10 * MEGABYTE, what="a part has arrived")

        assert source.call("CLUSTER", "CANCELSLOTMIGRATIONS") == "OK"

        assert wait_for_end(target, replica) == ["failed", "failed"]
        assert has_lost_nothing(replica, 500)

    def test_migrate_stops_at_the_limit(self, crowded):
        source, target = crowded
        source.call("SET", "large{user1000}", bytes(range(256)) * 20_000)
        target.call("CLUSTER", "SETSLOT", SLOT, "IMPORTING", source.id)
        source.call("CLUSTER", "SETSLOT", SLOT, "MIGRATING", target.id)

        for keys in (["large{user1000}"], [f"{i}{{user1000}}" for i in range(2000)]):
            reply = source.call("MIGRATE", "127.0.0.1", target.port, "", 0, 10_000, "KEYS", *keys)
            assert re.search(r"OOM .* needs \d+ bytes, and \d+ are free", reply)

        moved = target.call("CLUSTER", "COUNTKEYSINSLOT", SLOT)
        assert moved > 0 and moved + source.call("DBSIZE") == 2001
        assert has_lost_nothing(target, 500 + moved)

    @pytest.mark.parametrize("kinds", [("apus", "apus"), ("redis", "apus"), ("apus", "valkey")], ids="-".join)
    def test_the_tool_shows_the_reason_and_leaves_no_slot_open(self, start, kinds):
        source, target = pair(start, *kinds, *CACHE)
        store(source, "user1000", 2000)
        store(target, "1", 500)
        leave_room(target, 3 * MEGABYTE)

        result = tool.run("move", SLOT, "--to", target, "--node", source, "--yes", code=1)

        assert "too little memory" in result.stdout + result.stderr
        assert has_lost_nothing(target, 500) and b"[" not in source.call("CLUSTER", "NODES")
        leave_room(target, 12 * MEGABYTE)
        tool.run("move", SLOT, "--to", target, "--node", source, "--yes")
        assert has_lost_nothing(target, 2500)


def fill_stream(node, count, releases=True):
    """Makes a stream with pending entries whose messages were trimmed or deleted."""
    commands = [("XADD", STREAM, f"{i}-0", "job", "x" * 100) for i in range(1, count + 1)]
    commands += [
        ("XGROUP", "CREATE", STREAM, "group", 0),
        ("XREADGROUP", "GROUP", "group", "first", "COUNT", 3, "STREAMS", STREAM, ">"),
        ("XREADGROUP", "GROUP", "group", "second", "COUNT", count - 5, "STREAMS", STREAM, ">"),
        ("XGROUP", "CREATECONSUMER", STREAM, "group", "idle"),
        ("XCLAIM", STREAM, "group", "second", 0, "2-0", "TIME", 1234, "RETRYCOUNT", 7),
        ("XTRIM", STREAM, "MINID", 4),
        ("XDEL", STREAM, "6-0"),
        ("PEXPIREAT", STREAM, 4_000_000_000_000),
    ]
    if releases:
        commands += [("XNACK", STREAM, "group", "FAIL", "IDS", 1, f"{i}-0") for i in (7, 6, 5)]
    with node.wire() as wire:
        assert not [reply for reply in wire.pipeline(commands) if str(reply).startswith("ERR")]


def stream_state(node):
    """Returns all that XINFO shows, except for the layout in memory and the fields that only some servers have."""

    def fields(flat, *names):
        return {name: value for name, value in zip(flat[::2], flat[1::2], strict=True) if name.decode() in names}

    with node.wire() as wire:
        wire.call("READONLY")
        info, expiry = wire.pipeline([("XINFO", "STREAM", STREAM, "FULL", "COUNT", 0), ("PEXPIRETIME", STREAM)])
    assert isinstance(info, list), info
    return (
        fields(info, "length", "last-generated-id", "max-deleted-entry-id", "entries-added", "entries"),
        [
            fields(group, "name", "last-delivered-id", "entries-read", "lag", "pending", "consumers")
            for group in fields(info, "groups")[b"groups"]
        ],
        expiry,
    )


class TestValues:
    @pytest.mark.parametrize("count", [10, 5000])
    @pytest.mark.parametrize("kind", ["apus", "valkey", "redis8"])
    def test_a_stream_arrives_with_all_of_its_groups(self, start, kind, count):
        source, target = pair(start, "apus", kind)
        fill_stream(source, count, releases=kind == "apus")
        before = stream_state(source)

        assert move(source, target) == ""

        assert stream_state(target) == before

    def test_the_replica_and_the_file_of_the_target_get_the_whole_stream(self, start):
        nodes = source, target = pair(start, "apus", "apus", "--appendonly", "yes", "--repl-diskless-sync-delay", 0)
        replica = add_replica(start, "apus", target, nodes)
        fill_stream(source, 10)
        before = stream_state(source)

        assert move(source, target) == ""

        wait_for_value(1, lambda: replica.call("DBSIZE"))
        wait_for_cluster(nodes)
        assert stream_state(replica) == before
        assert target.call("DEBUG", "LOADAOF") == "OK"
        assert stream_state(target) == before

    @pytest.mark.parametrize("count", [10, 5000])
    def test_a_rewrite_without_the_rdb_format_keeps_the_groups(self, start, count):
        node = start("apus", "--appendonly", "yes", "--aof-use-rdb-preamble", "no")
        fill_stream(node, count)
        before = node.call("XINFO", "STREAM", STREAM, "FULL", "COUNT", 0)
        node.call("BGREWRITEAOF")
        wait_for(lambda: figure(node, "aof_base_size") > 1000 and not figure(node, "aof_rewrite_in_progress"))

        node.restart()

        assert node.call("XINFO", "STREAM", STREAM, "FULL", "COUNT", 0) == before
        (reply,) = node.call("XREADGROUP", "GROUP", "group", "c", "COUNT", 1, "CLAIM", 10**15, "STREAMS", STREAM, ">")
        assert reply[1][0][0] == b"7-0"  # It was released first.

    def test_a_client_cannot_make_a_deleted_message_pending(self, server):
        server.call("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")

        assert server.call("XCLAIM", "s", "g", "c", 0, "1-0", "TIME", 1, "RETRYCOUNT", 1, "JUSTID", "FORCE") == []
        assert server.call("XPENDING", "s", "g")[0] == 0

    def test_a_stream_keeps_its_idempotent_ids_and_their_counts(self, start):
        source, target = pair(start, "apus", "apus")
        ids = [source.call("XADD", STREAM, "IDMP", "producer", name, "*", "f", "v") for name in "aba"]
        source.call("XTRIM", STREAM, "MAXLEN", 0)
        before = source.call("XINFO", "STREAM", STREAM)

        assert move(source, target) == ""

        assert target.call("XINFO", "STREAM", STREAM) == before
        assert target.call("XADD", STREAM, "IDMP", "producer", "b", "*", "f", "v") == ids[1]

    @pytest.mark.parametrize("policy, measure", [("allkeys-lru", "IDLETIME"), ("allkeys-lfu", "FREQ")])
    def test_keys_keep_their_rank_for_eviction(self, start, workers, policy, measure):
        options = ["--maxmemory", "1gb", "--maxmemory-policy", policy, "--lfu-decay-time", 0]
        source, target = pair(start, "apus", "apus", *options, workers=workers)
        keys = ["small{user1000}", "large{user1000}"]
        source.call("SET", keys[0], "v")
        source.call("SADD", keys[1], *(f"member {i}" for i in range(20_000)))
        for key in keys:
            payload = source.call("DUMP", key)
            assert source.call("RESTORE", key, 10**9, payload, "REPLACE", measure, 200) == "OK"

        assert move(source, target) == ""

        assert all(200 <= target.call("OBJECT", measure, key) < 255 for key in keys)
        assert target.call("BGSAVE") == "Background saving started"
        wait_for_value(0, lambda: figure(target, "rdb_bgsave_in_progress"))
        target.restart()
        wait_for_cluster([source, target])
        assert all(200 <= target.call("OBJECT", measure, key) < 255 for key in keys)


def library(name, result="source", function=None):
    return f"#!lua name={name}\nredis.register_function('{function or name}', function() return '{result}' end)"


class TestTarget:
    @pytest.mark.parametrize("kind", ["apus", "valkey"])
    def test_it_gets_the_libraries_that_it_lacks(self, start, kind):
        source, target = pair(start, "apus", kind)
        for code in (library("both"), library("clashing", function="taken"), library("missing")):
            source.call("FUNCTION", "LOAD", code)
        for code in (library("both", "target"), library("own", "target", function="taken")):
            target.call("FUNCTION", "LOAD", code)

        assert move(source, target) == ""

        results = [target.call("FCALL", name, 1, STREAM) for name in ("missing", "both", "taken")]
        assert results == [b"source", b"target", b"target"]

    def test_its_replica_gets_a_library_that_is_loaded_during_the_move(self, start):
        nodes = source, target = pair(start, "apus", "apus", "--repl-diskless-sync-delay", 0)
        replica = add_replica(start, "apus", target, nodes)
        store(source, "user1000", 500)
        source.call("CONFIG", "SET", "slot-migration-bandwidth", 1000)
        migrate(source, target, SLOT, SLOT)
        wait_for_value("snapshotting", lambda: migrations(source)[0]["state"])

        source.call("FUNCTION", "LOAD", library("late"))
        source.call("CONFIG", "SET", "slot-migration-bandwidth", 0)

        assert wait_for_end(source, target) == ["success", "success"]
        wait_for_value(1, lambda: len(replica.call("FUNCTION", "LIST")))

    def test_it_does_not_get_a_library_that_was_deleted_everywhere(self, start):
        source, target = pair(start, "apus", "apus", "--cluster-secret", "0123456789abcdef" * 4)
        source.call("CLUSTER", "EVERYWHERE", "FUNCTION", "LOAD", library("gone"))
        wait_for_value(1, lambda: len(target.call("FUNCTION", "LIST")))
        source.call("CLUSTER", "EVERYWHERE", "FUNCTION", "DELETE", "gone")
        wait_for_value([], lambda: target.call("FUNCTION", "LIST"))
        count = target.log().count("libraries now follow")

        # This connection plays a source that has not heard of the deletion.
        with target.wire() as wire:
            step = ("CLUSTER", "SYNCSLOTS")
            assert wire.call(*step, "ESTABLISH", "SOURCE", source.id, "NAME", "a" * 40, "SLOTSRANGE", 0, 0) == "OK"
            assert wire.call(*step, "ACK")[2] == b"ACK"
            notes = [command(*step, "CAPA", "LIBRARY", library(name)) for name in ("gone", "new")]
            wire.send(b"".join(notes) + command(*step, "SNAPSHOT-EOF"))
            wire.until(b"REQUEST-PAUSE")

        assert [each[1] for each in target.call("FUNCTION", "LIST")] == [b"new"]
        assert target.log().count("libraries now follow") == count

    def test_it_takes_no_slots_before_it_can_serve_them(self, start):
        (source,) = nodes = [start("apus", *OPTIONS, cluster=True)]
        join(nodes)
        source.call("SET", STREAM, "v")
        target = start("apus", *OPTIONS, cluster=True)
        source.meet(target)
        wait_for(lambda: target.call("CLUSTER", "SLOTS") and target.id in source.nodes(), what="the nodes have met")

        assert move(source, target) == ""

        assert target.call("GET", STREAM) == b"v"
