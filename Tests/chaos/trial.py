"""Takes one cluster through rounds of faults, until it has done enough or a check fails."""

import abc
import contextlib
import random
import shutil
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Generic, TypeVar

from archive_check import ArchiveCheck
from cluster import Cluster, Layout, Servers
from contents import read_lists
from gateway_history import GatewayHistory
from gateway_workload import GatewayWorkload
from history import Anomaly, History, Kind, Outcome, Read
from network import Network
from plans import Planner
from schedule import Journal, Schedule
from servers import Exited, Server, Unsettled, Violation
from settings import Settings
from transaction_history import TransactionHistory
from transaction_workload import TransactionWorkload
from workload import SLOTS, Workload

SHOWN_ANOMALIES = 5
LONGEST_EXTENSION_SECONDS = 30
SHOWN_JOURNAL_LINES = 40
#: Lost writes do not explain these, so they also fail a run without the quorum.
NEVER_EXPECTED = {Kind.REDIRECTED, Kind.MISMATCHED, Kind.UNANSWERED}

AnyLayout = TypeVar("AnyLayout", bound=Layout)


@dataclass
class Tally:
    """The results of one or more clusters."""

    counts: Counter[str] = field(default_factory=Counter)
    other_errors: Counter[str] = field(default_factory=Counter)

    def add(self, other: "Tally") -> None:
        self.counts.update(other.counts)
        self.other_errors.update(other.other_errors)

    def __str__(self) -> str:
        if "messages" in self.counts:
            return (
                "{rounds} rounds, {transactions} transactions across shards, {transactions refused} refused, "
                "{transactions unknown} unknown, {messages} messages received, {failures} failed clusters"
            ).format_map(self.counts)
        return (
            "{rounds} rounds, {faults} faults, {primaries} new primaries, {slots} moved slots, {reads} reads, "
            "{writes} writes acknowledged, {unknown} unknown, {gateway} commands on the gateway, {pops} pops, "
            "{gateway unknown} unknown there, {transactions} transactions across shards, "
            "{transactions unknown} unknown, {searches} searches, {restores} restores, "
            "{lost} lost, {failures} failed clusters"
        ).format_map(self.counts)


