"""Lets clients time out while the owner of their queue takes no writes."""

import contextlib
import time
from collections.abc import Iterator
from functools import partial

from fleet import retry
from histories import leaving_clients
from servers import Server, Unsettled
from settings import PATIENCE_SECONDS
from swarm.faults.blows import holding
from swarm.faults.scene import Scene
from swarm.findings import Check

#: Longer than any round.
ENDLESS_MILLISECONDS = 3_600_000


def leave(scene: Scene) -> None:
    site, owner = scene.site, scene.shard.primary
    queue = f"{scene.hash_tag()}jobs:{time.monotonic_ns()}"
    site.send([("DEL", queue), ("RPUSH", queue, *leaving_clients.JOBS)])
    # A replica would replace a dead owner.
    outage = _paused if scene.shard.replicas or scene.chance.random() < 0.5 else _killed
    scene.note(f"clients leave while {owner} is {outage.__name__[1:]}")
    # A timeout would also end the commands.
    with holding(scene, [owner]), site.fleet.configured({"gateway-timeout": ENDLESS_MILLISECONDS}), outage(owner):
        leaving_clients.send_and_leave(
            site.running, queue, scene.layout.hash_tag(scene.partner) + queue, PATIENCE_SECONDS
        )
        try:
            retry(partial(leaving_clients.require_free_places, site.running))
        except Unsettled as problem:
            scene.report(Check.CLIENTS, f"clients that had left have kept their places: {problem}")

    def symptoms() -> Iterator[str]:
        [values] = site.send([("LRANGE", queue, 0, -1)])
        return (anomaly.text for anomaly in leaving_clients.check_queue(queue, values))

    scene.effects.later_checks.append((Check.CLIENTS, symptoms))


@contextlib.contextmanager
def _paused(node: Server) -> Iterator[None]:
    node.call("CLIENT", "PAUSE", ENDLESS_MILLISECONDS, "WRITE")
    yield
    node.call("CLIENT", "UNPAUSE")


@contextlib.contextmanager
def _killed(node: Server) -> Iterator[None]:
    node.kill()
    yield
    node.start()
