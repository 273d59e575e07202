"""Records documents and queries, and finds the queries that have not counted each document exactly once.

A query may fail. It may also lack a document that is not *due* yet.
"""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from histories.history import Anomaly, Kind, wall_clock

SHOWN_NAMES = 5


@dataclass
class Document:
    round: int
    #: Each query that is sent after this moment must find the document.
    due: float = math.inf


@dataclass(frozen=True)
class Answer:
    """The reply to a query for all documents of some rounds."""

    rounds: range
    names: Sequence[str]
    total: int
    #: The command and its node.
    origin: str
    start: float


class SearchHistory:
    """Any thread may record."""

    def __init__(self) -> None:
        #: A document is entered before it is sent.
        self.documents: dict[str, Document] = {}
        self.checked_count = 0
        self._answers: list[Answer] = []
        self._anomalies: list[Anomaly] = []

    def record(self, answer: Answer) -> None:
        self._answers.append(answer)

    def anomalies(self) -> list[Anomaly]:
        """No client may run. Each answer is checked once, and then forgotten."""
        answers, self._answers = self._answers, []
        self.checked_count += len(answers)
        self._anomalies += [anomaly for answer in answers for anomaly in self._check(answer)]
        return self._anomalies

    def _check(self, answer: Answer) -> Iterator[Anomaly]:
        counts = Counter(answer.names)
        matching = {name: each for name, each in self.documents.items() if each.round in answer.rounds}
        faults = {
            "lacks": [name for name, each in matching.items() if each.due < answer.start and name not in counts],
            "repeats": [name for name, count in counts.items() if count > 1],
            "has the foreign documents": [name for name in counts if name not in matching],
        }
        texts = [f"{verb} {names[:SHOWN_NAMES]}" for verb, names in faults.items() if names]
        if answer.total != len(answer.names):
            texts.append(f"has the total {answer.total} for {len(answer.names)} documents")
        for text in texts:
            yield Anomaly(Kind.MISCOUNTED, answer.start, f"{answer.origin} at {wall_clock(answer.start)} {text}")
