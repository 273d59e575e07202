"""The program behind `./test lockstep`: the swarm in virtual time. Each run has a driver, which is a new process."""

import contextlib
import fcntl
import hashlib
import os
import pickle
import platform
import shlex
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from supervisor import ROOT, Broken, is_interrupted, supervise
from swarm.draw import Draw
from swarm.findings import Check, Finding
from swarm.main import Campaign
from swarm.options import parse_arguments
from swarm.run import Result

SERVER = shlex.split(os.environ.get("APUS_SERVER", "")) or [str(ROOT / ".build/asserting/release/apus"), "server"]
DRIVER = Path(__file__).with_name("driver.py")
#: Files in memory are quick, and a folder there lists them in the same order on each machine.
MEMORY = Path("/dev/shm")
LEAST_FREE_BYTES = 2 << 30


@contextlib.contextmanager
def folder_of(draw: Draw) -> Iterator[Path]:
    """The nodes store and send their paths, so all runs of a draw use the same folder, one after the other.

    Its name leaves out the rounds, because a run that ends early is repeated without those that have not begun.
    """
    arguments = replace(draw, rounds=()).arguments
    name = f"apus-lockstep-{draw.seed}-{hashlib.sha256(arguments.encode()).hexdigest()[:8]}"
    has_room = MEMORY.is_dir() and shutil.disk_usage(MEMORY).total >= LEAST_FREE_BYTES
    folder = (MEMORY if has_room else Path(tempfile.gettempdir())).resolve() / name
    while True:
        folder.mkdir(exist_ok=True)
        with contextlib.ExitStack() as cleanup, contextlib.suppress(FileNotFoundError):
            cleanup.callback(os.close, lock := os.open(folder, os.O_RDONLY))
            fcntl.flock(lock, fcntl.LOCK_EX)
            # The former holder of the lock removes the folder.
            if os.path.samestat(os.fstat(lock), folder.stat()):
                held = cleanup.pop_all()
                break
    with held:
        shutil.rmtree(folder / "run", ignore_errors=True)
        (folder / "run").mkdir()
        try:
            yield folder / "run"
        finally:
            shutil.rmtree(folder)


def run_in_lockstep(draw: Draw, kept: Path | None) -> Result:
    with folder_of(draw) as folder:
        (program := folder / "apus").symlink_to(Path(shutil.which(SERVER[0]) or SERVER[0]).resolve(strict=True))
        server = shlex.join([str(program), *SERVER[1:]])
        try:
            supervise([str(DRIVER), str(folder), server, *draw.arguments.split()], draw.seed, folder)
            result: Result = pickle.loads((folder / "result").read_bytes())
            log = hashlib.sha256((folder / "merged.log").read_bytes()).hexdigest()
            result = replace(result, fingerprint=result.fingerprint[:8] + log[:8])
        except Broken as reason:
            result = Result(draw, [Finding(Check.REPETITION, str(reason))])
        if kept:
            bulk = shutil.ignore_patterns("*-disk", "tier", *([] if result.findings else ["store", "appendonlydir"]))
            shutil.copytree(folder, kept, symlinks=True, ignore=bulk, dirs_exist_ok=True)
        return result


def main() -> int:
    arguments = parse_arguments(sys.argv[1:])
    if platform.machine() != "x86_64":
        print("lockstep skipped: only x86-64 can trap the processor's tick counter")
        return 0
    if not shutil.which(SERVER[0]):
        sys.exit(f"lockstep failed: {SERVER[0]} is no program. ./test lockstep builds it, unless APUS_SERVER is set")
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: is_interrupted.set())
    try:
        return Campaign("lockstep", arguments, run_in_lockstep).carry_out()
    except KeyboardInterrupt:
        return 128 + signal.SIGINT


if __name__ == "__main__":
    sys.exit(main())
