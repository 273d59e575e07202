"""Measures CPU time and instructions per command, throughput, memory per element, and start-up time."""

import pathlib
import socket
import statistics
import subprocess

import instructions
import load
import values
from comparison import DEBIAN_REDIS, PEERS, SERVERS, Benchmark, Workload, end, measure_once, measure_workload, memory
from nodes import Node, commands_of, free_port
from wire import wait_for


def matrix(quick):
    workloads = []
    for clients in [50] if quick else [50, 500]:
        for pipeline in (1, 32):
            for value in [3] if quick else [3, 512]:
                workloads += [Workload(command, value, pipeline, clients) for command in ("GET", "SET", "MGET 10")]
            workloads.append(Workload("INCR", 0, pipeline, clients))
    return workloads


class CPU(Benchmark):
    def throughput(self, cluster):
        """Measures CPU per command and throughput for each workload of `matrix`."""
        rounds = 3 if self.quick else 5
        cpu, user, rate = {}, {}, {}
        nodes = self.start_all(self.servers, cluster)
        try:
            for workload in matrix(self.quick):
                for node in nodes.values():
                    workload.prepare(node)
                requests = {1: 60_000, 32: 600_000}[workload.pipeline] // (5 if workload.command == "MGET 10" else 1)
                figures = measure_workload(workload, nodes, rounds, requests // (2 if self.quick else 1))
                cpu[workload.title] = {name: figure.cpu for name, figure in figures.items()}
                user[workload.title] = {name: figure.user for name, figure in figures.items()}
                rate[workload.title] = {name: figure.rate for name, figure in figures.items()}
        finally:
            end(nodes.values())
        mode = "cluster mode" if cluster else "stand-alone"
        self.report.compared(f"Server CPU per command, µs ({mode})", "load", cpu, ".2f")
        self.report.compared(f"Of which user time, µs ({mode})", "load", user, ".2f")
        self.report.compared(f"Commands per second ({mode})", "load", rate, ",.0f", lower_is_better=False)

    def single_client(self):
        """Measures SET by a client that waits for each reply, so that the server sleeps between two requests."""
        workload, nodes = Workload("SET", 3, 1, 1), self.start_all(self.single_worker())
        try:
            figures = measure_workload(workload, nodes, 15 if self.quick else 45, 15_000)
        finally:
            end(nodes.values())
        rows = {
            "CPU": {name: figure.cpu for name, figure in figures.items()},
            "round trip": {name: 1e6 / figure.rate for name, figure in figures.items()},
        }
        self.report.compared("SET by a single client, µs", "what", rows, ".1f")

    def workers(self):
        """Compares two workers with one, and with Valkey. The same comparison for the `Floor` shows how much of the
        difference the kernel causes. The speed of the machine drifts, so each figure is the median of the ratios of many
        short rounds.
        """
        one, two = (next(server for server in SERVERS if server.workers == count) for count in (1, 2))
        peer = [server for server in self.servers if server.name in PEERS][-1]
        pairs = {": one worker": (two.name, one.name), f": {peer.name}": (two.name, peer.name), "floor, 2 : 1": (2, 1)}
        # Rounds without a pipeline differ much more, so there are more of them.
        loads = [("GET", 32, 320_000, 21), ("SET", 32, 320_000, 21), ("MGET 10", 32, 64_000, 21)]
        loads += [("GET", 1, 12_000, 81), ("SET", 1, 12_000, 81)]
        for mode, cluster in (("stand-alone", False), ("cluster mode", True)):
            nodes, rows = self.start_all([one, two, peer], cluster), []
            everyone = nodes | {threads: Floor(self.new_folder(), threads) for threads in (1, 2)}
            try:
                for command, pipeline, requests, count in loads:
                    workload = Workload(command, 3, pipeline, 50)
                    for node in nodes.values():
                        workload.prepare(node)
                    rounds = [measure_workload(workload, everyone, 1, requests) for _ in range(5 if self.quick else count)]
                    ratios = [statistics.median(by[a].cpu / by[b].cpu for by in rounds) for a, b in pairs.values()]
                    rows.append([workload.title, *(f"{ratio:.2f}" for ratio in ratios)])
            finally:
                end(everyone.values())
            self.report.table(f"CPU per command with two workers ({mode})", ["load", *pairs], rows)

    def large(self):
        """Measures GET and SET with more keys than fit into the processor's caches. The servers run one at a time to
        save memory.
        """
        keys = 1_000_000 if self.quick else 5_000_000
        cpu = {f"{command} 8 B, pipeline 32, 50 clients": {} for command in ("GET", "SET")}
        user = {title: {} for title in cpu}
        for server in self.single_worker():
            node = self.start(server)
            try:
                load.fill(node.port, keys, b"x" * 8)
                for title in cpu:
                    workload = Workload(title.split()[0], 8, 32, 50)
                    figures = measure_workload(workload, {server.name: node}, 3, 1_000_000, keys)
                    cpu[title][server.name] = figures[server.name].cpu
                    user[title][server.name] = figures[server.name].user
            finally:
                end([node])
        self.report.compared(f"Server CPU per command with {keys:,} keys, µs", "load", cpu, ".2f")
        self.report.compared(f"Of which user time, µs ({keys:,} keys)", "load", user, ".2f")

    def floor(self):
        """Compares CPU per command with a lower bound: that of a minimal server that stores no data (`Floor`)."""
        loads = [Workload(command, 3, pipeline, 50) for pipeline in (1, 32) for command in ("GET", "SET")]
        cpu = {}
        nodes = self.start_all(self.single_worker())
        nodes["floor"] = Floor(self.new_folder())
        try:
            for workload in loads:
                for node in list(nodes.values())[:-1]:
                    workload.prepare(node)
                requests = {1: 60_000, 32: 600_000}[workload.pipeline]
                figures = measure_workload(workload, nodes, 3 if self.quick else 7, requests)
                cpu[workload.title] = {name: figure.cpu for name, figure in figures.items()}
        finally:
            end(nodes.values())
        rows = []
        for title, by in cpu.items():
            best = min(by[name] for name in PEERS if name in by)
            figures = [f"{by[name]:.2f}" for name in nodes]
            rows.append([title] + figures + [f"{by['Apus'] / best:.2f}", f"{by['floor'] / best:.2f}"])
        columns = ["load", *nodes, "Apus : better peer", "floor : better peer"]
        self.report.table("Server CPU per command, µs, compared with a minimal server", columns, rows)

    def types(self, loads=values.LOADS, sizes=values.SIZES):
        """Measures CPU per command and bytes per element for the collections in values.py."""
        rounds = 3 if self.quick else 5
        cpu, user = {}, {}
        nodes = self.start_all(self.single_worker())
        try:
            for row in loads:
                figures, preparation = {name: [] for name in nodes}, row.preparation()
                for _ in range(rounds):
                    for name, node in nodes.items():
                        node.call("FLUSHALL")
                        values.send(node.port, preparation)
                        workload = (row.arguments, row.requests, row.keyspace)
                        figures[name].append(measure_once(node, *workload))
                cpu[row.title] = {name: statistics.median(f.cpu for f in found) for name, found in figures.items()}
                user[row.title] = {name: statistics.median(f.user for f in found) for name, found in figures.items()}
        finally:
            end(nodes.values())
        self.report.compared("Server CPU per command at pipeline 32, µs", "load", cpu, ".2f")
        self.report.compared("Of which user time, µs", "load", user, ".2f")

        counted, resident = {}, {}
        for row in sizes:
            commands = row.commands()
            for server in self.single_worker():
                node = self.start(server)
                try:
                    before = memory(node)
                    values.send(node.port, commands)
                    after = memory(node)
                finally:
                    end([node])
                for found, start, stop in zip((resident, counted), before, after):
                    found.setdefault(row.title, {})[server.name] = (stop - start) / row.elements
        self.report.compared("Bytes per element, by used_memory", "values", counted, ".1f")
        self.report.compared("Bytes per element, by resident memory", "values", resident, ".1f")

    def info(self):
        rounds, requests, keys = (5, 2000, 10_000) if self.quick else (15, 4000, 10_000)
        nodes, medians = self.start_all(self.servers), {}
        try:
            for node in nodes.values():
                load.fill(node.port, keys, b"xxx")
            sections = ["INFO", "INFO everything", "INFO memory", "INFO replication", "INFO keyspace"]
            settings = ["CONFIG GET hz", "CONFIG SET hz 10", "CONFIG SET slowlog-max-len 1__rand_int__"]
            for call in [*sections, "MEMORY STATS", *settings]:
                found = {server: [] for server in nodes}
                for _ in range(rounds):
                    for server, node in nodes.items():
                        found[server].append(measure_once(node, call.split(), requests, keys, pipeline=1).cpu)
                medians[call] = {server: statistics.median(values) for server, values in found.items()}
        finally:
            end(nodes.values())
        self.report.compared("Server CPU per INFO or CONFIG, no pipeline, 50 clients, µs", "call", medians, ".1f")

    def start_up(self):
        """Measures the time from the start of the process to the first PONG."""
        found = {}
        for _ in range(31):
            for server in [*self.servers, DEBIAN_REDIS]:
                found.setdefault(server.name, []).append(server.time_start(self.new_folder()))
        medians = {name: statistics.median(times) for name, times in found.items()}
        self.report.compared("Start-up, ms", "from", {"start of the process to the first reply": medians}, ".1f")

    def instructions(self):
        """Counts the instructions per command of Apus and Redis with callgrind."""
        if not instructions.is_possible():
            return print("\nCounting instructions needs valgrind, which is not installed.")
        found = {}
        for name, kind in (("Apus", "apus"), ("Redis", "redis8")):
            for command, counts in instructions.measure(commands_of(kind)).items():
                found.setdefault(f"{command}, pipeline 32", {})[name] = counts.instructions
        self.report.compared("Instructions per command", "load", found, ",.0f")


class Floor:
    """Compiles and starts the minimal server in `Floor.swift`."""

    def __init__(self, folder, threads=1):
        sources = pathlib.Path(__file__).resolve().parents[2]
        header = sources / "Sources/C/CSystem/include/CSystem.h"
        (folder / "module.modulemap").write_text(f'module CSystem {{ header "{header}" export * }}')
        program, source = folder / "floor", sources / "Tests/bench/Floor.swift"
        subprocess.run(["swiftc", "-O", "-parse-as-library", "-I", folder, "-o", program, source], check=True)
        self.port = free_port()
        self.process = subprocess.Popen([program, str(self.port), str(threads)])
        wait_for(self.accepts, what="the floor listens")

    def accepts(self):
        try:
            socket.create_connection(("127.0.0.1", self.port)).close()
        except OSError:
            return False
        return True

    def cpu_seconds(self):
        return Node.cpu_seconds(self)

    def kill(self):
        self.process.kill()
        self.process.wait()
