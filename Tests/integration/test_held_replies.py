"""Replies that wait for the disk or for replicas: they arrive while other clients write and replicas reconnect."""

import threading
import time

import pytest

from gateways import Cluster, start_member
from nodes import join, wait_for_cluster
from replicas import connected_nodes
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

ALWAYS = ["--appendonly", "yes", "--appendfsync", "always"]


class Writers:
    """Clients that write until they are told to end. Each waits for its reply before it writes again."""

    def __init__(self, node, count):
        self.node = node
        self.replies = []
        self.is_ending = threading.Event()
        self.threads = [threading.Thread(target=self._write, args=(number,), daemon=True) for number in range(count)]
        for thread in self.threads:
            thread.start()

    def _write(self, number):
        try:
            with self.node.wire(timeout=10) as wire:
                while not self.is_ending.is_set():
                    self.replies.append(wire.call("SET", f"key:{number}", "v"))
        except Exception as error:  # a timeout, or a lost connection
            self.replies.append(repr(error))

    def end(self):
        """Stops the clients, and returns the set of their distinct replies."""
        self.is_ending.set()
        for thread in self.threads:
            thread.join()
        return set(self.replies)


def test_every_client_gets_its_reply_when_the_disk_has_its_change(start, workers):
    writers = Writers(start("apus", *ALWAYS, workers=workers), 100)
    time.sleep(3)
    assert writers.end() == {"OK"}


def test_a_replica_can_return_while_replies_wait_for_it(start, workers):
    """The replies to a replica's handshake must not wait for the write quorum."""
    options = ["--replica-write-quorum", "1", "--repl-diskless-sync-delay", "0"]
    primary, replica = [start("apus", *ALWAYS, *options, workers=workers) for _ in range(2)]
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for(lambda: primary.call("SET", "k", "v") == "OK", what="writes are accepted")
    writers = Writers(primary, 8)
    for _ in range(20):
        returns = replica.log().count("Successful partial")
        primary.call("CLIENT", "KILL", "TYPE", "replica")
        wait_for(lambda: replica.log().count("Successful partial") > returns, what="the replica is back")
        time.sleep(0.1)
    assert "too few replicas have their changes" not in primary.log()
    assert not [reply for reply in writers.end() if reply != "OK" and not reply.startswith("NOREPLICAS")]


def test_a_write_quorum_does_not_wait_for_the_sync_of_everysec(start, workers):
    primary, _ = connected_nodes(start, workers, "--replica-write-quorum", 1, "--appendonly", "yes")
    wait_for(lambda: primary.call("SET", "counter", 0) == "OK", what="writes are accepted")

    syncs = []
    with primary.wire() as wire:
        for count in range(1, 6):
            assert wire.call("INCR", "counter") == count
            # In a transaction, WAITAOF does not wait. It tells whether the primary and the replica have synced.
            syncs += wire.pipeline([("MULTI",), ("WAITAOF", 0, 0, 0), ("EXEC",)])[-1]

    assert syncs.count([0, 0]) >= 2, syncs


def lose_quorum(node):
    """Leaves a primary with a change that no replica will confirm."""
    with node.wire() as wire:
        wire.send(command("PSYNC", "?", -1))  # The node keeps a log of its changes from now on.
        wire.until(b"FULLRESYNC")
    assert node.call("FUNCTION", "FLUSH") == "OK"
    assert node.call("CONFIG", "SET", "replica-write-quorum", 1, "replica-write-quorum-timeout", 200) == "OK"


def test_a_reply_without_keys_outlasts_the_end_of_the_lease(start, workers):
    options = (*ALWAYS, "--replica-write-quorum", 1, "--cluster-node-timeout", 2000)
    cluster = Cluster([start_member(start, *options, workers=workers) for _ in range(6)])
    primary, *others = cluster.nodes
    wait_for_value("OK", lambda: primary.call("SET", "{b}", 0))
    primary.call("DEBUG", "AOF-FLUSH-SLEEP", 100_000)
    for node in others:
        node.pause()

    with cluster.connections, primary.wire() as reader:

        def has_lost_its_lease():
            """Two writes keep the disk busy for longer than the first reply waits."""
            for _ in range(2):
                cluster.connections.enter_context(primary.wire()).send(command("INCR", "{b}"))
                reader.send(command("CLUSTER", "INFO"))
                time.sleep(0.02)
            replies = [reader.read(), reader.read()]
            assert all(isinstance(reply, bytes) for reply in replies), replies
            return b"cluster_state:fail" in replies[1]

        wait_for(has_lost_its_lease, 30, 0, "the primary stops serving")


class TestWithoutReplicas:
    """The first of two primaries owns the tag {b}, and the second {a}. The third has no slots. No quorum can come."""

    @pytest.fixture
    def nodes(self, start, workers):
        nodes = [start("apus", cluster=True, workers=workers) for _ in range(3)]
        join(nodes[:2])
        nodes[0].meet(nodes[2])
        wait_for_cluster(nodes)
        for node in nodes:
            lose_quorum(node)
        return nodes

    def test_replies_that_show_no_data_leave_at_once(self, nodes):
        requests = [("GET", "{a}"), ("MGET", "{a}", "{b}"), ("GET",), ("MULTI",), ("SET", "{a}", 1), ("EXEC",)]
        for node in (nodes[0], nodes[2]):
            with node.wire() as wire:
                words = [reply.split()[0] for reply in wire.pipeline(requests)]
            assert words == ["MOVED", "CROSSSLOT", "ERR", "OK", "MOVED", "EXECABORT"]
        assert nodes[2].call("DBSIZE") == 0

    def test_replies_that_show_data_still_wait(self, nodes):
        owner, _, spare = nodes
        for before, after in ((1, 0), (0, 1), (40, 40)):
            with owner.wire() as wire:
                wire.send(command("GET", "{a}") * before + command("GET", "{b}") + command("GET", "{a}") * after)
                assert b"NOQUORUM" in wire.until_closed()
        owner.call("CLUSTER", "SETSLOT", 3300, "MIGRATING", spare.id)
        spare.call("CLUSTER", "SETSLOT", 3300, "IMPORTING", owner.id)
        assert owner.call("GET", "{b}").startswith("NOQUORUM")  # ASK would show that the key is gone.
        with spare.wire() as wire:
            assert wire.call("ASKING") == "OK"
            assert wire.call("GET", "{b}").startswith("NOQUORUM")

    def test_a_blocked_client_is_redirected_at_once(self, start, workers):
        owner, other = nodes = [start("apus", cluster=True, workers=workers) for _ in range(2)]
        join(nodes)
        with owner.wire() as wire:
            wire.send(command("BLPOP", "{b}list", 0))
            wait_for(lambda: b"blocked_clients:1" in owner.call("INFO", "clients"))
            lose_quorum(owner)

            owner.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", other.id)

            assert wire.read().startswith("MOVED")
