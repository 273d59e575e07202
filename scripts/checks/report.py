"""The summary of a run: the slowest tests, the times and the closing line of each job, and the exceeded budgets."""

import re
from collections.abc import Iterator, Sequence

from jobs import Job, Mode, Result

SLOWEST_COUNT = 15
FAILED_COUNT = 20
FAILED_LINE = r"^(?:FAILED |ERROR |E   |✘ ).*$"
#: The lines in which pytest, the models and Redis's suite give the time of a test. Swift Testing starts all tests at
#: once, so its times are mostly waits for a thread.
TIMED_LINES = [
    r"^(?P<seconds>[\d.]+)s (?:call +)?(?P<test>.*::.*)$",
    r"^ok   (?P<test>.*): .* \((?P<seconds>[\d.]+) s\)$",
    r"^(?P<test>\S+) +\d+ ok .* later +(?P<seconds>\d+) s",
]


def slowest_tests(results: Sequence[Result]) -> list[str]:
    tests = [
        (float(match["seconds"]), result.job.name, match["test"])
        for result in results
        for pattern in TIMED_LINES
        for match in re.finditer(pattern, result.output, re.MULTILINE)
    ]
    return [f"{seconds:6.1f} s  {job}: {test}" for seconds, job, test in sorted(tests, reverse=True)[:SLOWEST_COUNT]]


def closing_line(result: Result) -> str:
    return next((line for line in reversed(result.output.splitlines()) if re.search(result.job.closing, line)), "")


def failures(plan: Sequence[Job], results: Sequence[Result]) -> list[str]:
    ended = {result.job for result in results}
    failed = [f"{result.job.name}: FAILED" for result in results if not result.has_passed]
    return failed + [f"{job.name}: NOT RUN to its end" for job in plan if job not in ended]


def summary(plan: Sequence[Job], results: Sequence[Result]) -> Iterator[str]:
    if slowest := slowest_tests(results):
        yield from ["== the slowest tests", *slowest, ""]
    wall_seconds = max((result.start_seconds + result.wall_seconds for result in results), default=0)
    yield f"== summary after {wall_seconds:.0f} s, with {sum(result.cpu_seconds for result in results):.0f} s of CPU"
    yield f"{'seconds':20} start  wall   CPU"
    for result in sorted(results, key=lambda result: result.start_seconds):
        times = f"{result.start_seconds:5.0f} {result.wall_seconds:5.0f} {result.cpu_seconds:5.0f}"
        yield f"{result.job.name:20} {times}  {closing_line(result)}".rstrip()
    for result in results:
        if result.exceeds_budget:
            spent = f"{result.budgeted_seconds:.0f} s of {'CPU' if result.job.mode is Mode.IDLE else 'wall'} time"
            yield f"{result.job.name}: {spent} exceed its budget of {result.job.budget_seconds} s"
    # A log that was cut short must still name the failed tests.
    for result in results:
        if not result.has_passed:
            yield from (line[:300] for line in re.findall(FAILED_LINE, result.output, re.MULTILINE)[-FAILED_COUNT:])
    yield from failures(plan, results)
