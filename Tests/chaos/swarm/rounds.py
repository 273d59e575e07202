"""Plays the rounds of a run: the clients work while the faults happen, and then all checks follow."""

import contextlib
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial

from fleet import retry
from layout import Layout
from servers import Server, Unsettled, Violation
from swarm.catalog import OF_REGIONS, WITHOUT_CLIENTS, Control, Fault, Feature
from swarm.checks import copies, progress
from swarm.checks.definitions import Definitions
from swarm.checks.digests import Digests, Original
from swarm.checks.inspection import Expectation, Inspection, ballast_in
from swarm.checks.memory import MemoryWatch
from swarm.clients import ballast, documents, forms
from swarm.clients.cache import Cache
from swarm.clients.cache_databases import CacheRound
from swarm.clients.client import Client, running
from swarm.clients.limited_databases import LimitRound
from swarm.clients.pipelines import PipelineReader, Pipelines, PipelineWriter
from swarm.clients.random_commands import RandomCommands
from swarm.clients.tokens import TokenWriter
from swarm.draw import Round
from swarm.faults import second, topology
from swarm.faults.disruptions import DISRUPTIONS
from swarm.faults.operations import OPERATIONS
from swarm.faults.scene import Effects, Scene
from swarm.findings import Check, Finding
from swarm.ledger import Ledger, Outcome
from swarm.order import Excuses
from swarm.recorded import Histories
from swarm.site import Site
from swarm.standby.follower import Follower

#: The clients get so many writes acknowledged before the faults of a round, and again after them.
WRITES_AROUND_FAULTS = 60
HANG_UP_SHARE = 0.15


