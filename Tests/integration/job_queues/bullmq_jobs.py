"""Runs a round of BullMQ's jobs for each line of the input.

The arguments are the URL of the server and an optional prefix of the keys. BullMQ's scripts use undeclared keys.
"""

import asyncio
import sys
from collections import Counter
from typing import Any

import bullmq  # type: ignore[import-untyped]

run_counts: Counter[str] = Counter()


async def process(job: Any, _token: str) -> int:
    run_counts[job.name] += 1
    if job.name == "retried" and not job.attemptsMade:
        raise RuntimeError("this run fails on purpose")
    return 1 + int(sum((await job.getChildrenValues()).values()))


async def main() -> None:
    options = {"connection": sys.argv[1]} | ({"prefix": sys.argv[2]} if sys.argv[2:] else {})
    queue, flows = bullmq.Queue("jobs", options), bullmq.FlowProducer(sys.argv[1], options)
    worker = bullmq.Worker("jobs", process, options)
    total = 0
    while await asyncio.to_thread(sys.stdin.readline):
        for name, choices in {"delayed": {"delay": 20}, "urgent": {"priority": 1}, "retried": {"attempts": 2}}.items():
            await queue.add(name, {}, choices)
        child = {"name": "child", "queueName": "jobs", "data": {}}
        parent = (await flows.add(child | {"name": "parent", "children": [child, child]}))["job"]
        total += 6
        while await queue.getCompletedCount() < total:
            await asyncio.sleep(0.05)
        assert (await bullmq.Job.fromId(queue, parent.id)).returnvalue == 3
        assert await queue.getJobCounts("completed", "failed") == {"completed": total, "failed": 0}
        assert run_counts == {"delayed": 1, "urgent": 1, "retried": 2, "child": 2, "parent": 1}, run_counts
        run_counts.clear()
        print("done", flush=True)
    await worker.close()


if __name__ == "__main__":
    asyncio.run(main())
