"""Writes and finds keys in single-shard databases."""

import itertools
from typing import Any

from gateways import Cluster, slot_of
from wire import Wire

NAME = "single-shard-databases"
#: The slots are those of the formula in docs/internals/placement.md.
SLOTS = {3: 12291, 8: 1032, 9: 9225}
#: A tag with the slot of database 8, by which `Cluster` moves it.
TAG = next(tag for number in itertools.count() if slot_of(tag := f"{{{number}}}") == SLOTS[8])
KEYS = [f"key{number}" for number in range(40)]


def connect(cluster: Cluster, database: int, node: Any = None) -> Any:
    wire = cluster.connect(node or cluster.replica(2))
    assert wire.call("SELECT", database) == "OK"
    return wire


def fill(wire: Wire) -> None:
    assert wire.call("MSET", *(word for key in KEYS for word in (key, key))) == "OK"


def has_all(wire: Wire) -> bool:
    return bool(wire.call("MGET", *KEYS) == [key.encode() for key in KEYS])


def size(node: Any, database: int) -> Any:
    with node.wire() as wire:
        return wire.pipeline([("SELECT", database), ("DBSIZE",)])[1]
