"""CPU time of commands and of new connections with TLS."""

import statistics

import load
from certificates import Authority
from comparison import KEYS, Benchmark, Workload, cpu_nanoseconds, end
from nodes import free_port

#: Each load with its number of requests.
LOADS = [
    (Workload(command, size, pipeline, 50), requests)
    for size, pipeline, requests in ((3, 1, 60_000), (3, 32, 600_000), (512, 32, 300_000)) for command in ("GET", "SET")
]
CONNECTIONS = 100


class Encryption(Benchmark):
    def tls(self):
        """Measures CPU per command over TLS. The keys are stored beforehand over an unencrypted connection."""
        authority = Authority(self.new_folder())
        options, nodes, cpu = authority.tool_options(), {}, {}
        try:
            for server in self.single_worker():
                node = nodes[server.name] = self.start(server, options=authority.directives())
                node.tls_port = free_port()
                node.call("CONFIG", "SET", "tls-port", node.tls_port)
            for workload, requests in LOADS:
                for node in nodes.values():
                    workload.prepare(node)
                arguments = options + workload.arguments()
                cpu[workload.title] = self.commands(nodes, arguments, requests, workload)
            cpu["PING on a new connection"] = self.measure(nodes, options + ["-k", "0", "PING"], CONNECTIONS, 1, 1)
        finally:
            end(nodes.values())
        self.report.compared("Server CPU per command with TLS, µs", "load", cpu, ".2f")

    def commands(self, nodes, arguments, requests, workload):
        """Like `measure`, but subtracts the handshakes: the CPU of a run in which each client sends only one batch."""
        few = workload.clients * workload.pipeline
        short, long = (self.measure(nodes, arguments, count, workload.clients, workload.pipeline) for count in (few, requests + few))
        return {name: (long[name] * (requests + few) - short[name] * few) / requests for name in nodes}

    def measure(self, nodes, arguments, requests, clients, pipeline):
        """Returns the median CPU time per request of each server, in microseconds."""
        found = {name: [] for name in nodes}
        for _ in range(3 if self.quick else 5):
            for name, node in nodes.items():
                before = cpu_nanoseconds(node)
                load.closed_loop(node.tls_port, arguments, requests, clients, pipeline, KEYS)
                found[name].append((cpu_nanoseconds(node) - before) / 1000 / requests)
        return {name: statistics.median(times) for name, times in found.items()}
