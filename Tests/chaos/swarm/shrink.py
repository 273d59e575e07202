"""Finds a shorter schedule, and fewer features, with which a run still fails."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from swarm.catalog import Feature, with_needs
from swarm.draw import Draw


def shrink(failing: Draw, still_fails: Callable[[Draw], bool]) -> Draw:
    """Leaves out rounds, faults and features one by one, and keeps each change with which the run fails.

    A part may be needed only as long as another one is there. So the search ends when each remaining part has been
    tried since the last success.
    """
    tried = {failing}
    while smaller := next((each for each in _smaller(failing) if each not in tried), None):
        tried.add(smaller)
        if still_fails(smaller):
            failing = smaller
    return failing


def _smaller(draw: Draw) -> Iterator[Draw]:
    """The largest steps come first."""
    rounds = draw.rounds
    yield replace(draw, rounds=rounds[-1:])
    for index in range(len(rounds) - 1):
        yield replace(draw, rounds=rounds[:index] + rounds[index + 1 :])
    yield replace(draw, features=with_needs([fault for each in rounds for fault in each.faults]))
    for index, each in enumerate(rounds):
        for fault in reversed(each.faults):
            yield replace(draw, rounds=(*rounds[:index], each.without(fault), *rounds[index + 1 :]))
    yield from (draw.without(feature) for feature in Feature if feature in draw)
