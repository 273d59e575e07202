"""Random commands run on one server. Its replica and the reader of its append-only file are of another kind, and must
end with the same data.

The peers rewrite many commands for their replicas, into forms that no client may send. REPLICATION_SEED=… runs
other commands.
"""

import os
import shutil

import pytest

import differential
import test_all_types
import test_streams
from replicas import wait_for_replica
from wire import Error

pytestmark = pytest.mark.apus_only
WORKERS = [2]
OPTIONS = ("--repl-diskless-sync-delay", 0, "--proto-max-bulk-len", 1 << 20, "--stream-node-max-entries", 4)
SEED = int(os.environ.get("REPLICATION_SEED", "3202545293"))
FAR = 4_000_000_000_000
#: Streams need keys of their own. Other commands would replace them before a group has read anything.
STREAMS = ["stream:1", "stream:2"]


def stream(g):
    return g.random.choice(STREAMS)


def references(g):
    return g.one_of([], ["KEEPREF"], ["DELREF"], ["ACKED"])


def lifetime(g):
    return g.one_of([], ["EX", 100_000], ["PX", 100_000_000], ["PXAT", FAR], ["PXAT", 1])


#: Commands whose effect depends on the time or on chance, so that the comparisons of replies leave them out.
REWRITTEN = [
    lambda g: ["XADD", stream(g), *g.some(test_streams.trimming(g)), "*", "field", g.value()],
    lambda g: ["XADD", stream(g), "MAXLEN", "~", g.random.randint(0, 20), "LIMIT", g.small(0, 9), "*", "f", 1],
    lambda g: ["XADD", stream(g), "MINID", "~", FAR, "LIMIT", g.small(0, 9), "*", "f", 1],
    lambda g: ["XTRIM", stream(g), *test_streams.trimming(g)],
    lambda g: ["XGROUP", "CREATE", stream(g), "group", g.one_of("0", "$"), "MKSTREAM"],
    lambda g: ["XREADGROUP", "GROUP", "group", g.one_of("a", "b"), *g.some("NOACK"), "STREAMS", stream(g), ">"],
    lambda g: ["XAUTOCLAIM", stream(g), "group", g.one_of("a", "c"), 0, 0, "COUNT", 2],
    lambda g: ["SPOP", g.key(), *g.some(g.small(0, 4))],
    lambda g: ["SET", g.key(), g.value(), *lifetime(g), *g.some("GET", "NX", ["IFEQ", g.value()])],
    lambda g: ["MSETEX", 2, g.key(), 1, g.key(), 2, *g.some("NX", "XX"), *lifetime(g)],
    lambda g: ["HPEXPIRE", g.key(), g.one_of(0, 100_000_000), *g.some("NX", "GT"), "FIELDS", 2, "a", "field"],
    lambda g: ["HSETEX", g.key(), *g.some("FNX", "FXX"), *lifetime(g), "FIELDS", 2, "a", 1, "field", g.value()],
    lambda g: ["HINCRBYFLOAT", g.key(), "a", "0.5"],
    lambda g: ["EVAL", "redis.call('incr', KEYS[1]) redis.call('spop', KEYS[2])", 2, g.key(), g.key()],
]
#: Options of Redis 8.
NEWER = [
    lambda g: ["XADD", stream(g), *references(g), "IDMP", "p", g.small(0, 40), "*", "field", g.value()],
    lambda g: ["XADD", stream(g), "IDMPAUTO", "p", *g.some(test_streams.trimming(g)), "*", "field", g.value()],
    lambda g: ["XADD", stream(g), *references(g), *test_streams.trimming(g), "*", "field", 1],
    lambda g: ["XTRIM", stream(g), *test_streams.trimming(g), *references(g)],
    lambda g: ["XCFGSET", stream(g), "IDMP-MAXSIZE", g.random.randint(1, 20)],
    lambda g: ["XREADGROUP", "GROUP", "group", "d", "COUNT", 2, "CLAIM", 0, "STREAMS", stream(g), ">"],
    lambda g: ["XDELEX", g.key(), *references(g), "IDS", 1, test_streams.entry_id(g)],
    lambda g: ["XACKDEL", g.key(), "group", *references(g), "IDS", 1, test_streams.entry_id(g)],
    lambda g: ["SET", g.key(), g.value(), g.one_of("IFNE", "IFEQ"), g.value(), *g.some("GET"), *lifetime(g)],
    lambda g: ["SET", g.key(), g.value(), "IFDNE", "0" * 16, *g.some("KEEPTTL")],
    lambda g: ["BITOP", g.one_of("DIFF", "DIFF1", "ANDOR", "ONE"), g.key(), g.key(), g.key(), *g.some(g.key())],
    lambda g: [g.one_of("ZUNIONSTORE", "ZINTERSTORE"), g.key(), 2, g.key(), g.key(), "AGGREGATE", "COUNT"],
]


def avoid(words, has_redis):
    name, *options = map(str.upper, words)
    if has_redis and "BYPOLYGON" in options:
        return True  # Only Valkey and Apus have this option.
    if name in ("XADD", "XTRIM") and "ACKED" in options and {"MAXLEN", "~"} & set(options):
        return True  # Redis stops at the end of a block. docs/internals/differences.md has this limit.
    if name == "BITFIELD" and "FAIL" in options:
        return True  # The peers may lengthen the string without telling their replicas.
    if name == "HSETEX" and options and options[0] in ("NX", "XX", "FNX", "FXX"):
        return True  # Valkey 9.1 removes a key with such a name from the replicated command.
    return words[0].upper() not in ("XADD", "SPOP") and test_all_types.avoid(words)


