"""The swarm excuses only the gap of the archive that its own DEBUG command has caused."""

import pytest

from swarm.checks.copies import bridged

WINDOWS = [(0, 10), (11, 20), (30, 40)]


def test_a_short_gap_at_a_new_history_is_closed():
    assert bridged(WINDOWS, (9.9, 10.0)) == [(0, 20), (30, 40)]


@pytest.mark.parametrize("history_break", [None, (5, 6), (19.9, 20.0)])
def test_other_gaps_and_long_ones_stay(history_break):
    assert bridged(WINDOWS, history_break) == WINDOWS
