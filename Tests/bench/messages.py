"""CPU per delivered message of a channel with many subscribers."""

import os
import select
import statistics
import time

from comparison import Benchmark, cpu_nanoseconds, end
from wire import command

MESSAGE = "x" * 32


class Messages(Benchmark):
    def pubsub(self):
        """Measures CPU per message while one client publishes, either as fast as it gets replies or with pauses."""
        subscribers, count, rounds = (1000, 100, 3) if self.quick else (1000, 300, 5)
        loads = {"as fast as possible": None, "20 messages per second": 20}
        found = {title: {server.name: [] for server in self.servers} for title in loads}
        nodes = self.start_all(self.servers)
        try:
            for title, rate in loads.items():
                for _ in range(rounds):
                    for name, node in nodes.items():
                        found[title][name].append(cpu_per_message(node, subscribers, count if rate is None else 40, rate))
        finally:
            end(nodes.values())
        medians = {title: {name: statistics.median(values) for name, values in by.items()} for title, by in found.items()}
        self.report.compared(f"Server CPU per delivered message, {subscribers} subscribers, µs", "load", medians, ".2f")


def cpu_per_message(node, subscribers, count, rate):
    """Returns the server's CPU time per delivered message, in microseconds."""
    ready, done = os.pipe(), os.pipe()
    if os.fork() == 0:
        receive(node, subscribers, count, ready[1], done[1])
    os.read(ready[0], 1)
    with node.wire() as publisher:
        before = cpu_nanoseconds(node)
        for _ in range(count):
            assert publisher.call("PUBLISH", "channel", MESSAGE) == subscribers
            if rate:
                time.sleep(1 / rate)
        os.read(done[0], 1)
        used = cpu_nanoseconds(node) - before
    os.wait()
    for descriptor in (*ready, *done):
        os.close(descriptor)
    return used / 1000 / subscribers / count


def receive(node, subscribers, count, ready, done):
    """Runs in a forked process: connects the subscribers, reads their messages, and exits."""
    wires = [node.wire() for _ in range(subscribers)]
    poller = select.epoll()
    for wire in wires:
        wire.call("SUBSCRIBE", "channel")
        poller.register(wire.socket, select.EPOLLIN)
    os.write(ready, b"x")
    left = len(command("message", "channel", MESSAGE)) * subscribers * count
    while left > 0:
        for descriptor, _ in poller.poll(1):
            left -= len(os.read(descriptor, 1 << 16))
    os.write(done, b"x")
    os._exit(0)
