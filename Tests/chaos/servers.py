"""Starts, stops and kills one node, which has its own loopback address and folder."""

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Protocol

from settings import GATEWAY_PORT, PORT, host_of
from wire import Closed, Error, Wire
from worlds.world import LOG, Process, World

REPLY_SECONDS = 20


class Unsettled(Exception):
    """The cluster is not in the expected state, but may still reach it."""


class Violation(Exception):
    """The cluster has done something that it must never do, or has not recovered in time."""


class Exited(Exception):
    """A server has ended, and the test did not kill it."""


class Setup(Protocol):
    """The configuration that the nodes of a cluster share."""

    world: World
    folder: Path

    def is_strict(self, number: int) -> bool: ...

    def node_options(self, node: "Server") -> list[str]: ...

    def connect(self, host: str, port: int, user: str, timeout_seconds: float) -> Wire: ...


class Server:
    def __init__(self, setup: Setup, group: int, number: int) -> None:
        #: The letter is "a" for the nodes of the source, "b" for their clones, and "c" or "d" for a standby.
        self.name = f"{chr(ord('a') + group)}{number}"
        self.host = host_of(group, number)
        self.identifier = ""
        #: Whether its gateway has `gateway-consistency strict`.
        self.is_strict = setup.is_strict(number)
        self.folder = setup.folder / self.name
        self.folder.mkdir()
        self._setup = setup
        self._process: Process | None = None
        self._is_stopped = False
        self._may_end = False
        self._peak_bytes = 0
        self._idle_connections: list[Wire] = []

    def __repr__(self) -> str:
        return self.name

    def __hash__(self) -> int:
        """Gives sets the same order in each run."""
        return hash(self.name)

    @property
    def is_running(self) -> bool:
        """Whether the server was started, and was neither killed nor stopped since."""
        return self._process is not None and not self._is_stopped

    @property
    def is_alive(self) -> bool:
        return self._process is not None and self._process.wait() is None

    @property
    def log(self) -> str:
        return (self.folder / LOG).read_text(errors="backslashreplace")

    # The process

    def start(self) -> None:
        """Starts the process, and does not wait until it listens."""
        assert not self._process
        self._idle_connections = []
        self._process = self._setup.world.start_server(self.name, self._setup.node_options(self), self.folder)

    def kill(self) -> None:
        """Raises Exited if the process has already ended by itself."""
        self.check_process()
        if process := self.release_process():
            process.kill()

    def terminate(self, limit_seconds: float) -> None:
        """Ends the node as a service manager does. Raises Exited unless it ends in time, and without an error."""
        process = self.release_process()
        assert process
        process.terminate()
        if (code := process.wait(limit_seconds)) != 0:
            process.kill()
            raise Exited(f"{self} has the exit code {code} after SIGTERM: {self._last_words()}")

    def stop(self) -> None:
        assert self._process
        self._is_stopped = True
        self._process.stop()

    def resume(self) -> None:
        assert self._process
        self._process.resume()
        self._is_stopped = False

    def release_process(self) -> Process | None:
        """Hands the process to a caller that ends it."""
        self._peak_bytes = self.take_peak_bytes()
        process, self._process, self._is_stopped = self._process, None, False
        return process

    def check_process(self) -> None:
        """Raises Exited if the process has ended by itself."""
        if self._process and (code := self._process.wait()) is not None:
            if not (self._may_end and code == 1):
                raise Exited(f"{self} has ended by itself with the code {code}: {self._last_words()}")

    @contextlib.contextmanager
    def restarted_after_errors(self) -> Iterator[None]:
        """Lets the server end with an error, but not crash. It then starts again after the block."""
        self._may_end = True
        yield
        if not self.is_alive:
            self.kill()
            self.start()
        self._may_end = False

    def take_peak_bytes(self) -> int:
        """Returns the most resident memory since the last call, also of processes that have ended meanwhile."""
        peak, self._peak_bytes = self._peak_bytes, 0
        return max(peak, self._process.take_peak_bytes()) if self._process else peak

    def _last_words(self) -> str:
        before_crash = self.log.rpartition("=== APUS BUG REPORT START")[0]
        return (before_crash or self.log).strip().rpartition("\n")[2]

    # Connections

    def connect(self, timeout_seconds: float) -> Wire:
        """Connects the administrator to the ordinary port, with all databases. Raises OSError if that fails."""
        return self._setup.connect(self.host, PORT, "admin", timeout_seconds)

    def connect_to_gateway(self, timeout_seconds: float, user: str = "app") -> Wire:
        return self._setup.connect(self.host, GATEWAY_PORT, user, timeout_seconds)

    def pipeline(self, commands: Sequence[Sequence[object]]) -> list[Any]:
        """Returns the replies. Raises Unsettled if one is missing or an error."""
        try:
            with self._borrow_connection() as wire:
                replies: list[Any] = wire.pipeline(commands)
        except (OSError, Closed) as error:
            raise Unsettled(f"{self} does not answer: {error!r}") from error
        for words, reply in zip(commands, replies, strict=True):
            if isinstance(reply, Error):
                raise Unsettled(f"{self} answers {words} with {reply}")
        return replies

    def call(self, *words: object) -> Any:
        return self.pipeline([words])[0]

    def fields(self, *words: object) -> dict[str, str]:
        """Returns the reply of a command like INFO as a dictionary."""
        return dict(line.split(":", 1) for line in self.call(*words).decode().splitlines() if ":" in line)

    @contextlib.contextmanager
    def _borrow_connection(self) -> Iterator[Wire]:
        """Reuses connections, because a TLS handshake for each question would load the nodes more than the clients."""
        idle = self._idle_connections
        try:
            wire = idle.pop()
        except IndexError:
            wire = self.connect(REPLY_SECONDS)
        try:
            yield wire
        except BaseException:
            wire.close()
            raise
        idle.append(wire)
