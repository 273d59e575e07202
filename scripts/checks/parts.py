"""The jobs of `./test PART`, which run one after the other. Each calls a function of steps.bash."""

import shlex
from dataclasses import replace
from pathlib import Path

from jobs import Job, Mode

STEPS = ("bash", str(Path(__file__).resolve().with_name("steps.bash")))

#: The package manager locks its folder, even to run tests.
RELEASE_FOLDER = "release folder"
DEBUG_FOLDER = "debug folder"
#: Outside of a network namespace, two jobs could choose the same free port, or connect to each other's servers.
PORTS = "ports"
#: The clients of two swarms in real time would take too much CPU time from each other's clusters.
CHAOS_CLUSTER = "chaos cluster"

PYTEST = r"(passed|failed|error|skipped).* in "


def step(name: str, words: str, closing: str = "", *locks: str, mode: Mode = Mode.SHARED) -> Job:
    pattern = f"{closing}|rror:" if closing else "rror:"
    return Job(name, (*STEPS, *shlex.split(words)), mode, locks=locks, closing=pattern)


def with_arguments(job: Job, *arguments: str) -> Job:
    return replace(job, command=(*job.command, *arguments))


TOOLS = step("tools", "install_tools")
BUILD_DEBUG = step("build-debug", "build_debug --build-tests", "", DEBUG_FOLDER)
BUILD_RELEASE = step("build-release", "build_server", "", RELEASE_FOLDER)
BUILD_ASSERTING = step("build-asserting", "build_with_assertions")
BUILD_SIMULATOR = step("build-simulator", "swift_build -c release --product apus-simulate", "", RELEASE_FOLDER)
BUILD_REFERENCE = step("build-reference", "build_debug --product apus-reference", "", DEBUG_FOLDER)

LINT = step("lint", "lint", "no problems found")
REFERENCES = step("references", "references", "up to date")
UNIT = step("unit", "unit --skip", "Test run with", DEBUG_FOLDER)
UNIT_LIBRARY = step("unit-library", "unit --filter", "Test run with", DEBUG_FOLDER, PORTS)
SCHEDULER = step("scheduler", "run_pytest 600 scripts/checks", PYTEST)
MODEL = step("model", "model", r"\d+ passed, \d+ failed")
SIMULATE = step("simulate", "simulate", "seeds, ")
COMMANDS = step("commands", "fuzz_commands", "calls to ")
BUS = step("bus", "fuzz_bus", "seeds, ")
INTEGRATION = step("integration", "integration", PYTEST, PORTS, mode=Mode.WIDE)
UNTIMED = with_arguments(INTEGRATION, "-m", "not alone")
TIMED = step("integration-alone", "integration -n 0 -m alone", PYTEST, PORTS, mode=Mode.ALONE)
CRASH = step("crash", "crash", "kills: ", PORTS)
FUZZ = step("fuzz", "fuzz", "calls and ", PORTS)
SWARM_CHECKER = step("swarm-checker", "run_pytest 600 Tests/chaos", PYTEST)
LOCKSTEP = step("lockstep", "lockstep", "^lockstep |Repeat it")
#: Several workers and a standby are the likeliest to let real time in.
LOCKSTEP_TWICE = step("lockstep-twice", "lockstep --runs 1 --twice --with standby workers", "^lockstep |Repeat it")
#: Without each of these protections, the checks must find faults. The runs end as soon as they have.
LOCKSTEP_CONTROLS = [
    step(f"lockstep-{control}", f"lockstep --control {control}", "^lockstep ")
    for control in ("quorum", "order", "reservations", "ages", "cache")
]
CHAOS = step("chaos", "chaos", "^chaos ", CHAOS_CLUSTER)
#: These runs in real time have what lockstep lacks: real sockets, threads side by side, direct reads of the tier, and
#: the resident memory.
SWARMS = [
    step(f"swarm-{seed}", f"chaos --seed {seed} --features {features} --faults {rounds}", "^chaos ", CHAOS_CLUSTER)
    for seed, features, rounds in (
        (23, "archive compression scripts expiry tls append-only transactions", "move-slots+kill failover+partition"),
        (63, "tier search eviction databases tracking workers renaming placement", "replace-node+resync save+stop"),
    )
]
CONFORMANCE = step("conformance", "conformance", "tests pass, ", PORTS, mode=Mode.ALONE)
LIBRARIES = step("libraries", "libraries", "tests pass, ")
INSTALL = step("install", "install_packages", PYTEST)
UPGRADES = [
    # This commit has the first file formats, and no autopilot.
    step("upgrade-ca323a81", "upgrade_from ca323a81 Tests/upgrade/test_upgrade.py", PYTEST),
    step("upgrade-6e390002", "upgrade_from 6e390002 Tests/upgrade -k 'test_upgrade.py or with_autopilot'", PYTEST),
    step(
        "upgrade-360c19c0",
        "upgrade_from 360c19c0 Tests/upgrade -k 'not (with_placement or with_archive or with_standby)'",
        PYTEST,
    ),
    step("upgrade-22fd6a3e", "upgrade_from 22fd6a3e Tests/upgrade -k 'not with_standby'", PYTEST),
    step("upgrade-85f0ae46", "upgrade_from 85f0ae46 Tests/upgrade -k 'not with_placement'", PYTEST),
]

COLD_SAMPLE = "test_all_types.py or test_recorded_answers.py or test_transactions.py"
COLD_TESTS = f"{COLD_SAMPLE} or test_gateway_transactions.py or test_member_moves.py or differential.py"
COLD_SUITE = """unit/type/string unit/type/list unit/type/set unit/type/zset unit/type/hash unit/keyspace unit/expire
    unit/multi unit/scan unit/sort unit/dump unit/bitops unit/bitfield unit/geo unit/hyperloglog unit/scripting"""


