"""Names the features and faults of the swarm, and says which of them go together."""

from collections.abc import Collection
from enum import StrEnum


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
    SYNC_ALWAYS = "sync-always"
    ONE_REPLICA = "one-replica"
    NO_REPLICAS = "no-replicas"
    PER_KEY = "per-key"
    # Further clients
    LISTS = "lists"
    TRANSACTIONS = "transactions"
    MESSAGES = "messages"
    #: The other clients rest during the faults, so that roles change without a write in between.
    LULLS = "lulls"
    #: A full copy passes through a file on the primary, and the replica keeps its old data until it has loaded it.
    OTHER_COPIES = "other-copies"
    CACHE_DATABASES = "cache-databases"
    DATABASE_MAXMEMORY = "database-maxmemory"


#: The share of the seeds that draw a feature, if it is not a half. A feature also brings those that it needs.
FEATURE_SHARES = {
    Feature.TIER: 0.25,
    Feature.TLS: 0.25,
    Feature.SYNC_ALWAYS: 0.25,
    Feature.ONE_REPLICA: 0.15,
    Feature.NO_REPLICAS: 0.15,
    Feature.PER_KEY: 0.25,
    Feature.LISTS: 0.33,
    Feature.TRANSACTIONS: 0.33,
    Feature.MESSAGES: 0.33,
    Feature.LULLS: 0.2,
    Feature.OTHER_COPIES: 0.33,
    Feature.DATABASE_MAXMEMORY: 0.33,
}


class Fault(StrEnum):
    # Operations
    FAILOVER = "failover"
    MOVE_SLOTS = "move-slots"
    MOVE_KEYS = "move-keys"
    ABANDON_MOVE = "abandon-move"
    OVERFILL = "overfill"
    REPLACE_NODE = "replace-node"
    ADD_SHARD = "add-shard"
    REMOVE_SHARD = "remove-shard"
    RENEW_SHARD = "renew-shard"
    FORGET = "forget"
    SAVE = "save"
    LARGE_READ = "large-read"
    FILL = "fill"
    FLUSH = "flush"
    REINDEX = "reindex"
    RESTORE = "restore"
    ROLLBACK = "rollback"
    SCRIPT_BURST = "script-burst"
    LONG_SCRIPTS = "long-scripts"
    STRAIN = "strain"
    PLACE = "place"
    LEAVE = "leave"
    CONSUME = "consume"
    LOSE_SHARD = "lose-shard"
    LOSE_MAJORITY = "lose-majority"
    LOSE_DATA = "lose-data"
    LOSE_CLUSTER = "lose-cluster"
    SWITCH = "switch"
    PROMOTE = "promote"
    LOSE_STANDBY = "lose-standby"
    THREE_REGIONS = "three-regions"
    # Disruptions
    KILL = "kill"
    RESTART = "restart"
    WIPE = "wipe"
    LOSE_FILES = "lose-files"
    OLD_FILES = "old-files"
    CLONE = "clone"
    POWER_LOSS = "power-loss"
    BLACKOUT = "blackout"
    KILL_PRIMARIES = "kill-primaries"
    MINORITY = "minority"
    LAG_AND_KILL = "lag-and-kill"
    STOP = "stop"
    HANG = "hang"
    LIMP = "limp"
    SLOW_NODE = "slow-node"
    WRONG_CLOCK = "wrong-clock"
    PARTITION = "partition"
    DELAY = "delay"
    RESYNC = "resync"
    REFUSE = "refuse"
    STORE_OUTAGE = "store-outage"
    SLOW_DISK = "slow-disk"
    HUNG_DISK = "hung-disk"
    FULL_DISK = "full-disk"
    # Second faults
    AT_ELECTION = "at-election"
    AT_REJOIN = "at-rejoin"
    AT_COPY = "at-copy"
    AT_MOVE = "at-move"
    AT_WRITE = "at-write"
    AT_TOOL = "at-tool"
    ELSEWHERE = "elsewhere"


class Control(StrEnum):
    """A protection that a run switches off, to show that the checks notice."""

    QUORUM = "quorum"
    ORDER = "order"
    RESERVATIONS = "reservations"
    AGES = "ages"
    CACHE = "cache"


