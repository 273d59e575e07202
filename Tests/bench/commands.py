"""Server CPU for each command that does real work, on a typical and on a large input, with the worst ratio first.

BENCH_COMMANDS is a regular expression that chooses the cases by their titles.
"""

import os
import re
import socket
import statistics
import threading
from pathlib import Path
from typing import Any

from command_cases import CASES, CASES_OF_REDIS, FIXTURES, Case
from comparison import PEERS, Report, cpu_nanoseconds, end
from wire import Error, command

#: The CPU time of one round on the slowest server.
ROUND_NANOSECONDS = 40e6
#: The greatest number of cases that one write to the socket holds.
PIPELINE = 32
END = b"the end of a pipeline"


def requests(case: Case, node: Any) -> bytes:
    """Fills the server, and returns the commands of the case, which it has run once."""
    with node.wire(timeout=120) as wire:
        wire.call("FLUSHALL")
        for name in case.fixtures:
            filling = FIXTURES[name]()
            for first in range(0, len(filling), 100):
                wire.pipeline(filling[first : first + 100])
        lines = [[wire.call(*word) if isinstance(word, tuple) else word for word in line] for line in case.commands]
        for line in lines * 2:
            if isinstance(reply := wire.call(*line), Error):
                raise RuntimeError(f"{case.title} on {node}: {reply}")
    return b"".join(command(*line) for line in lines)


def nanoseconds(node: Any, request: bytes, count: int, pipeline: int) -> float:
    """Returns the CPU time for one of `count` repetitions. The replies are not parsed, so the client keeps up."""
    batch, buffer = request * pipeline + command("ECHO", END), bytearray(1 << 20)
    with socket.create_connection(node.address) as connection:
        before = cpu_nanoseconds(node)
        for _ in range(count // pipeline):
            sender = threading.Thread(target=connection.sendall, args=[batch]) if len(batch) > 60_000 else None
            sender.start() if sender else connection.sendall(batch)
            tail = b""
            while not tail.endswith(END + b"\r\n"):
                size = connection.recv_into(buffer)
                if not size:
                    raise RuntimeError(f"{node} has closed the connection")
                tail = (tail + buffer[max(0, size - 32) : size])[-32:]
        return float(cpu_nanoseconds(node) - before) / (count // pipeline * pipeline)


def connection_nanoseconds(node: Any, count: int) -> float:
    before = cpu_nanoseconds(node)
    for _ in range(count):
        with socket.create_connection(node.address) as connection:
            connection.sendall(b"PING\r\n")
            connection.recv(16)
    return float(cpu_nanoseconds(node) - before) / count


def measure(case: Case, nodes: dict[str, Any], rounds: int) -> dict[str, float]:
    """Returns the microseconds of each server: the median of rounds that alternate between them."""
    sent = {name: requests(case, node) for name, node in nodes.items()}
    slowest = max(min(nanoseconds(nodes[name], request, 2, 2) for _ in range(3)) for name, request in sent.items())
    # Commands that take long are sent one by one, as their users do.
    pipeline = PIPELINE if slowest < 150e3 else 1
    slowest = max(nanoseconds(nodes[name], request, pipeline, pipeline) for name, request in sent.items())
    count = max(pipeline, int(ROUND_NANOSECONDS / max(slowest, 1000)))
    times = [{name: nanoseconds(nodes[name], sent[name], count, pipeline) for name in nodes} for _ in range(rounds)]
    return {name: statistics.median(time[name] for time in times) / 1000 for name in nodes}


def ratio(times: dict[str, float]) -> float:
    return times["Apus"] / min(time for name, time in times.items() if name in PEERS)


def commands(folder: Path, servers: list[Any], quick: bool) -> None:
    wanted, rounds = re.compile(os.environ.get("BENCH_COMMANDS", "")), 3 if quick else 9
    nodes = {server.name: server.start(folder / server.name) for server in servers if server.workers != 2}
    try:
        measured = {case.title: measure(case, nodes, rounds) for case in CASES if wanted.search(case.title)}
        pair = {name: node for name, node in nodes.items() if name != "Valkey"}
        of_redis = {case.title: measure(case, pair, rounds) for case in CASES_OF_REDIS if wanted.search(case.title)}
        if wanted.search(title := "a new connection with one PING"):
            times = [{name: connection_nanoseconds(node, 500) for name, node in nodes.items()} for _ in range(rounds)]
            measured[title] = {name: statistics.median(time[name] for time in times) / 1000 for name in nodes}
    finally:
        end(nodes.values())
    for title, rows in ("each command", measured), ("the commands that Valkey lacks", of_redis):
        if worst_first := dict(sorted(rows.items(), key=lambda row: -ratio(row[1]))):
            Report().compared(f"Server CPU for {title}, µs", "commands", worst_first, ".2f")
