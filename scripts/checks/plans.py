"""The jobs of `./test`, `./test rest` and `./test all`, which run side by side.

The number of each job is its budget in seconds, for a clean clone on two cores.
"""

import os
from dataclasses import replace

import parts
from jobs import Job, Mode
from parts import STEPS, step, with_arguments


def planned(job: Job, budget_seconds: int, after: tuple[str, ...], words: str = "", mode: Mode | None = None) -> Job:
    job = with_arguments(job, *words.split())
    return replace(job, budget_seconds=budget_seconds, after=after, mode=mode or job.mode)


def debug(job: Job) -> Job:
    """Returns the job for the debug server and simulator. They are slower, but check all assertions."""
    return replace(job, name=f"{job.name}-debug", command=(*STEPS, "with_debug_build", *job.command[len(STEPS) :]))


def release(job: Job) -> Job:
    """Returns a job of lockstep for the release server. The build with assertions would take a fifth of the hour."""
    return replace(job, command=(*STEPS, "with_release_build", *job.command[len(STEPS) :]))


HEADERS = ("build-tools",)
TOOLS = ("tools",)
DEBUG = ("tools", "build-debug")
RELEASE = ("tools", "suites", "build-release")
SIMULATOR = ("build-simulator",)

QUICK_PARTS = "lint model integration crash lockstep fuzz conformance"
SUITE_JOBS = f"--jobs {min(2 * len(os.sched_getaffinity(0)), 8)}"
#: With the promise `everysec`, the crash test measures the age of lost writes.
UNTIMED_PROMISES = "--promises always no dump"
#: Each test runs with one of its numbers of workers. All cases would take half of the hour that the whole plan has.
IN_TURNS = replace(parts.UNTIMED, command=(*STEPS, "integration_in_turns", "-m", "not alone"))
#: With random features, a run on the debug server can take eight minutes.
WITH_ASSERTIONS = "--features standby transactions --faults failover+kill switch+at-tool"
GATEWAY_SUITE = replace(with_arguments(parts.CONFORMANCE, "--gateway"), name="conformance-gateway")

BUILD_TOOLS = planned(step("build-tools", "install_build_tools"), 60, ())

#: The tests that `./test` and `./test all` share.
BASICS = [
    planned(parts.LINT, 60, TOOLS, mode=Mode.IDLE),
    planned(parts.SCHEDULER, 30, TOOLS),
    planned(parts.UNIT, 360, DEBUG, mode=Mode.IDLE),
    planned(parts.UNIT_LIBRARY, 60, DEBUG),
    planned(parts.REFERENCES, 10, DEBUG, mode=Mode.IDLE),
    planned(debug(parts.SIMULATE), 40, DEBUG, "--seeds 2 --minutes 1", Mode.IDLE),
    planned(debug(parts.COMMANDS), 40, DEBUG, "60000 --per-node 5000"),
    planned(debug(parts.BUS), 40, DEBUG, "2000"),
]

QUICK = [
    BUILD_TOOLS,
    planned(parts.BUILD_DEBUG, 540, HEADERS),
    planned(parts.TOOLS, 300, HEADERS, QUICK_PARTS),
    planned(step("suites", "download_suites conformance"), 60, TOOLS),
    planned(parts.MODEL, 30, TOOLS, "--only copies", Mode.IDLE),
    planned(parts.SWARM_CHECKER, 30, TOOLS),
    planned(debug(parts.INTEGRATION), 180, DEBUG, "--quick --share sample"),
    *BASICS,
    planned(debug(parts.LOCKSTEP), 60, DEBUG, "--runs 1 --features transactions --faults failover+kill"),
    planned(debug(parts.CRASH), 40, DEBUG, f"--kills 5 {UNTIMED_PROMISES}"),
    planned(debug(parts.FUZZ), 40, DEBUG, "--seconds 5 --kind standalone"),
    planned(debug(parts.CONFORMANCE), 40, DEBUG, f"{SUITE_JOBS} unit/type/incr unit/keyspace unit/acl-v2 unit/pubsub"),
]

# The release build has priority, because the longest jobs wait for it.
LONG_RUNS = [
    BUILD_TOOLS,
    planned(parts.BUILD_RELEASE, 780, HEADERS),
    planned(parts.TOOLS, 360, HEADERS, f"{QUICK_PARTS} chaos libraries install"),
    planned(step("suites", "download_suites conformance libraries install"), 300, TOOLS),
    planned(parts.SWARM_CHECKER, 30, TOOLS),
    planned(replace(parts.MODEL, command=(*STEPS, "model_in_turns")), 60, TOOLS, mode=Mode.IDLE),
    planned(parts.BUILD_SIMULATOR, 180, HEADERS, mode=Mode.IDLE),
    planned(IN_TURNS, 1320, RELEASE, "--quick"),
    planned(parts.cold("tiered", parts.UNTIMED, "--quick", "-k", parts.COLD_SAMPLE), 60, RELEASE),
    *(planned(job, 60, RELEASE) for job in parts.SWARMS),
    planned(release(parts.LOCKSTEP), 300, RELEASE, "--runs 4 --seconds 300 --no-shrink"),
    planned(release(parts.LOCKSTEP_TWICE), 120, RELEASE, "--no-shrink"),
    *(planned(release(job), 40, RELEASE) for job in parts.LOCKSTEP_CONTROLS),
    planned(parts.CRASH, 90, RELEASE, f"--kills 30 {UNTIMED_PROMISES}"),
    planned(parts.FUZZ, 80, RELEASE, "--seconds 45"),
    planned(parts.LIBRARIES, 180, RELEASE, "--quick"),
    planned(step("install", "install_built_packages", parts.PYTEST), 360, RELEASE),
    planned(parts.COMMANDS, 90, SIMULATOR),
    planned(parts.BUS, 90, SIMULATOR),
    planned(replace(parts.CRASH, name="crash-everysec"), 30, RELEASE, "--kills 10 --promises everysec", Mode.ALONE),
    planned(parts.TIMED, 60, RELEASE, "--quick"),
    planned(parts.CONFORMANCE, 120, RELEASE, f"--quick {SUITE_JOBS}"),
    planned(parts.cold("packed", parts.CONFORMANCE), 30, RELEASE, f"{SUITE_JOBS} unit/keyspace unit/type/hash"),
    planned(GATEWAY_SUITE, 40, RELEASE, f"{SUITE_JOBS} unit/keyspace unit/multi unit/pubsub"),
]

SIMULATE = planned(step("simulate", "simulate_in_turns", "seeds, "), 150, SIMULATOR, mode=Mode.IDLE)

REST = [*LONG_RUNS, SIMULATE]

ALL = [
    *LONG_RUNS,
    planned(parts.BUILD_DEBUG, 780, HEADERS, mode=Mode.IDLE),
    *BASICS,
    planned(debug(parts.LOCKSTEP), 300, DEBUG, f"--runs 1 {WITH_ASSERTIONS} --no-shrink"),
    # Other jobs wait for the debug build, so it gets the idle time first.
    replace(SIMULATE, after=SIMULATOR + DEBUG),
]

PLANS = {"": QUICK, "rest": REST, "all": ALL}
