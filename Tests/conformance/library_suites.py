"""Runs the tests of libraries that use modules or scripts, against one server and against the gateway of three shards.

Every test must pass or skip itself, unless library_differences.txt gives a reason. The suites are not a part
of this project. The first run installs the libraries, and downloads their source packages. Some packages have no
tests for pytest, or lack their fixtures, so the folder `libraries` has those.

The suites have fixed ports, and some tests connect to wrong addresses on purpose. So each server runs with its tests in
a network namespace that has only the loopback interface.
"""

import argparse
import contextlib
import itertools
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from xml.etree import ElementTree

from gateways import Entry, running_cluster
from nodes import ROOT, Node

DIFFERENCES = Path(__file__).with_name("library_differences.txt")
OWN_TESTS = Path(__file__).resolve().with_name("libraries")
REQUIREMENTS = OWN_TESTS / "requirements.txt"
FOLDER = ROOT / ".cache/libraries"
VENV = FOLDER / "venv"
PYTHON = VENV / "bin/python"
MODES = ["standalone", "gateway", "single-shard"]
#: Only these suites run in the mode "single-shard". The tests of rq choose this database themselves.
JOB_QUEUES = ("rq", "dramatiq", "bullmq", "saq")
QUEUE_DATABASE = 4
#: The ordinary ports of the shards. redisvl's tests name the first two.
CLUSTER_PORTS = [7000, 7001, 7002]


@dataclass(frozen=True)
class Server:
    port: int
    options: tuple[str, ...] = ()

    @property
    def url(self) -> str:
        return f"redis://localhost:{self.port}"


#: redis-om's tests name this port. The libraries use FT.HYBRID and expiring hash fields only if the server reports a
#: version that has them.
FOR_MODULES = Server(6380, ("--compatible-version", "8.8"))
#: The libraries with scripts run with all their defaults.
FOR_SCRIPTS = Server(6379)


@dataclass(frozen=True)
class Suite:
    #: The package that has the tests, or None if they are in `OWN_TESTS` or are installed with the library.
    package: str | None
    #: The arguments of pytest for a full run, and for a quick one. Quick tests do not sleep or depend on timing.
    full: list[str]
    quick: list[str]
    #: Further arguments, for all runs and for those on a cluster.
    options: tuple[str, ...] = ()
    cluster_options: tuple[str, ...] = ()
    server: Server = FOR_MODULES


def any_of(*words: str) -> list[str]:
    """Selects the tests whose names have one of the words."""
    return ["-k", " or ".join(words)]


def redisvl_files(*names: str) -> list[str]:
    return [f"tests/integration/test_{name}" for name in names]


