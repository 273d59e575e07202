"""A second primary, or one without an archive, changes no time that could be restored."""

import os
import shutil
import time
from pathlib import Path

import pytest

import tool
from archives import Archive, moment, status
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
OPTIONS = ("--repl-diskless-sync-delay", 0, "--enable-protected-configs", "yes")


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.fixture
def primary(start, archive):
    node = start("apus", *archive.options, *OPTIONS)
    node.call("SET", "n", "real")
    archive.catch_up()
    return node


@pytest.fixture
def value(start, archive):
    return lambda at="latest": archive.restore(start("apus"), at).call("GET", "n")


def follow(replica, primary):
    replica.call("REPLICAOF", *primary.address)
    replica.wait_for_link()
    with primary.wire() as wire:
        assert wire.pipeline([("INCR", "other"), ("WAIT", 1, 0)])[1] == 1
    return replica


def refused(node):
    """Returns a moment at which the node is refused."""
    wait_for(lambda: "of its own" in status(node).get("archive_error", ""), 30)
    return moment()


@pytest.mark.parametrize("way", ["detach", "restart", "both"])
def test_a_replica_that_was_a_primary_for_a_while_leaves_no_trace(start, archive, primary, value, way):
    replica = follow(start("apus", *archive.options, "--appendonly", "yes"), primary)
    wait_for_value(0, lambda: replica.client().info()["aof_rewrite_in_progress"])
    if way != "restart":
        replica.call("REPLICAOF", "NO", "ONE")
    if way != "detach":
        replica.restart()
    replica.call("SET", "n", "clone")
    meanwhile = refused(replica)

    follow(replica, primary)
    wait_for_value("ok", lambda: status(replica)["archive_status"])
    archive.catch_up()

    assert (value(meanwhile), value(), len(archive.windows())) == (b"real", b"real", 1)


def test_a_replaced_primary_that_returns_is_refused(start, archive, primary, value):
    replica = follow(start("apus", *archive.options), primary)
    primary.kill()
    replica.call("REPLICAOF", "NO", "ONE")
    archive.catch_up()

    refused(primary.start())

    assert value() == b"real"


def test_an_adopted_node_does_not_replace_the_past(start, archive, primary, value):
    other = start("apus", *archive.options)
    other.call("SET", "n", "other")
    meanwhile = refused(other)
    primary.save()
    primary.restart()
    later = moment()
    archive.catch_up()

    primary.stop()
    (other.folder / "archive-spool/adopt").touch()
    archive.catch_up()

    assert (value(meanwhile), value(later), value()) == (b"real", b"real", b"other")


def test_writes_of_a_successor_without_an_archive_get_no_earlier_time(start, archive, primary, value):
    successor = follow(start("apus", *OPTIONS), primary)
    successor.call("REPLICAOF", "NO", "ONE")
    follow(primary, successor)

    successor.call("SET", "n", "future")
    wait_for_value(b"future", lambda: primary.call("GET", "n"))
    primary.stop()

    assert value() == b"real"


def test_a_crash_does_not_hide_the_gap_of_a_full_spool(archive, primary):
    primary.options += ["--archive-spool-size", "256kb"]
    primary.restart()
    archive.catch_up()
    primary.save()
    away = archive.path.rename(archive.folder / "away")
    for _ in range(20):
        primary.call("SET", "large", os.urandom(50_000))
    wait_for_value("1", lambda: status(primary)["archive_gaps"])
    time.sleep(0.2)
    lost = moment()

    primary.kill()
    primary.start()
    wait_for_value("err", lambda: status(primary)["archive_status"])
    away.rename(archive.path)
    archive.catch_up()

    assert not any(begin <= lost <= end for begin, end in archive.windows())


def test_the_archive_goes_on_after_its_spool_was_removed(archive, primary, value):
    primary.pause()
    shutil.rmtree(primary.folder / "archive-spool")
    primary.resume()

    primary.call("SET", "n", "later")
    archive.catch_up()

    assert value() == b"later"


def test_a_server_returns_to_its_former_archive(archive, primary, value, tmp_path):
    (tmp_path / "other").mkdir()
    for each in (Archive(tmp_path / "other"), archive):
        primary.call("CONFIG", "SET", "archive-url", each.url)
        primary.call("APPEND", "n", "!")
        each.catch_up()

    assert value() == b"real!!"


def test_a_copy_of_the_archive_gets_what_it_has_missed(archive, primary, start, tmp_path):
    copy = Archive(tmp_path / "copy")
    primary.pause()
    shutil.copytree(archive.path, copy.path)
    primary.resume()
    primary.call("SET", "n", "missed")
    archive.catch_up()

    primary.call("CONFIG", "SET", "archive-url", copy.url)
    copy.catch_up()

    assert copy.restore(start("apus")).call("GET", "n") == b"missed"


def test_a_search_goes_on_beside_a_damaged_object(archive, primary):
    primary.restart()
    primary.call("FLUSHALL")
    archive.catch_up()
    archive.objects("log")[0].write_bytes(b"x")

    result = archive.run("find", "FLUSHALL")

    assert "FLUSHALL" in result.stdout and "Warning" in result.stdout + result.stderr


def test_half_of_a_compaction_rule_is_named(archive, primary):
    for line in ("TS.CREATE {a}s", "TS.CREATE {a}d", "TS.CREATERULE {a}s {a}d AGGREGATION sum 10"):
        primary.call(*line.split())
    archive.catch_up()

    assert "Copy both" in tool.run("restore", archive.extract(), "--node", primary, "--match", "*s", "--yes").stdout


@pytest.mark.parametrize("remedy", ["mount", "consent"])
def test_a_promoted_replica_says_that_its_archive_is_not_that_of_its_primary(start, archive, primary, value, remedy):
    mount = archive.folder / "mount"
    # A node that starts as a primary leaves an archive of its own in the wrong folder.
    role = ("--replicaof", *primary.address) if remedy == "mount" else ()
    replica = follow(start("apus", *archive.options, *OPTIONS, "--archive-url", f"file://{mount}", *role), primary)
    primary.kill()
    replica.call("REPLICAOF", "NO", "ONE")
    replica.call("SET", "n", "promoted")

    def is_refused():
        seen = status(replica)
        return seen["archive_status"] == "err" and "not the archive into which the former" in seen["archive_error"]

    wait_for(is_refused, 30)
    replica.call("SAVE")
    del replica.options[len(replica.options) - len(role) :]
    replica.restart()
    wait_for(is_refused, 30)

    if remedy == "mount":
        mount.symlink_to(archive.path)
    else:
        Path(status(replica)["archive_error"].split("create the file ")[1].rstrip(".")).touch()
    wait_for_value("ok", lambda: status(replica)["archive_status"], 60)
    assert value() == (b"promoted" if remedy == "mount" else b"real")
