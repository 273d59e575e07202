"""Records what the clients did, and compares it with the final lists.

Each request to append has a value of its own. Lists only grow, so the final list gives the order of all appends to its
key, and every read must show a prefix of it. Times come from time.monotonic().
"""

import enum
import itertools
import math
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime


def wall_clock(moment: float) -> str:
    """Converts a monotonic time to the time of day, as the logs of the servers show it."""
    return datetime.fromtimestamp(time.time() - time.monotonic() + moment).time().isoformat("milliseconds")


class Outcome(enum.Enum):
    ACKNOWLEDGED = "acknowledged"
    REFUSED = "refused"
    UNKNOWN = "left open"


class Kind(enum.Enum):
    LOST = "lost"
    DOUBLED = "doubled"
    REORDERED = "reordered"
    MISPLACED = "misplaced"
    VANISHED = "read and vanished"
    UNEXPECTED = "refused or never sent, but stored"
    REDIRECTED = "redirected by the gateway"
    MISMATCHED = "given the reply to another command"
    UNANSWERED = "not answered by the gateway"
    PARTIAL = "transactions applied in part"
    UNBALANCED = "wrong sums of the accounts"
    CYCLE = "transactions without a serial order"
    BEHIND = "old values after another part of the transaction was seen"
    OVERTAKEN = "messages after a later one of their publisher"
    REPEATED = "messages that arrived twice"
    MISSED = "messages or events that did not arrive"
    ABANDONED = "changes by commands whose clients had left"
    LINGERING = "clients that had left, but kept their places"
    MISCOUNTED = "queries that have not counted each document once"


#: One kind for each check of isolation.
ISOLATION = {Kind.UNBALANCED, Kind.CYCLE, Kind.BEHIND}


@dataclass(frozen=True, slots=True)
class Append:
    value: bytes
    node: str
    start: float
    end: float
    outcome: Outcome
    #: The reply to an acknowledged RPUSH.
    length: int = 0

    def __str__(self) -> str:
        return (
            f"{self.value.decode()} (sent at {wall_clock(self.start)}, "
            f"{self.outcome.value} by {self.node} at {wall_clock(self.end)})"
        )


@dataclass(frozen=True, slots=True)
class Read:
    values: Sequence[bytes]
    node: str
    end: float


@dataclass(frozen=True)
class Anomaly:
    kind: Kind
    moment: float
    text: str


@dataclass
class History:
    """The requests for one key."""

    key: str
    appends: list[Append] = field(default_factory=list)
    reads: list[Read] = field(default_factory=list)
    #: Pairs of values whose requests overlap in time, and of which the first must be stored before the second.
    orders: list[tuple[bytes, bytes]] = field(default_factory=list)

    def count(self, outcome: Outcome) -> int:
        return sum(append.outcome is outcome for append in self.appends)

    def anomalies(self, final: Sequence[bytes]) -> list[Anomaly]:
        """Returns everything that contradicts the list `final`, which was read after all recorded requests."""
        appends = {append.value: append for append in self.appends}
        return [
            *self._check_acknowledged(final),
            *self._check_stored(final, appends),
            *self._check_order(final, appends),
            *self._check_reads(final),
        ]

    def spans(self, final: Sequence[bytes]) -> dict[bytes, tuple[float, float]]:
        """Returns the earliest and the latest time at which each value of `final` can have been stored.

        That was after all earlier values were sent, and before any later one was acknowledged.
        """
        appends = {append.value: append for append in self.appends}
        stored = [appends[value] for value in final if value in appends]
        starts = itertools.accumulate((append.start for append in stored), max)
        ends = [append.end if append.outcome is Outcome.ACKNOWLEDGED else math.inf for append in stored]
        latest = reversed(list(itertools.accumulate(reversed(ends), min)))
        return {append.value: (start, end) for append, start, end in zip(stored, starts, latest, strict=True)}

    def _check_acknowledged(self, final: Sequence[bytes]) -> Iterator[Anomaly]:
        for append in self.appends:
            if append.outcome is not Outcome.ACKNOWLEDGED:
                continue
            if append.value not in final:
                yield Anomaly(Kind.LOST, append.end, f"{self.key}: {append}")
            elif (position := final.index(append.value) + 1) != append.length:
                text = f"{self.key}: {append} got the reply {append.length}, but is element {position}"
                yield Anomaly(Kind.MISPLACED, append.end, text)

    def _check_stored(self, final: Sequence[bytes], appends: dict[bytes, Append]) -> Iterator[Anomaly]:
        for value, count in Counter(final).items():
            append = appends.get(value)
            if append is None:
                yield Anomaly(Kind.UNEXPECTED, 0, f"{self.key}: {value!r}")
            elif append.outcome is Outcome.REFUSED:
                yield Anomaly(Kind.UNEXPECTED, append.end, f"{self.key}: {append}")
            elif count > 1:
                yield Anomaly(Kind.DOUBLED, append.end, f"{self.key}: {append} is stored {count} times")

    def _check_order(self, final: Sequence[bytes], appends: dict[bytes, Append]) -> Iterator[Anomaly]:
        # An append with an unknown outcome may take effect at any time after its start.
        sent_last: Append | None = None
        for append in (appends[value] for value in final if value in appends):
            if sent_last and append.outcome is Outcome.ACKNOWLEDGED and append.end < sent_last.start:
                yield Anomaly(Kind.REORDERED, append.end, f"{self.key}: {append} is stored after {sent_last}")
            if not sent_last or append.start > sent_last.start:
                sent_last = append
        for first, second in self.orders:
            if first in final and second in appends and second in final[: final.index(first)]:
                text = f"{self.key}: {appends[first]} is stored after {appends[second]}"
                yield Anomaly(Kind.REORDERED, appends[first].end, text)

    def _check_reads(self, final: Sequence[bytes]) -> Iterator[Anomaly]:
        for read in self.reads:
            for index, value in enumerate(read.values):
                if index >= len(final) or final[index] != value:
                    text = f"{self.key}: {read.node} showed {value!r} as element {index + 1} at {wall_clock(read.end)}"
                    yield Anomaly(Kind.VANISHED, read.end, text)
                    break
