"""`apus cluster` backs up, restores and imports keys of all types."""

import base64
import hashlib
import json
import random
import subprocess
import threading
import time

import pytest
import redis

import stored
import tool
from nodes import APUS
from tool import form, run
from wire import Error

pytestmark = pytest.mark.apus_only
DATABASES = ("--cluster-databases", 4)
QUICK_SYNC = ("--repl-diskless-sync-delay", 0)


def store_all_types(node, has_expiring_fields=True):
    with node.wire() as wire:
        commands = (
            stored.BEFORE_REWRITE + stored.AFTER_REWRITE + (stored.EXPIRING_FIELDS if has_expiring_fields else [])
        )
        assert not any(isinstance(reply, Error) for reply in wire.pipeline(commands))


def libraries(nodes):
    return [node.call("FCALL", "answer", 0) for node in nodes if tool.is_primary(node)]


@pytest.mark.parametrize("kind", ["apus", "valkey", "redis8", "redis"])
def test_an_import_copies_all_types_of_a_server(start, kind):
    source, nodes = start(kind, *QUICK_SYNC), form(start, 2, *DATABASES)
    store_all_types(source, has_expiring_fields=kind != "redis")

    assert "Clients can switch now" in run("import", source, "--node", nodes[0], "--until-idle", "--yes").stdout

    assert tool.contents(nodes, [0, 3]) == tool.contents([source], [0, 3]) and libraries(nodes) == [42, 42]


def write_randomly(client, is_done, has_slots):
    """Changes few keys in many ways. Without slots, a command may have keys of several slots."""
    chance = random.Random(32)
    while not is_done.is_set():
        tags = [chance.randrange(8)] * 2 if has_slots else chance.sample(range(8), 2)
        one, other = (f"{{{tag}}}{chance.randrange(3)}" for tag in tags)
        commands = [
            ("INCR", f"n{one}"),
            ("MSET", f"n{one}", 1, f"n{other}", 2),
            ("APPEND", f"t{one}", "x"),
            ("RENAME", f"t{one}", f"t{other}"),
            ("RPUSH", f"l{one}", chance.random()),
            ("LMOVE", f"l{one}", f"l{other}", "LEFT", "RIGHT"),
            ("SADD", f"s{one}", chance.randrange(50)),
            ("SPOP", f"s{one}"),
            ("SUNIONSTORE", f"s{one}", f"s{other}"),
            ("DEL", f"l{one}", f"t{other}"),
            ("PEXPIRE", f"n{one}", chance.choice([1, 5, 3_600_000])),
            ("PERSIST", f"n{one}"),
            (
                "EVAL",
                "redis.call('HINCRBY', KEYS[1], 'a', 1) redis.call('ZINCRBY', KEYS[2], 1, 'a')",
                2,
                f"h{one}",
                f"z{other}",
            ),
        ]
        try:
            client.execute_command(*chance.choice(commands))
        except redis.ResponseError as error:
            assert "no such key" in str(error)


@pytest.mark.parametrize(("kind", "shards"), [("redis8", 0), ("valkey", 2), ("apus", 0)])
def test_an_import_follows_writes_until_they_stop(start, workers, kind, shards):
    sources = form(start, shards, kind=kind) if shards else [start(kind, *QUICK_SYNC, workers=workers)]
    nodes = form(start, 3, workers=workers)
    client = (redis.RedisCluster if shards else redis.Redis)(host="127.0.0.1", port=sources[0].port)
    is_done = threading.Event()
    writer = threading.Thread(target=write_randomly, args=[client, is_done, shards > 0])
    writer.start()
    process = tool.launch("import", sources[0], "--node", nodes[0], "--until-idle", "--yes")
    try:
        assert any("changes are followed" in line for line in process.stdout)
        run("move", "0-4999", "--to", nodes[2], "--yes")
        time.sleep(2.5)
        assert process.poll() is None and writer.is_alive()
    finally:
        is_done.set()
        writer.join()
        output = process.communicate(timeout=60)[0]

    assert process.returncode == 0, output
    assert tool.contents(nodes) == tool.contents(sources) and len(tool.contents(nodes)) > 50


def test_a_repeated_import_does_not_build_on_leftovers(start):
    source, nodes = start("redis", *QUICK_SYNC), form(start, 1)
    for key in "deleted", "counter", "kept":
        source.call("SET", key, 10)
    run("import", source, "--node", nodes[0], "--until-idle", "--yes")
    source.call("DEL", "deleted", "counter")

    process = tool.launch("import", source, "--node", nodes[0], "--until-idle", "--yes")
    assert any("changes are followed" in line for line in process.stdout)
    source.call("INCR", "counter")

    assert "also has 1 key that the source lacks" in process.communicate(timeout=60)[0]
    assert tool.strings(nodes, "*") == {"deleted": "10", "counter": "1", "kept": "10"}
    run("import", source, "--node", nodes[0], "--until-idle", "--flush", "--yes")
    assert tool.strings(nodes, "*") == {"counter": "1", "kept": "10"}


def test_an_import_stops_at_what_it_cannot_copy(start):
    source, nodes = start("redis", *QUICK_SYNC), form(start, 1)
    assert "is a node of this cluster" in run("import", nodes[0], "--node", nodes[0], "--yes", code=1).stderr

    process = tool.launch("import", source, "--node", nodes[0], "--yes")
    assert any("changes are followed" in line for line in process.stdout)
    source.call("SWAPDB", 0, 1)
    assert "has run SWAPDB" in process.communicate(timeout=60)[0] and process.returncode == 1

    store_all_types(source, has_expiring_fields=False)
    assert "database 3" in run("import", source, "--node", nodes[0], "--yes", code=1).stderr


