"""A disk that fails. Most tests repeat an action: first the first call to the disk fails, then the second, and so on.

The server must not crash, must report the error, and must recover when the disk works again. These tests also
simulate a loss of power, which leaves only synced data, and check that the server has kept what it promised.
"""

import errno
import os
import pathlib
import shutil
import subprocess
import sys
import time

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crash"))

from disk import ALL, Disk  # noqa: E402
from replicas import info, wait_for_replica  # noqa: E402
from wire import Closed, command, wait_for  # noqa: E402

pytestmark = pytest.mark.apus_only

#: Pairs of an error number and a flag: whether all later disk calls fail too.
FAULTS = [(errno.EIO, False), (errno.ENOSPC, True)]
IDS = ["one error", "full disk"]
LOG = ("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")


@pytest.fixture(params=FAULTS, ids=IDS)
def disk(request, start):
    """Returns a function that creates a `FailingNode`, not yet started. Each test runs once for each of the `FAULTS`.
    """
    return lambda *options: FailingNode(start("apus", *options, start=False), *request.param)


class FailingNode:
    """A server and its disk, which fails with `error`: at one call, or with `is_lasting` at all calls from then on."""

    def __init__(self, node, error, is_lasting):
        self.node, self.error, self.is_lasting = node, error, is_lasting
        self.disk = Disk(node.folder)
        self.environment = {**os.environ, **self.disk.environment}
        self.number = 0

    def start(self):
        self.node.start(env=self.environment)

    def faults(self):
        """Yields the number of the call that is to fail: 1, 2, …. Ends when the action has made fewer calls."""
        self.number, has_failed = 0, True
        while has_failed:
            self.number += 1
            yield self.number
            has_failed = self.has_failed
        assert self.number > 3, "the faults do not reach the server"

    def fail(self):
        """Makes the call with the current number fail."""
        self.disk.fail(self.number, ALL if self.is_lasting else self.number, self.error)

    def repair(self):
        self.has_failed = self.disk.calls >= self.number
        self.disk.repair()

    def lose_power(self):
        """Ends the server, and starts it again with what was synced."""
        self.node.kill()
        assert not self.node.crash()
        self.disk.lose_power()
        self.start()

    def replace_files(self, files):
        """Replaces the folder of the server, which must not be running, by a copy of `files`."""
        shutil.rmtree(self.node.folder)
        shutil.copytree(files, self.node.folder)
        self.disk.begin()


def call(node, *words):
    """Returns the reply, or None if the server closes the connection instead, because the result is unknown."""
    try:
        return node.call(*words)
    except (Closed, ConnectionError):
        return None


def write_again(node):
    wait_for(lambda: call(node, "SET", "again", 1) == "OK", what="writes are possible again")


def count(node, times):
    """Increments the key `count`. Returns the last value that was acknowledged, or 0."""
    values = [call(node, "INCR", "count") for _ in range(times)]
    assert all(value is None or isinstance(value, int) or value.startswith("MISCONF") for value in values), values
    return max((value for value in values if isinstance(value, int)), default=0)


def counted(node):
    return int(node.client().get("count") or 0)


def ends(node, what):
    """Waits until a save or a rewrite has ended."""
    wait_for(lambda: f"{what}_in_progress:0".encode() in (call(node, "INFO", "persistence") or b""), what=f"the end of {what}")


@pytest.mark.parametrize("name", ["SAVE", "BGSAVE"])
def test_a_failed_save_is_reported_and_loses_nothing(disk, name):
    machine = disk()
    node = machine.node
    machine.start()
    for number in machine.faults():
        assert node.call("SET", "number", number) == "OK"
        machine.fail()
        reply = node.call(name)
        ends(node, "rdb_bgsave")
        has_succeeded = b"rdb_last_bgsave_status:ok" in node.call("INFO", "persistence") if name == "BGSAVE" else reply == "OK"
        machine.repair()
        machine.lose_power()

        assert int(node.client().get("number") or 0) in ([number] if has_succeeded else [number, number - 1])
        node.call("SET", "number", number)
        assert node.call("SAVE") == "OK"


