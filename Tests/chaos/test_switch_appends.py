"""Shows that the checks of `--switches` find each kind of fault."""

import pytest

from swarm.standby.appends import Append, late_writes, violations

OLD = [Append(b"old", "xy", 0, 1, [1, 1]), Append(b"refused", "x", 4, 5, is_refused=True), Append(b"open", "xy", 1, 9)]
NEW = [Append(b"new", "x", 2, 3, [2])]


def kinds(old, x, y):
    return {text.partition(":")[0] for text in violations(old, NEW, {"x": x.split(), "y": y.split()})}


@pytest.mark.parametrize(
    "x, y, expected",
    [
        (b"old new", b"old", set()),
        (b"old new open", b"old open", set()),
        (b"old new open", b"old", {"a write is torn"}),
        (b"old new new", b"old", {"a write is doubled"}),
        (b"old new refused", b"old", {"a refused write is present"}),
        (b"old", b"old", {"a write is lost"}),
        (b"new old", b"old", {"a write is misplaced"}),
    ],
)
def test_the_lists_must_fit_the_replies(x, y, expected):
    assert kinds(OLD, x, y) == expected


@pytest.mark.parametrize("start, expected", [(2.5, set()), (3.5, {"both sides have written"})])
def test_the_old_side_may_reply_late_but_not_write_late(start, expected):
    assert kinds([*OLD, Append(b"late", "y", start, 6, [2])], b"old new", b"old late") == expected


def test_a_superseded_source_may_acknowledge_only_writes_that_were_sent_before_its_deadline():
    early, late = (Append(b"a", ["k"], start, start + 1, lengths=[1]) for start in (4.5, 5.5))
    refused = Append(b"b", ["k"], 6, 7, is_refused=True)
    assert [len(list(late_writes([each], deadline=5))) for each in (early, late, refused)] == [0, 1, 0]
