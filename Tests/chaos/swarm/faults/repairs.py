"""Runs a command that repairs a cluster, as an operator does: again, if a second fault has interrupted it."""

import time
from collections.abc import Callable

from servers import Server
from settings import NODE_TIMEOUT_SECONDS, PATIENCE_SECONDS
from swarm.faults.scene import Scene
from swarm.site import Site
from swarm.tool import Failed


def repair(scene: Scene, site: Site, node: Server, *words: object) -> str:
    """Runs `apus cluster` for the cluster of this node."""
    return until_done(scene, lambda: site.deployment.run_cluster_tool(node.host, *words, "--yes"))


def until_done(scene: Scene, run: Callable[[], str]) -> str:
    """Returns the output of all attempts. Raises Failed if one fails without a second fault, or if all fail."""
    outputs, deadline = list[str](), time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            outputs.append(run())
            scene.note(outputs[-1].strip())
            return "\n".join(outputs)
        except Failed as failure:
            outputs.append(failure.output)
            scene.note(f"{failure.output}{failure}")
            if not scene.effects.has_second_fault or time.monotonic() > deadline:
                raise
        time.sleep(NODE_TIMEOUT_SECONDS)
