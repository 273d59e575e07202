"""Rewrites of the append-only file: the pause after a failure, the old parts, and saves that wait for a rewrite."""

import time

import pytest

from test_append_only_file import ALWAYS, persistence, wait_for_rewrite
from wire import wait_for, wait_for_value


@pytest.fixture
def failed(start):
    """A server whose automatic rewrite has failed. The cause of the failure is gone."""
    node = start("apus", *ALWAYS, "--auto-aof-rewrite-min-size", 1000, "--hz", 100)
    obstacle = node.folder / "appendonlydir/appendonly.aof.2.base.rdb"
    obstacle.mkdir()
    node.call("SET", "a", "x" * 2000)
    wait_for_value("err", lambda: persistence(node)["aof_last_bgrewrite_status"])
    obstacle.rmdir()
    return node


@pytest.mark.apus_only
def test_a_failure_pauses_only_automatic_rewrites(failed):
    time.sleep(0.3)  # Without a pause, the next rewrite would start after 10 ms.
    assert persistence(failed)["aof_rewrites_consecutive_failures"] == 1

    failed.call("BGREWRITEAOF")
    wait_for_rewrite(failed)
    assert persistence(failed)["aof_rewrites_consecutive_failures"] == 0


@pytest.mark.apus_only
def test_a_successful_rewrite_ends_the_pause(failed):
    failed.call("BGREWRITEAOF")
    wait_for_rewrite(failed)
    count = persistence(failed)["aof_rewrites"]

    failed.call("SET", "a", "x" * 20_000)
    wait_for(lambda: persistence(failed)["aof_rewrites"] > count, what="the growth causes a rewrite")


def test_old_parts_stay_while_aof_disable_auto_gc_is_on(start):
    node = start("apus", *ALWAYS, "--aof-disable-auto-gc", "yes")
    folder = node.folder / "appendonlydir"
    node.call("INCR", "counter")
    node.call("BGREWRITEAOF")
    wait_for_rewrite(node)
    node.restart()

    def old_files_and_entries():
        return len(list(folder.glob("appendonly.aof.1.*"))), (folder / "appendonly.aof.manifest").read_text().count("type h")

    assert old_files_and_entries() == (2, 2)
    assert node.call("GET", "counter") == b"1"
    node.call("CONFIG", "SET", "aof-disable-auto-gc", "no")
    wait_for_value((0, 0), old_files_and_entries)


@pytest.mark.apus_only
def test_bgsave_schedule_saves_after_the_running_rewrite(start):
    node = start("apus", *ALWAYS, "--rdb-key-save-delay", 60_000_000)
    node.call("SET", "a", 1)
    node.call("BGREWRITEAOF")

    assert node.call("BGSAVE").startswith("ERR Another child process is active")
    assert node.call("BGSAVE", "SCHEDULE") == "Background saving scheduled"
    node.call("SET", "a", "written later")
    node.call("CONFIG", "SET", "rdb-key-save-delay", 0)

    wait_for_value(1, lambda: persistence(node)["rdb_saves"])
    assert b"written later" in (node.folder / "dump.rdb").read_bytes()
    assert node.call("BGSAVE", "SCHEDULE") == "Background saving started"


def test_the_parts_have_the_configured_names(start):
    node = start("apus", "--appendonly", "yes", "--appenddirname", "changes", "--appendfilename", "log")
    node.call("SET", "key", "value")

    assert node.restart().call("GET", "key") == b"value"
    assert {path.name for path in (node.folder / "changes").iterdir()} == {"log.1.base.rdb", "log.1.incr.aof", "log.manifest"}
