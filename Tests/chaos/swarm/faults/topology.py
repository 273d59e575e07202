"""The operations that change roles, slots and members.

A disruption may make an operation fail, which is no finding. The cluster must become healthy in any case.
"""

import contextlib
import itertools
import time
from collections.abc import Collection, Iterator, Sequence
from functools import partial

from fleet import retry
from layout import Layout, require_no_migration, slot_of
from servers import Server, Unsettled, Violation
from settings import PATIENCE_SECONDS, PORT, SHARD_COUNT
from swarm.catalog import Fault, Feature
from swarm.clients.tokens import keys_in
from swarm.draw import MB, Round
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.ledger import QUEUE_SLOTS
from swarm.site import Site, ask, talking_to

DATABASE_COUNT = 16
#: With these faults, the primary of the round's shard may pause for a planned failover.
HAND_OVERS = frozenset({Fault.FAILOVER, Fault.REPLACE_NODE, Fault.REMOVE_SHARD})
ATOMIC_MOVES = frozenset({Fault.MOVE_SLOTS, Fault.ADD_SHARD, Fault.REMOVE_SHARD})
STANDSTILLS = frozenset({Fault.STOP, Fault.HANG, Fault.LIMP, Fault.SLOW_NODE, Fault.MINORITY})
#: A full node has this much room for the clients, and the slot that is sent to it is three times as large.
ROOM_BYTES = 4 * MB


def prepare(site: Site, operation: Fault | None) -> Layout:
    """Gives the cluster the number of shards that the operation needs, and no spare node."""
    layout = site.wait_for_health()
    surplus = [
        *layout.spares,
        *(node for shard in layout.shards for node in shard.replicas[site.shape.replica_count :]),
    ]
    if operation is Fault.ADD_SHARD and len(layout.shards) > SHARD_COUNT:
        surplus += layout.shards[-1].members[: site.shape.shard_size]
    if surplus:
        _drain(site, surplus)
        layout = site.wait_for_health()
    if operation is Fault.REMOVE_SHARD and len(layout.shards) == SHARD_COUNT:
        _add(site, site.shape.shard_size)
        layout = site.wait_for_health()
    return layout


def tags_of(layout: Layout, primaries: Collection[Server]) -> set[bytes]:
    """Returns the names of their keys of the ledger, which are also the hash tags of the pipelines."""
    return {key.name for key in keys_in(0) if layout.owner(slot_of(key.name)) in primaries}


def handing_over(scene: Scene, faults: Round) -> tuple[Server, ...]:
    """A primary that pauses for a failover may answer with stale values, and so may the stopped target of a move."""
    if faults.operation in ATOMIC_MOVES and (faults.disruption in STANDSTILLS or faults.second):
        return scene.layout.primaries
    return (scene.shard.primary,) if faults.operation in HAND_OVERS else ()


def failover(scene: Scene) -> None:
    replica = scene.chance.choice(scene.shard.replicas)
    with _attempt(scene, f"CLUSTER FAILOVER on {replica}"):
        replica.call("CLUSTER", "FAILOVER")


def move_slots(scene: Scene) -> None:
    """Moves some hundreds of slots atomically."""
    source, target = scene.shard.primary, scene.partner.primary
    slot = scene.chance.choice(_queue_slots(scene) or _busy_slots(scene))
    first, last = next((first, last) for first, last, _ in scene.layout.ranges if first <= slot <= last)
    bounds = max(first, slot - 150), min(last, slot + 150)
    with _attempt(scene, f"move the slots {bounds} from {source} to {target}"):
        source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *bounds, "NODE", target.identifier)


def move_keys(scene: Scene) -> None:
    """Moves some slots key by key, as `redis-cli --cluster reshard` does."""
    source, target = scene.shard.primary, scene.partner.primary
    slots = _busy_slots(scene)
    try:
        for slot in _queue_slots(scene) + scene.chance.sample(slots, min(4, len(slots))):
            scene.note(f"move the slot {slot} key by key from {source} to {target}")
            list(_move_slot(scene.site, slot, source, target))
    except Unsettled as reason:
        # On a busy machine, a failover can come at any time.
        scene.note(f"close the slot with the tool, because {reason}")
        retry(partial(_close_slots, scene.site))


def abandon_move(scene: Scene) -> None:
    """A move key by key stops at a random step, and `apus cluster check --fix` closes its slot."""
    source, target, slot = scene.shard.primary, scene.partner.primary, scene.chance.choice(_busy_slots(scene))
    steps = list(itertools.islice(_move_slot(scene.site, slot, source, target), scene.chance.randint(1, 4)))
    scene.note(f"abandon the move of the slot {slot} from {source} to {target} after {steps}")
    time.sleep(1)
    retry(partial(_close_slots, scene.site))