#: These need an outside service, a model that ranks texts, or an MCP server.
REDISVL_LEFT_OUT = redisvl_files(
    "cross_encoder_reranker.py",
    "langcache_semantic_cache_integration.py",
    "mcp",
    "ollama_vectorizer_integration.py",
    "rerankers.py",
    "vectorizers.py",
)
REDIS_PY_OPTIONS = ("--redis-url", FOR_MODULES.url, "--redis-mod-url", FOR_MODULES.url, "-m", "not onlycluster")
TYPE_TESTS = [f"tests/{folder}test_{name}.py" for folder in ("", "test_asyncio/") for name in ("bloom", "timeseries")]
WALRUS_TESTS = ["--pyargs", "walrus.tests.__init__"]
SAQ_TESTS = ["tests/test_queue.py::TestRedisQueue", "tests/test_job.py::TestJobRedisQueue"]
RQ_TESTS = [f"tests/test_{name}.py" for name in ("queue", "rate_limit", "scripts", "registry", "retry", "dependencies")]
SUITES = {
    "redis-py": Suite(
        "redis",
        full=["tests/test_search.py", "tests/test_asyncio/test_search.py"],
        quick=[
            f"tests/test_search.py::Test{name}"
            for name in ("SearchLanguages", "Aggregations", "SearchWithJsonIndex", "DifferentFieldTypesSearch")
        ],
        options=REDIS_PY_OPTIONS,
    ),
    "redis-py-types": Suite("redis", full=TYPE_TESTS, quick=TYPE_TESTS[:1], options=REDIS_PY_OPTIONS),
    "redis-py-resp2": Suite(
        "redis", full=TYPE_TESTS, quick=TYPE_TESTS[:1], options=(*REDIS_PY_OPTIONS, "--protocol=2")
    ),
    "redisvl": Suite(
        "redisvl",
        full=["tests/integration", *(f"--ignore={path}" for path in REDISVL_LEFT_OUT)],
        quick=redisvl_files("query.py", "aggregation.py", "hybrid.py", "flow.py"),
        cluster_options=("--run-cluster-tests",),
    ),
    "redis-om": Suite(
        "redis-om",
        full=["tests"],
        quick=[f"tests/test_{name}.py" for name in ("hash_model", "knn_expression")],
    ),
    "langgraph": Suite(
        None, full=["test_langgraph.py"], quick=["test_langgraph.py", "-k", "not test_put and not test_get_tuple"]
    ),
    "langchain": Suite(None, full=["test_langchain.py"], quick=["test_langchain.py"]),
    "rq": Suite("rq", full=RQ_TESTS, quick=RQ_TESTS[:3], server=FOR_SCRIPTS),
    "dramatiq": Suite(
        "dramatiq",
        full=["tests/test_redis.py"],
        quick=["tests/test_redis.py", *any_of("be_sent", "be_dead_lettered", "missing_actors", "flush_queues")],
        # Its own options need a plugin for coverage. One test runs 16,000 failing jobs, and logs each.
        options=("--override-ini=addopts=", "--log-disable=dramatiq.worker.WorkerThread", "--timeout=600"),
        server=FOR_SCRIPTS,
    ),
    "bullmq": Suite(None, full=["test_bullmq.py"], quick=["test_bullmq.py"], server=FOR_SCRIPTS),
    "saq": Suite(
        "saq",
        full=[*SAQ_TESTS, "-k", "not pandas"],
        quick=[*SAQ_TESTS, *any_of("test_enqueue", "test_schedule", "test_sweep", "test_abort")],
        server=FOR_SCRIPTS,
    ),
    "cacheops": Suite("django-cacheops", full=["tests"], quick=["tests/tests.py"], server=FOR_SCRIPTS),
    "channels": Suite(
        "channels-redis",
        full=["tests/test_core.py", "tests/test_pubsub.py"],
        quick=["tests/test_core.py", *any_of("send_receive", "test_send_", "channel_full", "repeated_group_send")],
        server=FOR_SCRIPTS,
    ),
    "walrus": Suite(
        None,
        full=WALRUS_TESTS,
        quick=[*WALRUS_TESTS, *any_of("TestModels", "TestArray", "TestGraph", "TestSearchIndex", "TestAutocomplete")],
        server=FOR_SCRIPTS,
    ),
}
#: Overrides the fixture with which redisvl starts a cluster in Docker.
REDISVL_CONFTEST = "import pytest\n\n@pytest.fixture(scope='session')\ndef redis_cluster_container(): pass\n"


def pinned(package: str) -> str:
    return next(line for line in REQUIREMENTS.read_text().splitlines() if line.startswith(f"{package}=="))


def source_archive(package: str) -> Path:
    return FOLDER / f"{pinned(package).replace('-', '_').replace('==', '-')}.tar.gz"


def install() -> None:
    """The environment keeps a copy of the requirements, which shows when it must be made again."""
    installed = VENV / "requirements.txt"
    pip = [sys.executable, "-m", "pip", "--python", str(PYTHON), "--quiet", "--disable-pip-version-check"]
    if not installed.exists() or installed.read_text() != REQUIREMENTS.read_text():
        print("installing the libraries", flush=True)
        subprocess.run([sys.executable, "-m", "venv", "--clear", "--without-pip", VENV], check=True)
        subprocess.run([*pip, "install", "--no-deps", "--no-compile", "--requirement", REQUIREMENTS], check=True)
        shutil.copy(REQUIREMENTS, installed)
    packages = sorted({suite.package for suite in SUITES.values() if suite.package})
    if not all(source_archive(package).exists() for package in packages):
        # pip reads their metadata with the installed hatchling and setuptools, instead of installing them for each.
        options = ["--no-deps", "--no-binary", ":all:", "--no-build-isolation", "--dest", str(FOLDER)]
        subprocess.run([*pip, "download", *options, *map(pinned, packages)], check=True)


