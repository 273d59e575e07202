"""Sets the priority of a job's processes, and ends those that remain after a run."""

import contextlib
import ctypes
import os
import signal
import time
from collections import defaultdict
from pathlib import Path

from jobs import Mode

PR_SET_CHILD_SUBREAPER = 36
CLEANUP_SECONDS = 5


def set_priority(mode: Mode) -> None:
    """With autogroups, Linux compares priorities only within a session. So a job must not get a session of its own."""
    if mode is Mode.IDLE:
        os.nice(19)
        # Only this policy yields at once to the server's batch threads. Some sandboxes refuse it.
        with contextlib.suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))


def adopt_orphans() -> None:
    """Keeps a server among the descendants of this process after its test has died."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def descendants() -> list[int]:
    """Returns the ids of the living processes below this one."""
    children = defaultdict(list)
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError, ValueError):  # The process may have ended.
            state, parent, *_ = Path("/proc", name, "stat").read_bytes().rpartition(b")")[2].split()
            if state != b"Z":
                children[int(parent)].append(int(name))
    found = children[os.getpid()]
    for process in found:
        found += children[process]
    return found


def end_descendants() -> None:
    """Interrupts them, so that tests remove their folders and namespaces, and then kills the remaining ones."""
    for number in (signal.SIGINT, signal.SIGKILL, signal.SIGKILL):
        for process in descendants():
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(process, number)
        deadline = time.monotonic() + CLEANUP_SECONDS
        while descendants() and time.monotonic() < deadline:
            time.sleep(0.05)
