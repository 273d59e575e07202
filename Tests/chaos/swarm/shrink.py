"""Finds a smallest set of features with which a run still fails."""

from collections.abc import Callable

from swarm.draw import Draw, Feature


def shrink(failing: Draw, still_fails: Callable[[Draw], bool]) -> Draw:
    """Switches the features off one by one, and leaves each off if the run fails without it.

    A feature may be needed only as long as another one is on. So the search ends when each remaining feature has been
    tried since the last success.
    """
    needed: set[Feature] = set()
    untried = [feature for feature in Feature if feature in failing]
    while untried:
        feature = untried.pop(0)
        if still_fails(smaller := failing.without(feature)):
            failing = smaller
            untried += sorted(needed)
            needed.clear()
        else:
            needed.add(feature)
    return failing
