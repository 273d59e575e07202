"""The settings of one cluster and of its run."""

from dataclasses import dataclass

NODE_TIMEOUT_MILLISECONDS = 1000
SHARD_COUNT = 3


@dataclass(frozen=True)
class Settings:
    seed: int
    replicas: int
    workers: int
    append_only: str
    quorum: int
    #: The greatest number of requests per second, apart from short bursts around hand-overs.
    rate: int
    recovery_seconds: float

    def __str__(self) -> str:
        return (
            f"--seed {self.seed} --replicas {self.replicas} --workers {self.workers} "
            f"--append-only {self.append_only} --quorum {self.quorum}"
        )

    def directives(self) -> dict[str, object]:
        """Returns the configuration that all nodes share."""
        return {
            "cluster-enabled": "yes",
            "cluster-node-timeout": NODE_TIMEOUT_MILLISECONDS,
            "cluster-manual-failover-timeout": NODE_TIMEOUT_MILLISECONDS,
            # The plans of faults rely on each node staying in its shard.
            "cluster-allow-replica-migration": "no",
            # Healthy shards go on writing while another one is down.
            "cluster-require-full-coverage": "no",
            "replica-write-quorum": self.quorum,
            "replica-write-quorum-timeout": 2 * NODE_TIMEOUT_MILLISECONDS,
            "repl-diskless-sync-delay": 0,
            "io-threads": self.workers,
            "appendonly": "no" if self.append_only == "off" else "yes",
            "appendfsync": "always" if self.append_only == "always" else "everysec",
            "save": "",
            "protected-mode": "no",
        }


@dataclass(frozen=True)
class Goal:
    """A run ends when it has these faults and acknowledged writes, or when `seconds` have passed."""

    seconds: float
    faults: int
    writes: int

    @property
    def has_counts(self) -> bool:
        return self.faults > 0 or self.writes > 0

    def is_reached(self, faults: int, writes: int) -> bool:
        return self.has_counts and faults >= self.faults and writes >= self.writes
