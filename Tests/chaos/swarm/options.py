"""Runs the cluster of `apus init` with random features, sizes and faults, and makes the same checks after each round.

In lockstep, a seed repeats the whole run. In real time, it repeats the choices, but not the timing of the servers.
docs/internals/swarm.md has the details.
"""

import argparse
import itertools
import math
import os
import random
import time
from collections.abc import Iterator, Sequence

from swarm.catalog import DISRUPTIONS, OPERATIONS, SECOND_FAULTS, Control, Fault, Feature, is_possible, with_needs
from swarm.controls import TRIALS
from swarm.draw import Draw, Round, Wishes, draw

NAMES: dict[str, Feature | Fault] = {each.value: each for each in (*Feature, *Fault)}


def parse_arguments(words: Sequence[str], is_in_lockstep: bool = True) -> argparse.Namespace:
    parser = _parser(is_in_lockstep)
    arguments = parser.parse_args(words)
    if trial := TRIALS.get(arguments.control):
        arguments.features = arguments.features or trial.features.split()
        arguments.faults = arguments.faults or list(map(Round.parse, trial.rounds.split()))
    if arguments.features:
        arguments.required += [name for name in arguments.features if name != "none"]
    required = frozenset(map(NAMES.__getitem__, arguments.required))
    features = with_needs(required)
    excluded = frozenset(map(NAMES.__getitem__, arguments.excluded))
    excluded |= frozenset(Feature) - features if arguments.features else frozenset()
    if both := (required | features) & excluded:
        parser.error(f"the options switch {', '.join(sorted(both))} both on and off")
    if barred := [each for each in required if not is_possible(each, features)]:
        parser.error(f"the features rule out {', '.join(sorted(barred))}")
    wishes = Wishes(required, excluded, tuple(arguments.faults), arguments.rounds, is_in_lockstep, arguments.control)
    named = [*(fault for each in wishes.rounds for fault in each.faults), *(required & frozenset(Fault))]
    if refused := [each for each in named if isinstance(each, Fault) and not wishes.allows(each)]:
        parser.error(f"{refused[0]} is {'switched off' if refused[0] in excluded else 'a fault of ./test lockstep'}")
    if min(arguments.rounds, arguments.jobs, 1 if arguments.runs is None else arguments.runs) < 1:
        parser.error("--rounds, --runs and --jobs must be at least 1")
    if any(seed < 0 or seed >= 2**63 for seed in arguments.seed):
        parser.error("a seed must be from 0 to 2^63 - 1")
    if arguments.seconds is None and arguments.runs is None:
        arguments.runs = TRIALS[arguments.control].most_runs if arguments.control else len(arguments.seed) or None
        arguments.seconds = None if arguments.runs else 60
    arguments.wishes = wishes
    return arguments


def draws(arguments: argparse.Namespace) -> Iterator[Draw]:
    *first_seeds, last_seed = arguments.seed or [int(os.environ.get("FUZZ_SEED") or random.randrange(10**9))]
    deadline = time.monotonic() + (math.inf if arguments.seconds is None else arguments.seconds)
    for seed in itertools.islice(itertools.chain(first_seeds, itertools.count(last_seed)), arguments.runs):
        yield draw(seed, arguments.wishes)
        if time.monotonic() >= deadline:
            return


def _parser(is_in_lockstep: bool) -> argparse.ArgumentParser:
    kinds = {"Features": tuple(Feature), "Operations": OPERATIONS, "Disruptions": DISRUPTIONS}
    kinds["Second faults"] = SECOND_FAULTS
    names = " ".join(f"{title}: {', '.join(members)}." for title, members in kinds.items())
    program = "./test lockstep" if is_in_lockstep else "./test chaos"
    parser = argparse.ArgumentParser(prog=program, description=__doc__, epilog=names)
    add = parser.add_argument
    add("--seed", type=int, nargs="+", default=[], help="of the first runs; later runs count on from the last")
    add("--runs", type=int, help="how many clusters run (one for each seed)")
    add("--seconds", type=float, help="how long new runs begin, in real time (60 without --seed and --runs)")
    add("--rounds", type=int, default=Wishes.round_count, help="of each run (%(default)s)")
    add("--with", dest="required", nargs="+", default=[], choices=NAMES, metavar="NAME", help="features and faults")
    add("--without", dest="excluded", nargs="+", default=[], choices=NAMES, metavar="NAME", help="features and faults")
    add("--features", nargs="+", choices=[*map(str, Feature), "none"], metavar="NAME", help="exactly these, or none")
    add("--faults", nargs="+", default=[], type=Round.parse, metavar="ROUND", help="exactly these, such as save+kill")
    add("--control", type=Control, choices=list(Control), help="switch this protection off, and expect findings")
    add("--no-shrink", action="store_true", help="do not search for a shorter schedule that fails")
    add("--keep-going", action="store_true", help="begin further runs after a failure")
    add("--keep-files", action="store_true", help="also keep the folders of runs that have not failed")
    add("--meetings", action="store_true", help="print how often each feature has met each fault")
    if is_in_lockstep:
        add("--jobs", type=int, help="how many runs go on side by side, each on a core of its own (1)")
        add("--twice", action="store_true", help="make each run twice, and fail unless both are the same")
    else:
        add("--swarm", action="store_true", help=argparse.SUPPRESS)
    parser.set_defaults(jobs=1, twice=False)
    return parser
