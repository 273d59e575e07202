"""The archive of a single server gives back any moment, and says so when it cannot."""

import contextlib
import json
import os
import shutil
import signal
import time

import pytest

import stored
import tool
from archives import Archive, apus, moment, status
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


def begin(start, archive, *options, **keywords):
    node = start("apus", *archive.options, "--repl-diskless-sync-delay", 0, *options, **keywords)
    archive.catch_up()
    return node


def count_up(node, count=1):
    """Returns the moment after each increment."""
    return [node.call("INCR", "n") and moment() for _ in range(count)]


def values(archive, target, moments):
    return [int(archive.restore(target, each).call("GET", "n") or 0) for each in moments]


def test_a_flush_is_undone_with_users_functions_and_indexes(start, archive, workers):
    node, target = begin(start, archive, workers=workers), start("apus")
    node.call("ACL", "SETUSER", "shop", "on", ">word", "~p:*", "+@read", "(+set ~q)")
    node.call("FUNCTION", "LOAD", stored.LIBRARY)
    node.call("FT.CREATE", "names", "SCHEMA", "name", "TEXT")
    lines = ["HSET p:1 name mouse", "XADD s * a 1", "SET t 1 EX 1000", "SELECT 9", "SADD s 1 2 3", "SPOP s"]
    with node.wire() as wire:
        wire.pipeline([line.split() for line in lines])
    before = moment() and tool.contents([node], (0, 9))
    with node.wire() as wire:
        wire.pipeline([("SET", "last", 1), ("FLUSHALL",)])
    archive.catch_up()

    [found] = json.loads(archive.run("find", "flushall", "--json").stdout)
    archive.restore(target, found["before"])

    assert target.call("GETDEL", "last") == b"1" and tool.contents([target], (0, 9)) == before
    assert target.call("FCALL", "answer", 0) == 42 and target.call("FT.SEARCH", "names", "mouse")[0] == 1
    assert target.call("ACL", "GETUSER", "shop") == node.call("ACL", "GETUSER", "shop")
    assert [each["command"] for each in json.loads(archive.run("find", "--key", "last", "--json").stdout)] == [
        "SET last 1",
        "FLUSHALL",
    ]
    assert archive.restore(target).call("DBSIZE") == 0


def test_some_keys_return_with_their_time_to_live(start, archive):
    node = begin(start, archive)
    node.call("MSET", "user:1", "old", "other", "old")
    for key in ("user:2", "user:3"):
        node.call("SET", key, 1, "PX", 3000)
    node.call("PERSIST", "user:3")
    before = moment()
    node.call("MSET", "user:1", "new", "user:3", "new", "other", "new")
    wait_for(lambda: not node.call("EXISTS", "user:2"))
    archive.catch_up()

    tool.run("restore", archive.extract(before), "--node", node, "--match", "user:*", "--shift-expiries", "--yes")

    assert node.call("MGET", "user:1", "user:2", "user:3", "other") == [b"old", b"1", b"1", b"new"]


@pytest.mark.parametrize("sign", [signal.SIGTERM, signal.SIGKILL])
@pytest.mark.parametrize("options", ["--appendonly yes", "--save 900 1", ""])
def test_a_restart_leaves_no_gap(start, archive, sign, options):
    node = begin(start, archive, *options.split())
    node.call("CONFIG", "SET", "archive-interval", "1h")
    moments = count_up(node, 2)
    node.stop(sign)
    moments.append(moment())
    kept = int(node.start().call("GET", "n") or 0)
    moments += count_up(node)
    archive.catch_up()

    assert values(archive, start("apus"), moments) == [1, 2, 2, kept + 1]
    assert len(archive.windows()) == 1 and status(node)["archive_gaps"] == "0"


