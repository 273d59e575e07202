"""Gives a fault the facts about its round."""

import itertools
import random
from collections.abc import Callable
from dataclasses import dataclass, field

from fleet import FleetLayout, Shard
from network import Network
from swarm.clients.ballast import Ballast
from swarm.clients.pipelines import PipelineWriter
from swarm.findings import Finding
from swarm.ledger import Ledger
from swarm.site import Site
from workload import slot_of


@dataclass
class Effects:
    """The faults of a round report their effects here, and the checks read them."""

    #: The bytes of the values that one command has read.
    read_bytes: int = 0
    #: The names of the nodes that a disruption has hit, and of the primaries that were replaced.
    failed_nodes: set[str] = field(default_factory=set)
    #: The hash tags whose reads a hand-over may have made stale.
    stale_tags: set[bytes] = field(default_factory=set)
    findings: list[Finding] = field(default_factory=list)


@dataclass(frozen=True)
class Scene:
    site: Site
    network: Network
    ballast: Ballast
    ledger: Ledger
    #: Sends a pipeline to each node that is about to be killed.
    last_writer: PipelineWriter
    #: The layout before the faults.
    layout: FleetLayout
    #: Both faults of a round aim at this shard, so that they meet.
    shard: Shard
    #: Each fault has its own, because they run in different threads.
    chance: random.Random
    effects: Effects
    #: An operation calls it before the step that the disruption should meet. It starts the disruption's clock.
    cue: Callable[[], None] = lambda: None

    def note(self, text: str) -> None:
        self.site.note(text)

    def owns(self, name: str) -> bool:
        """Whether the shard has the key with this name, which has no hash tag."""
        return self.layout.owner(slot_of(f"{{{name}}}")) is self.shard.primary

    def hash_tag(self) -> str:
        """Returns a tag that puts a key on the shard."""
        return next(f"{{{number}}}" for number in itertools.count() if self.owns(str(number)))

    def other_shard(self) -> Shard:
        return self.chance.choice([shard for shard in self.layout.shards if shard != self.shard])
