"""Everything that a server does with a key works for each type in boxed.KINDS, also together with Redis 8.8."""

import random
import shutil
import subprocess
import sys
import threading

import pytest

import tool
from boxed import KINDS, LARGE
from differential import SEED
from nodes import APUS, ROOT, join, wait_for_cluster
from replicas import wait_for_replica
from wire import Error, wait_for, wait_for_value

sys.path.append(str(ROOT / "Tests/fuzz"))
from payloads import sealed  # noqa: E402

pytestmark = [pytest.mark.apus_only, pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)]
OPTIONS = ("--enable-debug-command", "yes", "--repl-diskless-sync-delay", 0)
FAR = 4_000_000_000_000
BUILT_IN_GROUPS = """bitmap cluster connection generic geo hash hyperloglog list pubsub scripting server set sorted-set
    stream string transactions""".split()


def digest(node, *keys):
    return node.call("DEBUG", "DIGEST-VALUE", *keys) if keys else node.call("DEBUG", "DIGEST")


def fill(kind, node):
    kind.fill(node, "small", 3)
    kind.fill(node, "large", LARGE)
    node.call("PEXPIREAT", "small", FAR)
    return digest(node)


def change(kind, node, key, seed):
    """Replaces, removes and adds elements all over a large value."""
    chance = random.Random(seed)
    numbers = [chance.randrange(LARGE + 200) for _ in range(600)]
    with node.wire() as wire:
        if node.kind == "redis8":  # It does not record a VADD that replaces a vector.
            numbers = list(dict.fromkeys(numbers))
            wire.pipeline([kind.removal(key, n) for n in numbers])
        replies = wire.pipeline([kind.add(key, n, seed) if n % 3 else kind.removal(key, n) for n in numbers])
    assert not any(isinstance(reply, Error) for reply in replies)


def peer(kind):
    """Returns the server that files and payloads are exchanged with."""
    return "redis8" if kind.is_in_redis else "apus"


def used_by_keys(node):
    memory = node.client().info("memory")
    return memory["used_memory_dataset"]


def test_each_feature_has_a_sample(server, kind):
    groups = {
        docs["group"]
        for docs in (
            dict(zip(map(bytes.decode, d[::2]), d[1::2], strict=True)) for d in server.call("COMMAND", "DOCS")[1::2]
        )
    }

    assert {group.decode() for group in groups} - set(BUILT_IN_GROUPS) == {kind.group for kind in KINDS}
    assert kind.count_command.lower().encode() in server.call(
        "ACL", "CAT", kind.category or kind.group.replace("-", "")
    )


def test_commands_on_keys(server, kind):
    fill(kind, server)
    server.call("SET", "text", 1)
    (large,) = digest(server, "large")

    assert server.call("TYPE", "large") == kind.name
    assert sorted(server.call("SCAN", 0, "COUNT", 1000, "TYPE", kind.name)[1]) == [b"large", b"small"]
    assert server.call("GET", "large").startswith("WRONGTYPE")
    assert server.call(*kind.add("text", 0, 0)).startswith(kind.wrong_type)
    assert all(
        server.call(other.count_command, "large").startswith(other.wrong_type) for other in KINDS if other != kind
    )
    assert server.call("RENAME", "large", "renamed") == "OK" and server.call("MOVE", "renamed", 1) == 1
    assert server.call("SWAPDB", 0, 1) == "OK" and digest(server, "renamed") == [large]
    assert server.call("SET", "renamed", 1) == "OK" and server.call("TYPE", "renamed") == "string"


def test_the_last_element_takes_the_key_along(server, kind):
    with server.wire() as listener:
        server.call("CONFIG", "SET", "notify-keyspace-events", "Kgn")
        listener.call("SUBSCRIBE", "__keyspace@0__:k")
        kind.fill(server, "k", 1)
        assert not kind.remove or server.call(*kind.remove("k", 0)) == 1
        assert server.call("DEL", "k") == kind.may_be_empty
        server.call("CONFIG", "SET", "notify-keyspace-events", "")

        assert [listener.read()[2] for _ in range(2)] == [b"new", b"del"] and server.call("EXISTS", "k") == 0


def test_a_copy_does_not_follow_its_original(server, kind):
    kind.fill(server, "a", LARGE)
    before = digest(server, "a")

    assert server.call("COPY", "a", "b") == kind.copy
    assert server.call("RESTORE", "c", 0, server.call("DUMP", "a")) == "OK"
    change(kind, server, "a", 1)

    assert digest(server, "a") != before == digest(server, "c") == digest(server, "b" if kind.copy == 1 else "c")


