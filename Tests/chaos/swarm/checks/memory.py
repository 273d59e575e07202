"""Checks that no node evicts keys while it has room, and that each stays within its bound of resident memory."""

import contextlib
from collections.abc import Iterable, Iterator
from functools import partial

from fleet import retry
from servers import Server, Unsettled
from swarm.draw import MB
from swarm.site import Site

#: `./bench cold` gives a peak of 158 MiB beyond an empty server for a `maxmemory` of 128 MiB. That excess is
#: buffers, which are no smaller with less memory. So it counts as a size, and not as a ratio.
EXCESS_BYTES = (158 - 128) * MB
#: A command needs three times the size of its tiered values (docs/cold-values.md). Its reply then waits in the
#: buffer of the client, which `maxmemory` does not limit (docs/internals/host.md).
READ_FACTOR = 3 + 1
#: The same figures as a ratio. It holds for the memory that `maxmemory` limits, which has no such buffers.
PEAK_RATIO = 158 / 128


def excesses_of_used_memory(site: Site, nodes: Iterable[Server]) -> Iterator[str]:
    """Looks at the present memory of the primaries that answer. A replica may hold two copies while it loads one."""
    limit = site.draw.memory_bytes
    for node in filter(lambda node: node.is_running, nodes):
        with contextlib.suppress(Unsettled):
            fields = node.fields("INFO", "memory", "replication")
            used = int(fields["used_memory"]) - int(fields["mem_not_counted_for_evict"])
            if fields["role"] == "master" and used > PEAK_RATIO * limit:
                yield f"{node} uses {used // MB} MB with a maxmemory of {limit // MB} MB"


class MemoryWatch:
    """Create it while the nodes are empty."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._empty_bytes = max(node.take_peak_bytes() for node in site.running)
        self._read_bytes = 0

    def allow_read(self, byte_count: int) -> None:
        """Raises the bound for the rest of the run, because the allocator returns memory only by and by."""
        self._read_bytes = max(self._read_bytes, byte_count)

    def excesses(self) -> Iterator[str]:
        """Looks at the peaks since the last call."""
        if not self._empty_bytes:  # Lockstep does not know the resident memory.
            return
        bound = self._site.draw.memory_bytes + EXCESS_BYTES + READ_FACTOR * self._read_bytes
        peaks = {node: node.take_peak_bytes() - self._empty_bytes for node in self._site.nodes}
        node = max(peaks, key=peaks.__getitem__)
        text = f"{node} had {peaks[node] // MB} MB resident beyond an empty server, and its bound is {bound // MB} MB"
        self._site.note(text)
        if peaks[node] > bound:
            yield text

    def take_eviction_count(self) -> int:
        """Returns the evictions since the last call. The check of the writes finds those of nodes that were killed."""
        count = 0
        for node in self._site.running:
            count += int(retry(partial(node.fields, "INFO", "stats"))["evicted_keys"])
            retry(partial(node.call, "CONFIG", "RESETSTAT"))
        return count
