"""Runs a Python program as the driver of a new world in lockstep, and watches it from outside, in real time."""

import contextlib
import ctypes
import fcntl
import functools
import hashlib
import os
import random
import signal
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from disk import SOURCE as DISK_SOURCE

ROOT = Path(__file__).resolve().parents[2]
SOURCES = sorted((ROOT / "Tests/lockstep").glob("*.[ch]"))
#: The first fields of `World`: the number of switches, and the process and the thread whose turn it is.
PROGRESS = struct.Struct("Qii")
#: No thread computes for so long, even on a very busy machine.
LONGEST_TURN_SECONDS = 60
LONGEST_RUN_SECONDS = 1200
#: The descriptor of the shared memory in each process.
WORLD_DESCRIPTOR = 8

_compiling = threading.Lock()
#: Once it is set, each run ends its processes, and raises KeyboardInterrupt.
is_interrupted = threading.Event()


class Broken(Exception):
    """The driver has crashed, or a thread has kept its turn."""


@functools.cache
def libraries() -> Path:
    """Returns a folder with lockstep.so and disk.so, whose name follows from their sources."""
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in (*SOURCES, DISK_SOURCE))).hexdigest()
    folder = ROOT / ".cache/lockstep" / digest[:16]
    with _compiling:
        if not folder.exists():
            folder.parent.mkdir(parents=True, exist_ok=True)
            draft = Path(tempfile.mkdtemp(dir=folder.parent))
            compiler = ["gcc", "-O2", "-g", "-shared", "-fPIC", "-Wall", "-Werror", "-o"]
            sources = [path for path in SOURCES if path.suffix == ".c"]
            subprocess.run([*compiler, draft / "lockstep.so", "-fvisibility=hidden", *sources], check=True)
            subprocess.run([*compiler, draft / "disk.so", DISK_SOURCE], check=True)
            draft.chmod(0o755)
            with contextlib.suppress(OSError):  # Another process was quicker.
                draft.rename(folder)
    return folder


def supervise(words: Sequence[str], seed: int, folder: Path) -> None:
    """Returns when the program has ended, or raises Broken. Its output goes to `driver.log` in the folder.

    The path of the folder must be absolute, and free of symbolic links.
    """
    (folder / "libraries").symlink_to(libraries())
    environment = {
        "LD_PRELOAD": str(folder / "libraries/lockstep.so"),
        # A build for coverage writes its profile elsewhere.
        "LOCKSTEP_FOLDER": "" if "LLVM_PROFILE_FILE" in os.environ else str(folder),
        "LOCKSTEP_SEED": str(seed),
        "LOCKSTEP_WORLD": str(WORLD_DESCRIPTOR),
        "PYTHONHASHSEED": "0",
        "PYTHONPATH": os.pathsep.join(os.path.abspath(path) for path in sys.path),
        "TZ": "UTC",
    }
    environment |= {
        name: value for name, value in os.environ.items() if name in ("LLVM_PROFILE_FILE", "APUS_TEST_OPTIONS")
    }
    # Without random addresses, each run has the same layout of memory.
    command = ["setarch", "--addr-no-randomize", "env", "--ignore-environment", f"--chdir={folder}"]
    command += [*(f"{name}={value}" for name, value in environment.items()), sys.executable, *words]
    log = folder / "driver.log"
    with open(os.memfd_create("lockstep"), "rb") as world, _free_core() as core:
        # Threads take turns most quickly on one core, and if a thread that wakes does not interrupt its waker.
        command = ["taskset", "--cpu-list", str(core), "chrt", "--batch", "0", *command]
        files = [
            (os.POSIX_SPAWN_DUP2, world.fileno(), WORLD_DESCRIPTOR),
            (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
            (os.POSIX_SPAWN_OPEN, 1, log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644),
            (os.POSIX_SPAWN_DUP2, 1, 2),
        ]
        driver = os.posix_spawnp(command[0], command, os.environ, file_actions=files, setpgroup=0)
        try:
            _watch(driver, world.fileno())
        finally:
            os.killpg(driver, signal.SIGKILL)
            code = os.waitstatus_to_exitcode(os.waitpid(driver, 0)[1])
    if code:
        raise Broken(f"the driver has ended with the code {code}:\n{log.read_text(errors='replace')[-3000:]}")


@contextlib.contextmanager
def _free_core() -> Iterator[int]:
    """Chooses a core that no other run has, if there is one."""
    cores = sorted(os.sched_getaffinity(0))
    for core in cores:
        with open(libraries().with_name(f"core-{core}"), "w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            yield core
            return
    yield random.choice(cores)


def _watch(driver: int, world: int) -> None:
    """Returns when the driver has ended, and leaves it to the caller to reap it."""
    start = changed_at = time.monotonic()
    last = b""
    while not os.waitid(os.P_PID, driver, os.WEXITED | os.WNOHANG | os.WNOWAIT):
        if is_interrupted.wait(0.05):
            raise KeyboardInterrupt
        now, progress = time.monotonic(), os.pread(world, PROGRESS.size, 0)
        if progress != last:
            last, changed_at = progress, now
        if now - start > LONGEST_RUN_SECONDS:
            raise Broken(f"the run has not ended in {LONGEST_RUN_SECONDS} s")
        if now - changed_at > LONGEST_TURN_SECONDS:
            raise Broken(
                f"a thread has kept its turn for {LONGEST_TURN_SECONDS} s. {_stack(*PROGRESS.unpack(last)[1:])}"
            )


def _stack(process: int, thread: int) -> str:
    """Lets the thread print its stack to its standard error, and returns the end of that file."""
    try:
        name = Path(f"/proc/{process}/task/{thread}/comm").read_text().strip()
        errors = Path(f"/proc/{process}/fd/2").resolve(strict=True)
    except OSError:
        return "Its process has died."
    length = errors.stat().st_size
    ctypes.CDLL(None).tgkill(process, thread, signal.SIGUSR2)
    time.sleep(1)
    stack = errors.read_bytes()[length:].decode(errors="replace")
    return f"It is {name}, writes to {errors}, and has this stack:\n{stack}"
