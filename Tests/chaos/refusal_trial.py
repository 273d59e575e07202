"""Runs transactions and messages on three primaries, with one fault of refusals.py in each round.

The shards have no replicas, so even a busy machine causes no failover. `appendfsync always` keeps their writes.
"""

import itertools
from collections.abc import Callable

from cluster import Layout
from history import Anomaly
from message_history import MessageHistory
from message_workload import MessageWorkload
from network import Network
from refusals import FAULTS, Refusals
from servers import Unsettled
from settings import Settings
from trial import HandOverTrial, Tally

#: So many transactions and messages must succeed before and after each fault.
PROGRESS_COUNT = 10


class RefusalTrial(HandOverTrial):
    def __init__(self, settings: Settings, network: Network) -> None:
        super().__init__(settings, network)
        self._kinds = itertools.cycle(self._chance.sample(settings.refusals, len(settings.refusals)))
        #: The anomalies that `_check` does not look for.
        self._found: list[Anomaly] = []

    def run(self, is_enough: Callable[[Tally], bool]) -> None:
        """Causes each kind of fault at least once."""
        super().run(lambda tally: tally.counts["rounds"] >= len(self._settings.refusals) and is_enough(tally))

    def _round(self, before: Layout) -> Layout:
        counts, kind, lists = self.tally.counts, next(self._kinds), self._workload.lists
        counts.update(rounds=1, faults=1)
        self._journal.note(f"round {counts['rounds']} begins, with the fault {kind}")
        refusals = Refusals(self._cluster, before, lists, self._settings, self._journal, self._chance)
        tags = [each.tag for each in lists]
        messages = MessageWorkload(f"channel:{counts['rounds']}", tags, self._settings.recovery_seconds)
        with self._transactions.running(before), messages.running(self._cluster.servers, self._chance):
            self._wait_for_progress(messages.history)
            FAULTS[kind](refusals)
            self._wait_for_progress(messages.history)
        counts.update(self._transactions.histories[-1].counts, messages=messages.history.delivery_count)

        self._cluster.wait_until(self._transactions.require_no_records)
        after = self._check([], self._transactions.histories[-1:])
        refusals.check_queue()
        self._found += refusals.anomalies + messages.history.anomalies()
        return after

    def _wait_for_progress(self, messages: MessageHistory) -> None:
        counts = self._transactions.histories[-1].counts
        transaction_count, delivery_count = counts["transactions"], messages.delivery_count

        def require_progress() -> None:
            if counts["transactions"] < transaction_count + PROGRESS_COUNT:
                raise Unsettled("transactions across shards do not succeed")
            if messages.delivery_count < delivery_count + PROGRESS_COUNT:
                raise Unsettled("messages do not arrive")

        self._cluster.wait_until(require_progress)

    def _has_result(self) -> bool:
        return bool(self._anomalies or self._found)

    def _conclude(self) -> None:
        self._anomalies += self._found
        super()._conclude()
