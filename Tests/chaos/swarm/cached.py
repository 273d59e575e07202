"""Records the commands of one client in a cache database, and tells whether a cache could have given these results.

The client appends tokens to lists, which a ledger judges. It also sets, deletes and reads strings.
"""

import itertools
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from swarm.ledger import Key, Ledger, Outcome, Write

#: All replicas have this value in each string before the client begins.
FIRST_VALUE = b"first"


@dataclass(frozen=True)
class Access:
    #: None stands for a deletion or a miss.
    value: bytes | None
    #: None for a read.
    outcome: Outcome | None = None


class CacheHistory:
    """It must get the commands in the order in which the client has sent them."""

    def __init__(self) -> None:
        self._appends: list[Write] = []
        self._accesses: defaultdict[Key, list[Access]] = defaultdict(list)

    @property
    def has_success(self) -> bool:
        return any(write.outcome is Outcome.ACKNOWLEDGED for write in self._appends)

    def add_append(self, token: bytes, keys: Sequence[Key], outcome: Outcome) -> None:
        self._appends.append(Write(token, tuple(keys), outcome, sent=0, ended=0))

    def add_access(self, key: Key, access: Access) -> None:
        self._accesses[key].append(access)

    def violations(self, lists: Mapping[Key, Sequence[bytes]], may_lose: bool, may_evict: bool) -> Iterator[str]:
        """`lists` has the tokens of each list at rest, in their order."""
        ledger = Ledger(may_lose)
        for write in self._appends:
            ledger.add(write)
        if may_evict:
            ledger.allow_evictions(until=math.inf)
        yield from ledger.violations(lists)
        yield from self._disorders(lists)
        for key, accesses in self._accesses.items():
            yield from (f"a read of {key} {problem}" for problem in _wrong_reads(accesses, may_lose, may_evict))

    def _disorders(self, lists: Mapping[Key, Sequence[bytes]]) -> Iterator[str]:
        """A write with an unknown outcome may take effect at any later time, so only the acknowledged ones count."""
        ranks = {each.token: rank for rank, each in enumerate(self._appends) if each.outcome is Outcome.ACKNOWLEDGED}
        for key, tokens in lists.items():
            for first, second in itertools.pairwise(token for token in tokens if token in ranks):
                if ranks[first] > ranks[second]:
                    yield f"in {key}, {first.decode()} has overtaken {second.decode()}"


def _wrong_reads(accesses: Sequence[Access], may_lose: bool, may_evict: bool) -> Iterator[str]:
    latest: bytes | None = FIRST_VALUE
    replaced = set[bytes | None]()
    excused: set[bytes | None] = {None} if may_evict else set()
    for access in accesses:
        value = access.value
        if access.outcome is Outcome.ACKNOWLEDGED:
            (excused if may_lose else replaced).add(latest)
            latest = value
        elif access.outcome is Outcome.UNKNOWN:
            excused.add(value)
        elif access.outcome is None and value != latest and value not in excused:
            if value is None:
                yield f"is a false miss after {latest!r}"
            elif value in replaced:
                yield f"has the outdated {value!r} instead of {latest!r}"
            else:
                yield f"has {value[:60]!r}, which no earlier write has stored"