class Rounds:
    """The clients and the expectations that last from one round to the next. Create it with an empty cluster."""

    def __init__(self, site: Site, follower: Follower | None) -> None:
        #: Those of the present round.
        self.effects = Effects()
        self.second_fault_count = 0
        self._site = site
        self._follower = follower
        self._chance = random.Random()
        self._played: Counter[Fault | None] = Counter()
        self._ledger = ledger = Ledger()
        self._memory = MemoryWatch(site)
        self._ballast = ballast.Ballast(site)
        self._random_commands = retry(lambda: RandomCommands(site))
        self._cache = Cache(site) if Feature.TRACKING in site.draw else None
        self._pipelines = Pipelines(site)
        self._pipeline_writer = PipelineWriter(site, "pipeline", self._pipelines, ledger)
        self._last_writer = PipelineWriter(site, "last", self._pipelines, ledger)
        self._clients: list[Client] = [self._ballast, self._random_commands]
        self._clients += [self._pipeline_writer, PipelineReader(site, self._pipelines)]
        # In the control, some writer must use a gateway that still reaches the primary.
        further = [f"writer{number}" for number in range(4 if site.draw.control is Control.QUORUM else 0)]
        self._clients += [TokenWriter(site, name, ledger) for name in ("first", "second", *further)]
        self._clients += [self._cache] if self._cache else []
        self._clients += [documents.DocumentWriter(site)] if Feature.SEARCH in site.draw else []
        #: These two have new clients in each round.
        self._caches: CacheRound | None = None
        self._limits: LimitRound | None = None
        self._histories = Histories(site)
        self._definitions = Definitions(site)
        self._ballast_digests = self._load()
        if follower:
            follower.start()

    def play(self, faults: Round) -> list[Finding]:
        site = self._site
        site.note(f"the round {faults} begins")
        # The choices do not depend on the other rounds, so a shorter schedule often fails in the same way.
        lead = faults.operation or faults.disruption
        self._played[lead] += 1
        self._chance.seed(f"round {site.draw.seed} {lead} {self._played[lead]}")
        self.effects = Effects()
        retry(self._random_commands.refill)
        self._pipelines.clear()
        # An abandoned pipeline may still run after the clients have stopped, and some operations need data at rest.
        self._pipeline_writer.hang_up_share = 0 if faults.operation in WITHOUT_CLIENTS else HANG_UP_SHARE
        if Feature.DATABASE_MAXMEMORY in site.draw:
            self._limits = LimitRound(site, self._played.total(), faults)
        if Feature.CACHE_DATABASES in site.draw:
            self._caches = CacheRound(site, self._played.total(), faults, self._new_chance())
        span = self._cause(faults)
        for client in self._clients_of_round:
            client.disconnect()
        self.second_fault_count += self.effects.has_second_fault
        with contextlib.closing(self.effects.cleanup):
            return self._check(span)

    @property
    def _clients_of_round(self) -> list[Client]:
        return [client for each in (self._caches, self._limits) if each for client in each.clients]

    def _load(self) -> Digests:
        """Returns the digests of the ballast."""
        site = self._site
        site.note("load the data")
        self._definitions.define()
        if site.draw.control in (Control.RESERVATIONS, Control.AGES):
            for node in site.running:
                node.call("DEBUG", f"SKIP-{site.draw.control}", 1)
        if Feature.SCRIPTS in site.draw:
            site.send([("FUNCTION", "LOAD", "REPLACE", forms.LIBRARY)])
        for index in documents.SCHEMAS if Feature.SEARCH in site.draw else ():
            documents.create_index(site, index)
        self._ballast.load(self._ballast.numbers)
        if Feature.ARCHIVE in site.draw:
            copies.wait_for_archive(site)
        digests = ballast_in(site.fleet.wait_until(lambda: Original(site.fleet.healthy_layout())).digests)
        if missing := len(self._ballast.numbers) - len(digests):
            raise Violation(f"{missing} keys of the ballast are missing after it was loaded")
        return digests

    # Faults

    def _cause(self, faults: Round) -> tuple[float, float]:
        """Returns the Unix times between which the clients have run without a break."""
        site, start = self._site, time.time()
        with (
            running(self._clients + self._clients_of_round),
            self._follower.playing(self.effects) if self._follower else contextlib.nullcontext(),
        ):
            self._wait_for_writes()
            self._require_pipeline_runs()
            scene = self._scene(topology.prepare(site, faults.operation))
            if faults.operation not in WITHOUT_CLIENTS:
                with self._histories.running(scene.layout, faults), self._watching_progress(faults, scene):
                    self._cause_under_load(faults, scene)
        end = time.time()
        if faults.operation in WITHOUT_CLIENTS:
            with second.aimed(self._with_new_chance(scene), faults.second):
                OPERATIONS[faults.operation](scene)
        if faults.operation in OF_REGIONS:
            self._definitions.define()  # A switch brings the standby's initial passwords (docs/standby.md).
        if self._follower:
            self._follower.note_operation(faults.operation, scene.shard, self.effects)
        self._note_other_failovers(scene)
        return start, end

    def _cause_under_load(self, faults: Round, scene: Scene) -> None:
        site = self._site
        try:
            with second.aimed(self._with_new_chance(scene), faults.second):
                site.has_lull = Feature.LULLS in site.draw
                self._overlap(faults, scene)
                site.wait_for_health()
            site.has_lull = False
            site.wait_for_health()
            site.note("the cluster is healthy")
            self._wait_for_writes()
        except (Unsettled, Violation):
            # Each client would wait for its last reply.
            site.fleet.save_views()
            site.fleet.shut_down()
            raise

    def _scene(self, layout: Layout) -> Scene:
        site, effects = self._site, self.effects
        site.note(f"the cluster has {layout}")
        shard, partner = self._chance.sample(layout.shards, 2)

        def may_hand_over(*primaries: Server) -> None:
            effects.stale_tags |= topology.tags_of(layout, primaries)
            self._histories.expect_hand_over(layout, primaries)

        standby, third = (self._follower.site, self._follower.third) if self._follower else (None, None)
        clients = self._ballast, self._ledger, self._last_writer
        return Scene(site, standby, third, *clients, layout, shard, partner, self._new_chance(), effects, may_hand_over)

    def _overlap(self, faults: Round, scene: Scene) -> None:
        """Begins the disruption shortly before the cue of the operation has ended, or up to a second later."""
        delay_seconds = self._chance.choice([-0.05, -0.005, scene.log_uniform(0.0003, 0.08), 0.02, 0.2, 1])
        other_scene, is_cued = self._with_new_chance(scene), threading.Event()
        handing_over = partial(scene.may_hand_over, *topology.handing_over(scene, faults))

        def cue() -> None:
            handing_over()
            is_cued.set()
            time.sleep(max(0, -delay_seconds))

        def operate() -> None:
            try:
                if faults.operation:
                    OPERATIONS[faults.operation](replace(scene, cue=cue))
            finally:
                is_cued.set()

        handing_over()
        with ThreadPoolExecutor(1) as operator:
            operation = operator.submit(operate)
            is_cued.wait()
            time.sleep(max(0, delay_seconds))
            if faults.disruption:
                DISRUPTIONS[faults.disruption](other_scene)
        operation.result()

    @contextlib.contextmanager
    def _watching_progress(self, faults: Round, scene: Scene) -> Iterator[None]:
        """In real time, a busy machine stalls any shard. The autopilot's moves and a full shard make writes wait."""
        site, effects = self._site, self.effects
        may_wait = faults.operation in (Fault.ADD_SHARD, Fault.REMOVE_SHARD, Fault.OVERFILL)
        if may_wait or Feature.LULLS in site.draw or not site.draw.is_in_lockstep:
            yield
            return
        probes = [progress.Probe(site, scene.layout, shard) for shard in scene.layout.shards]
        with running(probes):
            yield
            end = time.monotonic()
        failed = effects.failed_nodes | {scene.shard.primary.name}
        for symptom in progress.stalls(probes, end, site.wait_for_health(), failed, effects.silenced_nodes):
            scene.report(Check.PROGRESS, symptom)

    def _note_other_failovers(self, scene: Scene) -> None:
        """An operation, the autopilot or a busy machine may have replaced a primary that no disruption has hit."""
        present, failed = self._site.wait_for_health().primaries, self.effects.failed_nodes
        replaced = [node for node in scene.layout.primaries if node not in present and node.name not in failed]
        failed.update(node.name for node in replaced)
        self.effects.stale_tags |= topology.tags_of(scene.layout, replaced)

    def _wait_for_writes(self) -> None:
        start = time.time()

        def require_writes() -> None:
            if (count := self._ledger.count(Outcome.ACKNOWLEDGED, since=start)) < WRITES_AROUND_FAULTS:
                raise Unsettled(f"only {count} writes were acknowledged")

        self._site.fleet.wait_until(require_writes)

    def _require_pipeline_runs(self) -> None:
        """The check of the order would be void if no gateway sent a part of a pipeline as one transaction."""

        def require_run() -> None:
            if all(node.fields("INFO", "gateway")["gateway_pipeline_runs"] == "0" for node in self._site.running):
                raise Unsettled("no gateway has sent a part of a pipeline as a run")

        self._site.fleet.wait_until(require_run)

    def _with_new_chance(self, scene: Scene) -> Scene:
        return replace(scene, chance=self._new_chance())

    def _new_chance(self) -> random.Random:
        """Returns a random source whose use does not change the later choices of the run."""
        return random.Random(self._chance.random())

    # Checks

    def _check(self, span: tuple[float, float]) -> list[Finding]:
        site, effects = self._site, self.effects
        # The statistics also count the keys that the limit of a database has evicted.
        eviction_count = self._memory.take_eviction_count() - (self._limits.evictable_count if self._limits else 0)
        # An eviction while there is room is one finding. The keys that it has taken are no further ones.
        may_have_evicted = Feature.EVICTION in site.draw and (effects.is_full or eviction_count > 0)
        if may_have_evicted:
            self._ledger.allow_evictions(until=time.time())
        failed_nodes, stale_tags = frozenset(effects.failed_nodes), frozenset(effects.stale_tags)
        excuses = Excuses(may_have_evicted, effects.is_full or site.has_seen_oom, failed_nodes, stale_tags)
        effects.findings += self._check_order(excuses) + self._histories.findings(may_have_evicted)
        further = [(Check.DEFINITIONS, self._definitions.symptoms), *effects.later_checks]
        if self._caches:
            facts = effects.has_second_fault, bool(failed_nodes), may_have_evicted
            further.append((Check.CACHES, partial(self._caches.symptoms, *facts)))
        if self._limits:
            further.append((Check.LIMITS, self._limits.symptoms))
        expected = Expectation(
            self._ledger,
            self._cache,
            self._ballast_digests,
            may_have_evicted,
            effects.may_have_gap,
            span,
            self._follower,
            further,
        )
        chance = self._new_chance()
        findings = site.fleet.wait_until(lambda: Inspection(site, expected, chance).findings()) + effects.findings

        seen = [finding for client in self._clients + self._clients_of_round for finding in client.take_findings()]
        if site.has_seen_oom:
            seen.append(Finding(Check.ROOM, "a write was refused with OOM"))
        site.has_seen_oom = False
        if (count := eviction_count + self._memory.take_eviction_count()) > 0:
            seen.append(Finding(Check.ROOM, f"{count} keys were evicted"))
        findings += [each for each in dict.fromkeys(seen) if not (effects.is_full and each.check is Check.ROOM)]
        self._memory.allow_read(effects.read_bytes)
        findings += [Finding(Check.MEMORY, text) for text in self._memory.excesses()]
        if may_have_evicted and not findings:
            self._ballast.load(self._ballast.numbers)
        return findings

    def _check_order(self, excuses: Excuses) -> list[Finding]:
        self._site.note(f"check: {Check.ORDER}")
        found = self._pipelines.judge(excuses)
        return [Finding(Check.ORDER, f"{found[0].text} (the first of {len(found)})")] if found else []
