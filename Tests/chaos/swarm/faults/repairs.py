"""Runs a command that repairs a cluster, as an operator does: again, if a second fault has interrupted it."""

import time
from collections.abc import Callable
from functools import partial

from servers import Server
from settings import NODE_TIMEOUT_SECONDS, PATIENCE_SECONDS
from swarm.faults.scene import Scene
from swarm.site import Site
from swarm.tool import Failed


def repair(scene: Scene, site: Site, node: Server, *words: object) -> str:
    """Runs `apus cluster` for the cluster of this node."""
    run = partial(site.deployment.run_cluster_tool, node.host, *words, "--yes")
    return until_done(scene, partial(accepting_costs, run))


def accepting_costs(run: Callable[..., str]) -> str:
    """Repeats a switch or promotion with --force if it names a loss. Clients keep some databases at their limits."""
    try:
        return run()
    except Failed as failure:
        if "pass --force to accept it" not in str(failure):
            raise
        return failure.output + run("--force")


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
