"""Nodes with `cluster-autopilot yes` form, grow, heal, balance and shrink their cluster, on real processes."""

import itertools
import threading
import time

import pytest
import redis

import tool
from fleets import SECRET, Fleet, plan
from wire import Error, wait_for

pytestmark = pytest.mark.apus_only


class Appender(threading.Thread):
    """Appends increasing numbers to lists through a cluster client, and notes those that were acknowledged."""

    KEYS = tuple(f"list:{number}" for number in range(50))

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.addresses = [node.address for node in nodes]
        self.acknowledged, self.is_done = [], threading.Event()
        self.start()

    def connect(self):
        return redis.RedisCluster(
            startup_nodes=[redis.cluster.ClusterNode(*one) for one in self.addresses], socket_timeout=5
        )

    def run(self):
        client = None
        for number in itertools.takewhile(lambda _: not self.is_done.wait(0.002), itertools.count()):
            try:
                client = client or self.connect()
                client.rpush(self.KEYS[number % len(self.KEYS)], number)
                self.acknowledged.append(number)
            except (redis.RedisError, redis.exceptions.RedisClusterException):
                client = None

    def check(self):
        self.is_done.set()
        self.join()
        client = self.connect()
        lists = [[int(number) for number in client.lrange(key, 0, -1)] for key in self.KEYS]
        assert len(self.acknowledged) > 500 and set(self.acknowledged) <= set(itertools.chain(*lists))
        assert all(numbers == sorted(numbers) for numbers in lists)


def test_a_cluster_grows_heals_and_shrinks_without_losing_a_write(start, workers):
    fleet = Fleet(start, 6, "--replica-write-quorum", 1, "--cluster-autopilot-replace-after", 2, workers=workers)
    fleet.add(6)
    fleet.wait_for_shape(2, 2, 2)
    appender = Appender(fleet.nodes[:3])

    fleet.add(4)
    fleet.wait_for_shape(2, 2, 2, 2, 2)
    assert all(3276 <= count <= 3280 for count in tool.shares(fleet.nodes[0]).values())

    shards = [[node["address"] for node in shard["nodes"]] for shard in tool.result("status", fleet.nodes[0])["shards"]]
    mortal = {tool.address(node): node for node in fleet.nodes[3:]}
    primary = next(shard[0] for shard in shards if shard[0] in mortal)
    replica = next(shard[1] for shard in shards if shard[1] in mortal and shard[0] != primary)
    for name in primary, replica:
        mortal[name].kill()
        fleet.nodes.remove(mortal[name])
    fleet.wait_for_shape(2, 2, 2, 2)

    drained = [fleet.nodes.pop(), fleet.nodes.pop()]
    assert drained[0].call("CLUSTER", "DRAIN") == fleet.nodes[0].call("CLUSTER", "DRAIN", drained[1].id) == "OK"
    fleet.wait_for_shape(2, 2, 2)

    appender.check()
    wait_for(lambda: [(len(node.nodes()), plan(node)["state"]) for node in drained] == [(1, "off")] * 2)


def test_no_cluster_forms_without_enough_nodes_and_seeds(start):
    fleet = Fleet(start, 2, "--cluster-autopilot-replicas", 0)
    first = fleet.add(1)[0]
    wait_for(lambda: plan(first)["reason"] == "1 of 2 nodes have met.")
    held_back, fleet.seed_ports = fleet.seed_ports, []

    fleet.add(1)
    wait_for(lambda: plan(first)["reason"] == "1 of 3 seeds have met, which is no majority.")
    assert tool.shares(first) == {}

    fleet.seed_ports = held_back
    fleet.add(1)
    fleet.wait_for_shape(1, 1, 1)


def test_a_pause_outlasts_restarts_and_holds_all_steps(start):
    fleet = Fleet(start, 2, "--cluster-autopilot-replicas", 0, seed_count=1)
    nodes = fleet.add(2)
    fleet.wait_for_shape(1, 1)

    assert nodes[1].call("CLUSTER", "AUTOPILOT", "PAUSE") == "OK"
    wait_for(lambda: plan(nodes[0])["state"] == "paused")
    for node in nodes:
        node.restart()
    (newcomer,) = fleet.add(1)
    wait_for(lambda: plan(newcomer)["state"] == "paused", 30)
    assert len(tool.shares(newcomer)) == 2

    assert newcomer.call("CLUSTER", "AUTOPILOT", "RESUME") == "OK"
    fleet.wait_for_shape(1, 1, 1)
    steps = b"".join(repr(node.call("CLUSTER", "EVENTS")).encode() for node in fleet.nodes)
    assert b"The shard has fewer than its 5461 slots." in steps


def test_the_last_copy_of_a_shard_is_kept(start):
    fleet = Fleet(start, 3, "--cluster-autopilot-replicas", 0, "--cluster-autopilot-replace-after", 0)
    nodes = fleet.add(3)
    fleet.wait_for_shape(1, 1, 1)
    values = tool.fill(nodes[0], 100)

    nodes[2].call("SAVE")
    nodes[2].kill()
    wait_for(lambda: "owns slots and is dead" in plan(nodes[0])["reason"], 30)
    assert "does not answer" in str(
        nodes[0].call("CLUSTER", "DRAIN", next(i for i, line in nodes[0].nodes().items() if "fail" in line[2]))
    )

    nodes[2].start()
    fleet.wait_for_shape(1, 1, 1)
    assert tool.strings(nodes) == values


def test_the_tool_removes_a_node_by_draining_it(start):
    fleet = Fleet(start, 4, seed_count=1)
    fleet.add(4)
    fleet.wait_for_shape(2, 2)
    values = tool.fill(fleet.nodes[0], 500)
    primary = next(node for node in fleet.nodes[1:] if tool.is_primary(node))

    assert "autopilot" in tool.run("remove", primary, "--node", fleet.nodes[0], "--yes").stdout

    assert len(primary.nodes()) == 1 and tool.strings(fleet.nodes) == values


