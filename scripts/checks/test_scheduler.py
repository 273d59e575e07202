"""The scheduler with jobs that are short shell commands, and the plans of ./test."""

import os
import signal
import subprocess
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import pytest

from jobs import Job, Mode, Result
from parts import PARTS, STEPS, plan_of_parts
from plans import PLANS
from report import failures, slowest_tests, summary
from scheduler import Scheduler

EVERY_PLAN = PLANS | {name: plan_of_parts([name]) for name in PARTS}


def job(name, script="true", **fields):
    return Job(name, ("bash", "-c", script), **fields)


def schedule(plan, folder, is_serial):
    os.chdir(folder)
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    return Scheduler(plan, folder, is_serial).run()


@pytest.fixture
def run(tmp_path):
    """The scheduler gets a process of its own, because it handles signals and reaps all children."""

    def run(*plan, is_serial=False):
        with ProcessPoolExecutor(1) as pool:
            return pool.submit(schedule, plan, tmp_path, is_serial).result()

    return run


def overlap(results):
    return max(one.start_seconds for one in results) < min(one.start_seconds + one.wall_seconds for one in results)


@pytest.mark.parametrize(
    "one, other, expected",
    [
        ({}, {}, True),
        ({"locks": ("a",)}, {"locks": ("b",)}, True),
        ({"locks": ("a",)}, {"locks": ("a", "b")}, False),
        ({"mode": Mode.WIDE}, {"mode": Mode.IDLE}, True),
        ({"mode": Mode.WIDE}, {}, False),
        ({"mode": Mode.ALONE}, {"mode": Mode.IDLE}, False),
        ({"after": ("other",)}, {}, False),
    ],
)
def test_jobs_run_side_by_side_unless_a_rule_separates_them(run, one, other, expected):
    plan = [job("one", **one), job("other", **other)]

    for results in (run(*plan), run(*reversed(plan))):
        assert (failures(plan, results), overlap(results)) == ([], expected)


def test_a_serial_run_shows_each_output_once(run, capfd):
    results = run(job("one", "echo first; sleep 0.1; echo second >&2"), job("other"), is_serial=True)

    assert not overlap(results)
    assert "one starts\nfirst\nsecond\n== " in capfd.readouterr().out


@pytest.mark.parametrize("script", ["exit 3", "kill -KILL $$"])
def test_a_failure_stops_only_the_jobs_that_need_it(run, script):
    plan = [job("build", script), job("test", after=("build",)), job("lint", mode=Mode.ALONE)]

    assert failures(plan, run(*plan)) == ["build: FAILED", "test: NOT RUN to its end"]


def test_a_job_of_low_priority_stays_in_the_session(run):
    (result,) = run(job("one", "cut -d ' ' -f 6,19 /proc/self/stat", mode=Mode.IDLE))

    assert result.output == f"{os.getsid(0)} 19\n"


def test_the_cpu_time_includes_children_and_no_sleep(run):
    results = run(job("busy", "(ulimit -t 1; while :; do :; done); true"), job("asleep", "sleep 0.6"))

    assert {result.job.name: result.cpu_seconds > 0.3 for result in results} == {"busy": True, "asleep": False}


@pytest.mark.parametrize("name, trap", [("INT", ":"), ("TERM", "trap '' INT")])
def test_an_interruption_also_ends_an_orphan_in_another_session(run, tmp_path, name, trap):
    orphan = f"({trap}; setsid -f sh -c 'echo $$ >pid; exec sleep 100'); until [ -s pid ]; do sleep 0.01; done"

    assert run(job("one", f"{orphan}; kill -{name} $PPID; exec sleep 100"), job("other", mode=Mode.ALONE)) == []

    process, deadline = Path("/proc", (tmp_path / "pid").read_text().strip()), time.monotonic() + 30
    while process.exists():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_a_job_of_low_priority_has_a_budget_of_cpu_time():
    plan = [job("normal", budget_seconds=10), job("low", budget_seconds=10, mode=Mode.IDLE)]
    results = [Result(one, True, "", 0, wall_seconds=20, cpu_seconds=5) for one in plan]

    exceeded = [line for line in summary(plan, results) if "budget" in line]

    assert exceeded == ["normal: 20 s of wall time exceed its budget of 10 s"]
    assert failures(plan, results) == []


def test_the_slowest_tests_of_all_runners_are_sorted():
    output = "2.50s call     a.py::b\nok   c: d: holds in 9 states (7.0 s)\nunit/e  9 ok  0 failed  0 later  4 s\n"

    lines = slowest_tests([Result(job("one"), True, output, 0, 0, 0)])

    assert lines == ["   7.0 s  one: c: d", "   4.0 s  one: unit/e", "   2.5 s  one: a.py::b"]


@pytest.mark.parametrize("name", EVERY_PLAN)
def test_a_plan_names_only_earlier_jobs_and_existing_functions(name):
    functions = subprocess.check_output([*STEPS, "compgen", "-A", "function"], text=True).split()
    earlier = set()

    for one in EVERY_PLAN[name]:
        assert one.name not in earlier and earlier.issuperset(one.after)
        assert one.command[len(STEPS)] in functions
        earlier.add(one.name)


def test_all_has_each_job_of_the_quick_pass_or_its_longer_run():
    assert {one.name.removesuffix("-debug") for one in PLANS[""]} <= {
        one.name.removesuffix("-debug") for one in PLANS["all"]
    }


def test_the_words_after_a_part_are_its_arguments_or_further_parts():
    assert plan_of_parts(["integration", "-k", "a or b"])[-1].command[-3:] == ("integration", "-k", "a or b")
    assert {"lint", "unit", "model"} <= {one.name for one in plan_of_parts(["lint", "unit", "model"])}
