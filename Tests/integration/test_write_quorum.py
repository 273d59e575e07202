"""With replica-write-quorum, writes that a client has seen or had acknowledged survive the failure of the primary."""

import functools
import itertools
import math
import threading
import time

import pytest

from linearizability import Operation, is_linearizable
from networks import Network
from nodes import join, wait_for_cluster
from wire import Closed, Error, Null, command, wait_for

pytestmark = pytest.mark.apus_only

#: With these errors a command has had no effect.
REFUSALS = ("MOVED", "CLUSTERDOWN", "LOADING", "NOREPLICAS", "READONLY", "TRYAGAIN")
OPTIONS = ["--replica-write-quorum", "1", "--repl-diskless-sync-delay", "0", "--replica-write-quorum-timeout", "1000"]


def test_the_linearizability_checker_finds_lost_writes_and_stale_reads():
    def write(called, returned, value):
        return Operation(called, returned, value, True)

    def read(called, returned, value):
        return Operation(called, returned, value, False)

    assert is_linearizable([write(0, 3, 1), read(1, 2, None), read(2, 3, 1)])
    assert is_linearizable([write(0, math.inf, 1), read(5, 6, None), read(7, 8, 1)])
    assert not is_linearizable([write(0, 1, 1), read(2, 3, None)])
    assert not is_linearizable([write(0, 4, 1), read(1, 2, 1), read(3, 4, None)])
    assert not is_linearizable([write(0, math.inf, 1), read(5, 6, 1), read(7, 8, None)])


class Shard:
    """A primary with two replicas, and two other primaries, which vote."""

    def __init__(self, start_node, workers):
        self.voters = [start_node("apus") for _ in range(2)]
        self.primary, *self.replicas = (start_node("apus", *OPTIONS, workers=workers) for _ in range(3))
        join([*self.voters, self.primary])
        for replica in self.replicas:
            self.voters[0].meet(replica)
        wait_for_cluster(self.nodes)
        for replica in self.replicas:
            assert replica.call("CLUSTER", "REPLICATE", self.primary.id) == "OK"
        for replica in self.replicas:
            replica.wait_for_link()
        # Writes are refused while there are too few replicas. The primary counts its replicas once a second.
        wait_for(lambda: self.primary.call("SET", "a", 0) == "OK", what="writes are accepted")

    @property
    def nodes(self):
        return [*self.voters, self.primary, *self.replicas]

    def new_primary(self):
        """Returns the replica that has replaced the primary, if one has."""
        for replica in self.replicas:
            if "master" in replica.flags(replica.id) and replica.info()["cluster_state"] == "ok":
                return replica
        return None


@pytest.fixture
def shard(start, workers):
    return Shard(functools.partial(start, cluster=True), workers)


@pytest.fixture
def network():
    with Network() as network:
        yield network


def test_replies_wait_until_a_replica_has_the_change(shard):
    with shard.primary.wire() as writer, shard.primary.wire() as reader:
        assert writer.call("SET", "a", 1) == "OK"  # slot 15495, which the primary owns
        for replica in shard.replicas:
            replica.pause()
        writer.send(command("SET", "a", 2))
        assert writer.is_quiet()
        # The other client must not see what could still be lost.
        reader.send(command("GET", "a"))
        assert reader.is_quiet()
        with shard.primary.wire() as other:
            assert other.call("PING") == "PONG"
            assert b"role:master" in other.call("INFO", "replication")

        shard.replicas[0].resume()

        assert writer.read() == "OK"
        assert reader.read() == b"2"
        shard.replicas[1].resume()


@pytest.fixture
def promoted(start, workers):
    """A server that has just left its primary, and that primary."""
    former = start("apus", *OPTIONS)
    node = start("apus", *OPTIONS, "--replicaof", *former.address, workers=workers)
    node.wait_for_link()
    assert node.call("REPLICAOF", "NO", "ONE") == "OK"
    return node, former


@pytest.mark.parametrize("write", [("INCR", "a"), ("EVAL", "return redis.call('INCR', KEYS[1])", 1, "a")])
def test_writes_wait_for_the_replicas_of_a_new_primary(promoted, write):
    node, former = promoted
    time.sleep(0.2)  # The node counts its replicas ten times a second.
    with node.wire() as writer:
        writer.send(command(*write))

        assert former.call("REPLICAOF", *node.address) == "OK"

        assert writer.read() == 1
    assert former.call("GET", "a") == b"1"


def test_a_new_primary_that_gets_no_replica_refuses_the_waiting_writes(promoted):
    node, _ = promoted

    assert node.call("SET", "a", 1).startswith("NOREPLICAS ")

    assert node.call("CONFIG", "SET", "replica-write-quorum", 0) == "OK"
    assert node.call("EXISTS", "a") == 0


def test_a_primary_without_its_quorum_does_not_delay_a_snapshot(start):
    primary = start("apus", *OPTIONS, "--repl-diskless-sync-delay", 600)

    start("apus", "--replicaof", *primary.address).wait_for_link()

    wait_for(lambda: primary.call("SET", "a", 1) == "OK", what="writes are accepted")


def test_a_client_learns_that_a_change_may_be_lost(shard):
    with shard.primary.wire() as writer:
        for replica in shard.replicas:
            replica.pause()
        reply = writer.call("SET", "a", 2)
        assert reply.startswith("NOQUORUM ") and writer.is_closed()
        for replica in shard.replicas:
            replica.resume()
    wait_for(lambda: shard.primary.call("GET", "a") == b"2", what="the replicas have the change after all")


