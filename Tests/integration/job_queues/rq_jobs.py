"""Runs a round of rq's jobs for each line of the input. The argument is the URL of the server."""

import subprocess
import sys
import time
from datetime import timedelta
from pathlib import Path
from typing import Any

import rq
from redis import Redis
from rq.scheduler import RQScheduler


def count(name: str, failure_count: int = 0) -> int:
    """Returns how often a job of this name has run. The first runs fail."""
    job = rq.get_current_job()
    assert job
    run_count = int(job.connection.incr(name))
    if run_count <= failure_count:
        raise RuntimeError("this run fails on purpose")
    return run_count


def main() -> None:
    # As the manual advises: the gateway may hold a command through a failover for longer than redis-py's five seconds.
    connection = Redis.from_url(sys.argv[1], socket_timeout=35)
    single, high, low = (rq.Queue(name, connection) for name in ("single", "high", "low"))
    # The worker of one queue takes its jobs with BLMOVE, and that of two with BLPOP.
    worker = [sys.executable, "-m", "rq.cli", "worker", "--quiet", "--url", sys.argv[1]]
    for queues in ["single"], ["high", "low"]:
        subprocess.Popen([*worker, *queues], cwd=Path(__file__).parent, stdin=subprocess.DEVNULL, stdout=sys.stderr)
    # A scheduler in a process of its own would also write between the rounds, when the test lets a node crash.
    scheduler: Any = RQScheduler([low], connection, logging_level="WARNING")
    scheduler.acquire_locks()
    for number, _ in enumerate(sys.stdin):
        first = single.enqueue("rq_jobs.count", f"first:{number}")
        jobs = [first, high.enqueue("rq_jobs.count", f"first:{number}", depends_on=first)]
        jobs.append(low.enqueue("rq_jobs.count", f"retried:{number}", 1, retry=rq.Retry(1)))
        jobs.append(low.enqueue_in(timedelta(), "rq_jobs.count", f"scheduled:{number}"))
        deadline = time.monotonic() + 30
        while not all(job.is_finished for job in jobs):
            assert time.monotonic() < deadline, [job.get_status() for job in jobs]
            scheduler.heartbeat()
            scheduler.enqueue_scheduled_jobs()
            # A move fails a WATCH. Then rq leaves a dependent job to this maintenance, which runs every ten minutes.
            high.ready_job_registry.cleanup()
            time.sleep(0.05)
        assert [job.return_value() for job in jobs] == [1, 2, 2, 1]
        jobs[-1].delete()
        assert single.finished_job_registry.count == number + 1 and not low.failed_job_registry.count
        print("done", flush=True)


if __name__ == "__main__":
    main()
