"""The failures of machines, networks and disks. Each has ended when its function returns.

A disruption takes at most one node away, which the write quorum covers. A shard that hangs keeps all its data.
"""

import contextlib
import signal
import time
from collections.abc import Callable
from functools import partial

from servers import Unsettled
from swarm.draw import Fault
from swarm.faults.scene import Scene
from swarm.node import Node
from swarm.site import NODE_TIMEOUT_SECONDS, PATIENCE_SECONDS, retry

SLOW_DISK_SECONDS = 5


def kill(scene: Scene) -> None:
    node = _victim(scene, "kill")
    scene.last_writer.send_and_kill(node, node.kill)
    _last(scene)
    node.start()


def restart(scene: Scene) -> None:
    node = _victim(scene, "send SIGTERM to")
    node.terminate(PATIENCE_SECONDS)
    node.start()


def wipe(scene: Scene) -> None:
    """An empty node takes the address of a dead one."""
    node = _victim(scene, "kill, and delete the files of")
    scene.last_writer.send_and_kill(node, node.kill)
    scene.site.fleet.replace_folder(node, None)
    _last(scene)
    node.start()


def stop(scene: Scene) -> None:
    node = _victim(scene, "stop")
    node.send_signal(signal.SIGSTOP)
    _last(scene)
    node.send_signal(signal.SIGCONT)


def hang(scene: Scene) -> None:
    """All nodes of the shard stand still, so that no failover helps those who wait for it."""
    nodes = [node for node in scene.site.running if node in scene.shard.members]
    scene.note(f"stop {nodes}")
    scene.effects.failed_nodes.update(node.name for node in nodes)
    for node in nodes:
        node.send_signal(signal.SIGSTOP)
    _last(scene)
    for node in nodes:
        node.send_signal(signal.SIGCONT)


def partition(scene: Scene) -> None:
    """Cuts a node off from the other nodes, in one direction or both. Clients still reach it."""
    node = _victim(scene, "cut off")
    others = ", ".join(each.host for each in scene.site.nodes if each is not node)
    directions = [f"ip saddr {node.host} ip daddr {{ {others} }}", f"ip saddr {{ {others} }} ip daddr {node.host}"]
    matches = scene.chance.sample(directions, scene.chance.choice([1, 2, 2]))
    scene.network.drop(matches)
    _last(scene)
    scene.network.deliver(matches)


def resync(scene: Scene) -> None:
    """Closes the links of the replicas. After a new replication id, they need a full copy."""
    primary = scene.shard.primary
    scene.effects.failed_nodes.add(primary.name)
    new_history = [("DEBUG", "CHANGE-REPL-ID")] if scene.chance.random() < 0.7 else []
    scene.note(f"disconnect the replicas of {primary}{', with a new id' if new_history else ''}")
    # After a failover, the node is a replica itself, and only a new link gives it the id of its primary again.
    with contextlib.suppress(Unsettled):
        primary.pipeline([*new_history, *(("CLIENT", "KILL", "TYPE", kind) for kind in ("replica", "master"))])


def store_outage(scene: Scene) -> None:
    deployment = scene.site.deployment
    scene.note("the store is away")
    deployment.mount_store(False)
    _last(scene)
    deployment.mount_store(True)


def slow_disk(scene: Scene) -> None:
    def delay(milliseconds: int) -> None:
        scene.note(f"each access to the tiers of {list(scene.shard.members)} is delayed by {milliseconds} ms")
        for node in scene.shard.members:
            retry(partial(node.call, "CONFIG", "SET", "debug-tier-delay", milliseconds))

    delay(scene.chance.choice([50, 100]))
    time.sleep(SLOW_DISK_SECONDS)
    delay(0)


def _victim(scene: Scene, action: str) -> Node:
    node = scene.chance.choice([scene.shard.primary, scene.shard.primary, scene.chance.choice(scene.shard.replicas)])
    assert isinstance(node, Node)
    scene.note(f"{action} {node}")
    scene.effects.failed_nodes.add(node.name)
    return node


def _last(scene: Scene) -> None:
    """Waits for less than the node timeout, or for long enough that a failover begins."""
    time.sleep(NODE_TIMEOUT_SECONDS * scene.chance.choice([0.03, 0.3, 1.5, 1.8]))
    scene.note("the disruption ends")


DISRUPTIONS: dict[Fault, Callable[[Scene], None]] = {
    Fault.KILL: kill,
    Fault.RESTART: restart,
    Fault.WIPE: wipe,
    Fault.STOP: stop,
    Fault.PARTITION: partition,
    Fault.RESYNC: resync,
    Fault.STORE_OUTAGE: store_outage,
    Fault.SLOW_DISK: slow_disk,
    Fault.HANG: hang,
}
