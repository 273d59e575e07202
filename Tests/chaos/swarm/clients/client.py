"""Runs each client in a thread, with a connection to the gateway of a random strict node."""

import abc
import contextlib
import random
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from servers import Server
from settings import PATIENCE_SECONDS
from swarm.findings import Check, Finding
from swarm.site import Site
from wire import Closed, Wire

#: Later, the clients slow down. So a round that waits for long costs little, and fills no node.
BUSY_SECONDS = 20


class Client(abc.ABC):
    #: The pause between two steps.
    pause_seconds = 0.02
    #: The chance that the client chooses another node after a step.
    moving_share = 0.01
    takes_lulls = True

    def __init__(self, site: Site, name: str) -> None:
        self._site = site
        self._name = name
        self._chance = random.Random(f"{name} {site.draw.seed}")
        self._wire: Wire | None = None
        #: The node of the present or the last connection.
        self._node: Server | None = None
        self._findings: list[Finding] = []

    def run(self, stop: threading.Event) -> None:
        """Takes steps until `stop` is set. The last step ends with its reply, and the connection stays open."""
        tiring = time.monotonic() + BUSY_SECONDS
        while not stop.wait(self.pause_seconds * (1 if time.monotonic() < tiring else 10)):
            if self._site.has_lull and self.takes_lulls:
                continue
            try:
                self._wire = self._wire or self._connect()
                self._step(self._wire)
            except TimeoutError:
                self._report(Check.RECOVERY, f"the client of {self._name} got no reply in {PATIENCE_SECONDS} s")
                self.disconnect()
            except (OSError, Closed):
                self.disconnect()
            if self._chance.random() < self.moving_share:
                self.disconnect()

    def disconnect(self) -> None:
        if self._wire:
            self._wire.close()
        self._wire = None

    def take_findings(self) -> list[Finding]:
        """Returns the first finding of each check since the last call."""
        findings, self._findings = self._findings, []
        return findings

    @abc.abstractmethod
    def _step(self, wire: Wire) -> None:
        """Sends a few commands, and reads their replies."""

    def _connect(self) -> Wire:
        if not (nodes := [node for node in self._site.running if node.is_strict]):
            raise ConnectionError("no node runs")
        self._node = self._chance.choice(nodes)
        return self._node.connect_to_gateway(PATIENCE_SECONDS)

    def _report(self, check: Check, symptom: str) -> None:
        if all(finding.check is not check for finding in self._findings):
            self._findings.append(Finding(check, symptom))


@contextlib.contextmanager
def running(clients: Sequence[Client]) -> Iterator[None]:
    stop = threading.Event()
    with ThreadPoolExecutor(len(clients)) as pool:
        futures = [pool.submit(client.run, stop) for client in clients]
        try:
            yield
        finally:
            stop.set()
    for future in futures:
        future.result()
