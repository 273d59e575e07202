"""Carries out the plan of a round, and keeps a journal of what happened when."""

import signal
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

from history import wall_clock
from network import Network
from plans import Cut, Fault, HandOver, Kill, Plan, Stop
from wire import Closed, Wire, command
from workload import Workload

BURST_LEAD_SECONDS = 0.12
BURST_SECONDS = 0.25


class Step(NamedTuple):
    #: Seconds since the start of the round.
    due: float
    description: str
    action: Callable[[], None]


class Journal:
    def __init__(self) -> None:
        self.lines: list[str] = []

    def note(self, text: str) -> None:
        self.lines.append(f"{wall_clock(time.monotonic())} {text}")


class Schedule:
    def __init__(self, network: Network, workload: Workload, journal: Journal) -> None:
        self._journal = journal
        self._network = network
        self._workload = workload
        self._unanswered: list[tuple[HandOver, Wire]] = []

    def carry_out(self, plan: Plan) -> None:
        """Returns when all faults have ended. A busy machine delays steps, but keeps their order."""
        steps = [step for hand_over in plan.hand_overs for step in self._steps_of_hand_over(hand_over)]
        steps += [step for fault in plan.faults for step in self._steps_of_fault(fault)]
        start = time.monotonic()
        for step in sorted(steps, key=lambda step: step.due):
            if (seconds := start + step.due - time.monotonic()) > 0:
                time.sleep(seconds)
            step.action()
            if step.description:
                self._journal.note(step.description)
        self._note_replies()

    def _steps_of_hand_over(self, hand_over: HandOver) -> Iterator[Step]:
        burst = partial(self._workload.burst, hand_over.slots, BURST_SECONDS)
        yield Step(hand_over.start - BURST_LEAD_SECONDS, "", burst)
        yield Step(hand_over.start, hand_over.description, partial(self._send, hand_over))

    def _steps_of_fault(self, fault: Fault) -> Iterator[Step]:
        victim = fault.victim
        match fault:
            case Kill():
                yield Step(fault.start, f"kill {victim}", victim.kill)
                yield Step(fault.end, f"start {victim}", victim.start)
            case Stop():
                yield Step(fault.start, f"stop {victim}", partial(victim.send_signal, signal.SIGSTOP))
                yield Step(fault.end, f"continue {victim}", partial(victim.send_signal, signal.SIGCONT))
            case Cut():
                links, matches = describe(fault), packet_matches(fault)
                yield Step(fault.start, f"cut {links}", partial(self._network.drop, matches))
                yield Step(fault.end, f"heal {links}", partial(self._network.deliver, matches))

    def _send(self, hand_over: HandOver) -> None:
        """Does not wait for the reply, because the next fault may be due before it."""
        try:
            wire = hand_over.server.connect(1)
            self._unanswered.append((hand_over, wire))
            wire.send(command(*hand_over.command))
        except OSError as error:
            self._journal.note(f"{hand_over.server} does not get the next command: {error}")

    def _note_replies(self) -> None:
        for hand_over, wire in self._unanswered:
            with wire:
                try:
                    reply = wire.read()
                except (OSError, Closed):
                    reply = "missing"
            self._journal.note(f"the reply to {hand_over.description} was {reply}")
        self._unanswered.clear()


def describe(cut: Cut) -> str:
    arrow = f"{'<' * cut.drops_incoming}-{'>' * cut.drops_outgoing}"
    peers = cut.peers[0] if len(cut.peers) == 1 else "all nodes"
    return f"{cut.victim} {arrow} {peers}" + (f", port {cut.port}" if cut.port else "")


def packet_matches(cut: Cut) -> list[str]:
    """Returns the nftables expressions for the packets that the cut drops."""
    victim, peers = cut.victim.host, f"{{ {', '.join(peer.host for peer in cut.peers)} }}"
    routes = [(victim, peers)] * cut.drops_outgoing + [(peers, victim)] * cut.drops_incoming
    ports = [f"tcp sport {cut.port}", f"tcp dport {cut.port}"] if cut.port else [""]
    return [f"ip saddr {source} ip daddr {target} {port}" for source, target in routes for port in ports]
