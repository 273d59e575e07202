"""Takes one cluster through the rounds of a draw, until a round has findings."""

import contextlib
import random
import shutil
import tempfile
import threading
import time
from concurrent.futures import Executor, ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from fleet import FleetLayout
from network import Network
from servers import Exited, Unsettled, Violation
from swarm.checks import copies
from swarm.checks.digests import Digests, Original
from swarm.checks.inspection import Expectation, Inspection, ballast_in
from swarm.checks.memory import MemoryWatch
from swarm.clients import ballast, documents, forms
from swarm.clients.cache import Cache
from swarm.clients.client import Client, running
from swarm.clients.pipelines import PipelineReader, Pipelines, PipelineWriter
from swarm.clients.random_commands import RandomCommands
from swarm.clients.tokens import TokenWriter
from swarm.draw import WITHOUT_CLIENTS, Draw, Fault, Feature, Round
from swarm.faults import topology
from swarm.faults.disruptions import DISRUPTIONS
from swarm.faults.operations import OPERATIONS
from swarm.faults.scene import Effects, Scene
from swarm.findings import Check, Finding
from swarm.ledger import Ledger, Outcome
from swarm.order import Excuses
from swarm.site import Site, retry
from swarm.standby.follower import Follower

#: The clients get so many writes acknowledged before the faults of a round, and again after them.
WRITES_AROUND_FAULTS = 60
HANG_UP_SHARE = 0.15


@dataclass(frozen=True)
class Result:
    #: The draw, with the rounds that have begun.
    draw: Draw
    #: Those of the last round.
    findings: list[Finding]
    write_count: int
    #: The parts of pipelines that the gateways have sent as one transaction. A restarted node forgets its count.
    pipeline_run_count: int
    folder: Path

    @property
    def last_round(self) -> Round:
        return self.draw.rounds[-1] if self.draw.rounds else Round()

    def discard_files(self) -> None:
        shutil.rmtree(self.folder)


def run(draw: Draw, network: Network) -> Result:
    """The caller decides whether the files of the result stay."""
    site = Site(Path(tempfile.mkdtemp(prefix=f"apus-swarm-{draw.seed}-")), draw)
    ledger, begun, findings = Ledger(), list[Round](), list[Finding]()
    rounds: Rounds | None = None
    follower = Follower(site) if Feature.STANDBY in draw else None
    # The kernel kills a node when the thread that has started it ends. So one thread runs all operations.
    with ThreadPoolExecutor(1) as operator:
        try:
            site.form()
            rounds = Rounds(site, network, ledger, operator, follower)
            for each in draw.rounds:
                begun.append(each)
                if findings := rounds.play(each):
                    break
            if not findings and not rounds.pipeline_run_count:
                findings = [Finding(Check.ORDER, "no gateway has sent a part of a pipeline as a run")]
        except (Unsettled, Exited, Violation) as problem:
            findings = [Finding(Check.RECOVERY, str(problem))]
        finally:
            if follower:
                follower.shut_down()
            site.shut_down()
            network.deliver_all()
    write_count, run_count = ledger.count(Outcome.ACKNOWLEDGED), rounds.pipeline_run_count if rounds else 0
    return Result(replace(draw, rounds=tuple(begun)), findings, write_count, run_count, site.folder)


