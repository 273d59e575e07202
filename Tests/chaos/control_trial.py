"""Shows that the checks of isolation work: they must find anomalies on nodes that ignore reservations or ages."""

import time

from cluster import Layout
from history import ISOLATION, Kind
from network import Network
from settings import Settings
from trial import HandOverTrial

ROUND_SECONDS = 1.5
#: The anomalies that must appear without each protection.
EXPECTED = {"reservations": ISOLATION, "ages": {Kind.UNBALANCED}}


class ControlTrial(HandOverTrial):
    def __init__(self, settings: Settings, network: Network) -> None:
        super().__init__(settings, network)
        self._found: set[Kind] = set()
        self._skipped = settings.skipped

    def _form(self) -> Layout:
        layout = super()._form()
        for server in self._cluster.servers:
            server.call("DEBUG", f"SKIP-{self._skipped}", 1)
        return layout

    def _cause_faults(self, before: Layout) -> int:
        time.sleep(ROUND_SECONDS)
        return 0

    def _has_result(self) -> bool:
        self._found |= {anomaly.kind for anomaly in self._anomalies}
        self.tally.counts.update(kind.name for kind in self._found)
        return self._found >= EXPECTED[self._skipped]
