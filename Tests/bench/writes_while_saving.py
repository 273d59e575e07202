"""The latency of one client's writes during BGSAVE, if the saving thread or process does not use the server's core.

The server has one core to itself. The saver shares another with the client, which interrupts it with real-time
priority. Redis 7.0 is Debian's.
"""

import gc
import os
import random
import socket
import statistics
import time
from pathlib import Path
from typing import Any

import load
import persistence
from comparison import Report, end
from nodes import Node
from wire import command

VALUE = b"x" * 100
RANKS = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999}


def one_save(node: Any, key_count: int) -> dict[str, float]:
    """Overwrites random keys, one at a time, for as long as one save takes."""
    times: list[int] = []
    with persistence.separate_cores(node), node.wire() as wire, socket.create_connection(node.address) as connection:
        began = time.perf_counter()
        wire.call("BGSAVE")
        while b"rdb_bgsave_in_progress:1" in wire.call("INFO", "persistence"):
            for _ in range(500):
                request = command("SET", load.key(random.randrange(key_count)), VALUE)
                sent = time.perf_counter_ns()
                connection.sendall(request)
                connection.recv(16)
                times.append(time.perf_counter_ns() - sent)
        seconds = time.perf_counter() - began
    times.sort()
    found = {f"SET, {title}, µs": times[int(rank * len(times))] / 1000 for title, rank in RANKS.items()}
    return found | {"SET, the worst, µs": times[-1] / 1000, "the save, ms": seconds * 1000}


def writes_while_saving(folder: Path, servers: list[Any], quick: bool) -> None:
    key_count, round_count = (1_000_000, 5) if quick else (3_000_000, 9)
    options = ("--bgsave_cpulist", str(min(os.sched_getaffinity(0))))
    nodes = {"Apus": servers[0].start(folder / "saving-apus", options=options)}
    gc.disable()
    try:
        nodes["Redis"] = Node("redis", folder / "saving-redis", *options).start()
        for node in nodes.values():
            load.fill(node.port, key_count, VALUE)
        rounds = [{name: one_save(node, key_count) for name, node in nodes.items()} for _ in range(round_count)]
    finally:
        gc.enable()
        end(nodes.values())
    rows = {
        title: {name: statistics.median(found[name][title] for found in rounds) for name in nodes}
        for title in rounds[0]["Apus"]
    }
    Report().compared(f"One client during a save of {key_count:,} keys, beside Redis 7.0", "what", rows, ".0f")
