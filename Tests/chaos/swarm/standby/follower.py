"""The feature `standby` of the swarm: a second cluster follows the first, and has faults of its own in each round."""

import contextlib
import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait

from servers import Unsettled
from swarm.checks.digests import Digests
from swarm.clients.client import running
from swarm.draw import DISASTERS, Fault, Round
from swarm.site import Site
from swarm.standby.bank import Audits, Bank, Transfers
from swarm.standby.faults import Faults
from swarm.standby.state import differences, standby_of, wait_for_present

FAULTS_PER_ROUND = 2
#: These operations change data without the log, so the standby may copy again.
WITH_NEW_COPY = DISASTERS | {Fault.ROLLBACK}
#: After a rollback, the replicas have changes that the log lacks. So each of the failovers of a round may cost a copy.
FAILOVERS_PER_ROUND = 2


class Follower:
    def __init__(self, source: Site) -> None:
        self.site = standby_of(source)
        self._source = source
        self._faults = Faults(self.site)
        # The kernel kills a node when the thread that has started it ends.
        self._operator = ThreadPoolExecutor(1)
        # Each round has a new bank, because an eviction spoils the sum for good.
        self._banks = (Bank(f"bank-{number}") for number in itertools.count())
        self._bank = next(self._banks)
        self._unanswered: list[str] = []
        self._copy_count = 1
        self._may_copy = False
        self._has_rolled_back = False

    def start(self) -> None:
        """The first copy meets transactions, but no failover, which could begin it again."""
        self.site.note("start the standby")
        with running([Transfers(self._source, self._bank)]):
            self.site.fleet.form()
            wait_for_present(self.site)
        self.site.shorten_node_timeout()

    def shut_down(self) -> None:
        self.site.shut_down()
        self._operator.shutdown()

    @contextlib.contextmanager
    def playing(self, faults: Round) -> Iterator[None]:
        """Runs the bank and the standby's own faults, while the caller causes those of the source."""
        self._bank, self._may_copy = next(self._banks), faults.operation in WITH_NEW_COPY
        self._has_rolled_back |= faults.operation is Fault.ROLLBACK
        clients = [Transfers(self._source, self._bank), Audits(self.site, self._bank)]
        with running(clients):
            own_faults = self._operator.submit(self._cause_faults)
            try:
                yield
            finally:
                wait([own_faults])
            own_faults.result()
            wait_for_present(self.site)
            self.site.fleet.wait_until(self._require_audit)
        self._unanswered = [finding.symptom for client in clients for finding in client.take_findings()]

    def symptoms(self, expected: Digests, may_have_evicted: bool) -> Iterator[str]:
        yield from self._unanswered
        if not may_have_evicted:
            yield from self._bank.symptoms()
        copy_count = wait_for_present(self.site)
        if self._may_copy or (self._has_rolled_back and copy_count <= self._copy_count + FAILOVERS_PER_ROUND):
            self._copy_count = copy_count
        if copy_count != self._copy_count:
            yield f"the standby has made {copy_count} copies instead of {self._copy_count}"
        yield from differences(self.site, expected)
        with self.site.gateway("app") as wire:
            if not str(reply := wire.call("SET", "refused", 1)).startswith("READONLY"):
                yield f"a write on the standby gets the reply {reply}"

    def _cause_faults(self) -> None:
        for _ in range(FAULTS_PER_ROUND):
            self._faults.cause_next()

    def _require_audit(self) -> None:
        if not self._bank.audit_count:
            raise Unsettled("no read on the standby has seen a transfer")