def test_a_backup_is_restored_into_a_cluster_of_another_size(start, workers, tmp_path):
    source, before, after = (
        start("apus", *QUICK_SYNC),
        form(start, 3, *DATABASES, workers=workers),
        form(start, 2, *DATABASES, workers=workers),
    )
    store_all_types(source)
    run("import", source, "--node", before[0], "--until-idle", "--yes")
    folder = tmp_path / "backup"

    run("backup", folder, "--node", before[0])
    run("restore", folder, "--node", after[0], "--yes")

    assert tool.contents(after, [0, 3]) == tool.contents([source], [0, 3]) and libraries(after) == [42, 42]
    shards = json.loads((folder / "manifest.json").read_text())["shards"]
    assert [shard["sha256"] for shard in shards] == [
        hashlib.sha256(file.read_bytes()).hexdigest() for file in sorted(folder.glob("*.rdb"))
    ]
    assert all(
        subprocess.run([APUS[0], "check", "rdb", file], capture_output=True).returncode == 0
        for file in folder.glob("*.rdb")
    )
    assert "has a backup already" in run("backup", folder, "--node", before[0], code=1).stderr


@pytest.mark.parametrize(("writer", "reader", "diskless"), [("redis", "apus", "no"), ("apus", "redis", "yes")])
def test_a_backup_moves_between_products(start, tmp_path, writer, reader, diskless):
    before, after = form(start, 2, "--repl-diskless-sync", diskless, kind=writer), form(start, 1, kind=reader)
    values = tool.fill(before[0], 5000)

    run("backup", tmp_path, "--node", before[0])
    run("restore", tmp_path, "--node", after[0], "--yes")

    assert tool.strings(after) == values


def test_a_damaged_backup_changes_nothing(start, tmp_path):
    nodes = form(start, 2)
    values = tool.fill(nodes[0], 100)
    run("backup", tmp_path, "--node", nodes[0])
    manifest, shard = tmp_path / "manifest.json", tmp_path / "shard-2.rdb"
    text = manifest.read_text()
    cases = [
        (shard, shard.read_bytes()[:-1], "its checksum differs"),
        (shard, None, "No such file"),
        (manifest, None, "no finished backup"),
        (manifest, text[:-20].encode(), "is damaged"),
        (manifest, text.replace("0-8191", "0-8190").encode(), "is damaged"),
        (manifest, text.replace("shard-1", "../shard-1").encode(), "is damaged"),
        (manifest, text.replace("0-8191", "0-8190").encode(), "no field slots has slot 8191"),
        (manifest, text.replace("0-8191", "0-8192").encode(), "shards[1].slots repeats slot 8192"),
        (manifest, text.replace("0-8191", "0-x").encode(), "shards[0].slots must have ranges"),
        (manifest, text.replace('"sha256"', '"sha"').encode(), "the field shards[0].sha256 is missing"),
        (manifest, text.replace('"keys" : ', '"keys" : -').encode(), "shards[0].keys must be from 0"),
        (manifest, text.replace('"format" : 1', '"format" : "1"').encode(), "format has a value of the wrong type"),
        (manifest, text.replace('"format" : 1', '"format" : 2').encode(), "has format 2"),
    ]
    for file, damaged, message in cases:
        whole = file.read_bytes()
        file.unlink()
        if damaged:
            file.write_bytes(damaged)
        assert message in run("restore", tmp_path, "--node", nodes[0], "--flush", "--yes", code=1).stderr
        file.write_bytes(whole)
    assert tool.strings(nodes) == values


def give_vector_sets_an_unknown_type(folder):
    """Changes the module type in a backup of one shard. A checksum of zero means that the file has none."""
    manifest, shard = folder / "manifest.json", folder / "shard-1.rdb"
    original = shard.read_bytes()
    changed = original[:-8].replace(base64.urlsafe_b64decode("vectorse"), base64.urlsafe_b64decode("unknown_")) + bytes(
        8
    )
    shard.write_bytes(changed)
    old, new = (hashlib.sha256(data).hexdigest() for data in (original, changed))
    manifest.write_text(manifest.read_text().replace(old, new))


def test_no_key_is_flushed_for_data_that_cannot_be_copied(start, tmp_path):
    nodes, wide, modular = form(start, 1), form(start, 1, *DATABASES), form(start, 1, *QUICK_SYNC, kind="redis8")
    values = tool.fill(nodes[0], 10)
    with wide[0].wire() as wire:
        wire.pipeline([("SELECT", 3), ("SET", "a", 1)])
    modular[0].call("VADD", "vectors", "VALUES", 2, 1, 1, "element")
    run("backup", tmp_path / "wide", "--node", wide[0])
    run("backup", tmp_path / "modular", "--node", modular[0])
    give_vector_sets_an_unknown_type(tmp_path / "modular")
    modular[0].call("ACL", "SETUSER", "default", "-psync")

    for words, message in [
        (("restore", tmp_path / "wide"), "database 3"),
        (("restore", tmp_path / "modular"), "module type 'unknown_t'"),
        (("import", wide[0]), "database 3"),
        (("import", modular[0]), "refuses to send a snapshot"),
    ]:
        assert message in run(*words, "--node", nodes[0], "--flush", "--yes", code=1).stderr
        assert tool.strings(nodes) == values


def test_an_import_stops_if_a_primary_of_the_cluster_has_lost_keys(start):
    source, nodes = start("redis", *QUICK_SYNC), form(start, 2, "--save", "")
    source.call("MSET", "a", 1, "b", 2)
    process = tool.launch("import", source, "--node", nodes[0], "--yes")
    try:
        assert any("changes are followed" in line for line in process.stdout)

        nodes[1].kill()
        nodes[1].start()

        assert "copied keys may be lost" in process.communicate(timeout=30)[0] and process.returncode == 1
    finally:
        process.kill()
