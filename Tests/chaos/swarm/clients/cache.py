"""A client that caches the keys of the ledger, and relies on CLIENT TRACKING to drop them."""

from collections.abc import Mapping, Sequence
from typing import Any

from swarm.clients.client import Client
from swarm.clients.tokens import keys_in, reading, tokens_in
from swarm.ledger import Key
from swarm.site import Site, Words
from wire import Closed, Error, Push, Wire, command


class Cache(Client):
    """It reads a key only if it has no copy. So a copy whose invalidation was lost stays until the check."""

    pause_seconds = 0.01
    moving_share = 0

    def __init__(self, site: Site) -> None:
        super().__init__(site, "cache")
        #: None marks a read that is on its way. An invalidation removes the mark, so that the reply is not kept.
        self._copies: dict[Key, list[bytes] | None] = {}

    def stale_keys(self, tokens: Mapping[Key, Sequence[bytes]]) -> list[Key]:
        """Takes the invalidations that have arrived, and compares the remaining copies with the sorted `tokens`."""
        try:
            if self._wire:
                self._call(self._wire, ("PING",))
        except (OSError, Closed):
            self.disconnect()
        return [key for key, copy in self._copies.items() if copy != tokens[key]]

    def disconnect(self) -> None:
        super().disconnect()
        self._copies.clear()

    def _connect(self) -> Wire:
        wire = super()._connect()
        mode = self._chance.choice([(), (), ("BCAST",)])
        for words in ("HELLO", 3), ("CLIENT", "TRACKING", "ON", *mode):
            if isinstance(reply := self._call(wire, words), Error):
                raise ConnectionError(reply)
        return wire

    def _step(self, wire: Wire) -> None:
        key = self._chance.choice(keys_in(0))
        if key in self._copies:
            self._call(wire, ("PING",))
            return
        self._copies[key] = None
        reply = self._call(wire, reading(key)) if self._chance.random() < 0.7 else self._read_beside_write(wire, key)
        if isinstance(reply, Error):
            self._copies.pop(key, None)
        elif key in self._copies:
            self._copies[key] = tokens_in(reply)

    def _read_beside_write(self, wire: Wire, key: Key) -> Any:
        """The transaction usually spans two shards, so a recovery may commit the read."""
        for words in ("MULTI",), reading(key), ("SET", f"cache:{self._chance.randrange(8)}", 1):
            self._call(wire, words)
        reply = self._call(wire, ("EXEC",))
        return reply if isinstance(reply, Error) else reply[0]

    def _call(self, wire: Wire, words: Words) -> Any:
        wire.send(command(*words))
        while isinstance(reply := wire.read(), Push):
            _, names = reply
            if not names:
                self._copies.clear()
            for name in names or ():
                self._copies.pop(Key(0, name), None)
        return reply
