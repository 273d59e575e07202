"""The check of the order of the swarm's pipelines."""

import math

import pytest

from swarm.ledger import Outcome
from swarm.order import Excuses, Pipeline, Problem, Step, View, disorders

#: Each token is the index of its step. The step 2 reads, and the step 4 is an MSET.
STEPS = [Step((b"a",), b"0"), Step((b"b",), b"1"), Step((b"a",)), Step((b"a",), b"3"), Step((b"c", b"d"), b"4")]
OUTCOMES = {"+": Outcome.ACKNOWLEDGED, "-": Outcome.REFUSED, "?": Outcome.UNKNOWN}
NONE = Excuses()


def problems(replies, values, excuses=NONE, answered_count=0, position=math.inf, is_entry_killed=False, at_rest=False):
    """`values` has the values of a, b, c and d between bars. A star marks a key that was not read."""
    read = {key.encode(): value.encode() for key, value in zip("abcd", values.split("|"), strict=True) if value != "*"}
    views = [View(read, answered_count, position, at_rest)]
    pipeline = Pipeline("p", "a1", STEPS, [OUTCOMES[each] for each in replies], views, is_entry_killed)
    return [each.problem for each in disorders(pipeline, excuses)]


@pytest.mark.parametrize(
    ("replies", "values", "expected"),
    [
        ("+++++", "|||", []),
        ("+++++", "0|1||", []),
        ("+++++", "0 other 3|1|4|4", []),
        ("+++++", "*|1|*|4", []),
        ("+++++", "|1||", [Problem.OVERTAKEN]),
        ("+++++", "0|1|4|4", [Problem.OVERTAKEN]),
        ("+++++", "0 0|||", [Problem.DOUBLED]),
        ("+++++", "3 0|1||", [Problem.SWAPPED]),
        ("+++++", "0 3|1|4|", [Problem.TORN]),
        ("?++++", "3|1|4|4", []),
        ("?++++", "3 0|1|4|4", []),
        ("?++++", "0 0|||", [Problem.DOUBLED]),
        ("+?+++", "|1||", [Problem.OVERTAKEN]),
        ("-++++", "3|1||", []),
        ("-++++", "0|||", [Problem.REFUSED]),
        ("", "0|1||", []),
        ("+", "0 3|||", [Problem.OVERTAKEN]),
        ("?", "0 3|||", []),
    ],
)
def test_a_view_has_a_prefix_of_the_writes_without_errors(replies, values, expected):
    assert problems(replies, values) == expected


def test_a_view_has_the_writes_that_were_acknowledged_before_it():
    assert problems("+++++", "0|||", answered_count=1) == []
    assert problems("+++++", "0|||", answered_count=2) == [Problem.MISSING]
    assert problems("+?+++", "0|||", answered_count=2) == []


@pytest.mark.parametrize(("value", "expected"), [("0", []), ("", [Problem.MISSING]), ("0 3", [Problem.EARLY])])
def test_a_read_in_the_pipeline_sees_exactly_the_earlier_writes(value, expected):
    assert problems("+++++", f"{value}|*|*|*", answered_count=2, position=2) == expected


@pytest.mark.parametrize(
    ("excuses", "is_entry_killed", "expected"),
    [
        (Excuses(may_have_refused=True), True, []),
        (Excuses(failed_nodes=frozenset({"a1"})), False, []),
        (Excuses(failed_nodes=frozenset({"a1"})), True, [Problem.OVERTAKEN]),
        (Excuses(failed_nodes=frozenset({"a1", "a2"})), True, []),
    ],
)
def test_an_unseen_error_excuses_only_an_unanswered_write(excuses, is_entry_killed, expected):
    assert problems("", "|1||", excuses, is_entry_killed=is_entry_killed) == expected
    assert problems("+", "|1||", excuses, is_entry_killed=is_entry_killed) == [Problem.OVERTAKEN]


def test_a_hand_over_excuses_only_reads_of_other_clients_on_its_shard():
    excuses = Excuses(stale_tags=frozenset({b"a"}))
    assert problems("+++++", "|1||", excuses) == []
    assert problems("+++++", "0 3|||", excuses) == [Problem.OVERTAKEN]
    assert problems("+++++", "|1||", excuses, at_rest=True) == [Problem.OVERTAKEN]
    assert problems("+++++", "|*|*|*", excuses, answered_count=2, position=2) == [Problem.MISSING]


def test_evictions_excuse_only_absent_writes():
    excuses = Excuses(may_have_evicted=True)
    assert problems("+++++", "3||4|", excuses, answered_count=5) == []
    assert problems("+++++", "3 3|||", excuses) == [Problem.DOUBLED]
