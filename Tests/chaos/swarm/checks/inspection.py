"""Runs all checks after a round, while no client runs. A failed check does not keep the others from running."""

import random
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from fleet import retry
from layout import slot_of
from servers import Unsettled, Violation
from swarm.catalog import Feature
from swarm.checks import copies
from swarm.checks.digests import Digests, Original, difference, postpone_expiries, read_digests
from swarm.clients import ballast, tokens
from swarm.clients.cache import Cache
from swarm.clients.documents import index_differences, require_indexed
from swarm.draw import AMPLE_SPOOL_BYTES
from swarm.findings import Check, Finding
from swarm.ledger import Ledger
from swarm.site import Site
from swarm.standby.follower import Follower
from wire import Wire

MOMENTS_PER_ROUND = 5


@dataclass(frozen=True)
class Expectation:
    """The clients' knowledge of the data."""

    ledger: Ledger
    cache: Cache | None
    #: The digests of the ballast after it was loaded.
    ballast: Digests
    may_have_evicted: bool
    may_have_gap: bool
    #: The Unix times between which the clients have run with the faults.
    span: tuple[float, float]
    follower: Follower | None
    further_checks: Sequence[tuple[Check, Callable[[], Iterable[str]]]]


def ballast_in(digests: Digests) -> Digests:
    return {key: digest for key, digest in digests.items() if key.name.startswith(ballast.PREFIX.encode())}


class Inspection:
    """Creating it and `findings` raise Unsettled if the cluster is not at rest. Then try again with a new one."""

    def __init__(self, site: Site, expected: Expectation, chance: random.Random) -> None:
        self._site = site
        self._expected = expected
        self._chance = chance
        layout = site.fleet.healthy_layout()
        if Feature.EXPIRY in site.draw:
            postpone_expiries(site)
        self.original = Original(layout)

    def findings(self) -> list[Finding]:
        checks: list[tuple[Check, Feature | None, Callable[[], Iterable[str]]]] = [
            (Check.WRITES, None, self._writes),
            (Check.OWNER, None, self._owners),
            (Check.REPLICAS, None, self._replicas),
            (Check.INDEX, Feature.SEARCH, self._indexes),
            (Check.TRACKING, Feature.TRACKING, self._cache),
            (Check.RESTART, None, self._restart),
            (Check.BACKUP, None, self._backup),
            (Check.ARCHIVE, Feature.ARCHIVE, self._archive),
            (Check.PAST, Feature.ARCHIVE, self._past),
            (Check.STANDBY, Feature.STANDBY, self._standby),
            *((check, None, symptoms) for check, symptoms in self._expected.further_checks),
        ]
        findings: list[Finding] = []
        for check, feature, symptoms in checks:
            if feature is None or feature in self._site.draw:
                self._site.note(f"check: {check}")
                try:
                    findings += [Finding(check, symptom) for symptom in symptoms()]
                except Violation as error:
                    findings.append(Finding(check, str(error)))
        if findings:
            self.original.require_unchanged()
        return findings

    def _writes(self) -> Iterator[str]:
        with self._site.gateway() as wire:
            yield from _summary(self._expected.ledger.violations(tokens.read_tokens(wire, self._site.draw)))
        expected, found = self._expected.ballast, ballast_in(self.original.digests)
        if self._expected.may_have_evicted:
            expected = {key: digest for key, digest in expected.items() if key in found}
        if text := difference(expected, found):
            yield f"the ballast {text}"

    def _owners(self) -> Iterator[str]:
        """Looks at database 0, whose keys are always in the slots of their names."""
        owner = self.original.layout.owner
        for shard, digests in self.original.shards.items():
            if foreign := [
                key for key in digests if not key.database and owner(slot_of(key.name)) is not shard.primary
            ]:
                yield f"{shard.primary} has keys of slots that it does not own: {foreign[:5]}"

    def _replicas(self) -> Iterator[str]:
        for shard in self.original.layout.shards:
            yield from self.original.differences_of_replicas(shard)

    def _indexes(self) -> list[str]:
        with self._site.gateway() as wire:
            return _index_symptoms(wire)

    def _cache(self) -> Iterator[str]:
        cache = self._expected.cache
        assert cache
        with self._site.gateway() as wire:
            present = tokens.read_tokens(wire, self._site.draw)

        def require_fresh() -> None:
            if keys := cache.stale_keys(present):
                raise Unsettled(f"the cache has stale copies of {keys[:5]}")

        try:
            retry(require_fresh)  # An invalidation may still be on its way.
        except Unsettled as reason:
            yield str(reason)

    def _restart(self) -> Iterator[str]:
        for shard, digests in self.original.shards.items():
            node = self._chance.choice(shard.members)
            with copies.restarted(self._site, node) as wire:
                if text := difference(digests, read_digests(wire)):
                    yield f"a restart from the files of {node} {text}"
                    return  # The folder stays as evidence.

    def _backup(self) -> Iterator[str]:
        with copies.restored(self._site, copies.back_up(self._site)) as wire:
            yield from self._differences("the backup", wire)

    def _archive(self) -> Iterator[str]:
        copies.wait_for_archive(self._site)
        with copies.restored(self._site, copies.extract(self._site)) as wire:
            yield from self._differences("the latest time", wire)

    def _past(self) -> Iterator[str]:
        site, (start, end) = self._site, self._expected.span
        windows = copies.wait_for_archive(site)
        has_gap = not any(first <= start and end <= last for first, last in windows)
        if has_gap and not self._expected.may_have_gap and site.draw.spool_bytes == AMPLE_SPOOL_BYTES:
            yield f"the archive has a gap between {start:.3f} and {end:.3f}: {windows}"
        for moment in sorted(self._chance.uniform(start, end) for _ in range(MOMENTS_PER_ROUND)):
            if not any(first <= moment <= last for first, last in windows):
                continue
            with copies.restored(site, copies.extract(site, moment), "--match", f"{tokens.PREFIX}*") as wire:
                violations = self._expected.ledger.violations(tokens.read_tokens(wire, site.draw), moment)
            for text in _summary(violations):
                yield f"at {moment:.3f} ({time.strftime('%X', time.localtime(moment))}), {text}"
                return

    def _standby(self) -> Iterator[str]:
        follower = self._expected.follower
        assert follower
        yield from follower.symptoms(self.original.digests, self._expected.may_have_evicted)
        if Feature.SEARCH in self._site.draw:
            with follower.site.gateway() as wire:
                yield from _index_symptoms(wire)

    def _differences(self, name: str, wire: Wire) -> Iterator[str]:
        if text := difference(self.original.digests, read_digests(wire)):
            yield f"{name} {text}"
        if Feature.SEARCH in self._site.draw:
            yield from (f"in {name}, {text}" for text in _index_symptoms(wire))


def _index_symptoms(wire: Wire) -> list[str]:
    retry(partial(require_indexed, wire))
    return list(_summary(index_differences(wire)))


def _summary(symptoms: Iterable[str]) -> Iterator[str]:
    """Yields the first symptom with the number of all, if there is any."""
    if found := list(symptoms):
        yield f"{found[0]} (the first of {len(found)})"
