"""A server becomes a replica at its start, or by a planned failover, which waits for long commands."""

import contextlib

import pytest

from nodes import join, wait_for_cluster
from wire import wait_for

pytestmark = pytest.mark.apus_only

ELEMENTS = 200_000
#: All keys are in slot 15495, which the last of three primaries owns.
UNION = ("SUNIONSTORE", "{a}union", "{a}1", "{a}2")


def fill(node):
    """Stores two sets whose union takes a while."""
    with node.wire(timeout=60) as wire:
        for key in ("{a}1", "{a}2"):
            for start in range(0, ELEMENTS, 20_000):
                wire.call("SADD", key, *(f"{key}{number}" for number in range(start, start + 20_000)))


def cardinality(node):
    """Returns the size of the union, also on a replica in a cluster."""
    with node.wire() as wire:
        wire.call("READONLY")
        return wire.call("SCARD", "{a}union")


def test_failover_waits_for_a_long_command(start, workers):
    primary, replica = [start("apus", "--repl-diskless-sync-delay", "0", workers=workers) for _ in range(2)]
    fill(primary)
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for(lambda: "state=online" in primary.call("INFO", "replication").decode(), 30, what="the replica is online")

    with primary.wire(timeout=60) as wire:
        wire.begin(*UNION)
        assert primary.call("FAILOVER") == "OK"
        assert wire.read() == 2 * ELEMENTS

    wait_for(lambda: replica.call("ROLE")[0] == b"master", 30, what="the replica is the primary")
    assert cardinality(replica) == 2 * ELEMENTS
    primary.wait_for_link()
    assert cardinality(primary) == 2 * ELEMENTS


def test_failovers_can_follow_each_other_without_a_write_between_them(start, workers):
    options = ("--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1000")
    primary, replica = [start("apus", *options, workers=workers) for _ in range(2)]
    replica.call("REPLICAOF", "127.0.0.1", primary.port)

    for _ in range(3):
        wait_for(lambda: "state=online" in primary.call("INFO", "replication").decode(), what="the replica is online")
        assert primary.call("FAILOVER") == "OK"
        wait_for(lambda: replica.call("ROLE")[0] == b"master", what="the replica is the primary")
        primary, replica = replica, primary
        replica.wait_for_link()

    assert (primary.log() + replica.log()).count("Full resync from") == 1


def test_a_failover_in_a_cluster_waits_for_a_long_command(start, workers):
    options = ["--repl-diskless-sync-delay", "0", "--cluster-manual-failover-timeout", "60000"]
    voters = [start("apus", cluster=True) for _ in range(2)]
    primary, replica = [start("apus", *options, cluster=True, workers=workers) for _ in range(2)]
    join([*voters, primary])
    voters[0].meet(replica)
    wait_for_cluster([*voters, primary, replica])
    fill(primary)
    assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    replica.wait_for_link()

    with primary.wire(timeout=60) as wire:
        wire.begin(*UNION)
        assert replica.call("CLUSTER", "FAILOVER") == "OK"
        assert wire.read() == 2 * ELEMENTS

    wait_for(lambda: replica.call("ROLE")[0] == b"master", 30, what="the replica is the primary")
    assert cardinality(replica) == 2 * ELEMENTS
    primary.wait_for_link()
    assert cardinality(primary) == 2 * ELEMENTS


def test_a_primary_that_becomes_a_replica_during_a_long_command_has_the_same_data(start, workers):
    """No other node has the result of the command, so the former primary needs a full resynchronization."""
    options = ["--repl-diskless-sync-delay", "0"]
    former, other = [start("apus", *options, workers=workers) for _ in range(2)]
    fill(former)
    assert other.call("REPLICAOF", "127.0.0.1", former.port) == "OK"
    other.wait_for_link()
    assert other.call("REPLICAOF", "NO", "ONE") == "OK"

    with former.wire(timeout=60) as wire:
        wire.begin(*UNION)
        assert former.call("REPLICAOF", "127.0.0.1", other.port) == "OK"
        wire.read()

    former.wait_for_link()
    assert other.call("SET", "last", "v") == "OK"
    wait_for(lambda: former.call("GET", "last") == b"v", 30, what="the replica follows")
    assert cardinality(former) == cardinality(other) == 0


def test_a_server_that_starts_as_a_replica_accepts_no_write_in_its_first_moment(start, workers):
    primary = start("apus")
    for _ in range(10):
        replica = start("apus", "--replicaof", *primary.address, workers=workers, start=False).launch()

        def first_answer(replica=replica):
            with contextlib.suppress(OSError):
                return None if (reply := replica.call("SET", "a", 1)).startswith("LOADING") else reply

        assert wait_for(first_answer, every=0).startswith("READONLY")
        replica.kill()
