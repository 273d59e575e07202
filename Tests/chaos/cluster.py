"""Forms a cluster of three shards, and tells whether it is healthy."""

import contextlib
import itertools
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar

from servers import Exited, Server, Unsettled
from settings import PORT, SHARD_COUNT, Settings

SLOT_COUNT = 16384
ENDED_MIGRATIONS = (b"success", b"failed", b"cancelled")

Result = TypeVar("Result")


@dataclass(frozen=True)
class Layout:
    """The roles and slots, as one node sees them."""

    #: The primary of each shard.
    primaries: tuple[Server, ...]
    #: The first slot, the last slot and the owner of each range.
    ranges: tuple[tuple[int, int, Server], ...]

    def owner(self, slot: int) -> Server:
        return next(owner for first, last, owner in self.ranges if first <= slot <= last)


class Servers:
    """The processes of one cluster."""

    def __init__(self, servers: list[Server], settings: Settings) -> None:
        self.servers = servers
        self._limit_seconds = settings.recovery_seconds

    def shut_down(self) -> None:
        for server in self.servers:
            server.kill()
        for server in self.servers:
            with contextlib.suppress(Exited):
                server.wait_for_end()

    def save_views(self) -> None:
        """Writes each node's view of the cluster into its folder."""
        for server in filter(lambda server: server.is_running, self.servers):
            with contextlib.suppress(Unsettled):
                replies = server.pipeline([("CLUSTER", "NODES"), ("CLUSTER", "INFO"), ("INFO", "everything")])
                (server.folder / "view.txt").write_bytes(b"\n".join(replies))

    def wait_until(self, attempt: Callable[[], Result]) -> Result:
        """Repeats `attempt` while it raises Unsettled, up to the limit for a recovery."""
        deadline = time.monotonic() + self._limit_seconds
        while True:
            for server in self.servers:
                server.check_process()
            try:
                return attempt()
            except Unsettled as reason:
                if time.monotonic() > deadline:
                    raise Unsettled(f"after {self._limit_seconds:g} s, {reason}") from reason
            time.sleep(0.15)


class Cluster(Servers):
    def __init__(self, folder: Path, settings: Settings) -> None:
        self.shards = [
            [Server(shard, number + 1, folder, settings) for number in range(settings.replicas + 1)]
            for shard in range(SHARD_COUNT)
        ]
        super().__init__([server for shard in self.shards for server in shard], settings)

    def form(self) -> Layout:
        for server in self.servers:
            server.start()
        for epoch, server in enumerate(self.servers, 1):
            self.wait_until(partial(server.call, "CLUSTER", "SET-CONFIG-EPOCH", epoch))
            server.identifier = server.call("CLUSTER", "MYID").decode()
        for index, (primary, *_) in enumerate(self.shards):
            first, after = (SLOT_COUNT * bound // SHARD_COUNT for bound in (index, index + 1))
            primary.call("CLUSTER", "ADDSLOTSRANGE", first, after - 1)
        for server, other in itertools.combinations(self.servers, 2):
            server.call("CLUSTER", "MEET", other.host, PORT)
        for primary, *replicas in self.shards:
            for replica in replicas:
                self.wait_until(partial(replica.call, "CLUSTER", "REPLICATE", primary.identifier))
        return self.wait_until(self.healthy_layout)

    def healthy_layout(self) -> Layout:
        """Returns the layout if all nodes agree on it, all replicas are synchronized, and no migration runs."""
        layout = self._layout_seen_by(self.servers[0])
        for server in self.servers[1:]:
            if (other := self._layout_seen_by(server)) != layout:
                raise Unsettled(f"{self.servers[0]} sees {layout}, but {server} sees {other}")
        for primary in layout.primaries:
            require_synchronized(primary, [each for each in self.shards[primary.shard] if each is not primary])
            require_no_migration(primary)
        return layout

    def _layout_seen_by(self, server: Server) -> Layout:
        state, table = server.pipeline([("CLUSTER", "INFO"), ("CLUSTER", "NODES")])
        if b"cluster_state:ok" not in state or b"cluster_slots_ok:%d" % SLOT_COUNT not in state:
            raise Unsettled(f"{server} says that slots are down")
        rows = {line.split()[0]: line.split() for line in table.decode().splitlines()}
        if rows.keys() != {each.identifier for each in self.servers}:
            raise Unsettled(f"{server} does not know exactly the nodes of the cluster")
        primaries, ranges = [], []
        for shard in self.shards:
            primary = next((each for each in shard if rows[each.identifier][8:]), None)
            if primary is None:
                raise Unsettled(f"{server} sees no slots in the shard {shard}")
            for member in shard:
                _, _, flags, followed, _, _, _, link, *_ = row = rows[member.identifier]
                expected = "-" if member is primary else primary.identifier
                if "fail" in flags or link != "connected" or followed != expected:
                    raise Unsettled(f"{server} sees the primary {primary}, and {member} as {' '.join(row[2:])}")
            primaries.append(primary)
            spans = [word.split("-") for word in rows[primary.identifier][8:] if not word.startswith("[")]
            ranges += [(int(span[0]), int(span[-1]), primary) for span in spans]
        return Layout(tuple(primaries), tuple(ranges))


def require_synchronized(primary: Server, replicas: Sequence[Server]) -> None:
    source = primary.fields("INFO", "replication")
    for replica in replicas:
        copy = replica.fields("INFO", "replication")
        if (
            copy.get("master_link_status") != "up"
            or copy["master_replid"] != source["master_replid"]
            or int(copy["slave_repl_offset"]) < int(source["master_repl_offset"])
            or not any(f"ip={replica.host}," in line and "state=online" in line for line in source.values())
        ):
            raise Unsettled(f"{replica} has not synchronized with {primary}")


def require_no_migration(primary: Server) -> None:
    for migration in primary.call("CLUSTER", "GETSLOTMIGRATIONS"):
        if migration[migration.index(b"state") + 1] not in ENDED_MIGRATIONS:
            raise Unsettled(f"{primary} has a running migration: {migration}")
