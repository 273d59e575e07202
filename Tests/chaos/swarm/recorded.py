"""Runs the clients that record each request with its times, and checks these histories after the round."""

import contextlib
import math
import random
from collections import Counter
from collections.abc import Iterator, Sequence

from histories.gateway_history import STRING, GatewayHistory
from histories.gateway_workload import GatewayWorkload
from histories.history import Anomaly, History, Kind, Outcome
from histories.message_history import MessageHistory
from histories.message_workload import MessageWorkload
from histories.search_workload import SearchWorkload
from histories.transaction_history import TransactionHistory
from histories.transaction_workload import TransactionWorkload
from histories.workload import Workload
from layout import Layout
from servers import Server, Unsettled, Violation
from settings import PATIENCE_SECONDS
from swarm.catalog import Control, Fault, Feature
from swarm.draw import Round
from swarm.findings import Check, Finding
from swarm.site import Site

#: The requests of each group of clients per second, apart from short bursts.
RATE = 40
#: Without a protection, an anomaly shows only for a moment.
CONTROL_RATE = 1000
BURST_SECONDS = 0.25
#: With only these faults, each message and event arrives once.
PLANNED = {Fault.FAILOVER, Fault.MOVE_SLOTS, Fault.MOVE_KEYS, Fault.SAVE}


class Histories:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._chance = random.Random(f"histories {site.draw.seed}")
        self._cluster_clients = Workload(site.nodes, RATE, self._chance)
        lists = self._lists = self._cluster_clients.lists
        self._gateway = GatewayWorkload(site.nodes, lists, RATE, PATIENCE_SECONDS, self._chance)
        rate = CONTROL_RATE if site.draw.control in (Control.RESERVATIONS, Control.AGES) else RATE
        self._transactions = TransactionWorkload(site.nodes, lists, rate, self._chance)
        self._search = SearchWorkload(site.nodes, lists, self._chance)
        self._messages = MessageHistory()
        self._round_count = 0
        self._is_planned = False
        self._has_run = False
        if Feature.SEARCH in site.draw:
            site.send([self._search.definition])

    @contextlib.contextmanager
    def running(self, layout: Layout, faults: Round) -> Iterator[None]:
        """Runs the clients on new keys."""
        # In real time, a busy machine delays any message.
        self._is_planned = self._site.draw.is_in_lockstep and set(faults.faults) <= PLANNED
        site, draw = self._site, self._site.draw
        self._round_count += 1
        self._has_run = True
        with contextlib.ExitStack() as clients:
            if Feature.LISTS in draw:
                clients.enter_context(self._cluster_clients.running(layout))
                clients.enter_context(self._gateway.running())
            if Feature.TRANSACTIONS in draw:
                clients.enter_context(self._transactions.running(layout))
            if Feature.SEARCH in draw:
                clients.enter_context(self._search.running(layout))
            if Feature.MESSAGES in draw:
                tags = [each.tag for each in self._lists]
                messages = MessageWorkload(f"channel:{self._round_count}", tags, PATIENCE_SECONDS)
                self._messages = messages.history
                clients.enter_context(messages.running(self._chance.sample(site.running, 3), self._chance))
            yield

    def expect_hand_over(self, layout: Layout, primaries: Sequence[Server]) -> None:
        """Makes the clients of these shards fast for a moment. Their reads may be stale for the rest of the round."""
        slots = [each.slot for each in self._lists if layout.owner(each.slot) in primaries]
        self._cluster_clients.burst(slots, BURST_SECONDS)

    def findings(self, may_have_evicted: bool) -> list[Finding]:
        """Needs a healthy cluster without clients. Deletes the keys of the round."""
        site = self._site
        if not self._has_run:
            return []
        self._has_run = False
        site.note(f"check: {Check.HISTORY}")
        site.fleet.wait_until(self._transactions.require_no_records)
        site.fleet.wait_until(self._gateway.require_service)
        lists = self._cluster_clients.take_histories()
        others: list[GatewayHistory | TransactionHistory] = [*self._gateway.take(), *self._transactions.take()]
        keys = [history.key for history in lists] + [key for each in others for key in each.keys]
        final = site.fleet.wait_until(lambda: self._read_at_rest(keys))
        site.send([("DEL", key) for key in keys if final[key]])
        anomalies = self._messages.anomalies(self._is_planned) + self._search_anomalies(may_have_evicted)
        self._require_successes(lists, others)
        if not may_have_evicted:
            anomalies += _anomalies(lists, others, final)
        by_kind = {kind: sorted((a for a in anomalies if a.kind is kind), key=lambda a: a.moment) for kind in Kind}
        return [
            Finding(Check.HISTORY, f"{kind.value}: {found[0].text} (the first of {len(found)})")
            for kind, found in by_kind.items()
            if found
        ]

    def _require_successes(
        self, lists: Sequence[History], others: Sequence[GatewayHistory | TransactionHistory]
    ) -> None:
        """A history without a success has no anomaly, and proves nothing."""
        counts = sum((each.counts for each in others), Counter[str]())
        counts["lists"] = sum(each.count(Outcome.ACKNOWLEDGED) for each in lists)
        counts.update(messages=self._messages.delivery_count, search=self._search.history.checked_count)
        errors = sum((each.other_errors for each in others), Counter[str]())
        self._site.note(f"the histories have {dict(counts)}, and the undefined errors {errors.most_common(3)}")
        for feature in (Feature.LISTS, Feature.TRANSACTIONS, Feature.MESSAGES, Feature.SEARCH):
            if feature in self._site.draw and not counts[feature]:
                raise Violation(f"no request of the feature {feature} has succeeded")

    def _search_anomalies(self, may_have_evicted: bool) -> list[Anomaly]:
        if Feature.SEARCH not in self._site.draw:
            return []
        self._site.fleet.wait_until(self._search.ask_at_rest)
        for document in self._search.history.documents.values() if may_have_evicted else ():
            document.due = math.inf
        return self._search.history.anomalies()

    def _read_at_rest(self, keys: Sequence[str]) -> dict[str, list[bytes]]:
        """A string is returned as a list of one value."""
        requests = [("MGET", key) if STRING in key else ("LRANGE", key, 0, -1) for key in keys]
        # A transaction whose client has given up may still run between the reads of two shards.
        if (replies := self._site.send(requests)) != self._site.send(requests):
            raise Unsettled("the keys keep changing")
        return {key: [value for value in reply if value] for key, reply in zip(keys, replies, strict=True)}


def _anomalies(
    lists: Sequence[History], others: Sequence[GatewayHistory | TransactionHistory], final: dict[str, list[bytes]]
) -> list[Anomaly]:
    found = [anomaly for history in lists for anomaly in history.anomalies(final[history.key])]
    return found + [anomaly for history in others for anomaly in history.anomalies(final)]
