"""One round of each job queue: a producer adds empty jobs one by one, and then workers run them all.

A round needs a server without earlier jobs, and fails unless each job has run.
"""

import asyncio
import multiprocessing
import time
from collections.abc import Callable
from typing import Any

import bullmq  # type: ignore[import-untyped]
import dramatiq
import rq
from dramatiq.brokers.redis import RedisBroker
from redis import Redis

from wire import wait_for

#: The jobs that a worker of Dramatiq or BullMQ runs at a time. It is the default of Dramatiq.
CONCURRENCY = 8
#: A worker of rq is a process that runs one job at a time.
RQ_WORKER_COUNT = 2
TIMEOUT_SECONDS = 120
#: Takes a URL, a hash tag or "", and the number of jobs. Returns the seconds for adding and for running them.
Library = Callable[[str, str, int], tuple[float, float]]


def dramatiq_round(url: str, tag: str, job_count: int, concurrency: int = CONCURRENCY) -> tuple[float, float]:
    broker: Any = RedisBroker(url=url, namespace=f"{tag}dramatiq")  # type: ignore[no-untyped-call]
    runs: list[int] = []

    @dramatiq.actor(broker=broker)
    def note(number: int) -> None:
        runs.append(number)

    start = time.perf_counter()
    for number in range(job_count):
        note.send(number)
    middle = time.perf_counter()
    # With the default timeout, a worker takes two seconds to stop.
    worker = dramatiq.Worker(broker, worker_threads=concurrency, worker_timeout=100)
    worker.start()
    try:
        wait_for(lambda: len(runs) >= job_count, TIMEOUT_SECONDS, 0.005, "all jobs have run")
        broker.join(note.queue_name, interval=1, timeout=1000 * TIMEOUT_SECONDS)
        end = time.perf_counter()
    finally:
        worker.stop()
    assert sorted(runs) == list(range(job_count))
    return middle - start, end - middle


def bullmq_round(url: str, tag: str, job_count: int, concurrency: int = CONCURRENCY) -> tuple[float, float]:
    return asyncio.run(run_bullmq(url, tag, job_count, concurrency))


async def run_bullmq(url: str, tag: str, job_count: int, concurrency: int) -> tuple[float, float]:
    options = {"connection": url, "prefix": f"{tag}bull"}
    queue = bullmq.Queue("jobs", options)
    runs: list[int] = []

    async def note(job: Any, _token: str) -> None:
        runs.append(job.data["number"])

    start = time.perf_counter()
    for number in range(job_count):
        await queue.add("job", {"number": number})
    middle = time.perf_counter()
    worker = bullmq.Worker("jobs", note, options | {"concurrency": concurrency})
    try:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while len(runs) < job_count or await queue.getCompletedCount() < job_count:
                await asyncio.sleep(0.005)
        end = time.perf_counter()
    finally:
        # The worker closes its connection while one of its tasks still reads. asyncio would print that task's error.
        asyncio.get_running_loop().set_exception_handler(lambda *_: None)
        await worker.close(force=True)
        await queue.close()
    assert sorted(runs) == list(range(job_count))
    return middle - start, end - middle


def rq_round(url: str, tag: str, job_count: int, concurrency: int = RQ_WORKER_COUNT) -> tuple[float, float]:
    """The tag covers only the keys of the queue. Those of jobs and workers have fixed prefixes."""
    queue = rq.Queue(f"{tag}default", connection=Redis.from_url(url))

    def work() -> None:
        rq.SimpleWorker([queue.name], connection=Redis.from_url(url)).work(burst=True, logging_level="ERROR")

    start = time.perf_counter()
    for number in range(job_count):
        queue.enqueue("operator.neg", number)
    middle = time.perf_counter()
    workers = [multiprocessing.get_context("fork").Process(target=work) for _ in range(concurrency)]
    for worker in workers:
        worker.start()
    try:
        # A worker of rq can take a minute to end after its last job.
        finished = queue.finished_job_registry.key
        wait_for(lambda: queue.connection.zcard(finished) == job_count, TIMEOUT_SECONDS, what="all jobs have run")
        end = time.perf_counter()
    finally:
        for worker in workers:
            worker.kill()
            worker.join()
    return middle - start, end - middle
