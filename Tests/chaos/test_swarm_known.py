"""A known fault of the swarm explains its own findings, and no others."""

import re

import pytest

from swarm.catalog import Fault, Feature
from swarm.draw import Round
from swarm.findings import Check, Finding
from swarm.known import KNOWN_FAULTS, KnownFault

KNOWN = KnownFault("", frozenset({Fault.FILL}), {Check.MEMORY: r"a\d uses too much"}, frozenset({Feature.TIER}))
FINDING = Finding(Check.MEMORY, "a1 uses too much")
FEATURES = frozenset({Feature.TIER, Feature.TLS})
DURING = Round(Fault.FILL, Fault.KILL)


def test_further_features_and_faults_do_not_matter():
    assert KNOWN.explains(FINDING, FEATURES, DURING)


@pytest.mark.parametrize(
    ("finding", "features", "during"),
    [
        (FINDING, frozenset({Feature.TLS}), DURING),
        (FINDING, FEATURES, Round(Fault.SAVE, Fault.KILL)),
        (Finding(Check.ROOM, FINDING.symptom), FEATURES, DURING),
        (Finding(Check.MEMORY, "a1 uses too little"), FEATURES, DURING),
        (Finding(Check.MEMORY, "a1 uses too much, and lacks a key"), FEATURES, DURING),
    ],
)
def test_the_features_the_fault_the_check_and_the_whole_symptom_must_fit(finding, features, during):
    assert not KNOWN.explains(finding, features, during)


@pytest.mark.parametrize("known", [KNOWN, *KNOWN_FAULTS], ids=lambda known: known.summary)
def test_a_known_fault_fits_no_arbitrary_symptom(known):
    assert known.faults and not any(re.fullmatch(pattern, "a1 has a problem") for pattern in known.symptoms.values())
