"""The operations on the data: saves, large reads, a full shard, and ways back to earlier data."""

import contextlib
import shutil
from collections.abc import Callable
from functools import partial

from fleet import retry
from layout import require_synchronized
from servers import Unsettled
from swarm.catalog import Fault, Feature
from swarm.checks.copies import back_up
from swarm.checks.memory import excesses_of_used_memory
from swarm.clients import ballast, documents
from swarm.clients.random_commands import SCRATCH_DATABASE
from swarm.deployment import HIDDEN_FLUSHDB
from swarm.draw import BASE_BYTES, KB, MB
from swarm.faults import consumers, disasters, leaving, members, placement, regions, scripts, strain, topology
from swarm.faults.scene import Scene
from swarm.findings import Check
from swarm.site import Words
from wire import Error

LARGE_VALUE_BYTES = 50 * KB
FILLER_BYTES = 8 * KB
FILLERS_PER_BATCH = 32


def save(scene: Scene) -> None:
    """Each node of the shard writes a snapshot or rewrites its append-only file."""
    scene.cue()
    for node in scene.shard.members:
        words = scene.chance.choice([("BGSAVE", "SCHEDULE"), ("BGREWRITEAOF",)])
        scene.note(f"{words[0]} on {node}")
        with contextlib.suppress(Unsettled):
            node.call(*words)


def large_read(scene: Scene) -> None:
    """Adds large strings to the shard, reads them with one MGET, and deletes them. With a tier, they exceed memory."""
    site, tag = scene.site, scene.hash_tag()
    scene.effects.read_bytes = int(1.5 * ballast.bytes_per_shard(site.draw))
    count = scene.effects.read_bytes // LARGE_VALUE_BYTES
    values = {f"{tag}large:{number}": scene.chance.randbytes(LARGE_VALUE_BYTES) for number in range(count)}
    site.send([("SET", name, value) for name, value in values.items()])
    scene.note(f"read {scene.effects.read_bytes // MB} MB from the shard of {scene.shard.primary}")
    scene.cue()
    [replies] = site.send([("MGET", *values)])
    # The checks after the round report evicted keys.
    if any(reply and reply != value for value, reply in zip(values.values(), replies, strict=True)):
        scene.report(Check.WRITES, "a large MGET has returned other bytes")
    site.send([("DEL", name) for name in values])


