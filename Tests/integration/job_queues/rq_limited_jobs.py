"""Runs a round of rq's jobs with a rate limit for each line of the input. The argument is the URL of the server.

The scripts of the rate limit and of `Queue.empty` use undeclared keys.
"""

import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import rq
from redis import Redis
from rq.rate_limit import RateLimit


def main() -> None:
    connection = Redis.from_url(sys.argv[1])
    queue = rq.Queue(connection=connection)
    unserved: Any = rq.Queue("unserved", connection)
    worker = [sys.executable, "-m", "rq.cli", "worker", "--quiet", "--url", sys.argv[1]]
    subprocess.Popen(worker, cwd=Path(__file__).parent, stdin=subprocess.DEVNULL, stdout=sys.stderr)
    names: list[str] = []
    for number, _ in enumerate(sys.stdin):
        new_names = [f"limited:{number}:{index}" for index in range(4)]
        jobs = [queue.enqueue("rq_jobs.count", name, rate_limit=RateLimit("all", 2)) for name in new_names]
        dropped = [unserved.enqueue("rq_jobs.count", "dropped").key for _ in range(5)]
        assert unserved.empty() == len(dropped) and not connection.exists(*dropped)
        deadline = time.monotonic() + 30
        while not all(job.is_finished for job in jobs):
            assert time.monotonic() < deadline, [job.get_status() for job in jobs]
            time.sleep(0.05)
        names += new_names
        assert connection.mget(names) == [b"1"] * len(names)
        print("done", flush=True)


if __name__ == "__main__":
    main()
