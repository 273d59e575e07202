"""Replicas that leave their shard."""

import pytest

from nodes import join, wait_for_cluster
from replicas import wait_for_replica
from wire import wait_for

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
