"""The processes and the network of a run, as far as both kinds of world have them."""

import abc
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple

from histories.history import wall_clock


class Links(NamedTuple):
    """The way from each of some hosts to each of some others."""

    sources: Sequence[str]
    targets: Sequence[str]
    #: If it is not 0, only the connections to this port are meant.
    port: int = 0


class Process(abc.ABC):
    @abc.abstractmethod
    def wait(self, seconds: float = 0) -> int | None:
        """Returns the exit code, which is negative after a kill; None if the process still runs after this time."""

    @abc.abstractmethod
    def kill(self) -> None:
        """Returns when the process has ended."""

    @abc.abstractmethod
    def terminate(self) -> None:
        """Sends SIGTERM."""

    @abc.abstractmethod
    def stop(self) -> None:
        """Returns when all threads stand still."""

    @abc.abstractmethod
    def resume(self) -> None: ...

    def take_peak_bytes(self) -> int:
        """Returns the most resident memory since the last call, without the program's files; 0 if it is unknown."""
        return 0


class World(abc.ABC):
    def __init__(self, folder: Path, server: Sequence[str]) -> None:
        #: It is empty at first, and gets all files of the run.
        self.folder = folder
        #: The words that start a server. The first is the program, which is also the tool.
        self.server = server

    @abc.abstractmethod
    def start_server(self, name: str, options: Sequence[str], folder: Path) -> Process:
        """Starts a server, whose output goes to `LOG` in its folder."""

    @abc.abstractmethod
    def start_tool(self, name: str, words: Sequence[str], output: Path, errors: Path) -> Process: ...

    @abc.abstractmethod
    def dropping(self, links: Sequence[Links]) -> AbstractContextManager[None]:
        """Silently drops the packets on these links."""

    def note(self, text: str) -> None:
        """Adds a line to the schedule, which also shows where a running test is."""
        with (self.folder / "schedule.txt").open("a") as schedule:
            print(wall_clock(time.monotonic()), text, file=schedule)


LOG = "output.log"
