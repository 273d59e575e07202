"""The failures of one node's process, machine or network. Each has ended when its function returns."""

import contextlib
import time
from collections.abc import Callable, Iterator, Sequence

from servers import Server
from settings import BUS_PORT, NODE_TIMEOUT_SECONDS, PATIENCE_SECONDS, PORT
from swarm.faults.scene import Scene
from worlds.world import Links

Blow = Callable[[Scene, Server], None]
CLOCK_ERRORS_SECONDS = (0.5, 10, 3600)


@contextlib.contextmanager
def holding(scene: Scene, nodes: Sequence[Server], silences: bool = True) -> Iterator[list[Server]]:
    """Marks the nodes as failed, and keeps other faults away. Leaves out those that do not run, or are held already."""
    effects = scene.effects
    free = [node for node in nodes if node.is_running and node not in effects.held_nodes]
    effects.failed_nodes.update(node.name for node in free)
    effects.silenced_nodes.update(free if silences else ())
    effects.held_nodes.update(free)
    try:
        yield free
    finally:
        effects.held_nodes.difference_update(free)


def strike(scene: Scene, blow: Blow, node: Server, silences: bool = True) -> None:
    with holding(scene, [node], silences) as free:
        if free:
            scene.note(f"{blow.__name__.replace('_', ' ')}: {node}")
            blow(scene, node)
            scene.note(f"the fault of {node} ends")


def last(scene: Scene) -> None:
    """Waits for less than the node timeout, or for long enough that a failover begins."""
    time.sleep(NODE_TIMEOUT_SECONDS * scene.chance.choice([0.03, 0.3, 1.5, 1.8]))


def kill_under_load(scene: Scene, node: Server, kill: Callable[[], None]) -> None:
    if node.is_strict and node in scene.site.nodes and not scene.effects.has_second_fault:
        scene.last_writer.send_and_kill(node, kill)
    else:
        kill()


def kill(scene: Scene, node: Server) -> None:
    kill_under_load(scene, node, node.kill)
    last(scene)
    node.start()


def restart(scene: Scene, node: Server) -> None:
    scene.may_hand_over(node)
    node.terminate(PATIENCE_SECONDS)
    node.start()


def stop(scene: Scene, node: Server) -> None:
    node.stop()
    last(scene)
    node.resume()


@contextlib.contextmanager
def without_power(scene: Scene, node: Server) -> Iterator[None]:
    """The machine answers no packet until the end, so the other nodes learn nothing of the failure."""
    hosts = ["127.0.0.1", *(each.host for each in scene.site_of(node).nodes)]
    with scene.lockstep.dropping([Links([node.host], hosts), Links(hosts, [node.host])]):
        node.check_process()
        node.release_process()
        scene.lockstep.cut_power(node.name, node.folder, scene.chance)
        yield
    node.start()


def power_loss(scene: Scene, node: Server) -> None:
    with without_power(scene, node):
        last(scene)


def partition(scene: Scene, node: Server) -> None:
    with scene.site.world.dropping(_some_links(scene, node)):
        last(scene)


def delay(scene: Scene, node: Server) -> None:
    seconds = scene.log_uniform(0.002, 1)
    scene.note(f"packets take {seconds * 1000:.0f} ms")
    with scene.lockstep.delaying(_some_links(scene, node), seconds):
        time.sleep(2 * NODE_TIMEOUT_SECONDS)


def slow_node(scene: Scene, node: Server) -> None:
    factor = round(scene.log_uniform(10, 3000))
    scene.note(f"its calls take {factor} times as long")
    with scene.lockstep.slow_processor(node.name, factor):
        time.sleep(2 * NODE_TIMEOUT_SECONDS)


def wrong_clock(scene: Scene, node: Server) -> None:
    """The clock jumps away and back. Sometimes the node restarts in between."""
    seconds = scene.chance.choice(CLOCK_ERRORS_SECONDS) * scene.chance.choice([-1, 1])
    scene.note(f"its clock is wrong by {seconds} s")
    with scene.lockstep.wrong_clock(node.name, seconds):
        if scene.chance.random() < 0.3:
            scene.effects.silenced_nodes.add(node)
            restart(scene, node)
        last(scene)


def _some_links(scene: Scene, node: Server) -> list[Links]:
    """Chooses links between the node and others, in one direction or both. Clients are not among them."""
    chance, others = scene.chance, [each.host for each in scene.site_of(node).nodes if each is not node]
    if chance.random() < 0.3:
        near = [each.host for each in (*scene.shard.members, scene.partner.primary) if each.host in others]
        others = chance.sample(near or others, 1)
    # The ordinary port carries replication, moves and the links of the gateway.
    port = chance.choice([0, 0, 0, BUS_PORT, PORT])
    links = chance.sample(
        [Links([node.host], others, port), Links(others, [node.host], port)], chance.choice([1, 2, 2])
    )
    scene.note(f"the links are {links}")
    return links
