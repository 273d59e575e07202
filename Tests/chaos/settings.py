"""The addresses, the shape and the time limits of a cluster."""

from dataclasses import dataclass

SLOT_COUNT = 16384
SHARD_COUNT = 3
PORT = 7000
HTTP_PORT = 8000
GATEWAY_PORT = 9000
BUS_PORT = PORT + 10000
#: The limit of each wait. Only a failing run reaches it, so it is long enough for a very busy machine.
PATIENCE_SECONDS = 120
#: With the default, a round with a failover would take half a minute.
NODE_TIMEOUT_SECONDS = 3


def host_of(group: int, number: int) -> str:
    return f"127.0.{group + 1}.{number}"


@dataclass(frozen=True)
class Shape:
    """The cluster that the autopilot forms."""

    shard_count: int
    replica_count: int
    #: Its nodes have the addresses of this group, and their clones those of the next.
    group: int

    @property
    def shard_size(self) -> int:
        return self.replica_count + 1

    @property
    def node_count(self) -> int:
        return self.shard_count * self.shard_size

    @property
    def numbers(self) -> range:
        """There are addresses for one more shard, and for one more node."""
        return range(1, self.node_count + self.shard_size + 2)
