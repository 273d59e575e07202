"""Publishers on some gateways, and subscribers on both ports. Messages also come from MULTI and scripts."""

import contextlib
import itertools
import math
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from histories.message_history import Delivery, MessageHistory, Sending, Subscription
from histories.transaction_workload import script_words
from servers import Server
from wire import Closed, Error, Wire, command

BURST_LENGTH = 8
PAUSE_SECONDS = 0.15
#: A subscriber of the ordinary port connects again after so long, so that the filters of the bus change.
STAY_SECONDS = 2
#: It publishes first, so the message of a refused attempt must not leave if the gateway tries again.
ANNOUNCE = "redis.call('PUBLISH', ARGV[1], ARGV[2]) for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1"


class MessageWorkload:
    """The clients of one round."""

    def __init__(self, channel: str, tags: Sequence[str], patience: float) -> None:
        self.history = MessageHistory()
        self._channel = channel
        self._keys = [f"{tag}announced" for tag in tags]
        self._patience = patience
        self._stop = threading.Event()

    @contextlib.contextmanager
    def running(self, nodes: Sequence[Server], chance: random.Random) -> Iterator[None]:
        with ThreadPoolExecutor(3 * len(nodes)) as threads:
            try:
                runs = [threads.submit(self._subscribe, node, each) for node in nodes for each in (True, False)]
                runs += [threads.submit(self._publish, node, random.Random(chance.random())) for node in nodes]
                yield
            finally:
                self._stop.set()
        for run in runs:
            run.result()

    def _subscribe(self, node: Server, is_gateway: bool) -> None:
        connect = node.connect_to_gateway if is_gateway else node.connect
        while not self._stop.wait(PAUSE_SECONDS if is_gateway else 3 * PAUSE_SECONDS):
            with contextlib.suppress(OSError, Closed), connect(self._patience) as wire:
                if isinstance(wire.call("SUBSCRIBE", self._channel), Error):
                    continue
                subscription = Subscription(node.name, events=Counter() if is_gateway else None)
                self.history.subscriptions.append(subscription)
                if is_gateway:
                    wire.send(command("PSUBSCRIBE", f"__keyspace@0__:*{self._channel}/*"))
                subscription.start = math.inf if is_gateway else time.monotonic()
                self._listen(wire, subscription, math.inf if is_gateway else subscription.start + STAY_SECONDS)

    def _listen(self, wire: Wire, subscription: Subscription, end: float) -> None:
        while not self._stop.is_set() and time.monotonic() < end:
            match None if wire.is_quiet(PAUSE_SECONDS) else wire.read():
                case [b"message", _, bytes(message)]:
                    subscription.messages.append(Delivery(message.decode(), time.monotonic()))
                case [b"pmessage", _, bytes(channel), bytes(event)] if subscription.events is not None:
                    subscription.events[channel.decode().rpartition("/")[2], event.decode()] += 1
                case [b"psubscribe", *_]:
                    subscription.start = time.monotonic()
            subscription.end = time.monotonic()

    def _publish(self, node: Server, chance: random.Random) -> None:
        names = (f"{node}.{number}" for number in itertools.count())
        while not self._stop.wait(PAUSE_SECONDS):
            with contextlib.suppress(OSError, Closed), node.connect_to_gateway(self._patience) as wire:
                # With few keys, a connection often goes on while one shard is stopped.
                name, keys = next(names), chance.sample(self._keys, 2)
                for message in (f"{name}-{number}" for number in range(BURST_LENGTH)):
                    self._send(wire, message, chance.sample(keys, chance.randint(1, 2)), chance)

    def _send(self, wire: Wire, message: str, keys: Sequence[str], chance: random.Random) -> None:
        script = ("EVAL", *script_words(ANNOUNCE, keys, [self._channel, message], chance))
        words, start = chance.choice([("PUBLISH", self._channel, message), script]), time.monotonic()
        if is_transaction := chance.random() < 0.5:
            timer = ("SET", f"{keys[0]}{self._channel}/{message}", 1, "PX", chance.randint(50, 500))
            reply = wire.pipeline([("MULTI",), timer, *(("INCR", key) for key in keys), words, ("EXEC",)])[-1]
            is_acknowledged = isinstance(reply, list) and reply[0] == "OK" and isinstance(reply[-1], int)
        else:
            is_acknowledged = isinstance(wire.call(*words), int)
        if is_acknowledged:
            self.history.acknowledged[message] = Sending(start, time.monotonic(), is_transaction)
