"""Runs a round of BullMQ's jobs for each line of the input. The argument is the URL of the server.

BullMQ's scripts use keys that they do not declare, so the prefix has a hash tag.
"""

import asyncio
import sys
from typing import Any

import bullmq  # type: ignore[import-untyped]


async def process(job: Any, _token: str) -> int:
    if job.name == "retried" and not job.attemptsMade:
        raise RuntimeError("this run fails on purpose")
    return 1 + int(sum((await job.getChildrenValues()).values()))


async def main() -> None:
    options = {"connection": sys.argv[1], "prefix": "{bull}"}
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
        print("done", flush=True)
    await worker.close()


if __name__ == "__main__":
    asyncio.run(main())
