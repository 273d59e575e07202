"""The feature `cache-databases`: clients use caches beside the others, and the directive changes while they run."""

import itertools
import random
import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any

from servers import Unsettled
from settings import PATIENCE_SECONDS
from swarm.cached import FIRST_VALUE, Access, CacheHistory
from swarm.catalog import Control, Fault
from swarm.clients.client import Client
from swarm.clients.forms import Form
from swarm.clients.tokens import keys_in, outcome_of
from swarm.deployment import CACHE_DATABASES, CHANGING_DATABASE, words_of
from swarm.draw import Round
from swarm.ledger import Key, Outcome
from swarm.site import Site, Words
from wire import Error, Wire, command

#: The first is spread over all shards. With the feature `placement`, the second is on one.
WRITTEN_CACHES = (3, 12)
KEY_COUNT = 12
#: No client deletes the other strings, so not even a crash excuses a miss of them.
DELETED_COUNT = 4
TRANSACTION_SHARE = 0.15
#: These disruptions end no primary without a hand-over, so a cache loses nothing.
HARMLESS = {None, Fault.RESTART, Fault.CLONE, Fault.RESYNC, Fault.REFUSE, Fault.STORE_OUTAGE}
#: The end of the error for a split write (docs/gateway.md).
PARTLY_APPLIED = "(Other shards have applied their part of the command.)"


class CacheWriter(Client):
    """Has keys of its own for one round. They lie in the slots of the ledger, which the moves choose."""

    pause_seconds = 0.05

    def __init__(self, site: Site, name: str, database: int) -> None:
        super().__init__(site, name)
        self.database = database
        self.history = CacheHistory()
        tags = [key.name.decode() for key in self._chance.sample(keys_in(0), KEY_COUNT)]
        self.lists = [Key(database, f"{{{tag}}}{name}:list".encode()) for tag in tags]
        self.strings = [Key(database, f"{{{tag}}}{name}:string".encode()) for tag in tags]
        self._tokens = (f"{name}-{number}".encode() for number in itertools.count())

    def _step(self, wire: Wire) -> None:
        if wire.call("SELECT", self.database) != "OK":
            return
        if self._chance.random() < TRANSACTION_SHARE:
            return self._append_atomically(wire)
        commands = [self._command() for _ in range(self._chance.randint(1, 16))]
        replies: list[Any] = []
        try:
            wire.send(b"".join(command(*words) for words in commands))
            while len(replies) < len(commands):
                replies.append(wire.read())
        finally:
            for words, reply in itertools.zip_longest(commands, replies, fillvalue=Error("no reply")):
                self._record(words, reply)

    def _append_atomically(self, wire: Wire) -> None:
        token, keys, reply = next(self._tokens), self._chance.sample(self.lists, self._chance.randint(2, 3)), None
        form = Form.choose_atomic(self._site.draw, self._chance)
        try:
            reply = wire.pipeline(form.wrap([("RPUSH", key.name, token) for key in keys]))[-1]
        finally:
            self.history.add_append(token, keys, outcome_of(reply))

    def _command(self) -> Words:
        chance, token = self._chance, next(self._tokens)
        names = [key.name for key in chance.sample(self.strings, 3)]
        choices: list[Words] = [
            *[("RPUSH", chance.choice(self.lists).name, token)] * 3,
            ("SET", names[0], token),
            ("MSET", *(word for name in names for word in (name, token))),
            ("DEL", *(key.name for key in chance.sample(self.strings[:DELETED_COUNT], 2))),
            ("GET", names[0]),
            ("MGET", *names),
        ]
        return chance.choice(choices)

    def _record(self, words: Any, reply: Any) -> None:
        name, *arguments = words
        error, key_of = reply if isinstance(reply, Error) else "", partial(Key, self.database)
        outcome = Outcome.UNKNOWN if error.endswith(PARTLY_APPLIED) else outcome_of(reply)
        if "OOM " in error:
            self._site.note_oom(f"the client of {self._name}")
        if name == "RPUSH":
            self.history.add_append(arguments[1], [key_of(arguments[0])], outcome)
        elif name in ("SET", "MSET"):
            for key in arguments[::2]:
                self.history.add_access(key_of(key), Access(arguments[1], outcome))
        elif name == "DEL":
            for key in arguments:
                self.history.add_access(key_of(key), Access(None, outcome))
        elif not error:
            for key, value in zip(arguments, reply if name == "MGET" else [reply], strict=True):
                self.history.add_access(key_of(key), Access(value or None))


