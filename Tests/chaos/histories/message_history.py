"""Records the messages of one channel, and finds those that arrived twice or out of order.

A message is the name of a connection and a growing number. A subscriber may miss any message.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from histories.history import Anomaly, Kind, wall_clock


class Delivery(NamedTuple):
    message: str
    moment: float


class MessageHistory:
    """Any thread may record."""

    def __init__(self) -> None:
        #: Only these messages have an order. Another one may still be on its way when its publisher goes on.
        self.acknowledged: set[str] = set()
        self._subscriptions: list[tuple[str, list[Delivery]]] = []

    @property
    def delivery_count(self) -> int:
        return sum(len(deliveries) for _, deliveries in self._subscriptions)

    def add_subscription(self, node: str) -> list[Delivery]:
        """Returns the list to which one connection appends its messages."""
        deliveries: list[Delivery] = []
        self._subscriptions.append((node, deliveries))
        return deliveries

    def anomalies(self) -> list[Anomaly]:
        return [anomaly for node, deliveries in self._subscriptions for anomaly in self._check(node, deliveries)]

    def _check(self, node: str, deliveries: Sequence[Delivery]) -> Iterator[Anomaly]:
        seen: set[str] = set()
        highest: dict[str, int] = {}
        for message, moment in deliveries:
            publisher, number = message.split("-")
            text = f"a subscriber of {node} got {message} at {wall_clock(moment)}"
            if message in seen:
                yield Anomaly(Kind.REPEATED, moment, text)
            elif message in self.acknowledged and int(number) < highest.get(publisher, 0):
                yield Anomaly(Kind.OVERTAKEN, moment, f"{text}, after {publisher}-{highest[publisher]}")
            seen.add(message)
            highest[publisher] = max(int(number), highest.get(publisher, 0))