@contextlib.contextmanager
def full_spool(node, archive):
    """Keeps the store away, and restarts a node until two snapshots wait in its spool, which delay the next one."""
    archive.catch_up()
    away = archive.path.rename(archive.folder / "away")
    archive.path.touch()
    for count in (1, 2):
        node.kill()
        node.start()
        wait_for_value(count, lambda: len(list((node.folder / "archive-spool").glob("base*"))), 20)
    yield
    end = time.time()
    archive.path.unlink()
    away.rename(archive.path)
    wait_for(lambda: any(to > end for _, to in archive.windows()), 60)


@pytest.mark.parametrize("is_cluster", [False, True])
def test_a_restart_without_files_needs_no_snapshot(start, archive, is_cluster):
    node = start("apus", *archive.options, "--cluster-secret", "a-secret-of-this-test", cluster=is_cluster)
    target, moments = start("apus"), []
    if is_cluster:
        node.add_slots(0, 16383)
        wait_for_value("OK", lambda: node.call("SET", "n", 0))
        node.call("CLUSTER", "EVERYWHERE", "FUNCTION", "LOAD", stored.LIBRARY)

    # The first of these two timelines never gets a snapshot, and the second gets a late one.
    with full_spool(node, archive):
        for number in (10, 20):
            node.stop()
            node.start()
            wait_for_value("OK", lambda number=number: node.call("SET", "n", number))
            moments += count_up(node)

    assert values(archive, target, moments) == [11, 21]
    assert target.call("FUNCTION", "LIST") == node.call("FUNCTION", "LIST")
    assert len(node.call("FUNCTION", "LIST")) == is_cluster


def test_no_restore_lacks_the_functions_of_a_file_without_keys(start, archive):
    node, other = begin(start, archive), start("apus")
    other.call("FUNCTION", "LOAD", stored.LIBRARY)
    other.save()

    with full_spool(node, archive):
        node.kill()
        shutil.copy(other.folder / "dump.rdb", node.folder)
        [early] = count_up(node.start())

    # The early moment has a snapshot only if the node has begun one before it has read its spool.
    is_listed = any(first < early < last for first, last in archive.windows())
    restored = archive.restore(start("apus"), early if is_listed else "latest")
    assert restored.call("FUNCTION", "LIST") == other.call("FUNCTION", "LIST")


def test_a_promoted_replica_uploads_the_end_of_its_primary(start, archive):
    primary = begin(start, archive)
    replica = start("apus", *archive.options, "--replicaof", *primary.address)
    replica.wait_for_link()
    archive.catch_up()
    primary.call("CONFIG", "SET", "archive-interval", "1h")
    moments = count_up(primary, 2)
    wait_for_value(b"2", lambda: replica.call("GET", "n"))
    primary.kill()
    replica.call("REPLICAOF", "NO", "ONE")
    moments += count_up(replica)
    archive.catch_up()

    assert values(archive, start("apus"), moments) == [1, 2, 3] and len(archive.windows()) == 1


@pytest.mark.parametrize("kind", ["stranger", "copy", "detached replica"])
def test_no_other_server_writes_into_the_archive(start, archive, kind):
    node = begin(start, archive)
    count_up(node)
    other = start("apus", *archive.options, start=False)
    if kind == "copy":
        node.save()
        node.pause()
        shutil.copytree(node.folder, other.folder, dirs_exist_ok=True)
        node.resume()
    other.start()
    if kind == "detached replica":
        other.call("REPLICAOF", *node.address)
        other.wait_for_link()
        count_up(node)
        other.call("REPLICAOF", "NO", "ONE")
    other.call("SET", "n", 99)

    wait_for(lambda: "archive-url of its own" in status(other).get("archive_error", ""), 20)
    archive.catch_up()
    assert archive.restore(start("apus")).call("GET", "n") == node.call("GET", "n")


