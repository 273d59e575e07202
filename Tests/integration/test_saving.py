"""Saving the data to the RDB file and loading it: consistent while clients write, and exchangeable with Redis."""

import random
import shutil
import signal
import threading
import time

import pytest

from nodes import join
from stopwatch import Stopwatch
from wire import Error, wait_for

#: Commands that create values of each type, small and large.
DATA = [
    ("SET", "text", "hello"), ("SET", "number", "12345"), ("SET", "long", "x" * 100_000), ("SETEX", "volatile", "100000", "x"),
    ("RPUSH", "list", *map(str, range(200))), ("SADD", "integers", *map(str, range(300))), ("SADD", "words", "a", "b", "c"),
    ("ZADD", "scores", *(word for number in range(200) for word in (str(number / 4), f"m{number}"))),
    ("HSET", "hash", *(word for number in range(200) for word in (f"f{number}", str(number)))),
    ("XADD", "stream", "1-1", "a", "b"), ("XGROUP", "CREATE", "stream", "group", "0"), ("PFADD", "unique", "a", "b"),
]


def contents(node):
    """Returns the type, the expiry and the value of each key."""
    with node.wire() as wire:
        keys = sorted(wire.call("KEYS", "*"))
        return {key: (wire.call("TYPE", key), wire.call("PEXPIRETIME", key), value(wire, key)) for key in keys}


def value(wire, key):
    match wire.call("TYPE", key):
        case "string":
            return wire.call("GET", key)
        case "list":
            return wire.call("LRANGE", key, 0, -1)
        case "set":
            return sorted(wire.call("SMEMBERS", key))
        case "zset":
            return wire.call("ZRANGE", key, 0, -1, "WITHSCORES")
        case "hash":
            return sorted(wire.call("HGETALL", key))
        case "stream":
            groups = wire.call("XINFO", "GROUPS", key)
            return wire.call("XRANGE", key, "-", "+"), groups, [wire.call("XPENDING", key, group[1]) for group in groups]


def fill(node):
    with node.wire() as wire:
        for words in DATA:
            assert not isinstance(wire.call(*words), Error)


def save(node):
    saves = node.client().info("persistence")["rdb_last_save_time"]
    assert node.call("BGSAVE") == "Background saving started"
    wait_for(lambda: node.client().info("persistence")["rdb_bgsave_in_progress"] == 0, what="the save ends")
    assert node.client().info("persistence")["rdb_last_bgsave_status"] == "ok"
    assert node.client().info("persistence")["rdb_last_save_time"] >= saves


def test_data_survive_a_restart(start, workers):
    node = start("apus", workers=workers)
    fill(node)
    before = contents(node)

    assert node.call("SAVE") == "OK"
    assert node.client().info("persistence")["rdb_changes_since_last_save"] == 0
    node.restart()

    assert contents(node) == before


@pytest.mark.parametrize("writer, reader", [("apus", "redis"), ("apus", "valkey"), ("redis", "apus"), ("valkey", "apus")])
def test_files_are_exchangeable(start, writer, reader):
    source = start(writer)
    fill(source)
    source.call("SAVE")
    target = start(reader, start=False)
    shutil.copy(source.folder / "dump.rdb", target.folder)
    target.start()

    assert contents(target) == contents(source)


