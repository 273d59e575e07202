"""Draws the features, the sizes and the faults of one run from its seed.

Each of the three has its own random source. So an option that forces a feature changes no size, and only removes the
faults that need this feature.
"""

import random
from dataclasses import dataclass, replace
from enum import StrEnum

KB = 1 << 10
MB = 1 << 20
#: `maxmemory` includes the base of the process, which reaches about this size.
BASE_BYTES = 12 * MB
#: With TLS, the buffers of several workers and of their links add about so much to the base.
BUFFER_BYTES = 8 * MB


class Feature(StrEnum):
    ARCHIVE = "archive"
    COMPRESSION = "compression"
    TIER = "tier"
    SEARCH = "search"
    SCRIPTS = "scripts"
    EXPIRY = "expiry"
    EVICTION = "eviction"
    DATABASES = "databases"
    TRACKING = "tracking"
    TLS = "tls"
    APPEND_ONLY = "append-only"
    WORKERS = "workers"
    RENAMING = "renaming"
    PLACEMENT = "placement"
    STANDBY = "standby"


class Fault(StrEnum):
    # Operations
    FAILOVER = "failover"
    MOVE_SLOTS = "move-slots"
    MOVE_KEYS = "move-keys"
    REPLACE_NODE = "replace-node"
    ADD_SHARD = "add-shard"
    REMOVE_SHARD = "remove-shard"
    SAVE = "save"
    LARGE_READ = "large-read"
    FILL = "fill"
    FLUSH = "flush"
    REINDEX = "reindex"
    RESTORE = "restore"
    ROLLBACK = "rollback"
    SCRIPT_BURST = "script-burst"
    LONG_SCRIPTS = "long-scripts"
    PLACE = "place"
    LOSE_SHARD = "lose-shard"
    LOSE_MAJORITY = "lose-majority"
    # Disruptions
    KILL = "kill"
    RESTART = "restart"
    WIPE = "wipe"
    STOP = "stop"
    PARTITION = "partition"
    RESYNC = "resync"
    STORE_OUTAGE = "store-outage"
    SLOW_DISK = "slow-disk"
    HANG = "hang"


#: A round has an operation of an administrator or a client, and a disruption at the same time.
OPERATIONS = tuple(Fault)[: tuple(Fault).index(Fault.KILL)]
DISRUPTIONS = tuple(Fault)[len(OPERATIONS) :]
DISASTERS = frozenset({Fault.LOSE_SHARD, Fault.LOSE_MAJORITY})
#: These operations replace data, so no client runs meanwhile.
WITHOUT_CLIENTS = frozenset({Fault.RESTORE, Fault.ROLLBACK}) | DISASTERS
#: The manual promises nothing for these operations if a node fails meanwhile.
WITHOUT_DISRUPTION = WITHOUT_CLIENTS | {Fault.MOVE_KEYS}
#: A run has these features and faults only if an option names them.
ON_REQUEST = (
    frozenset[Feature | Fault]({Feature.STANDBY, Fault.SCRIPT_BURST, Fault.LONG_SCRIPTS, Fault.HANG}) | DISASTERS
)
NEEDS: dict[Feature | Fault, Feature] = {
    Feature.STANDBY: Feature.ARCHIVE,
    Fault.LOSE_SHARD: Feature.ARCHIVE,
    Fault.PLACE: Feature.PLACEMENT,
    Fault.FLUSH: Feature.DATABASES,
    Fault.REINDEX: Feature.SEARCH,
    Fault.STORE_OUTAGE: Feature.ARCHIVE,
    Fault.SLOW_DISK: Feature.TIER,
}


@dataclass(frozen=True)
class Round:
    operation: Fault | None = None
    disruption: Fault | None = None

    @classmethod
    def parse(cls, text: str) -> "Round":
        """Reads `save`, `kill`, `save+kill` or `none`. Raises ValueError for anything else."""
        faults = [] if text == "none" else [Fault(name) for name in text.split("+")]
        operations, disruptions = ([each for each in faults if each in kind] for kind in (OPERATIONS, DISRUPTIONS))
        if len(operations) > 1 or len(disruptions) > 1 or (disruptions and WITHOUT_DISRUPTION.intersection(operations)):
            raise ValueError(f"the faults {text} cannot share a round")
        return cls(next(iter(operations), None), next(iter(disruptions), None))

    def __str__(self) -> str:
        return "+".join(self.faults) or "none"

    @property
    def faults(self) -> tuple[Fault, ...]:
        return tuple(fault for fault in (self.operation, self.disruption) if fault)

    def possible_with(self, features: frozenset[Feature]) -> "Round":
        """Returns the round without the faults that need another feature."""
        pair = (self.operation, self.disruption)
        return Round(*(fault if fault and is_possible(fault, features) else None for fault in pair))


@dataclass(frozen=True)
class Sizes:
    """Limits that are so small that a short run reaches them, and the variants of the features."""

    memory_bytes: int
    backlog_bytes: int
    spool_bytes: int
    upload_milliseconds: int
    eviction_policy: str
    fsync_policy: str
    worker_count: int

    def __str__(self) -> str:
        return (
            f"memory {self.memory_bytes // MB} MB, backlog {self.backlog_bytes // KB} KB, "
            f"spool {self.spool_bytes // MB} MB"
        )

    @property
    def tier_bytes(self) -> int:
        return 4 * self.memory_bytes


