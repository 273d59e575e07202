"""With `cluster-voters all`, clusters of one or two shards fail over by themselves, on real processes."""

import pytest

from test_autopilot import SECRET, Appender, Fleet
from wire import Error, wait_for

pytestmark = pytest.mark.apus_only
OPTIONS = ("--cluster-voters", "all", "--repl-diskless-sync-delay", 0)


def primaries(nodes):
    return [node for node in nodes if node.call("ROLE")[0] == b"master"]


def wait_for_voters(nodes, count):
    wait_for(lambda: [int(node.info()["cluster_voters_count"]) for node in nodes] == [count] * len(nodes), 30)


def serves(nodes, shard_count):
    return len(primaries(nodes)) == shard_count and all(node.info()["cluster_state"] == "ok" for node in nodes)


def trio(start, *options, workers=None):
    fleet = Fleet(start, 3, *OPTIONS, "--cluster-autopilot-replicas", 2, *options, workers=workers)
    fleet.add(3)
    fleet.wait_for_shape(3)
    wait_for_voters(fleet.nodes, 3)
    return fleet


def test_one_primary_with_two_replicas_fails_over_twice_without_losing_a_write(start, workers):
    fleet = trio(start, "--replica-write-quorum", 1, workers=workers)
    appender = Appender(fleet.nodes)

    for _ in range(2):
        count = len(appender.acknowledged)
        wait_for(lambda count=count: len(appender.acknowledged) > count + 300, 60)
        [victim] = primaries(fleet.nodes)
        victim.kill()
        wait_for(lambda victim=victim: serves([node for node in fleet.nodes if node is not victim], 1), 30)
        victim.start()
        fleet.wait_for_shape(3)

    appender.check()


def test_two_shards_fail_over_and_drain_down_to_one_node(start):
    fleet = Fleet(start, 4, *OPTIONS, "--cluster-autopilot-replace-after", 1)
    fleet.add(4)
    fleet.wait_for_shape(2, 2)
    wait_for_voters(fleet.nodes, 4)

    victim = primaries(fleet.nodes)[0]
    victim.kill()
    wait_for(lambda: serves([node for node in fleet.nodes if node is not victim], 2), 30)
    victim.start()
    fleet.wait_for_shape(2, 2)

    last, *others = fleet.nodes
    for node in others:
        assert node.call("CLUSTER", "DRAIN") == "OK"
    wait_for(lambda: len(last.nodes()) == 1, 100)
    wait_for_voters([last], 1)
    wait_for(lambda: last.call("SET", "key", "value") == "OK")


def test_a_primary_without_a_majority_refuses_clients_until_an_administrator_overrules_it(start):
    fleet = trio(start)
    [primary] = primaries(fleet.nodes)
    for node in fleet.nodes:
        if node is not primary:
            node.pause()
    wait_for(lambda: primary.info()["cluster_voting_nodes_pfail"] == "2", 30)
    assert primary.call("SET", "key", "value") == Error("CLUSTERDOWN The cluster is down")

    primary.call("CLUSTER", "BUMPEPOCH")
    wait_for(lambda: primary.call("SET", "key", "value") == "OK", 30)

    for node in fleet.nodes:
        node.resume()
    fleet.wait_for_shape(3)
    wait_for_voters(fleet.nodes, 3)
    assert primary.call("GET", "key") == b"value"


def test_replicas_that_return_with_empty_disks_replace_their_former_votes(start):
    fleet = trio(start)
    [primary] = primaries(fleet.nodes)

    for node in [node for node in fleet.nodes if node is not primary]:
        node.kill()
        fleet.nodes.remove(node)
        fleet.seed_ports.append(node.port)
        [successor] = fleet.add(1)
        wait_for(lambda successor=successor: "with this node" in successor.log(), 30)
        wait_for_voters(fleet.nodes, 3)

    assert primary.call("SET", "key", "value") == "OK"


def test_the_rule_changes_at_run_time_and_names_a_primary_that_lacks_it(start):
    fleet = trio(start)
    [primary] = primaries(fleet.nodes)
    replica = next(node for node in fleet.nodes if node is not primary)

    assert primary.call("CONFIG", "SET", "cluster-voters", "primaries") == "OK"
    wait_for(lambda: replica.info()["cluster_voters_rule"] == "primaries")
    assert replica.info()["cluster_voters_obstacle"] == f"The primary {primary.id} does not have cluster-voters all"

    assert primary.call("CONFIG", "SET", "cluster-voters", "all") == "OK"
    wait_for_voters(fleet.nodes, 3)


def test_it_is_refused_on_a_bus_that_anyone_can_use(start):
    reply = start("apus", cluster=True).call("CONFIG", "SET", "cluster-voters", "all")
    assert isinstance(reply, Error) and "needs cluster-secret or tls-cluster" in str(reply)

    assert start("apus", *SECRET, cluster=True).call("CONFIG", "SET", "cluster-voters", "all") == "OK"
