"""Measures whether the CPU time of a task grows with keys, clients or databases that the task does not concern."""

import contextlib
import resource
import socket
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from nodes import Node

#: The unrelated things at the lower scale. The higher one has ten times as many.
BALLAST = {"keys": 50_000, "clients": 800, "databases": 1000}
POLICIES = [f"{keys}-{order}" for keys in ("allkeys", "volatile") for order in ("lru", "lfu", "random")] + [
    "volatile-ttl"
]
COMMANDS = ["INFO", "INFO keyspace", "CONFIG SET hz 10", "ACL SETUSER other on", "MEMORY STATS", "DBSIZE", "RANDOMKEY"]
WRITES = 20_000


def cpu_seconds(node: Any, task: Callable[[], object]) -> float:
    clock = ~node.process.pid << 3 | 2  # The number of a process's CPU clock in Linux
    before = time.clock_gettime(clock)
    task()
    return time.clock_gettime(clock) - before


def send(wire: Any, commands: list[tuple[object, ...]]) -> None:
    for first in range(0, len(commands), 500):
        wire.pipeline(commands[first : first + 500])


@contextlib.contextmanager
def loaded(kind: str, folder: Path, ballast: str, count: int) -> Iterator[Any]:
    node = Node(kind, folder, "--databases", count if ballast == "databases" else 16).start()
    with contextlib.ExitStack() as stack:
        stack.callback(node.kill)
        with node.wire() as wire:
            send(wire, [("SET", f"ballast:{number}", 1) for number in range(count if ballast == "keys" else 0)])
        for _ in range(count if ballast == "clients" else 0):
            client = stack.enter_context(socket.create_connection((node.host, node.port)))
            client.sendall(b"PING\r\n")
            client.recv(7)
        yield node


def measure(node: Any) -> dict[str, float]:
    """Returns microseconds: for each second of waiting, for each command, and for each write that evicts."""
    results = {}
    with node.wire() as wire:
        results["idle"] = cpu_seconds(node, lambda: time.sleep(2)) / 2 * 1e6
        for line in COMMANDS:
            words = line.split()
            results[line] = cpu_seconds(node, lambda: [wire.call(*words) for _ in range(200)]) / 200 * 1e6  # noqa: B023
        send(wire, [("SET", f"expiring:{number}", 1, "PX", 500 + number) for number in range(2000)])
        results["expiry"] = cpu_seconds(node, lambda: time.sleep(2.5)) / 2.5 * 1e6
        writes: list[tuple[object, ...]] = [("SET", number, "x" * 100, "EX", 1000) for number in range(2 * WRITES)]
        for policy in reversed(POLICIES):
            wire.call("CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", policy)
            send(wire, writes[:WRITES])
            wire.call("CONFIG", "SET", "maxmemory", node.client().info("memory")["used_memory"])
            results[policy] = cpu_seconds(node, lambda: send(wire, writes[WRITES:])) / WRITES * 1e6
            send(wire, [("DEL", write[1]) for write in writes])
    return results


def field_expiry(kind: str, folder: Path) -> float:
    """Returns microseconds per second while 100 of the 500,000 fields of a hash expire in each second."""
    with loaded(kind, folder, "keys", 0) as node, node.wire() as wire:
        send(wire, [("HSET", "hash", number, 1) for number in range(500_000)])
        send(wire, [("HPEXPIRE", "hash", 10 * (1 + number), "FIELDS", 1, number) for number in range(1000)])
        time.sleep(1)
        return cpu_seconds(node, lambda: time.sleep(8)) / 8 * 1e6


def growth(folder: Path, servers: object, quick: bool) -> None:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 20_000), hard))
    for ballast, least in BALLAST.items():
        print(f"\nCPU in µs, Apus / Valkey = ratio, beside {least} and {10 * least} {ballast} (goal 2)")
        columns = []
        for count in least, 10 * least:
            pair = []
            for kind in "apus", "valkey":
                with loaded(kind, folder / f"growth-{kind}", ballast, count) as node:
                    pair.append(measure(node))
            columns.append(pair)
        for task in columns[0][0]:
            cells = (
                f"{ours[task]:9.1f} /{theirs[task]:9.1f} = {ours[task] / theirs[task]:5.2f}" for ours, theirs in columns
            )
            print(f"{task:22}", *cells)
    apus, valkey = (field_expiry(kind, folder / f"growth-{kind}") for kind in ("apus", "valkey"))
    print(f"\nExpiry of hash fields, µs per second: {apus:.0f} / {valkey:.0f} = {apus / valkey:.2f}")
