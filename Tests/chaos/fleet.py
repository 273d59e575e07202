"""A cluster that the autopilot forms, grows and drains. Its shards change, so they are read from the nodes."""

import contextlib
import itertools
import shutil
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

from layout import Layout, layout_seen_by, plan_of, require_no_migration, require_synchronized
from servers import Server, Setup, Unsettled
from settings import PATIENCE_SECONDS, Shape
from worlds.world import LOG

POLL_SECONDS = 0.25

Result = TypeVar("Result")


def retry(attempt: Callable[[], Result], seconds: float = PATIENCE_SECONDS) -> Result:
    """Repeats `attempt` while it raises Unsettled."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except Unsettled as reason:
            if time.monotonic() > deadline:
                raise Unsettled(f"after {seconds:g} s, {reason}") from reason
        time.sleep(POLL_SECONDS)


class Fleet:
    def __init__(self, setup: Setup, shape: Shape) -> None:
        self.shape = shape
        self.nodes = [Server(setup, shape.group, number) for number in shape.numbers]
        self._setup = setup
        self._clones: dict[Server, Server] = {}
        self._unused = list(self.nodes)
        self._draining: set[Server] = set()
        self._copy_folders = (setup.folder / "copies" / str(number) for number in itertools.count())

    @property
    def running(self) -> list[Server]:
        return [node for node in self.nodes if node.is_running]

    def start_all(self) -> None:
        for _ in range(self.shape.node_count):
            self._unused.pop(0).start()

    def form(self) -> Layout:
        self.start_all()
        return self.wait_until(self.healthy_layout)

    def shut_down(self) -> None:
        for node in (*self.nodes, *self._clones.values()):
            if process := node.release_process():
                process.kill()

    def save_views(self) -> None:
        """Writes each node's view of the cluster into its folder."""
        for node in self.running:
            with contextlib.suppress(Unsettled):
                replies = node.pipeline([("CLUSTER", "NODES"), ("CLUSTER", "INFO"), ("INFO", "everything")])
                (node.folder / "view.txt").write_bytes(b"\n".join(replies))

    def wait_until(self, attempt: Callable[[], Result]) -> Result:
        """Like `retry`, but raises Exited as soon as a node has ended by itself."""

        def checked_attempt() -> Result:
            self.check_processes()
            return attempt()

        return retry(checked_attempt)

    def check_processes(self) -> None:
        for node in self.nodes:
            node.check_process()

    # Nodes and their folders

    def start_empty(self) -> Server:
        """Starts an empty node at an unused address, and does not wait until it listens."""
        node = self._unused.pop(0)
        node.start()
        return node

    def clone_of(self, node: Server) -> Server:
        """Returns a server at another address, which is no member."""
        if node not in self._clones:
            self._clones[node] = Server(self._setup, self.shape.group + 1, self.nodes.index(node) + 1)
        return self._clones[node]

    def drain(self, nodes: Sequence[Server]) -> None:
        for node in nodes:
            node.call("CLUSTER", "DRAIN")
        self._draining |= set(nodes)

    def copy_folder(self, node: Server) -> Path:
        """Copies the folder of a running node at one moment, as the snapshot of a volume does."""
        copy = next(self._copy_folders)
        node.stop()
        shutil.copytree(node.folder, copy, ignore=shutil.ignore_patterns(LOG))
        node.resume()
        return copy

    def replace_folder(self, node: Server, copy: Path | None) -> None:
        """Kills the server, and gives it the files of `copy`, or none. Its log stays."""
        node.kill()
        remove([path for path in node.folder.iterdir() if path.name != LOG])
        self._draining.discard(node)
        if copy:
            shutil.copytree(copy, node.folder, dirs_exist_ok=True)

    def forget_all(self) -> None:
        """Frees all addresses for a new cluster."""
        for node in self.nodes:
            self.replace_folder(node, None)
        self._unused = list(self.nodes)

    @contextlib.contextmanager
    def configured(self, settings: Mapping[str, object]) -> Iterator[None]:
        """Changes settings on each node that answers, and changes them back. A restart also changes them back."""

        def configure(words: Sequence[object]) -> None:
            for node in self.running:
                with contextlib.suppress(Unsettled):
                    node.call("CONFIG", "SET", *words)

        former = retry(lambda: self.running[0].call("CONFIG", "GET", *settings))
        configure([word for pair in settings.items() for word in pair])
        yield
        configure(former)

    # Health

    def healthy_layout(self) -> Layout:
        """Returns the layout if all nodes agree on it, each shard is complete, and the autopilot has no work left.

        Nodes that have left the cluster are ended.
        """
        self._end_drained_nodes()
        members = {node.call("CLUSTER", "MYID").decode(): node for node in self.running}
        for identifier, node in members.items():
            node.identifier = identifier
        if not members:
            raise Unsettled("no node runs")
        first, *others = members.values()
        layout = layout_seen_by(first, members)
        for node in others:
            if (other := layout_seen_by(node, members)) != layout:
                raise Unsettled(f"{first} sees {layout}, but {node} sees {other}")
        replica_count = self.shape.replica_count
        if len(layout.shards) < self.shape.shard_count or len(layout.spares) > replica_count:
            raise Unsettled(f"the nodes see {layout}")
        for shard in layout.shards:
            if len(shard.replicas) < replica_count:
                raise Unsettled(f"{shard} lacks replicas; the plan is {plan_of(first)}")
            require_synchronized(shard.primary, shard.replicas)
            require_no_migration(shard.primary)
        for node in members.values():
            # The clients use few slots, and the autopilot watches an uneven load for five minutes before it acts.
            if (plan := plan_of(node))["state"] != "idle" and not plan["reason"].endswith("if that lasts."):
                raise Unsettled(f"the plan of {node} is {plan}")
        return layout

    def _end_drained_nodes(self) -> None:
        for node in self.running:
            if "has left" not in plan_of(node)["reason"]:
                continue
            # The node itself tells the others to forget it.
            if any(
                f" {node.host}:".encode() in each.call("CLUSTER", "NODES") for each in self.running if each is not node
            ):
                continue
            if node.is_running:  # A fault may have hit it meanwhile.
                self.replace_folder(node, None)
                self._unused.append(node)
        if self._draining:
            raise Unsettled(f"{self._draining} have not left; the plan is {plan_of(self.running[0])}")


def remove(paths: Sequence[Path]) -> None:
    for path in paths:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
