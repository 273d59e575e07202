"""Takes one cluster through rounds of faults, until it has done enough or a check fails."""

import random
import shutil
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from cluster import Cluster, Layout
from contents import read_lists
from history import Anomaly, History, Kind, Outcome, Read
from network import Network
from plans import Planner
from schedule import Schedule
from servers import Exited, Unsettled
from settings import Settings
from workload import SLOTS, Workload

SHOWN_ANOMALIES = 5
SHOWN_JOURNAL_LINES = 40


@dataclass
class Tally:
    """The results of one or more clusters."""

    counts: Counter[str] = field(default_factory=Counter)
    other_errors: Counter[str] = field(default_factory=Counter)

    def add(self, other: "Tally") -> None:
        self.counts.update(other.counts)
        self.other_errors.update(other.other_errors)

    def __str__(self) -> str:
        return (
            "{rounds} rounds, {faults} faults, {primaries} new primaries, {slots} moved slots, {reads} reads, "
            "{writes} writes acknowledged, {unknown} unknown, {lost} lost, {failures} failed clusters"
        ).format_map(self.counts)


class Trial:
    def __init__(self, settings: Settings, network: Network) -> None:
        self.tally = Tally()
        self._settings = settings
        self._network = network
        self._chance = random.Random(settings.seed)
        self._folder = Path(tempfile.mkdtemp(prefix=f"apus-chaos-{settings.seed}-"))
        self._cluster = Cluster(self._folder, settings)
        self._workload = Workload(self._cluster.servers, settings.rate, self._chance)
        self._schedule = Schedule(network, self._workload)
        self._anomalies: list[Anomaly] = []
        self._problem = ""

    def run(self, is_enough: Callable[[Tally], bool]) -> None:
        """Runs at least one round, and reports a failure."""
        try:
            layout = self._round(self._cluster.form())
            while not self._anomalies and not is_enough(self.tally):
                layout = self._round(layout)
            # A round checks only its own lists, but may have damaged older ones.
            self._check(self._workload.histories())
        except (Unsettled, Exited) as problem:
            self._problem = str(problem)
        finally:
            self._cluster.save_views()
            self._cluster.shut_down()
            self._network.deliver_all()
        self._conclude()

    def _round(self, before: Layout) -> Layout:
        counts, quorum = self.tally.counts, self._settings.quorum
        counts["rounds"] += 1
        self._schedule.note(f"round {counts['rounds']} begins with the primaries {list(before.primaries)}")
        planner = Planner(self._cluster.shards, before, quorum, self._chance)
        # The isolation gets longer until even a busy machine completes a failover during it.
        is_control = quorum == 0 and counts["rounds"] % 2 == 1
        plan = planner.isolated_primary(2 + counts["rounds"]) if is_control else planner.random_plan()
        counts["faults"] += len(plan.faults)

        older = {history.key for history in self._workload.histories()}
        with self._workload.running(before):
            self._schedule.carry_out(plan)
            healed = time.monotonic()
            self._cluster.wait_until(lambda: self._workload.require_writes_since(healed))
        histories = [history for history in self._workload.histories() if history.key not in older]
        counts["writes"] += sum(history.count(Outcome.ACKNOWLEDGED) for history in histories)
        counts["unknown"] += sum(history.count(Outcome.UNKNOWN) for history in histories)
        counts["reads"] += sum(len(history.reads) for history in histories)

        after = self._check(histories)
        counts["primaries"] += len(set(after.primaries) - set(before.primaries))
        counts["slots"] += sum(before.owner(slot).shard != after.owner(slot).shard for slot in SLOTS)
        return after

    def _check(self, histories: Sequence[History]) -> Layout:
        """Waits until the cluster is healthy, and compares its lists with the histories."""
        keys = [history.key for history in histories]
        layout, lists = self._cluster.wait_until(lambda: read_lists(self._cluster, keys))
        self._anomalies = [anomaly for history in histories for anomaly in history.anomalies(lists[history.key])]
        for history in histories:
            history.reads.append(Read(lists[history.key], "the check after the round", time.monotonic()))
        return layout

    def _conclude(self) -> None:
        self.tally.counts["lost"] = sum(anomaly.kind is Kind.LOST for anomaly in self._anomalies)
        self.tally.other_errors = self._workload.other_errors()
        if self._problem or (self._anomalies and self._settings.quorum > 0):
            self.tally.counts["failures"] = 1
            (self._folder / "schedule.txt").write_text("\n".join(self._schedule.journal) + "\n")
            print(self._failure_report(), flush=True)
        else:
            shutil.rmtree(self._folder)

    def _failure_report(self) -> str:
        lines = [f"FAILED: ./test chaos {self._settings}"]
        if self._problem:
            lines.append(f"  {self._problem}")
        for kind in Kind:
            if found := sorted((each for each in self._anomalies if each.kind is kind), key=lambda each: each.moment):
                lines.append(f"  {kind.value}: {len(found)}, beginning with")
                lines += [f"    {anomaly.text}" for anomaly in found[:SHOWN_ANOMALIES]]
        lines.append("  the end of the schedule:")
        lines += [f"    {line}" for line in self._schedule.journal[-SHOWN_JOURNAL_LINES:]]
        lines.append(f"  The whole schedule, and the logs and files of the nodes are in {self._folder}")
        return "\n".join(lines)
