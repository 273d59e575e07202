"""No clock, former writer or lost object changes the past of an archive, and its status describes all shards."""

import json
import re
import shutil
import time

import pytest

import tool
from archives import Archive, moment, status
from nodes import preloading
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

#: The wall clock is ahead by as many seconds as the file has bytes, less 100.
CLOCK = r"""
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t id, struct timespec *time) {
    struct stat file;
    int result = syscall(SYS_clock_gettime, id, time);
    int is_wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
    if (is_wall && stat("PATH", &file) == 0) time->tv_sec += file.st_size - 100;
    return result;
}
"""


class WrongClock:
    def __init__(self, folder):
        self.path = folder / "error"
        self.environment = preloading(CLOCK.replace("PATH", str(self.path)), folder)

    def set(self, seconds):
        with (new := self.path.with_suffix(".new")).open("wb") as file:
            file.truncate(seconds + 100)
        new.rename(self.path)
        time.sleep(0.3)


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.fixture
def value(start, archive):
    target = start("apus")
    return lambda at="latest": archive.restore(target, at).call("GET", "n")


def wait_for_status(wanted, *nodes):
    wait_for_value({wanted}, lambda: {status(node)["archive_status"] for node in nodes}, 60)


def candidates(archive, at):
    return re.findall(r"--to (log:\d+)", archive.run("verify", "--to", f"{at:.3f}", code=1).stderr)


def test_each_moment_has_a_name_after_a_clock_was_ahead(start, archive, value, tmp_path):
    clock = WrongClock(tmp_path)
    node = start("apus", *archive.options, start=False).start(env=clock.environment)
    archive.catch_up()
    moments = []
    for error in (3600, 0):
        clock.set(error)
        moments.append(node.call("INCR", "n") and moment())
    node.call("INCR", "n")
    node.stop()

    assert [value(each) for each in (moments[0] + 3600, *candidates(archive, moments[0]), moments[1])] == [
        b"1",
        b"1",
        b"2",
    ]
    assert "step back" in archive.run("list").stdout and archive.run("verify")


def test_a_time_that_occurs_twice_is_not_guessed(start, archive, value, tmp_path):
    clock = WrongClock(tmp_path)
    node = start("apus", *archive.options, start=False).start(env=clock.environment)
    archive.catch_up()
    twice = node.call("SET", "n", "first") and moment()
    clock.set(-3)
    node.call("SET", "n", "second")
    time.sleep(3)
    node.stop()

    assert [value(each) for each in candidates(archive, twice)] == [b"first", b"second"]
    assert value(json.loads(archive.run("find", "--key", "n", "--json").stdout)[1]["beforeName"]) == b"first"


def test_a_restart_with_a_wrong_clock_prunes_nothing(start, archive, value, tmp_path):
    clock = WrongClock(tmp_path)
    node = start("apus", *archive.options, "--archive-retention", 30, start=False).start(env=clock.environment)
    wait_for_status("ok", node)
    kept = node.call("SET", "n", "kept") and moment()
    node.restart()
    wait_for_status("ok", node)
    surveyed = (archive.path / "inventory").read_bytes()
    node.stop()
    clock.set(30 * 86400)
    node.start(env=clock.environment)
    wait_for(lambda: (archive.path / "inventory").read_bytes() != surveyed, 30)
    wait_for_status("ok", node)

    assert value(kept) == b"kept" and "restarted without its data" in archive.run("list").stdout


@pytest.mark.parametrize("way", ["frozen", "restarted", "running"])
def test_an_idle_former_primary_does_not_outrank_its_successor(start, archive, value, way):
    old = start("apus", *archive.options, "--repl-diskless-sync-delay", 0, "--repl-ping-replica-period", 1)
    new = start("apus", *archive.options, "--replicaof", *old.address)
    old.call("SET", "n", "old")
    wait_for_status("ok", old, new)
    if way == "restarted":
        # A kill loses the log that is not in the spool yet. The replica spools only what follows its full copy.
        archive.catch_up()
    if way != "running":
        old.pause()
    new.call("REPLICAOF", "NO", "ONE")
    meanwhile = new.call("SET", "n", "new") and moment()
    if way == "restarted":
        old.kill()
        old.start()
    time.sleep(3)
    old.resume()
    time.sleep(0.5)
    old.call("REPLICAOF", *new.address)
    time.sleep(0.2)
    archive.catch_up()

    assert (value(meanwhile), value(), len(archive.windows())) == (b"new", b"new", 1)


def test_an_idle_outdated_primary_does_not_use_a_restart_of_the_writer(start, archive, value):
    old = start("apus", *archive.options, "--repl-diskless-sync-delay", 0)
    new = start("apus", *archive.options, "--replicaof", *old.address)
    wait_for_status("ok", old, new)
    old.kill()
    new.call("REPLICAOF", "NO", "ONE")
    new.call("SET", "n", "new")
    archive.catch_up()
    wait_for_status("err", old.start())

    new.stop()
    time.sleep(4)

    assert value() == b"new"


def test_a_moved_server_uploads_its_spool_after_the_consent(start, archive, value):
    node = start("apus", *archive.options, "--appendonly", "yes")
    archive.catch_up()
    away = archive.path.rename(archive.folder / "away")
    spooled = node.call("SET", "n", "spooled") and moment()
    node.stop()
    away.rename(archive.path)
    moved = start("apus", *archive.options, "--appendonly", "yes", start=False)
    shutil.copytree(node.folder, moved.folder, dirs_exist_ok=True)
    wait_for_status("err", moved.start())

    (moved.folder / "archive-spool/adopt").touch()
    archive.catch_up()

    assert value(spooled) == b"spooled"


def test_a_cluster_adopts_an_archive_whose_clock_was_ahead(start, archive, value, tmp_path):
    [old] = tool.form(start, 1, *archive.options)
    old.call("SET", "n", "old")
    old.call("CLUSTER", "CLOCK", int(1000 * (time.time() + 3600)))
    archive.catch_up()
    [new] = tool.form(start, 1, *archive.options)
    meanwhile = new.call("SET", "n", "new") and moment()
    archive.catch_up()

    (new.folder / "archive-spool/adopt").touch()

    wait_for_status("ok", new)
    wait_for(lambda: "belongs to another" in status(old).get("archive_error", ""), 40)
    assert (value(meanwhile), value()) == (b"old", b"new")


def test_a_cluster_returns_to_an_archive_that_has_lost_its_first_object(start, archive, value, tmp_path):
    [node] = tool.form(start, 1, *archive.options, "--enable-protected-configs", "yes")
    archive.catch_up()
    other = Archive(tmp_path / "other")
    node.call("CONFIG", "SET", "archive-url", other.url)
    other.catch_up()
    (archive.path / "archive").unlink()
    assert archive.run("verify")

    node.call("CONFIG", "SET", "archive-url", archive.url)
    node.call("SET", "n", "back")
    archive.catch_up()

    assert value() == b"back" and (archive.path / "archive").exists()


def test_each_node_reports_a_primary_without_an_archive(start, archive, tmp_path):
    replica = start("apus", *Archive(tmp_path / "other").options, "--replicaof", *start("apus").address)
    nodes = tool.form(start, 3, *archive.options, "--enable-protected-configs", "yes")
    wait_for_status("ok", *nodes)

    nodes[0].call("CONFIG", "SET", "archive-url", "")

    wait_for_status("err", replica, *nodes[1:])
    assert all("archive-url" in status(node)["archive_error"] for node in (replica, *nodes[1:]))
