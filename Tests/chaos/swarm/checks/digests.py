"""Reads a digest of each key, so that a difference between two copies of the data names its keys."""

import re
from collections.abc import Iterator

from layout import Layout, Shard, require_synchronized
from servers import Server, Unsettled
from settings import PATIENCE_SECONDS
from swarm.clients import ballast, tokens
from swarm.ledger import Key
from swarm.site import Site, Words, ask, talking_to
from wire import Wire

#: The digest of the value, and the time of the expiry.
Digests = dict[Key, tuple[str, int]]

#: No key expires within this time after `postpone_expiries`.
POSTPONEMENT_MILLISECONDS = 900_000
SHOWN_KEYS = 4


def read_digests(wire: Wire) -> Digests:
    digests: Digests = {}
    for database in _used_databases(wire):
        names = ask(wire, [("SELECT", database), ("KEYS", "*")])[1]
        values = ask(wire, [("DEBUG", "DIGEST-VALUE", name) for name in names])
        expiries = ask(wire, [("PEXPIRETIME", name) for name in names], batch_size=512)
        for name, [value], expiry in zip(names, values, expiries, strict=True):
            digests[Key(database, name)] = (value, expiry)
    return digests


def digests_of(node: Server) -> Digests:
    with talking_to(node), node.connect(PATIENCE_SECONDS) as wire:
        wire.call("READONLY")
        return read_digests(wire)


def total_digest(node: Server) -> str:
    """Returns one digest of all data of the node. It is quick, and also covers the expiry times of fields."""
    with talking_to(node), node.connect(PATIENCE_SECONDS) as wire:
        return str(ask(wire, [("DEBUG", "DIGEST", "WITHTIMES")])[0])


def difference(expected: Digests, found: Digests) -> str:
    """Returns an empty text if both are equal."""
    shared = expected.keys() & found.keys()
    kinds = {
        "lacks": expected.keys() - shared,
        "adds": found.keys() - shared,
        "has another value in": {key for key in shared if expected[key][0] != found[key][0]},
        "has another expiry in": {key for key in shared if expected[key][1] != found[key][1]},
    }
    wrong = {verb: sorted(keys) for verb, keys in kinds.items() if keys}
    return ", and ".join(f"{verb} {len(keys)} keys {keys[:SHOWN_KEYS]}" for verb, keys in wrong.items())


def postpone_expiries(site: Site) -> None:
    """Lets no key, field or member expire during the checks, which read the copies one after the other."""
    with site.gateway() as wire:
        for database in _used_databases(wire):
            names = ask(wire, [("SELECT", database), ("KEYS", "*")])[1]
            names = [name for name in names if not name.startswith((ballast.PREFIX.encode(), tokens.PREFIX.encode()))]
            # With GT, a key or field without an expiry stays as it is.
            ask(wire, [("PEXPIRE", name, POSTPONEMENT_MILLISECONDS, "GT") for name in names], batch_size=512)
            types = ask(wire, [("TYPE", name) for name in names], batch_size=512)
            for wanted, listing, expiring, word in (
                ("hash", "HKEYS", "HPEXPIRE", "FIELDS"),
                ("set", "SMEMBERS", "SPEXPIRE", "MEMBERS"),
            ):
                keys = [name for name, kind in zip(names, types, strict=True) if kind == wanted]
                changes: list[Words] = [
                    (expiring, name, POSTPONEMENT_MILLISECONDS, "GT", word, len(elements), *elements)
                    for name, elements in zip(keys, ask(wire, [(listing, name) for name in keys]), strict=True)
                    if elements
                ]
                ask(wire, changes)


class Original:
    """The data of the primaries at rest. Reading them raises Unsettled while the cluster changes."""

    def __init__(self, layout: Layout) -> None:
        self.layout = layout
        self._totals = {shard: total_digest(shard.primary) for shard in layout.shards}
        self.shards = {shard: digests_of(shard.primary) for shard in layout.shards}
        self.digests = {key: digest for digests in self.shards.values() for key, digest in digests.items()}

    def require_unchanged(self) -> None:
        """A command whose client has lost its connection may still run, and a busy machine causes failovers."""
        for shard, total in self._totals.items():
            if shard.primary.call("ROLE")[0] != b"master" or total_digest(shard.primary) != total:
                raise Unsettled(f"the data or the role of {shard.primary} keep changing")

    def differences_of_replicas(self, shard: Shard) -> Iterator[str]:
        require_synchronized(shard.primary, shard.replicas)
        for replica in shard.replicas:
            if total_digest(replica) != self._totals[shard]:
                details = difference(self.shards[shard], digests_of(replica)) or "has another total digest"
                yield f"{replica}, a replica of {shard.primary}, {details}"


def _used_databases(wire: Wire) -> list[int]:
    return [int(number) for number in re.findall(rb"^db(\d+):", ask(wire, [("INFO", "keyspace")])[0], re.MULTILINE)]
