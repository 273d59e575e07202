"""Carries out the runs that the options ask for, and prints their results."""

import argparse
import itertools
import shutil
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from swarm.controls import TRIALS
from swarm.draw import Draw
from swarm.findings import Check, Finding
from swarm.known import explanation
from swarm.meetings import Meetings
from swarm.options import draws
from swarm.run import Result
from swarm.shrink import shrink

#: The search for a shorter schedule ends after so many runs.
MOST_SHRINKING_RUNS = 25

#: Makes a run, and leaves its files in an empty folder, if it gets one.
Runner = Callable[[Draw, Path | None], Result]


def new_findings(result: Result) -> list[Finding]:
    return [each for each in result.findings if not explanation(each, result.draw.features, result.last_round)]


class Campaign:
    def __init__(self, name: str, arguments: argparse.Namespace, runner: Runner) -> None:
        self._name = name
        self._arguments = arguments
        self._runner = runner
        self._draws = draws(arguments)
        self._lock = threading.Lock()
        self._meetings = Meetings()
        self._kinds = Counter[str]()
        self._results: list[Result] = []
        #: The lines that say where repetitions differ. The summary of `./test` copies them.
        self._differences: list[str] = []

    def carry_out(self) -> int:
        """Returns the exit code."""
        if self._arguments.control:
            return self._run_control()
        start = time.monotonic()
        with ThreadPoolExecutor(self._arguments.jobs) as jobs:
            for job in [jobs.submit(self._work) for _ in range(self._arguments.jobs)]:
                job.result()
        if self._arguments.meetings:
            print(self._meetings.table())
        print(self._averages(time.monotonic() - start))
        for line in self._differences:
            print(line)
        counts = "{passed} runs passed, {known} ended with a known fault, {FAILED} failed".format_map(self._kinds)
        print(f"{self._name} {'failed' if self._kinds['FAILED'] else 'passed'}: {counts}; {self._meetings}")
        return 1 if self._kinds["FAILED"] else 0

    def _next_draw(self) -> Draw | None:
        with self._lock:
            return None if self._kinds["FAILED"] and not self._arguments.keep_going else next(self._draws, None)

    def _work(self) -> None:
        while each := self._next_draw():
            if self._arguments.jobs == 1:
                print(each.command, flush=True)
            start, folder = time.monotonic(), Path(tempfile.mkdtemp(prefix=f"apus-{self._name}-{each.seed}-"))
            try:
                result = self._runner(each, folder)
            except KeyboardInterrupt:
                shutil.rmtree(folder)
                raise
            seconds = time.monotonic() - start
            if self._arguments.twice:
                result = self._with_repetition(result, folder)
            kind = "FAILED" if new_findings(result) else "known" if result.findings else "passed"
            lines = [each.command] * (self._arguments.jobs > 1) + _report(result, kind, seconds)
            if kind == "FAILED" or self._arguments.keep_files:
                lines.append(f"    The schedule, and the logs and files of the nodes are in {folder}")
            else:
                shutil.rmtree(folder)
            with self._lock:
                print(*lines, sep="\n", flush=True)
                self._kinds[kind] += 1
                self._results.append(result)
                for begun in result.draw.rounds:
                    self._meetings.add(each.features, begun)
            if kind == "FAILED" and not self._arguments.no_shrink:
                print(f"    The shortest schedule that was found to fail: {self._shrink(result).command}", flush=True)

    def _with_repetition(self, first: Result, folder: Path) -> Result:
        """Repeats the run as its printed command does, without the rounds that have not begun."""
        (copy := folder / "repetition").mkdir()
        if (second := self._runner(first.draw, copy)).fingerprint == first.fingerprint:
            return first
        place, *lines = _first_difference(folder / "merged.log", copy / "merged.log")
        symptom = f"the repetition has the fingerprint {second.fingerprint}, and {place}"
        with self._lock:
            self._differences += [f"FAILED seed {first.draw.seed}: {symptom}", *(f"E   {line}" for line in lines)]
        return replace(first, findings=[*first.findings, Finding(Check.REPETITION, symptom)])

    def _shrink(self, failure: Result) -> Draw:
        checks, runs = {finding.check for finding in new_findings(failure)}, iter(range(MOST_SHRINKING_RUNS))

        def still_fails(smaller: Draw) -> bool:
            if next(runs, None) is None:
                return False
            return any(finding.check in checks for finding in new_findings(self._runner(smaller, None)))

        return shrink(failure.draw, still_fails)

    def _averages(self, seconds: float) -> str:
        results, count = self._results, len(self._results)
        text = f"{3600 * count / seconds / self._arguments.jobs:.0f} runs an hour for each job. On average, a run had "
        if virtual_seconds := sum(each.virtual_seconds for each in results):
            text += f"{virtual_seconds / count:.0f} virtual seconds and "
        second_count = sum(each.second_fault_count for each in results)
        commands = sum(each.command_count for each in results) // count
        return f"{text}{commands} commands of clients. {second_count} second faults have met their moment."

    def _run_control(self) -> int:
        trial, findings = TRIALS[self._arguments.control], list[Finding]()
        for each in self._draws:
            print(each.command, flush=True)
            findings += (result := self._runner(each, None)).findings
            print(*(f"    {finding!s:.300}" for finding in result.findings), sep="\n", flush=True)
            if not trial.missing(findings):
                print(f"{self._name} passed, as findings are expected without the protection {each.control}")
                return 0
        print(f"{self._name} failed, as it has not found {trial.missing(findings)}")
        return 1


def _first_difference(first: Path, second: Path) -> list[str]:
    """Returns a claim about two logs, and then their last common line and their first different lines."""
    logs = (each.read_text(errors="replace").splitlines() for each in (first, second))
    common = "(the start)"
    for number, (one, other) in enumerate(itertools.zip_longest(*logs, fillvalue="(the end)"), 1):
        if one != other:
            return [f"its log differs in line {number}", f"both:   {common}", f"first:  {one}", f"second: {other}"]
        common = one
    return ["its log is the same"]


def _report(result: Result, kind: str, seconds: float) -> list[str]:
    counts = f"{len(result.draw.rounds)} rounds, {result.command_count} commands, {result.draw.limits}, {seconds:.0f} s"
    if result.fingerprint:
        counts += f" for {result.virtual_seconds:.0f} virtual ones, fingerprint {result.fingerprint}"
    lines = [f"  {kind}: {counts}"]
    for finding in result.findings:
        lines.append(f"    {finding}")
        if known := explanation(finding, result.draw.features, result.last_round):
            lines.append(f"      This fault is known. {known.summary}")
    return lines + [f"    Repeat it with: {result.draw.command}"] * (kind == "FAILED")
