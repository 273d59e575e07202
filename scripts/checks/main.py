"""The program behind ./test. It needs only Python's standard library, because its jobs install the rest."""

import sys
from pathlib import Path

from parts import PARTS, plan_of_parts
from plans import PLANS
from report import failures, summary
from scheduler import Scheduler

LOGS = Path(__file__).resolve().parents[2] / ".cache/test"


def main(words: list[str]) -> int:
    named_plan = PLANS.get(" ".join(words))
    try:
        plan = named_plan or plan_of_parts(words)
    except KeyError as unknown:
        sys.exit(f"unknown part {unknown}. The parts are all, rest, {', '.join(PARTS)}")
    print(f"The logs are in {LOGS}", flush=True)
    results = Scheduler(plan, LOGS, is_serial=not named_plan).run()
    print(*summary(plan, results), sep="\n")
    return 1 if failures(plan, results) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