def test_a_snapshot_shows_one_moment(start, workers):
    """Clients move amounts between counters, change a large hash and rename a key. No file has half of a transaction.
    """
    node = start("apus", workers=workers)
    keys = 20_000
    with node.wire() as wire:
        wire.pipeline([("SET", f"n{number}", 0) for number in range(keys)])
        for start_ in range(0, 40_000, 1000):
            wire.call("HSET", "large", *(word for number in range(start_, start_ + 1000) for word in (f"field{number}", "0")))
        wire.call("SET", "renamed:0", 0)
    stopping = threading.Event()

    def write(seed):
        choose = random.Random(seed)
        with node.wire() as wire:
            step = 0
            while not stopping.is_set():
                step += 1
                amount = choose.randrange(100)
                commands = [("MULTI",)]
                for _ in range(3):
                    commands += [
                        ("INCRBY", f"n{choose.randrange(keys)}", amount), ("DECRBY", f"n{choose.randrange(keys)}", amount),
                    ]
                commands += [("HINCRBY", "large", f"field{choose.randrange(40_000)}", 1), ("INCR", "large:sum"), ("EXEC",)]
                replies = wire.pipeline(commands)
                assert not isinstance(replies[-1], Error), replies[-1]
                if seed == 0:
                    wire.call("RENAME", f"renamed:{step - 1}", f"renamed:{step}")

    writers = [threading.Thread(target=write, args=(seed,)) for seed in range(3)]
    for writer in writers:
        writer.start()
    try:
        for round_ in range(4):
            time.sleep(0.2)
            save(node)
            copy = start("redis" if round_ % 2 else "apus", start=False)
            shutil.copy(node.folder / "dump.rdb", copy.folder)
            copy.start()
            with copy.wire() as wire:
                total = sum(int(reply) for reply in wire.pipeline([("GET", f"n{number}") for number in range(keys)]))
                assert total == 0
                assert sum(map(int, wire.call("HVALS", "large"))) == int(wire.call("GET", "large:sum") or 0)
                assert len(wire.call("KEYS", "renamed:*")) == 1
                assert wire.call("DBSIZE") in (keys + 2, keys + 3)
            copy.kill()
    finally:
        stopping.set()
        for writer in writers:
            writer.join()


def test_no_flushed_key_comes_back(start, workers):
    node = start("apus", workers=workers)
    with node.wire() as wire:
        wire.pipeline([("SET", f"key{number}", "x" * 100) for number in range(100_000)])
        wire.pipeline([("BGSAVE",), ("FLUSHALL",), ("SET", "after", 1)])
    wait_for(lambda: node.client().info("persistence")["rdb_bgsave_in_progress"] == 0, what="the save ends")
    node.kill()
    node.start()

    # The save was cancelled, or it began after FLUSHALL.
    assert node.call("KEYS", "*") in ([], [b"after"])


def test_a_save_point_and_a_shutdown_save_the_data(start):
    node = start("apus", "--save", "1 10")
    node.call("MSET", *(word for number in range(10) for word in (f"key{number}", "x")))
    wait_for(lambda: (node.folder / "dump.rdb").exists(), what="the save point is reached")
    wait_for(lambda: node.client().info("persistence")["rdb_changes_since_last_save"] == 0, what="the save ends")
    node.call("SET", "last", 1)
    node.restart()

    assert node.call("GET", "last") == b"1"
    node.call("SET", "lost", 1)
    node.call("CONFIG", "SET", "shutdown-on-sigterm", "nosave")
    node.restart()
    assert node.call("EXISTS", "lost") == 0


def test_writes_are_refused_after_a_failed_save(start):
    node = start("apus", "--save", "3600 1", "--enable-protected-configs", "yes")
    node.call("SET", "a", 1)
    missing = node.folder / "missing"
    missing.mkdir()
    assert node.call("CONFIG", "SET", "dir", str(missing)) == "OK"
    missing.rmdir()

    node.call("BGSAVE")
    wait_for(lambda: node.client().info("persistence")["rdb_last_bgsave_status"] == "err", what="the save fails")
    assert node.call("SET", "a", 2).startswith("MISCONF Redis is configured to save RDB snapshots")
    assert node.call("GET", "a") == b"1"
    assert node.call("SHUTDOWN") == "ERR Errors trying to SHUTDOWN. Check logs."
    node.call("CONFIG", "SET", "dir", str(node.folder))
    assert node.call("SAVE") == "OK"
    assert node.call("SET", "a", 2) == "OK"


def test_writes_can_be_allowed_after_a_failed_save(start):
    node = start("apus", "--save", "3600 1", "--stop-writes-on-bgsave-error", "no")
    (node.folder / "dump.rdb").mkdir()
    node.call("BGSAVE")
    wait_for(lambda: node.client().info("persistence")["rdb_last_bgsave_status"] == "err", what="the save fails")

    assert node.call("SET", "a", 1) == "OK"
    for stops, reply in ("yes", "MISCONF"), ("no", "OK"):
        node.call("CONFIG", "SET", "stop-writes-on-bgsave-error", stops)
        assert node.call("SET", "a", 2).startswith(reply)


def test_the_server_does_not_start_with_a_damaged_file(start):
    node = start("apus")
    fill(node)
    node.call("SAVE")
    node.kill()
    file = node.folder / "dump.rdb"
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 0x55
    file.write_bytes(data)
    node.launch()

    assert node.wait() == 1
    assert "Fatal error loading the DB" in node.log()


