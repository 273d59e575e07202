"""Lets the server in APUS_SERVER write one file of each format: write_fixtures.py NAME

The files go to Tests/fixtures/NAME, and are never written again. Run this with a version that changes a format.
A name such as placement-2 gives only the files with a rule for single-shard databases.
"""

import json
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

import nodes
import stored
import tool
import wire
from fleets import SECRET, Fleet

CONFIGURATION = """# A comment that stays.
maxmemory 100mb
rename-command FLUSHDB ""
"""


def send(node: Any, commands: list[stored.Command]) -> None:
    with node.wire() as connection:
        for command in commands:
            reply = connection.call(*command)
            assert not isinstance(reply, wire.Error), (command, reply)


def write_contents(target: Path, scratch: Path) -> None:
    peer = nodes.Node("valkey", scratch / "peer").start()
    try:
        send(peer, stored.BEFORE_REWRITE + stored.EXPIRING_FIELDS + stored.AFTER_REWRITE)
        (target / "contents.json").write_text(json.dumps(stored.contents(peer), indent=1) + "\n")
    finally:
        peer.kill()


def write_dumps(target: Path, scratch: Path) -> None:
    for version in 10, 11, 80:
        node = nodes.Node("apus", scratch / f"rdb{version}", "--rdb-min-version", min(version, 11)).start()
        try:
            fields = stored.EXPIRING_FIELDS if version == 80 else []
            send(node, [*stored.BEFORE_REWRITE, *fields, *stored.AFTER_REWRITE, ("SAVE",)])
            shutil.copy(node.folder / "dump.rdb", target / f"version-{version}.rdb")
            payloads = {key.hex(): node.call("DUMP", key).hex() for key in sorted(node.call("KEYS", "*"))}
            (target / "payloads.json").write_text(json.dumps(payloads, indent=1) + "\n")
        finally:
            node.kill()


def write_append_only_files(target: Path, scratch: Path) -> None:
    for name, preamble in ("aof-with-rdb-base", "yes"), ("aof-with-command-base", "no"):
        options = ["--appendonly", "yes", "--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled", "yes"]
        node = nodes.Node("apus", scratch / name, *options).start()
        try:
            send(node, [*stored.BEFORE_REWRITE, *stored.EXPIRING_FIELDS, ("BGREWRITEAOF",)])
            wire.wait_for(lambda node=node: b"aof_rewrite_in_progress:0" in node.call("INFO"), what="the rewrite ends")
            send(node, stored.AFTER_REWRITE)
            node.stop()
            shutil.copytree(node.folder / "appendonlydir", target / name)
        finally:
            node.kill()


def write_settings(target: Path, scratch: Path) -> None:
    node = nodes.Node("apus", scratch / "settings", "--aclfile", "users.acl")
    node.folder.mkdir()
    (node.folder / "users.acl").write_text("")
    (node.folder / "apus.conf").write_text(CONFIGURATION)
    node.options.insert(0, "apus.conf")
    node.start()
    try:
        user = ("ACL", "SETUSER", "reader", "on", ">secret", "%R~cache:*", "&news", "+@read", "(+set ~own:*)")
        settings = ("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", "notify-keyspace-events", "Ex")
        send(node, [user, ("ACL", "SAVE"), settings, ("CONFIG", "REWRITE")])
    finally:
        node.kill()
    shutil.copy(node.folder / "users.acl", target)
    lines = (node.folder / "apus.conf").read_text().splitlines(keepends=True)
    (target / "apus.conf").write_text("".join(line for line in lines if not line.startswith("dir ")))


def write_nodes_file(target: Path, scratch: Path) -> None:
    options = ["--cluster-announce-hostname", "node.example", "--availability-zone", "north"]
    members = [nodes.ClusterNode("apus", scratch / f"member{index}", *options).start() for index in range(3)]
    first, second, replica = members
    try:
        nodes.join([first, second])
        first.meet(replica)
        nodes.wait_for_cluster(members)
        send(replica, [("CLUSTER", "REPLICATE", second.id)])
        wire.wait_for(lambda: "slave" in first.flags(replica.id), what="the replica is known")
        send(first, [("CLUSTER", "SETSLOT", 7, "MIGRATING", second.id), ("CLUSTER", "SAVECONFIG")])
        shutil.copy(first.folder / "nodes.conf", target)
    finally:
        for member in members:
            member.kill()


