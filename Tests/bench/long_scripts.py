"""Long scripts of real libraries on the gateway of three shards, beside one Redis: the CPU of all servers."""

import asyncio
import statistics
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import bullmq  # type: ignore[import-untyped]
import rq
from redis import Redis

from comparison import Report, cpu_nanoseconds
from nodes import Node
from transactions import three_shards

#: Fills the server at a URL, and returns the function that empties it again.
Case = Callable[[str], Callable[[], object]]


def cache(url: str) -> Callable[[], object]:
    client = Redis.from_url(url)
    for first in range(0, 100_000, 1000):
        client.mset({f"page:{number}": number for number in range(first, first + 1000)})
    return lambda: client.eval("for _, key in ipairs(redis.call('KEYS', 'page:*')) do redis.call('DEL', key) end", 0)


def rq_queue(url: str) -> Callable[[], object]:
    queue = rq.Queue(connection=Redis.from_url(url))
    queue.enqueue_many([rq.Queue.prepare_data("operator.neg", (number,)) for number in range(5000)])
    return queue.empty


def bullmq_queue(url: str) -> Callable[[], object]:
    async def use(action: Callable[[Any], Any]) -> None:
        queue = bullmq.Queue("jobs", {"connection": url})
        await action(queue)
        await queue.close()

    for _ in range(10):
        asyncio.run(use(lambda queue: queue.addBulk([{"name": "job", "data": {}} for _ in range(300)])))
    return lambda: asyncio.run(use(lambda queue: queue.drain()))


CASES: dict[str, Case] = {
    "KEYS and DEL of 100,000 keys": cache,
    "rq's `Queue.empty()`, 5,000 jobs": rq_queue,
    "BullMQ's `drain()`, 3,000 jobs": bullmq_queue,
}


def cpu_seconds(case: Case, port: int, servers: Sequence[Any]) -> float:
    url = f"redis://127.0.0.1:{port}?socket_timeout=60"
    client: Any = Redis.from_url(url)
    client.flushall()
    empty = case(url)
    before = sum(map(cpu_nanoseconds, servers))
    empty()
    seconds = float(sum(map(cpu_nanoseconds, servers)) - before) / 1e9
    assert client.dbsize() < 10, "the script has left keys"
    return seconds


def long_scripts(folder: Path, _servers: Any, quick: bool) -> None:
    def row(name: str, case: Case) -> list[str]:
        rounds = [
            (cpu_seconds(case, nodes[0].gateway.port, nodes), cpu_seconds(case, redis.port, [redis]))
            for _ in range(1 if quick else 3)
        ]
        ours, theirs = map(statistics.median, zip(*rounds, strict=True))
        return [name, f"{ours:.2f}", f"{theirs:.3f}", f"{ours / theirs:.1f}"]

    redis = Node("redis8", folder / "long-scripts").start()
    try:
        with three_shards(folder) as nodes:
            rows = (row(*each) for each in CASES.items())
            Report().table("CPU of all servers for a long script", ["s", "Apus", "Redis", "ratio"], rows)
    finally:
        redis.kill()
