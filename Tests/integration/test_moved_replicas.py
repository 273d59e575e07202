"""Replicas that leave their shard."""

import time

import pytest

from nodes import join, wait_for_cluster
from replicas import wait_for_replica
from wire import command, wait_for

pytestmark = pytest.mark.apus_only


def replicate(replica, primary):
    assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    wait_for_replica(replica, primary)


def reset(replica):
    assert replica.call("CLUSTER", "RESET") == "OK"
    wait_for(lambda: replica.call("DBSIZE") == 0, what="the keys are deleted")


@pytest.fixture
def nodes(start, workers):
    """An empty primary, a primary with the key `a`, and a replica of the second one."""
    options = ["--repl-diskless-sync-delay", 0, "--appendonly", "yes"]
    other, primary, replica = nodes = [start("apus", *options, cluster=True, workers=workers) for _ in range(3)]
    join([other, primary])
    primary.meet(replica)
    wait_for_cluster(nodes)
    assert primary.call("SET", "a", 1) == "OK"
    replicate(replica, primary)
    replica.wait_for_log("Background AOF rewrite finished successfully")
    return nodes


def test_a_replica_that_was_reset_gets_all_keys_again(nodes):
    _, primary, replica = nodes
    reset(replica)

    replica.meet(primary)
    wait_for_cluster(nodes)
    replicate(replica, primary)

    assert replica.call("KEYS", "*") == [b"a"]


def test_a_replica_that_was_reset_is_empty_after_a_restart(nodes):
    replica = nodes[2]
    reset(replica)

    replica.restart()

    assert replica.call("DBSIZE") == 0


def test_a_replica_that_moves_to_another_shard_has_only_the_keys_of_that_shard(nodes):
    other, _, replica = nodes
    assert other.call("SET", "b", 1) == "OK"

    replicate(replica, other)

    wait_for(lambda: replica.call("KEYS", "*") == [b"b"], what="the keys are replaced")


def test_a_replica_is_not_elected_with_the_data_of_its_former_shard(start):
    options = ["--repl-diskless-sync-delay", 0, "--enable-debug-command", "yes"]
    voter, target, primary, replica = nodes = [start("apus", *options, cluster=True) for _ in range(4)]
    join([voter, target, primary])
    primary.meet(replica)
    wait_for_cluster(nodes)
    replicate(replica, primary)
    target.call("CONFIG", "SET", "repl-diskless-sync-delay", 1000)
    identifier = target.id

    # The worker learns of the new primary later than the cluster's thread.
    with replica.wire() as mover, replica.wire() as sleeper:
        assert mover.call("PING") == sleeper.call("PING")
        replica.pause()
        mover.send(command("CLUSTER", "REPLICATE", identifier))
        time.sleep(0.02)
        sleeper.send(command("DEBUG", "SLEEP", 0.3))
        replica.resume()
        assert mover.read() == sleeper.read() == "OK"
    target.kill()

    wait_for(lambda: "fail" in replica.flags(identifier), 30, what="the replica knows of the failure")
    time.sleep(2)  # An election takes less than a second.
    assert replica.call("ROLE")[0] == b"slave"
