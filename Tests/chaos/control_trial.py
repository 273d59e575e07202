"""Shows that the checks of isolation work: on nodes that ignore their reservations, each must find an anomaly."""

import time

from cluster import Layout
from history import ISOLATION, Kind
from network import Network
from settings import Settings
from trial import HandOverTrial

ROUND_SECONDS = 1.5


class ControlTrial(HandOverTrial):
    def __init__(self, settings: Settings, network: Network) -> None:
        super().__init__(settings, network)
        self._found: set[Kind] = set()

    def _form(self) -> Layout:
        layout = super()._form()
        for server in self._cluster.servers:
            server.call("DEBUG", "SKIP-RESERVATIONS", 1)
        return layout

    def _cause_faults(self, before: Layout) -> int:
        time.sleep(ROUND_SECONDS)
        return 0

    def _has_result(self) -> bool:
        self._found |= {anomaly.kind for anomaly in self._anomalies}
        self.tally.counts.update(kind.name for kind in self._found)
        return self._found >= ISOLATION
