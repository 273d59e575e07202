"""Checks that a shard without any fault keeps taking writes, whatever happens to the others."""

import itertools
import time
from collections.abc import Collection, Iterator

from layout import Layout, Shard, slot_of
from servers import Server
from swarm.clients.client import Client
from swarm.site import Site
from wire import Closed, Wire

#: Nothing that a healthy shard does for its clients takes as long.
LONGEST_PAUSE_SECONDS = 1


def takes_writes(entry: Server, tag: str) -> bool:
    """Whether a write of a key with this tag is acknowledged at once."""
    try:
        with entry.connect_to_gateway(LONGEST_PAUSE_SECONDS) as wire:
            return bool(wire.call("SET", f"{tag}probe", 1) == "OK")
    except (OSError, Closed):
        return False


class Probe(Client):
    """Writes to one shard, through the gateway of its primary."""

    pause_seconds = 0.05
    moving_share = 0

    def __init__(self, site: Site, layout: Layout, shard: Shard) -> None:
        super().__init__(site, f"the probe of {shard.primary}")
        self.shard = shard
        self.key = f"{layout.hash_tag(shard)}probe"
        self._successes = [time.monotonic()]

    def longest_pause(self, end: float) -> tuple[float, float]:
        """Returns its start and its end."""
        return max(itertools.pairwise([*self._successes, max(end, self._successes[-1])]), key=lambda p: p[1] - p[0])

    def _connect(self) -> Wire:
        return self.shard.primary.connect_to_gateway(LONGEST_PAUSE_SECONDS * 10)

    def _step(self, wire: Wire) -> None:
        try:
            if wire.call("SET", self.key, 1) == "OK":
                self._successes.append(time.monotonic())
        except TimeoutError:
            self.disconnect()


def stalls(
    probes: Collection[Probe], end: float, after: Layout, failed_names: Collection[str], silenced: Collection[Server]
) -> Iterator[str]:
    """Judges the shards that had no fault and have kept their slot, unless the voters may have lacked a majority."""
    silent_count = sum(not set(probe.shard.members).isdisjoint(silenced) for probe in probes)
    for probe in probes if 2 * silent_count < len(probes) else ():
        probe.disconnect()
        is_healthy = all(node.name not in failed_names for node in probe.shard.members)
        start, stop = probe.longest_pause(end)
        if (
            is_healthy
            and after.owner(slot_of(probe.key)) in probe.shard.members
            and stop - start > LONGEST_PAUSE_SECONDS
        ):
            yield f"the healthy shard of {probe.shard.primary} has taken no write for {stop - start:.1f} s"
