"""The forms in which a client sends several commands together."""

import random
from collections.abc import Sequence
from enum import Enum, auto

from swarm.catalog import Feature
from swarm.draw import Draw
from swarm.site import Words

#: Runs the commands in its arguments, each of which follows its number of words. It declares no keys.
BODY = """
    local position = 2
    while position <= #ARGV do
        local last = position + ARGV[position]
        redis[ARGV[1]](unpack(ARGV, position + 1, last))
        position = last + 1
    end
    return redis.status_reply('OK')
"""
LIBRARY = f"#!lua name=swarm\nredis.register_function('run_all', function(KEYS, ARGV) {BODY} end)"


class Form(Enum):
    PIPELINE = auto()
    TRANSACTION = auto()
    #: A transaction with conditions that hold. Across shards, it takes the path of scripts.
    CONDITIONAL = auto()
    SCRIPT = auto()
    FUNCTION = auto()

    @classmethod
    def choose(cls, draw: Draw, chance: random.Random) -> "Form":
        return chance.choice([cls.PIPELINE, cls.PIPELINE, *cls._atomic(draw)])

    @classmethod
    def choose_atomic(cls, draw: Draw, chance: random.Random) -> "Form":
        return chance.choice(cls._atomic(draw))

    @classmethod
    def _atomic(cls, draw: Draw) -> list["Form"]:
        return [cls.TRANSACTION, *([cls.CONDITIONAL, cls.SCRIPT, cls.FUNCTION] if Feature.SCRIPTS in draw else [])]

    def wrap(self, commands: Sequence[Words], ignores_errors: bool = False) -> list[Words]:
        """Returns the commands to send. `ignores_errors` lets a script go on after a command has failed."""
        if self is Form.PIPELINE:
            return list(commands)
        if self is Form.TRANSACTION:
            return [("MULTI",), *commands, ("EXEC",)]
        if self is Form.CONDITIONAL:
            return [("MULTI",), *commands, ("EXEC", "NX", "never-written", "IFNE", "never-set", "")]
        start = ("EVAL", BODY) if self is Form.SCRIPT else ("FCALL", "run_all")
        arguments = [word for words in commands for word in (len(words), *words)]
        return [(*start, 0, "pcall" if ignores_errors else "call", *arguments)]
