"""Takes a cluster with the autopilot through its faults: alone, in pairs, and while it grows or drains."""

import itertools
import time
from collections.abc import Sequence

from fleet import Fleet, FleetLayout
from mishaps import Scene, Steps, pause, prepare
from network import Network
from settings import SHARD_COUNT, Settings
from trial import Trial

PAIR_SHARE = 0.5
STEP_SHARE = 0.6


class AutopilotTrial(Trial[FleetLayout]):
    _cluster: Fleet

    def __init__(self, settings: Settings, network: Network) -> None:
        super().__init__(settings, network)
        self._cluster = fleet = Fleet(self._folder, settings)
        self._make_clients(fleet.nodes, others=list(fleet.clones.values()))
        # Each kind comes once before any comes again, so that a short run has them all.
        self._kinds = itertools.cycle(self._chance.sample(settings.kinds, len(settings.kinds)))

    def _form(self) -> FleetLayout:
        return self._cluster.form()

    def _cause_faults(self, before: FleetLayout) -> int:
        fleet, chance, note = self._cluster, self._chance, self._journal.note
        extra_replicas = [node for shard in before.shards for node in shard.replicas[self._settings.replicas :]]
        if surplus := [*before.spares, *extra_replicas]:
            # Each round begins with the same choice of addresses, and without a node that could stand in at once.
            note(f"drain the surplus nodes {surplus}")
            fleet.drain(surplus)
            before = fleet.wait_until(fleet.healthy_layout)
        kinds = self._choose_kinds()
        has_step = not self._settings.is_single and chance.random() < STEP_SHARE
        drained = chance.choice(before.shards) if has_step and len(before.shards) > SHARD_COUNT else None
        note(f"the faults are {kinds}, in {before}")
        scene = Scene(fleet, before, drained, self._network, chance, note, self._settings.recovery_seconds)
        faults = prepare(scene, kinds)
        if drained:
            note(f"drain {list(drained.members)}")
            fleet.drain(drained.members)
        elif has_step:
            note(f"grow by {[fleet.add() for _ in before.shards[0].members]}")
        # The autopilot begins a step within a second, and needs a few seconds for all of them.
        self._interleave([itertools.chain(pause(chance.uniform(0.3, 2.5 if has_step else 1)), each) for each in faults])
        # The clients also write during the remaining steps of the autopilot.
        fleet.wait_until(fleet.healthy_layout)
        note("the cluster is healthy")
        return len(faults)

    def _choose_kinds(self) -> list[str]:
        first = next(self._kinds)
        others = [kind for kind in self._settings.kinds if kind not in (first, "minority")]
        is_pair = others and not self._settings.is_single and self._chance.random() < PAIR_SHARE
        return [first, self._chance.choice(others)] if is_pair else [first]

    def _interleave(self, faults: list[Steps]) -> None:
        for _ in itertools.zip_longest(*faults):
            for server in self._cluster.servers:
                server.check_process()
            time.sleep(0.1)

    def _read_lists(self, keys: Sequence[str]) -> tuple[FleetLayout, dict[str, list[bytes]]]:
        return self._cluster.read_lists(keys)

    def _has_moved(self, slot: int, before: FleetLayout, after: FleetLayout) -> bool:
        old, new = (next(each for each in side.shards if each.primary is side.owner(slot)) for side in (before, after))
        return set(old.members).isdisjoint(new.members)
