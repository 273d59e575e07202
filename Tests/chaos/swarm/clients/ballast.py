"""The values that take most of the memory. They never change, so each copy of the data must have them all."""

import random
from collections.abc import Iterable
from functools import cache

from settings import SHARD_COUNT
from swarm.catalog import Feature
from swarm.clients.client import Client
from swarm.draw import BASE_BYTES, KB, Draw
from swarm.findings import Check
from swarm.site import Site, Words
from wire import Error, Wire

PREFIX = "ballast:"
#: The year 2100, in Unix milliseconds.
DISTANT_EXPIRY = 4_102_444_800_000
#: The sizes lie on both sides of the limits in docs/cold-values.md.
SIZES = (40, 200, 2 * KB, 8 * KB, 30 * KB, 30 * KB, 70 * KB)


def bytes_per_shard(draw: Draw) -> int:
    """The ballast takes less than half of the room. With a tier, it exceeds the free memory."""
    room_bytes = draw.sizes.memory_bytes - BASE_BYTES
    return room_bytes * 5 // 4 if Feature.TIER in draw else room_bytes // 8


def name_of(number: int) -> str:
    return f"{PREFIX}{number}"


def is_string(number: int) -> bool:
    return number % 4 != 0


@cache
def value_of(number: int) -> bytes:
    """A third of the values can be compressed."""
    size, chance = SIZES[number % len(SIZES)], random.Random(number)
    return chance.randbytes(size) if number % 3 else chance.randbytes(size // 8).hex().encode() * 4


class Ballast(Client):
    """Reads random values, and writes them again. So they move between the hot, packed and tiered forms."""

    def __init__(self, site: Site) -> None:
        super().__init__(site, "ballast")
        self.numbers = range(SHARD_COUNT * bytes_per_shard(site.draw) * len(SIZES) // sum(SIZES))

    def load(self, numbers: Iterable[int]) -> None:
        self._site.send([self._writing(number) for number in numbers])

    def _step(self, wire: Wire) -> None:
        number = self._chance.choice(self.numbers)
        name = name_of(number)
        for _ in range(self._chance.randint(1, 2)):
            reply = wire.call("GET", name) if is_string(number) else wire.call("HGET", name, "body")
            # The check after the round decides whether a key may be missing.
            if not reply or isinstance(reply, Error):
                return
            if reply != value_of(number):
                self._report(Check.WRITES, f"a read of {name} has returned other bytes")
        if self._chance.random() < 0.3:
            wire.call(*self._writing(number))

    def _writing(self, number: int) -> Words:
        if not is_string(number):
            return ("HSET", name_of(number), "body", value_of(number), "number", number)
        expires = Feature.EXPIRY in self._site.draw and number % 2 == 1
        return ("SET", name_of(number), value_of(number), *(("PXAT", DISTANT_EXPIRY + number) if expires else ()))
