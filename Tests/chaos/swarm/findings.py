"""Names the checks, and describes a check that has failed."""

from dataclasses import dataclass
from enum import StrEnum


class Check(StrEnum):
    #: No node ends by itself, each command gets a reply, and the cluster becomes healthy again.
    RECOVERY = "recovery"
    REPLICAS = "replicas"
    RESTART = "restart"
    BACKUP = "backup"
    ARCHIVE = "archive"
    #: The moments of the archive within the round.
    PAST = "past"
    WRITES = "writes"
    #: The order of the writes of a pipeline.
    ORDER = "order"
    INDEX = "index"
    ROOM = "room"
    MEMORY = "memory"
    TRACKING = "tracking"
    STANDBY = "standby"
    #: The promises that are left in a cache database.
    CACHES = "caches"
    #: Each database keeps to its `database-maxmemory`.
    LIMITS = "limits"
    #: The recorded requests of the features `lists`, `transactions`, `messages` and `search`.
    HISTORY = "history"
    #: Healthy shards take writes, and a shard gets over a sick primary.
    PROGRESS = "progress"
    #: No other node passes for a member, and each key is on the shard that owns its slot.
    OWNER = "owner"
    #: Two sides take writes only in the window that the manual states, and lose only the announced ones.
    REGIONS = "regions"
    FEED = "feed"
    #: Clients that have left leave no trace.
    CLIENTS = "clients"
    DEFINITIONS = "definitions"
    #: A run in lockstep takes the same course each time, and no thread keeps its turn.
    REPETITION = "repetition"


@dataclass(frozen=True)
class Finding:
    check: Check
    symptom: str

    def __str__(self) -> str:
        return f"{self.check}: {self.symptom}"