def test_keys_of_moved_slots_are_not_loaded(start, workers):
    """The RDB file can be older than nodes.conf. A node claims an unassigned slot if it has loaded keys of that slot.
    """
    nodes = [start("apus", cluster=True, workers=workers) for _ in range(2)]
    join(nodes)
    node, other = nodes
    kept, moved, unowned = [key for key in map(str, range(100)) if node.call("CLUSTER", "KEYSLOT", key) < 8192][:3]
    for key in kept, moved, unowned:
        assert node.call("SET", key, "x") == "OK"
    assert node.call("SAVE") == "OK"
    assert node.call("DEL", moved) == node.call("DEL", unowned) == 1
    moved_slot, unowned_slot = (node.call("CLUSTER", "KEYSLOT", key) for key in (moved, unowned))
    for each in other, node:
        assert each.call("CLUSTER", "SETSLOT", moved_slot, "NODE", other.call("CLUSTER", "MYID")) == "OK"
        assert each.call("CLUSTER", "DELSLOTS", unowned_slot) == "OK"

    node.restart()

    wait_for(lambda: node.call("DBSIZE") == 2, what="the keys of the other node's slot are deleted")
    wait_for(lambda: node.call("GET", unowned) == b"x", what="the slot without an owner is taken")
    assert node.call("GET", kept) == b"x"
    assert str(node.call("GET", moved)).startswith("MOVED")


def fill_sets(node, *names):
    """Creates sets that are too large to be copied at once."""
    with node.wire() as wire:
        for name in names:
            for first in range(0, 100_000, 10_000):
                wire.call("SADD", name, *(f"member{number}" for number in range(first, first + 10_000)))


def test_a_large_key_that_has_expired_does_not_hold_up_a_save(start, workers):
    node = start("apus", "--enable-debug-command", "yes", workers=workers)
    fill_sets(node, "large")
    assert node.call("DEBUG", "SET-ACTIVE-EXPIRE", 0) == "OK"
    node.call("PEXPIRE", "large", 1)
    time.sleep(0.01)

    save(node)

    assert node.call("EXISTS", "large") == 0
    assert node.call("FLUSHALL") == "OK"
    save(node)


def test_long_commands_and_flushall_do_not_hold_up_each_other(start, workers):
    node = start("apus", workers=workers)
    fill_sets(node, "a", "b")

    def intersect():
        with node.wire() as wire:
            while wire.call("SINTERCARD", 2, "a", "b"):
                pass

    threads = [threading.Thread(target=intersect) for _ in range(6)]
    for thread in threads:
        thread.start()
    assert node.call("FLUSHALL") == "OK"
    with Stopwatch(node) as watch:
        for thread in threads:
            thread.join()
        fill_sets(node, "a", "b")
        assert node.call("SINTERCARD", 2, "a", "b") == 100_000
    assert watch.own < 4


def test_long_commands_do_not_hold_up_a_save(start, workers):
    node = start("apus", workers=workers)
    fill_sets(node, "a", "b", "c")
    ended = threading.Event()

    def intersect(names):
        with node.wire() as wire:
            while not ended.is_set():
                assert wire.call("SINTERCARD", 2, *names) == 100_000

    threads = [threading.Thread(target=intersect, args=[names]) for names in ("ab", "bc", "ca") * 2]
    for thread in threads:
        thread.start()
    try:
        save(node)
        assert node.call("SCARD", "a") == 100_000
        save(node)
    finally:
        ended.set()
        for thread in threads:
            thread.join()


#: The number of elements of each huge value.
HUGE = 30_000


