"""Gives a fault the facts about its round."""

import math
import random
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass, field

from layout import Layout, Shard, slot_of
from servers import Server
from swarm.clients.ballast import Ballast
from swarm.clients.pipelines import PipelineWriter
from swarm.findings import Check, Finding
from swarm.ledger import Ledger
from swarm.site import Site
from worlds.virtual import VirtualWorld


@dataclass
class Effects:
    """The faults of a round report their effects here, and the checks read them."""

    #: The bytes of the values that one command has read.
    read_bytes: int = 0
    #: Whether a shard was made to refuse or evict for lack of memory.
    is_full: bool = False
    #: Whether `maxmemory` was lowered for a moment.
    had_lower_limit: bool = False
    had_full_spool: bool = False
    had_store_outage: bool = False
    #: Whether each node of a shard has lost its spool.
    has_lost_spools: bool = False
    #: The names of the nodes that a disruption has hit, and of the primaries that were replaced.
    failed_nodes: set[str] = field(default_factory=set)
    #: Those of the failed nodes that may have missed their heartbeats.
    silenced_nodes: set[Server] = field(default_factory=set)
    #: The nodes that a fault has at the moment. No other fault may touch their processes.
    held_nodes: set[Server] = field(default_factory=set)
    #: The hash tags whose reads a hand-over may have made stale.
    stale_tags: set[bytes] = field(default_factory=set)
    #: Whether the second fault has met its moment.
    has_second_fault: bool = False
    findings: list[Finding] = field(default_factory=list)
    #: Checks that need the data at rest. Each yields the symptoms that it finds.
    later_checks: list[tuple[Check, Callable[[], Iterable[str]]]] = field(default_factory=list)
    #: It is closed after the checks.
    cleanup: ExitStack = field(default_factory=ExitStack)

    @property
    def may_have_gap(self) -> bool:
        """Writes never wait for the archive. So it lacks those that found no room, or that no node could upload."""
        return self.had_full_spool or (self.has_lost_spools and self.had_store_outage)


@dataclass(frozen=True)
class Scene:
    site: Site
    standby: Site | None
    third: Site | None
    ballast: Ballast
    ledger: Ledger
    #: Sends a pipeline to each node that is about to be killed.
    last_writer: PipelineWriter
    #: The layout before the faults.
    layout: Layout
    #: All faults of a round aim at this shard, so that they meet.
    shard: Shard
    #: The shard that takes slots in a move.
    partner: Shard
    #: Each fault has its own, because they run in different threads.
    chance: random.Random
    effects: Effects
    #: A fault calls it with the primaries that may pause for a planned failover or a move, and so answer stale reads.
    may_hand_over: Callable[..., None]
    #: An operation calls it before the step that the disruption should meet. It starts the disruption's clock.
    cue: Callable[[], None] = lambda: None

    @property
    def lockstep(self) -> VirtualWorld:
        """The world, for a fault that exists only in lockstep."""
        assert isinstance(self.site.world, VirtualWorld)
        return self.site.world

    def note(self, text: str) -> None:
        self.site.note(text)

    def report(self, check: Check, symptom: str) -> None:
        self.effects.findings.append(Finding(check, symptom))

    def site_of(self, node: Server) -> Site:
        return self.standby if self.standby and node in self.standby.nodes else self.site

    def owns(self, name: str) -> bool:
        """Whether the shard has the key with this name."""
        return self.layout.owner(slot_of(name)) is self.shard.primary

    def hash_tag(self) -> str:
        """Returns a tag that puts a key on the shard."""
        return self.layout.hash_tag(self.shard)

    def log_uniform(self, least: float, most: float) -> float:
        """Makes each order of magnitude equally likely."""
        return math.exp(self.chance.uniform(math.log(least), math.log(most)))