def read_stream(wire, key):
    def by_name(reply):
        return dict(zip(reply[::2], reply[1::2], strict=True))

    facts = by_name(wire.call("XINFO", "STREAM", key))
    groups = [
        (group[b"name"], group[b"last-delivered-id"], wire.call("XPENDING", key, group[b"name"]))
        for group in map(by_name, wire.call("XINFO", "GROUPS", key))
    ]
    return wire.call("XRANGE", key, "-", "+"), facts[b"last-generated-id"], facts[b"entries-added"], groups


def read_hash(wire, key):
    fields = sorted(wire.call("HKEYS", key))
    return [(name, wire.call("HGET", key, name), wire.call("HPEXPIRETIME", key, "FIELDS", 1, name)) for name in fields]


def read_string(wire, key):
    """Servers encode the same HyperLogLog differently, and its header has a cache."""
    value = wire.call("GET", key)
    return b"HYLL" if value.startswith(b"HYLL") else value


def read_sorted_set(wire, key):
    reply = wire.call("ZRANGE", key, 0, -1, "WITHSCORES")
    return {member: pytest.approx(float(score)) for member, score in zip(reply[::2], reply[1::2], strict=True)}


READERS = {
    "string": read_string,
    "list": lambda wire, key: wire.call("LRANGE", key, 0, -1),
    "set": lambda wire, key: sorted(wire.call("SMEMBERS", key)),
    "zset": read_sorted_set,
    "hash": read_hash,
    "stream": read_stream,
}


def contents(node):
    found = {}
    with node.wire() as wire:
        for database in range(16):
            wire.call("SELECT", database)
            for key in wire.call("KEYS", "*"):
                found[database, key] = READERS[wire.call("TYPE", key)](wire, key), wire.call("PEXPIRETIME", key)
    return found


def failed_changes(node):
    return [line for line in node.log().splitlines() if "CRITICAL" in line]


@pytest.mark.parametrize(
    "writer, reader", [("valkey", "apus"), ("redis8", "apus"), ("apus", "valkey"), ("apus", "redis8")]
)
def test_a_replica_and_a_reader_of_the_file_get_the_same_data(start, workers, writer, reader):
    primary = start(writer, *OPTIONS, "--appendonly", "yes", "--aof-use-rdb-preamble", "no", workers=workers)
    replica = start(reader, *OPTIONS, "--replicaof", *primary.address, workers=workers)
    wait_for_replica(replica, primary)
    has_redis = "redis8" in (writer, reader)
    special = REWRITTEN + (NEWER if has_redis else [])
    makers = [test_all_types.of_any_family] * 3 + [lambda g: g.random.choice(special)(g)]
    generator = differential.Generator(SEED, makers, test_all_types.KEYS, lambda w: avoid(w, has_redis))
    seed = f"seed {SEED}"

    with primary.wire() as wire:
        for _ in range(differential.ROUNDS * 2):
            wire.pipeline([generator.command() for _ in range(differential.BATCH)])
            assert wire.call("WAIT", 1, 5000) == 1, (seed, failed_changes(replica))
            assert contents(replica) == contents(primary), seed
    assert not failed_changes(replica), seed
    assert primary.client().info("stats")["sync_full"] == 1, seed

    expected = contents(primary)
    primary.stop()
    loader = start(reader, *OPTIONS, "--appendonly", "yes", workers=workers, start=False)
    shutil.copytree(primary.folder / "appendonlydir", loader.folder / "appendonlydir")
    assert contents(loader.start()) == expected, seed
    assert not failed_changes(loader), seed


@pytest.mark.parametrize(
    "words",
    [
        ("XADD", "s", "MAXLEN", "=", 5, "LIMIT", 10, "1-1", "f", 1),
        ("XTRIM", "s", "MINID", "=", 5, "LIMIT", 10),
        ("XADD", "s", "IDMP", "p", "m", "1-1", "f", 1),
    ],
)
def test_clients_cannot_send_the_rewritten_forms(server, words):
    assert isinstance(server.call(*words), Error)


def test_hexadecimal_numbers_from_redis_are_accepted(start):
    primary = start("redis", *OPTIONS)
    replica = start("apus", "--replicaof", *primary.address)
    wait_for_replica(replica, primary)
    lines = [
        "ZADD z 0x10 a 1 b 2 c",
        "ZINCRBY z 0x2 a",
        "ZUNIONSTORE weighted 1 z WEIGHTS 0x3",
        "ZRANGESTORE part z 0x2 0x20 BYSCORE",
        "ZREMRANGEBYSCORE z 0 (0x2",
        "GEOADD places 0x1 0x2 here",
        "GEOSEARCHSTORE near places FROMLONLAT 0x1 0x2 BYRADIUS 0x10 km",
        "RPUSH list 0x10 2",
        "SORT list STORE sorted",
    ]

    with primary.wire() as wire:
        assert not [reply for reply in wire.pipeline([line.split() for line in lines]) if isinstance(reply, Error)]
        assert wire.call("WAIT", 1, 5000) == 1

    assert not failed_changes(replica)
    for key in "z", "weighted", "part", "near":
        assert replica.call("ZRANGE", key, 0, -1, "WITHSCORES") == primary.call("ZRANGE", key, 0, -1, "WITHSCORES")
    assert replica.call("LRANGE", "sorted", 0, -1) == [b"2", b"0x10"]
