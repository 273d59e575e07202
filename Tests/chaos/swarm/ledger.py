"""Records the writes of the clients, and tells whether some data could be their result.

A write adds a unique token to one key, or atomically to several. No client removes a token. Times are Unix seconds.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

#: The times of the archive are exact to 100 ms (docs/archive.md).
MARGIN_SECONDS = 0.1
#: The protected single-shard databases that get tokens, with their slots. Each of three shards begins with one.
QUEUE_SLOTS = {8: 1032, 14: 7182, 11: 13323}


class Key(NamedTuple):
    database: int
    name: bytes

    def __repr__(self) -> str:
        name = self.name[:60].decode(errors="backslashreplace")
        return f"{name} (database {self.database})" if self.database else name


class Outcome(Enum):
    ACKNOWLEDGED = "acknowledged"
    REFUSED = "refused"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Write:
    token: bytes
    keys: tuple[Key, ...]
    outcome: Outcome
    sent: float
    ended: float


class Ledger:
    def __init__(self, may_lose: bool = False) -> None:
        """With `may_lose`, an acknowledged write may be absent, but only as a whole."""
        self._may_lose = may_lose
        self._writes: list[Write] = []
        self._evictable_until = -math.inf

    def add(self, write: Write) -> None:
        self._writes.append(write)

    def count(self, outcome: Outcome, since: float = 0) -> int:
        return sum(write.outcome is outcome and write.sent >= since for write in self._writes)

    def allow_evictions(self, until: float) -> None:
        """Lets each unprotected key lack the writes that were sent before this time."""
        self._evictable_until = until

    def violations(self, tokens: Mapping[Key, Sequence[bytes]], moment: float = math.inf) -> Iterator[str]:
        """Compares the writes with the tokens that the keys had at `moment`. The default is the present."""
        unexplained = Counter((key, token) for key, found in tokens.items() for token in found)
        for write in self._writes:
            counts = {key: unexplained.pop((key, write.token), 0) for key in write.keys}
            if problem := self._problem(write, list(counts.values()), moment):
                yield f"the {write.outcome.value} write {write.token.decode()} {problem}: {counts}"
        for key, token in unexplained:
            yield f"{key} has {token[:60]!r}, which no client has written to it"

    def _problem(self, write: Write, counts: Sequence[int], moment: float) -> str | None:
        if max(counts) > 1:
            return "is doubled"
        if any(counts) and write.outcome is Outcome.REFUSED:
            return "is applied"
        if any(counts) and write.sent > moment + MARGIN_SECONDS:
            return "is there before it was sent"
        is_protected = all(key.database in QUEUE_SLOTS for key in write.keys)
        if all(counts) or (write.sent < self._evictable_until and not is_protected):
            return None
        if any(counts):
            return "is torn"
        is_due = write.outcome is Outcome.ACKNOWLEDGED and write.ended < moment - MARGIN_SECONDS
        return "is missing" if is_due and not self._may_lose else None
