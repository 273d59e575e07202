"""Chooses the hand-overs and faults of one round. Times are seconds since the start of the round.

A plan stays within the promise of docs/internals/write-quorum.md. A round begins with a healthy cluster, and has at
most `quorum` victims in each shard (one with the quorum 0). A partition only cuts links that end at its victim.
"""

import math
import random
from collections.abc import Sequence
from dataclasses import dataclass, field

from cluster import Layout
from servers import BUS_PORT, Server
from settings import PORT
from workload import SLOTS

#: The clients run for this long before the first command or fault.
LEAD_SECONDS = 0.25


@dataclass(frozen=True)
class HandOver:
    start: float
    #: The node that gets the command.
    server: Server
    command: tuple[object, ...]
    description: str
    slots: Sequence[int]


@dataclass(frozen=True)
class Fault:
    victim: Server
    start: float
    end: float


class Kill(Fault):
    """SIGKILL at the start, and a restart at the end."""


class Stop(Fault):
    """SIGSTOP at the start, and SIGCONT at the end."""


@dataclass(frozen=True)
class Cut(Fault):
    peers: Sequence[Server]
    #: Only connections to this port are cut. The client port carries replication and migrations.
    port: int | None = None
    drops_outgoing: bool = True
    drops_incoming: bool = True


@dataclass
class Plan:
    hand_overs: list[HandOver] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)


class Planner:
    """Makes one plan."""

    def __init__(self, shards: Sequence[Sequence[Server]], layout: Layout, quorum: int, chance: random.Random) -> None:
        self._shards = shards
        self._layout = layout
        self._victims_per_shard = max(quorum, 1)
        self._chance = chance
        self._plan = Plan()

    def isolated_primary(self, seconds: float) -> Plan:
        """Cuts a primary off. Without a quorum, it acknowledges writes that its successor never gets."""
        victim = self._chance.choice(self._layout.primaries)
        return Plan(faults=[Cut(victim, LEAD_SECONDS, LEAD_SECONDS + seconds, self._others(victim))])

    def random_plan(self) -> Plan:
        chance = self._chance
        begin = chance.choices([self._add_failover, self._add_migration, self._add_restarts, None], [8, 9, 2, 1])[0]
        if begin:
            begin(LEAD_SECONDS)
        if chance.random() < 0.3:
            chance.choice([self._add_failover, self._add_migration])(LEAD_SECONDS + self._log_uniform(0.001, 1.5))
        for shard in self._shards:
            for victim in chance.sample(shard, self._victims_per_shard):
                if chance.random() < 0.4 or not self._plan.faults:
                    self._add_faults(victim, LEAD_SECONDS + chance.random(), self._others(victim))
        return self._plan

    def _add_failover(self, start: float) -> None:
        primary = self._chance.choice(self._layout.primaries)
        winner = self._chance.choice([each for each in self._shards[primary.shard] if each is not primary])
        description = f"CLUSTER FAILOVER on {winner}, to replace {primary}"
        self._plan.hand_overs.append(
            HandOver(start, winner, ("CLUSTER", "FAILOVER"), description, self._slots_of(primary))
        )
        self._aim(start, primary, winner)

    def _add_migration(self, start: float) -> None:
        # Only the clients' slots move, so each shard keeps thousands of others.
        first = self._chance.choice(SLOTS)
        source = self._layout.owner(first)
        slots = sorted({first, self._chance.choice(self._slots_of(source))})
        target = self._chance.choice([each for each in self._layout.primaries if each is not source])
        bounds = [bound for slot in slots for bound in (slot, slot)]
        command = ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *bounds, "NODE", target.identifier)
        description = f"CLUSTER MIGRATESLOTS {slots} from {source} to {target}"
        self._plan.hand_overs.append(HandOver(start, source, command, description, slots))
        self._aim(start, source, target)

    def _add_restarts(self, start: float) -> None:
        """Restarts two or all primaries together."""
        end = start + self._chance.choice([0, self._duration()])
        victims = self._chance.sample(self._layout.primaries, self._chance.choice([2, 2, 3]))
        self._plan.faults += [Kill(victim, start, end) for victim in victims]

    def _aim(self, command_time: float, giver: Server, taker: Server) -> None:
        """Adds faults from just before a command until some tens of milliseconds after it."""
        voters = [each for each in self._layout.primaries if each not in (giver, taker)]
        for _ in range(self._chance.choice([1, 1, 2])):
            victim = self._chance.choices([giver, taker, self._chance.choice(voters)], [2, 3, 1])[0]
            is_early = self._chance.random() < 0.25
            delay = -self._log_uniform(0.001, 0.02) if is_early else self._log_uniform(0.0003, 0.08)
            self._add_faults(victim, command_time + delay, [each for each in (giver, taker) if each is not victim])

    def _add_faults(self, victim: Server, start: float, partners: Sequence[Server]) -> None:
        """Adds one or two faults, unless the node is a victim already, or its shard has enough victims."""
        victims = {fault.victim for fault in self._plan.faults if fault.victim.shard == victim.shard}
        if victim in victims or len(victims) >= self._victims_per_shard:
            return
        first = self._fault(victim, start, partners)
        self._plan.faults.append(first)
        if self._chance.random() < 0.35:
            # A process must run again before it gets the next signal. A cut may overlap any fault.
            earliest = first.start if isinstance(first, Cut) else first.end
            self._plan.faults.append(self._fault(victim, earliest + self._log_uniform(0.01, 1), partners))

    def _fault(self, victim: Server, start: float, partners: Sequence[Server]) -> Fault:
        chance, end = self._chance, start + self._duration()
        kind = chance.choices([Kill, Stop, Cut], [3, 1, 6])[0]
        if kind is Kill:
            return Kill(victim, start, chance.choice([start, end]))
        if kind is Stop:
            return Stop(victim, start, end)
        peers = self._others(victim) if chance.random() < 0.7 else [chance.choice(partners)]
        port = chance.choices([None, BUS_PORT, PORT], [4, 4, 2])[0]
        outgoing, incoming = chance.choices([(True, True), (True, False), (False, True)], [3, 1, 1])[0]
        return Cut(victim, start, end, peers, port, outgoing, incoming)

    def _duration(self) -> float:
        """Returns a time below the node timeout, one near a failover, or one that outlasts all timeouts."""
        return self._chance.uniform(*self._chance.choices([(0.02, 0.8), (0.8, 3), (3, 5)], [5, 4, 1])[0])

    def _log_uniform(self, least: float, most: float) -> float:
        """Makes each order of magnitude equally likely, because the speed of the machine is unknown."""
        return math.exp(self._chance.uniform(math.log(least), math.log(most)))

    def _others(self, server: Server) -> list[Server]:
        return [each for shard in self._shards for each in shard if each is not server]

    def _slots_of(self, primary: Server) -> list[int]:
        return [slot for slot in SLOTS if self._layout.owner(slot) is primary]
