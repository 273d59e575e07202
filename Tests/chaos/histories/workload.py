"""Clients that append unique values to lists and read them.

Each client keeps to one slot, so a slot that waits holds up no other. No partition separates a client from a node:
a node that wrongly believes it owns a slot still gets requests.
"""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from histories.history import Append, History, Outcome, Read
from layout import Layout, slot_of
from servers import Server
from settings import SLOT_COUNT
from wire import Closed, Error, Wire

#: Each shard starts with four of these slots.
SLOTS = tuple(range(600, SLOT_COUNT, SLOT_COUNT // 12))
CLIENTS_PER_SLOT = 2
REQUESTS_PER_LIST = 50
READ_SHARE = 0.1
RANDOM_NODE_SHARE = 0.05
BURST_PAUSE_SECONDS = 0.004
#: A request that gets one of these errors had no effect. NOT_SENT stands for a connection that could not be opened.
REFUSALS = ("MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "NOREPLICAS", "LOADING", "OOM", "MISCONF", "NOT_SENT")


class Lists:
    """The lists in one slot. The clients of the slot share the newest one."""

    def __init__(self, slot: int) -> None:
        self.slot = slot
        self.histories: list[History] = []
        self.burst_end = 0.0
        self.tag = next(tag for number in itertools.count() if slot_of(tag := f"{{{number}}}") == slot)
        self._numbers = itertools.count()
        self._lock = threading.Lock()

    def begin_list(self) -> None:
        self.histories.append(History(f"{self.tag}{next(self._numbers)}"))

    def newest(self) -> History:
        with self._lock:
            if len(self.histories[-1].appends) >= REQUESTS_PER_LIST:
                self.begin_list()
            return self.histories[-1]


class Client:
    def __init__(self, name: str, lists: Lists, seeds: Sequence[Server], chance: random.Random) -> None:
        self.lists = lists
        self._values = (f"{name}-{number}".encode() for number in itertools.count())
        self._seeds = seeds
        self._servers = {server.host: server for server in seeds}
        self._chance = chance
        self._wires: dict[Server, Wire] = {}

    def run(self, owner: Server, pause_seconds: float, stop: threading.Event) -> None:
        server, is_asking, was_redirected = owner, False, False
        while not stop.is_set():
            reply = self._request(server, is_asking)
            code = reply.partition(" ")[0] if isinstance(reply, Error) else None
            is_asking = code == "ASK"
            if code in ("MOVED", "ASK"):
                # The host is missing if another node has taken the owner's address.
                host = reply.split()[2].rpartition(":")[0]
                server = self._servers.get(host) or self._chance.choice(self._seeds)
                # Two nodes may point at each other, so only the first redirection is followed at once.
                if not was_redirected:
                    was_redirected = True
                    continue
            elif self._chance.random() < (0.5 if code or reply is None else RANDOM_NODE_SHARE):
                server = self._chance.choice(self._seeds)
            was_redirected = False
            is_burst = time.monotonic() < self.lists.burst_end
            time.sleep((BURST_PAUSE_SECONDS if is_burst else pause_seconds) * self._chance.uniform(0.5, 1.5))
        while self._wires:
            self._wires.popitem()[1].close()

    def _request(self, server: Server, is_asking: bool) -> Any:
        """Reads or appends, and records the result. A retry has a new value, so each value has one outcome."""
        history = self.lists.newest()
        if self._chance.random() < READ_SHARE:
            reply = self._call(server, is_asking, "LRANGE", history.key, 0, -1)
            if isinstance(reply, list):
                history.reads.append(Read(reply, server.name, time.monotonic()))
            return reply

        value, start = next(self._values), time.monotonic()
        reply = self._call(server, is_asking, "RPUSH", history.key, value)
        if isinstance(reply, int):
            outcome, length = Outcome.ACKNOWLEDGED, reply
        else:
            is_refused = isinstance(reply, Error) and reply.partition(" ")[0] in REFUSALS
            outcome, length = Outcome.REFUSED if is_refused else Outcome.UNKNOWN, 0
        history.appends.append(Append(value, server.name, start, time.monotonic(), outcome, length))
        return reply

    def _call(self, server: Server, is_asking: bool, *words: object) -> Any:
        """Returns the reply, or None after a timeout or a closed connection."""
        if server not in self._wires:
            try:
                # Impatient clients soon try other nodes. Patient ones see what a node answers after a long wait.
                self._wires[server] = server.connect(self._chance.choice([0.3, 1, 3]))
            except OSError:
                return Error("NOT_SENT")
        try:
            reply = self._wires[server].pipeline([("ASKING",), words] if is_asking else [words])[-1]
        except (OSError, Closed):
            reply = None
        code = reply.partition(" ")[0] if isinstance(reply, Error) else None
        if reply is None or code == "NOQUORUM":
            self._wires.pop(server).close()
        return reply


class Workload:
    def __init__(self, seeds: Sequence[Server], rate: int, chance: random.Random) -> None:
        """`rate` is the requests per second, apart from short bursts."""
        self.lists = [Lists(slot) for slot in SLOTS]
        self._clients = [
            Client(str(number), lists, seeds, random.Random(chance.random()))
            for number, lists in enumerate(self.lists * CLIENTS_PER_SLOT)
        ]
        self._pause_seconds = len(self._clients) / rate

    def take_histories(self) -> list[History]:
        """Returns those since the last call."""
        taken = [history for lists in self.lists for history in lists.histories]
        for lists in self.lists:
            lists.histories = []
        return taken

    @contextlib.contextmanager
    def running(self, layout: Layout) -> Iterator[None]:
        """Runs the clients on new lists. Afterwards every request is recorded."""
        for lists in self.lists:
            lists.begin_list()
        stop = threading.Event()
        with ThreadPoolExecutor(len(self._clients)) as threads:
            try:
                runs = [
                    threads.submit(client.run, layout.owner(client.lists.slot), self._pause_seconds, stop)
                    for client in self._clients
                ]
                yield
            finally:
                stop.set()
        for run in runs:
            run.result()

    def burst(self, slots: Sequence[int], seconds: float) -> None:
        """Makes the clients of these slots fast, so that requests meet each step of a hand-over."""
        for lists in self.lists:
            if lists.slot in slots:
                lists.burst_end = time.monotonic() + seconds
