"""The append-only file: recovery after a kill, rewrites, full disks, and compatibility with Redis and Valkey."""

import contextlib
import os
import random
import re
import resource
import shutil
import signal
import subprocess
import threading
import time

import pytest

from nodes import preloading
from test_saving import DATA, contents, fill
from wire import Closed, Error, command, wait_for

ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")


def persistence(node):
    return node.client().info("persistence")


def wait_for_rewrite(node):
    wait_for(lambda: persistence(node)["aof_rewrite_in_progress"] == 0, what="the rewrite ends")
    assert persistence(node)["aof_last_bgrewrite_status"] == "ok"


def wait_until_written(node, word):
    """Waits until the file has a command with this argument. Without `always`, the reply comes before the write."""
    def is_written():
        with contextlib.suppress(FileNotFoundError):  # A rewrite removes the former parts.
            return any(f"\n{word}\r\n".encode() in part.read_bytes() for part in node.folder.glob("appendonlydir/*.incr.aof"))

    wait_for(is_written, what=f"the append-only file has {word}")


@pytest.mark.parametrize("policy", ["always", "everysec", "no"])
def test_data_survive_a_kill(start, workers, policy):
    node = start("apus", "--appendonly", "yes", "--appendfsync", policy, workers=workers)
    fill(node)
    node.call("BGREWRITEAOF")
    wait_for_rewrite(node)
    node.call("INCRBYFLOAT", "float", "1.5")
    node.call("SPOP", "words")
    node.call("SELECT", 0)
    with node.wire() as wire:
        wire.pipeline([("SELECT", 3), ("SET", "other", 1), ("MULTI",), ("INCR", "other"), ("LPUSH", "pushed", 1, 2), ("EXEC",)])
    before = contents(node)
    wait_until_written(node, "pushed")
    node.kill()
    node.start()

    assert contents(node) == before
    with node.wire() as wire:
        wire.call("SELECT", 3)
        assert wire.call("GET", "other") == b"2"
        assert wire.call("LRANGE", "pushed", 0, -1) == [b"2", b"1"]


def test_no_acknowledged_write_is_lost_with_always(start, workers):
    """Clients count the writes that were acknowledged. The server is killed at random moments."""
    node = start("apus", *ALWAYS, workers=workers)
    acknowledged = [0] * 4

    def write(index):
        try:
            with node.wire() as wire:
                while True:
                    value = acknowledged[index] + 1
                    if wire.call("SET", f"counter{index}", value) != "OK":
                        return
                    acknowledged[index] = value
        except (OSError, Closed):
            pass

    for round_ in range(6):
        if round_ == 2:
            node.call("BGREWRITEAOF")
        writers = [threading.Thread(target=write, args=(index,)) for index in range(4)]
        for writer in writers:
            writer.start()
        time.sleep(random.uniform(0.05, 0.4))
        node.kill()
        for writer in writers:
            writer.join()
        node.start()
        for index in range(4):
            found = int(node.call("GET", f"counter{index}") or 0)
            assert acknowledged[index] <= found <= acknowledged[index] + 1
            acknowledged[index] = found


@pytest.mark.parametrize("writer, reader", [("apus", "redis"), ("apus", "valkey"), ("redis", "apus"), ("valkey", "apus")])
@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_files_are_exchangeable(start, writer, reader, preamble):
    options = ("--appendonly", "yes", "--aof-use-rdb-preamble", preamble)
    source = start(writer, *options)
    fill(source)
    source.call("BGREWRITEAOF")
    wait_for_rewrite(source)
    source.call("DEL", "words")
    source.call("RPUSH", "list", "last")
    expected = contents(source)
    wait_until_written(source, "last")
    source.kill()
    target = start(reader, *options, start=False)
    shutil.copytree(source.folder / "appendonlydir", target.folder / "appendonlydir")
    target.start()

    assert contents(target) == expected


