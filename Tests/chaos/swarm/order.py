"""Records pipelines and the reads of their keys, and tells whether the gateway has kept the order of each pipeline.

A write adds a unique token to one key, or atomically to several. A write that got an error promises no order: it may be
absent while later ones are present, and it may take effect after them.
"""

import itertools
import math
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from swarm.ledger import Outcome


class Step(NamedTuple):
    """One command of a pipeline. A read has no token."""

    keys: tuple[bytes, ...]
    token: bytes | None = None


@dataclass(frozen=True)
class View:
    """The values that one atomic read has returned. Each is a list of tokens with spaces between them."""

    values: Mapping[bytes, bytes]
    #: So many steps had their replies when the read began.
    answered_count: int
    #: The index of the read, if it is a step of the pipeline.
    position: float = math.inf
    #: Whether the cluster was healthy, and no client ran.
    is_at_rest: bool = False


class Problem(Enum):
    DOUBLED = "is doubled"
    REFUSED = "is applied, although it was refused"
    EARLY = "is seen by an earlier read of its pipeline"
    SWAPPED = "follows a later write in its key"
    TORN = "is torn"
    OVERTAKEN = "is absent, while a later write is present"
    MISSING = "is absent after it was acknowledged"


#: An eviction or a stale read explains these.
ABSENCES = frozenset({Problem.TORN, Problem.OVERTAKEN, Problem.MISSING})


@dataclass
class Pipeline:
    name: str
    #: The name of its entry node.
    entry: str
    steps: list[Step]
    #: One for each reply. The steps beyond them are unanswered.
    outcomes: list[Outcome] = field(default_factory=list)
    views: list[View] = field(default_factory=list)
    #: Whether the test has killed the entry node right after it has sent the pipeline.
    is_entry_killed: bool = False
    #: Set before its keys are deleted. A read that ends later is no view.
    is_retired: bool = False

    @property
    def keys(self) -> list[bytes]:
        return sorted({key for step in self.steps for key in step.keys})

    @property
    def has_errors(self) -> bool:
        return any(outcome is not Outcome.ACKNOWLEDGED for outcome in self.outcomes)

    @property
    def is_answered(self) -> bool:
        return len(self.outcomes) == len(self.steps)


@dataclass(frozen=True)
class Excuses:
    """The events of a round that weaken the promise."""

    may_have_evicted: bool = False
    may_have_refused: bool = False
    #: The names of the nodes that were disrupted, or have lost the role of a primary.
    failed_nodes: frozenset[str] = frozenset()
    #: The hash tags whose reads may have been stale during a hand-over (docs/internals/write-quorum.md).
    stale_tags: frozenset[bytes] = frozenset()

    def may_be_stale(self, view: View, key: bytes) -> bool:
        tag = key.partition(b"{")[2].partition(b"}")[0] or key
        return tag in self.stale_tags and view.position == math.inf and not view.is_at_rest

    def may_hide_errors(self, pipeline: Pipeline) -> bool:
        """Whether an unanswered write may have got an error. A killed entry node does not see its own failure."""
        visible_failures = self.failed_nodes - ({pipeline.entry} if pipeline.is_entry_killed else set())
        return self.may_have_refused or pipeline.has_errors or bool(visible_failures)


class Disorder(NamedTuple):
    problem: Problem
    #: Whether a step of the pipeline has seen it.
    is_own_read: bool
    text: str


def disorders(pipeline: Pipeline, excuses: Excuses) -> Iterator[Disorder]:
    """Needs a pipeline that gets no further replies."""
    is_ordered = [outcome is Outcome.ACKNOWLEDGED for outcome in pipeline.outcomes]
    is_ordered += [not excuses.may_hide_errors(pipeline)] * (len(pipeline.steps) - len(is_ordered))
    for view in pipeline.views:
        for index, problem in _problems(pipeline, view, is_ordered):
            may_be_stale = any(excuses.may_be_stale(view, key) for key in pipeline.steps[index].keys)
            if not (problem in ABSENCES and (excuses.may_have_evicted or may_be_stale)):
                yield Disorder(problem, view.position < math.inf, _describe(pipeline, view, index, problem))


def _problems(pipeline: Pipeline, view: View, is_ordered: list[bool]) -> Iterator[tuple[int, Problem]]:
    """Ignores the tokens of other clients, and the keys that the view lacks."""
    indexes = {step.token: index for index, step in enumerate(pipeline.steps) if step.token}
    found = {key: [indexes[each] for each in value.split() if each in indexes] for key, value in view.values.items()}
    for in_key in found.values():
        ordered = [index for index in in_key if is_ordered[index]]
        yield from ((second, Problem.SWAPPED) for first, second in itertools.pairwise(ordered) if second < first)
    copies = Counter((key, index) for key, in_key in found.items() for index in in_key)
    last_present = max((index for _, index in copies), default=-1)
    for index in indexes.values():
        counts = [copies[key, index] for key in pipeline.steps[index].keys if key in found]
        outcome = pipeline.outcomes[index] if index < len(pipeline.outcomes) else None
        if any(counts):
            if max(counts) > 1:
                yield index, Problem.DOUBLED
            elif outcome is Outcome.REFUSED:
                yield index, Problem.REFUSED
            elif index > view.position:
                yield index, Problem.EARLY
            elif not all(counts):
                yield index, Problem.TORN
        elif counts and is_ordered[index] and index < max(last_present, view.answered_count):
            yield index, Problem.OVERTAKEN if index < last_present else Problem.MISSING


def _describe(pipeline: Pipeline, view: View, index: int, problem: Problem) -> str:
    outcome = pipeline.outcomes[index].value if index < len(pipeline.outcomes) else "unanswered"
    reader = f"its step {view.position}" if view.position < math.inf else f"a read after {view.answered_count} replies"
    present = {token for value in view.values.values() for token in value.split()}
    indexes = [number for number, step in enumerate(pipeline.steps) if step.token in present]
    keys = b" ".join(pipeline.steps[index].keys).decode()
    return (
        f"the {outcome} write {index} to {keys} {problem.value}. The pipeline {pipeline.name} through {pipeline.entry} "
        f"got {len(pipeline.outcomes)} of {len(pipeline.steps)} replies, and {reader} has {len(indexes)} writes, "
        f"ending with {indexes[-8:]}"
    )
