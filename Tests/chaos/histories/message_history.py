"""Records the messages of one channel and the events of some keys, and counts them for each subscriber.

A message is the name of a connection and a growing number. Its transaction may set a key of that name, which soon
expires. While a node fails, a subscriber may miss any message or event.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from histories.history import Anomaly, Kind, wall_clock

#: A subscriber that stays so long after the acknowledgement must have got the message.
DELIVERY_SECONDS = 0.5


class Delivery(NamedTuple):
    message: str
    moment: float


class Sending(NamedTuple):
    start: float
    end: float
    sets_key: bool = False


@dataclass
class Subscription:
    node: str
    #: The time of the reply to SUBSCRIBE, and that of the last read.
    start: float = 0
    end: float = 0
    messages: list[Delivery] = field(default_factory=list)
    #: By the message and the name of the event; None on the ordinary port.
    events: Counter[tuple[str, str]] | None = None


class MessageHistory:
    """Any thread may record."""

    def __init__(self) -> None:
        #: Only these messages have an order. Another one may still be on its way when its publisher goes on.
        self.acknowledged: dict[str, Sending] = {}
        self.subscriptions: list[Subscription] = []

    @property
    def delivery_count(self) -> int:
        return sum(len(each.messages) for each in self.subscriptions)

    def anomalies(self, is_planned: bool = False) -> list[Anomaly]:
        """`is_planned` says that the round had only planned failovers and moves."""
        checks = [self._repeated_messages, self._wrong_events, *([self._missing] if is_planned else [])]
        return [found for each in self.subscriptions for check in checks for found in check(each, is_planned)]

    def _repeated_messages(self, subscription: Subscription, _: bool) -> Iterator[Anomaly]:
        seen: set[str] = set()
        highest: dict[str, int] = {}
        for message, moment in subscription.messages:
            publisher, number = message.split("-")
            text = f"a subscriber of {subscription.node} got {message} at {wall_clock(moment)}"
            if message in seen:
                yield Anomaly(Kind.REPEATED, moment, text)
            elif message in self.acknowledged and int(number) < highest.get(publisher, 0):
                yield Anomaly(Kind.OVERTAKEN, moment, f"{text}, after {publisher}-{highest[publisher]}")
            seen.add(message)
            highest[publisher] = max(int(number), highest.get(publisher, 0))

    def _wrong_events(self, subscription: Subscription, is_planned: bool) -> Iterator[Anomaly]:
        """A successor lets a key expire again if the removal has not reached it."""
        for (message, event), count in (subscription.events or {}).items():
            allowed = 1 if event in ("set", "expire", "expired") else 0
            if count > allowed and (is_planned or event in ("set", "expire")):
                text = f"a subscriber of {subscription.node} got {count} events {event} of the key of {message}"
                yield Anomaly(Kind.REPEATED, subscription.end, text)

    def _missing(self, subscription: Subscription, _: bool) -> Iterator[Anomaly]:
        heard = {message for message, _ in subscription.messages}
        for message, (start, end, sets_key) in self.acknowledged.items():
            if subscription.start < start and end + DELIVERY_SECONDS < subscription.end:
                text = f"{message} of {wall_clock(start)}, for a subscriber of {subscription.node}"
                if message not in heard:
                    yield Anomaly(Kind.MISSED, start, text)
                if sets_key and subscription.events is not None and not subscription.events[message, "set"]:
                    yield Anomaly(Kind.MISSED, start, f"the event of {text}")
