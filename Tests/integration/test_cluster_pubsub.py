"""Publish/subscribe in a cluster of Apus, Redis and Valkey: messages reach the subscribers on all nodes, and shard channels
belong to the owner of their slot.
"""

import contextlib
import itertools

import pytest

from nodes import join, slot_owners
from wire import Error, command, wait_for

pytestmark = pytest.mark.apus_only

KINDS = ["apus", "redis", "valkey"]
#: The slot of this channel is 5061, which the first of three nodes serves.
CHANNEL = "bar"


@pytest.fixture(scope="module")
def mixed(lasting, workers):
    """Returns (primaries, replicas), each with Apus, Redis and Valkey. All replicas follow the Apus primary."""
    primaries = [lasting(kind, cluster=True, workers=workers if kind == "apus" else None) for kind in KINDS]
    join(primaries)
    # A replica that learns of the other primaries after CLUSTER REPLICATE would move to one of them five seconds later.
    stay = ("--cluster-allow-replica-migration", "no")
    replicas = [lasting(kind, *stay, cluster=True, workers=workers if kind == "apus" else None) for kind in KINDS]
    for replica in replicas:
        replica.meet(primaries[0])
        wait_for(lambda: primaries[0].id in replica.nodes(), what="the replica knows its primary")
        wait_for(lambda: replica.call("CLUSTER", "REPLICATE", primaries[0].id) == "OK", what="the node becomes a replica")
    for replica in replicas:
        replica.wait_for_link()
    nodes = primaries + replicas
    wait_for(lambda: len({slot_owners(node) for node in nodes}) == 1, 30, what="all agree on the slots")
    with contextlib.ExitStack() as stack:
        # A message can get lost while the links of a new node are still being opened.
        wires = [stack.enter_context(node.wire()) for node in nodes]
        for wire in wires:
            wire.call("SUBSCRIBE", "ready")
        for number, node in enumerate(nodes):
            wait_for(lambda: all(hears(wire, node, number) for wire in wires), 30, what=f"all nodes get messages of {node}")
        # A shard message goes only to the nodes that the sender already knows as members of its shard.
        shard = [primaries[0], *replicas]
        wires = [stack.enter_context(node.wire()) for node in shard]
        for wire in wires:
            wire.call("SSUBSCRIBE", f"{{{CHANNEL}}}ready")
        for number, node in enumerate(shard):
            wait_for(
                lambda: all(hears(wire, node, number, "SPUBLISH", f"{{{CHANNEL}}}ready") for wire in wires), 30,
                what=f"the shard gets messages of {node}",
            )
    return primaries, replicas


def hears(wire, node, number, verb="PUBLISH", channel="ready"):
    """Publishes a message, and returns whether it arrives."""
    node.call(verb, channel, number)
    wire.socket.settimeout(0.5)
    try:
        while wire.read()[2] != str(number).encode():
            pass
        return True
    except TimeoutError:
        return False


def subscribe(nodes, *words):
    wires = [node.wire() for node in nodes]
    for wire in wires:
        reply = wire.call(*words)
        assert not isinstance(reply, Error), reply
    return wires


def test_messages_reach_all_nodes(mixed):
    nodes = mixed[0] + mixed[1]
    wires = subscribe(nodes, "SUBSCRIBE", "news")
    patterns = subscribe(nodes, "PSUBSCRIBE", "n*")
    for index, node in enumerate(nodes):
        assert node.call("PUBLISH", "news", f"from {index}") == 2
        for wire in wires:
            assert wire.read() == [b"message", b"news", f"from {index}".encode()]
        for wire in patterns:
            assert wire.read() == [b"pmessage", b"n*", b"news", f"from {index}".encode()]
    for wire in wires + patterns:
        assert wire.is_quiet(0.05)
        wire.close()


def test_shard_messages_reach_only_the_shard(mixed):
    primaries, replicas = mixed
    nodes = [primaries[0], *replicas]
    wires = subscribe(nodes, "SSUBSCRIBE", CHANNEL)
    for index, node in enumerate(nodes):
        assert node.call("SPUBLISH", CHANNEL, f"from {index}") == 1
        for wire in wires:
            assert wire.read() == [b"smessage", CHANNEL.encode(), f"from {index}".encode()]
    for wire in wires:
        assert wire.is_quiet(0.05)
        wire.close()