@pytest.mark.parametrize("files", ["dump", "log", "old log"])
@pytest.mark.slow
def test_a_failed_start_is_reported_and_loses_nothing(disk, files, tmp_path):
    machine = disk(*LOG)
    node = machine.node
    if files == "dump":
        node.options += ["--appendonly", "no"]
    machine.start()
    assert node.call("SET", "before", 1) == "OK"
    if files == "dump":
        node.call("SAVE")
        del node.options[-2:]
    node.kill()
    if files == "old log":
        (node.folder / "appendonly.aof").write_bytes(command("SET", "before", 1))
        shutil.rmtree(node.folder / "appendonlydir")
    node.output.unlink()
    shutil.copytree(node.folder, tmp_path / "files")

    for number in machine.faults():
        machine.replace_files(tmp_path / "files")
        machine.fail()
        node.launch(env=machine.environment)
        wait_for(lambda: "eady to accept" in node.log() or node.process.poll() is not None, what="the start has ended")
        written = 0
        if node.process.poll() is None:
            written = count(node, 3)
            machine.repair()
            write_again(node)
        else:
            machine.repair()
            assert node.process.returncode == 1
            assert os.strerror(machine.error) in node.log(), node.log()
        machine.lose_power()

        assert node.call("GET", "before") == b"1", f"call {number}"
        assert counted(node) >= written
        node.kill()


@pytest.mark.slow
def test_a_failed_rewrite_loses_nothing(disk):
    machine = disk(*LOG)
    node = machine.node
    machine.start()
    for number in machine.faults():
        machine.fail()
        call(node, "BGREWRITEAOF")
        written = count(node, 5)
        time.sleep(0.1)
        written = max(written, count(node, 5))
        machine.repair()
        write_again(node)
        ends(node, "aof_rewrite")
        written = max(written, count(node, 1))
        machine.lose_power()

        assert counted(node) >= written, f"call {number}"


def fail_a_rewrite(node):
    """The next automatic rewrite is then a minute away."""
    obstacle = node.folder / "appendonlydir" / f"temp-rewriteaof-bg-{node.process.pid}.aof"
    obstacle.mkdir(parents=True)
    node.call("BGREWRITEAOF")
    wait_for(lambda: b"aof_last_bgrewrite_status:err" in node.call("INFO", "persistence"))
    obstacle.rmdir()


def test_the_pause_after_a_failed_rewrite_does_not_delay_a_log_that_is_switched_on(start):
    node = start("apus")
    fail_a_rewrite(node)

    assert node.call("CONFIG", "SET", "appendonly", "yes") == "OK"

    wait_for(lambda: b"aof_rewrites:1" in node.call("INFO", "persistence"))


def test_the_pause_after_a_failed_rewrite_does_not_prolong_a_refusal_of_writes(disk):
    machine = disk(*LOG)
    node = machine.node
    machine.start()
    fail_a_rewrite(node)

    machine.number = 2  # The sync after the write.
    machine.fail()
    count(node, 1)
    wait_for(lambda: "AOF file: fsync" in node.log())
    machine.repair()

    write_again(node)


def test_the_log_can_be_switched_on_again_after_a_failure(disk, tmp_path):
    machine = disk(*LOG[2:])
    node = machine.node
    machine.start()
    assert node.call("SET", "before", 1) == "OK"
    assert node.call("SAVE") == "OK"
    node.kill()
    shutil.copytree(node.folder, tmp_path / "files")
    for number in machine.faults():
        machine.replace_files(tmp_path / "files")
        machine.start()
        machine.fail()
        assert call(node, "CONFIG", "SET", "appendonly", "yes") == "OK"
        time.sleep(0.3)
        count(node, 3)
        machine.repair()
        write_again(node)
        ends(node, "aof_rewrite")
        # After a failure, the next automatic attempt may be a minute or more away.
        if b"aof_rewrites:0" in node.call("INFO", "persistence"):
            node.call("BGREWRITEAOF")
            ends(node, "aof_rewrite")
        assert b"aof_rewrites:0" not in node.call("INFO", "persistence")
        written = count(node, 3)
        node.options += ["--appendonly", "yes"]
        machine.lose_power()

        assert node.call("GET", "before") == b"1", f"call {number}"
        assert counted(node) >= written
        node.kill()
        del node.options[-2:]


