"""Reads the lists from a healthy cluster while no client runs, and checks that the right nodes have them."""

from collections.abc import Sequence

from cluster import Cluster, Layout
from servers import Server, Unsettled
from workload import read_keys, slot_of


def read_lists(cluster: Cluster, keys: Sequence[str]) -> tuple[Layout, dict[str, list[bytes]]]:
    """Returns the layout and the lists. Raises Unsettled if a replica differs, or a node has keys of another shard."""
    layout = cluster.healthy_layout()
    lists: dict[str, list[bytes]] = {}
    for primary in layout.primaries:
        wanted = [key for key in keys if layout.owner(slot_of(key)) is primary]
        names, values = _read_node(primary, layout, wanted)
        for replica in cluster.shards[primary.shard]:
            if replica is primary:
                continue
            copied_names, copied_values = _read_node(replica, layout, wanted)
            differing = (names ^ copied_names) | {key for key in wanted if values[key] != copied_values[key]}
            if differing:
                raise Unsettled(f"{replica} differs from its primary {primary} in the keys {sorted(differing)[:5]}")
        lists |= values
    # A late hand-over may have changed the roles meanwhile.
    if cluster.healthy_layout() != layout:
        raise Unsettled("the layout keeps changing")
    return layout, lists


def _read_node(server: Server, layout: Layout, keys: Sequence[str]) -> tuple[set[str], dict[str, list[bytes]]]:
    """Returns the names of all keys of the node, and the lists of `keys`."""
    names = {name.decode() for name in server.pipeline([("READONLY",), ("KEYS", "*")])[1]}
    if foreign := [name for name in names if layout.owner(slot_of(name)).shard != server.shard]:
        raise Unsettled(f"{server} has keys of slots that its shard does not own: {sorted(foreign)[:5]}")
    return names, read_keys(server, keys)
