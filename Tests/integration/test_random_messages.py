"""Several clients subscribe, publish, track and write at random. Each must get the same replies and messages as from Valkey."""

import random

import pytest

import differential
from wire import command

WORKERS = [1, 4]
NAMES = ["a", "ab", "b"]
END = b"end of the step"


def subscribing(source):
    name, pattern = source.choice(NAMES), source.choice(["a*", "?b", "*", "__keyspace@0__:a*"])
    return source.choice([
        ("SUBSCRIBE", name), ("UNSUBSCRIBE", name), ("PSUBSCRIBE", pattern), ("PUNSUBSCRIBE", pattern), ("SSUBSCRIBE", name),
        ("SUNSUBSCRIBE", name), ("PUBLISH", name, "m"), ("SPUBLISH", name, "m"), ("PUBSUB", "NUMSUB", name), ("PUBSUB", "NUMPAT"),
        ("INCR", name), ("DEL", name), ("EVAL", "return {redis.call('PUBLISH', ARGV[1], 'm'), redis.call('INCR', ARGV[1])}", 0, name),
    ])


def tracking(source):
    name = source.choice(NAMES)
    return source.choice([
        ("GET", name), ("MGET", *NAMES), ("INCR", name), ("DEL", name), ("RENAME", name, "b"), ("CLIENT", "CACHING", "YES"),
        ("EVAL", "return redis.call('GET', KEYS[1])", 1, name), ("EVAL", "return redis.call('INCR', KEYS[1])", 1, name),
    ])


def step(wires, sender, words):
    """Sends a command, and returns what each client has received: sorted, because the order among patterns is
    undefined.
    """
    wires[sender].send(command(*words))
    got = {}
    # The sender is read first, to be sure that its command has run. It is read again with all clients, for messages
    # that follow its reply.
    for index in [sender, *range(len(wires))]:
        wires[index].send(command("ECHO", END))
        got.setdefault(index, []).extend(map(repr, iter(wires[index].read, END)))
    return {index: sorted(replies) for index, replies in got.items()}


@pytest.mark.parametrize("make", [subscribing, tracking])
def test_random_steps(start, workers, make):
    source = random.Random(differential.SEED)
    nodes = [start(kind, "--notify-keyspace-events", "KA", workers=workers) for kind in ("apus", "valkey")]
    groups = [[node.wire() for _ in range(3)] for node in nodes]
    for wires in groups:
        for wire, options in zip(wires, [(), ("NOLOOP",), ("BCAST", "PREFIX", "ab")]):
            wire.call("HELLO", 3)
            if make is tracking:
                wire.call("CLIENT", "TRACKING", "ON", *options)
    for number in range(10 * differential.ROUNDS):
        sender, words = source.randrange(3), make(source)
        ours, theirs = (step(wires, sender, words) for wires in groups)
        assert ours == theirs, f"step {number} of client {sender} with seed {differential.SEED}: {words}"
