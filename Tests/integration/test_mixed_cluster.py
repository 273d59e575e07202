"""Seven nodes of Apus, Redis and Valkey in one cluster: slots move between the kinds under load, and nodes fail.

A slot cannot move from Valkey 9.1 to Redis 7.0, because RESTORE of Redis does not accept the payloads of Valkey
(version 80). This does not involve Apus, so the pair is left out.
"""

import itertools
import re

import pytest
import redis

from cluster_load import Load
from networks import Network
from nodes import join, wait_for_cluster
from wire import wait_for

pytestmark = pytest.mark.apus_only

SLOTS = 16384
KINDS = ["apus", "redis", "valkey"]
PAIRS = [pair for pair in itertools.product(KINDS, KINDS) if pair != ("valkey", "redis")]
MIXED = ["apus", "redis", "valkey", "apus", "redis", "valkey", "apus"]
WITHOUT_APUS = ["redis", "valkey", "redis", "valkey", "redis", "valkey", "redis"]


def slot_count(node):
    counts = [last - first + 1 for first, last, (_, port, *_), *_ in node.call("CLUSTER", "SLOTS") if port == node.port]
    return sum(counts)


class TestReshardUnderLoad:
    @pytest.fixture(scope="class")
    def seven(self, lasting):
        """Seven nodes with a long timeout, because each moved slot is written to nodes.conf, and the disk may be busy."""
        workers = itertools.cycle([2, 1])
        node_timeout = ("--cluster-node-timeout", 10_000)
        nodes = [lasting(kind, *node_timeout, cluster=True, workers=next(workers) if kind == "apus" else None) for kind in MIXED]
        join(nodes)
        return nodes

    @pytest.mark.parametrize("source, target", PAIRS, ids=lambda kind: kind)
    @pytest.mark.slow
    def test_no_key_is_lost_or_stale(self, request, seven, source, target):
        request.node.watched = seven
        giver = max((node for node in seven if node.kind == source), key=slot_count)
        taker = min((node for node in seven if node.kind == target and node is not giver), key=slot_count)
        before = slot_count(giver), slot_count(taker)
        seven[0].cli("--cluster", "call", f"127.0.0.1:{seven[0].port}", "FLUSHALL")
        load = Load(seven[0])
        wait_for(lambda: load.rounds or load.error, 60, what="the load has started")

        output = seven[0].cli(
            "--cluster", "reshard", f"127.0.0.1:{seven[0].port}", "--cluster-from", giver.id, "--cluster-to", taker.id,
            "--cluster-slots", 1000, "--cluster-yes",
        )
        expected = load.stop()

        assert "ERR" not in output, output
        assert not load.stale, f"key, expected value, value found: {load.stale[:5]}"
        wait_for_cluster(seven)
        assert (slot_count(giver), slot_count(taker)) == (before[0] - 1000, before[1] + 1000)
        reader = redis.RedisCluster(host="127.0.0.1", port=seven[-1].port, decode_responses=True)
        assert {key: int(reader.get(key)) for key in expected} == expected
        assert sum(node.call("DBSIZE") for node in seven) == len(expected)
        reader.close()


# Faults of a node. Each function returns the function that ends the fault.


def kill(node):
    node.kill()
    return node.start


def stop(node):
    node.pause()
    return node.resume


def disconnect(node):
    node.network_host.disconnect()
    return node.network_host.reconnect


class TestFaults:
    """Three nodes are killed, stopped or disconnected at the same time. In the mixed cluster, there is one of each
    kind among them.
    """

    @pytest.fixture(scope="class")
    def clusters(self, lasting):
        """The mixed cluster, and a cluster of Redis and Valkey for comparison."""

        def make(kinds):
            nodes = [network.start_node(lasting, kind) for kind in kinds]
            join(nodes)
            return nodes

        with Network() as network:
            yield make(MIXED), make(WITHOUT_APUS)

    @pytest.mark.parametrize("fault", [kill, stop, disconnect], ids=lambda fault: fault.__name__)
    def test_nodes_of_every_kind_are_marked_as_failed_and_then_return(self, request, clusters, fault):
        mixed, alone = clusters
        request.node.watched = mixed
        lines = {id(node): len(node.log().splitlines()) for node in mixed + alone}

        fail_and_return(mixed, fault)
        # This cluster only shows the usual warnings. A verdict needs the reports of all four remaining nodes at the same
        # time, and one of the peers may miss it.
        fail_and_return(alone, fault, needs_all_verdicts=False)

        # Apart from `EXPECTED_WARNINGS`, Redis and Valkey may only log warnings that they also log without Apus.
        usual = set().union(*(warnings(node, lines[id(node)]) for node in alone))
        for node in mixed:
            news = warnings(node, lines[id(node)])
            news -= EXPECTED_WARNINGS if node.kind == "apus" else usual | EXPECTED_WARNINGS
            assert not news, f"{node}: {news}"


#: Warnings that any node may log when nodes fail or return.
EXPECTED_WARNINGS = {
    "Cluster state changed: ok", "Cluster state changed: fail",
    # Apus logs this at each start.
    "WARNING: Other machines can reach the cluster bus on port N, and anyone who does controls the cluster. Set "
    "cluster-secret or tls-cluster, or protect the port with a firewall.",
}


def fail_and_return(nodes, fault, needs_all_verdicts=True):
    """Three nodes fail at the same time. All others mark them as failed, and trust them again after their return."""
    victims, watchers = nodes[:3], nodes[3:]
    identifiers = [node.id for node in victims]
    undo = [fault(node) for node in victims]
    try:
        for watcher in watchers:
            wait_for(
                lambda: all("fail" in watcher.flags(identifier) for identifier in identifiers), 30, 0.1,
                f"{watcher} declares three members failed",
            )
    except AssertionError:
        if needs_all_verdicts:
            raise
    finally:
        for heal in undo:
            heal()
    wait_for_cluster(nodes, seconds=60)
    assert [node.id for node in victims] == identifiers


def warnings(node, since):
    """Returns the warnings in a node's log after a line, without the parts that vary."""
    found = set()
    for line in node.log().splitlines()[since:]:
        match = re.match(r"\d+:[A-Z] .*? # (.*)", line)
        if match:
            text = re.sub(r"[0-9a-f]{40}", "ID", match[1])
            found.add(re.sub(r"\d+", "N", text))
    return found
