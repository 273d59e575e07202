"""Sends random commands of all types of values. No check reads their replies, but all copies must agree afterwards.

The commands come from the fuzzer's grammar, without its huge values. Sketches and series come from the generator of
the integration tests, which keeps them tiny.
"""

import re
from typing import Any

from grammar import Calls, read_commands
from module_commands import Commands
from swarm.catalog import Feature
from swarm.clients.client import Client
from swarm.clients.forms import Form
from swarm.draw import KB
from swarm.site import Site, Words
from values import fillings
from wire import Wire

PREFIX = "random:"
#: Only this client uses this database, so a fault may flush it.
SCRATCH_DATABASE = 9
GROUPS = "string bitmap hyperloglog list set sorted-set geo hash stream array vector-set json generic".split()
#: These need other servers or payloads, or read the keys of other clients.
EXCLUDED = {"migrate", "restore", "restore-asking", "keys", "scan", "randomkey", "wait", "waitaof", "pfselftest"}
EXCLUDED |= {"bless|scan"}
#: A call with one of these words needs the feature.
WORDS_OF_FEATURES = {
    Feature.EXPIRY: re.compile(rb"[hs]?p?expire(at)?|[hp]?setex|[ep]x(at)?", re.IGNORECASE),
    Feature.DATABASES: re.compile(rb"move|db", re.IGNORECASE),
}
#: A large number could ask for much memory, and BLOCK for an endless wait.
UNTAME_WORD = re.compile(rb"[-+ ]?\d{6,} ?|block", re.IGNORECASE)
LONGEST_CALL_BYTES = 8 * KB


class RandomCommands(Client):
    def __init__(self, site: Site) -> None:
        super().__init__(site, "random commands")
        with site.gateway() as wire:
            self._commands = [command for command in read_commands(wire) if _changes_or_reads_values(command)]
        self._calls = Calls(self._chance, self._commands, directives=[], payload=bytes, port=0, tag=PREFIX)
        self._sketches = Commands(site.draw.seed)
        self._fillings = [words for words in fillings(PREFIX) if self._is_allowed(words, limit_bytes=64 * KB)]
        self._databases = [0, SCRATCH_DATABASE] if Feature.DATABASES in site.draw else [0]

    def refill(self) -> None:
        """Gives the keys their types and sizes again, which random commands destroy over time."""
        first_fillings = {words[1]: words for words in reversed(self._fillings) if words[1].startswith(PREFIX)}
        self._site.send([("DEL", name) for name in list(first_fillings)[self._chance.randrange(2) :: 2]])
        with self._site.gateway() as wire:
            names = [name for name in first_fillings if wire.call("EXISTS", name) == 0]
            wire.pipeline([words for words in self._fillings if not set(words[1:3]).isdisjoint(names)])

    def _step(self, wire: Wire) -> None:
        chance = self._chance
        commands = [self._command() for _ in range(chance.choice([1, 2, 4, 8]))]
        form = Form.choose(self._site.draw, chance)
        wire.pipeline([("SELECT", chance.choice(self._databases)), *form.wrap(commands, ignores_errors=True)])

    def _command(self) -> Words:
        if self._chance.random() < 0.2:
            return self._sketches.take(1)[0]
        if self._chance.random() < 0.01:
            # The grammar could give it an endless wait.
            source, target = self._chance.choices([words[1] for words in self._fillings if words[0] == "ZADD"], k=2)
            return ("BZMOVE", source, target, self._chance.choice(["MIN", "MAX"]), "0.01", "COUNT", 2)
        while True:
            words: Words = self._calls.call(self._chance.choice(self._commands))
            if self._is_allowed(words, LONGEST_CALL_BYTES):
                return words

    def _is_allowed(self, words: Words, limit_bytes: int) -> bool:
        texts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
        forbidden = [pattern for feature, pattern in WORDS_OF_FEATURES.items() if feature not in self._site.draw]
        has_forbidden_word = any(pattern.fullmatch(text) for pattern in (UNTAME_WORD, *forbidden) for text in texts)
        return not has_forbidden_word and sum(map(len, texts)) <= limit_bytes


def _changes_or_reads_values(command: Any) -> bool:
    if command.name.startswith(("ft.sug", "xread")):
        return True
    return command.group in GROUPS and command.name not in EXCLUDED and not command.waits