def test_an_incomplete_last_command_is_truncated(start):
    node = start("apus", "--appendonly", "yes")
    node.call("SET", "first", 1)
    wait_until_written(node, "first")
    node.call("SET", "second", 2)
    wait_until_written(node, "second")
    node.kill()
    file = next((node.folder / "appendonlydir").glob("*.incr.aof"))
    data = file.read_bytes()
    file.write_bytes(data[:-7])
    node.start()

    assert (node.call("GET", "first"), node.call("EXISTS", "second")) == (b"1", 0)
    node.call("SET", "third", 3)
    wait_until_written(node, "third")
    node.kill()
    node.start()
    assert node.call("GET", "third") == b"3"


def test_the_aof_can_be_switched_on_and_off(start, workers):
    node = start("apus", workers=workers)
    fill(node)
    assert node.call("CONFIG", "SET", "appendonly", "yes") == "OK"
    wait_for(lambda: persistence(node)["aof_rewrites"] == 1, what="the first rewrite has ended")
    node.call("SET", "after", 1)
    before = contents(node)
    wait_until_written(node, "after")
    node.kill()
    node.options += ["--appendonly", "yes"]
    node.start()

    assert contents(node) == before
    assert node.call("CONFIG", "SET", "appendonly", "no") == "OK"
    node.call("SET", "unlogged", 1)
    node.kill()
    node.start()
    assert node.call("EXISTS", "unlogged") == 0


def test_enabling_the_aof_at_a_restart_keeps_the_data_of_the_rdb_file(start):
    node = start("apus")
    fill(node)
    node.call("SAVE")
    before = contents(node)
    node.kill()
    node.options += ["--appendonly", "yes"]
    node.start()

    assert contents(node) == before


def test_growth_causes_a_rewrite(start):
    node = start("apus", "--appendonly", "yes", "--auto-aof-rewrite-min-size", "100kb")
    with node.wire() as wire:
        for _ in range(20):
            wire.pipeline([("SET", "key", "x" * 1000)] * 20)
    wait_for(lambda: persistence(node)["aof_rewrites"] >= 1, what="a rewrite has ended")
    assert persistence(node)["aof_current_size"] < 450_000


def test_waitaof_waits_for_the_disk(start):
    node = start("apus", "--appendonly", "yes")
    with node.wire() as wire:
        wire.call("SET", "a", 1)
        assert wire.call("WAITAOF", 1, 0, 5000) == [1, 0]
        assert wire.call("WAITAOF", 0, 1, 50) == [1, 0]
        assert wire.call("WAITAOF", 2, 0, 0) == Error("ERR value is out of range, value must between 0 and 1")
    assert start("apus").call("WAITAOF", 1, 0, 0).startswith("ERR WAITAOF cannot be used when numlocal is set")


def test_a_cluster_node_keeps_its_data(start, workers):
    node = start("apus", "--appendonly", "yes", workers=workers, cluster=True)
    node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for(lambda: b"cluster_state:ok" in node.call("CLUSTER", "INFO"), what="the cluster state is ok")
    with node.wire() as wire:
        wire.pipeline([("SET", f"key{number}", number) for number in range(1000)])
    node.restart()
    wait_for(lambda: b"cluster_state:ok" in node.call("CLUSTER", "INFO"), what="the cluster state is ok")

    assert node.call("DBSIZE") == 1000


def test_long_commands_and_data_beyond_maxmemory_are_replayed(start):
    node = start("apus", "--appendonly", "yes")
    with node.wire() as wire:
        wire.pipeline([("SADD", "large", *range(first, first + 1000)) for first in range(0, 30_000, 1000)])
        assert wire.call("SUNIONSTORE", "union", "large", "none") == 30_000
        wire.call("SADD", "union", "one more")
    node.options += ["--maxmemory", "1mb", "--maxmemory-policy", "noeviction"]
    node.restart()

    assert node.call("SCARD", "union") == 30_001


def test_the_last_changes_survive_a_clean_shutdown(start, workers):
    node = start("apus", "--appendonly", "yes", workers=workers)
    for number in range(5):
        node.call("SET", "number", number)
        node.restart()
        assert node.call("GET", "number") == str(number).encode()


