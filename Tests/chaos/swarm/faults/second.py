"""The second faults, which wait for a step in the repair of the first. Random times seldom hit such short windows."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from servers import Server
from swarm.catalog import Fault, Feature
from swarm.faults import blows
from swarm.faults.scene import Scene

#: The commands that repair a cluster or change the leading side.
REPAIRS = "@(recover|switch|promote|standby)"
#: The times from the event to the fault.
DELAYS_SECONDS = (0, 0, 0.0005, 0.003, 0.02, 0.1)


@contextlib.contextmanager
def aimed(scene: Scene, fault: Fault | None) -> Iterator[None]:
    """Causes the fault if its moment comes before the end of the block. It has ended after the block."""
    if not fault:
        yield
        return
    is_over = threading.Event()

    def lie_in_wait(wait: Callable[[float], str | None]) -> None:
        while not is_over.is_set():
            if name := wait(0.1):
                return _cause(scene, fault, name)

    with scene.lockstep.watching(*_moment(scene, fault)) as wait, ThreadPoolExecutor(1) as pool:
        future = pool.submit(lie_in_wait, wait)
        try:
            yield
        finally:
            is_over.set()
    future.result()


def _moment(scene: Scene, fault: Fault) -> tuple[str, int]:
    """Returns a pattern for events, and the number of the fitting event."""
    members = "|".join(node.name for node in scene.shard.members)
    return {
        Fault.AT_ELECTION: ("a* log *has won the election and is a primary*", 1),
        Fault.AT_REJOIN: ("a* log *Partial resynchronization request * accepted*", scene.chance.randint(1, 2)),
        Fault.AT_COPY: (
            "* log *@(BGSAVE for SYNC|Full resync from|Loading DB in memory|The standby copies all data)*",
            scene.chance.randint(1, 3),
        ),
        Fault.AT_MOVE: ("a* log *@(: begins. The target|writes were paused for)*", scene.chance.randint(1, 2)),
        Fault.AT_WRITE: (f"@({members}) @(sync|rename|link|unlink) *", round(scene.log_uniform(1, 200))),
        Fault.AT_TOOL: (f"{REPAIRS} send *", round(scene.log_uniform(10, 400))),
        Fault.ELSEWHERE: (f"@({members}) send *", round(scene.log_uniform(100, 3000))),
    }[fault]


def _cause(scene: Scene, fault: Fault, name: str) -> None:
    chance = scene.chance
    scene.note(f"{name} brings the moment of {fault}")
    if chance.random() < 0.5:  # Two messages of one step can be microseconds apart.
        with scene.lockstep.watching(f"{name} send *", chance.randint(1, 5)) as wait:
            wait(max(DELAYS_SECONDS))
    elif seconds := chance.choice(DELAYS_SECONDS):
        time.sleep(seconds)
    scene.effects.has_second_fault = True
    nodes = [*scene.site.nodes, *(scene.standby.nodes if scene.standby else ())]
    if fault is Fault.AT_TOOL and chance.random() < 0.5:
        scene.note(f"kill the tool {name}")
        return scene.site.tool.processes[name].kill()
    if fault is Fault.AT_TOOL:
        victims = [node for node in nodes if node.is_running]
    elif fault is Fault.ELSEWHERE:
        victims = [node for node in scene.layout.primaries if node.name not in scene.effects.failed_nodes]
    else:
        victims = [node for node in nodes if node.name == name]
    if fault is Fault.AT_MOVE:
        victims.append(scene.partner.primary)
    if victims:
        victim = chance.choice(victims)
        blows.strike(scene, chance.choice(_bearable_blows(scene, victim)), victim)


def _bearable_blows(scene: Scene, victim: Server) -> list[blows.Blow]:
    """A node that restarts loses its last changes. That needs a third copy, unless each change is synced.

    After a first failure, the third copy may lack the last writes, and only the file of the victim has them.
    """
    site, members = scene.site_of(victim), {node.name for node in scene.shard.members}
    is_second_in_shard = victim.name in members and bool((members - {victim.name}) & scene.effects.failed_nodes)
    has_third_copy = site.shape.replica_count > 1 and (Feature.APPEND_ONLY in site.draw or not is_second_in_shard)
    may_restart = has_third_copy or Feature.SYNC_ALWAYS in site.draw
    return [blows.stop, blows.partition, *([blows.kill, blows.kill, blows.kill, blows.power_loss] * may_restart)]