#: No run fills a spool of this size, so its archive must have no gap.
AMPLE_SPOOL_BYTES = 1024 * MB


@dataclass(frozen=True)
class Draw:
    seed: int
    features: frozenset[Feature]
    sizes: Sizes
    rounds: tuple[Round, ...]

    def __contains__(self, feature: Feature) -> bool:
        return feature in self.features

    @property
    def memory_bytes(self) -> int:
        """The `maxmemory`. It leaves room for the ballast, unless a tier can take that."""
        lacks_room = {Feature.TLS, Feature.WORKERS} <= self.features and Feature.TIER not in self
        return self.sizes.memory_bytes + (BUFFER_BYTES if lacks_room else 0)

    @property
    def spool_bytes(self) -> int:
        """A gap in the archive would cost a standby a second copy."""
        return AMPLE_SPOOL_BYTES if Feature.STANDBY in self else self.sizes.spool_bytes

    @property
    def limits(self) -> str:
        return str(replace(self.sizes, memory_bytes=self.memory_bytes, spool_bytes=self.spool_bytes))

    @property
    def command(self) -> str:
        """The command that repeats this draw."""
        rounds = " ".join(map(str, self.rounds))
        return f"./test chaos --swarm --seed {self.seed} --features {names_of(self.features)} --faults {rounds}"

    def without(self, feature: Feature) -> "Draw":
        features = self.features - {feature} - {each for each, needed in NEEDS.items() if needed is feature}
        return replace(self, features=features, rounds=tuple(each.possible_with(features) for each in self.rounds))


@dataclass(frozen=True)
class Wishes:
    """The choices that options have taken from the seed."""

    required: frozenset[Feature | Fault] = frozenset()
    excluded: frozenset[Feature | Fault] = frozenset()
    #: If there are none, the seed draws `round_count` rounds.
    rounds: tuple[Round, ...] = ()
    round_count: int = 3


def draw(seed: int, wishes: Wishes) -> Draw:
    features = _features(random.Random(f"features {seed}"), wishes)
    rounds = wishes.rounds or _rounds(random.Random(f"faults {seed}"), features, wishes)
    sizes = _sizes(random.Random(f"sizes {seed}"))
    return Draw(seed, features, sizes, tuple(each.possible_with(features) for each in rounds))


def is_possible(fault: Fault, features: frozenset[Feature]) -> bool:
    return fault not in NEEDS or NEEDS[fault] in features


def names_of(features: frozenset[Feature]) -> str:
    return " ".join(feature for feature in Feature if feature in features) or "none"


def _features(chance: random.Random, wishes: Wishes) -> frozenset[Feature]:
    drawn = {feature for feature in Feature if chance.random() < 0.5} - ON_REQUEST
    needed = {feature for each, feature in NEEDS.items() if each in wishes.required}
    return frozenset(each for each in Feature if each in drawn | needed | wishes.required) - wishes.excluded


def _sizes(chance: random.Random) -> Sizes:
    return Sizes(
        memory_bytes=BASE_BYTES + chance.choice([8, 10]) * MB,
        backlog_bytes=chance.choice([16, 128, 1024]) * KB,
        spool_bytes=chance.choice([2 * MB, 8 * MB, AMPLE_SPOOL_BYTES, AMPLE_SPOOL_BYTES]),
        upload_milliseconds=chance.choice([200, 1000]),
        eviction_policy=chance.choice(["allkeys-lru", "allkeys-lfu", "allkeys-random"]),
        fsync_policy=chance.choice(["everysec", "always"]),
        worker_count=chance.choice([2, 4]),
    )


def _rounds(chance: random.Random, features: frozenset[Feature], wishes: Wishes) -> tuple[Round, ...]:
    """Each fault comes once before any comes again. The required ones come first, and add rounds if they must."""

    def deck(faults: tuple[Fault, ...]) -> list[Fault]:
        offered = [each for each in faults if each not in ON_REQUEST - wishes.required]
        shuffled = chance.sample(offered, len(offered))
        allowed = [each for each in shuffled if each not in wishes.excluded and is_possible(each, features)]
        return sorted(allowed, key=lambda fault: fault not in wishes.required)

    def take(cards: list[Fault]) -> Fault | None:
        cards[:] = cards[1:] + cards[:1]
        return cards[-1] if cards else None

    operations, disruptions = deck(OPERATIONS), deck(DISRUPTIONS)
    due = set(operations + disruptions) & wishes.required
    rounds: list[Round] = []
    while len(rounds) < wishes.round_count or due:
        operation = take(operations)
        rounds.append(Round(operation, None if operation in WITHOUT_DISRUPTION else take(disruptions)))
        due -= set(rounds[-1].faults)
        if due and WITHOUT_DISRUPTION.issuperset(operations) and due.isdisjoint(operations):
            operations = []
    return tuple(rounds)