def fill_huge_values(node):
    with node.wire() as wire:
        for first in range(0, HUGE, 1000):
            numbers = range(first, first + 1000)
            replies = wire.pipeline([
                ("HSET", "hash:0", *(word for number in numbers for word in (f"field{number}", f"value{number}"))),
                ("SADD", "set:0", *(f"member{number}" for number in numbers)),
                ("ZADD", "scores:0", *(word for number in numbers for word in (str(number), f"member{number}"))),
                ("RPUSH", "list:0", *(f"element{number}" for number in numbers)),
                ("APPEND", "string:0", "text " * 10_000), ("SET", f"small{first}", first),
                *(("XADD", "stream:0", f"{number + 1}-0", "field", f"value{number}") for number in numbers),
            ])
            assert not any(isinstance(reply, Error) for reply in replies)
        assert wire.call("XGROUP", "CREATE", "stream:0", "group", 0) == "OK"
        assert len(wire.call("XREADGROUP", "GROUP", "group", "first", "COUNT", HUGE // 2, "STREAMS", "stream:0", ">")[0][1]) == HUGE // 2


def step(number):
    """Returns the commands of one step, which changes huge values of all types, and now and then renames or removes one."""
    choose = random.Random(number)
    one, two = choose.randrange(HUGE), choose.randrange(HUGE)
    age = number // 400
    commands = [
        ("MULTI",), ("INCR", "steps"), ("HSET", f"hash:{age}", f"field{one}", number, f"new{number}", "x" * (number % 200)),
        ("HDEL", f"hash:{age}", f"field{two}"), ("SADD", f"set:{age}", f"new{number}"), ("SREM", f"set:{age}", f"member{one}"),
        ("ZADD", f"scores:{age}", number, f"member{one}", two, f"new{number}"), ("ZREM", f"scores:{age}", f"member{two}"),
        ("LPUSH", f"list:{age}", number), ("RPUSH", f"list:{age}", number), ("LSET", f"list:{age}", two // 2, "changed"),
        ("LPOP", f"list:{age}", number % 5), ("SETRANGE", f"string:{age}", one * 40, "changed"), ("APPEND", f"string:{age}", "end"),
        ("XADD", f"stream:{age}", f"{HUGE + number + 1}-0", "field", number), ("XDEL", f"stream:{age}", f"{one + 1}-0"),
        ("XACK", f"stream:{age}", "group", f"{two // 2 + 1}-0"),
        ("XREADGROUP", "GROUP", "group", "second", "COUNT", 2, "STREAMS", f"stream:{age}", ">"),
        ("XCLAIM", f"stream:{age}", "group", "third", 0, f"{one // 2 + 1}-0", "JUSTID"),
    ]
    if number % 400 == 399:
        commands += [("RENAME", f"{kind}:{age}", f"{kind}:{age + 1}") for kind in ("hash", "set", "scores", "list", "string", "stream")]
        commands += [("SET", "removed", "x"), ("COPY", f"set:{age + 1}", "copied", "REPLACE"), ("LTRIM", f"list:{age + 1}", 0, -200)]
        commands += [("XTRIM", f"stream:{age + 1}", "MAXLEN", "~", HUGE - number)]
    if number % 400 == 200:
        commands += [("RENAME", "copied", "removed"), ("DEL", "removed")] if age else []
    return [*commands, ("EXEC",)]


def test_an_aof_without_rdb_preamble_preserves_huge_values(start):
    node = start("apus", "--appendonly", "yes", "--aof-use-rdb-preamble", "no")
    fill_huge_values(node)
    expected = contents(node)
    assert node.call("BGREWRITEAOF").startswith("Background append only file rewriting")
    wait_for(lambda: node.client().info("persistence")["aof_rewrite_in_progress"] == 0, what="the rewrite ends")
    node.kill()
    node.start()

    assert contents(node) == expected


@pytest.mark.parametrize("reader", ["apus", "redis", "valkey"])
@pytest.mark.slow
def test_commands_change_huge_values_during_a_save(start, workers, reader):
    """The file shows the state after a number of steps. A second server that runs as many steps must have the same data."""
    node = start("apus", "--rdb-key-save-delay", "10000", workers=workers)
    fill_huge_values(node)
    slowest = done = 0
    with node.wire() as wire:
        for _ in range(50):
            wire.pipeline(step(done))
            done += 1
        assert node.call("BGSAVE") == "Background saving started"
        while node.client().info("persistence")["rdb_bgsave_in_progress"]:
            for _ in range(20):
                with Stopwatch(node) as watch:
                    replies = wire.pipeline(step(done))
                slowest = max(slowest, watch.own)
                assert not isinstance(replies[-1], Error), replies[-1]
                assert not any(isinstance(reply, Error) for reply in replies[-1]), replies[-1]
                done += 1
    assert node.client().info("persistence")["rdb_last_bgsave_status"] == "ok"
    assert done > 100 and slowest < 0.5
    copy = start(reader, start=False)
    shutil.copy(node.folder / "dump.rdb", copy.folder)
    copy.start()

    expected = start("apus")
    fill_huge_values(expected)
    with expected.wire() as wire:
        for number in range(int(copy.call("GET", "steps")) if copy.call("EXISTS", "steps") else 0):
            wire.pipeline(step(number))
    assert contents(copy) == contents(expected)


OLD, NEW = "o" * 5_000_000, "n" * 5_000_000
#: For each type, the commands that store huge elements, and those that change them.
HUGE_ELEMENTS = {
    "hash": ([("HSET", "k", "a", OLD, OLD, OLD)], [("HSET", "k", "a", NEW), ("HDEL", "k", OLD)]),
    "set": ([("SADD", "k", OLD, "a")], [("SREM", "k", OLD), ("SADD", "k", NEW)]),
    "sorted set": ([("ZADD", "k", 1, OLD, 1, OLD + "2", 0, "a")], [("ZADD", "k", 2, OLD), ("ZREM", "k", OLD)]),
    "list": ([("RPUSH", "k", OLD, "a", OLD)], [("LSET", "k", 0, NEW), ("LSET", "k", 2, "b"), ("RPOP", "k")]),
    "stream": (
        [("XADD", "k", 1, "f", OLD), ("XADD", "k", 2, "f", OLD)],
        [("XADD", "k", 3, "f", NEW), ("XDEL", "k", 1), ("XTRIM", "k", "MAXLEN", 1)],
    ),
}


@pytest.mark.parametrize("kind", HUGE_ELEMENTS)
def test_huge_elements_are_saved_without_a_copy_even_if_they_change(start, workers, kind):
    """A copy of one element would exceed the limit. The value comes from Redis, which keeps it in listpacks."""
    redis = start("redis")
    node = start("apus", "--snapshot-memory-limit", "4mb", "--rdb-key-save-delay", "100000000", workers=workers)
    creation, changes = HUGE_ELEMENTS[kind]
    for words in creation:
        redis.call(*words)
    node.call("RESTORE", "k", 0, redis.call("DUMP", "k"))
    for server in redis, node:
        server.call("SET", "small", "v")  # The save pauses after this key.
    node.call("BGSAVE")
    wait_for(lambda: node.client().info("persistence")["current_save_keys_total"] == 2, what="the snapshot begins")

    # The new strings reuse the memory of elements that were freed too early.
    for words in [*changes, ("DEL", "k"), *(("SET", number, NEW) for number in range(6))]:
        assert not isinstance(node.call(*words), Error)
    node.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_for(lambda: "Background saving terminated with success" in node.log(), what="the save ends")

    node.restart(signal.SIGKILL)
    assert contents(node) == contents(redis)


def test_a_snapshot_is_given_up_if_its_copies_exceed_the_limit(start, workers):
    node = start("apus", "--snapshot-memory-limit", "1mb", "--rdb-key-save-delay", "1000000", "--save", "3600 1", workers=workers)
    with node.wire() as wire:
        wire.pipeline([("SET", f"key{number}", "x" * 1000) for number in range(5000)])
        with Stopwatch(node) as watch:
            assert wire.call("BGSAVE") == "Background saving started"
            replies = [wire.call("SET", f"key{number}", "changed") for number in range(5000)]
    assert replies == ["OK"] * 5000
    assert watch.own < 20
    wait_for(lambda: node.client().info("persistence")["snapshots_given_up"] == 1, what="the snapshot is given up")
    wait_for(lambda: node.client().info("persistence")["rdb_bgsave_in_progress"] == 0, what="the save ends")
    assert "The snapshot was given up" in node.log()
    assert node.client().info("persistence")["snapshot_waiting_bytes"] == 0
    # Writes go on, and the next save succeeds.
    node.call("CONFIG", "SET", "rdb-key-save-delay", "0")
    assert node.call("SET", "key", "x") == "OK"
    save(node)


def test_writes_that_cause_copies_are_slowed_near_the_limit(start, workers):
    node = start("apus", "--snapshot-memory-limit", "4mb", "--rdb-key-save-delay", "100000000", workers=workers)
    keys = [f"key{number}" for number in range(1000)]
    with node.wire() as wire, node.client() as client:
        wire.pipeline([("SET", key, "x" * 10_000) for key in keys])
        wire.call("BGSAVE")
        wait_for(lambda: client.info("persistence")["snapshot_waiting_bytes"], what="the snapshot begins")
        while client.info("persistence")["snapshot_waiting_bytes"] <= 3 << 20:
            wire.call("SET", keys.pop(), "changed")

        begin = time.monotonic()
        wire.pipeline([("SET", key, "changed") for key in keys[:30]])

        assert time.monotonic() - begin > 0.3  # Each waits for 20 ms, unless its key was copied already.
        wire.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_for(lambda: "Background saving terminated with success" in node.log(), what="the save ends")


def test_swapdb_during_a_save(start):
    """The file has the databases as they were when the save began."""
    node = start("apus", "--rdb-key-save-delay", "1000")
    with node.wire() as wire:
        wire.pipeline([("SET", f"key{number}", "first") for number in range(1000)])
        wire.pipeline([("SELECT", 1), *(("SET", f"key{number}", "second") for number in range(1000))])
        wire.pipeline([("SELECT", 0), ("SET", "marker", 0), ("BGSAVE",)])
        time.sleep(0.1)
        wire.pipeline([("SWAPDB", 0, 1), ("SET", "key1", "changed"), ("SELECT", 1), ("SET", "key2", "changed")])
    node.call("CONFIG", "SET", "rdb-key-save-delay", 0)  # On busy cores, each pause of the saving thread takes much longer.
    wait_for(lambda: node.client().info("persistence")["rdb_bgsave_in_progress"] == 0, what="the save ends")
    assert node.client().info("persistence")["rdb_last_bgsave_status"] == "ok"
    node.kill()
    node.start()

    with node.wire() as wire:
        assert set(wire.pipeline([("GET", f"key{number}") for number in range(1000)])) == {b"first"}
        wire.call("SELECT", 1)
        assert set(wire.pipeline([("GET", f"key{number}") for number in range(1000)])) == {b"second"}


def test_info_has_the_fields_of_redis_and_the_progress_of_a_save(start, workers):
    node, peer = (start(kind, "--enable-debug-command", "yes", workers=workers) for kind in ("apus", "redis"))
    client = node.client()
    assert not set(peer.client().info("persistence")) - set(client.info("persistence"))
    node.call("DEBUG", "POPULATE", 20_000, "key", 500)
    node.call("CONFIG", "SET", "rdb-key-save-delay", 1000)

    node.call("BGSAVE")
    wait_for(lambda: 0 < client.info("persistence")["current_fork_perc"] < 100, what="some keys are written")
    assert client.info("persistence")["current_save_keys_total"] == 20_000

    node.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_for(lambda: not client.info("persistence")["rdb_bgsave_in_progress"], what="the save has ended")
    final = client.info("persistence")
    assert final["current_save_keys_total"] == 0 and final["rdb_last_cow_size"] > 0


@pytest.mark.apus_only
@pytest.mark.parametrize(("version", "magic"), [(10, b"REDIS0010"), (11, b"REDIS0011"), (80, b"VALKEY080")])
def test_valkey_loads_each_version_that_can_be_chosen(start, version, magic):
    node, valkey = start("apus", "--rdb-min-version", version), start("valkey", start=False)
    fill(node)
    node.call("SAVE")

    shutil.copy(node.folder / "dump.rdb", valkey.folder)

    assert (node.folder / "dump.rdb").read_bytes().startswith(magic)
    assert contents(valkey.start()) == contents(node)


@pytest.mark.apus_only
def test_module_data_are_refused_or_skipped(start):
    """The file has an expired key `m` with a module's value (type 7), a string key `k`, and no checksum."""
    file = b"REDIS0010\xfe\x00\xfc\x01" + bytes(7) + b"\x07\x01m\x81" + bytes(8) + b"\x00\x00\x01k\x01v\xff" + bytes(8)
    strict, lenient = (start("apus", "--rdb-skip-module-data", choice, start=False) for choice in ("no", "yes"))
    for node in (strict, lenient):
        (node.folder / "dump.rdb").write_bytes(file)

    strict.launch()

    assert strict.wait() == 1 and "AAAAAAAAA" in strict.log()
    assert lenient.start().call("KEYS", "*") == [b"k"]
