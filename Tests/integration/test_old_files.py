"""A shard whose only node restarts with a part of its data reports that, and `recover` brings the rest back."""

import os
import shutil
import subprocess
import time

import pytest

import tool
from advice import Shop, covers
from archives import Archive, apus
from fleets import Fleet
from nodes import APUS, preloading
from standbys import form
from wire import Null, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
KEYS = ["{b}same", "{b}changed", "{b}deleted", "{b}added", "{b}later"]


def increment(node):
    (path,) = node.folder.glob("appendonlydir/*.incr.aof")
    return path


def wait_for_note(node):
    """Waits until the node has noted that its whole append-only file is synced, and returns the size."""
    note = node.folder / "appendonlydir.appendonly.aof.synced"
    wait_for(lambda: note.exists() and note.read_text().split()[1:] == [str(increment(node).stat().st_size)], 30)
    return increment(node).stat().st_size


def put_back(copy, folder):
    shutil.rmtree(folder)
    shutil.copytree(copy, folder)


@covers("data-set-aside")
@pytest.mark.parametrize("loss", ["emptied", "cut", "old log", "old dir", "old dir before a restart"])
def test_the_archive_gives_a_shard_with_old_files_its_keys_back(start, tmp_path, loss):
    shop, copy = Shop(start, tmp_path, 0), tmp_path / "copy"
    (node,) = shop.shard("{b}")
    wait_for_value("OK", lambda: shop.gateway("MSET", *(word for key in KEYS[:3] for word in (key, "old"))), 30)
    shop.archive.catch_up()
    size = wait_for_note(node)
    node.pause()
    shutil.copytree(node.folder, copy)
    node.resume()
    if loss == "old dir before a restart":
        node.restart()
    wait_for_value("OK", lambda: shop.gateway("MSET", "{b}changed", "new", "{b}added", "new"), 30)
    assert shop.gateway("DEL", "{b}deleted") == 1
    shop.archive.catch_up()
    wait_for_note(node)
    node.kill()
    if loss.startswith("old"):
        part = "appendonlydir" if loss == "old log" else ""
        put_back(copy / part, node.folder / part)
    else:
        os.truncate(increment(node), size + 10 if loss == "cut" else 0)
    node.start()
    wait_for_value("OK", lambda: shop.gateway("SET", "{b}later", "later"), 30)

    shop.remedy("lost-data")
    shop.run("recover", "--yes")

    wanted = [b"old", b"new", Null("null bulk"), b"new", b"later"]
    assert shop.gateway("MGET", *KEYS) == wanted
    shop.archive.catch_up()
    assert shop.archive.restore(start("apus")).call("MGET", *KEYS) == wanted
    shop.remedy("data-set-aside", "delete the folder")
    shutil.rmtree(*node.folder.glob("set-aside-*"))
    shop.lacks("data-set-aside", "lost-data")


def test_a_crash_that_loses_only_unsynced_changes_is_no_loss(start, tmp_path):
    shop = Shop(start, tmp_path, 0)
    (node,) = shop.shard("{b}")
    shop.store("old")
    size, note = wait_for_note(node), node.folder / "appendonlydir.appendonly.aof.synced"
    text = note.read_text()
    shop.store("new")
    node.kill()
    os.truncate(increment(node), size + 10)
    note.write_text(text)

    for _ in range(2):
        node.start()
        wait_for_value(b"old", lambda: shop.gateway("GET", "{b}"), 30)
        assert "Nothing needs to change" in shop.run("recover").stdout
        node.kill()
    assert not list(node.folder.glob("set-aside-*"))


@pytest.mark.parametrize("loss", ["cut", "old snapshot", "edited"])
def test_without_an_archive_a_shard_keeps_its_old_files_and_reports_the_loss(start, loss):
    options = ("--cluster-autopilot-replicas", 0, "--appendonly", "yes", "--appendfsync", "always")
    fleet = Fleet(start, 1, *options, seed_count=1)
    fleet.add(1)
    fleet.wait_for_shape(1)
    (node,) = fleet.nodes
    assert node.call("SET", "k", "old") == "OK"
    size = wait_for_note(node)
    node.save()
    os.utime(node.folder / "dump.rdb", (1, 1))
    assert node.call("SET", "k", "new") == "OK"
    wait_for_note(node)
    node.kill()
    shutil.rmtree(node.folder / "appendonlydir") if loss == "old snapshot" else os.truncate(increment(node), size)
    if loss == "edited":
        apus("check", "aof", "--accept-edits", node.folder / "appendonlydir/appendonly.aof.manifest")

    node.start()

    wait_for_value(b"old", lambda: node.call("GET", "k"), 30)
    if loss == "edited":
        assert "Nothing needs to change" in tool.run("recover", "--node", node).stdout
        return
    wait_for(lambda: "lost-data" in node.info()["cluster_findings"], 30)
    tool.run("recover", "--node", node, "--without-data", "--yes")
    assert node.call("GET", "k") == b"old"
    wait_for(lambda: "lost-data" not in node.info()["cluster_findings"], 30)


