"""The faults of the server that the swarm finds, and that are not mended yet.

A known fault ends its run, but does not fail the test. Keep each entry so narrow that no other fault fits it, and
delete it together with the fault.
"""

import re
from dataclasses import dataclass

from swarm.catalog import Fault, Feature
from swarm.draw import Round
from swarm.findings import Check, Finding


@dataclass(frozen=True)
class KnownFault:
    summary: str
    #: The round must have all of these.
    faults: frozenset[Fault]
    #: For each check that fails, a pattern for the whole symptom.
    symptoms: dict[Check, str]
    features: frozenset[Feature] = frozenset()

    def explains(self, finding: Finding, features: frozenset[Feature], during: Round) -> bool:
        pattern = self.symptoms.get(finding.check)
        fits = pattern is not None and re.fullmatch(pattern, finding.symptom, re.DOTALL) is not None
        return fits and self.features <= features and self.faults.issubset(during.faults)


KNOWN_FAULTS: tuple[KnownFault, ...] = ()


def explanation(finding: Finding, features: frozenset[Feature], during: Round) -> KnownFault | None:
    return next((known for known in KNOWN_FAULTS if known.explains(finding, features, during)), None)