def test_only_a_replica_with_the_confirmed_changes_replaces_the_primary(shard):
    behind, ahead = shard.replicas
    shard.primary.call("CONFIG", "SET", "replica-write-quorum-timeout", 9000)
    behind.pause()
    # The value is larger than the socket buffers, so the paused replica cannot receive all of it.
    assert shard.primary.call("SET", "a", "x" * (30 << 20)) == "OK"
    ahead.pause()
    shard.primary.kill()
    behind.resume()
    behind.wait_for_log("other replicas may have changes that clients know of")
    time.sleep(3)
    assert "slave" in behind.flags(behind.id)

    ahead.resume()

    wait_for(lambda: shard.new_primary() is ahead, 30, what="the other replica has taken over")
    # The read needs the quorum, and so a full copy, whose thread has a low priority.
    wait_for(lambda: ahead.call("STRLEN", "a") == 30 << 20, 120, what="the change is there")


def test_the_error_for_a_client_that_has_gone_reaches_no_other_client(start, workers):
    primary, replica = (start("apus", *OPTIONS, workers=workers) for _ in range(2))
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for(lambda: primary.call("SET", "a", 0) == "OK", what="writes are accepted")
    replica.pause()
    with primary.wire() as writer:
        identifier = writer.call("CLIENT", "ID")
        writer.send(command("SET", "a", 1))
        assert writer.is_quiet()
        assert primary.call("CLIENT", "KILL", "ID", identifier) == 1
    # One of these connections gets the descriptor of the writer.
    others = [primary.wire() for _ in range(8)]
    time.sleep(1.5)  # longer than `replica-write-quorum-timeout`
    for other in others:
        with other:
            assert other.call("PING") == "PONG"
    replica.resume()


class Traffic:
    """Clients that write and read a few keys, and find the new primary after a failover."""

    KEYS = [b"{a}%d" % number for number in range(5)]

    def __init__(self, shard, client_count):
        self.shard = shard
        self.history = {key: [] for key in self.KEYS}
        self.values = itertools.count(1)
        self.has_ended = False
        self.threads = [threading.Thread(target=self.run, args=(number,)) for number in range(client_count)]
        for thread in self.threads:
            thread.start()

    def run(self, number):
        ports = itertools.cycle([self.shard.primary, *self.shard.replicas])
        wire = None
        for turn in itertools.count(number):
            if self.has_ended:
                return
            key, is_write = self.KEYS[turn % len(self.KEYS)], turn % 3 == 0
            value = b"%d" % next(self.values)
            called = time.monotonic()
            try:
                wire = wire or next(ports).wire(timeout=3)
                reply = wire.call("SET", key, value) if is_write else wire.call("GET", key)
            except (OSError, Closed):
                reply, wire = None, None
            returned = time.monotonic()
            if isinstance(reply, Error) and reply.startswith(REFUSALS):
                wire = None
                time.sleep(0.01)
                continue
            if reply is None or isinstance(reply, Error):
                returned, wire = math.inf, None
            if not is_write:
                value = None if isinstance(reply, Null) else reply
            self.history[key].append(Operation(called, returned, value, is_write))

    def end(self):
        self.has_ended = True
        for thread in self.threads:
            thread.join()


@pytest.mark.parametrize("restarts", [False, True], ids=["stays down", "restarts at once"])
@pytest.mark.slow
def test_histories_are_linearizable_when_the_primary_dies(shard, restarts):
    traffic = Traffic(shard, client_count=8)
    try:
        time.sleep(2)
        shard.primary.kill()
        if restarts:
            shard.primary.start()
        wait_for(shard.new_primary, 30, what="a replica has taken over")
        taken_over = time.monotonic()
        time.sleep(2)
    finally:
        traffic.end()

    check(traffic.history, taken_over)


def check(histories, taken_over):
    """Checks that each key has a linearizable history, and an acknowledged write after the time `taken_over`."""
    for key, operations in histories.items():
        assert any(o.is_write and taken_over < o.called and o.returned < math.inf for o in operations)
        assert is_linearizable(operations), f"the history of {key} is not linearizable"


# Faults of a primary. Each function returns the function that ends the fault. The `lose_…` faults only drop packets
# between nodes, so clients can still reach the primary.


def stop(shard):
    shard.primary.pause()
    return shard.primary.resume


def cut_off(shard):
    host = shard.primary.network_host
    host.disconnect()
    return host.reconnect


def lose_sent_packets(shard):
    return lose_packets([(shard.primary, node) for node in shard.nodes if node is not shard.primary])


def lose_received_packets(shard):
    return lose_packets([(node, shard.primary) for node in shard.nodes if node is not shard.primary])


def lose_packets(pairs):
    for sender, receiver in pairs:
        sender.network_host.drop_packets_to(receiver.network_host)

    def end():
        for sender, receiver in pairs:
            sender.network_host.deliver_packets_to(receiver.network_host)

    return end


@pytest.mark.parametrize("fault", [stop, cut_off, lose_sent_packets, lose_received_packets], ids=lambda fault: fault.__name__)
@pytest.mark.slow
def test_histories_are_linearizable_when_the_primary_returns(start, workers, network, fault):
    shard = Shard(functools.partial(network.start_node, start), workers)
    traffic = Traffic(shard, client_count=8)
    try:
        time.sleep(2)
        end_fault = fault(shard)
        wait_for(shard.new_primary, 30, what="a replica has taken over")
        taken_over = time.monotonic()
        time.sleep(1)
        end_fault()
        shard.primary.wait_for_link()
        time.sleep(1)
    finally:
        traffic.end()

    check(traffic.history, taken_over)
    new_primary = shard.new_primary()
    for key in Traffic.KEYS:
        with shard.primary.wire() as wire:
            assert wire.call("READONLY") == "OK"
            wait_for(lambda: wire.call("GET", key) == new_primary.call("GET", key), what="the former primary has the same data")