@pytest.mark.parametrize("has_coordinator", [True, False])
def test_a_drained_node_that_crashes_before_its_farewell_is_forgotten(start, has_coordinator):
    fleet = Fleet(start, 4, "--cluster-node-timeout", 60_000, seed_count=1)
    fleet.add(4)
    fleet.wait_for_shape(2, 2)
    drained = next(node for node in fleet.nodes if not tool.is_primary(node))
    others = [node for node in fleet.nodes if node is not drained]
    if not has_coordinator:
        coordinator = min(filter(tool.is_primary, others), key=lambda node: node.id)
        others.remove(coordinator)
        coordinator.kill()

    drained.kill()
    with (drained.folder / "nodes.conf").open("a") as file:
        file.write("vars autopilotFlags draining,left\n")
    drained.start()

    wait_for(lambda: len(drained.nodes()) == 1 and all(len(node.nodes()) == 3 for node in others), 30)


def test_lasting_imbalance_of_memory_is_evened_out_once(start, workers):
    fleet = Fleet(
        start,
        2,
        "--cluster-autopilot-replicas",
        0,
        "--cluster-autopilot-balance-after",
        6,
        seed_count=1,
        workers=workers,
    )
    nodes = fleet.add(2)
    fleet.wait_for_shape(1, 1)
    assert nodes[0].call("CLUSTER", "AUTOPILOT", "PAUSE") == "OK"
    with nodes[0].wire() as wire:
        wire.pipeline([("SETRANGE", number, 100_000, "x") for number in range(800)])
    count = nodes[0].call("DBSIZE")

    assert nodes[0].call("CLUSTER", "AUTOPILOT", "RESUME") == "OK"

    wait_for(lambda: nodes[1].call("DBSIZE") > count / 3, 60)
    fleet.wait_for_shape(1, 1)
    assert sum(node.call("DBSIZE") for node in nodes) == count and nodes[0].call("DBSIZE") > count / 3
    assert nodes[0].call("CONFIG", "GET", "cluster-slot-stats-enabled")[1] == b"no"


def test_the_autopilot_is_refused_with_the_reason(start):
    unsafe = start("apus", "--cluster-autopilot", "yes", cluster=True, start=False)
    assert unsafe.launch().wait() == 1 and "needs cluster-secret or tls-cluster" in unsafe.log()

    node = start(cluster=True)
    assert "needs cluster-secret" in str(node.call("CONFIG", "SET", "cluster-autopilot", "yes"))
    assert plan(node) == {"state": "off", "coordinator": "", "step": "", "reason": "cluster-autopilot is off."}
    assert "cluster-autopilot is off" in str(node.call("CLUSTER", "DRAIN"))

    assert node.call("CONFIG", "SET", "cluster-secret", SECRET[1], "cluster-autopilot", "yes") == "OK"
    assert "at least replica-write-quorum" in str(node.call("CONFIG", "SET", "replica-write-quorum", 2))
    assert "no cluster that could take over" in str(node.call("CLUSTER", "DRAIN"))
    assert all(
        isinstance(node.call("CLUSTER", *words), Error)
        for words in [("DRAIN", "a", "b"), ("DRAIN", "x"), ("AUTOPILOT", "x")]
    )


def test_removed_seeds_form_no_second_cluster(start):
    fleet = Fleet(start, 2, "--cluster-autopilot-replicas", 0, seed_count=1)
    seed, other = fleet.add(2)
    fleet.wait_for_shape(1, 1)
    assert other.call("CLUSTER", "AUTOPILOT", "PAUSE") == "OK"
    tool.run("remove", seed, "--node", other, "--yes")

    (newcomer,) = fleet.add(1)

    wait_for(lambda: seed.info()["cluster_meet_refusals"] != "0")
    assert plan(seed)["state"] == "off" and plan(newcomer)["reason"] == "1 of 2 nodes have met."


def test_a_shard_whose_drain_is_cancelled_gets_its_slots_back(start):
    fleet = Fleet(start, 2, "--cluster-autopilot-replicas", 0, seed_count=1)
    first, second = fleet.add(2)
    fleet.wait_for_shape(1, 1)

    assert second.call("CLUSTER", "DRAIN") == "OK"
    wait_for(lambda: max(tool.shares(first).values()) > 8192, 30)
    assert second.call("CLUSTER", "DRAIN", "CANCEL") == "OK"

    wait_for(lambda: sorted(tool.shares(first).values()) == [8192, 8192], 60)
    fleet.wait_for_shape(1, 1)


def test_an_idle_cluster_stays_idle(start):
    fleet = Fleet(start, 2, seed_count=1)
    nodes = fleet.add(2)
    fleet.wait_for_shape(2)

    states = {time.sleep(0.5) or plan(nodes[0])["state"] for _ in range(12)}

    assert states == {"idle"}


def test_with_cross_slot_commands_the_cluster_forms_and_stays_one_shard(start):
    fleet = Fleet(start, 4, "--cluster-allow-cross-slot", "yes")
    nodes = fleet.add(4) + fleet.add(2)

    wait_for(lambda: all(len(node.nodes()) == 6 and plan(node)["state"] == "idle" for node in nodes), 60)
    time.sleep(3)  # The coordinator has planned again with all six nodes.

    assert list(tool.shares(nodes[0]).values()) == [16384]
    assert sum(not tool.is_primary(node) for node in nodes) == 1
    assert all("cluster-allow-cross-slot allows no further shard" in plan(node)["reason"] for node in nodes)
