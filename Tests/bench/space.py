"""Measures memory per key, the hit ratio under eviction, and how soon expired keys are removed."""

import eviction
import load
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
