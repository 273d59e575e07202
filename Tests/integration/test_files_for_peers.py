"""Apus saves streams only in states that the newest Redis accepts."""

import shutil

import pytest

from peer_loads import assert_peers_load
from replicas import wait_for_replica
from test_way_back import LARGE, OPTIONS, digest, save_in_background

pytestmark = pytest.mark.apus_only
LARGEST = 2**63 - 1


def leave_dead_block(node, key, size):
    """The first block keeps its 100 places, but none of its entries."""
    with node.wire() as wire:
        wire.pipeline([("XADD", key, f"{number}-0", "f", "v") for number in range(1, size + 1)])
        last = min(size, 100)
        assert wire.pipeline([("XDEL", key, f"{last}-0"), ("XTRIM", key, "MINID", f"{last}-0")]) == [1, last - 1]


@pytest.mark.parametrize("save", [lambda node: node.save(), save_in_background], ids=["SAVE", "BGSAVE"])
def test_redis_loads_a_stream_whose_first_block_has_only_deleted_entries(start, workers, save):
    node, redis = start("apus", *OPTIONS, workers=workers), start("redis8", *OPTIONS, start=False)
    for size in 2, 101, LARGE:
        leave_dead_block(node, size, size)

    save(node)
    shutil.copy(node.folder / "dump.rdb", redis.folder)
    replica = start("redis8", *OPTIONS, "--replicaof", *node.address)
    wait_for_replica(replica, node)

    assert digest(redis.start()) == digest(replica) == digest(node)
    assert [redis.call("XLEN", size) for size in (2, 101, LARGE)] == [0, 1, LARGE - 100]
    assert_peers_load(node)


def test_a_dead_block_from_an_earlier_file_is_not_saved_again(start):
    old, node = start("redis"), start("apus", start=False)
    leave_dead_block(old, "s", 101)
    old.save()
    shutil.copy(old.folder / "dump.rdb", node.folder)

    assert_peers_load(node.start())


@pytest.mark.parametrize(
    "options", [(), ("--appendonly", "yes", "--aof-use-rdb-preamble", "no")], ids=["RDB", "commands"]
)
def test_a_count_of_entries_that_has_wrapped_is_saved_as_the_largest(start, options):
    node = start("apus", *options)
    node.call("XADD", "s", "1-0", "f", "v")
    node.call("XSETID", "s", "1-0", "ENTRIESADDED", LARGEST)
    node.call("XADD", "s", "2-0", "f", "v")
    node.save()
    node.call("BGREWRITEAOF")
    node.wait_for_rewrite()

    node.restart()

    assert node.client().xinfo_stream("s")["entries-added"] == LARGEST and "CRITICAL" not in node.log()


def test_a_group_is_saved_with_no_more_read_entries_than_were_added(server):
    server.call("XADD", "s", "1-0", "f", "v")
    for group, count in ("ahead", 9), ("right", 1), ("unknown", -1):
        server.call("XGROUP", "CREATE", "s", group, "$", "ENTRIESREAD", count)

    assert server.call("RESTORE", "copy", 0, server.call("DUMP", "s")) == "OK"

    assert [group["entries-read"] for group in server.client().xinfo_groups("copy")] == [1, 1, None]


def test_redis_keeps_a_field_with_a_far_expiry_from_a_base_of_commands(start):
    options = ("--appendonly", "yes", "--aof-use-rdb-preamble", "no")
    node, redis = start("apus", *options), start("redis8", *options, start=False)
    node.call("HSETEX", "h", "PXAT", 2**62, "FIELDS", 1, "f", "v")
    node.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM", "ENTRIESREAD", 777)
    node.call("BGREWRITEAOF")
    node.wait_for_rewrite()
    shutil.copytree(node.folder / "appendonlydir", redis.folder / "appendonlydir")

    node.restart()

    assert redis.start().call("HGET", "h", "f") == b"v"
    assert node.call("HPEXPIRETIME", "h", "FIELDS", 1, "f") == [2**62]
    assert node.client().xinfo_groups("s")[0]["entries-read"] == 0