class Switcher(Client):
    """Makes one further database a cache, and then a database of data again."""

    pause_seconds = 0.3
    moving_share = 0.2

    def _connect(self) -> Wire:
        if not (nodes := self._site.running):
            raise ConnectionError("no node runs")
        return self._chance.choice(nodes).connect_to_gateway(PATIENCE_SECONDS, "admin")

    def _step(self, wire: Wire) -> None:
        further = self._chance.choice([(), (CHANGING_DATABASE,)])
        wire.call("CONFIG", "SET", "cache-databases", words_of({*CACHE_DATABASES, *further}))


class CacheRound:
    """The clients and the checks of one round. Create it with a healthy cluster."""

    def __init__(self, site: Site, number: int, faults: Round, chance: random.Random) -> None:
        self._site = site
        self._faults = faults
        self._is_control = site.draw.control is Control.CACHE
        # In the control, some writer must use a gateway that still reaches the primary.
        databases = WRITTEN_CACHES * 3 if self._is_control else (*WRITTEN_CACHES, CHANGING_DATABASE)
        self._writers = [CacheWriter(site, f"cache{number}.{index}", each) for index, each in enumerate(databases)]
        self._has_changes = chance.random() < 0.5
        self.clients: list[Client] = [*self._writers, *([Switcher(site, f"switcher{number}")] * self._has_changes)]
        if number > 1:
            site.send([("CONFIG", "SET", "cache-databases", words_of(CACHE_DATABASES))])
        site.fleet.wait_until(self._require_agreement)
        for each in self._writers:
            site.send([("SELECT", each.database), *(("SET", key.name, FIRST_VALUE) for key in each.strings)])
        site.wait_for_health()

    def symptoms(self, has_second_fault: bool, has_failed_nodes: bool, may_evict: bool) -> Iterator[str]:
        faults = self._faults
        had_crash = faults.disruption not in HARMLESS or faults.operation in (Fault.RENEW_SHARD, Fault.FORGET)
        # In real time, a busy machine may cause any failover.
        had_crash |= has_second_fault or (has_failed_nodes and not self._site.draw.is_in_lockstep)
        for writer in self._writers:
            is_cache = writer.database in CACHE_DATABASES or self._has_changes
            may_lose = had_crash and is_cache and not self._is_control
            for key, value in zip(writer.strings, self._read(writer.strings, "GET"), strict=True):
                writer.history.add_access(key, Access(value or None))
            lists = dict(zip(writer.lists, self._read(writer.lists, "LRANGE", 0, -1), strict=True))
            if found := list(writer.history.violations(lists, may_lose, may_evict)):
                yield f"{found[0]} (the first of {len(found)})"
        if not any(writer.history.has_success for writer in self._writers):
            yield "no write to a cache has succeeded"

    def _read(self, keys: Sequence[Key], name: str, *arguments: object) -> list[Any]:
        return self._site.send([("SELECT", keys[0].database), *((name, key.name, *arguments) for key in keys)])[1:]

    def _require_agreement(self) -> None:
        for node in self._site.running:
            text = node.fields("CLUSTER", "INFO").get("cluster_cache_databases", "")
            ranges = [range(int(first), int(last or first) + 1) for first, last in re.findall(r"(\d+)-?(\d*)", text)]
            if set(itertools.chain(*ranges)) != set(CACHE_DATABASES):
                raise Unsettled(f"{node} has the cache databases {text!r}")
