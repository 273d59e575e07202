"""Adds the clients of search to the rounds of three fixed shards."""

import contextlib
import random
from collections.abc import Sequence

from cluster import Layout
from gateway_history import GatewayHistory
from history import History
from network import Network
from search_workload import SearchWorkload
from settings import Settings
from transaction_history import TransactionHistory
from trial import HandOverTrial


class SearchTrial(HandOverTrial):
    def __init__(self, settings: Settings, network: Network) -> None:
        super().__init__(settings, network)
        self._search = SearchWorkload(self._cluster.servers, self._workload.lists, random.Random(settings.seed))

    def _form(self) -> Layout:
        super()._form()
        self._cluster.wait_until(lambda: self._search.prepare(self._cluster.healthy_layout()))
        return self._cluster.wait_until(self._cluster.healthy_layout)

    def _further_clients(self, before: Layout) -> contextlib.AbstractContextManager[None]:
        return self._search.running(before)

    def _check(self, histories: Sequence[History], rounds: Sequence[GatewayHistory | TransactionHistory]) -> Layout:
        layout = super()._check(histories, rounds)
        self._cluster.wait_until(self._search.ask_at_rest)
        self._anomalies += self._search.history.anomalies()
        self.tally.counts["searches"] = self._search.history.checked_count
        return layout