def unpack(suite: Suite, folder: Path) -> Path:
    """Returns a new folder with the tests, which write files. It lacks the library, so they use the installed one."""
    if not suite.package:
        shutil.copytree(OWN_TESTS, folder, ignore=shutil.ignore_patterns("__pycache__"))
        return folder
    wanted = {"tests", "tests_sync", "schemas", "pyproject.toml", "pytest.ini"}
    with tarfile.open(source_archive(suite.package)) as archive:
        archive.extractall(folder, [member for member in archive if wanted & set(member.name.split("/")[1:2])])
    (source,) = folder.iterdir()
    if suite.package == "redis-om":
        # The package has only the synchronous tests, which import from `tests`.
        (source / "tests_sync").rename(source / "tests")
    if suite.package == "redisvl":
        (source / "tests/integration/conftest.py").write_text(REDISVL_CONFTEST)
    if (fixtures := OWN_TESTS / f"{suite.package}_fixtures").exists():
        shutil.copytree(fixtures, source / "tests", dirs_exist_ok=True)
        (source / "tests/__init__.py").touch()
    return source


@contextlib.contextmanager
def serving(server: Server, mode: str, folder: Path) -> Iterator[None]:
    if mode != "standalone":
        options = [*server.options, *(["--single-shard-databases", "1-15"] if mode == "single-shard" else [])]
        ports = [*range(server.port, server.port + 3), *CLUSTER_PORTS]
        if mode == "single-shard":
            ports[:2] = ports[1], ports[0]  # The first shard has the database, so the tests enter at another.
        with running_cluster(folder, *options, ports=ports):
            yield
        return
    node = Node("apus", folder, *server.options, "--enable-debug-command", "yes", port=server.port)
    try:
        node.start()
        yield
    finally:
        if node.crash():
            print(f"{node} has crashed: {node.crash()}")
        node.kill()


def report_of(name: str, mode: str) -> Path:
    return FOLDER / f"{name}-{mode}.xml"


