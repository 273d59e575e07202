"""The jobs per second of Dramatiq and BullMQ on the gateway of three shards, against one Redis.

The scripts of both use undeclared keys, which are on all shards unless the prefix has a hash tag. One producer adds
empty jobs one by one, and then one worker runs eight at a time. Each ratio is the median of those of alternating
rounds. The Python client takes much of the time, so the table also has the CPU of all servers.
"""

import statistics
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import Any

from comparison import Report, cpu_nanoseconds
from gateways import Entry
from job_queues import Library, bullmq_round, dramatiq_round
from nodes import Node
from transactions import three_shards

JOB_COUNT = 800
#: The entry node does not own this tag.
TAG = "{c}"
LIBRARIES: dict[str, Library] = {"Dramatiq": dramatiq_round, "BullMQ": bullmq_round}


@dataclass(frozen=True)
class Figures:
    added_per_second: float
    run_per_second: float
    cpu_microseconds: float


@dataclass(frozen=True)
class Setup:
    name: str
    port: int
    servers: Sequence[Node]
    tag: str = ""

    def measure(self, library: Library) -> Figures:
        assert Entry(self.port).call("FLUSHALL") == "OK"
        before = sum(map(cpu_nanoseconds, self.servers))
        adding, running = library(f"redis://127.0.0.1:{self.port}", self.tag, JOB_COUNT)
        cpu = sum(map(cpu_nanoseconds, self.servers)) - before
        return Figures(JOB_COUNT / adding, JOB_COUNT / running, cpu / 1000 / JOB_COUNT)


def rows(library: Library, setups: Sequence[Setup], rounds: int) -> Iterator[list[str]]:
    """Returns each figure of each setup with its ratio to the first setup."""
    found = [[astuple(setup.measure(library)) for setup in setups] for _ in range(rounds)]
    for index, setup in enumerate(setups):
        row = [setup.name]
        for column in range(3):
            row.append(f"{statistics.median(each[index][column] for each in found):.0f}")
            row.append(f"{statistics.median(each[index][column] / each[0][column] for each in found):.2f}")
        yield row


def job_rates(folder: Path, _servers: Any, quick: bool) -> None:
    columns = ["", "added per second", ": Redis", "run per second", ": Redis", "servers' CPU per job, µs", ": Redis"]
    redis = Node("redis8", Path(tempfile.mkdtemp(dir=folder)), "--bind", "127.0.0.1")
    with three_shards(folder) as nodes:
        setups = [
            Setup("one Redis", redis.port, [redis]),
            Setup("three shards of Apus", nodes[0].gateway.port, nodes),
            Setup("the same with a hash tag", nodes[0].gateway.port, nodes, TAG),
        ]
        try:
            redis.start()
            for name, library in LIBRARIES.items():
                Report().table(f"Jobs of {name}", columns, rows(library, setups, 1 if quick else 3))
        finally:
            redis.kill()
