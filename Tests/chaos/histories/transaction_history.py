"""Records the transactions across shards of one round, and finds those that were not atomic or not isolated.

The clients use three kinds of keys. Transfers move money between *accounts*, whose sum is always 0. All *counters* grow
together, so a later read of any of them never shows less. serial_order.py checks the *journals*, which are lists.
"""

import threading
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from histories import serial_order
from histories.gateway_history import COMMITTED, REDIRECTIONS, REFUSALS, STRING, UNKNOWN_OUTCOME, Exchange
from histories.history import Anomaly, Kind, Outcome, wall_clock
from histories.serial_order import Operation, Transaction
from wire import Error, Null

#: More appends to one slot begin a new journal.
JOURNAL_LENGTH = 30


def amounts(values: Sequence[Any]) -> list[int]:
    """An absent key counts as 0."""
    return [int(value or 0) for value in values]


class TransactionHistory:
    """Any thread may record."""

    def __init__(self, name: str, shards: Mapping[str, object], accounts: Sequence[str], counters: Sequence[str]):
        """`shards` has the shard of each hash tag at the start of the round. `accounts` and `counters` are tags."""
        self.accounts = [f"{tag}{STRING}account:{name}" for tag in accounts]
        self.counters = [f"{tag}{STRING}counter:{name}" for tag in counters]
        self.counts: Counter[str] = Counter()
        #: The errors that the gateway does not define. Their outcome counts as unknown.
        self.other_errors: Counter[str] = Counter()
        self._name = name
        self._shards = shards
        self._append_counts: Counter[tuple[str, str]] = Counter()
        self._journals: set[str] = set()
        self._transactions: list[Transaction] = []
        self._increments: Counter[Outcome] = Counter()
        self._highest_counter = (0, "")
        self._found: list[Anomaly] = []
        self._lock = threading.Lock()

    @property
    def keys(self) -> list[str]:
        """The keys whose final values `anomalies` needs."""
        return [*self.accounts, *self.counters, *self._journals]

    def anomalies(self, final: Mapping[str, Sequence[bytes]]) -> list[Anomaly]:
        """A string is a list of one value."""
        journals = {key: final[key] for key in self._journals}
        return [*self._found, *self._check_strings(final), *serial_order.anomalies(self._transactions, journals)]

    def journal(self, tag: str, team: str, is_append: bool) -> str:
        """Returns the present journal that a team of clients has in a slot."""
        with self._lock:
            self._append_counts[tag, team] += is_append
            key = f"{tag}journal:{team}:{self._name}.{self._append_counts[tag, team] // JOURNAL_LENGTH}"
            self._journals.add(key)
            return key

    def spans_shards(self, keys: Sequence[str]) -> bool:
        return len({self._shards[key[: key.index("}") + 1]] for key in keys}) > 1

    def note_unanswered(self, exchange: Exchange) -> None:
        self._found.append(exchange.anomaly(Kind.UNANSWERED))

    def record_transfer(self, keys: Sequence[str], exchange: Exchange, was_watched: bool = False) -> None:
        if not (was_watched and isinstance(exchange.reply, Null)):
            self._judge(keys, exchange, [int, int] if not was_watched else [str, str])

    def record_audit(self, exchange: Exchange) -> None:
        """Records a read of all accounts."""
        is_valid = self._judge(self.accounts, exchange, [bytes | Null] * len(self.accounts))[1]
        if is_valid and (total := sum(amounts(exchange.reply))):
            self._found.append(exchange.anomaly(Kind.UNBALANCED, f"the sum is {total}"))

    def record_increment(self, exchange: Exchange) -> None:
        """Records a transaction that adds 1 to each counter."""
        outcome, is_valid = self._judge(self.counters, exchange, [int] * len(self.counters))
        with self._lock:
            self._increments[outcome] += 1
        if is_valid and len(set(exchange.reply)) > 1:
            self._found.append(exchange.anomaly(Kind.PARTIAL, "the counters differ"))

    def record_counter(self, key: str, value: int, node: str, moment: float) -> None:
        """Records a read on the ordinary port. One client makes all of them, one after the other."""
        text = f"{node} showed {value} for {key} at {wall_clock(moment)}"
        if value < self._highest_counter[0]:
            self._found.append(Anomaly(Kind.BEHIND, moment, f"{self._highest_counter[1]}, and then {text}"))
        else:
            self._highest_counter = value, text

    def record_journals(self, operations: Sequence[Operation], exchange: Exchange, may_be_stale: bool) -> None:
        types = [list if each.value is None else int for each in operations]
        outcome, is_valid = self._judge([each.key for each in operations], exchange, types)
        if is_valid:
            operations = [Operation(a.key, a.value, b) for a, b in zip(operations, exchange.reply, strict=True)]
        self._transactions.append(
            Transaction(operations, outcome, exchange.node, exchange.start, exchange.end, may_be_stale)
        )

    def _judge(self, keys: Sequence[str], exchange: Exchange, types: Sequence[Any]) -> tuple[Outcome, bool]:
        """Returns the outcome, and whether the reply is an array with these types."""
        reply, outcome = exchange.reply, Outcome.UNKNOWN
        is_valid = isinstance(reply, list) and len(reply) == len(types) and all(map(isinstance, reply, types))
        is_valid = is_valid and not any(isinstance(each, Error) for each in reply)
        with self._lock:
            if is_valid or (isinstance(reply, Error) and reply.startswith(COMMITTED)):
                outcome = Outcome.ACKNOWLEDGED
            elif not isinstance(reply, Error | None) or "CROSSSLOT" in (reply or ""):
                self._found.append(exchange.anomaly(Kind.MISMATCHED))
            elif reply and reply.startswith(REDIRECTIONS):
                self._found.append(exchange.anomaly(Kind.REDIRECTED))
            elif reply and reply.startswith(REFUSALS):
                outcome = Outcome.REFUSED
            elif reply and not reply.startswith((UNKNOWN_OUTCOME, "NOQUORUM")):
                self.other_errors[f"{reply} (in a transaction)"] += 1
            if self.spans_shards(keys):
                self.counts["transactions"] += outcome is Outcome.ACKNOWLEDGED
                self.counts["transactions unknown"] += outcome is Outcome.UNKNOWN
                self.counts["transactions refused"] += outcome is Outcome.REFUSED
        return outcome, is_valid

    def _check_strings(self, final: Mapping[str, Sequence[bytes]]) -> Iterator[Anomaly]:
        if sum(balances := [sum(amounts(final[key])) for key in self.accounts]):
            yield Anomaly(Kind.UNBALANCED, 0, f"after the round, {self.accounts} are {balances}")
        counts = [sum(amounts(final[key])) for key in self.counters]
        least = max(self._increments[Outcome.ACKNOWLEDGED], self._highest_counter[0])
        most = self._increments[Outcome.ACKNOWLEDGED] + self._increments[Outcome.UNKNOWN]
        text = f"after the round, {self.counters} are {counts}, and should be from {least} to {most}"
        if len(set(counts)) > 1:
            yield Anomaly(Kind.PARTIAL, 0, text)
        elif not least <= counts[0] <= most:
            yield Anomaly(Kind.LOST if counts[0] < least else Kind.DOUBLED, 0, text)
