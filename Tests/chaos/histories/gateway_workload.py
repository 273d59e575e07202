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

from histories.connection import Connection, Pipeline
from histories.gateway_history import POPS, QUEUE, STRING, Exchange, GatewayHistory
from histories.history import Outcome
from histories.workload import Lists
from servers import Server, Unsettled
from wire import Closed

PRODUCER_COUNT = 6
CONSUMER_COUNT = 3
#: The mean number of commands in a producer's pipeline.
PIPELINE_LENGTH = 6
BURST_PAUSE_SECONDS = 0.02


def exchange(connection: Connection, history: GatewayHistory, pipeline: Pipeline) -> list[Exchange]:
    """Sends and records a pipeline. Returns nothing if the chosen node does not accept the connection."""
    if not connection.open():
        return []
    exchanges = connection.send(pipeline)
    history.record(exchanges, connection.node.is_strict)
    answered = [each for each in exchanges if each.reply != "QUEUED"]
    connection.close_by_chance(has_failed=any(each.outcome is not Outcome.ACKNOWLEDGED for each in answered))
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
        exchange(connection, self._history, [words for part in parts for words in part(slots)])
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

    pops = exchange(connection, history, [pop() for _ in range(chance.choice([1, 1, 1, 2]))])
    if any(each.outcome is not Outcome.ACKNOWLEDGED for each in pops):
        time.sleep(0.05)


class GatewayWorkload:
    def __init__(
        self, nodes: Sequence[Server], lists: Sequence[Lists], rate: float, patience: float, chance: random.Random
    ) -> None:
        """`rate` is the commands per second. A reply that takes more than `patience` seconds is an anomaly."""
        self._histories: list[GatewayHistory] = []
        self._numbers = itertools.count()
        self._nodes = nodes
        self._lists = lists
        self._pause_seconds = PRODUCER_COUNT * PIPELINE_LENGTH / rate
        self._patience = patience
        self._chance = random.Random(chance.random())

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Runs the clients on new queues. Afterwards every request is recorded."""
        number = next(self._numbers)
        history = GatewayHistory([f"{lists.tag}{QUEUE}{number}" for lists in self._lists])
        self._histories.append(history)
        chances = [random.Random(self._chance.random()) for _ in range(PRODUCER_COUNT + CONSUMER_COUNT)]
        stop_producers, stop_consumers = threading.Event(), threading.Event()

        def repeat(step: Callable[[Connection], None], stop: threading.Event, chance: random.Random) -> None:
            connection = Connection(self._nodes, history.note_unanswered, self._patience, chance)
            with contextlib.closing(connection):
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

    def take(self) -> list[GatewayHistory]:
        """Returns the histories since the last call."""
        taken, self._histories = self._histories, []
        return taken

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
