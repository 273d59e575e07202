"""Clients of the gateway, which know nothing of slots and enter at any node.

Producers send pipelines with appends, reads, transactions and commands on strings of several slots. They also push
elements to queues, for which consumers wait on several shards.
"""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from gateway_history import POPS, QUEUE, STRING, Exchange, GatewayHistory
from history import Outcome
from servers import Server, Unsettled
from wire import Closed, Wire, command
from workload import Lists

PRODUCER_COUNT = 6
CONSUMER_COUNT = 3
#: The mean number of commands in a producer's pipeline.
PIPELINE_LENGTH = 6
BURST_PAUSE_SECONDS = 0.02
NEW_NODE_SHARE = 0.04
#: This share of the connections give up after `IMPATIENT_SECONDS`, while the gateway still works for them.
IMPATIENT_SHARE = 0.15
IMPATIENT_SECONDS = 0.5

Pipeline = list[Sequence[str]]


class Connection:
    """Sends pipelines to one node after the other, and records them."""

    def __init__(
        self, nodes: Sequence[Server], history: GatewayHistory, patience: float, chance: random.Random
    ) -> None:
        self._nodes = nodes
        self._history = history
        self._patience = patience
        self._chance = chance
        self._open: tuple[Server, Wire] | None = None

    def close(self) -> None:
        if self._open:
            self._open[1].close()
        self._open = None

    def exchange(self, pipeline: Pipeline) -> list[Exchange]:
        """Returns nothing if the chosen node does not accept the connection."""
        if not self._open:
            node = self._chance.choice(self._nodes)
            seconds = IMPATIENT_SECONDS if self._chance.random() < IMPATIENT_SHARE else self._patience
            try:
                self._open = node, node.connect_to_gateway(seconds)
            except OSError:
                time.sleep(0.01)
                return []
        (node, wire), start = self._open, time.monotonic()
        exchanges: list[Exchange] = []

        def add(reply: Any) -> None:
            exchanges.append(Exchange(pipeline[len(exchanges)], reply, node.name, start, time.monotonic()))

        try:
            wire.send(b"".join(command(*words) for words in pipeline))
            for _ in pipeline:
                add(wire.read())
        except (OSError, Closed) as error:
            add(None)
            if isinstance(error, TimeoutError) and wire.socket.gettimeout() == self._patience:
                self._history.note_unanswered(exchanges[-1])
            while len(exchanges) < len(pipeline):
                add(None)
        self._history.record(exchanges, node.is_strict)
        has_failed = any(each.outcome is not Outcome.ACKNOWLEDGED for each in exchanges if each.reply != "QUEUED")
        if exchanges[-1].reply is None or self._chance.random() < NEW_NODE_SHARE * (3 if has_failed else 1):
            self.close()
        return exchanges


class Producer:
    def __init__(self, name: str, lists: Sequence[Lists], history: GatewayHistory, chance: random.Random) -> None:
        self._values = (f"{name}-{number}" for number in itertools.count())
        self._lists = lists
        self._history = history
        self._chance = chance

    def step(self, connection: Connection, pause_seconds: float) -> None:
        chance, now = self._chance, time.monotonic()
        # A few slots make it likely that commands share a key. Those of a hand-over are preferred.
        urgent = [lists for lists in self._lists if now < lists.burst_end]
        slots = chance.sample(urgent, min(2, len(urgent))) + chance.sample(self._lists, 2)
        kinds = [self._append, self._read, self._transaction, self._strings, self._job, self._echo]
        parts = chance.choices(kinds, [8, 3, 1, 2, 4, 1], k=chance.randint(1, 9))
        connection.exchange([words for part in parts for words in part(slots)])
        time.sleep((BURST_PAUSE_SECONDS if urgent else pause_seconds) * chance.uniform(0.5, 1.5))

    def _list_key(self, slots: Sequence[Lists]) -> str:
        history = self._chance.choice(slots).newest()
        self._history.lists[history.key] = history
        return history.key

    def _append(self, slots: Sequence[Lists]) -> Pipeline:
        return [("RPUSH", self._list_key(slots), next(self._values))]

    def _read(self, slots: Sequence[Lists]) -> Pipeline:
        return [("LRANGE", self._list_key(slots), "0", "-1")]

    def _echo(self, _: Sequence[Lists]) -> Pipeline:
        return [("ECHO", next(self._values))]

    def _transaction(self, slots: Sequence[Lists]) -> Pipeline:
        """The gateway refuses it if the two lists are on different shards."""
        return [("MULTI",), *self._append(slots), *self._append(slots), ("EXEC",)]

    def _strings(self, slots: Sequence[Lists]) -> Pipeline:
        chance = self._chance
        keys = [f"{lists.tag}{STRING}{next(self._values)}" for lists in (*slots, *chance.sample(self._lists, 2))]
        pipeline: Pipeline = [("MSET", *(word for key in keys for word in (key, key)))]
        if chance.random() < 0.5:
            pipeline.append(("DEL", *chance.sample(keys, 3)))
        if chance.random() < 0.5:
            pipeline.insert(chance.randint(1, len(pipeline)), ("MGET", *chance.sample(keys, len(keys))))
        return pipeline

    def _job(self, _: Sequence[Lists]) -> Pipeline:
        return [("RPUSH", self._chance.choice(self._history.queue_keys), next(self._values))]