@pytest.mark.parametrize("words", [
    ("SSUBSCRIBE", "a"), ("SPUBLISH", "a", "x"), ("SUNSUBSCRIBE", "a"), ("SSUBSCRIBE", "a", "b"), ("SSUBSCRIBE", "{a}1", "{a}2"),
    ("SUNSUBSCRIBE", "a", "b"), ("SUNSUBSCRIBE",),
], ids=" ".join)
def test_errors_are_those_of_the_other_servers(mixed, words):
    """Two primaries of different kinds and the replica of Apus give the same replies."""
    def replies(node):
        with node.wire() as wire:
            first = wire.call(*words)
            wire.send(command("PING"))
            return first, wire.read()

    # The channel "a" belongs to the last primary.
    seen = [replies(node) for node in mixed[0][:2]]
    ours = replies(next(node for node in mixed[1] if node.kind == "apus"))

    assert all(reply == seen[0] for reply in seen), seen
    assert ours == seen[0]


@pytest.mark.parametrize("source, target", [pair for pair in itertools.permutations(range(3), 2) if 0 in pair])
def test_subscribers_are_told_when_the_slot_leaves(mixed, source, target):
    giver, taker = mixed[0][source], mixed[0][target]
    slot = giver.call("CLUSTER", "KEYSLOT", CHANNEL)
    owner = next(node for node in mixed[0] if node.call("CLUSTER", "COUNTKEYSINSLOT", slot) == 0 and serves(node, CHANNEL))
    if owner is not giver:
        move(mixed[0], owner, giver, slot)
    with giver.wire() as subscriber:
        subscriber.call("SSUBSCRIBE", CHANNEL)
        subscriber.call("SUBSCRIBE", "other")
        assert giver.call("SPUBLISH", CHANNEL, "before") == 1
        assert subscriber.read() == [b"smessage", CHANNEL.encode(), b"before"]

        move(mixed[0], giver, taker, slot)

        assert subscriber.read() == [b"sunsubscribe", CHANNEL.encode(), 0]
        subscriber.send(command("PING"))
        assert subscriber.read() == [b"pong", b""]
    move(mixed[0], taker, mixed[0][0], slot)


def serves(node, channel):
    return not isinstance(node.call("SPUBLISH", channel, "x"), Error)


def agree_on_epochs(nodes):
    """Whether each primary has an epoch of its own, and knows those of the others."""
    ids = [node.id for node in nodes]
    views = {tuple(lines[id][6] for id in ids) for lines in (node.nodes() for node in nodes)}
    return len(views) == 1 and len(set(views.pop())) == len(nodes)


def move(nodes, giver, taker, slot):
    if giver is taker:
        return
    # The taker chooses its epoch without a vote. If it does not know the giver's epoch yet, its own may be too low.
    # The other nodes then ignore its claim.
    wait_for(lambda: agree_on_epochs(nodes), 30, what="all primaries agree on their epochs")
    assert taker.call("CLUSTER", "SETSLOT", slot, "IMPORTING", giver.id) == "OK"
    assert giver.call("CLUSTER", "SETSLOT", slot, "MIGRATING", taker.id) == "OK"
    assert taker.call("CLUSTER", "SETSLOT", slot, "NODE", taker.id) == "OK"
    assert giver.call("CLUSTER", "SETSLOT", slot, "NODE", taker.id) == "OK"
    wait_for(
        lambda: all(node is taker or f":{taker.port}" in str(node.call("SPUBLISH", CHANNEL, "x")) for node in nodes), 30,
        what="all nodes know the new owner",
    )


@pytest.mark.parametrize("allowed", ["yes", "no"])
def test_channels_while_the_cluster_is_down(start, workers, allowed):
    nodes = [start(kind, "--cluster-allow-pubsubshard-when-down", allowed, cluster=True, workers=workers) for kind in ("apus", "redis")]
    for node in nodes:
        node.add_slots(0, 16000)

    replies = [[node.call("SPUBLISH", channel, "x") for channel in (CHANNEL, "a", "{x}1")] for node in nodes]

    assert replies[0] == replies[1]
