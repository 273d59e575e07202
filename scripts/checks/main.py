"""The program behind ./test. It needs only Python's standard library, because its jobs install the rest."""

import os
import random
import sys
from pathlib import Path

from parts import PARTS, plan_of_parts
from plans import PLANS
from report import failures, summary
from scheduler import Scheduler

LOGS = Path(__file__).resolve().parents[2] / ".cache/test"
#: The first is for the fuzzers, the crash test and the swarm, and the second for the integration tests.
SEEDS = ("FUZZ_SEED", "DIFFERENTIAL_SEED")


def main(words: list[str]) -> int:
    named_plan = PLANS.get(" ".join(words))
    try:
        plan = named_plan or plan_of_parts(words)
    except KeyError as unknown:
        sys.exit(f"unknown part {unknown}. The parts are all, rest, {', '.join(PARTS)}")
    print(f"The logs are in {LOGS}", flush=True)
    seeds = " ".join(f"{name}={os.environ.setdefault(name, str(random.randrange(10**9)))}" for name in SEEDS)
    print(repetition := f"These variables repeat the random choices: {seeds}", flush=True)
    results = Scheduler(plan, LOGS, is_serial=not named_plan).run()
    print(*summary(plan, results), sep="\n")
    if has_failed := bool(failures(plan, results)):
        print(repetition)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
