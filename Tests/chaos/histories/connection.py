"""A client's connection to the gateway of any node."""

import random
import time
from collections.abc import Callable, Sequence
from typing import Any

from histories.gateway_history import Exchange
from servers import Server
from wire import Closed, Wire, command

NEW_NODE_SHARE = 0.04
#: This share of the connections give up after `IMPATIENT_SECONDS`, while the gateway still works for them.
IMPATIENT_SHARE = 0.15
IMPATIENT_SECONDS = 0.5

Pipeline = list[Sequence[str]]


class Connection:
    """Sends pipelines to one node after the other."""

    def __init__(
        self,
        nodes: Sequence[Server],
        note_unanswered: Callable[[Exchange], None],
        patience: float,
        chance: random.Random,
    ) -> None:
        #: The node of the present or the last connection.
        self.node = nodes[0]
        self._nodes = nodes
        self._note_unanswered = note_unanswered
        self._patience = patience
        self._chance = chance
        self._wire: Wire | None = None

    def open(self) -> bool:
        """Connects to a random node unless it is connected. Returns whether it is connected now."""
        if not self._wire:
            self.node = self._chance.choice(self._nodes)
            seconds = IMPATIENT_SECONDS if self._chance.random() < IMPATIENT_SHARE else self._patience
            try:
                self._wire = self.node.connect_to_gateway(seconds)
            except OSError:
                time.sleep(0.01)
        return self._wire is not None

    def close(self) -> None:
        if self._wire:
            self._wire.close()
        self._wire = None

    def close_by_chance(self, has_failed: bool) -> None:
        if self._chance.random() < NEW_NODE_SHARE * (3 if has_failed else 1):
            self.close()

    def send(self, pipeline: Pipeline) -> list[Exchange]:
        """Needs an open connection, and closes it if a reply is missing."""
        assert self._wire
        wire, start = self._wire, time.monotonic()
        exchanges: list[Exchange] = []

        def add(reply: Any) -> None:
            exchanges.append(Exchange(pipeline[len(exchanges)], reply, self.node.name, start, time.monotonic()))

        try:
            wire.send(b"".join(command(*words) for words in pipeline))
            for _ in pipeline:
                add(wire.read())
        except (OSError, Closed) as error:
            add(None)
            if isinstance(error, TimeoutError) and wire.socket.gettimeout() == self._patience:
                self._note_unanswered(exchanges[-1])
            while len(exchanges) < len(pipeline):
                add(None)
            self.close()
        return exchanges
