"""Directives of primaries and replicas that the other tests leave at their defaults."""

import pytest

from replicas import connected_nodes, info, wait_for_replica
from wire import wait_for_value

pytestmark = pytest.mark.apus_only


def test_the_delay_of_a_snapshot_ends_when_enough_replicas_wait(start):
    primary = start("apus", "--repl-diskless-sync-delay", 1000, "--repl-diskless-sync-max-replicas", 2)
    first, second = start("apus"), start("apus")
    first.call("SLAVEOF", *primary.address)
    wait_for_value("1", lambda: info(primary)["connected_slaves"])
    assert "state=wait_bgsave" in info(primary)["slave0"]

    second.call("SLAVEOF", *primary.address)

    wait_for_replica(first, primary)
    wait_for_replica(second, primary)


def test_a_replica_evicts_keys_only_if_it_does_not_ignore_maxmemory(start):
    primary, replica = connected_nodes(start, 1)
    replica.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
    primary.call("MSET", "a", 1, "b", 2)
    wait_for_replica(replica, primary)
    assert replica.call("DBSIZE") == 2

    replica.call("CONFIG", "SET", "replica-ignore-maxmemory", "no")

    wait_for_value(0, lambda: replica.call("DBSIZE"))


def test_info_shows_the_settings_for_sentinel(start):
    _, replica = connected_nodes(start, 1, "--replica-announced", "no", "--replica-priority", 7)

    assert (info(replica)["replica_announced"], info(replica)["slave_priority"]) == ("0", "7")


@pytest.mark.parametrize("option", ["--replica-lazy-flush no", "--repl-disable-tcp-nodelay yes"])
def test_a_replica_replaces_its_data_and_follows(start, option):
    primary, replica = (start("apus", "--repl-diskless-sync-delay", 0, *option.split()) for _ in range(2))
    replica.call("SADD", "old", *range(1000))

    replica.call("REPLICAOF", *primary.address)
    wait_for_replica(replica, primary)
    primary.call("SET", "new", 1)

    wait_for_value([b"new"], lambda: replica.call("KEYS", "*"))