def consume(connection: Connection, history: GatewayHistory, chance: random.Random) -> None:
    """Waits for one or two elements."""

    def pop() -> Sequence[str]:
        keys = chance.sample(history.queue_keys, chance.randint(2, 5))
        return (chance.choice(POPS), *keys, chance.choice(["0.01", "0.1", "1", "5"]))

    pops = connection.exchange([pop() for _ in range(chance.choice([1, 1, 1, 2]))])
    if any(each.outcome is not Outcome.ACKNOWLEDGED for each in pops):
        time.sleep(0.05)


class GatewayWorkload:
    def __init__(
        self, nodes: Sequence[Server], lists: Sequence[Lists], rate: float, patience: float, chance: random.Random
    ) -> None:
        """`rate` is the commands per second. A reply that takes more than `patience` seconds is an anomaly."""
        #: One for each round.
        self.histories: list[GatewayHistory] = []
        self._nodes = nodes
        self._lists = lists
        self._pause_seconds = PRODUCER_COUNT * PIPELINE_LENGTH / rate
        self._patience = patience
        self._chance = random.Random(chance.random())

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Runs the clients on new queues. Afterwards every request is recorded."""
        number = len(self.histories)
        history = GatewayHistory([f"{lists.tag}{QUEUE}{number}" for lists in self._lists])
        self.histories.append(history)
        chances = [random.Random(self._chance.random()) for _ in range(PRODUCER_COUNT + CONSUMER_COUNT)]
        stop_producers, stop_consumers = threading.Event(), threading.Event()

        def repeat(step: Callable[[Connection], None], stop: threading.Event, chance: random.Random) -> None:
            with contextlib.closing(Connection(self._nodes, history, self._patience, chance)) as connection:
                while not stop.is_set():
                    step(connection)

        def run_producer(index: int) -> None:
            producer = Producer(f"g{number}.{index}", self._lists, history, chances[index])
            repeat(lambda connection: producer.step(connection, self._pause_seconds), stop_producers, chances[index])

        def run_consumer(chance: random.Random) -> None:
            repeat(lambda connection: consume(connection, history, chance), stop_consumers, chance)

        with ThreadPoolExecutor(len(chances)) as threads:
            producers = [threads.submit(run_producer, index) for index in range(PRODUCER_COUNT)]
            consumers = [threads.submit(run_consumer, chance) for chance in chances[PRODUCER_COUNT:]]
            try:
                yield
                # The producers end last, so that no consumer has to wait for its timeout.
                stop_consumers.set()
                for run in consumers:
                    run.result()
            finally:
                stop_consumers.set()
                stop_producers.set()
        for run in producers:
            run.result()

    def require_service(self) -> None:
        """Raises Unsettled unless the gateway of each running node reads all slots."""
        keys = [f"{lists.tag}absent" for lists in self._lists]
        for node in filter(lambda node: node.is_running, self._nodes):
            try:
                with node.connect_to_gateway(10) as wire:
                    reply = wire.call("EXISTS", *keys)
            except (OSError, Closed) as error:
                reply = error
            if reply != 0:
                raise Unsettled(f"the gateway of {node} answers EXISTS with {reply!r}")