def fill(scene: Scene) -> None:
    """Writes hashes until the shard evicts or refuses. Then it removes fields, and deletes the hashes."""
    site, draw = scene.site, scene.site.draw
    room_bytes = draw.sizes.memory_bytes - BASE_BYTES + (draw.sizes.tier_bytes if Feature.TIER in draw else 0)
    tag, names = scene.hash_tag(), list[str]()

    def takes_more() -> bool:
        batch = [f"{tag}filler:{len(names) + number}" for number in range(FILLERS_PER_BATCH)]
        writes = [("HSET", name, "body", scene.chance.randbytes(FILLER_BYTES), "draft", 1) for name in batch]
        with site.gateway() as wire:
            errors = [reply for reply in wire.pipeline(writes) if isinstance(reply, Error)]
        if errors and not errors[0].startswith("OOM"):
            raise Unsettled(f"a filler gets the reply {errors[0]}")
        names.extend(batch)
        return not errors and not has_evicted()

    def has_evicted() -> bool:
        for node in scene.shard.members if Feature.EVICTION in draw else ():
            with contextlib.suppress(Unsettled):
                if node.is_running and node.fields("INFO", "stats")["evicted_keys"] != "0":
                    return True
        return False

    scene.effects.is_full = True
    scene.note(f"fill the shard of {scene.shard.primary}")
    scene.cue()
    while len(names) * FILLER_BYTES < 4 * room_bytes and retry(takes_more):
        pass
    held_bytes = len(names) * FILLER_BYTES + ballast.bytes_per_shard(draw)
    scene.note(f"it is full with {held_bytes // MB} of {room_bytes // MB} MB")
    if held_bytes < room_bytes / 2 and not scene.effects.had_lower_limit:
        symptom = f"a shard is full with {held_bytes // MB} MB, and has room for {room_bytes // MB} MB"
        scene.report(Check.ROOM, symptom)
    scene.chance.shuffle(names)  # In their order, the removals would free whole segments of the tier.
    for start in range(0, len(names) // 2, 8 * FILLERS_PER_BATCH):
        site.send([("HDEL", name, "draft") for name in names[start : start + 8 * FILLERS_PER_BATCH]])
        if excess := next(excesses_of_used_memory(site, scene.shard.members), None):
            scene.report(Check.MEMORY, f"after HDEL, {excess}")
            break
    site.send([("DEL", name) for name in names])


def flush(scene: Scene) -> None:
    name = HIDDEN_FLUSHDB if Feature.RENAMING in scene.site.draw else "FLUSHDB"
    scene.note(f"{name} of the database {SCRATCH_DATABASE}")
    mode = scene.chance.choice(["SYNC", "ASYNC"])
    scene.cue()
    scene.site.send([("SELECT", SCRATCH_DATABASE), ("SET", "flushed", 1), (name, mode)])


def reindex(scene: Scene) -> None:
    index = scene.chance.choice(list(documents.SCHEMAS))
    scene.note(f"drop the index {index}, and create it again")
    scene.cue()
    scene.site.send([("FT._DROPINDEXIFX", index)])
    documents.create_index(scene.site, index)


def restore(scene: Scene) -> None:
    """Replaces the data of the cluster by its own backup."""
    site = scene.site
    folder = back_up(site)
    scene.note("restore the cluster from its own backup")
    site.run_cluster_tool("restore", folder, "--flush", "--yes")
    shutil.rmtree(folder)


def rollback(scene: Scene) -> None:
    """All nodes of the shard go back to their last snapshots, which lack one write."""
    site, shard = scene.site, scene.shard
    name = f"{scene.hash_tag()}rolled-back"

    def on_all_members(words: Words) -> None:
        retry(partial(require_synchronized, shard.primary, shard.replicas))
        for node in shard.members:
            retry(partial(node.call, *words))

    scene.note(f"roll {list(shard.members)} back with DEBUG RELOAD NOSAVE")
    site.send([("SET", name, "saved")])
    on_all_members(("SAVE",))
    site.send([("SET", name, "discarded")])
    on_all_members(("DEBUG", "RELOAD", "NOSAVE"))
    if Feature.APPEND_ONLY in site.draw:
        on_all_members(("BGREWRITEAOF",))  # As in Redis, the append-only file knows nothing of the reload.


OPERATIONS: dict[Fault, Callable[[Scene], None]] = {
    Fault.FAILOVER: topology.failover,
    Fault.MOVE_SLOTS: topology.move_slots,
    Fault.MOVE_KEYS: topology.move_keys,
    Fault.ABANDON_MOVE: topology.abandon_move,
    Fault.OVERFILL: topology.overfill,
    Fault.REPLACE_NODE: topology.replace_node,
    Fault.ADD_SHARD: topology.add_shard,
    Fault.REMOVE_SHARD: topology.remove_shard,
    Fault.RENEW_SHARD: members.renew_shard,
    Fault.FORGET: members.forget,
    Fault.SAVE: save,
    Fault.LARGE_READ: large_read,
    Fault.FILL: fill,
    Fault.FLUSH: flush,
    Fault.REINDEX: reindex,
    Fault.RESTORE: restore,
    Fault.ROLLBACK: rollback,
    Fault.SCRIPT_BURST: scripts.burst,
    Fault.LONG_SCRIPTS: scripts.long_scripts,
    Fault.STRAIN: strain.strain,
    Fault.PLACE: placement.place,
    Fault.LEAVE: leaving.leave,
    Fault.CONSUME: consumers.consume,
    Fault.LOSE_SHARD: disasters.lose_shard,
    Fault.LOSE_MAJORITY: disasters.lose_majority,
    Fault.LOSE_DATA: disasters.lose_data,
    Fault.LOSE_CLUSTER: disasters.lose_cluster,
    Fault.SWITCH: regions.switch,
    Fault.PROMOTE: regions.promote,
    Fault.LOSE_STANDBY: regions.lose_standby,
    Fault.THREE_REGIONS: regions.three_regions,
}
