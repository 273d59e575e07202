"""The jobs per second of Dramatiq and BullMQ on the gateway of three shards, against one Redis.

The scripts of both use undeclared keys, which are on all shards unless the prefix has a hash tag. One producer adds
empty jobs one by one, and then one worker runs eight at a time. Each ratio is the median of those of alternating
rounds. The Python client takes much of the time, so the table also has the CPU of all servers.
"""

import asyncio
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import Any

import bullmq  # type: ignore[import-untyped]
import dramatiq
from dramatiq.brokers.redis import RedisBroker

from comparison import Report, cpu_nanoseconds
from gateways import Entry
from nodes import Node
from transactions import three_shards
from wire import wait_for

JOB_COUNT = 800
#: The default of Dramatiq.
CONCURRENCY = 8
#: The entry node does not own this tag.
TAG = "{c}"
TIMEOUT_SECONDS = 120
#: Takes a URL and a tag, and returns the seconds for adding and for running the jobs.
Library = Callable[[str, str], tuple[float, float]]


def dramatiq_round(url: str, tag: str) -> tuple[float, float]:
    broker: Any = RedisBroker(url=url, namespace=f"{tag}dramatiq")  # type: ignore[no-untyped-call]
    runs: list[int] = []

    @dramatiq.actor(broker=broker)
    def note(number: int) -> None:
        runs.append(number)

    start = time.perf_counter()
    for number in range(JOB_COUNT):
        note.send(number)
    middle = time.perf_counter()
    # With the default timeout, a worker takes two seconds to stop.
    worker = dramatiq.Worker(broker, worker_threads=CONCURRENCY, worker_timeout=100)
    worker.start()
    try:
        wait_for(lambda: len(runs) >= JOB_COUNT, TIMEOUT_SECONDS, 0.005, "all jobs have run")
        broker.join(note.queue_name, interval=1, timeout=1000 * TIMEOUT_SECONDS)
        end = time.perf_counter()
    finally:
        worker.stop()
    assert sorted(runs) == list(range(JOB_COUNT))
    return middle - start, end - middle


async def bullmq_round(url: str, tag: str) -> tuple[float, float]:
    options = {"connection": url, "prefix": f"{tag}bull"}
    queue = bullmq.Queue("jobs", options)
    runs: list[int] = []

    async def note(job: Any, _token: str) -> None:
        runs.append(job.data["number"])

    start = time.perf_counter()
    for number in range(JOB_COUNT):
        await queue.add("job", {"number": number})
    middle = time.perf_counter()
    worker = bullmq.Worker("jobs", note, options | {"concurrency": CONCURRENCY})
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while len(runs) < JOB_COUNT or await queue.getCompletedCount() < JOB_COUNT:
                await asyncio.sleep(0.005)
        end = time.perf_counter()
    finally:
        await worker.close(force=True)
        await queue.close()
    assert sorted(runs) == list(range(JOB_COUNT))
    return middle - start, end - middle


LIBRARIES: dict[str, Library] = {
    "Dramatiq": dramatiq_round,
    "BullMQ": lambda url, tag: asyncio.run(bullmq_round(url, tag)),
}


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
        adding, running = library(f"redis://127.0.0.1:{self.port}", self.tag)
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
