"""Nodes that neither work nor die: their disks are slow, hung or full, or their processes run only now and then."""

import math
import time

from servers import Server
from settings import NODE_TIMEOUT_SECONDS
from swarm.checks.progress import takes_writes
from swarm.faults.blows import last
from swarm.faults.files import SPOOL
from swarm.faults.scene import Scene
from swarm.findings import Check
from worlds.virtual import DiskCall

#: So many of the faults of a primary last until its shard should have got over them.
LASTING_SHARE = 0.3
RELIEF_SECONDS = 10 * NODE_TIMEOUT_SECONDS
#: The beginnings of the names of a node's files. The empty one stands for all.
PARTS = ("", "", "", "appendonlydir", SPOOL, "nodes.conf", "tier")
CALLS = (DiskCall.SYNC, DiskCall.SYNC | DiskCall.WRITE, DiskCall.OPEN, DiskCall.RENAME, ~DiskCall(0))


def slow_disk(scene: Scene, node: Server) -> None:
    seconds, calls = scene.log_uniform(0.005, 0.5), scene.chance.choice(CALLS)
    scene.note(f"{calls.name} takes {seconds * 1000:.0f} ms")
    with scene.lockstep.slow_disk(f"{node.folder}/", calls, seconds):
        time.sleep(2 * NODE_TIMEOUT_SECONDS)


def hung_disk(scene: Scene, node: Server) -> None:
    part, calls = scene.chance.choice(PARTS), scene.chance.choice(CALLS)
    scene.note(f"{calls.name} hangs for {part}*")
    with scene.lockstep.slow_disk(f"{node.folder}/{part}", calls, math.inf):
        _last_or_stay(scene, node, "a hung disk")


def full_disk(scene: Scene, node: Server) -> None:
    """The disk fills up in the middle of a write. Sometimes the node is killed before it has room again."""
    part = scene.chance.choice(PARTS)
    scene.note(f"there is no room for {part}*")
    scene.effects.had_full_spool |= SPOOL.startswith(part)
    # As in Redis, a replica that cannot write its log ends, and so does a node that cannot save a new claim.
    with node.restarted_after_errors():
        with scene.lockstep.full_disk(f"{node.folder}/{part}", free_bytes=scene.chance.randrange(20_000)):
            _last_or_stay(scene, node, "a full disk")
            if scene.chance.random() < 0.4:
                scene.note(f"kill {node}")
                node.kill()
        time.sleep(0.1)  # The node may be on its way to the end.
        if not node.is_alive:
            scene.effects.silenced_nodes.add(node)


def limp(scene: Scene, node: Server) -> None:
    """After each stop, the node finds messages on several links at once."""
    pause_seconds = scene.chance.choice([0.25, 0.25, 0.5 * NODE_TIMEOUT_SECONDS])
    is_lasting = _is_lasting(scene, node)
    end = time.monotonic() + (RELIEF_SECONDS if is_lasting else 2 * NODE_TIMEOUT_SECONDS)
    while time.monotonic() < end:
        node.stop()
        if is_lasting and time.monotonic() + pause_seconds >= end and pause_seconds > 1:
            _require_relief(scene, node, "a process that runs only now and then")
        time.sleep(pause_seconds)
        node.resume()
        time.sleep(0.05)


def _is_lasting(scene: Scene, node: Server) -> bool:
    """Only a shard with two replicas has its write quorum without its primary."""
    return scene.chance.random() < LASTING_SHARE and node is scene.shard.primary and len(scene.shard.replicas) > 1


def _last_or_stay(scene: Scene, node: Server, sickness: str) -> None:
    if not _is_lasting(scene, node):
        return last(scene)
    time.sleep(RELIEF_SECONDS)
    _require_relief(scene, node, sickness)


def _require_relief(scene: Scene, node: Server, sickness: str) -> None:
    others = [each for each in scene.site.running if each not in scene.shard.members]
    entry = next(each for each in others if each.name not in scene.effects.failed_nodes)
    # The autopilot replaces a sick primary once in ten minutes, which is longer than a run.
    if "has resigned during the last ten minutes" not in node.log and not takes_writes(entry, scene.hash_tag()):
        scene.report(Check.PROGRESS, f"after {RELIEF_SECONDS} s, {node} still stops its shard with {sickness}")