def overfill(scene: Scene) -> None:
    """An administrator sends a slot to a node that evicts keys, and has no room for it."""
    site, source, target, tag = scene.site, scene.shard.primary, scene.partner.primary, scene.hash_tag()
    keys = [f"{tag}large:{number}" for number in range(200)]
    settings = {node: node.call("CONFIG", "GET", "maxmemory", "maxmemory-policy") for node in (source, target)}
    source.call("CONFIG", "SET", "maxmemory", 0)
    source.pipeline([("SET", key, scene.chance.randbytes(3 * ROOM_BYTES // len(keys))) for key in keys])
    # `used_memory` follows the base of the process with a delay, and may rise to what the allocator has given out.
    memory = target.fields("INFO", "memory")
    limit = max(int(memory["used_memory"]), int(memory["allocator_allocated"])) + ROOM_BYTES
    target.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)
    with _attempt(scene, f"move the large slot {slot_of(tag)} from {source} to the nearly full {target}"):
        source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *[slot_of(tag)] * 2, "NODE", target.identifier)
    time.sleep(1)
    retry(partial(require_no_migration, source))
    if count := int(target.fields("INFO", "stats")["evicted_keys"]):
        scene.report(Check.ROOM, f"{target} has evicted {count} keys for a move")
    site.send([("DEL", *keys)])
    time.sleep(1)  # The memory of the keys is freed in the background.
    for node, former in settings.items():
        node.call("CONFIG", "SET", *former)


def replace_node(scene: Scene) -> None:
    _add(scene.site, 1)
    _drain(scene.site, [scene.chance.choice(scene.shard.members)])
    _cue_amid_steps(scene)


def add_shard(scene: Scene) -> None:
    _add(scene.site, scene.site.shape.shard_size)
    _cue_amid_steps(scene)


def remove_shard(scene: Scene) -> None:
    _drain(scene.site, scene.shard.members)
    _cue_amid_steps(scene)


def _cue_amid_steps(scene: Scene) -> None:
    """The autopilot begins within a second, and needs some seconds for all its steps."""
    time.sleep(scene.chance.uniform(0, 4))
    scene.cue()


def _add(site: Site, count: int) -> None:
    site.note(f"start the new nodes {[site.fleet.start_empty() for _ in range(count)]}")


def _drain(site: Site, nodes: Sequence[Server]) -> None:
    site.note(f"drain {list(nodes)}")
    for node in nodes:
        retry(partial(site.fleet.drain, [node]))


def _queue_slots(scene: Scene) -> list[int]:
    """Returns the slots of the shard's single-shard databases that have keys of the ledger."""
    slots = QUEUE_SLOTS.values() if Feature.PLACEMENT in scene.site.draw else ()
    return [slot for slot in slots if scene.layout.owner(slot) is scene.shard.primary]


def _busy_slots(scene: Scene) -> list[int]:
    """Returns the slots of the shard that have keys of the ledger."""
    names = [key.name.decode() for key in keys_in(0)]
    return [slot_of(name) for name in names if scene.owns(name)] or [slot_of(scene.hash_tag())]


def _move_slot(site: Site, slot: int, source: Server, target: Server) -> Iterator[str]:
    """Yields after each step."""
    require_no_migration(source)
    target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.identifier)
    yield "importing"
    source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.identifier)
    yield "migrating"
    options = (1000 * PATIENCE_SECONDS, "REPLACE", "AUTH2", "admin", site.deployment.password("admin"))
    with talking_to(source), source.connect(PATIENCE_SECONDS) as wire:
        for database in range(DATABASE_COUNT):
            while names := ask(wire, [("SELECT", database), ("CLUSTER", "GETKEYSINSLOT", slot, 10)])[1]:
                ask(wire, [("MIGRATE", target.host, PORT, name, database, *options) for name in names])
                yield f"{len(names)} keys"
    for node in target, source:
        node.call("CLUSTER", "SETSLOT", slot, "NODE", target.identifier)


def _close_slots(site: Site) -> None:
    # The exit code also reports warnings that have nothing to do with slots.
    with contextlib.suppress(Violation):
        site.deployment.run_cluster_tool(site.running[0].host, "check", "--fix", "--yes")
    if open_ends := [node for node in site.running if b"[" in node.call("CLUSTER", "NODES")]:
        raise Unsettled(f"{open_ends} have open slots")


@contextlib.contextmanager
def _attempt(scene: Scene, description: str) -> Iterator[None]:
    scene.cue()
    scene.note(description)
    try:
        yield
    except Unsettled as reason:
        scene.note(f"that has failed: {reason}")
