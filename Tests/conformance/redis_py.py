"""Runs redis-py's own tests for a single server against the gateway of three shards, and against stand-alone Redis.

A test that passes with Redis must pass with the gateway, unless redis_py_differences.txt gives a reason. The tests are
not a part of this project. The first run downloads them with the source package of the installed redis-py.

Some of them connect to localhost:6379 whatever their options say. So each run has a network namespace of its own, in
which the server under test has that port.
"""

import argparse
import contextlib
import os
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree

from gateways import running_cluster
from nodes import ROOT, Node

DIFFERENCES = Path(__file__).with_name("redis_py_differences.txt")
FOLDER = ROOT / ".cache/redis-py"
SOURCE = FOLDER / f"redis-{version('redis')}"
PORT = 6379
#: The files for a single server. The others need mocks, modules, clusters, Sentinel, TLS or Azure.
FILES = ["commands", "connection", "connection_pool", "encoding", "function", "hash", "lock", "monitor"]
FILES += [
    "cache",
    "command_parser",
    "himport_integration",
    "multiprocessing",
    "pipeline",
    "pubsub",
    "retry",
    "scripting",
]
MARKERS = "not onlycluster and not redismod and not ssl and not cp_integration and not replica"


def fetch_suite() -> None:
    if (SOURCE / "tests").exists():
        return
    download = ["download", "--quiet", "--no-deps", "--no-binary", "redis", "--dest", str(FOLDER)]
    subprocess.run([sys.executable, "-m", "pip", *download, f"redis=={version('redis')}"], check=True)
    with tarfile.open(f"{SOURCE}.tar.gz") as archive:
        archive.extractall(FOLDER)


@contextlib.contextmanager
def serving(server: str, folder: Path) -> Iterator[None]:
    if server == "gateway":
        with running_cluster(folder, "--compatible-version", "8.8", ports=range(PORT, PORT + 6)):
            yield
        return
    node = Node("redis8", folder, "--enable-debug-command", "yes", port=PORT)
    try:
        node.start()
        yield
    finally:
        node.kill()


def run_in_namespace(server: str, files: list[str]) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    url = f"redis://localhost:{PORT}/0"
    command = [sys.executable, "-m", "pytest", *(f"tests/test_{name}.py" for name in files), "-m", MARKERS]
    command += ["--redis-url", url, "--redis-mod-url", url, "-p", "no:cacheprovider", "--tb=short", "--timeout=30"]
    command += [f"--junit-xml={FOLDER / server}.xml"]
    with tempfile.TemporaryDirectory() as folder, serving(server, Path(folder)):
        with open(FOLDER / f"{server}.log", "w") as log:
            subprocess.run(command, cwd=SOURCE, stdin=subprocess.DEVNULL, stdout=log, stderr=log, timeout=720)


def passing_tests(server: str, files: list[str]) -> set[str]:
    report = FOLDER / f"{server}.xml"
    report.unlink(missing_ok=True)
    unshare = ["unshare", "--net", *(["--map-root-user"] if os.getuid() else [])]
    subprocess.run([*unshare, sys.executable, __file__, "--in-namespace", server, *files], check=True)
    outcomes = [
        (f"{case.attrib['classname'].removeprefix('tests.')}.{case.attrib['name']}", {child.tag for child in case})
        for case in ElementTree.parse(report).iter("testcase")
    ]
    failed = {name for name, tags in outcomes if tags & {"failure", "error", "skipped"}}
    return {name for name, _ in outcomes} - failed


def known_differences() -> set[str]:
    return {line for line in DIFFERENCES.read_text().splitlines() if line and not line.startswith("#")}


def main() -> int:
    parser = argparse.ArgumentParser(prog="./test redis-py", description=__doc__.splitlines()[0])
    parser.add_argument("files", nargs="*", default=FILES, help="files of the suite, such as pipeline; all if none")
    parser.add_argument("--in-namespace", choices=["gateway", "redis"], help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.in_namespace:
        run_in_namespace(arguments.in_namespace, arguments.files)
        return 0

    fetch_suite()
    reference, passing = (passing_tests(server, arguments.files) for server in ("redis", "gateway"))
    known = known_differences()
    # A line without parameters stands for all cases of its test.
    unexpected = sorted(name for name in reference - passing if not {name, name.partition("[")[0]} & known)
    for name in unexpected:
        print(f"passes only with Redis: {name}")
    print(
        f"{len(reference & passing)} of {len(reference)} tests pass that pass with Redis, and {len(unexpected)} fail"
        f" without a known reason. The logs are in {FOLDER.relative_to(ROOT)}"
    )
    return 1 if unexpected or not reference else 0


if __name__ == "__main__":
    sys.exit(main())
