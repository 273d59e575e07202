"""Forms clusters with replicas and keys, for the tests of identity, roles and secrets.

Of three primaries, the first owns the tag {b}, the second {c}, and the third {a}.
"""

from collections.abc import Sequence
from functools import partial
from typing import Any

from nodes import join, wait_for_cluster
from wire import wait_for

KEY_COUNT = 100


def form(primaries: Sequence[Any], replicas: Sequence[Any] = ()) -> None:
    """Gives the primaries equal shares of the slots. All replicas follow the first primary."""
    join(primaries)
    for replica in replicas:
        primaries[0].meet(replica)
    nodes = [*primaries, *replicas]
    wait_for_cluster(nodes)
    for replica in replicas:
        assert replica.call("CLUSTER", "REPLICATE", primaries[0].id) == "OK"
        replica.wait_for_link()
        wait_for(partial(is_known_as, "slave", replica.id, nodes), what="all know the replica")


def is_known_as(flag: str, identifier: str, nodes: Sequence[Any]) -> bool:
    return all(flag in node.flags(identifier) for node in nodes)


def fill(primary: Any, tag: str, replica_count: int = 0) -> None:
    """Writes keys with this hash tag, and waits until the replicas have them."""
    with primary.wire() as wire:
        assert set(wire.pipeline([("SET", f"{{{tag}}}{i}", i) for i in range(KEY_COUNT)])) == {"OK"}
        assert wire.call("WAIT", replica_count, 10_000) >= replica_count


def size(node: Any) -> Any:
    return node.call("DBSIZE")


def is_primary(node: Any) -> bool:
    return bool(node.call("ROLE")[0] == b"master")


def wait_for_promotion(replica: Any) -> None:
    def serves() -> bool:
        return is_primary(replica) and replica.info()["cluster_state"] == "ok"

    wait_for(serves, 40, 0.1, f"{replica} has taken over")