def test_outdated_aof_files_are_not_replayed(start):
    node = start("apus", "--appendonly", "yes")
    node.call("SET", "old", 1)
    node.stop()
    node.options[-1] = "no"
    node.start()
    node.call("SET", "new", 1)
    for round_ in range(3):
        node.call("CONFIG", "SET", "appendonly", "yes")
        node.call("CONFIG", "SET", "appendonly", "no")
        node.call("CONFIG", "SET", "appendonly", "yes")
        wait_for(lambda: persistence(node)["aof_rewrites"] > round_, what="the first rewrite has ended")
        wait_for_rewrite(node)
        node.call("SET", f"round{round_}", 1)
        wait_until_written(node, f"round{round_}")
        if round_ < 2:
            node.call("CONFIG", "SET", "appendonly", "no")
    before = contents(node)
    assert set(before) == {b"new", b"round0", b"round1", b"round2"}
    node.kill()
    node.options[-1] = "yes"
    node.start()

    assert contents(node) == before


@pytest.mark.parametrize("policy", ["always", "everysec"])
def test_writes_are_refused_while_the_aof_cannot_be_written(start, workers, policy):
    """The process cannot write files of more than 300 kB, until the limit is lifted."""
    limit = 300_000

    def restrict():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))

    options = "--appendonly", "yes", "--appendfsync", policy, "--auto-aof-rewrite-percentage", "0"
    node = start("apus", *options, workers=workers, start=False)
    node.start(preexec_fn=restrict)
    count = 0
    with node.wire() as wire:
        try:
            while not isinstance(wire.call("SET", f"key{count}", "x" * 1000), Error):
                count += 1
                assert count < 1000, "writes are never refused"
                time.sleep(0.001)
        except Closed:
            assert policy == "always", "the result of this write is unknown"
    with node.wire() as wire:
        assert wire.call("SET", "a", 1) == Error("MISCONF Errors writing to the AOF file: File too large")
        assert wire.call("GET", "key0") == b"x" * 1000
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
        wait_for(lambda: wire.call("SET", "a", 1) == "OK", what="writes are allowed again")
        assert wire.call("EXISTS", *(f"key{index}" for index in range(count))) == count
        assert wire.call("WAITAOF", 1, 0, 0) == [1, 0]
    before = contents(node)
    node.kill()
    node.start()

    assert contents(node) == before


def test_a_first_rewrite_that_was_killed_leaves_no_changes(start):
    """An AOF is loaded only if its first rewrite has finished. The commands of an unfinished AOF must never be
    replayed.
    """
    node = start("apus", "--rdb-key-save-delay", 10_000_000, *ALWAYS[2:])
    node.call("SET", "n", 0)
    node.call("CONFIG", "SET", "appendonly", "yes")
    part = node.folder / "appendonlydir" / "appendonly.aof.1.incr.aof"
    wait_for(part.exists, what="the log begins")
    for value in range(1, 4):
        assert node.call("INCR", "n") == value, "clients are served during the rewrite"
    wait_for(lambda: part.stat().st_size > 0, what="the changes are written")
    node.kill()

    node.options += ["--appendonly", "yes"]
    node.start()
    assert node.call("INCR", "n") == 1
    node.kill()
    node.start()

    assert node.call("GET", "n") == b"1"


def test_dir_can_be_changed_only_while_the_aof_is_off(start, tmp_path):
    node = start("apus", "--enable-protected-configs", "yes", "--appendonly", "yes")
    reply = node.call("CONFIG", "SET", "dir", tmp_path)
    assert "Switch appendonly off first" in str(reply)
    node.call("CONFIG", "SET", "appendonly", "no")
    assert node.call("CONFIG", "SET", "dir", tmp_path) == "OK"
    node.call("CONFIG", "SET", "appendonly", "yes")
    wait_for((tmp_path / "appendonlydir" / "appendonly.aof.manifest").exists, what="the log begins in the new folder")