def run_suite(name: str, mode: str, is_quick: bool, folder: Path) -> None:
    suite, report = SUITES[name], report_of(name, mode)
    command = [str(PYTHON), "-m", "pytest", "--timeout=120", *(suite.quick if is_quick else suite.full), *suite.options]
    command += ["-p", "stand_ins", "-p", "no:cacheprovider", "-p", "no:langsmith_plugin", "--asyncio-mode=auto"]
    command += ["--tb=short", f"--junit-xml={report}", f"--basetemp={folder / 'temporary'}"]
    # The rest of the environment may have keys of outside services, or other addresses of Redis.
    environment = {"PATH": f"{VENV / 'bin'}:{os.defpath}", "HOME": str(folder), "PYTHONPATH": str(OWN_TESTS)}
    url = suite.server.url + (f"/{QUEUE_DATABASE}" if mode == "single-shard" else "")
    environment |= {"REDIS_URL": url, "REDIS_OM_URL": f"{url}?decode_responses=True", "PYTHONHASHSEED": "0"}
    if mode == "gateway":
        command += suite.cluster_options
        environment["REDIS_CLUSTER_URL"] = f"redis://localhost:{CLUSTER_PORTS[0]}"
    source = unpack(suite, folder / name)
    assert Entry(suite.server.port).call("FLUSHALL") == "OK"
    with report.with_suffix(".log").open("w") as log:
        run = subprocess.run(command, cwd=source, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    if run.returncode not in (0, 1):
        # pytest has not run all tests, so its report does not count.
        report.unlink(missing_ok=True)


def run_in_namespace(mode: str, names: list[str], is_quick: bool) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for server, group in itertools.groupby(names, lambda name: SUITES[name].server):
        with tempfile.TemporaryDirectory() as folder, serving(server, mode, Path(folder) / "server"):
            for name in group:
                run_suite(name, mode, is_quick, Path(folder))
            assert Entry(server.port).call("PING") == "PONG"


def known_differences(mode: str) -> list[str]:
    lines = [line for line in DIFFERENCES.read_text().splitlines() if line and not line.startswith("#")]
    return [line.removeprefix(f"{mode}: ") for line in lines]


def outcomes(name: str, mode: str) -> dict[str, str]:
    """Returns "pass", "skip", "known" or "fail" for each test. A test with a failing teardown is reported twice."""
    if not report_of(name, mode).exists():
        return {f"{name} has not run to its end": "fail"}
    known = known_differences(mode)
    result: dict[str, str] = {}
    for case in ElementTree.parse(report_of(name, mode)).iter("testcase"):
        test = f"{name}.{case.attrib['classname'].removeprefix('tests.').removeprefix('integration.')}"
        test += f".{case.attrib['name']}"
        tags = {child.tag for child in case}
        if tags & {"failure", "error"}:
            is_known = any(test == line or fnmatchcase(test.partition("[")[0], line) for line in known)
            result[test] = "known" if is_known else "fail"
        else:
            result.setdefault(test, "skip" if "skipped" in tags else "pass")
    if "pass" not in result.values():
        result[f"{name} has no passing test"] = "fail"
    return result


def summary(counts: Counter[str]) -> str:
    return (
        f"{counts['pass']} tests pass, {counts['skip']} skip themselves, {counts['known']} fail for a known reason,"
        f" and {counts['fail']} fail without one"
    )


def main() -> int:
    parser = argparse.ArgumentParser(prog="./test libraries", description=__doc__.splitlines()[0])
    parser.add_argument("suites", nargs="*", default=list(SUITES), help=f"{', '.join(SUITES)}; all if none")
    parser.add_argument("--quick", action="store_true", help="run a selection that does not depend on timing")
    parser.add_argument("--mode", choices=MODES, help="run only against this kind of server")
    parser.add_argument("--in-namespace", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := set(arguments.suites) - set(SUITES):
        parser.error(f"unknown suite: {', '.join(sorted(unknown))}")
    if arguments.in_namespace:
        run_in_namespace(arguments.mode, arguments.suites, arguments.quick)
        return 0

    install()
    modes = [arguments.mode] if arguments.mode else MODES
    runs = [(name, mode) for name in arguments.suites for mode in modes if mode != "single-shard" or name in JOB_QUEUES]
    if arguments.quick and not arguments.mode:
        # Other parts of ./test cover scripts on one server.
        runs = [(name, mode) for name, mode in runs if mode != "standalone" or SUITES[name].server != FOR_SCRIPTS]
    names: dict[str, list[str]] = {}
    for name, mode in runs:
        report_of(name, mode).unlink(missing_ok=True)
        names.setdefault(mode, []).append(name)
    command = ["unshare", "--net", *(["--map-root-user"] if os.getuid() else []), sys.executable, __file__]
    command += ["--in-namespace", *(["--quick"] if arguments.quick else [])]
    processes = {mode: subprocess.Popen([*command, *names[mode], "--mode", mode]) for mode in names}

    total: Counter[str] = Counter()
    for mode, process in processes.items():
        if process.wait():
            print(f"fails: the run on {mode} has ended with the code {process.returncode}")
            total["fail"] += 1
    for name, mode in runs:
        results = outcomes(name, mode)
        for test in sorted(test for test, outcome in results.items() if outcome == "fail"):
            print(f"fails on {mode}: {test}")
        print(f"{name}, {mode}: {summary(Counter(results.values()))}")
        total.update(results.values())
    print(f"{summary(total)}. The logs are in {FOLDER.relative_to(ROOT)}")
    return 1 if total["fail"] else 0


if __name__ == "__main__":
    sys.exit(main())