@pytest.mark.parametrize("failed_starts", [0, 2])
def test_a_repair_that_cuts_synced_changes_is_a_loss(start, failed_starts):
    options = ("--cluster-autopilot-replicas", 0, "--appendonly", "yes", "--appendfsync", "always")
    fleet = Fleet(start, 1, *options, seed_count=1)
    fleet.add(1)
    fleet.wait_for_shape(1)
    (node,) = fleet.nodes
    for value in ("old", "INTACT", "new"):
        assert node.call("SET", "k", value) == "OK"
    wait_for_note(node)
    node.kill()
    increment(node).write_bytes(increment(node).read_bytes().replace(b"INTACT", b"BROKEN"))
    for _ in range(failed_starts):
        node.launch()
        assert node.wait() == 1
    manifest = node.folder / "appendonlydir/appendonly.aof.manifest"
    subprocess.run([APUS[0], "check", "aof", "--fix", manifest], input=b"y\n", check=True)

    node.start()

    wait_for_value(b"old", lambda: node.call("GET", "k"), 30)
    wait_for(lambda: "lost-data" in node.info()["cluster_findings"], 30)


@pytest.mark.parametrize("is_on", ["yes", "no"])
def test_a_server_keeps_an_append_only_file_without_its_manifest(start, is_on):
    node = start("apus", "--appendonly", "yes", "--appendfsync", "always")
    assert node.call("SET", "k", "v") == "OK"
    node.kill()
    folder = node.folder / "appendonlydir"
    manifest = folder / "appendonly.aof.manifest"
    text = manifest.read_text()
    manifest.unlink()
    (folder / "other.aof.1.incr.aof").write_text("of another server")
    node.options += ["--appendonly", is_on]

    node.start()

    (kept,) = node.folder.glob("set-aside-*")
    assert node.call("DBSIZE") == 0 and f"moved the parts to {kept}" in node.log()
    assert (folder / "other.aof.1.incr.aof").exists()
    (kept / "appendonlydir" / manifest.name).write_text(text)
    assert start("apus", "--dir", kept, "--appendonly", "yes").call("GET", "k") == b"v"


#: While the file FULL exists, the disk has no block for an empty file.
FULL_DISK = """
#define _GNU_SOURCE
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int file, const void *bytes, size_t count) {
    struct stat facts;
    if (!fstat(file, &facts) && S_ISREG(facts.st_mode) && !facts.st_size && !access("FULL", F_OK)) {
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_write, file, bytes, count);
}
"""


def test_a_rewrite_on_a_full_disk_is_no_loss(start, tmp_path):
    full = tmp_path / "full"
    (node,) = form(start, 1, *Archive(tmp_path).options, "--appendonly", "yes")
    node.restart(env=preloading(FULL_DISK.replace("FULL", str(full)), tmp_path))
    wait_for_value("OK", lambda: node.call("SET", "a", 1), 30)
    wait_for_note(node)
    node.call("SET", "b", 1)
    full.touch()
    node.call("BGREWRITEAOF")
    time.sleep(2.5)  # The node syncs its file once a second.
    node.kill()

    node.start()
    wait_for_value(b"1", lambda: node.call("GET", "a"), 30)
    assert not list(node.folder.glob("set-aside-*"))


def test_nodes_that_share_a_folder_have_notes_of_their_own(start, tmp_path):
    def start_in_folder(kind, *options, **keywords):
        name = f"node{len(nodes)}"
        own = ("--appendfilename", f"{name}.aof", "--cluster-config-file", f"{name}.conf", "--archive-spool-dir", name)
        nodes.append(start(kind, *options, *own, "--dir", tmp_path, **keywords))
        return nodes[-1]

    nodes = []
    small, large = form(start_in_folder, 2, *Archive(tmp_path).options, "--appendonly", "yes")
    assert small.call("SET", "{b}", 1) == large.call("SET", "{a}", "x" * 100_000) == "OK"
    for node in nodes:
        node.stop()

    assert [node.start().call("DBSIZE") for node in nodes] == [1, 1]
    small.stop()
    os.truncate(next(tmp_path.glob("appendonlydir/node0.*.incr.aof")), 0)
    assert small.start().call("DBSIZE") == 0 and large.restart().call("DBSIZE") == 1
