"""Takes one cluster through the rounds of a draw, until a round has findings."""

import contextlib
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

from fleet import POLL_SECONDS, Fleet
from servers import Exited, Unsettled, Violation
from swarm.catalog import Control, Feature
from swarm.deployment import CountingWire
from swarm.draw import Draw, Round
from swarm.findings import Check, Finding
from swarm.rounds import Rounds
from swarm.site import Site
from swarm.standby.follower import Follower
from swarm.unordered import find_overtaken_write
from worlds.world import World


@dataclass(frozen=True)
class Result:
    #: The draw, with the rounds that have begun.
    draw: Draw
    #: Those of the last round.
    findings: list[Finding]
    #: The commands that the clients have sent to the gateways.
    command_count: int = 0
    second_fault_count: int = 0
    #: Only a run in lockstep has these two.
    virtual_seconds: float = 0
    fingerprint: str = ""

    @property
    def last_round(self) -> Round:
        return self.draw.rounds[-1] if self.draw.rounds else Round()


def run(world: World, draw: Draw) -> Result:
    site = Site(world, draw)
    follower = Follower(site) if Feature.STANDBY in draw else None
    fleets = [site.fleet, follower.site.fleet, follower.third.fleet] if follower else [site.fleet]
    begun, findings, earlier_count = list[Round](), list[Finding](), CountingWire.command_count
    rounds: Rounds | None = None
    try:
        with _ending_at_a_crash(fleets):
            site.form()
            if draw.control is Control.ORDER:
                findings = find_overtaken_write(site)
            else:
                rounds = Rounds(site, follower)
                for each in draw.rounds:
                    begun.append(each)
                    if findings := rounds.play(each):
                        break
    except (Unsettled, Exited, Violation) as problem:
        findings = [*(rounds.effects.findings if rounds else ()), Finding(Check.RECOVERY, str(problem))]
    finally:
        for finding in findings:
            site.note(f"finding: {finding}")
        for fleet in fleets:
            if findings:
                fleet.save_views()
            fleet.shut_down()
    counts = CountingWire.command_count - earlier_count, rounds.second_fault_count if rounds else 0
    return Result(replace(draw, rounds=tuple(begun)), findings, *counts)


@contextlib.contextmanager
def _ending_at_a_crash(fleets: Sequence[Fleet]) -> Iterator[None]:
    """Ends all nodes as soon as one has ended by itself, so that no thread waits for them. Raises Exited then."""
    is_over = threading.Event()

    def watch() -> None:
        try:
            while not is_over.wait(POLL_SECONDS):
                for fleet in fleets:
                    fleet.check_processes()
        except Exited:
            for fleet in fleets:
                fleet.shut_down()
            raise

    with ThreadPoolExecutor(1) as pool:
        watching = pool.submit(watch)
        try:
            yield
        finally:
            is_over.set()
            watching.result()  # A crash is the cause of any other exception.