def _named(names: str) -> frozenset[Fault]:
    return frozenset(map(Fault, names.split()))


_FAULTS = tuple(Fault)
#: A round has an operation of an administrator or a client, and a disruption at the same time. A second fault aims at
#: a moment that these two bring.
OPERATIONS = _FAULTS[: _FAULTS.index(Fault.KILL)]
DISRUPTIONS = _FAULTS[len(OPERATIONS) : _FAULTS.index(Fault.AT_ELECTION)]
SECOND_FAULTS = _FAULTS[len(OPERATIONS) + len(DISRUPTIONS) :]

DISASTERS = _named("lose-shard lose-majority lose-data lose-cluster")
OF_REGIONS = _named("switch promote lose-standby three-regions")
#: These operations replace data or change the leading side, so only their own clients run meanwhile.
WITHOUT_CLIENTS = _named("restore rollback") | DISASTERS | OF_REGIONS
#: The manual promises nothing for these operations if a node fails meanwhile, or they make nodes fail themselves.
WITHOUT_DISRUPTION = WITHOUT_CLIENTS | _named("move-keys abandon-move overfill renew-shard forget leave strain")
ONLY_IN_LOCKSTEP = frozenset(SECOND_FAULTS) | _named(
    "strain three-regions power-loss blackout slow-node wrong-clock delay slow-disk hung-disk full-disk"
)

_SILENCES = _named("kill restart wipe lose-files old-files power-loss stop partition")
#: For each second fault, the faults that may bring its moment.
AIMS = {
    Fault.AT_ELECTION: _SILENCES | _named("failover replace-node"),
    Fault.AT_REJOIN: _SILENCES | _named("failover replace-node resync"),
    Fault.AT_COPY: _named("wipe lose-files old-files resync replace-node add-shard lose-shard promote"),
    Fault.AT_MOVE: _named("move-slots add-shard remove-shard"),
    Fault.AT_WRITE: _named("failover move-slots save kill restart power-loss resync store-outage"),
    Fault.AT_TOOL: DISASTERS | OF_REGIONS,
    Fault.ELSEWHERE: _SILENCES | _named("slow-disk hung-disk full-disk wrong-clock store-outage"),
}

NEEDS: dict[Feature | Fault, Feature] = {
    Feature.STANDBY: Feature.ARCHIVE,
    Feature.SYNC_ALWAYS: Feature.APPEND_ONLY,
    Feature.NO_REPLICAS: Feature.SYNC_ALWAYS,
    Fault.PLACE: Feature.PLACEMENT,
    Fault.FLUSH: Feature.DATABASES,
    Fault.REINDEX: Feature.SEARCH,
    Fault.STORE_OUTAGE: Feature.ARCHIVE,
    Fault.BLACKOUT: Feature.SYNC_ALWAYS,
    **dict.fromkeys(DISASTERS - {Fault.LOSE_MAJORITY}, Feature.ARCHIVE),
    **dict.fromkeys(OF_REGIONS | {Fault.CONSUME}, Feature.STANDBY),
}

#: The features and faults that each feature rules out.
BARS: dict[Feature, frozenset[Feature | Fault]] = {
    Feature.ONE_REPLICA: frozenset({Feature.NO_REPLICAS, Fault.LOSE_MAJORITY}),
    Feature.NO_REPLICAS: _named(
        "failover replace-node renew-shard forget lose-majority wipe lose-files old-files minority resync "
        "lag-and-kill at-election at-rejoin at-copy"
    ),
    # The server of the consumer would let keys expire by its own clock.
    Feature.EXPIRY: _named("consume"),
}


def with_needs(names: Collection[Feature | Fault]) -> frozenset[Feature]:
    """Returns the features among the names, and all that the names need."""
    needed = [NEEDS[each] for each in names if each in NEEDS]
    return frozenset(each for each in names if isinstance(each, Feature)).union(with_needs(needed) if needed else ())


def is_possible(name: Feature | Fault, features: frozenset[Feature]) -> bool:
    return with_needs({name}) <= features and not any(name in BARS.get(each, ()) for each in features)
