"""Replaying the recorded changes gives the same data: on a replica, and from the append-only file."""

import pytest

import differential
import test_all_types
from nodes import free_port, wait_for_cluster
from replicas import connected_nodes, wait_for_replica

pytestmark = pytest.mark.apus_only

WORKERS = [1, 4]
#: Without a limit, random commands create strings of 512 MB.
OPTIONS = ("--enable-debug-command", "yes", "--appendonly", "yes", "--proto-max-bulk-len", 1 << 20)
DIGEST = ("DEBUG", "DIGEST", "WITHTIMES")


def assert_copies_are_equal(primary, replica):
    """Compares the primary with its replica, and with itself after a restart."""
    wait_for_replica(replica, primary)
    digest = primary.call(*DIGEST)
    assert int(digest, 16) != 0
    assert replica.call(*DIGEST) == digest
    assert primary.client().info("stats")["sync_full"] == 1  # Another snapshot would hide a difference.
    assert primary.restart().call(*DIGEST) == digest


def test_himport_set_needs_no_fieldset_on_the_copy(start, workers):
    primary, replica = connected_nodes(start, workers, *OPTIONS)
    with primary.wire() as wire:
        wire.pipeline([("HSET", "old", "other", 1), ("EXPIRE", "old", 1000), ("HIMPORT", "PREPARE", "user", "name", "age")])
        for key in ("old", "new"):
            assert wire.call("HIMPORT", "SET", key, "user", "Ann", 30) == "OK"

    assert_copies_are_equal(primary, replica)


def test_migrate_removes_only_the_moved_keys_from_the_copy(start, workers):
    source, target = (connected_nodes(start, workers, *OPTIONS) for _ in range(2))
    migrate = ("MIGRATE", *target[0].address, "", 5, 5000)
    with source[0].wire() as wire:
        wire.pipeline([("SELECT", 3), ("MSET", "a", 1, "b", 2, "c", 3, "copied", 4), ("EXPIRE", "a", 1000)])
        assert wire.call(*migrate, "COPY", "KEYS", "copied") == "OK"
        assert "BUSYKEY" in wire.call(*migrate, "KEYS", "a", "copied", "b")
        assert wire.pipeline([("MULTI",), (*migrate, "KEYS", "c"), ("EXEC",)])[-1] == ["OK"]
        assert wire.call("KEYS", "*") == [b"copied"]

    assert_copies_are_equal(*source)
    assert_copies_are_equal(*target)


def test_flushslot_empties_the_slot_on_the_copy(start, workers):
    primary, replica = nodes = [
        start("apus", *OPTIONS, "--cluster-port", free_port(), workers=workers, cluster=True) for _ in range(2)
    ]
    primary.add_slots(0, 16383)
    primary.call("CLUSTER", "MEET", *replica.address, replica.call("CONFIG", "GET", "cluster-port")[1])
    wait_for_cluster(nodes)
    assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    wait_for_replica(replica, primary)

    for tag, mode in ("{a}", "SYNC"), ("{b}", "ASYNC"):
        primary.call("MSET", f"{tag}1", 1, f"{tag}2", 2)
        assert primary.call("CLUSTER", "FLUSHSLOT", primary.call("CLUSTER", "KEYSLOT", tag), mode) == "OK"
        assert primary.call("INCR", f"{tag}1") == 1

    assert_copies_are_equal(primary, replica)


def avoid(words):
    """Random effects are allowed here, because a copy must repeat them. A TTL of 1000 ms could end during the test."""
    if "1000" in words:
        return True
    return words[0].upper() not in ("SPOP", "SORT", "XADD") and test_all_types.avoid(words)


#: Each server takes the times of consumers from its own clock. After XTRIM MINID, only the primary may keep an empty block.
LOCAL_FIELDS = (b"seen-time", b"active-time", b"radix-tree-keys", b"radix-tree-nodes")


def comparable(reply):
    """Removes the values of `LOCAL_FIELDS` from a reply to XINFO STREAM FULL."""
    if not isinstance(reply, list):
        return reply
    return [comparable(item) for name, item in zip([None, *reply], reply) if name not in LOCAL_FIELDS]


def state(wire, words):
    """Returns the digest, and the details of the command's streams, because the digest covers only their entries."""
    keys = [word for word in words if word in test_all_types.KEYS and words[0][0] in "Xx"]
    return comparable(wire.pipeline([DIGEST, *(("XINFO", "STREAM", key, "FULL") for key in keys)]))


@pytest.mark.slow
def test_the_copy_is_equal_after_each_random_command(start, workers):
    primary, replica = connected_nodes(start, workers, *OPTIONS)
    with primary.wire() as original, replica.wire() as copy:
        # A family alone builds larger values. The mix of all families changes the types of keys.
        for makers in [*test_all_types.FAMILIES, [test_all_types.of_any_family]]:
            generator = differential.Generator(differential.SEED, makers, test_all_types.KEYS[6:11], avoid)
            original.call("FLUSHALL")
            for _ in range(10 * differential.ROUNDS):
                words = generator.command()
                assert original.pipeline([words, ("WAIT", 1, 5000)])[1] == 1
                if words[0].upper() == "SELECT":
                    copy.call(*words)
                assert state(copy, words) == state(original, words), f"{words} with seed {differential.SEED}"
        original.call("SET", "last", 1)

    assert_copies_are_equal(primary, replica)


def test_a_value_can_be_saved_and_loaded_after_each_random_command(start):
    """DUMP and RESTORE use the encoding of RDB files, and need no disk."""
    keys = test_all_types.KEYS[6:11]
    with start("apus", *OPTIONS, "--appendonly", "no").wire() as wire:
        for makers in test_all_types.FAMILIES:
            generator = differential.Generator(differential.SEED, makers, keys, avoid)
            wire.call("FLUSHALL")
            for _ in range(10 * differential.ROUNDS):
                words = generator.command()
                wire.call(*words)
                for key in filter(words.__contains__, keys):
                    expiry, payload = wire.pipeline([("PEXPIRETIME", key), ("DUMP", key)])
                    if expiry == -2:
                        continue
                    restored, digests, _ = wire.pipeline([
                        ("RESTORE", "loaded", max(expiry, 0), payload, "ABSTTL"), ("DEBUG", "DIGEST-VALUE", key, "loaded"), ("DEL", "loaded")
                    ])
                    assert (restored, digests[0]) == ("OK", digests[1]), f"{words} with seed {differential.SEED}"


def test_msetex_with_a_repeated_option_has_the_same_effect_on_the_copy(start):
    primary, replica = connected_nodes(start, 1, *OPTIONS)

    assert primary.call("MSETEX", 2, "a", 1, "b", 2, "EX", 1000, "EX", 2000) == 1

    expiry = primary.call("PEXPIRETIME", "a")
    assert_copies_are_equal(primary, replica)
    assert [node.call("PEXPIRETIME", "a") for node in (primary, replica)] == [expiry, expiry]
