"""The part of `./bench production` that times the pause of a client's writes when nodes fail or restart.

Each row has a new cluster from the files of `apus init`. One client writes through the gateway of another shard.
"""

import contextlib
import itertools
import signal
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from comparison import Report
from gateways import Repeater
from nodes import Node
from production import Effort
from recommended import Recommended
from sickness import sick_disk, with_sick_disks
from wire import Closed, Push, Wire, wait_for

TITLE = "Production: failures"
CRASH = "the longest pause after the crash of a primary, s"
TWO_CRASHES = "the same after two primaries die together"
SILENCE = "the same if its connections stay open, as after a loss of power"
FULL = "the same after the disk of a primary is full"
HUNG = "the same after its disk hangs"
REPLACED = "the time until a primary with a hung disk is replaced, s"
UNANSWERED = "requests without a reply in a rolling restart, with notifications"


@contextlib.contextmanager
def cluster_in(parent: Path) -> Iterator[Recommended]:
    folder = Path(tempfile.mkdtemp(dir=parent))
    with contextlib.ExitStack() as stack:

        def start(kind: str, *options: object, port: int, **_: object) -> Node:
            node = Node(kind, folder / str(port), *options, port=port)
            stack.callback(node.kill)
            return node

        cluster = Recommended(with_sick_disks(start, folder), folder)
        wait_for(lambda: all(cluster.info(node)["cluster_voters_count"] == "9" for node in cluster.nodes), 60)
        yield cluster


def pause(parent: Path, fault: Callable[[Recommended], contextlib.AbstractContextManager[Any]]) -> tuple[float, float]:
    """Returns the longest time between two acknowledged writes, and the time until the shard has another primary."""
    with cluster_in(parent) as cluster:
        entry, replicas, times = cluster.shard("c")[1], cluster.shard("b")[1:], []

        def write(_: int) -> None:
            if cluster.call(entry, "SET", "b", "x" * 1000, port=entry.gateway_port) == "OK":
                times.append(time.monotonic())

        with Repeater(write):
            start = time.monotonic()
            with fault(cluster):
                wait_for(lambda: any(cluster.call(node, "ROLE")[0] == b"master" for node in replicas), 60)
                replaced = time.monotonic()
                wait_for(lambda: times[-1] > replaced, 60)
        return max(later - earlier for earlier, later in itertools.pairwise(times)), replaced - start


@contextlib.contextmanager
def killing(cluster: Recommended, keys: str) -> Iterator[None]:
    for node in [cluster.shard(key)[0] for key in keys]:
        node.kill()
    yield


@contextlib.contextmanager
def silencing(cluster: Recommended) -> Iterator[None]:
    cluster.shard("b")[0].process.send_signal(signal.SIGSTOP)
    yield


class Roamer:
    """Waits for each reply, and moves to the next gateway after MOVING."""

    def __init__(self, cluster: Recommended) -> None:
        self._nodes, self._password = cluster.nodes, cluster.password("app")
        self._wire: Wire | None = None
        self.unanswered_count = 0

    def _connect(self) -> Wire:
        for node in itertools.cycle(self._nodes):
            with contextlib.suppress(OSError, Closed):
                wire = Wire((node.host, node.gateway_port), 40)
                wire.pipeline([("HELLO", 3, "AUTH", "app", self._password), ("CLIENT", "MAINT_NOTIFICATIONS", "ON")])
                return wire
        raise AssertionError("the cluster has no nodes")

    def step(self, _: int) -> None:
        wire = self._wire or self._connect()
        self._wire = None
        try:
            if not isinstance(wire.call("INCR", "b"), Push):
                self._wire = wire
                return
            wire.read()
        except (OSError, Closed):
            self.unanswered_count += 1
        wire.close()


def unanswered_in_rolling_restart(parent: Path) -> int:
    with cluster_in(parent) as cluster, contextlib.ExitStack() as stack:
        clients = [Roamer(cluster) for _ in range(8)]
        for client in clients:
            stack.enter_context(Repeater(client.step))
        for node in cluster.nodes:
            node.restart()
            wait_for(lambda: all(cluster.info(each)["cluster_shard_copies"] == "3" for each in cluster.nodes), 60)
            time.sleep(2)  # A node that has just started gives no vote.
        return sum(client.unanswered_count for client in clients)


def report_failures(folder: Path, _effort: Effort) -> None:
    def rows() -> Iterator[tuple[str, str]]:
        yield CRASH, f"{pause(folder, lambda cluster: killing(cluster, 'b'))[0]:.1f}"
        yield SILENCE, f"{pause(folder, silencing)[0]:.1f}"
        yield TWO_CRASHES, f"{pause(folder, lambda cluster: killing(cluster, 'ab'))[0]:.1f}"
        yield FULL, f"{pause(folder, lambda cluster: sick_disk(cluster.shard('b')[0], 'full', 'write'))[0]:.1f}"
        longest, replaced = pause(folder, lambda cluster: sick_disk(cluster.shard("b")[0], "hang"))
        yield HUNG, f"{longest:.1f}"
        yield REPLACED, f"{replaced:.1f}"
        yield UNANSWERED, str(unanswered_in_rolling_restart(folder))

    Report().table(TITLE, ["", "Apus"], map(list, rows()))
