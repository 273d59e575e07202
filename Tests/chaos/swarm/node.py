"""A node that starts from the file of `apus init`, and whose connections log in."""

import contextlib
import queue
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

from servers import Exited, Server
from settings import GATEWAY_PORT, PORT, Settings
from swarm.deployment import Deployment
from swarm.draw import KB
from wire import Wire

REPLY_SECONDS = 20


class Node(Server):
    def __init__(self, deployment: Deployment, group: int, number: int, folder: Path, settings: Settings) -> None:
        super().__init__(group, number, folder, settings)
        self._deployment = deployment
        self._options = deployment.node_options(self.host, self.folder)
        self._peak_bytes = 0
        self._idle_connections: queue.SimpleQueue[Wire] = queue.SimpleQueue()

    def start(self) -> None:
        self._idle_connections = queue.SimpleQueue()
        super().start()

    def connect(self, timeout_seconds: float) -> Wire:
        """Connects the administrator to the ordinary port, with all databases."""
        wire = self._deployment.connect(self.host, PORT, "admin", timeout_seconds)
        wire.call("CLIENT", "CAPA", "databases")
        return wire

    def connect_to_gateway(self, timeout_seconds: float, user: str = "app") -> Wire:
        return self._deployment.connect(self.host, GATEWAY_PORT, user, timeout_seconds)

    def kill(self) -> None:
        self._note_peak()
        super().kill()

    def terminate(self, limit_seconds: float) -> None:
        """Ends the node as a service manager does. Raises Exited unless it ends in time, and without an error."""
        assert self._process
        self._note_peak()
        self._process.send_signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(limit_seconds)
        if self._process.returncode != 0:
            raise Exited(f"{self} has the exit code {self._process.returncode} after SIGTERM")
        self._process = None

    def take_peak_bytes(self) -> int:
        """Returns the most resident memory since the last call, without the pages of the program's files."""
        self._note_peak()
        peak, self._peak_bytes = self._peak_bytes, 0
        return peak

    @contextlib.contextmanager
    def _borrow_connection(self) -> Iterator[Wire]:
        """Reuses connections, because a TLS handshake for each question would load the nodes more than the clients."""
        idle = self._idle_connections
        try:
            wire = idle.get_nowait()
        except queue.Empty:
            wire = self.connect(REPLY_SECONDS)
        yield wire
        idle.put(wire)  # After an exception, the connection is dropped.

    def _note_peak(self) -> None:
        if not self._process or self._process.poll() is not None:
            return
        process = Path(f"/proc/{self._process.pid}")
        # The process may end at any moment, and its status then lacks these fields.
        with contextlib.suppress(OSError, KeyError):
            status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
            peak, files = (int(status[name].split()[0]) * KB for name in ("VmHWM", "RssFile"))
            self._peak_bytes = max(self._peak_bytes, peak - files)
            (process / "clear_refs").write_text("5")  # Resets the peak, see proc(5).