@pytest.fixture
def small_disk(tmp_path):
    """A disk of 24 MB."""
    done = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", tmp_path], capture_output=True)
    if done.returncode:
        pytest.skip("this test mounts a disk, so it needs root")
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


def parts(folder):
    """Returns the names of the files in an AOF directory, and the names that the manifest lists."""
    files = {file.name for file in folder.iterdir()} - {"appendonly.aof.manifest"}
    return files, set(re.findall(r"file (\S+)", (folder / "appendonly.aof.manifest").read_text()))


def test_a_rewrite_does_not_start_without_enough_disk_space(start, small_disk, workers):
    """The rewrite would fill the disk, and then no write could be logged. The keys count as they are at its start."""
    node = start("apus", *ALWAYS, "--auto-aof-rewrite-percentage", 0, "--dir", small_disk, workers=workers)
    folder = small_disk / "appendonlydir"
    with node.wire() as wire:
        for number in range(14):
            wire.call("SET", f"key{number}", random.randbytes(1 << 20))
        wire.call("BGREWRITEAOF")
        wait_for(lambda: persistence(node)["aof_last_bgrewrite_status"] == "err", what="the rewrite is refused")
        assert "only" in node.log() and "free on the disk" in node.log()
        assert persistence(node)["current_save_keys_total"] == 0
        assert wire.call("SET", "small", 1) == "OK"
        files, named = parts(folder)
        assert files == named

        wire.call("DEL", *(f"key{number}" for number in range(4, 14)))
        wire.call("BGREWRITEAOF")
        wait_for_rewrite(node)
        files, named = parts(folder)
        assert files == named and len(files) == 2


def test_a_promoted_replica_refuses_writes_that_its_log_cannot_record(start, small_disk, workers):
    primary = start("apus", "--repl-diskless-sync-delay", 0)
    primary.call("SET", "large", random.randbytes(4 << 20))
    node = start("apus", *ALWAYS, "--repl-diskless-load", "swapdb", "--dir", small_disk, workers=workers)
    (small_disk / "filler").write_bytes(bytes(22 << 20))
    node.call("REPLICAOF", *primary.address)
    wait_for(lambda: persistence(node)["aof_last_bgrewrite_status"] == "err", what="the new base does not fit")
    primary.call("SET", "replicated", 1)
    wait_for(lambda: node.call("GET", "replicated"), what="the replica goes on")

    node.call("REPLICAOF", "NO", "ONE")
    wait_for(lambda: node.call("SET", "key", 1).startswith("MISCONF"), what="writes are refused")
    (small_disk / "filler").unlink()
    wait_for(lambda: node.call("SET", "key", 2) == "OK", 70, what="writes are accepted")
    node.kill()
    node.start()

    assert node.call("MGET", "replicated", "key") == [b"1", b"2"] and node.call("STRLEN", "large") == 4 << 20


def test_flushed_keys_need_no_disk_space_while_they_wait_to_be_freed(start, small_disk, workers):
    node = start("apus", *ALWAYS, "--auto-aof-rewrite-percentage", 0, "--dir", small_disk, workers=workers)
    with node.wire() as wire:
        for first in range(0, 200_000, 10_000):
            wire.call("MSET", *(word for key in range(first, first + 10_000) for word in (f"key:{key}", "v" * 70)))
        wire.pipeline([("FLUSHALL", "ASYNC"), ("BGREWRITEAOF",)])
    wait_for_rewrite(node)
    assert persistence(node)["aof_current_size"] < 1000


