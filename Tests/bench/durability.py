"""Benchmarks of saving, loading, and writes with the append-only file."""

import contextlib
import statistics

import load
import persistence
import values
from comparison import Benchmark, Workload, end, measure_workload


class Durability(Benchmark):
    def persistence(self):
        """Measures saving and loading of small values, writes while large hashes are saved, and the append-only file."""
        self.saving_small_values()
        self.saving_large_hashes()
        self.append_only_file()

    def saving_small_values(self):
        keys, value = (500_000 if self.quick else 3_000_000), 100
        megabytes = keys * (len(load.key(0)) + value) / 1e6
        writes, memory_, speed = {}, {}, {}
        for server in self.single_worker():
            node = self.start(server)
            try:
                load.fill(node.port, keys, b"x" * value)
                seconds = statistics.median(persistence.time_to_save(node) for _ in range(3))
                speed.setdefault("saving", {})[server.name] = megabytes / seconds
                self.compare_latencies(server, node, keys, (b"SET", b"y" * value), writes)
                memory_[server.name] = persistence.extra_memory(node, keys, value) / 1e6
                persistence.time_to_save(node)
                seconds = statistics.median(persistence.time_to_load(node) for _ in range(3))
                speed.setdefault("loading", {})[server.name] = megabytes / seconds
            finally:
                end([node])
        title = f"{keys:,} keys with values of {value} bytes"
        self.report.compared(f"SET with and without a save, ms ({title})", "SET", writes, ".2f")
        self.report.compared(f"Memory that a save needs under writes, MB ({title})", "what", {"memory": memory_}, ".1f")
        self.report.compared(f"MB of keys and values per second ({title})", "what", speed, ".0f", lower_is_better=False)

    def saving_large_hashes(self):
        hashes, fields = (2, 200_000) if self.quick else (5, 1_000_000)
        writes = {}
        for server in self.single_worker():
            node = self.start(server)
            try:
                for number in range(hashes):
                    values.send(node.port, values.pairs(load.key(number).decode(), fields))
                self.compare_latencies(server, node, hashes, (b"HSET", b"fld:000000000007", b"changed"), writes)
            finally:
                end([node])
        self.report.compared(f"HSET in {hashes} hashes of {fields:,} fields, ms", "HSET", writes, ".2f")

    def compare_latencies(self, server, node, keys, words, found):
        """Measures how long writes take while nothing else happens, and while the server saves."""
        for state, context in (("quiet", contextlib.nullcontext()), ("saving", persistence.saving(node))):
            with persistence.separate_cores(node), context:
                latencies = persistence.latencies(node, 2000, 5 if self.quick else 20, keys, words)
            for percentile, milliseconds in latencies.items():
                found.setdefault(f"{state}: {percentile}", {})[server.name] = milliseconds

    def append_only_file(self):
        """Measures SET with the append-only file."""
        cpu, rate = {}, {}
        for policy in ("everysec", "always"):
            options = ("--appendonly", "yes", "--appendfsync", policy, "--auto-aof-rewrite-percentage", "0")
            nodes = self.start_all(self.servers, options=options)
            try:
                for pipeline in (1, 32):
                    workload = Workload("SET", 100, pipeline, 50)
                    for node in nodes.values():
                        workload.prepare(node)
                    # Without a pipeline, a round takes only a second, and varies by a third.
                    rounds = 15 if pipeline == 1 else 3 if self.quick else 5
                    figures = measure_workload(workload, nodes, rounds, 30_000 * pipeline)
                    title = f"{workload.title}, {policy}"
                    cpu[title] = {name: figure.cpu for name, figure in figures.items()}
                    rate[title] = {name: figure.rate for name, figure in figures.items()}
            finally:
                end(nodes.values())
        self.report.compared("Server CPU per SET with the append-only file, µs", "load", cpu, ".2f")
        self.report.compared("SETs per second with the append-only file", "load", rate, ",.0f", lower_is_better=False)
