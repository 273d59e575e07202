"""The cluster of one run, and the ways to reach it while some of its nodes fail."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from fleet import Fleet, retry
from layout import Layout
from servers import Server, Unsettled, Violation
from settings import NODE_TIMEOUT_SECONDS, PATIENCE_SECONDS, Shape
from swarm.deployment import Deployment
from swarm.draw import Draw
from wire import Closed, Error, Wire
from worlds.world import World

#: Short pipelines need little memory on the server.
BATCH_SIZE = 32

Words = Sequence[object]


class Site:
    """With a `source`, the cluster is its standby."""

    def __init__(self, world: World, draw: Draw, source: "Site | None" = None, shape: Shape | None = None) -> None:
        self.world = world
        self.draw = draw
        self.deployment: Deployment = Deployment(world, draw, source.deployment if source else None, shape)
        self.folder = self.deployment.folder
        self.tool = self.deployment.tool
        self.shape = self.deployment.shape
        self.fleet = Fleet(self.deployment, self.shape)
        self.nodes = self.fleet.nodes
        #: Whether a small write has got an OOM error. The check of the round resets it.
        self.has_seen_oom = False
        #: Whether the clients rest.
        self.has_lull = False

    @property
    def running(self) -> list[Server]:
        return self.fleet.running

    def note(self, text: str) -> None:
        self.world.note(text)

    def note_oom(self, client: str) -> None:
        if not self.has_seen_oom:
            self.note(f"{client} gets the first OOM error")
        self.has_seen_oom = True

    def form(self) -> None:
        """In real time, nodes meet with a long node timeout, in which a busy machine ends all TLS handshakes."""
        self.fleet.form()
        self.shorten_node_timeout()

    def shorten_node_timeout(self) -> None:
        self.send([("CONFIG", "SET", "cluster-node-timeout", 1000 * NODE_TIMEOUT_SECONDS)])

    def wait_for_health(self) -> Layout:
        return self.fleet.wait_until(self.fleet.healthy_layout)

    @contextlib.contextmanager
    def gateway(self, user: str = "admin") -> Iterator[Wire]:
        """Connects to the first strict node that accepts clients. Raises Unsettled if the connection fails."""
        for node in filter(lambda node: node.is_strict, self.running):
            try:
                wire = node.connect_to_gateway(PATIENCE_SECONDS, user)
            except OSError:
                continue
            with talking_to(node), wire:
                yield wire
            return
        raise Unsettled("no gateway accepts a client")

    def send(self, commands: Sequence[Words]) -> list[Any]:
        """Sends the administrator's commands to a gateway. A batch in which one fails is sent again."""
        replies: list[Any] = []

        def attempt() -> None:
            try:
                with self.gateway() as wire:
                    while batch := commands[len(replies) : len(replies) + BATCH_SIZE]:
                        replies.extend(ask(wire, batch))
            except Unsettled as reason:
                self.note(f"try again, because {reason}")
                if "OOM " in str(reason):
                    self.note_oom("the administrator")
                raise

        retry(attempt)
        return replies

    def run_cluster_tool(self, *words: object, before_each_attempt: Callable[[], None] = lambda: None) -> None:
        """Runs `apus cluster` on the healthy cluster. It may fail only if roles have changed meanwhile."""

        def attempt() -> None:
            layout = self.fleet.healthy_layout()
            before_each_attempt()
            try:
                self.deployment.run_cluster_tool(layout.primaries[0].host, *words)
            except Violation as error:
                if self.fleet.healthy_layout() != layout:
                    raise Unsettled(str(error)) from error
                raise

        self.fleet.wait_until(attempt)


@contextlib.contextmanager
def talking_to(peer: object) -> Iterator[None]:
    """Turns a lost connection into Unsettled."""
    try:
        yield
    except (OSError, Closed) as error:
        raise Unsettled(f"{peer} does not answer: {error!r:.200}") from error


def ask(wire: Wire, commands: Sequence[Words], batch_size: int = BATCH_SIZE) -> list[Any]:
    """Returns the replies, or raises Unsettled for an error."""
    replies: list[Any] = []
    for start in range(0, len(commands), batch_size):
        batch = commands[start : start + batch_size]
        replies += wire.pipeline(batch)
        for words, reply in zip(batch, replies[start:], strict=True):
            if isinstance(reply, Error):
                raise Unsettled(f"{list(words[:2])!s:.120} gets the reply {reply}")
    return replies