def test_a_full_spool_is_a_gap_at_once_and_the_archive_goes_on(start, archive):
    node = begin(start, archive, "--archive-spool-size", "256kb")
    away = archive.path.rename(archive.folder / "away")
    moments = count_up(node)
    assert all(node.call("SET", "large", os.urandom(50_000)) == "OK" for _ in range(20))
    wait_for(lambda: status(node)["archive_gaps"] == "1" and status(node)["archive_status"] == "err")
    [lost] = count_up(node)
    away.rename(archive.path)
    archive.catch_up()

    assert values(archive, start("apus"), [*moments, "latest"]) == [1, 2] and len(archive.windows()) == 2
    assert "can be restored" in archive.run("verify", "--to", f"{lost:.3f}", code=1).stderr


def test_the_retention_deletes_only_what_no_time_needs(start, archive):
    node = begin(start, archive, "--archive-retention", 3)
    first = archive.objects("base")[0]
    count_up(node)
    wait_for(lambda: not first.exists(), 30)
    now = time.time()
    node.stop()

    assert values(archive, start("apus"), [now - 2]) == [1]


@pytest.mark.parametrize("harm", ["flip", "cut", "delete", "replace"])
def test_a_bad_object_is_an_error_with_the_times_that_remain(start, archive, harm):
    node, moments = begin(start, archive), []
    for name in "abc":
        node.call("ACL", "SETUSER", name)
        moments += count_up(node)
        archive.catch_up()
    node.stop()
    changes = [path for path in archive.objects("log") if len(set(path.name.split("-")[2:4])) == 2]
    for path in (
        changes[-1],
        archive.objects("base")[0],
        archive.objects("notes")[-1],
        archive.objects("definitions")[-1],
    ):
        good = path.read_bytes()
        path.unlink()
        if harm != "delete":
            path.write_bytes(
                {
                    "flip": good[:-3] + bytes([good[-3] ^ 1]) + good[-2:],
                    "cut": good[:-1],
                    "replace": changes[0].read_bytes(),
                }[harm]
            )
        for words in (["verify"], ["extract", archive.folder / "out", "--to", "latest"]):
            error = archive.run(*words, code=1).stderr
            assert "can be restored" in error and ("missing" if harm == "delete" else path.name) in error
        assert not list(archive.folder.glob("out/*"))
        archive.run(
            "extract", archive.folder / path.name, "--to", f"{moments[0]:.3f}", code=int(path.parent.name == "base")
        )
        path.write_bytes(good)
    archive.run("verify")


def test_an_encrypted_archive_needs_its_keys(start, tmp_path):
    (keys := tmp_path / "keys").write_text("1" * 64 + "\r\n")
    archive = Archive(tmp_path, encryption_key_file=keys)
    node = begin(start, archive)
    node.call("SET", "n", secret := os.urandom(40))
    node.stop()

    assert not any(secret in path.read_bytes() for path in archive.objects("log"))
    assert "encrypted" in Archive(tmp_path).run("list", code=1).stderr
    keys.write_text("2" * 64 + "\n" + "1" * 64)
    assert archive.restore(start("apus")).call("GET", "n") == secret


def test_a_backup_is_checked_offline(start, archive):
    count_up(begin(start, archive))
    archive.catch_up()
    folder = archive.extract()

    assert "intact: 1 key" in apus("check", folder).stdout
    for name in ("shard-1.rdb", "users.acl"):
        (folder / name).write_bytes((folder / name).read_bytes()[:-1])
        assert name in apus("check", "backup", folder, code=1).stderr


def test_an_archive_of_format_1_opens(start, tmp_path):
    """It is that of an encrypted cluster, with a failover, a move and transactions across shards."""
    fixture, target = stored.FIXTURES / "archive-1", start("apus")
    archive = Archive(tmp_path, f"file://{fixture}/objects", encryption_key_file=fixture / "key")
    archive.run("verify")

    for to, contents in json.loads((fixture / "contents.json").read_text()).items():
        assert stored.contents(archive.restore(target, to)) == contents
    assert len(target.call("FT._LIST")) == 1 and b"shop" in target.call("ACL", "USERS")
