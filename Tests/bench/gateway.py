"""CPU time per command through the gateway, beside twemproxy before three Redis servers.

The time is that of all processes except the client. All clients enter at one node or at the proxy, and the keys are
spread evenly over three shards. The speed of the machine drifts, so each ratio is the median of those of short rounds.
"""

import contextlib
import json
import statistics
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import load
from comparison import KEYS, Report, cpu_nanoseconds
from nodes import ROOT, ClusterNode, Node, free_port, join, require
from wire import Wire, wait_for

NUTCRACKER = ROOT / ".cache/nutcracker/usr/sbin/nutcracker"
SHARD_COUNT = 3
CLIENTS = 50
#: The slot of this tag is 3300, which the first of three nodes owns.
OWN_TAG = "{b}"
#: The requests of a round, by the length of the pipeline. MGET has a quarter as many.
REQUESTS = {1: 12_000, 32: 128_000}


class Proxy:
    """Runs twemproxy with its default settings, which include one connection to each server."""

    def __init__(self, folder: Path, servers: Sequence[Node]) -> None:
        require("nutcracker", NUTCRACKER.exists())
        self.port = free_port()
        members = "".join(f"    - 127.0.0.1:{server.port}:1\n" for server in servers)
        pool = {"listen": f"127.0.0.1:{self.port}", "redis": True, "hash": "murmur", "distribution": "modula"}
        lines = "".join(f"  {name}: {json.dumps(value)}\n" for name, value in pool.items())
        settings = folder / "nutcracker.yml"
        settings.write_text(f"pool:\n{lines}  servers:\n{members}")
        statistics_address = ["-a", "127.0.0.1", "-s", str(free_port())]
        self.process = subprocess.Popen([NUTCRACKER, "-c", settings, "-o", folder / "log", *statistics_address])

    def answers(self) -> bool:
        with contextlib.suppress(OSError), Wire(("127.0.0.1", self.port)) as wire:
            return bool(wire.call("PING") == "PONG")
        return False

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@dataclass(frozen=True)
class Entrance:
    """A port, and the processes that work for its clients."""

    port: int
    processes: Sequence[Node | Proxy]
    #: The value of `gateway-consistency` for the first process; empty if it does not matter.
    consistency: str = ""

    def measure(self, arguments: list[str], pipeline: int) -> float:
        """Runs one round, and returns the microseconds of CPU per command."""
        entry = self.processes[0]
        if self.consistency and isinstance(entry, Node):
            assert entry.call("CONFIG", "SET", "gateway-consistency", self.consistency) == "OK"
        requests = REQUESTS[pipeline] // (4 if arguments[0] == "MGET" else 1)
        before = sum(map(cpu_nanoseconds, self.processes))
        load.closed_loop(self.port, arguments, requests, CLIENTS, pipeline, KEYS)
        return float(sum(map(cpu_nanoseconds, self.processes)) - before) / 1000 / requests


def gateway(folder: Path, _servers: Any, quick: bool) -> None:
    def new_folder() -> Path:
        return Path(tempfile.mkdtemp(dir=folder))

    with contextlib.ExitStack() as ending:
        ports = [free_port() for _ in range(SHARD_COUNT)]
        options = ["--bind", "127.0.0.1", "--cluster-node-timeout", 15000, "--cluster-secret", "a secret to measure"]
        nodes = [ClusterNode("apus", new_folder(), *options, "--gateway-port", port, workers=1) for port in ports]
        servers = [Node("redis8", new_folder(), "--bind", "127.0.0.1") for _ in range(SHARD_COUNT)]
        for node in (*nodes, *servers):
            ending.callback(node.kill)
            node.start()
        join(nodes)
        proxy = Proxy(new_folder(), servers)
        ending.callback(proxy.kill)
        wait_for(proxy.answers, what="twemproxy answers")
        rounds = 3 if quick else 15

        peer = Entrance(proxy.port, [proxy, *servers])
        modes = {mode: Entrance(ports[0], nodes, mode) for mode in ("per-key", "strict")}
        for port in (ports[0], proxy.port):
            load.fill(port, KEYS, b"xxx")
        compare("CPU of all processes per command, µs (keys of three shards)", {"twemproxy": peer} | modes, "", rounds)

        nodes[0].call("FLUSHALL")
        load.fill(nodes[0].port, KEYS, b"xxx", tag=OWN_TAG.encode())
        entrances = {"ordinary port": Entrance(nodes[0].port, nodes), "gateway": modes["strict"]}
        compare("CPU of all processes per command, µs (keys of the entry node)", entrances, OWN_TAG, rounds)


def compare(title: str, entrances: dict[str, Entrance], tag: str, rounds: int) -> None:
    """Prints the CPU time of each entrance, and its ratio to that of the first."""
    key = f"{tag}key:__rand_int__"
    commands = {"GET": ["GET", key], "SET": ["SET", key, "xxx"], "MGET 10": ["MGET", *[key] * 10]}
    base, *others = entrances

    def row(name: str, pipeline: int) -> list[str]:
        turns = {each: partial(entrance.measure, commands[name], pipeline) for each, entrance in entrances.items()}
        found = [{each: turn() for each, turn in turns.items()} for _ in range(rounds)]
        times = [statistics.median(by[each] for by in found) for each in entrances]
        ratios = [statistics.median(by[each] / by[base] for by in found) for each in others]
        return [f"{name}, pipeline {pipeline}", *(f"{figure:.2f}" for figure in times + ratios)]

    columns = [f"load of {CLIENTS} clients", *entrances, *(f"{each} : {base}" for each in others)]
    Report().table(title, columns, (row(name, pipeline) for pipeline in REQUESTS for name in commands))
