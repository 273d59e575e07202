"""Reads the roles and slots as one node sees them, and tells whether a shard is at rest."""

import binascii
import time
from collections.abc import Sequence
from dataclasses import dataclass

from servers import Server, Unsettled
from settings import SLOT_COUNT

ENDED_MIGRATIONS = (b"success", b"failed", b"cancelled")
#: Under load, a replica outside the write quorum is always behind by the batch that it gets within this time.
BATCH_SECONDS = 0.012


def slot_of(key: str | bytes) -> int:
    """Source: Redis Cluster specification, "Hash tags"."""
    name = key.encode() if isinstance(key, str) else key
    tag, brace, _ = name.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if tag and brace else name, 0) % SLOT_COUNT


@dataclass(frozen=True)
class Shard:
    primary: Server
    replicas: tuple[Server, ...]

    @property
    def members(self) -> tuple[Server, ...]:
        return (self.primary, *self.replicas)


@dataclass(frozen=True)
class Layout:
    shards: tuple[Shard, ...]
    spares: tuple[Server, ...]
    #: The first slot, the last slot and the owner of each range.
    ranges: tuple[tuple[int, int, Server], ...]

    def __str__(self) -> str:
        shards = [list(shard.members) for shard in self.shards]
        return f"the shards {shards} with {len(self.ranges)} ranges of slots, and the spare nodes {list(self.spares)}"

    @property
    def primaries(self) -> tuple[Server, ...]:
        return tuple(shard.primary for shard in self.shards)

    def owner(self, slot: int) -> Server:
        return next(owner for first, last, owner in self.ranges if first <= slot <= last)

    def hash_tag(self, shard: Shard) -> str:
        """Returns a tag that puts a key on the shard."""
        tags = (f"{{{number}}}" for number in range(100 * SLOT_COUNT))
        return next(tag for tag in tags if self.owner(slot_of(tag)) is shard.primary)


def plan_of(node: Server) -> dict[str, str]:
    words = [word.decode() for word in node.call("CLUSTER", "PLAN")]
    return dict(zip(words[::2], words[1::2], strict=True))


def row_of(identifier: str, node: Server) -> list[str]:
    """Returns the words of a line in the node's CLUSTER NODES; none if it does not know this id."""
    lines = node.call("CLUSTER", "NODES").decode().splitlines()
    return next((line.split() for line in lines if line.startswith(identifier)), [])


def layout_seen_by(node: Server, members: dict[str, Server]) -> Layout:
    """Returns the layout if the node knows exactly the `members`, at their addresses, and all of them answer."""
    state, table = node.pipeline([("CLUSTER", "INFO"), ("CLUSTER", "NODES")])
    if b"cluster_state:ok" not in state or b"cluster_slots_ok:%d" % SLOT_COUNT not in state:
        raise Unsettled(f"{node} says that slots are down")
    rows = {line.split()[0]: line.split() for line in table.decode().splitlines()}
    if rows.keys() != members.keys():
        raise Unsettled(f"{node} does not know exactly the running nodes; its plan is {plan_of(node)}")
    shards, spares, ranges = [], [], []
    for identifier, member in members.items():
        _, address, flags, followed, _, _, _, link, *slots = row = rows[identifier]
        is_misplaced = followed != "-" and not rows.get(followed, [])[8:]
        if "fail" in flags or link != "connected" or not address.startswith(f"{member.host}:") or is_misplaced:
            raise Unsettled(f"{node} sees {member} as {' '.join(row[1:])}")
        if slots:
            shards.append(Shard(member, tuple(each for name, each in members.items() if rows[name][3] == identifier)))
            spans = [word.split("-") for word in slots if not word.startswith("[")]
            ranges += [(int(span[0]), int(span[-1]), member) for span in spans]
        elif followed == "-":
            spares.append(member)
    return Layout(tuple(shards), tuple(spares), tuple(ranges))


def require_synchronized(primary: Server, replicas: Sequence[Server]) -> None:
    source = primary.fields("INFO", "replication")
    for replica in replicas:
        copy = replica.fields("INFO", "replication")
        if int(copy.get("slave_repl_offset", 0)) < int(source["master_repl_offset"]):
            time.sleep(BATCH_SECONDS)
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
