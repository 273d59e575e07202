"""Runs processes in lockstep, with the faults that only a model of the machine has.

This process must have loaded the library of ../../lockstep, which also schedules its threads and gives it the virtual
clock. So it must wait only by sockets, locks, `time.sleep` and the functions here.
"""

import contextlib
import ctypes
import enum
import gc
import ipaddress
import itertools
import math
import os
import random
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from ctypes import c_bool, c_char_p, c_int, c_int64, c_uint16, c_uint32, c_uint64
from pathlib import Path
from typing import TypeVar

from disk import Disk
from worlds.world import LOG, Links, Process, World

#: These constants are those of the library.
MERGED_LOG_DESCRIPTOR = 9
BOOT_SECONDS = 1000
NEVER = 2**63 - 1
#: The result and the parameters of each function of the library.
SIGNATURES = {
    "add_process": (c_int, c_char_p, c_bool),
    "process_of": (c_int, c_int),
    "remove_process": (None, c_int, c_bool),
    "await_end": (c_bool, c_int, c_int64),
    "stop": (None, c_int, c_bool),
    "signal": (None, c_int, c_int),
    "slow_down": (None, c_int, c_int),
    "set_clock": (None, c_int, c_int64),
    "add_link_fault": (c_int, c_uint32, c_uint32, c_uint16, c_int64),
    "remove_link_fault": (None, c_int),
    "add_disk_fault": (c_int, c_char_p, c_int, c_int64, c_int64),
    "remove_disk_fault": (None, c_int),
    "add_cue": (c_int, c_char_p, c_int),
    "await_cue": (c_char_p, c_int, c_int64),
    "remove_cue": (None, c_int),
    "fingerprint": (c_uint64,),
}
#: The certificates of `apus init` must be valid for each wrong clock.
INIT_CLOCK_SECONDS = -7 * 86400

Value = TypeVar("Value")


class DiskCall(enum.IntFlag):
    OPEN = enum.auto()
    READ = enum.auto()
    WRITE = enum.auto()
    SYNC = enum.auto()
    #: Also the calls that add or remove a name.
    RENAME = enum.auto()


def nanoseconds(seconds: float) -> int:
    return NEVER if seconds == math.inf else round(seconds * 1e9)


def _ignore_addresses() -> None:
    """The order of a set of threads and the times of the garbage collector would depend on this process's memory."""
    threading.Thread.__hash__ = lambda self: hash(self.name)  # type: ignore[method-assign, attr-defined]
    gc.disable()


class VirtualProcess(Process):
    def __init__(self, library: ctypes.CDLL, number: int, real_id: int) -> None:
        self.number = number
        self._library = library
        self._real_id = real_id
        self._code: int | None = None

    def wait(self, seconds: float = 0) -> int | None:
        if self._library.lockstep_await_end(self.number, nanoseconds(seconds)) and self._code is None:
            self._reap()
        return self._code

    def kill(self, resets_connections: bool = False) -> None:
        if self.wait() is None:
            os.kill(self._real_id, signal.SIGKILL)
            self._reap(resets_connections)

    def terminate(self) -> None:
        self._library.lockstep_signal(self.number, signal.SIGTERM)

    def stop(self) -> None:
        self._library.lockstep_stop(self.number, True)

    def resume(self) -> None:
        self._library.lockstep_stop(self.number, False)

    def _reap(self, resets_connections: bool = False) -> None:
        self._code = os.waitstatus_to_exitcode(os.waitpid(self._real_id, 0)[1])
        self._library.lockstep_remove_process(self.number, resets_connections)