class Rounds:
    """The clients and the expectations that last from one round to the next. Create it with an empty cluster."""

    def __init__(
        self, site: Site, network: Network, ledger: Ledger, operator: Executor, follower: Follower | None
    ) -> None:
        self.pipeline_run_count = 0
        self._site = site
        self._network = network
        self._ledger = ledger
        self._operator = operator
        self._follower = follower
        self._chance = random.Random(f"rounds {site.draw.seed}")
        self._memory = MemoryWatch(site)
        self._ballast = ballast.Ballast(site)
        self._random_commands = retry(lambda: RandomCommands(site))
        self._cache = Cache(site) if Feature.TRACKING in site.draw else None
        self._pipelines = Pipelines(site)
        self._pipeline_writer = PipelineWriter(site, "pipeline", self._pipelines, ledger)
        self._last_writer = PipelineWriter(site, "last", self._pipelines, ledger)
        self._clients: list[Client] = [self._ballast, self._random_commands]
        self._clients += [self._pipeline_writer, PipelineReader(site, self._pipelines)]
        self._clients += [TokenWriter(site, name, ledger) for name in ("first", "second")]
        self._clients += [self._cache] if self._cache else []
        self._clients += [documents.DocumentWriter(site)] if Feature.SEARCH in site.draw else []
        self._ballast_digests = self._load()
        if follower:
            follower.start()

    def play(self, faults: Round) -> list[Finding]:
        site, effects = self._site, Effects()
        site.note(f"the round {faults} begins")
        retry(self._random_commands.refill)
        self._pipelines.clear()
        # An abandoned pipeline may still run after the clients have stopped, and some operations need data at rest.
        self._pipeline_writer.hang_up_share = 0 if faults.operation in WITHOUT_CLIENTS else HANG_UP_SHARE
        before = site.wait_for_health()
        span = self._cause(faults, effects)
        self._note_other_failovers(before, effects)

        is_full = faults.operation is Fault.FILL
        self._count_pipeline_runs()  # Taking the evictions resets all statistics.
        eviction_count = self._memory.take_eviction_count()
        # An eviction while there is room is one finding. The keys that it has taken are no further ones.
        may_have_evicted = Feature.EVICTION in site.draw and (is_full or eviction_count > 0)
        if may_have_evicted:
            self._ledger.allow_evictions(until=time.time())
        failed_nodes, stale_tags = frozenset(effects.failed_nodes), frozenset(effects.stale_tags)
        disorder = self._check_order(Excuses(may_have_evicted, is_full or site.has_seen_oom, failed_nodes, stale_tags))
        expected = Expectation(self._ledger, self._cache, self._ballast_digests, may_have_evicted, span, self._follower)
        chance = self._new_chance()
        findings = site.fleet.wait_until(lambda: Inspection(site, expected, chance).findings()) + effects.findings
        findings += disorder

        seen = [finding for client in self._clients for finding in client.take_findings()]
        if site.has_seen_oom:
            seen.append(Finding(Check.ROOM, "a write was refused with OOM"))
        site.has_seen_oom = False
        if count := eviction_count + self._memory.take_eviction_count():
            seen.append(Finding(Check.ROOM, f"{count} keys were evicted"))
        findings += [finding for finding in dict.fromkeys(seen) if not (is_full and finding.check is Check.ROOM)]
        self._memory.allow_read(effects.read_bytes)
        findings += [Finding(Check.MEMORY, text) for text in self._memory.excesses()]
        if may_have_evicted and not findings:
            self._ballast.load(self._ballast.numbers)
        return findings

    def _check_order(self, excuses: Excuses) -> list[Finding]:
        self._site.note(f"check: {Check.ORDER}")
        found = self._pipelines.judge(excuses)
        return [Finding(Check.ORDER, f"{found[0].text} (the first of {len(found)})")] if found else []

    def _count_pipeline_runs(self) -> None:
        for node in self._site.running:
            self.pipeline_run_count += int(retry(partial(node.fields, "INFO", "gateway"))["gateway_pipeline_runs"])

    def _note_other_failovers(self, before: FleetLayout, effects: Effects) -> None:
        """An operation, the autopilot or a busy machine may have replaced a primary that no disruption has hit."""
        present = self._site.wait_for_health().primaries
        replaced = [node for node in before.primaries if node not in present and node.name not in effects.failed_nodes]
        effects.failed_nodes.update(node.name for node in replaced)
        effects.stale_tags |= topology.tags_of(before, replaced)

    def _load(self) -> Digests:
        """Returns the digests of the ballast."""
        site = self._site
        site.note("load the data")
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

    def _cause(self, faults: Round, effects: Effects) -> tuple[float, float]:
        """Returns the Unix times between which the clients have run without a break."""
        site, start = self._site, time.time()
        with running(self._clients), self._follower.playing(faults) if self._follower else contextlib.nullcontext():
            self._wait_for_writes()
            layout = topology.prepare(site, faults.operation)
            site.note(f"the cluster has {layout}")
            shard = self._chance.choice(layout.shards)
            chance = self._new_chance()
            scene = Scene(
                site, self._network, self._ballast, self._ledger, self._last_writer, layout, shard, chance, effects
            )
            if faults.operation not in WITHOUT_CLIENTS:
                effects.stale_tags |= topology.stale_tags(scene, faults)
                self._overlap(faults, scene)
                site.wait_for_health()
                site.note("the cluster is healthy")
                self._wait_for_writes()
        end = time.time()
        if faults.operation in WITHOUT_CLIENTS:
            OPERATIONS[faults.operation](scene)
        return start, end

    def _overlap(self, faults: Round, scene: Scene) -> None:
        """Begins the disruption shortly before the cue of the operation has ended, or up to a second later."""
        delay_seconds = self._chance.choice([-0.05, -0.05, 0.002, 0.02, 0.2, 1])
        other_scene, is_cued = replace(scene, chance=self._new_chance()), threading.Event()

        def cue() -> None:
            is_cued.set()
            time.sleep(max(0, -delay_seconds))

        def operate() -> None:
            try:
                if faults.operation:
                    OPERATIONS[faults.operation](replace(scene, cue=cue))
            finally:
                is_cued.set()

        operation = self._operator.submit(operate)
        try:
            is_cued.wait()
            time.sleep(max(0, delay_seconds))
            if faults.disruption:
                DISRUPTIONS[faults.disruption](other_scene)
        finally:
            wait([operation])
        operation.result()

    def _wait_for_writes(self) -> None:
        start = time.time()

        def require_writes() -> None:
            if (count := self._ledger.count(Outcome.ACKNOWLEDGED, since=start)) < WRITES_AROUND_FAULTS:
                raise Unsettled(f"only {count} writes were acknowledged")

        self._site.fleet.wait_until(require_writes)

    def _new_chance(self) -> random.Random:
        """Returns a random source whose use does not change the later choices of the run."""
        return random.Random(self._chance.random())
