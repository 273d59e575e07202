"""Appends to lists on both sides of a switch, and the rules that they must keep.

RPUSH replies with the position of its value. So a side that writes without all earlier writes reports a wrong one.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Append:
    """A command or transaction that adds a unique value to each of `keys`."""

    value: bytes
    keys: Sequence[str]
    start: float
    end: float
    #: The new length of each list. It is empty unless the append was acknowledged.
    lengths: Sequence[int] = ()
    is_refused: bool = False


def violations(old: Sequence[Append], new: Sequence[Append], lists: Mapping[str, Sequence[bytes]]) -> Iterator[str]:
    """Checks the appends that the old and the new source have got during one switch."""
    first = min((each for each in new if each.lengths), key=lambda each: each.end, default=None)
    for each in old:
        if first and each.lengths and each.start > first.end:
            yield f"both sides have written: {each} follows {first}"
    counts = {key: Counter(values) for key, values in lists.items()}
    for each in (*old, *new):
        found = {counts[key][each.value] for key in each.keys}
        places = zip(each.keys, each.lengths, strict=False)
        if max(found) > 1:
            yield f"a write is doubled: {each}"
        elif len(found) > 1:
            yield f"a write is torn: {each}"
        elif each.is_refused and found == {1}:
            yield f"a refused write is present: {each}"
        elif each.lengths and found == {0}:
            yield f"a write is lost: {each}"
        elif any(each.value not in lists[key][length - 1 : length] for key, length in places):
            yield f"a write is misplaced: {each}"


def late_writes(appends: Sequence[Append], deadline: float) -> Iterator[str]:
    """Checks the appends that a superseded source has got."""
    for each in appends:
        if each.lengths and each.start > deadline:
            yield f"the superseded source has taken a write {each.start - deadline:.1f} s too late: {each}"
