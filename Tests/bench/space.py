"""Measures memory per key, the hit ratio under eviction, and how soon expired keys are removed."""

import itertools
import time

import eviction
import load
import values
from comparison import Benchmark, end, memory


class Space(Benchmark):
    def memory(self):
        """Measures the bytes per key: resident memory from the kernel, and used_memory from the server."""
        keys = 200_000 if self.quick else 1_000_000
        found = {}
        for expires in (False, True):
            for server in self.single_worker():
                node = self.start(server)
                try:
                    before = memory(node)
                    load.fill(node.port, keys, b"x" * 8, expires)
                    after = memory(node)
                finally:
                    end([node])
                for kind, start, stop in zip(("resident", "used_memory"), before, after):
                    title = f"{kind}{', with expiry' if expires else ''}"
                    found.setdefault(title, {})[server.name] = (stop - start) / keys
        self.report.compared(f"Bytes per key (16-byte key, 8-byte value, {keys:,} keys)", "memory", found, ".1f")

    def memory_by_size(self):
        """Measures the resident bytes per key at two sizes, also in cluster mode, and after every other key is deleted."""
        found = {}
        for keys, cluster in itertools.product((1_000_000, 10_000_000), (False, True)):
            title = f"{keys:,} keys{' in a cluster' if cluster else ''}"
            for server in self.single_worker():
                node = self.start(server, cluster)
                try:
                    start, _ = memory(node)
                    load.numbered(node.port, range(keys), b"SET", b"x" * 8)
                    time.sleep(1)  # The tables end their growth.
                    found.setdefault(title, {})[server.name] = (memory(node)[0] - start) / keys
                    load.numbered(node.port, range(0, keys, 2), b"DEL")
                    time.sleep(1)
                    found.setdefault(f"{title}, half deleted", {})[server.name] = (memory(node)[0] - start) / (keys / 2)
                finally:
                    end([node])
        self.report.compared("Resident bytes per key (16-byte key, 8-byte value)", "size", found, ".1f")

    def memory_of_collections(self) -> None:
        """Measures the resident bytes of small collections, among so many that a server's fixed memory hardly counts."""
        keys, batch, found = 1_000_000, 10_000, {}
        for title, commands in ("hash", values.pairs), ("set", values.members), ("sorted set", values.scores):
            [(command, _, *elements)] = commands("key", 10)
            for server in self.single_worker():
                node = self.start(server)
                try:
                    start, _ = memory(node)
                    for first in range(0, keys, batch):
                        values.send(node.port, [[command, f"c:{number:06}", *elements] for number in range(first, first + batch)])
                    time.sleep(1)  # The tables end their growth.
                    found.setdefault(title, {})[server.name] = (memory(node)[0] - start) / keys
                finally:
                    end([node])
        self.report.compared(f"Resident bytes per collection of 10 elements ({keys:,} keys)", "type", found, ".1f")

    def eviction(self):
        """Measures the hit ratio of a cache with memory for a tenth of the keys."""
        keys, seconds = (20_000, 10) if self.quick else (100_000, 60)
        found = {}
        for policy in ("allkeys-lru", "allkeys-lfu", "allkeys-random"):
            for server in self.single_worker():
                node = self.start(server)
                try:
                    ratio, _, _ = eviction.hit_ratio(node, policy, keys, seconds)
                finally:
                    end([node])
                found.setdefault(policy, {})[server.name] = ratio * 100
        self.report.compared(f"Hits, %, of a cache of {keys:,} keys", "policy", found, ".2f", lower_is_better=False)

    def expiry(self):
        """Measures the share of expired keys that are still stored, and the latency meanwhile."""
        keys, seconds = (200_000, 10) if self.quick else (1_000_000, 30)
        found = {}
        for server in self.single_worker():
            node = self.start(server)
            try:
                most, mean, longest = eviction.stale_share(node, keys, seconds)
            finally:
                end([node])
            for title, figure in (("most, %", most * 100), ("on average, %", mean * 100), ("p99.9 of PING, ms", longest * 1000)):
                found.setdefault(title, {})[server.name] = figure
        self.report.compared(f"Expired keys among {keys:,} that live up to {seconds} s", "what", found, ".2f")
