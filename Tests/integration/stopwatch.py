"""Measures the time that a server and its client work or sleep, without the time that they wait for a CPU."""

import contextlib
import os
import time
from typing import Self

from nodes import Node

#: How many times as long as usual the server needs for its work, as under a sanitizer.
SLOWDOWN = float(os.environ.get("APUS_TEST_SLOWDOWN", "1"))


def cpu_waits(folders: list[str]) -> dict[str, float]:
    """Returns the seconds that each thread has spent in the kernel's run queues, by its folder in /proc."""
    waits = {}
    for folder in folders:
        # The thread may have ended.
        with (
            contextlib.suppress(FileNotFoundError, ProcessLookupError),
            open(f"{folder}/schedstat", "rb", buffering=0) as file,
        ):
            waits[folder] = int(file.read().split()[1]) / 1e9
    return waits


class Stopwatch:
    """Measures a `with` block in seconds. Lower limits are for `wall`, and upper limits for `own`.

    `own` is `wall` without the waits of the calling thread and of the server's threads. Those waits may overlap, so a
    busy machine makes `own` too small, and not too large.
    """

    def __init__(self, node: Node) -> None:
        assert node.process
        self._tasks = f"/proc/{node.process.pid}/task"
        self.wall = self.own = self.server_wait = 0.0

    def __repr__(self) -> str:
        return f"<{self.wall} s, of which {self.own} s are no waits for a CPU>"

    def __enter__(self) -> Self:
        self._before = self._waits()
        self._began = time.monotonic()
        return self

    def __exit__(self, *_: object) -> None:
        self.wall = time.monotonic() - self._began
        waits = {folder: wait - self._before.get(folder, 0) for folder, wait in self._waits().items()}
        self.server_wait = sum(wait for folder, wait in waits.items() if folder.startswith(self._tasks))
        self.own = (self.wall - sum(waits.values())) / SLOWDOWN

    def _waits(self) -> dict[str, float]:
        return cpu_waits(["/proc/thread-self", *(f"{self._tasks}/{name}" for name in os.listdir(self._tasks))])
