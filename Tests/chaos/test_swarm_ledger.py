"""The check of the swarm's acknowledged writes."""

import math

import pytest

from swarm.ledger import Key, Ledger, Outcome, Write

A, B = Key(0, b"a"), Key(1, b"a")
NOW = math.inf


def violations(outcome, in_a, in_b, moment=NOW, evictions_until=-math.inf):
    """One write to both keys was sent at the time 10, and has ended at 20."""
    ledger = Ledger()
    ledger.add(Write(b"x", (A, B), outcome, sent=10, ended=20))
    ledger.allow_evictions(evictions_until)
    return list(ledger.violations({A: in_a.encode().split(), B: in_b.encode().split()}, moment))


def expect(found, problem):
    assert [problem in text for text in found] == ([True] if problem else [])


@pytest.mark.parametrize(
    ("outcome", "in_a", "in_b", "problem"),
    [
        (Outcome.ACKNOWLEDGED, "x", "x", None),
        (Outcome.ACKNOWLEDGED, "", "", "is missing"),
        (Outcome.ACKNOWLEDGED, "x", "", "is torn"),
        (Outcome.ACKNOWLEDGED, "x x", "x", "is doubled"),
        (Outcome.ACKNOWLEDGED, "x y", "x", "no client has written"),
        (Outcome.UNKNOWN, "x", "x", None),
        (Outcome.UNKNOWN, "", "", None),
        (Outcome.UNKNOWN, "", "x", "is torn"),
        (Outcome.REFUSED, "", "", None),
        (Outcome.REFUSED, "x", "x", "is applied"),
    ],
)
def test_the_present_data_fit_the_outcome(outcome, in_a, in_b, problem):
    expect(violations(outcome, in_a, in_b), problem)


@pytest.mark.parametrize(
    ("moment", "in_a", "in_b", "problem"),
    [
        (9, "", "", None),
        (9, "x", "x", "before it was sent"),
        (9.95, "x", "x", None),
        (15, "x", "x", None),
        (15, "", "", None),
        (15, "x", "", "is torn"),
        (20.05, "", "", None),
        (21, "", "", "is missing"),
    ],
)
def test_a_past_moment_has_the_writes_before_it(moment, in_a, in_b, problem):
    expect(violations(Outcome.ACKNOWLEDGED, in_a, in_b, moment), problem)


@pytest.mark.parametrize(
    ("until", "in_a", "in_b", "problem"),
    [(11, "", "", None), (11, "x", "", None), (11, "x x", "", "is doubled"), (9, "", "", "is missing")],
)
def test_evictions_excuse_only_the_loss_of_earlier_writes(until, in_a, in_b, problem):
    expect(violations(Outcome.ACKNOWLEDGED, in_a, in_b, evictions_until=until), problem)


def test_an_eviction_excuses_no_loss_in_a_protected_database():
    ledger = Ledger()
    for database in 0, 8:
        ledger.add(Write(b"job", (Key(database, b"queue"),), Outcome.ACKNOWLEDGED, 1, 2))
    ledger.allow_evictions(until=3)
    assert list(ledger.violations({})) == ["the acknowledged write job is missing: {queue (database 8): 0}"]