def test_memory_is_counted_and_freed(start, kind, workers):
    node = start("apus", workers=workers)
    empty = used_by_keys(node)
    kind.fill(node, "k", LARGE)
    change(kind, node, "k", 1)
    usage = node.call("MEMORY", "USAGE", "k")

    assert 0.5 * len(node.call("DUMP", "k")) < usage and used_by_keys(node) - empty == pytest.approx(usage, abs=2000)
    assert node.call("UNLINK", "k") == 1
    wait_for_value(usage > 66_000, lambda: node.client().info("memory")["lazyfreed_objects"])
    assert used_by_keys(node) == pytest.approx(empty, abs=2000)


def test_values_are_evicted_or_refused(start, kind, workers):
    node = start("apus", workers=workers)
    kind.fill(node, "k", 1000)
    payload, usage = node.call("DUMP", "k"), node.call("MEMORY", "USAGE", "k")
    limit = node.client().info("memory")["used_memory"] + 9_000_000
    node.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")

    with node.wire() as wire:
        assert {wire.call("RESTORE", number, 0, payload) for number in range(12_000_000 // usage)} == {"OK"}

    assert 6_000_000 < node.call("DBSIZE") * usage < 10_000_000
    node.call("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", 1)
    assert node.call(*kind.add("k", 0, 1)).startswith("OOM")


def test_a_snapshot_has_the_values_of_its_moment(start, kind, workers):
    node = start("apus", *OPTIONS, "--rdb-key-save-delay", 200_000, workers=workers)
    kind.fill(node, "doomed", LARGE)
    before = fill(kind, node)

    node.call("BGSAVE")
    wait_for(lambda: node.client().info("persistence")["current_save_keys_total"])
    change(kind, node, "large", 1)
    node.call("UNLINK", "doomed")
    node.wait_for_log("Background saving terminated with success")
    changed = digest(node)
    node.kill()

    assert digest(node.start()) == before != changed
    report = subprocess.run([APUS[0], "check", "rdb", node.folder / "dump.rdb"], capture_output=True, text=True)
    assert report.returncode == 0 and "3 keys read" in report.stdout


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_redis_and_apus_load_the_append_only_file(start, kind, preamble):
    options = (*OPTIONS, "--appendonly", "yes", "--aof-use-rdb-preamble", preamble)
    node, redis = start("apus", *options), start(peer(kind), *options, start=False)
    fill(kind, node)
    node.call("BGREWRITEAOF")
    wait_for(lambda: not any(node.client().info()[f"aof_rewrite_{name}"] for name in ("in_progress", "scheduled")))
    change(kind, node, "large", 1)
    expected, answer = digest(node), node.call(*kind.read("large"))
    node.stop()
    shutil.copytree(node.folder / "appendonlydir", redis.folder / "appendonlydir")

    assert digest(node.start()) == digest(redis.start()) == expected
    assert node.call(*kind.read("large")) == answer and node.call("PEXPIRETIME", "small") == FAR


def test_apus_loads_the_files_and_payloads_of_redis_and_back(start, kind):
    redis = start(peer(kind), *OPTIONS, "--appendonly", "yes")
    fill(kind, redis)
    redis.call("BGREWRITEAOF")
    wait_for(lambda: not any(redis.client().info()[f"aof_rewrite_{name}"] for name in ("in_progress", "scheduled")))
    change(kind, redis, "large", 1)
    expected = digest(redis)
    redis.call("SAVE")
    wait_for_value(0, lambda: redis.client().info("persistence")["aof_buffer_length"])
    from_log, from_dump = (
        start("apus", *OPTIONS, "--appendonly", "yes", start=False),
        start("apus", *OPTIONS, start=False),
    )
    shutil.copytree(redis.folder / "appendonlydir", from_log.folder / "appendonlydir")
    shutil.copy(redis.folder / "dump.rdb", from_dump.folder)

    assert digest(from_log.start()) == digest(from_dump.start()) == expected
    for source, target in (redis, from_dump), (from_log, redis):
        assert target.call("RESTORE", "large", 0, source.call("DUMP", "large"), "REPLACE") == "OK"
        assert digest(target) == expected


@pytest.mark.parametrize("kinds", [("apus", "apus"), ("apus", "redis8"), ("redis8", "apus")], ids="-".join)
def test_a_replica_gets_the_snapshot_and_the_changes(start, kind, kinds):
    if "redis8" in kinds and not kind.is_in_redis:
        pytest.skip("this build of Redis lacks the type")
    primary = start(kinds[0], *OPTIONS)
    fill(kind, primary)
    primary.call("HSETEX", "hash", "PXAT", FAR, "FIELDS", 1, "f", "v")

    replica = start(kinds[1], *OPTIONS, "--replicaof", *primary.address, workers=2 if kinds[1] == "apus" else None)
    wait_for_replica(replica, primary)
    change(kind, primary, "large", SEED)
    wait_for_replica(replica, primary)

    assert digest(replica) == digest(primary), SEED
    assert primary.client().info("stats")["sync_full"] == 1
    if kinds[0] == kinds[1]:
        assert replica.call("DUMP", "large") == primary.call("DUMP", "large"), SEED


@pytest.fixture(scope="module")
def two_shards(lasting):
    nodes = [lasting("apus", *OPTIONS, cluster=True) for _ in range(2)]
    join(nodes)
    return nodes


@pytest.fixture(scope="module")
def one_shard(lasting):
    return tool.form(lasting, 1, *OPTIONS)[0]


@pytest.mark.parametrize("is_atomic", [True, False], ids=["atomic", "key by key"])
def test_values_move_with_their_slot(two_shards, kind, is_atomic):
    source, target = two_shards
    wait_for_cluster(two_shards)
    # Earlier cases have moved some slots away.
    key = next(key for key in map(str, range(1000)) if source.call("EXISTS", key) == 0)
    kind.fill(source, key, LARGE)
    slot, payload = source.call("CLUSTER", "KEYSLOT", key), source.call("DUMP", key)

    if is_atomic:
        assert source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id) == "OK"
    else:
        target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        assert source.call("MIGRATE", *target.address, key, 0, 10_000) == "OK"
        target.call("CLUSTER", "SETSLOT", slot, "NODE", target.id)

    wait_for(lambda: target.call("DUMP", key) == payload)
    wait_for_value(0, lambda: source.call("DBSIZE"))


def test_the_tool_imports_values(start, one_shard, kind):
    old, node = start(peer(kind), *OPTIONS), one_shard
    assert node.call("FLUSHALL") == "OK"
    expected = fill(kind, old)

    tool.run("import", old, "--node", node, "--until-idle", "--yes")

    assert digest(node) == expected


def test_long_reads_see_one_state_while_others_write(server, kind):
    kind.fill(server, "k", LARGE)
    payloads = [server.call("DUMP", "k")]
    answers = [server.call(*kind.read("k"))]
    kind.fill(server, "k", LARGE, version=1)
    payloads.append(server.call("DUMP", "k"))
    answers.append(server.call(*kind.read("k")))
    is_done = threading.Event()

    def write():
        with server.wire() as wire:
            while not is_done.is_set():
                for payload in payloads:
                    extra = LARGE + 1000
                    wire.pipeline([("MULTI",), ("RESTORE", "k", 0, payload, "REPLACE"), ("EXEC",)])
                    undo = kind.remove("k", extra) if kind.remove else ("RESTORE", "k", 0, payload, "REPLACE")
                    wire.pipeline([("MULTI",), kind.add("k", extra, 0), undo, ("EXEC",)])

    writer = threading.Thread(target=write)
    writer.start()
    try:
        with server.wire() as wire:
            assert all(wire.call(*kind.read("k")) in answers for _ in range(60)) and answers[0] != answers[1]
    finally:
        is_done.set()
        writer.join()


def test_damaged_payloads_are_refused_or_usable(server, kind):
    kind.fill(server, "k", 12)
    content, chance = server.call("DUMP", "k")[:-10], random.Random(SEED)
    changed = [bytearray(content) for _ in range(1500)]
    for one in changed:
        for _ in range(chance.choice([1, 1, 2, 5])):
            one[chance.randrange(1, len(one))] = chance.choice(
                [0, 1, 2, 5, 0x3F, 0x80, 0x81, 0xFF, chance.randrange(16)]
            )
    with server.wire() as wire:
        for end in range(0, len(content), 7):
            assert wire.call("RESTORE", "cut", 0, sealed(content[:end], 14)) == "ERR Bad data format"
        accepted = 0
        for one in changed:
            reply = wire.call("RESTORE", "k", 0, sealed(bytes(one), 14), "REPLACE")
            assert reply in ("OK", "ERR Bad data format"), SEED
            if reply == "OK":
                accepted += 1
                wire.pipeline([kind.read("k"), kind.add("k", 99, 0), *(kind.removal("k", n) for n in range(0, 12, 2))])
                assert wire.call("RESTORE", "again", 0, wire.call("DUMP", "k"), "REPLACE") == "OK", SEED

    assert 0 < accepted < len(changed)
