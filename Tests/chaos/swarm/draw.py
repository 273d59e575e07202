"""Draws the features, the sizes and the faults of one run from its seed.

Each of the three has its own random source. So an option that forces a feature changes no size, and only removes the
faults that need this feature.
"""

import random
from dataclasses import dataclass, replace

from swarm.catalog import (
    AIMS,
    DISRUPTIONS,
    FEATURE_SHARES,
    ONLY_IN_LOCKSTEP,
    OPERATIONS,
    SECOND_FAULTS,
    WITHOUT_DISRUPTION,
    Control,
    Fault,
    Feature,
    is_possible,
    with_needs,
)

KB = 1 << 10
MB = 1 << 20
#: `maxmemory` includes the base of the process, which reaches about this size.
BASE_BYTES = 12 * MB
#: With TLS, the buffers of several workers and of their links add about so much to the base.
BUFFER_BYTES = 8 * MB
#: No run fills a spool of this size, so its archive must have no gap.
AMPLE_SPOOL_BYTES = 1024 * MB
SECOND_FAULT_SHARE = 0.7


@dataclass(frozen=True)
class Round:
    operation: Fault | None = None
    disruption: Fault | None = None
    second: Fault | None = None

    @classmethod
    def parse(cls, text: str) -> "Round":
        """Reads texts such as `save`, `save+kill+at-election` or `none`. Raises ValueError for anything else."""
        faults = [] if text == "none" else [Fault(name) for name in text.split("+")]
        kinds = [[each for each in faults if each in kind] for kind in (OPERATIONS, DISRUPTIONS, SECOND_FAULTS)]
        parsed = cls(*(next(iter(each), None) for each in kinds))
        if len(parsed.faults) < len(faults) or (parsed.disruption and parsed.operation in WITHOUT_DISRUPTION):
            raise ValueError(f"the faults {text} cannot share a round")
        if parsed.second and parsed.second not in parsed.possible_aims:
            raise ValueError(f"in {text}, no other fault leads to the moment of {parsed.second}")
        return parsed

    def __str__(self) -> str:
        return "+".join(self.faults) or "none"

    @property
    def faults(self) -> tuple[Fault, ...]:
        return tuple(fault for fault in (self.operation, self.disruption, self.second) if fault)

    @property
    def possible_aims(self) -> list[Fault]:
        """The second faults whose moment the other two may bring."""
        return [each for each in SECOND_FAULTS if not AIMS[each].isdisjoint({self.operation, self.disruption})]

    def without(self, *unwanted: Fault) -> "Round":
        rest = Round(*(None if each in unwanted else each for each in (self.operation, self.disruption, self.second)))
        return rest if rest.second in rest.possible_aims else replace(rest, second=None)

    def possible_with(self, features: frozenset[Feature]) -> "Round":
        """Returns the round without the faults that need other features."""
        return self.without(*(fault for fault in self.faults if not is_possible(fault, features)))


@dataclass(frozen=True)
class Sizes:
    """Limits that are so small that a short run reaches them, and the variants of the features."""

    memory_bytes: int
    backlog_bytes: int
    spool_bytes: int
    upload_milliseconds: int
    eviction_policy: str
    worker_count: int

    def __str__(self) -> str:
        return (
            f"memory {self.memory_bytes // MB} MB, backlog {self.backlog_bytes // KB} KB, "
            f"spool {self.spool_bytes // MB} MB"
        )

    @property
    def tier_bytes(self) -> int:
        return 2 * self.memory_bytes


@dataclass(frozen=True)
class Draw:
    seed: int
    features: frozenset[Feature]
    sizes: Sizes
    rounds: tuple[Round, ...]
    is_in_lockstep: bool = True
    control: Control | None = None

    def __contains__(self, feature: Feature) -> bool:
        return feature in self.features

    @property
    def replica_count(self) -> int:
        return 0 if Feature.NO_REPLICAS in self else 1 if Feature.ONE_REPLICA in self else 2

    @property
    def memory_bytes(self) -> int:
        """The `maxmemory`. It leaves room for the ballast, unless a tier can take that."""
        # After a switch, a node has also been an applier. No tier can take the buffers of its links and its copy.
        has_relief = Feature.TIER in self and Feature.STANDBY not in self
        lacks_room = {Feature.TLS, Feature.WORKERS} <= self.features and not has_relief
        return self.sizes.memory_bytes + (BUFFER_BYTES if lacks_room else 0)

    @property
    def spool_bytes(self) -> int:
        """A gap in the archive would cost a standby a second copy."""
        return AMPLE_SPOOL_BYTES if Feature.STANDBY in self else self.sizes.spool_bytes

    @property
    def limits(self) -> str:
        return str(replace(self.sizes, memory_bytes=self.memory_bytes, spool_bytes=self.spool_bytes))

    @property
    def arguments(self) -> str:
        """The options that repeat this draw."""
        rounds = " ".join(map(str, self.rounds)) or "none"
        control = f" --control {self.control}" if self.control else ""
        return f"--seed {self.seed} --features {names_of(self.features)} --faults {rounds}{control}"

    @property
    def command(self) -> str:
        return f"./test {'lockstep' if self.is_in_lockstep else 'chaos'} {self.arguments}"

    def without(self, feature: Feature) -> "Draw":
        features = frozenset(each for each in self.features if feature not in with_needs({each}))
        return replace(self, features=features, rounds=tuple(each.possible_with(features) for each in self.rounds))


