"""A node says whose data it holds, and its files carry that position."""

import shutil
import signal

import pytest

from archives import Archive
from gateways import fields
from standbys import form
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

FILES = {
    "rdb": ("--appendonly", "no"),
    "aof": ("--appendonly", "yes", "--appendfsync", "always"),
    "commands": ("--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", "no"),
}


def position(node):
    seen = fields(node.call("INFO", "replication"))
    return seen["data_shard"], seen["data_timeline"], int(seen["data_offset"])


def shard_of(node):
    return node.call("CLUSTER", "MYSHARDID").decode()


def replicate(replica, primary):
    assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    wait_for_value(shard_of(primary), lambda: position(replica)[0], 30)
    replica.wait_for_link()


def crash(node, files):
    """Ends a node whose files have its data."""
    if files == "rdb":
        node.call("SAVE")
    else:
        wait_for(lambda: fields(node.call("INFO", "persistence"))["aof_rewrite_in_progress"] == "0")
        node.call("BGREWRITEAOF")
        node.wait_for_rewrite()
    node.kill()


@pytest.mark.parametrize("files", FILES)
def test_a_replica_keeps_its_shard_until_it_has_copied_another_one(start, files):
    first, second, replica = form(start, 2, *FILES[files], "--repl-diskless-sync-delay", 0, spares=1)
    wait_for_value((shard_of(first), ""), lambda: position(first)[:2])
    assert position(replica) == ("", "", 0)
    replicate(replica, first)
    assert first.wire().pipeline([("SET", "{b}", 1), ("WAIT", 1, 10_000)]) == ["OK", 1]

    second.call("CONFIG", "SET", "repl-diskless-sync-delay", 600)
    assert replica.call("CLUSTER", "REPLICATE", second.id) == "OK"
    assert shard_of(replica) == shard_of(second) and position(replica)[0] == shard_of(first)
    crash(replica, files)
    replica.start()
    assert position(replica)[0] == shard_of(first) and position(replica)[2] > 0

    second.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    wait_for_value(shard_of(second), lambda: position(replica)[0], 30)
    assert replica.call("CLUSTER", "RESET") == "OK"
    wait_for_value("", lambda: position(replica)[0])


@pytest.mark.parametrize("files", FILES)
def test_the_files_keep_the_timeline_and_a_node_without_them_has_no_shard(start, tmp_path, files):
    archive = Archive(tmp_path)
    primary, replica = form(start, 1, *archive.options, *FILES[files], "--repl-diskless-sync-delay", 0, spares=1)
    replicate(replica, primary)
    assert primary.wire().pipeline([("SET", "key", 1), ("WAIT", 1, 10_000)]) == ["OK", 1]
    shard, timeline, offset = position(replica)
    assert (shard, timeline) == position(primary)[:2] and len(timeline) == 16
    crash(primary, files)
    crash(replica, files)

    replica.start()
    assert position(replica)[:2] == (shard, timeline) and position(replica)[2] >= offset

    replica.stop(signal.SIGKILL)
    shutil.rmtree(replica.folder / "appendonlydir", ignore_errors=True)
    (replica.folder / "dump.rdb").unlink(missing_ok=True)
    replica.start()
    assert shard_of(replica) == shard and position(replica)[:2] == ("", "")


def test_the_append_only_file_gets_the_position_without_a_rewrite(start, tmp_path):
    primary, replica = form(start, 1, *Archive(tmp_path).options, *FILES["aof"], spares=1)
    replicate(replica, primary)
    replica.wait_for_rewrite()
    former = position(primary)[1]
    primary.restart()
    wait_for_value("OK", lambda: primary.call("SET", "key", 1), 30)
    replica.wait_for_link()
    assert primary.wire().pipeline([("SET", "key", 2), ("WAITAOF", 1, 1, 20_000)]) == ["OK", [1, 1]]
    expected = position(primary)[:2]
    assert expected[1] not in ("", former)

    for node in primary, replica:
        node.kill()
    replica.start()

    assert position(replica)[:2] == expected