class Trial(abc.ABC, Generic[AnyLayout]):
    """Runs the clients and the checks. A subclass has the cluster, and chooses the faults."""

    _cluster: Servers
    _workload: Workload
    _gateway: GatewayWorkload
    _transactions: TransactionWorkload

    def __init__(self, settings: Settings, network: Network) -> None:
        self.tally = Tally()
        self._settings = settings
        self._network = network
        self._chance = random.Random(settings.seed)
        self._folder = Path(tempfile.mkdtemp(prefix=f"apus-chaos-{settings.seed}-"))
        self._journal = Journal()
        self._anomalies: list[Anomaly] = []
        self._problem = ""

    def run(self, is_enough: Callable[[Tally], bool]) -> None:
        """Runs at least one round, and reports a failure."""
        try:
            layout = self._form()
            start = self._wait_for_archive()
            layout = self._round(layout)
            while not self._has_result() and not is_enough(self.tally):
                layout = self._round(layout)
            # A round checks only its own lists, but may have damaged older ones.
            self._check(self._workload.histories(), [*self._gateway.histories, *self._transactions.histories])
            self._check_archive(start)
        except (Unsettled, Exited, Violation) as problem:
            self._problem = str(problem)
        finally:
            self._cluster.save_views()
            self._cluster.shut_down()
            self._network.deliver_all()
        self._conclude()

    def _make_clients(self, nodes: Sequence[Server], others: Sequence[Server] = ()) -> None:
        rate, patience = self._settings.rate, self._settings.recovery_seconds
        self._workload = Workload(nodes, rate, self._chance, others)
        self._gateway = GatewayWorkload(nodes, self._workload.lists, rate / 2, patience, self._chance)
        self._transactions = TransactionWorkload(nodes, self._workload.lists, self._settings, self._chance)

    def _further_clients(self, before: AnyLayout) -> contextlib.AbstractContextManager[None]:
        """Runs the clients of a subclass during a round."""
        return contextlib.nullcontext()

    def _has_result(self) -> bool:
        return bool(self._anomalies)

    @abc.abstractmethod
    def _form(self) -> AnyLayout: ...

    @abc.abstractmethod
    def _cause_faults(self, before: AnyLayout) -> int:
        """Returns the number of faults when all have ended."""

    @abc.abstractmethod
    def _read_lists(self, keys: Sequence[str]) -> tuple[AnyLayout, dict[str, list[bytes]]]:
        """Raises Unsettled unless the cluster is healthy."""

    @abc.abstractmethod
    def _has_moved(self, slot: int, before: AnyLayout, after: AnyLayout) -> bool: ...

    def _round(self, before: AnyLayout) -> AnyLayout:
        counts = self.tally.counts
        counts["rounds"] += 1
        self._journal.note(f"round {counts['rounds']} begins with the primaries {list(before.primaries)}")
        older = {history.key for history in self._workload.histories()}
        with (
            self._further_clients(before),
            self._workload.running(before),
            self._gateway.running(),
            self._transactions.running(before),
        ):
            counts["faults"] += self._cause_faults(before)
            healed = time.monotonic()
            self._cluster.wait_until(lambda: self._workload.require_writes_since(healed))
            self._wait_for_transactions(
                counts["faults"] * self._settings.transactions_per_fault - counts["transactions"]
            )
        histories = [history for history in self._workload.histories() if history.key not in older]
        counts["writes"] += sum(history.count(Outcome.ACKNOWLEDGED) for history in histories)
        counts["unknown"] += sum(history.count(Outcome.UNKNOWN) for history in histories)
        counts["reads"] += sum(len(history.reads) for history in histories)
        counts.update(self._gateway.histories[-1].counts)
        counts.update(self._transactions.histories[-1].counts)

        self._cluster.wait_until(self._transactions.require_no_records)
        after = self._check(histories, [self._gateway.histories[-1], self._transactions.histories[-1]])
        self._cluster.wait_until(self._gateway.require_service)
        counts["primaries"] += len(set(after.primaries) - set(before.primaries))
        counts["slots"] += sum(self._has_moved(slot, before, after) for slot in SLOTS)
        return after

    def _wait_for_transactions(self, count: float) -> None:
        deadline = time.monotonic() + LONGEST_EXTENSION_SECONDS
        while self._transactions.histories[-1].counts["transactions"] < count and time.monotonic() < deadline:
            time.sleep(0.1)

    def _check(self, histories: Sequence[History], rounds: Sequence[GatewayHistory | TransactionHistory]) -> AnyLayout:
        """Waits until the cluster is healthy, and compares its lists with the histories."""
        keys = [history.key for history in histories] + [key for each in rounds for key in each.keys]

        def read_at_rest() -> tuple[AnyLayout, dict[str, list[bytes]]]:
            # A transaction whose client has given up may still run between the reads of two shards.
            if (result := self._read_lists(keys)) != self._read_lists(keys):
                raise Unsettled("the keys keep changing")
            return result

        layout, lists = self._cluster.wait_until(read_at_rest)
        self._anomalies = [anomaly for history in histories for anomaly in history.anomalies(lists[history.key])]
        self._anomalies += [anomaly for each in rounds for anomaly in each.anomalies(lists)]
        for history in histories:
            history.reads.append(Read(lists[history.key], "the check after the round", time.monotonic()))
        return layout

    def _wait_for_archive(self) -> float:
        """Returns a moment that can be restored."""

        def recent_moment() -> float:
            moment = time.monotonic() - 2
            ArchiveCheck(self._folder).require_window(moment, moment)
            return moment

        return self._cluster.wait_until(recent_moment) if self._settings.restores else 0

    def _check_archive(self, start: float) -> None:
        if not self._settings.restores or self._anomalies:
            return
        check, end = ArchiveCheck(self._folder), time.monotonic()
        self._cluster.wait_until(lambda: check.require_window(start, end))
        moments = [self._chance.uniform(start, end) for _ in range(self._settings.restores)]
        self._anomalies += check.anomalies(moments, self._workload.histories(), self._transactions.histories)
        self.tally.counts["restores"] = len(moments)

    def _conclude(self) -> None:
        self.tally.counts["lost"] = sum(anomaly.kind is Kind.LOST for anomaly in self._anomalies)
        gateway_errors = [history.other_errors for history in self._gateway.histories]
        gateway_errors += [history.other_errors for history in self._transactions.histories]
        self.tally.other_errors = sum(gateway_errors, self._workload.other_errors())
        expected = set(Kind) - NEVER_EXPECTED if self._settings.is_control else ()
        if self._problem or any(anomaly.kind not in expected for anomaly in self._anomalies):
            self.tally.counts["failures"] = 1
            (self._folder / "schedule.txt").write_text("\n".join(self._journal.lines) + "\n")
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
        lines += [f"    {line}" for line in self._journal.lines[-SHOWN_JOURNAL_LINES:]]
        lines.append(f"  The whole schedule, and the logs and files of the nodes are in {self._folder}")
        return "\n".join(lines)


class HandOverTrial(Trial[Layout]):
    """Three fixed shards, with kills, stops and cuts that are aimed at failovers and migrations."""

    _cluster: Cluster

    def __init__(self, settings: Settings, network: Network) -> None:
        super().__init__(settings, network)
        self._cluster = Cluster(self._folder, settings)
        self._make_clients(self._cluster.servers)
        self._schedule = Schedule(network, self._workload, self._journal)

    def _form(self) -> Layout:
        return self._cluster.form()

    def _cause_faults(self, before: Layout) -> int:
        rounds, quorum = self.tally.counts["rounds"], self._settings.quorum
        planner = Planner(self._cluster.shards, before, quorum, self._chance)
        # The isolation gets longer until even a busy machine completes a failover during it.
        is_control = quorum == 0 and rounds % 2 == 1
        plan = planner.isolated_primary(2 + rounds) if is_control else planner.random_plan()
        self._schedule.carry_out(plan)
        return len(plan.faults)

    def _read_lists(self, keys: Sequence[str]) -> tuple[Layout, dict[str, list[bytes]]]:
        return read_lists(self._cluster, keys)

    def _has_moved(self, slot: int, before: Layout, after: Layout) -> bool:
        return before.owner(slot).shard != after.owner(slot).shard