def test_a_full_disk_loses_and_repeats_nothing(start, small_disk):
    node = start("apus", *ALWAYS, "--auto-aof-rewrite-percentage", 0, "--dir", small_disk)
    filler = small_disk / "filler"
    filler.write_bytes(bytes(22 << 20))
    count = 0
    with node.wire() as wire:
        try:
            while not isinstance(wire.call("APPEND", "text", "x" * 5000), Error):
                count += 1
        except Closed:
            pass  # The result of this write is unknown.
    with node.wire() as wire:
        assert wire.call("INCR", "number").startswith("MISCONF")
        filler.unlink()
        wait_for(lambda: wire.call("SET", "number", 1) == "OK", what="writes are allowed again")
        wire.call("BGREWRITEAOF")
        wait_for_rewrite(node)
        wire.call("INCR", "number")
        length = wire.call("STRLEN", "text")
        assert length in (count * 5000, count * 5000 + 5000)
    node.kill()
    node.start()

    assert (node.call("STRLEN", "text"), node.call("GET", "number")) == (length, b"2")


def test_the_single_file_of_an_old_server_becomes_the_base(start):
    """The test also checks that a damaged appendonly.aof is not moved."""
    node = start("apus", "--appendonly", "yes", start=False)
    old = node.folder / "appendonly.aof"
    good = b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"
    old.write_bytes(good + b"nonsense\r\n" + good)
    node.launch()
    assert node.wait() == 1
    assert old.read_bytes().startswith(good)

    shutil.rmtree(node.folder / "appendonlydir")
    old.write_bytes(good)
    node.start()
    assert node.call("GET", "a") == b"1"
    node.call("SET", "b", 2)
    node.restart()
    assert (node.call("GET", "a"), node.call("GET", "b")) == (b"1", b"2")


#: A file system without hard links. `rename` of the old file fails with the given error, or ends the process.
WITHOUT_LINKS = """
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
int link(const char *from, const char *to) { errno = EPERM; return -1; }
int rename(const char *from, const char *to) {
    const char *fault = getenv("FAULT"), *name = strrchr(from, '/');
    if (!*fault || !name || strcmp(name, "/appendonly.aof")) return renameat(AT_FDCWD, from, AT_FDCWD, to);
    if (!strcmp(fault, "crash")) _exit(9);
    errno = EXDEV;
    return -1;
}
"""


@pytest.mark.apus_only
@pytest.mark.parametrize("fault", ["", "other device", "crash"])
def test_the_single_file_of_an_old_server_needs_no_hard_link(start, tmp_path, fault):
    node = start("apus", "--appendonly", "yes", start=False)
    node.folder.mkdir(parents=True, exist_ok=True)
    (node.folder / "appendonly.aof").write_bytes(command("SET", "old", "x" * 3_000_000))
    environment = preloading(WITHOUT_LINKS, tmp_path) | {"FAULT": fault}
    if fault == "crash":
        assert node.launch(env=environment).wait() == 9
        environment["FAULT"] = ""

    node.start(env=environment)
    node.call("APPEND", "old", "y")

    assert node.restart().call("STRLEN", "old") == 3_000_001
    assert not (node.folder / "appendonly.aof").exists()


@pytest.mark.parametrize("obstacle", ["dir", "appendonlydir", "file"])
def test_the_aof_cannot_be_switched_on_without_a_writable_folder(start, obstacle):
    node = start("apus", start=False)
    node.prefix = ["setpriv", "--bounding-set", "-dac_override"] if os.geteuid() == 0 else []
    node.start()
    if obstacle == "dir":
        node.folder.chmod(0o555)
    elif obstacle == "appendonlydir":
        (node.folder / "appendonlydir").mkdir(0o555)
    else:
        (node.folder / "appendonlydir").touch()

    reply = node.call("CONFIG", "SET", "appendonly", "yes")

    node.folder.chmod(0o755)
    assert isinstance(reply, Error) and "appendonly" in reply
    assert persistence(node)["aof_enabled"] == 0 and node.call("SET", "key", 1) == "OK"


def test_the_single_file_of_an_old_server_may_end_within_a_command(start):
    node = start("apus", "--appendonly", "yes", start=False)
    increment = b"*2\r\n$4\r\nINCR\r\n$1\r\na\r\n"
    (node.folder / "appendonly.aof").write_bytes((increment * 3)[:-4])

    node.start()

    assert node.call("INCR", "a") == 3
    node.restart()
    assert node.call("GET", "a") == b"3"


