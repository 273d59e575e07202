"""Runs each client in a thread, with a connection to the gateway of a random node."""

import abc
import contextlib
import random
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from swarm.findings import Check, Finding
from swarm.node import Node
from swarm.site import PATIENCE_SECONDS, Site
from wire import Closed, Wire


class Client(abc.ABC):
    #: The pause between two steps.
    pause_seconds = 0.02
    #: The chance that the client chooses another node after a step.
    moving_share = 0.01

    def __init__(self, site: Site, name: str) -> None:
        self._site = site
        self._name = name
        self._chance = random.Random(f"{name} {site.draw.seed}")
        self._wire: Wire | None = None
        #: The node of the present or the last connection.
        self._node: Node | None = None
        self._findings: list[Finding] = []

    def run(self, stop: threading.Event) -> None:
        """Takes steps until `stop` is set. The last step ends with its reply, and the connection stays open."""
        while not stop.wait(self.pause_seconds):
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
        self._node = self._chance.choice(self._site.running)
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
