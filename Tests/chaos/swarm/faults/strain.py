"""Burdens that healthy nodes have to bear. None may cause a failover or end a lease."""

import contextlib
import re
import time

from settings import NODE_TIMEOUT_SECONDS
from swarm.faults.scene import Scene
from swarm.findings import Check
from worlds.virtual import DiskCall

ALARMS = re.compile(r"Cluster state changed: fail|This node resigns|is dead \(FAIL\)|asks for votes in epoch")
LOAD_SECONDS = 4 * NODE_TIMEOUT_SECONDS


def stall(scene: Scene) -> None:
    node = scene.shard.primary
    node.stop()
    time.sleep(2)
    node.resume()


def long_command(scene: Scene) -> None:
    """The command takes longer than the node timeout, but less than the five seconds of the watchdog."""
    scene.shard.primary.call("DEBUG", "SLEEP", 4)


def overload(scene: Scene) -> None:
    with contextlib.ExitStack() as stack:
        for node in scene.site.running:
            stack.enter_context(scene.lockstep.slow_processor(node.name, 30))
        time.sleep(LOAD_SECONDS)


def large_load(scene: Scene) -> None:
    """All disks are slow, as they are when data arrive faster than they can be written."""
    with contextlib.ExitStack() as stack:
        for node in scene.shard.members:
            stack.enter_context(scene.lockstep.slow_disk(f"{node.folder}/", DiskCall.SYNC, 0.3))
        for _ in range(3):
            scene.ballast.load(scene.ballast.numbers)


def strain(scene: Scene) -> None:
    starts = {node: len(node.log) for node in scene.site.running}
    for burden in scene.chance.sample([stall, stall, long_command, overload, large_load], 3):
        scene.note(f"{scene.shard.primary} bears: {burden.__name__}")
        # The writes of these nodes wait meanwhile.
        scene.effects.failed_nodes.update(node.name for node in (starts if burden is overload else scene.shard.members))
        burden(scene)
        time.sleep(scene.chance.uniform(1, 3))
        for node, start in starts.items():
            if alarm := ALARMS.search(node.log, start):
                scene.report(Check.PROGRESS, f"after {burden.__name__}, {node} logs: {alarm[0]}")
                return
