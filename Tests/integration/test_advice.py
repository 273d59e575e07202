"""On the set-up of `apus init`, the commands that a finding or an error prints make the problem go."""

import contextlib
import importlib
import os
import re
from pathlib import Path

import pytest

from advice import COVERED, Shop, covers, findings, paste
from gateways import Repeater, multi
from sickness import sick_disk, stalling, with_sick_disks
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

#: The secret of `apus init` rules an open bus out, so test_link_protection.py has that case.
WITHOUT_CASE = {"open-bus"}


@pytest.fixture(scope="module")
def shop(lasting, tmp_path_factory):
    return Shop(lasting, tmp_path_factory.mktemp("advice"), 1, "--enable-debug-command", "yes")


def test_each_kind_has_a_case_or_is_listed():
    source = (Path(__file__).parents[2] / "Sources/Cluster/Cluster/Views/FindingKind.swift").read_text()
    kinds = {raw or name for name, raw in re.findall(r'^    case (\w+)(?: = "(.+)")?$', source, re.MULTILINE)}
    for file in Path(__file__).parent.glob("test_*.py"):
        if "\n@covers(" in file.read_text():
            importlib.import_module(file.stem)
    assert kinds - COVERED == WITHOUT_CASE


@covers("paused", "different-setting", "different-user", "different-library", "too-few-replicas")
@pytest.mark.parametrize(
    ("kind", "cause"),
    [
        ("paused", ["CLIENT", "PAUSE", 60_000, "WRITE"]),
        ("different-setting", ["CONFIG", "SET", "list-max-listpack-size", 7]),
        ("different-user", ["ACL", "SETUSER", "app", "-get", "(~x +flushall)"]),
        ("different-user", ["ACL", "SETUSER", "new", "on", ">word", "+get"]),
        ("different-user", ["ACL", "SETROLE", "app", "+get", "(~x +set)"]),
        ("different-library", ["FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() end)"]),
        ("too-few-replicas", ["CONFIG", "SET", "min-replicas-to-write", 5]),
    ],
)
def test_a_change_of_one_node_is_mended(shop, kind, cause):
    text = (shop.folder / "apus.conf").read_text()
    shop.call(shop.shard("b")[0], *cause)

    shop.mend(kind, PASSWORD="word")

    shop.set("min-replicas-to-write", 0)
    assert shop.gateway("SET", "b", 1, user="app") == "OK" and shop.gateway("GET", "b", user="app") == b"1"
    assert (shop.folder / "apus.conf").read_text() == text


@covers("out-of-memory")
def test_memory_is_raised_on_all_nodes(shop):
    shop.gateway("SETRANGE", "large", 8 << 20, "x")
    shop.set("maxmemory", "8mb", "--yes")
    shop.mend("out-of-memory")
    shop.gateway("DEL", "large")
    shop.set("maxmemory", "1gb")


@covers("too-many-clients")
def test_a_crowded_node_gets_room(shop):
    with shop.wire(shop.nodes[-1]) as wire:
        shop.set("maxclients", 100)
        wire.call("CONFIG", "SET", "maxclients", 1)
        shop.mend("too-many-clients")


@covers("failing-disk", "failed-save")
@pytest.mark.parametrize(("kind", "rule"), [("failing-disk", "900 1"), ("failed-save", "")])
def test_a_repaired_disk_is_used_again(shop, kind, rule):
    node = shop.shard("b")[0]
    shop.set("save", rule)
    (node.folder / "dump.rdb").unlink(missing_ok=True)
    (node.folder / "dump.rdb").mkdir()
    shop.call(node, "BGSAVE", "SCHEDULE")
    shop.remedy(kind)
    (node.folder / "dump.rdb").rmdir()
    shop.mend(kind)


@covers("sick-disk", "stalling-process")
@pytest.mark.parametrize("kind", ["sick-disk", "stalling-process"])
def test_a_sick_primary_gives_its_role_away_at_a_command(start, tmp_path, kind):
    shop = Shop(with_sick_disks(start, tmp_path), tmp_path, 2, "--cluster-autopilot-replace-sick", "no")
    shop.wait_for_roll()
    primary, *replicas = shop.shard("b")

    with sick_disk(primary, "hang") if kind == "sick-disk" else stalling(primary, 0.4):
        paste(shop.remedy(kind, "fit replica", at=replicas[0]))
        wait_for(lambda: any(shop.call(node, "ROLE")[0] == b"master" for node in replicas), 30, 0.2)

    shop.lacks(kind)


@covers("slow-script")
def test_a_slow_script_is_killed(shop):
    shop.set("busy-reply-threshold", 10)
    with shop.wire(shop.nodes[-1]) as wire:
        wire.send(command("EVAL", "while true do end", 0))
        paste(shop.remedy("slow-script", at=shop.nodes[0]).split("` or ")[0] + "`")
        assert "killed" in str(wire.read())
    shop.lacks("slow-script")