@dataclass(frozen=True)
class Wishes:
    """The choices that options have taken from the seed."""

    required: frozenset[Feature | Fault] = frozenset()
    excluded: frozenset[Feature | Fault] = frozenset()
    #: If there are none, the seed draws `round_count` rounds.
    rounds: tuple[Round, ...] = ()
    round_count: int = 3
    is_in_lockstep: bool = True
    control: Control | None = None

    def allows(self, fault: Fault) -> bool:
        return fault not in self.excluded and (self.is_in_lockstep or fault not in ONLY_IN_LOCKSTEP)


def draw(seed: int, wishes: Wishes) -> Draw:
    features = _features(random.Random(f"features {seed}"), wishes)
    rounds = wishes.rounds or _rounds(random.Random(f"faults {seed}"), features, wishes)
    rounds = tuple(each.possible_with(features) for each in rounds)
    return Draw(seed, features, _sizes(random.Random(f"sizes {seed}")), rounds, wishes.is_in_lockstep, wishes.control)


def names_of(features: frozenset[Feature]) -> str:
    return " ".join(feature for feature in Feature if feature in features) or "none"


def _features(chance: random.Random, wishes: Wishes) -> frozenset[Feature]:
    """Adds each drawn feature with those that it needs, unless that would contradict a wish or an earlier feature."""
    drawn = [feature for feature in Feature if chance.random() < FEATURE_SHARES.get(feature, 0.5)]
    features = with_needs(wishes.required)
    for feature in drawn:
        more = features | with_needs({feature})
        if more.isdisjoint(wishes.excluded) and all(is_possible(each, more) for each in more | wishes.required):
            features = more
    return features


def _sizes(chance: random.Random) -> Sizes:
    return Sizes(
        memory_bytes=BASE_BYTES + chance.choice([8, 10]) * MB,
        backlog_bytes=chance.choice([16, 128, 1024]) * KB,
        spool_bytes=chance.choice([2 * MB, 8 * MB, AMPLE_SPOOL_BYTES, AMPLE_SPOOL_BYTES]),
        upload_milliseconds=chance.choice([200, 1000]),
        eviction_policy=chance.choice(["allkeys-lru", "allkeys-lfu", "allkeys-random"]),
        worker_count=chance.choice([2, 4]),
    )


def _rounds(chance: random.Random, features: frozenset[Feature], wishes: Wishes) -> tuple[Round, ...]:
    """Each fault comes once before any comes again. The required ones come first, and add rounds if they must."""

    def deck(faults: tuple[Fault, ...]) -> list[Fault]:
        shuffled = chance.sample(faults, len(faults))
        allowed = [each for each in shuffled if wishes.allows(each) and is_possible(each, features)]
        return sorted(allowed, key=lambda fault: fault not in wishes.required)

    def take(cards: list[Fault]) -> Fault | None:
        cards[:] = cards[1:] + cards[:1]
        return cards[-1] if cards else None

    operations, disruptions = deck(OPERATIONS), deck(DISRUPTIONS)
    due = set(operations + disruptions) & wishes.required
    rounds: list[Round] = []
    while len(rounds) < wishes.round_count or due:
        operation = take(operations)
        first = Round(operation, None if operation in WITHOUT_DISRUPTION else take(disruptions))
        aims = [each for each in deck(SECOND_FAULTS) if each in first.possible_aims]
        has_second = aims and (chance.random() < SECOND_FAULT_SHARE or aims[0] in wishes.required)
        rounds.append(replace(first, second=aims[0] if has_second else None))
        due -= set(first.faults)
        if due and WITHOUT_DISRUPTION.issuperset(operations) and due.isdisjoint(operations):
            operations = []
    return tuple(rounds)
