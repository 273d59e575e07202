"""The runs that switch a protection off. They show that the checks can fail."""

from collections.abc import Iterable
from dataclasses import dataclass

from histories.history import ISOLATION, Kind
from swarm.catalog import Control
from swarm.findings import Check, Finding


@dataclass(frozen=True)
class Trial:
    features: str
    rounds: str
    #: Each of these texts must begin a finding of some run.
    expected: tuple[str, ...]
    most_runs: int = 20

    def missing(self, findings: Iterable[Finding]) -> list[str]:
        texts = [str(finding) for finding in findings]
        return [start for start in self.expected if not any(text.startswith(start) for text in texts)]


def _in_history(*kinds: Kind) -> tuple[str, ...]:
    return tuple(sorted(f"{Check.HISTORY}: {kind.value}" for kind in kinds))


TRIALS = {
    Control.QUORUM: Trial("lists", "lag-and-kill", (f"{Check.WRITES}: the acknowledged", *_in_history(Kind.LOST))),
    Control.ORDER: Trial("none", "none", (f"{Check.ORDER}: ",)),
    Control.RESERVATIONS: Trial("transactions", "none", _in_history(*ISOLATION)),
    Control.AGES: Trial("transactions", "none", _in_history(Kind.UNBALANCED)),
    Control.CACHE: Trial("cache-databases", "lag-and-kill", (f"{Check.CACHES}: the acknowledged",)),
}