@pytest.mark.parametrize("options", [LOG, (*LOG[:3], "everysec"), ("--save", "3600 1")], ids=["always", "everysec", "dump"])
def test_a_failed_shutdown_is_reported_and_loses_nothing(disk, options):
    machine = disk(*options)
    node = machine.node
    machine.start()
    for number in machine.faults():
        machine.fail()
        written = count(node, 3)
        reply = call(node, "SHUTDOWN")
        if reply is None:
            assert node.wait() == 0
        else:
            assert reply == "ERR Errors trying to SHUTDOWN. Check logs."
        machine.repair()
        if reply is not None:
            # A write may still succeed just after the error, so it does not show that the error is over.
            wait_for(lambda: b"aof_last_write_status:ok" in node.call("INFO", "persistence"), what="the log is mended")
            write_again(node)
            assert call(node, "SHUTDOWN") is None
            assert node.wait() == 0
        machine.lose_power()

        assert counted(node) >= written, f"call {number}"


@pytest.fixture
def small_disk(tmp_path):
    """A file system of four megabytes."""
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", tmp_path], stderr=subprocess.DEVNULL).returncode != 0:
        pytest.skip("mounting a file system needs root")
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


@pytest.mark.parametrize("policy", ["always", "everysec"])
def test_a_full_disk_refuses_writes_and_loses_nothing(start, small_disk, policy):
    node = start("apus", *LOG[:3], policy, "--dir", small_disk)
    filler = small_disk / "filler"
    filler.write_bytes(bytes(1_500_000))
    assert node.call("SET", "key0", "first") == "OK"
    assert node.call("SAVE") == "OK"
    saved = (small_disk / "dump.rdb").read_bytes()
    for number in range(1, 100):
        reply = call(node, "SET", f"key{number}", os.urandom(100_000))
        if reply != "OK":
            break
    wait_for(lambda: str(call(node, "SET", "other", 1)).startswith("MISCONF"), what="writes are refused")
    assert node.call("GET", "key0") == b"first"
    # SAVE is retried, because it returns a different error while an AOF rewrite is running.
    wait_for(lambda: call(node, "SAVE") == "ERR", what="a save fails")
    assert (small_disk / "dump.rdb").read_bytes() == saved
    call(node, "BGREWRITEAOF")

    filler.unlink()
    write_again(node)
    ends(node, "aof_rewrite")
    assert node.call("EXISTS", *(f"key{index}" for index in range(number))) == number
    assert not list(small_disk.rglob("temp-*")), "incomplete files are deleted"
    assert node.call("WAITAOF", 1, 0, 5000) == [1, 0]
    node.kill()
    node.start()

    assert node.call("EXISTS", "again", *(f"key{index}" for index in range(number))) == number + 1


def test_a_replica_keeps_its_data_until_it_can_store_those_of_its_primary(disk, start, workers):
    primary = start("apus", "--repl-diskless-sync-delay", "0", workers=workers)
    primary.call("SET", "large", "x" * 300_000)
    machine = disk()
    replica = machine.node
    machine.start()
    assert replica.call("CONFIG", "SET", "repl-diskless-load", "disabled") == "OK"
    for number in machine.faults():
        replica.call("SET", "old", number)
        primary.call("SET", "new", number)
        machine.fail()
        assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
        wait_for(lambda: info(replica)["master_link_status"] == "up" or machine.disk.calls >= number, what="the disk is used")
        time.sleep(0.1)
        # The replica has either its old data or the new ones. It may be loading them for a moment.
        wait_for(lambda: str(number).encode() in list(replica.call("MGET", "old", "new")), what="the replica has data")
        machine.repair()

        wait_for_replica(replica, primary)
        assert replica.call("GET", "new") == str(number).encode()
        assert replica.call("EXISTS", "old") == 0
        assert replica.call("REPLICAOF", "NO", "ONE") == "OK"
    assert "Replication: " in replica.log()


def test_a_sync_that_fails_when_the_log_is_switched_off_is_an_error_until_there_is_a_new_base(disk):
    machine = disk(*LOG)
    node = machine.node
    machine.start()
    status = lambda: node.client().info("persistence")["aof_last_write_status"]
    assert node.call("SET", "before", 1) == "OK"

    machine.disk.fail(1, error=machine.error)
    node.call("CONFIG", "SET", "appendonly", "no")
    node.wait_for_log("Error writing to the AOF file")

    assert node.call("SET", "meanwhile", 1) == "OK"
    assert status() == "err"

    machine.disk.repair()
    node.call("CONFIG", "SET", "appendonly", "yes")
    assert node.call("WAITAOF", 1, 0, 0) == [1, 0]
    wait_for(lambda: status() == "ok")
    write_again(node)
    machine.lose_power()
    assert node.call("EXISTS", "before", "meanwhile", "again") == 3
