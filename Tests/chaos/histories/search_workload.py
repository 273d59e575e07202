"""A client that adds documents, and clients that search for them at any node, on both of its ports."""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from histories.search_history import Answer, Document, SearchHistory
from histories.workload import Lists
from layout import Layout
from servers import Server, Unsettled
from wire import Closed, Wire, command

INDEX = "documents"
READER_COUNT = 2
PAUSE_SECONDS = 0.1
#: A reader outlasts `gateway-timeout`. The writer soon goes on to another slot.
READER_SECONDS, WRITER_SECONDS = 4, 0.5


class SearchWorkload:
    def __init__(self, nodes: Sequence[Server], lists: Sequence[Lists], chance: random.Random) -> None:
        self.history = SearchHistory()
        self._nodes = nodes
        self._lists = lists
        self._chance = chance
        self._numbers = itertools.count()
        self._round = 0
        self._acknowledged: list[Document] = []
        self._stop = threading.Event()

    @property
    def definition(self) -> list[object]:
        """The command that creates the index."""
        prefixes = [f"{lists.tag}document:" for lists in self._lists]
        return ["FT._CREATEIFNX", INDEX, "PREFIX", len(prefixes), *prefixes, *"SCHEMA round NUMERIC name TAG".split()]

    @contextlib.contextmanager
    def running(self, layout: Layout) -> Iterator[None]:
        """Runs the clients of a round. They do not wait for their last replies."""
        self._round += 1
        chances = [random.Random(self._chance.random()) for _ in range(1 + READER_COUNT)]
        with ThreadPoolExecutor(len(chances)) as threads:
            try:
                runs = [threads.submit(self._write, layout, chances[0])]
                runs += [threads.submit(self._read, chance) for chance in chances[1:]]
                yield
            finally:
                self._stop.set()
        self._stop.clear()
        for run in runs:
            run.result()

    def ask_at_rest(self) -> None:
        """Asks for all acknowledged documents in a healthy cluster. Raises Unsettled if the query fails."""
        self._make_due()
        if failure := self._ask(self._chance, 10):
            raise Unsettled(failure)

    def _make_due(self) -> None:
        while self._acknowledged:
            document = self._acknowledged.pop()
            document.due = min(document.due, time.monotonic())

    def _write(self, layout: Layout, chance: random.Random) -> None:
        # A primary that hands a slot over may answer reads without the writes of its successor. So a document is due
        # at once only while the round's first owner takes all writes of the slot, and otherwise after the round.
        first_owners = {lists.slot: layout.owner(lists.slot) for lists in self._lists}
        while not self._stop.wait(PAUSE_SECONDS * chance.random()):
            lists = chance.choice(self._lists)
            if lists.slot not in first_owners:
                self._add(lists, chance.choice(self._nodes).connect_to_gateway, WRITER_SECONDS)
            elif document := self._add(lists, first_owners[lists.slot].connect, WRITER_SECONDS):
                document.due = time.monotonic()
            else:
                del first_owners[lists.slot]

    def _add(self, lists: Lists, connect: Callable[[float], Wire], seconds: float) -> Document | None:
        """Returns the new document if it is acknowledged."""
        name = str(next(self._numbers))
        document = self.history.documents[name] = Document(self._round)
        words = ("HSET", f"{lists.tag}document:{name}", "round", self._round, "name", name)
        if not isinstance(self._call(connect, words, seconds), int):
            return None
        self._acknowledged.append(document)
        return document

    def _read(self, chance: random.Random) -> None:
        while not self._stop.wait(2 * PAUSE_SECONDS * chance.random()):
            self._ask(chance, READER_SECONDS)

    def _ask(self, chance: random.Random, seconds: float) -> str | None:
        """Asks for the documents of this round and the one before. Returns a sentence if the query fails."""
        node, rounds = chance.choice(self._running()), range(self._round - 1, self._round + 1)
        verb, options = chance.choice(
            [("FT.SEARCH", "NOCONTENT LIMIT 0 100000"), ("FT.AGGREGATE", "GROUPBY 1 @name REDUCE COUNT 0")]
        )
        words = (verb, INDEX, f"@round:[{rounds[0]} {rounds[-1]}]", *options.split())
        start = time.monotonic()
        reply = self._call(chance.choice([node.connect, node.connect_to_gateway]), words, seconds)
        if not isinstance(reply, list):
            return f"{node} answers {verb} with {reply!r}"
        if verb == "FT.SEARCH":
            names = [key.decode().partition(":")[2] for key in reply[1:]]
        else:
            names = [name.decode() for _, name, _, count in reply[1:] for _ in range(int(count))]
        self.history.record(Answer(rounds, names, reply[0], f"{verb} on {node}", start))
        return None

    def _running(self) -> Sequence[Server]:
        return [node for node in self._nodes if node.is_running] or self._nodes

    def _call(self, connect: Callable[[float], Wire], words: Sequence[object], seconds: float) -> Any:
        """Returns None if the reply does not come in time, or before the end of the round."""
        deadline = time.monotonic() + seconds
        with contextlib.suppress(OSError, Closed), connect(seconds) as wire:
            wire.send(command(*words))
            while time.monotonic() < deadline and not self._stop.is_set():
                if not wire.is_quiet(PAUSE_SECONDS):
                    return wire.read()
        return None
