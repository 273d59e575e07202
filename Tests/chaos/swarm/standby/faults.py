"""Failovers, reshards and outages that send no write, so that they also suit a standby."""

import contextlib
import itertools
import random
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from fleet import retry
from layout import Layout
from servers import Server, Unsettled
from settings import NODE_TIMEOUT_SECONDS, PATIENCE_SECONDS
from swarm.faults.scene import Effects
from swarm.site import Site
from worlds.virtual import VirtualWorld

MOST_MOVED_SLOTS = 2000


class Faults:
    """Each fault comes once before any comes again."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._chance = random.Random(f"standby {site.draw.seed}")
        faults = [self._fail_over, self._kill_primary, self._move_slots, self._resize, self._lose_stores]
        faults.append(self._fall_behind)
        self._faults = itertools.cycle(self._chance.sample(faults, len(faults)))

    def cause_next(self, effects: Effects) -> None:
        fault = next(self._faults)
        effects.had_store_outage |= fault == self._lose_stores
        fault(self._site.wait_for_health())
        self._site.wait_for_health()

    @contextlib.contextmanager
    def aimed_at_first_copy(self) -> Iterator[None]:
        """In lockstep, sometimes kills the node that makes the copy."""
        world = self._site.world
        if not isinstance(world, VirtualWorld) or self._chance.random() < 0.7:
            yield
            return

        def kill(name: str | None) -> None:
            time.sleep(self._chance.choice([0, 0.002, 0.02, 0.1]))
            for node in (each for each in self._site.running if each.name == name):
                self._kill(node)

        with world.watching("* log *The standby copies all data*") as wait, ThreadPoolExecutor(1) as pool:
            killing = pool.submit(lambda: kill(wait(PATIENCE_SECONDS)))
            yield
        killing.result()

    def _fail_over(self, layout: Layout) -> None:
        self._attempt(self._chance.choice(self._chance.choice(layout.shards).replicas), "CLUSTER", "FAILOVER")

    def _kill_primary(self, layout: Layout) -> None:
        """The owner of slot 0 is the likeliest, because it applies the batches."""
        self._kill(self._chance.choice([layout.owner(0), *layout.primaries]))

    def _kill(self, node: Server) -> None:
        self._site.note(f"kill {node}")
        node.kill()
        wait_around_node_timeout(self._chance)
        node.start()

    def _move_slots(self, layout: Layout) -> None:
        """Moves the beginning of a range, which often is slot 0."""
        first, last, source = self._chance.choice(layout.ranges)
        target = self._chance.choice([node for node in layout.primaries if node is not source])
        last = min((first + last) // 2, first + MOST_MOVED_SLOTS)
        self._attempt(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", target.identifier)

    def _resize(self, layout: Layout) -> None:
        site = self._site
        if len(layout.shards) == site.shape.shard_count:
            site.note(f"start the new nodes {[site.fleet.start_empty() for _ in range(site.shape.shard_size)]}")
            return
        members = self._chance.choice(layout.shards).members
        # The autopilot goes below three shards only if one drains as a whole, so it must not replace the first node.
        retry(partial(members[0].call, "CLUSTER", "AUTOPILOT", "PAUSE"))
        for node in members:
            site.note(f"drain {node}")
            retry(partial(site.fleet.drain, [node]))
        retry(partial(members[0].call, "CLUSTER", "AUTOPILOT", "RESUME"))

    def _lose_stores(self, _: Layout) -> None:
        deployments = [each for each in (self._site.deployment, self._site.deployment.source) if each]
        self._site.note("all stores are away")
        for each in deployments:
            each.mount_store(False)
        wait_around_node_timeout(self._chance)
        for each in deployments:
            each.mount_store(True)

    def _fall_behind(self, _: Layout) -> None:
        """The standby later reads notes that the source has long gone beyond."""
        nodes = self._site.running
        self._site.note("the whole standby stands still")
        for node in nodes:
            node.stop()
        time.sleep(self._chance.uniform(2, 10))
        for node in nodes:
            node.resume()

    def _attempt(self, node: Server, *words: object) -> None:
        self._site.note(f"{' '.join(map(str, words))} on {node}")
        # On a busy machine, the roles may have changed.
        with contextlib.suppress(Unsettled):
            node.call(*words)


def wait_around_node_timeout(chance: random.Random) -> None:
    time.sleep(NODE_TIMEOUT_SECONDS * chance.choice([0.03, 0.3, 1.6]))
