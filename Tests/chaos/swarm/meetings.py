"""Counts the rounds in which each feature has met each fault."""

from collections import Counter

from swarm.catalog import Fault, Feature
from swarm.draw import Round


class Meetings:
    def __init__(self) -> None:
        self._counts: Counter[tuple[Feature, Fault]] = Counter()

    def add(self, features: frozenset[Feature], during: Round) -> None:
        self._counts.update((feature, fault) for feature in features for fault in during.faults)

    def __str__(self) -> str:
        return f"{len(self._counts)} of {len(Feature) * len(Fault)} pairs of a feature and a fault have met"

    def table(self) -> str:
        """Returns a row for each fault, and a column for each feature."""
        width = max(map(len, Fault))
        lines = [" ".join([" " * width, *Feature])]
        for fault in Fault:
            cells = (str(self._counts[feature, fault] or ".").rjust(len(feature)) for feature in Feature)
            lines.append(" ".join([fault.ljust(width), *cells]))
        return "\n".join(lines)
