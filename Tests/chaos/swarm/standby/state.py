"""Makes a standby, reads its state, and compares it with its source."""

import time
from dataclasses import replace

from servers import Server, Unsettled, Violation
from settings import Shape
from swarm.checks.digests import Digests, Original, difference
from swarm.site import Site
from swarm.tool import Failed

#: A standby evicts nothing, and one of its shards may get the data of all shards of the source.
MEMORY_FACTOR = 4


def standby_of(source: Site, shape: Shape) -> Site:
    """Returns a cluster whose nodes have not started yet."""
    sizes = replace(source.draw.sizes, memory_bytes=MEMORY_FACTOR * source.draw.sizes.memory_bytes)
    return Site(source.world, replace(source.draw, sizes=sizes), source, shape)


def role_of(node: Server) -> str:
    return node.fields("INFO", "standby")["standby_role"]


def wait_for_present(standby: Site) -> int:
    """Waits until each node has applied all earlier changes. Returns the number of copies, or raises Violation."""
    now_milliseconds = 1000 * time.time() + 100

    def copy_count(node: Server) -> int:
        state = node.fields("INFO", "standby")
        is_following = (state["standby_role"], state.get("standby_status")) == ("following", "ok")
        if not is_following or int(state["standby_applied_time"]) < now_milliseconds:
            raise Unsettled(f"{node} has not reached {now_milliseconds:.0f}: {state}")
        return int(state["standby_copies"])

    try:
        return standby.fleet.wait_until(lambda: max(map(copy_count, standby.running)))
    except Unsettled as reason:
        raise Violation(str(reason)) from reason


def follow_again(standby: Site, leader: Site | None = None) -> None:
    """Waits for the present. A standby that reports that it cannot go on gets the manual's remedy, a new copy."""
    source = ["--of", leader.deployment.archive_url] if leader else []
    now_milliseconds = 1000 * time.time() + 100

    def require_progress_or_error() -> None:
        keeper = standby.fleet.healthy_layout().owner(0)
        state = keeper.fields("INFO", "standby")
        if state.get("standby_error"):
            standby.note(f"let the standby copy again, because it says: {state['standby_error']}")
            try:
                standby.deployment.run_cluster_tool(keeper.host, "standby", *source, "--yes")
            except Failed as refusal:  # The archive may have no later time yet.
                raise Unsettled(str(refusal)) from refusal
        elif int(state.get("standby_applied_time", 0)) < now_milliseconds:
            raise Unsettled(f"the standby neither follows nor reports an error: {state}")

    standby.fleet.wait_until(require_progress_or_error)
    wait_for_present(standby)


def data_of(site: Site) -> Original:
    return site.fleet.wait_until(lambda: Original(site.fleet.healthy_layout()))


def differences(standby: Site, expected: Digests) -> list[str]:
    def compare() -> list[str]:
        copy = Original(standby.fleet.healthy_layout())
        found = [text for shard in copy.layout.shards for text in copy.differences_of_replicas(shard)]
        if text := difference(expected, copy.digests):
            found.append(f"the standby {text}")
        copy.require_unchanged()
        return found

    return standby.fleet.wait_until(compare)
