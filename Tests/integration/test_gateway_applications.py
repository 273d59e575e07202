"""Job queues and locks that know no cluster run on three shards, through failovers and a reshard.

Each program in job_queues/ runs its usual jobs once for each line of its input, checks the results, and prints a line.
"""

import contextlib
import os
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

import tool
from gateways import Cluster, Repeater, counter, role, start_member
from placed_keys import TAG, size
from wire import wait_for

pytestmark = pytest.mark.apus_only
PROGRAMS = ["celery_jobs.py", "rq_jobs.py", "sidekiq_jobs.rb", "lock_jobs.py", "bullmq_jobs.py {bull}"]
PROGRAMS_WITH_UNDECLARED_KEYS = ["dramatiq_jobs.py", "bullmq_jobs.py", "rq_limited_jobs.py"]


class Application:
    def __init__(self, program, url, folder):
        name, *options = program.split()
        self.name, self.log = name, folder / f"{name}.log"
        arguments = [
            "ruby" if name.endswith(".rb") else sys.executable,
            Path(__file__).parent / "job_queues" / name,
            url,
            *options,
        ]
        with self.log.open("w") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self.process = subprocess.Popen(arguments, **pipes, bufsize=0, start_new_session=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.killpg(self.process.pid, signal.SIGKILL)  # The group includes the workers.
        self.process.communicate()

    def begin_round(self):
        self.process.stdin.write(b"\n")

    def end_round(self):
        line = select.select([self.process.stdout], [], [], 35)[0] and self.process.stdout.readline()
        assert line == b"done\n", f"{self.name} has not completed its jobs:\n{self.log.read_text()[-3000:]}"

    def run_round(self, _):
        self.begin_round()
        self.end_round()


def run_one_round(applications):
    for application in applications:
        application.begin_round()
    for application in applications:
        application.end_round()


def run_through_changes(applications, cluster, entry, failovers):
    """Runs rounds during planned failovers of these shards, and during a reshard."""
    run_one_round(applications)
    with contextlib.ExitStack() as loads:
        for application in applications:
            loads.enter_context(Repeater(application.run_round, step_count=1))
        for shard in failovers:
            cluster.fail_over(shard)
            cluster.wait_for_rest()
        for slots, target in ("0-2999", 1), ("8000-10922", 2), ("13000-15000", 0):
            tool.run("move", "--node", entry, slots, "--to", cluster.primaries[target], "--yes")


def is_idle(primary):
    before = role(primary)["master_repl_offset"]
    time.sleep(0.3)
    return role(primary)["master_repl_offset"] == before


@pytest.mark.slow
def test_jobs_run_once_through_failovers_and_a_reshard(start, workers, tmp_path):
    cluster = Cluster([start_member(start, workers=workers) for _ in range(6)])
    entry = cluster.replica(2)
    with cluster.connections as stack:
        urls = [f"redis://127.0.0.1:{entry.gateway.port}/{database}" for database in range(len(PROGRAMS))]
        applications = [stack.enter_context(Application(*each, tmp_path)) for each in zip(PROGRAMS, urls, strict=True)]
        run_through_changes(applications, cluster, entry, failovers=[0])

        # A crash can leave the outcome of a write unknown, as on one server. So it meets workers that wait for jobs.
        wait_for(lambda: is_idle(cluster.primaries[1]), 30, what="the workers have finished their writes")
        cluster.crash(1)
        run_one_round(applications)

    assert counter(entry, "transactions") > 100
    assert counter(entry, "cross_shard_refusals") == 0


@pytest.mark.slow
def test_jobs_with_undeclared_keys_run_once_through_failovers_and_a_reshard(start, workers, tmp_path):
    cluster = Cluster([start_member(start, workers=workers) for _ in range(6)])
    entry = cluster.replica(2)
    url = f"redis://127.0.0.1:{entry.gateway.port}"
    with cluster.connections as stack:
        applications = [stack.enter_context(Application(each, url, tmp_path)) for each in PROGRAMS_WITH_UNDECLARED_KEYS]
        run_through_changes(applications, cluster, entry, failovers=[0, 1, 2])
        run_one_round(applications)

    assert counter(entry, "cross_shard_refusals") == 0


@pytest.mark.slow
def test_jobs_in_a_single_shard_database_run_once_through_its_failover_and_its_move(start, workers, tmp_path):
    cluster = Cluster([start_member(start, "--single-shard-databases", 8, workers=workers) for _ in range(4)])
    entry = cluster.primaries[2]
    url, programs = f"redis://127.0.0.1:{entry.gateway.port}/8", ["rq_jobs.py", "bullmq_jobs.py", "dramatiq_jobs.py"]
    with cluster.connections as stack:
        applications = [stack.enter_context(Application(each, url, tmp_path)) for each in programs]
        for application in applications:
            stack.enter_context(Repeater(application.run_round, step_count=1))
        cluster.fail_over(0)
        cluster.wait_for_rest()
        cluster.move_atomically(TAG, 1)

    assert [size(node, 8) > 0 for node in cluster.primaries] == [False, True, False]
    assert entry.gateway.call("DBSIZE") == 0
