"""The check of the clients of cache databases."""

import pytest

from swarm.cached import FIRST_VALUE, Access, CacheHistory
from swarm.ledger import Key, Outcome

A, B = Key(3, b"a"), Key(3, b"b")
DONE, REFUSED, UNKNOWN = Outcome.ACKNOWLEDGED, Outcome.REFUSED, Outcome.UNKNOWN


def expect(history, lists, excuse, problem):
    found = history.violations(lists, may_lose=excuse == "crash", may_evict=excuse == "eviction")
    assert [problem in text for text in found] == ([True] if problem else [])


@pytest.mark.parametrize(
    ("first_outcome", "in_a", "in_b", "excuse", "problem"),
    [
        (DONE, "x y", "y", None, None),
        (DONE, "y", "y", None, "is missing"),
        (DONE, "", "", "crash", None),
        (DONE, "x y", "", "crash", "is torn"),
        (DONE, "x y", "", "eviction", None),
        (DONE, "x x y", "y", "crash", "is doubled"),
        (DONE, "y x", "y", "crash", "y has overtaken x"),
        (UNKNOWN, "y x", "y", None, None),
        (REFUSED, "x y", "y", "crash", "is applied"),
        (DONE, "x y z", "y", "crash", "no client has written"),
    ],
)
def test_a_crash_excuses_only_whole_missing_appends(first_outcome, in_a, in_b, excuse, problem):
    history = CacheHistory()
    history.add_append(b"x", [A], first_outcome)
    history.add_append(b"y", [A, B], DONE)
    expect(history, {A: in_a.encode().split(), B: in_b.encode().split()}, excuse, problem)


@pytest.mark.parametrize(
    ("accesses", "excuse", "problem"),
    [
        ([(FIRST_VALUE, None), (b"x", DONE), (b"x", None), (None, DONE), (None, None)], None, None),
        ([(b"x", DONE), (FIRST_VALUE, None)], None, "outdated"),
        ([(b"x", DONE), (FIRST_VALUE, None)], "eviction", "outdated"),
        ([(b"x", DONE), (FIRST_VALUE, None)], "crash", None),
        ([(b"x", DONE), (None, None)], "crash", "false miss"),
        ([(b"x", DONE), (None, None)], "eviction", None),
        ([(None, DONE), (b"x", DONE), (None, None)], None, "false miss"),
        ([(None, DONE), (b"x", DONE), (None, None)], "crash", None),
        ([(b"x", UNKNOWN), (b"y", DONE), (b"y", None), (b"x", None)], None, None),
        ([(b"x", REFUSED), (b"x", None)], "crash", "no earlier write"),
        ([(b"x", None), (b"x", DONE)], "crash", "no earlier write"),
    ],
)
def test_a_read_sees_the_latest_write_or_after_a_crash_an_earlier_one(accesses, excuse, problem):
    history = CacheHistory()
    for value, outcome in accesses:
        history.add_access(A, Access(value, outcome))
    expect(history, {}, excuse, problem)
