"""CLUSTER EVENTS. docs/console.md lists the kinds of events."""

import pytest

from nodes import join, wait_for_cluster
from wire import Error, wait_for

pytestmark = pytest.mark.apus_only


def events(node, *after):
    replies = node.call("CLUSTER", "EVENTS", *after)
    texts = ([word.decode() if isinstance(word, bytes) else word for word in reply] for reply in replies)
    return [dict(zip(words[::2], words[1::2], strict=True)) for words in texts]


def of_kind(node, kind):
    return [(event["node"], event.get("other"), event.get("slots")) for event in events(node) if event["kind"] == kind]


def test_a_handshake_is_recorded_and_heartbeats_are_not(start):
    first, second = (start("apus", "--cluster-node-timeout", 1000, cluster=True) for _ in range(2))
    first.meet(second)
    wait_for_cluster([first, second], slots=False)
    wait_for(lambda: int(first.info()["cluster_stats_messages_pong_received"]) > 4)

    def story(node):
        return [(event["kind"], event["node"], event["address"]) for event in events(node)]

    for node, other, greeting in ((first, second, "meet"), (second, first, "ping")):
        address = f"127.0.0.1:{other.port}"
        assert story(node) == [(greeting, node.id, address), ("pong", other.id, address), ("joined", other.id, address)]
    assert events(first, events(first)[0]["id"])[0]["kind"] == "pong"
    assert events(first, 2**63 - 1) == []
    assert all(isinstance(first.call("CLUSTER", "EVENTS", *words), Error) for words in (["x"], [1, 2]))


def test_moves_of_slots_are_recorded(start):
    source, target = nodes = [start("apus", cluster=True) for _ in range(2)]
    join(nodes)
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 9, "NODE", target.id)
    wait_for(lambda: of_kind(source, "moved"))
    assert of_kind(source, "moving") == of_kind(source, "moved") == [(source.id, target.id, "0-9")]

    for slot in range(100, 110):
        target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        target.call("CLUSTER", "SETSLOT", slot, "NODE", target.id)
    assert of_kind(target, "moved") == [(source.id, target.id, "100-109")]
