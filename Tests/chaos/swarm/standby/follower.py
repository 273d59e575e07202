"""The feature `standby` of the swarm: a second cluster follows the first, and has faults of its own in each round."""

import contextlib
import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from layout import Shard
from servers import Unsettled
from swarm.catalog import DISASTERS, Fault
from swarm.checks.digests import Digests
from swarm.clients.client import running
from swarm.deployment import STANDBY_SHAPE, THIRD_SHAPE
from swarm.faults.scene import Effects
from swarm.site import Site
from swarm.standby.bank import Audits, Bank, Transfers
from swarm.standby.copy_budget import CopyBudget
from swarm.standby.faults import Faults
from swarm.standby.state import differences, follow_again, standby_of, wait_for_present

FAULTS_PER_ROUND = 2


class Follower:
    def __init__(self, source: Site) -> None:
        self.site = standby_of(source, STANDBY_SHAPE)
        #: Its nodes run only during the operation `three-regions`.
        self.third = standby_of(source, THIRD_SHAPE)
        self._source = source
        self._faults = Faults(self.site)
        # Each round has a new bank, because an eviction spoils the sum for good.
        self._banks = (Bank(f"bank-{number}") for number in itertools.count())
        self._bank = next(self._banks)
        self._unanswered: list[str] = []
        self._copies = CopyBudget()

    def start(self) -> None:
        """The first copy meets transactions, and sometimes a fault."""
        self.site.note("start the standby")
        with running([Transfers(self._source, self._bank)]):
            with self._faults.aimed_at_first_copy():
                self.site.fleet.form()
                wait_for_present(self.site)
            self._copies.accept(wait_for_present(self.site))
        self.site.shorten_node_timeout()

    @contextlib.contextmanager
    def playing(self, effects: Effects) -> Iterator[None]:
        """Runs the bank and the standby's own faults, while the caller causes those of the source."""
        self._bank = next(self._banks)
        clients = [Transfers(self._source, self._bank), Audits(self.site, self._bank)]
        with running(clients):
            with ThreadPoolExecutor(1) as operator:
                own_faults = operator.submit(self._cause_faults, effects)
                yield
            own_faults.result()
            if effects.may_have_gap:
                self._follow_again()
            wait_for_present(self.site)
            self.site.fleet.wait_until(self._require_audit)
        self._unanswered = [finding.symptom for client in clients for finding in client.take_findings()]

    def note_operation(self, operation: Fault | None, shard: Shard, effects: Effects) -> None:
        """Some operations change data without the log, so the standby may need a new copy."""
        if operation in DISASTERS:
            self._follow_again()
        if operation in (Fault.LOSE_STANDBY, Fault.PROMOTE, Fault.THREE_REGIONS):
            self._copies.accept(wait_for_present(self.site))
        if operation is Fault.ROLLBACK:
            self._copies.allow_for_rollback(shard)
        if operation is Fault.REMOVE_SHARD:
            self._copies.allow_for_drain(shard, effects.failed_nodes)

    def symptoms(self, expected: Digests, may_have_evicted: bool) -> Iterator[str]:
        yield from self._unanswered
        if not may_have_evicted:
            yield from self._bank.symptoms()
        if excess := self._copies.excess(wait_for_present(self.site)):
            yield f"the standby has made {excess} copies without a reason"
        yield from differences(self.site, expected)
        with self.site.gateway("app") as wire:
            if not str(reply := wire.call("SET", "refused", 1)).startswith("READONLY"):
                yield f"a write on the standby gets the reply {reply}"

    def _follow_again(self) -> None:
        follow_again(self.site)
        self._copies.accept(wait_for_present(self.site))

    def _cause_faults(self, effects: Effects) -> None:
        for _ in range(FAULTS_PER_ROUND):
            self._faults.cause_next(effects)

    def _require_audit(self) -> None:
        if not self._bank.audit_count:
            raise Unsettled("no read on the standby has seen a transfer")