def write_arrays_and_vectors(target: Path, scratch: Path) -> None:
    """Writes an RDB file, and an append-only file that has half of the commands in its base."""
    node = nodes.Node("apus", scratch / "arrays", "--appendonly", "yes", "--aof-use-rdb-preamble", "no").start()
    half = len(stored.ARRAYS_AND_VECTORS) // 2
    try:
        send(node, [*stored.ARRAYS_AND_VECTORS[:half], ("BGREWRITEAOF",)])
        wire.wait_for(lambda: b"aof_rewrite_in_progress:0" in node.call("INFO"), what="the rewrite ends")
        send(node, [*stored.ARRAYS_AND_VECTORS[half:], ("SAVE",)])
        node.stop()
        shutil.copytree(node.folder / "appendonlydir", target / "arrays-and-vectors/appendonlydir")
        shutil.copy(node.folder / "dump.rdb", target / "arrays-and-vectors")
    finally:
        node.kill()


def write_autopilot_files(target: Path, scratch: Path) -> None:
    """Writes the files of a member of two shards with voting replicas and a paused autopilot, and their backup."""

    def start(kind: str, *options: object, cluster: bool, **keywords: Any) -> Any:
        return nodes.ClusterNode(kind, scratch / f"pilot{len(fleet.nodes)}", *options, **keywords).start()

    fleet = Fleet(start, 4, "--cluster-voters", "all")
    try:
        fleet.add(4)
        fleet.wait_for_shape(2, 2)
        primary = next(filter(tool.is_primary, fleet.nodes))
        wire.wait_for(lambda: primary.info()["cluster_voters_count"] == "4", 30, what="all nodes vote")
        send(primary, [("CLUSTER", "EVERYWHERE", *words) for words in stored.SHARED])
        for words in stored.ARRAYS_AND_VECTORS:
            stored.call_owner(fleet.nodes, *words)
        tool.fill(primary, 100)
        tool.run("backup", target / "backup", "--node", primary)
        send(primary, [("CLUSTER", "AUTOPILOT", "PAUSE"), ("CLUSTER", "SAVECONFIG")])
        (target / "member").mkdir()
        for name in "nodes.conf", "nodes.conf.shared":
            shutil.copyfile(primary.folder / name, target / "member" / name)
    finally:
        for member in fleet.nodes:
            member.kill()


def write_placement(target: Path, scratch: Path) -> None:
    """Writes the files of `stored.PLACEMENT_FILES`."""
    options = [*SECRET, "--cluster-databases", 16, "--appendonly", "yes", "--aof-use-rdb-preamble", "no"]
    node = nodes.ClusterNode("apus", scratch / "placement", *options, "--appendfsync", "always").start()
    try:
        node.add_slots(0, nodes.SLOTS - 1)
        nodes.wait_for_cluster([node])
        send(node, [("CONFIG", "SET", "single-shard-databases", "8-9")])
        for database in stored.PLACED_SLOTS:
            send(node, [("SELECT", database), ("SET", "foo", database)])
        shutil.copytree(node.folder / "appendonlydir", target / "aof-with-change/appendonlydir")
        send(node, [("SAVE",), ("BGREWRITEAOF",)])
        wire.wait_for(lambda: b"aof_rewrite_in_progress:0" in node.call("INFO"), what="the rewrite ends")
        node.stop()
        shutil.copytree(node.folder / "appendonlydir", target / "aof-with-command-base/appendonlydir")
        (target / "rdb").mkdir()
        shutil.copy(node.folder / "dump.rdb", target / "rdb")
    finally:
        node.kill()


WRITERS = [
    write_contents,
    write_dumps,
    write_append_only_files,
    write_settings,
    write_nodes_file,
    write_arrays_and_vectors,
    write_autopilot_files,
]

if __name__ == "__main__":
    folder = stored.FIXTURES / sys.argv[1]
    folder.mkdir()
    with tempfile.TemporaryDirectory() as temporary:
        for write in [write_placement] if folder.name.startswith("placement-") else WRITERS:
            write(folder, Path(temporary))
