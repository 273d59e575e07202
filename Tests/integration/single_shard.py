"""Forms a cluster of one shard with `cluster-allow-cross-slot`."""

from collections.abc import Callable
from typing import Any

from nodes import SLOTS, wait_for_cluster
from wire import wait_for

SECRET = ("--cluster-secret", "a secret that is long enough")
CROSS_SLOT = (*SECRET, "--cluster-allow-cross-slot", "yes")


def connect(nodes: list[Any], replica_count: int) -> list[Any]:
    """Gives all slots to the first node, and makes the next ones its replicas. Further nodes stay empty."""
    primary, replicas = nodes[0], nodes[1 : replica_count + 1]
    primary.add_slots(0, SLOTS - 1)
    for node in nodes[1:]:
        primary.meet(node)
    wait_for_cluster(nodes)
    for replica in replicas:
        assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    for replica in replicas:
        replica.wait_for_link()
    wait_for(lambda: all(len(node.call("CLUSTER", "REPLICAS", primary.id)) == replica_count for node in nodes))
    return nodes


def form(
    start: Callable[..., Any], *options: object, replicas: int = 0, spares: int = 0, workers: int | None = None
) -> list[Any]:
    """Returns the primary, its replicas, and the empty nodes."""
    count = 1 + replicas + spares
    return connect(
        [start("apus", *CROSS_SLOT, *options, cluster=True, workers=workers) for _ in range(count)], replicas
    )
