"""Checks that transactions which append to lists and read them have one order, which agrees with the clock.

The method is that of Jepsen's Elle. Values are unique, so the final lists tell which transaction comes before which.
A cycle among these dependencies means that no order exists.
"""

import bisect
import graphlib
import itertools
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from histories.history import Anomaly, Kind, Outcome, wall_clock

FinalLists = Mapping[str, Sequence[bytes]]


@dataclass(frozen=True, slots=True)
class Operation:
    key: str
    #: The value that it appends; None for a read.
    value: bytes | None = None
    #: The new length or the values that were read; None without a reply.
    reply: int | Sequence[bytes] | None = None

    def __str__(self) -> str:
        if self.value is not None:
            return f"append {self.value.decode()} to {self.key}"
        return f"read {len(self.reply)} of {self.key}" if isinstance(self.reply, Sequence) else f"read {self.key}"


@dataclass(frozen=True, slots=True, eq=False)
class Transaction:
    operations: Sequence[Operation]
    outcome: Outcome
    node: str
    start: float
    end: float
    #: Whether it may miss transactions that had ended before its start.
    may_be_stale: bool = False

    def __str__(self) -> str:
        return (
            f"[{', '.join(map(str, self.operations))}] (sent at {wall_clock(self.start)}, "
            f"{self.outcome.value} by {self.node} at {wall_clock(self.end)})"
        )

    @property
    def appends(self) -> list[tuple[str, bytes]]:
        return [(each.key, each.value) for each in self.operations if each.value is not None]

    def anomaly(self, kind: Kind, remark: str) -> Anomaly:
        return Anomaly(kind, self.end, f"{remark}: {self}")


def anomalies(transactions: Sequence[Transaction], final: FinalLists) -> list[Anomaly]:
    """`final` has all lists, read after the last transaction. Cycles are sought only if the lists are sound."""
    stored = Counter((key, value) for key, values in final.items() for value in values)
    found = [anomaly for each in transactions for anomaly in _check_transaction(each, stored, final)]
    sent = {append for each in transactions for append in each.appends}
    found += [Anomaly(Kind.UNEXPECTED, 0, f"{key}: {value!r}") for key, value in stored if (key, value) not in sent]
    if {anomaly.kind for anomaly in found} <= {Kind.MISPLACED, Kind.CYCLE}:
        found += _check_order(transactions, final)
    return found


def _check_transaction(
    transaction: Transaction, stored: Counter[tuple[str, bytes]], final: FinalLists
) -> Iterator[Anomaly]:
    counts = {stored[append] for append in transaction.appends}
    if max(counts, default=0) > 1:
        yield transaction.anomaly(Kind.DOUBLED, "a value is stored twice")
    elif counts == {0, 1}:
        yield transaction.anomaly(Kind.PARTIAL, f"only {[each for each in transaction.appends if stored[each]]}")
    elif counts == {0} and transaction.outcome is Outcome.ACKNOWLEDGED:
        yield transaction.anomaly(Kind.LOST, "no value is stored")
    elif counts == {1} and transaction.outcome is Outcome.REFUSED:
        yield transaction.anomaly(Kind.UNEXPECTED, "its values are stored")
    else:
        yield from _check_replies(transaction, final)


def _check_replies(transaction: Transaction, final: FinalLists) -> Iterator[Anomaly]:
    lengths: dict[str, int] = {}
    for operation in transaction.operations:
        values, reply = final[operation.key], operation.reply
        if reply is None:
            lengths.pop(operation.key, None)
            continue
        length = reply if isinstance(reply, int) else len(reply)
        if operation.value is None and reply != list(values[:length]):
            yield transaction.anomaly(Kind.VANISHED, f"{operation.key} was {reply!r}, and is {values!r}")
        elif operation.value is not None and list(values[length - 1 : length]) != [operation.value]:
            yield transaction.anomaly(Kind.MISPLACED, f"{operation} got the reply {length}, but the list is {values!r}")
        elif operation.key in lengths and length != lengths[operation.key] + (operation.value is not None):
            yield transaction.anomaly(Kind.CYCLE, f"{operation} does not follow from its earlier operations")
        lengths[operation.key] = length


#: A transaction, or a moment at which one has ended. Moments keep the number of edges linear.
Vertex = Transaction | float


def _dependencies(transactions: Sequence[Transaction], final: FinalLists) -> Iterator[tuple[Vertex, Vertex, str]]:
    """Yields an earlier vertex, a later one, and the reason."""
    writers = {append: each for each in transactions for append in each.appends}
    for key, values in final.items():
        for first, second in itertools.pairwise(values):
            yield writers[key, first], writers[key, second], "ww"
    for reader in transactions:
        for read in reader.operations:
            if isinstance(read.reply, Sequence):
                if read.reply:
                    yield writers[read.key, read.reply[-1]], reader, "wr"
                if len(read.reply) < len(final[read.key]):
                    yield reader, writers[read.key, final[read.key][len(read.reply)]], "rw"

    # A transaction with an unknown outcome may take effect at any time after its start.
    acknowledged = [each for each in transactions if each.outcome is Outcome.ACKNOWLEDGED]
    ends = [-math.inf, *sorted({each.end for each in acknowledged})]
    yield from ((earlier, later, "time") for earlier, later in itertools.pairwise(ends))
    yield from ((each, each.end, "time") for each in acknowledged)
    for each in transactions:
        if not each.may_be_stale:
            yield ends[bisect.bisect_left(ends, each.start) - 1], each, "time"


def _check_order(transactions: Sequence[Transaction], final: FinalLists) -> Iterator[Anomaly]:
    reasons = {(first, second): reason for first, second, reason in _dependencies(transactions, final)}
    # A cycle without the clock is shorter, and tells more.
    for uses_time in (False, True):
        graph: graphlib.TopologicalSorter[Vertex] = graphlib.TopologicalSorter()
        for (first, second), reason in reasons.items():
            if first != second and (uses_time or reason != "time"):
                graph.add(second, first)
        try:
            graph.prepare()
        except graphlib.CycleError as error:
            steps = [(a, reasons[a, b]) for a, b in itertools.pairwise(error.args[1]) if isinstance(a, Transaction)]
            text = " ".join(f"{transaction} -{reason}->" for transaction, reason in steps)
            yield Anomaly(Kind.CYCLE, steps[0][0].end, f"{text} the first")
            return