def test_leftovers_of_a_killed_rewrite_are_deleted(start):
    node = start("apus", "--appendonly", "yes", "--rdb-key-save-delay", 10_000_000)
    node.call("SET", "a", 1)
    assert node.call("WAITAOF", 1, 0, 5000) == [1, 0]
    node.call("BGREWRITEAOF")
    folder = node.folder / "appendonlydir"
    wait_for(lambda: list(folder.glob("temp-*")) and len(parts(folder)[1]) == 3, what="the rewrite begins")
    (folder / "appendonly.aof.manifest.tmp-1-1").touch()  # Left by a kill during a manifest update.
    node.kill()
    node.start()

    files, named = parts(folder)
    assert files == named
    assert node.call("GET", "a") == b"1"


def test_syncs_can_be_delayed_until_a_rewrite_has_ended(start):
    """WAITAOF waits for a sync, which `no-appendfsync-on-rewrite yes` delays until the rewrite has ended."""
    for skips, synced in ("no", 1), ("yes", 0):
        node = start("apus", "--appendonly", "yes", "--no-appendfsync-on-rewrite", skips)
        node.call("SET", "a", 1)
        node.call("CONFIG", "SET", "rdb-key-save-delay", 10_000_000)
        node.call("BGREWRITEAOF")
        time.sleep(0.2)
        with node.wire() as wire:
            wire.call("SET", "b", 1)
            assert wire.call("WAITAOF", 1, 0, 2500) == [synced, 0]
            node.call("CONFIG", "SET", "rdb-key-save-delay", 0)
            assert wire.call("WAITAOF", 1, 0, 5000) == [1, 0]


def test_a_stream_can_be_reloaded_after_each_kind_of_change(start):
    """The loader must accept every state that a stream can have, in particular after XSETID and XTRIM."""
    node = start("apus", "--appendonly", "yes", "--enable-debug-command", "yes")
    with node.wire() as wire:
        for line in (
            "XADD s 5-1 a 1", "XADD s 6-1 a 1", "XADD s 7-1 b 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >",
            "XDEL s 6-1", "XTRIM s MAXLEN 1", "XSETID s 9-1 ENTRIESADDED 10 MAXDELETEDID 8-1", "XCLAIM s g d 0 7-1", "XTRIM s MAXLEN 0",
            "XGROUP SETID s g 3-0", "XACK s g 7-1", "XSETID s 12-0",
        ):
            assert not isinstance(wire.call(*line.split()), Error), line
            before = wire.call("XINFO", "STREAM", "s", "FULL")[0:8], wire.call("XRANGE", "s", "-", "+")
            for source in "RELOAD", "LOADAOF":
                assert wire.call("DEBUG", source) == "OK"
                assert (wire.call("XINFO", "STREAM", "s", "FULL")[0:8], wire.call("XRANGE", "s", "-", "+")) == before, line


@pytest.mark.apus_only
def test_a_damaged_length_in_the_middle_is_not_taken_for_a_torn_end(start):
    node = start("apus", "--appendonly", "yes", "--appendfsync", "always")
    for value in ("a", "b" * 1000, "c"):
        node.call("SET", "key", value)
    node.stop()
    file = next(node.folder.glob("*/*.incr.aof"))
    damaged = file.read_bytes().replace(b"$1000\r\n", b"$9000\r\n")
    file.write_bytes(damaged)

    node.launch()

    assert node.wait() == 1
    assert file.read_bytes() == damaged


@pytest.mark.apus_only
@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_waitaof_confirms_nothing_without_a_sync(start, kind):
    with start(kind, "--appendonly", "yes", "--appendfsync", "no").wire() as wire:
        wire.call("SET", "k", "v")
        assert wire.call("WAITAOF", 1, 0, 1500) == [0, 0]

        wire.call("CONFIG", "SET", "appendfsync", "everysec")
        assert wire.call("WAITAOF", 1, 0, 5000) == [1, 0]
