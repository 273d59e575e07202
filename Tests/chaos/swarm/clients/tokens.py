"""The client whose writes the ledger records, and the keys that keep its tokens."""

import itertools
import time
from collections.abc import Sequence
from typing import Any

from swarm.catalog import Feature
from swarm.clients.client import Client
from swarm.clients.forms import Form
from swarm.draw import Draw
from swarm.ledger import QUEUE_SLOTS, Key, Ledger, Outcome, Write
from swarm.site import Site, Words, ask
from wire import Error, Wire

PREFIX = "ledger:"
TYPES = ("string", "list", "set", "hash", "zset")
KEYS_PER_TYPE = 12
#: After these errors, nothing has changed (docs/gateway.md).
REFUSALS = ("OOM", "EXECABORT", "NOREPLICAS", "MISCONF", "LOADING", "CLUSTERDOWN The command has not run")


def databases_of(draw: Draw) -> list[int]:
    return [*range(3 if Feature.DATABASES in draw else 1), *(QUEUE_SLOTS if Feature.PLACEMENT in draw else ())]


def keys_in(database: int) -> list[Key]:
    return [Key(database, f"{PREFIX}{kind}:{number}".encode()) for kind in TYPES for number in range(KEYS_PER_TYPE)]


def adding(key: Key, token: bytes) -> Words:
    commands: dict[bytes, Words] = {
        b"string": ("APPEND", key.name, token + b" "),
        b"list": ("RPUSH", key.name, token),
        b"set": ("SADD", key.name, token),
        b"hash": ("HSET", key.name, token, 1),
        b"zset": ("ZADD", key.name, 1, token),
    }
    return commands[key.name.split(b":")[1]]


def reading(key: Key) -> Words:
    commands: dict[bytes, Words] = {
        b"string": ("GET", key.name),
        b"list": ("LRANGE", key.name, 0, -1),
        b"set": ("SMEMBERS", key.name),
        b"hash": ("HKEYS", key.name),
        b"zset": ("ZRANGE", key.name, 0, -1),
    }
    return commands[key.name.split(b":")[1]]


def tokens_in(reply: Any) -> list[bytes]:
    return sorted(reply.split() if isinstance(reply, bytes) else reply or [])


def read_tokens(wire: Wire, draw: Draw) -> dict[Key, list[bytes]]:
    tokens: dict[Key, list[bytes]] = {}
    for database in databases_of(draw):
        keys = keys_in(database)
        replies = ask(wire, [("SELECT", database), *map(reading, keys)])[1:]
        tokens |= zip(keys, map(tokens_in, replies), strict=True)
    return tokens


def outcome_of(reply: Any) -> Outcome:
    if isinstance(reply, Error):
        return Outcome.REFUSED if reply.startswith(REFUSALS) else Outcome.UNKNOWN
    has_failed = reply is None or (isinstance(reply, list) and any(isinstance(each, Error) for each in reply))
    return Outcome.UNKNOWN if has_failed else Outcome.ACKNOWLEDGED


class TokenWriter(Client):
    def __init__(self, site: Site, name: str, ledger: Ledger) -> None:
        super().__init__(site, name)
        self._ledger = ledger
        self._tokens = (f"{name}-{number}".encode() for number in itertools.count())

    def _step(self, wire: Wire) -> None:
        chance = self._chance
        database = chance.choice(databases_of(self._site.draw))
        if wire.call("SELECT", database) != "OK":
            return
        keys = chance.sample(keys_in(database), chance.randint(1, 3))
        form = Form.choose(self._site.draw, chance)
        groups = [(key,) for key in keys] if form is Form.PIPELINE else [tuple(keys)]
        self._write(wire, form, [(next(self._tokens), group) for group in groups])

    def _write(self, wire: Wire, form: Form, writes: Sequence[tuple[bytes, tuple[Key, ...]]]) -> None:
        """The last replies belong to the writes, one to each. None stands for a lost reply."""
        replies: list[Any] = [None] * len(writes)
        commands = [adding(key, token) for token, keys in writes for key in keys]
        if form is Form.TRANSACTION:
            # None of them may pass its exemptions on to the writes.
            others: list[Words] = [("PUBLISH", "none", 1), ("SPUBLISH", commands[0][1], 1), ("PING",), ("TIME",)]
            for words in self._chance.sample(others, self._chance.randint(0, 2)):
                commands.insert(self._chance.randint(0, len(commands)), words)
        sent = time.time()
        try:
            replies = wire.pipeline(form.wrap(commands))
        finally:
            for (token, keys), reply in zip(writes, replies[-len(writes) :], strict=True):
                self._ledger.add(Write(token, keys, outcome_of(reply), sent, time.time()))
        if any(isinstance(reply, Error) and "OOM " in reply for reply in replies):
            self._site.note_oom(f"the client of {self._name}")
