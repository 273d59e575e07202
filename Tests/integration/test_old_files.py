"""A shard whose only node restarts with a part of its data reports that, and `recover` brings the rest back."""

import os
import shutil

import pytest

import tool
from advice import Shop, covers
from archives import apus
from fleets import Fleet
from wire import Null, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
KEYS = ["{b}same", "{b}changed", "{b}deleted", "{b}added", "{b}later"]


def increment(node):
    (path,) = node.folder.glob("appendonlydir/*.incr.aof")
    return path


def wait_for_note(node):
    """Waits until the node has noted that its whole append-only file is synced, and returns the size."""
    note = node.folder / "appendonlydir.synced"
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
    size, note = wait_for_note(node), node.folder / "appendonlydir.synced"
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
