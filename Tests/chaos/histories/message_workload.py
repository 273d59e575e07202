"""A publisher and a subscriber on the gateway of each node. Messages also come from MULTI and scripts."""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from histories.message_history import Delivery, MessageHistory
from histories.transaction_workload import script_words
from servers import Server
from wire import Closed, Error, Wire

BURST_LENGTH = 8
PAUSE_SECONDS = 0.15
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
        with ThreadPoolExecutor(2 * len(nodes)) as threads:
            try:
                runs = [threads.submit(self._subscribe, node) for node in nodes]
                runs += [threads.submit(self._publish, node, random.Random(chance.random())) for node in nodes]
                yield
            finally:
                self._stop.set()
        for run in runs:
            run.result()

    def _subscribe(self, node: Server) -> None:
        while not self._stop.wait(PAUSE_SECONDS):
            with contextlib.suppress(OSError, Closed), node.connect_to_gateway(self._patience) as wire:
                if not isinstance(wire.call("SUBSCRIBE", self._channel), Error):
                    self._listen(wire, self.history.add_subscription(node.name))

    def _listen(self, wire: Wire, deliveries: list[Delivery]) -> None:
        while not self._stop.is_set():
            if not wire.is_quiet(PAUSE_SECONDS):
                match wire.read():
                    case [b"message", _, bytes(message)]:
                        deliveries.append(Delivery(message.decode(), time.monotonic()))

    def _publish(self, node: Server, chance: random.Random) -> None:
        names = (f"{node}.{number}" for number in itertools.count())
        while not self._stop.wait(PAUSE_SECONDS):
            with contextlib.suppress(OSError, Closed), node.connect_to_gateway(self._patience) as wire:
                # With few keys, a connection often goes on while one shard is stopped.
                name, keys = next(names), chance.sample(self._keys, 2)
                for message in (f"{name}-{number}" for number in range(BURST_LENGTH)):
                    if self._send(wire, message, chance.sample(keys, chance.randint(1, 2)), chance):
                        self.history.acknowledged.add(message)

    def _send(self, wire: Wire, message: str, keys: Sequence[str], chance: random.Random) -> bool:
        """Returns whether the message is acknowledged."""
        script = ("EVAL", *script_words(ANNOUNCE, keys, [self._channel, message], chance))
        words = chance.choice([("PUBLISH", self._channel, message), script])
        if chance.random() < 0.5:
            return isinstance(wire.call(*words), int)
        reply = wire.pipeline([("MULTI",), *(("INCR", key) for key in keys), words, ("EXEC",)])[-1]
        return isinstance(reply, list) and isinstance(reply[-1], int)