def cold(kind: str, job: Job, *arguments: str) -> Job:
    """Returns the job for servers on which each value is `packed` or `tiered` after each command."""
    command = (*STEPS, "with_cold_values", kind, *job.command[len(STEPS) :], *arguments)
    return replace(job, name=f"{job.name}-{kind}", command=command)


COLD = [
    *(cold(kind, UNTIMED, "--quick", "-k", COLD_TESTS) for kind in ("packed", "tiered")),
    *(cold(kind, CONFORMANCE, "--jobs", "4", *COLD_SUITE.split()) for kind in ("packed", "tiered")),
    cold("tiered", CRASH, "--kills", "50"),
    cold("tiered", CHAOS, *"--features lists transactions --faults failover+kill move-slots+partition".split()),
]


def sanitized(job: Job, *arguments: str) -> Job:
    """Returns the job for servers under the thread sanitizer."""
    name = f"races-{job.name}"
    return replace(job, name=name, command=(*STEPS, "with_sanitizer", name, *job.command[len(STEPS) :], *arguments))


def in_files(names: str) -> tuple[str, ...]:
    return "-k", " or ".join(f"test_{name}.py" for name in names.split())


SHARED_WORK = "workers pubsub tracking blocking monitor users transactions transaction_messages saving"
#: These tests have work that threads share. The sanitizer makes a server many times slower, so fewer run at once.
RACES = [
    sanitized(FUZZ, "--workers", "4", "--reply-timeout", "120", "--seconds", "60"),
    sanitized(UNTIMED, "--quick", "-n2", *in_files(SHARED_WORK)),
    sanitized(cold("tiered", UNTIMED, "-n2", *in_files("transactions archive"))),
]

ARM64_SUITE = """unit/type/string unit/type/incr unit/type/list unit/type/set unit/type/hash unit/type/stream
    unit/keyspace unit/multi unit/sort unit/dump unit/bitops unit/bitfield unit/geo unit/scripting unit/functions"""
ARM64 = [
    step("conformance-arm64", f"on_arm64 conformance --jobs 2 {ARM64_SUITE}", "tests pass, ", PORTS, mode=Mode.ALONE),
    step("two-processors", "two_processors", PYTEST, PORTS),
]

#: The builds and the tests of each part. Its last test gets the arguments.
PARTS: dict[str, tuple[list[Job], list[Job]]] = {
    "lint": ([BUILD_REFERENCE], [LINT, REFERENCES]),
    "unit": ([BUILD_DEBUG], [UNIT_LIBRARY, UNIT]),
    "scheduler": ([], [SCHEDULER]),
    "model": ([], [MODEL]),
    "simulate": ([BUILD_SIMULATOR], [SIMULATE]),
    "integration": ([BUILD_RELEASE], [INTEGRATION]),
    "crash": ([BUILD_RELEASE], [CRASH]),
    "chaos": ([BUILD_RELEASE], [CHAOS]),
    "lockstep": ([BUILD_ASSERTING], [LOCKSTEP]),
    "fuzz": ([BUILD_RELEASE, BUILD_SIMULATOR], [COMMANDS, BUS, FUZZ]),
    "conformance": ([BUILD_RELEASE], [CONFORMANCE]),
    "libraries": ([BUILD_RELEASE], [LIBRARIES]),
    "install": ([], [INSTALL]),
    "podman": ([], [step("podman", "run_in_podman", PYTEST)]),
    "kubernetes": ([], [step("kubernetes", "kubernetes", PYTEST, PORTS)]),
    "arm64": ([BUILD_RELEASE, step("build-arm64", "build_for_arm64")], ARM64),
    "cold": ([BUILD_RELEASE], COLD),
    "races": ([step("build-races", "build_with_sanitizer")], RACES),
    "package": ([], [step("package", "package", "a key was stored")]),
    "upgrade": ([BUILD_RELEASE], UPGRADES),
    "redis-py": ([BUILD_RELEASE], [step("redis-py", "redis_py", "tests pass ")]),
}
#: After one of these parts, the other words name further parts.
WITHOUT_ARGUMENTS = ("lint", "unit", "scheduler", "cold", "races", "upgrade")


def jobs_of_part(name: str, arguments: list[str]) -> list[Job]:
    builds, tests = PARTS[name]
    tests = [*tests[:-1], with_arguments(tests[-1], *arguments)]
    if name == "lockstep" and not arguments:
        tests = [SWARM_CHECKER, *tests, LOCKSTEP_TWICE, *LOCKSTEP_CONTROLS]
    if name == "integration" and arguments in ([], ["--quick"]):
        tests = [with_arguments(job, *arguments) for job in (UNTIMED, TIMED)]
    if name == "fuzz" and any(word.startswith("--seed") for word in arguments):
        # A seed repeats an episode of fuzz.py, so the calls in one process are left out.
        builds, tests = [BUILD_RELEASE], tests[-1:]
    needed = tuple(job.name for job in (TOOLS, *builds))
    return [replace(job, after=(TOOLS.name,)) for job in builds] + [replace(job, after=needed) for job in tests]


def plan_of_parts(words: list[str]) -> list[Job]:
    """Raises KeyError for an unknown part."""
    names, arguments = (words, []) if words[0] in WITHOUT_ARGUMENTS else (words[:1], words[1:])
    jobs = [job for name in names for job in jobs_of_part(name, arguments)]
    return [with_arguments(TOOLS, *names), *dict.fromkeys(jobs)]