@covers("no-electable-replica")
def test_a_barred_replica_may_be_elected_again(shop):
    shop.call(shop.shard("b")[1], "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    shop.mend("no-electable-replica")


@covers("stale-replica", "unlinked-replica")
def test_a_replica_with_a_wrong_password_serves_and_follows_again(shop):
    primary, replica = shop.shard("b")
    password = shop.call(replica, "CONFIG", "GET", "masterauth")[1].decode()
    shop.set("replica-serve-stale-data", "no")
    shop.call(replica, "CONFIG", "SET", "masterauth", "wrong")
    shop.call(primary, "CLIENT", "KILL", "TYPE", "replica")

    paste(shop.remedy("stale-replica", at=primary))
    shop.lacks("stale-replica")
    shop.remedy("unlinked-replica", "masterauth")
    shop.mend("different-setting", VALUE=password)
    shop.lacks("unlinked-replica")


@covers("open-slot", "stranded-keys")
@pytest.mark.parametrize("kind", ["open-slot", "stranded-keys"])
def test_the_keys_of_an_interrupted_move_are_joined(shop, kind):
    owner = shop.shard("b")[0]
    other = next(node for key in "ac" if (node := shop.shard(key)[0]) is not owner)
    with shop.wire(other) as wire:
        wire.pipeline(
            [("CLUSTER", "SETSLOT", 3300, "IMPORTING", shop.id(owner)), ("ASKING",), ("SET", "{b}" + kind, 1)]
        )
        if kind == "stranded-keys":
            wire.call("CLUSTER", "SETSLOT", 3300, "STABLE")
    shop.mend(kind, at=owner)
    assert shop.gateway("GET", "{b}" + kind) == b"1"


@covers("uncovered-slots")
def test_a_dropped_slot_returns_to_its_owner(shop):
    shop.gateway("SET", "a", 1)
    shop.call(shop.shard("a")[0], "CLUSTER", "DELSLOTS", 15495)
    shop.mend("uncovered-slots", at=shop.nodes[0])
    shop.lacks("disagreement")
    assert shop.gateway("GET", "a") == b"1"


@covers("comment-as-secret")
def test_a_file_of_the_secret_is_read_again(shop):
    file = shop.folder / "cluster-secret"
    secret = file.read_text()
    file.write_text("# The secret of the shop, which all of its nodes have.\n" + secret)
    shop.call(shop.nodes[0], "CONFIG", "SET", "cluster-secret-file", str(file))
    shop.remedy("comment-as-secret")
    file.write_text(secret)
    shop.mend("comment-as-secret")


@covers("unchecked")
def test_only_a_refusal_is_blamed_on_rights(shop):
    def remedies():
        found = findings(shop.nodes[0], "--user", "weak", "--pass", "hidden", name="check")
        return [finding["remedy"] for finding in found if finding["kind"] == "unchecked"]

    shop.run("call", "--", "ACL", "SETUSER", "weak", "on", ">hidden", "+@all", "-acl|list")
    assert remedies() == ["Use a user who may run ACL LIST."]
    shop.run("call", "ACL", "SETUSER", "weak", "+acl|list")
    assert remedies() == []


@covers("unfinished-recovery")
def test_an_interrupted_recovery_is_finished(shop):
    shop.set("cluster-recovery", "slots= partial= time=0 nodes=")
    shop.mend("unfinished-recovery")


@covers("failing-archive", "archive-gap")
def test_the_archive_goes_on_when_its_store_is_back(shop):
    store = Path(shop.archive.url.removeprefix("file://"))
    for node in shop.nodes:
        node.pause()
    moved = store.rename(store.with_name("moved"))
    store.touch()
    for node in shop.nodes:
        node.resume()
    shop.gateway("SET", "a", 2)
    shop.remedy("failing-archive", "Mend the cause")
    shop.set("archive-spool-size", "256kb")
    for _ in range(20):
        shop.gateway("SET", "a", os.urandom(50_000))
    shop.remedy("archive-gap")
    shop.set("archive-spool-size", "1gb")
    for node in shop.nodes:
        node.pause()
    store.unlink()
    moved.rename(store)
    for node in shop.nodes:
        node.resume()
    shop.lacks("failing-archive")
    shop.mend("archive-gap")


@covers("diverged-replica")
def test_a_diverged_replica_copies_again_after_a_restart(shop):
    replica = shop.shard("b")[1]
    shop.set("repl-diskless-sync-delay", 30)
    shop.call(shop.shard("b")[0], "DEBUG", "REPLICATE", "UNKNOWN-WRITE", "b")
    shop.remedy("diverged-replica", "restart it")
    shop.set("repl-diskless-sync-delay", 0)
    replica.restart()
    shop.lacks("diverged-replica", "unlinked-replica", "unreachable-node")


@covers("contended-keys")
def test_a_contended_database_is_copied_to_one_shard(shop):
    keys = [f"{{{tag}}}queue" for tag in "abc"]
    changes = [("SELECT", 2), *multi(*(("INCR", key) for key in keys))]
    with contextlib.ExitStack() as stack:
        for node in shop.nodes * 2:
            wire = stack.enter_context(shop.wire(node, node.gateway_port))
            stack.enter_context(Repeater(lambda _, wire=wire: wire.pipeline(changes)))
        remedy = shop.remedy("contended-keys")

    paste(remedy, TO="8")

    with shop.wire(shop.nodes[0], shop.nodes[0].gateway_port) as wire:
        old, new = (wire.pipeline([("SELECT", number), ("MGET", *keys)])[1] for number in (2, 8))
    assert new == old and None not in new


@covers("unknown-node")
def test_a_member_that_one_node_has_forgotten_is_met_again(shop):
    member = shop.shard("a")[1]
    name = shop.id(member)

    def knowing():
        return [node for node in shop.nodes if name in shop.call(node, "CLUSTER", "NODES")]

    assert shop.call(shop.shard("b")[1], "CLUSTER", "FORGET", name) == "OK"
    # Heartbeats spread the removal. After that, only a survey that begins at the member finds it.
    wait_for_value([member], knowing, 30, 0.1)

    shop.mend("unknown-node", at=member)

    wait_for_value(shop.nodes, knowing, 30, 0.1)
    shop.lacks("no-replica", "unlinked-replica")