class VirtualWorld(World):
    """The faults of a machine name its server. They outlast a restart of that server."""

    def __init__(self, folder: Path, server: Sequence[str]) -> None:
        super().__init__(folder, server)
        _ignore_addresses()
        self._library_path = Path(os.environ["LD_PRELOAD"])
        self._library = ctypes.CDLL(str(self._library_path))
        for name, (result, *parameters) in SIGNATURES.items():
            function = getattr(self._library, f"lockstep_{name}")
            function.restype, function.argtypes = result, parameters
        self._merged_log = os.open(folder / "merged.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        self._temporary_folder = folder / "tmp"
        self._temporary_folder.mkdir()
        self._servers: dict[str, VirtualProcess] = {}
        self._disks: dict[Path, Disk] = {}
        self._clock_offsets = {"init": float(INIT_CLOCK_SECONDS)}
        self._slowness: dict[str, int] = {}

    @property
    def seconds(self) -> float:
        """The virtual time since the start."""
        return time.monotonic() - BOOT_SECONDS

    @property
    def fingerprint(self) -> str:
        """A hash of each switch between threads so far, with its time."""
        return f"{self._library.lockstep_fingerprint():016x}"

    def note(self, text: str) -> None:
        super().note(text)
        os.write(self._merged_log, f"{self.seconds:10.6f} ==== {text}\n".encode(errors="backslashreplace"))

    # Processes

    def start_server(self, name: str, options: Sequence[str], folder: Path) -> Process:
        if folder in self._disks:
            self._disks[folder].begin()
        else:
            self._disks[folder] = Disk(folder, library_folder=self._library_path.parent)
        environment = self._disks[folder].environment
        environment["LD_PRELOAD"] = f"{self._library_path} {environment['LD_PRELOAD']}"
        self._servers[name] = self._start(name, [*self.server, *options], folder / LOG, folder / LOG, environment)
        return self._servers[name]

    def start_tool(self, name: str, words: Sequence[str], output: Path, errors: Path) -> Process:
        return self._start(name, [self.server[0], *words], output, errors, {})

    def _start(
        self, name: str, words: Sequence[str], output: Path, errors: Path, additions: Mapping[str, str]
    ) -> VirtualProcess:
        task = self._library.lockstep_add_process(name.encode(), output == errors)
        environment = {
            "TMPDIR": str(self._temporary_folder),
            "TZ": "UTC",
            "LOCKSTEP_TASK": f"{task:04}",
            "SWIFT_BACKTRACE": "enable=no",
            "APUS_KERNELS": "portable",
        }
        environment |= {each: os.environ[each] for each in os.environ if each.startswith(("LOCKSTEP_", "LD_", "LLVM_"))}
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        files = [(os.POSIX_SPAWN_OPEN, number, path, flags, 0o644) for number, path in ((1, output), (2, errors))]
        log = (os.POSIX_SPAWN_DUP2, self._merged_log, MERGED_LOG_DESCRIPTOR)
        real_id = os.posix_spawn(words[0], list(words), environment | dict(additions), file_actions=[*files, log])
        process = VirtualProcess(self._library, self._library.lockstep_process_of(task), real_id)
        self._apply_machine(name, process)
        return process

    # Machines

    def wrong_clock(self, name: str, offset_seconds: float) -> contextlib.AbstractContextManager[None]:
        return self._setting(self._clock_offsets, name, offset_seconds)

    def slow_processor(self, name: str, factor: int) -> contextlib.AbstractContextManager[None]:
        return self._setting(self._slowness, name, factor)

    def cut_power(self, name: str, folder: Path, chance: random.Random) -> None:
        """Ends a server, which loses its unsent bytes, and some or all of what it has not synced."""
        self._servers[name].kill(resets_connections=True)
        self._disks[folder].lose_power(chance if chance.random() < 0.7 else None)

    @contextlib.contextmanager
    def _setting(self, settings: dict[str, Value], name: str, value: Value) -> Iterator[None]:
        settings[name] = value
        self._apply_machine(name, self._servers[name])
        try:
            yield
        finally:
            del settings[name]
            self._apply_machine(name, self._servers[name])

    def _apply_machine(self, name: str, process: VirtualProcess) -> None:
        self._library.lockstep_set_clock(process.number, nanoseconds(self._clock_offsets.get(name, 0)))
        self._library.lockstep_slow_down(process.number, self._slowness.get(name, 1))

    # The network

    def dropping(self, links: Sequence[Links]) -> contextlib.AbstractContextManager[None]:
        return self.delaying(links, math.inf)

    @contextlib.contextmanager
    def delaying(self, links: Sequence[Links], seconds: float) -> Iterator[None]:
        with contextlib.ExitStack() as faults:
            for sources, targets, port in links:
                for hosts in itertools.product(sources, targets):
                    numbers = (int(ipaddress.IPv4Address(host)) for host in hosts)
                    fault = self._library.lockstep_add_link_fault(*numbers, port, nanoseconds(seconds))
                    faults.callback(self._library.lockstep_remove_link_fault, fault)
            yield

    # Disks

    def slow_disk(self, prefix: str, calls: DiskCall, seconds: float) -> contextlib.AbstractContextManager[None]:
        """Delays these calls for the files whose paths begin with `prefix`. With an infinite time, they hang."""
        return self._disk_fault(prefix, calls, nanoseconds(seconds), -1)

    def full_disk(self, prefix: str, free_bytes: int) -> contextlib.AbstractContextManager[None]:
        return self._disk_fault(prefix, 0, 0, free_bytes)

    @contextlib.contextmanager
    def _disk_fault(self, prefix: str, calls: int, delay: int, free_bytes: int) -> Iterator[None]:
        fault = self._library.lockstep_add_disk_fault(prefix.encode(), calls, delay, free_bytes)
        try:
            yield
        finally:
            self._library.lockstep_remove_disk_fault(fault)

    # Events

    @contextlib.contextmanager
    def watching(self, pattern: str, number: int = 1) -> Iterator[Callable[[float], str | None]]:
        """Watches for the nth event that fits a pattern of the shell; events.c describes the events.

        The result waits for some seconds at most. It returns at the very moment of the event, with the name of its
        process.
        """
        cue = self._library.lockstep_add_cue(pattern.encode(), number)

        def wait(seconds: float) -> str | None:
            name: bytes | None = self._library.lockstep_await_cue(cue, nanoseconds(seconds))
            return name.decode() if name else None

        try:
            yield wait
        finally:
            self._library.lockstep_remove_cue(cue)
