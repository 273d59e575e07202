"""The commands and options of Redis 8.8 have its replies and events, and are replicated in forms that all peers have.

No server of Redis 8.10 is available, so its commands are compared with a model and with the examples of its manual.
"""

import random

import pytest

import differential
from differential import SEED
from replicas import wait_for_replica
from test_key_events import events
from test_sorted_sets import may_multiply_zero_by_infinity
from wire import Error, Null, command, wait_for

pytestmark = pytest.mark.apus_only
KEYS = ["a", "b", "c", "d"]
DIGEST_OF_ABC = "78af5f94892f3950"
OPTIONS = ("--enable-debug-command", "yes", "--repl-diskless-sync-delay", 0)


@pytest.fixture
def redis8(start):
    return start("redis8")


def lifetime(g):
    return g.one_of(
        ("EX", g.one_of(1_000_000, 0, "x")), ("PX", 1_000_000_000), ("EXAT", 4_102_444_800), ("PXAT", 4_102_444_800_000)
    )


def condition(g):
    digest = g.one_of(DIGEST_OF_ABC, DIGEST_OF_ABC.upper(), "0" * 16, "z" * 16, "short")
    return g.one_of(("IFNE", g.one_of("abc", "1")), ("ifne", g.value()), ("IFDEQ", digest), ("IFDNE", digest))


def increx(g, by, number):
    bounds = ("LBOUND", number()), ("UBOUND", number())
    options = [(by, number()), *bounds, ("SATURATE",), g.one_of(lifetime(g), ("PXAT", 1), ("PERSIST",))]
    options = [option for option in options if g.random.random() < 0.6]
    options += [g.some("ENX", "PERSIST", "saturate", ("BYINT", 1), lifetime(g))] * (g.random.random() < 0.4)
    g.random.shuffle(options)
    return ["INCREX", g.key(), *(word for option in options for word in option)]


def combination(g):
    options = [("AGGREGATE", "COUNT"), g.some(("WEIGHTS", g.small(), g.one_of(2, "inf", 0.5)), ("AGGREGATE", "MAX"))]
    g.random.shuffle(options)
    return [2, g.key(), g.key(), *options[0], *options[1]]


COMMANDS = [
    lambda g: ["SET", g.key(), g.one_of("abc", "1", g.value(), g.integer(), g.float())],
    lambda g: [
        "SET",
        g.key(),
        g.one_of("abc", "1"),
        *condition(g),
        *g.some("GET", "NX", "XX", "KEEPTTL", condition(g)),
    ],
    lambda g: ["SET", g.key(), "abc", *g.some("GET", "NX", "XX", lifetime(g)), *condition(g)],
    lambda g: ["DELEX", g.key(), *g.one_of((), condition(g), ("IFEQ", "abc"), ("bogus", 1))],
    lambda g: ["DIGEST", g.key()],
    lambda g: ["BITOP", g.one_of("DIFF", "DIFF1", "ANDOR", "one"), g.key(), g.key(), *g.some(g.key(), g.key())],
    lambda g: ["GET", g.key()],
    lambda g: ["PERSIST", g.key()],
    lambda g: ["DEL", g.key()],
    lambda g: increx(g, "BYINT", g.small),
    lambda g: increx(g, "BYINT", g.integer),
    lambda g: increx(g, "BYFLOAT", g.small),
    lambda g: increx(g, "BYFLOAT", g.float),
    lambda g: ["ZADD", g.key(), g.random.randint(-5, 5), g.one_of("m", "n", "o")],
    lambda g: ["SADD", g.key(), "m", "p"],
    lambda g: [g.one_of("ZUNION", "ZINTER"), *combination(g), "WITHSCORES"],
    lambda g: [g.one_of("ZUNIONSTORE", "ZINTERSTORE"), g.key(), *combination(g)],
]


def has_two_replies_in_redis(words):
    """Whether this is a SET with GET whose digest may have the wrong length."""
    digests = [word for option, word in zip(words, words[1:], strict=False) if option in ("IFDEQ", "IFDNE")]
    return words[0].upper() == "SET" and "GET" in words and any(len(digest) != 16 for digest in digests)


@pytest.mark.parametrize("version", [2, 3])
def test_random_commands_have_the_same_replies_as_in_redis_8(server, redis8, version):
    def avoid(words):
        if may_multiply_zero_by_infinity(words):
            return True
        return has_two_replies_in_redis(words) or words[0].upper().startswith("Z") and "0x" in " ".join(words)

    differential.compare(server, redis8, COMMANDS, KEYS, version=version, avoid=avoid)


def test_events_are_those_of_redis_8(server, redis8):
    commands = f"""
        SET a abc IFNE x | SET a 1 IFDEQ {DIGEST_OF_ABC} EX 100 | SET a 2 IFNE 1 | DIGEST none | DELEX none IFEQ 1
        DELEX none | DELEX a IFNE 1 | DELEX a IFEQ 1 | INCREX n | INCREX n UBOUND 0 | INCREX n EX 100
        INCREX n EX 5 ENX
        INCREX n PERSIST | INCREX n PERSIST | INCREX n BYFLOAT 1 PX 100000 | INCREX n PXAT 1 | INCREX n PXAT 1
        ZADD z 5 m | ZUNIONSTORE u 1 z AGGREGATE COUNT | ZINTERSTORE u 1 none AGGREGATE COUNT | DELEX z
    """

    assert events(server, commands) == events(redis8, commands)


@pytest.mark.parametrize("name", ["delex", "digest", "increx", "trimslots", "hotkeys|start", "hotkeys|stop"])
def test_facts_are_those_of_redis_8(server, redis8, name):
    def unordered(reply):
        return sorted(map(unordered, reply), key=repr) if isinstance(reply, list) else reply

    assert unordered(server.call("COMMAND", "INFO", name)) == unordered(redis8.call("COMMAND", "INFO", name))


def test_options_after_hash_fields_are_accepted_from_redis(start):
    primary = start("redis8", *OPTIONS)
    replica = start("apus", *OPTIONS, "--replicaof", *primary.address)
    wait_for_replica(replica, primary)
    times = ("HPEXPIRETIME", "h", "FIELDS", 3, "a", "b", "c")

    for line in (
        "HSETEX h FIELDS 2 a 1 b 2 EX 5000",
        "HSETEX h FXX FIELDS 1 a 3 KEEPTTL",
        "HSETEX h PX 900000 FIELDS 1 c 4 FNX",
        "HEXPIRE h 9000 FIELDS 2 b none GT",
    ):
        assert not isinstance(primary.call(*line.split()), Error)
    wait_for_replica(replica, primary)

    assert [replica.call(*words) for words in (times, ("DEBUG", "DIGEST"))] == [
        primary.call(*words) for words in (times, ("DEBUG", "DIGEST"))
    ]
    assert primary.client().info("stats")["sync_full"] == 1 and "CRITICAL" not in replica.log()


def test_a_wrong_digest_with_get_has_one_reply(server):
    with server.wire() as wire:
        replies = wire.pipeline([("SET", "a", 1), ("SET", "a", 2, "GET", "IFDEQ", "x"), ("GET", "a")])

    assert replies == ["OK", "ERR must be exactly 16 hexadecimal characters", b"1"]


def move(g):
    count = g.one_of((), (g.one_of("COUNT", "EXACTLY"), g.small(1, 4), g.one_of("OBO", "BULK")))
    return ["LMOVEM", g.one_of("l", "m"), g.one_of("l", "m"), *g.random.choices(["LEFT", "RIGHT"], k=2), *count]


MEMBER_MOVES = [
    lambda g: ["ZADD", "y", g.one_of("0.25", "inf", "1e3", "-7"), g.small(1, 9), 2, g.small(1, 9)],
    lambda g: ["ZMOVE", *g.random.sample("yz", 2), *g.one_of(["MIN"], ["MAX", "COUNT", 2], ["BYSCORE", 0, 5])],
    lambda g: ["ZMOVEMEMBER", "y", "z", *g.one_of([], ["NX"], ["XX"]), "MEMBERS", 2, g.small(1, 9), g.small(1, 9)],
    lambda g: ["MOVE", g.one_of("z", "m"), 1, "REPLACE"],
]


def digest(wire):
    return wire.call("DEBUG", "DIGEST")


def values(wire):
    """Replaces the digest of Redis 7.0, which spells some scores differently, such as 0.1."""
    found = {}
    for database in reversed(range(16)):
        for key in wire.pipeline([("SELECT", database), ("KEYS", "*")])[1]:
            kind, value, end = wire.pipeline([("TYPE", key), ("DEBUG", "DIGEST-VALUE", key), ("PEXPIRETIME", key)])
            if kind == "zset":
                words = wire.call("ZRANGE", key, 0, -1, "WITHSCORES")
                value = list(zip(words[::2], map(float, words[1::2]), strict=True))
            found[database, key] = (value, end)
    return found


@pytest.mark.parametrize("kind", ["redis", "valkey", "redis8", "apus"])
def test_every_kind_of_replica_gets_the_same_data(start, kind):
    primary = start("apus", *OPTIONS)
    replica = start(kind, *OPTIONS, "--replicaof", *primary.address)
    wait_for_replica(replica, primary)
    lists = [move, move, lambda g: ["RPUSH", "l", g.value()], lambda g: ["PEXPIREAT", "m", 4_102_444_800_000]]
    generator = differential.Generator(SEED, COMMANDS + lists + MEMBER_MOVES, KEYS)

    with primary.wire() as wire, replica.wire() as copy:
        wire.call("SADD", "large", *range(20_000))
        wire.call("ZUNIONSTORE", "counted", 2, "large", "large", "AGGREGATE", "COUNT")
        wire.call("BZMOVE", "counted", "taken", "MAX", 0, "COUNT", 1500)
        wire.call("RPUSH", "long", *range(2000))
        wire.call("LMOVEM", "long", "moved", "LEFT", "LEFT", "COUNT", 1500, "BULK")
        assert wire.call("WAIT", 1, 5000) == 1
        assert digest(copy) == digest(wire)
        wire.call("FLUSHALL")
        for _ in range(100):
            wire.pipeline([generator.command() for _ in range(20)])
            assert wire.call("WAIT", 1, 5000) == 1
            times = [("PEXPIRETIME", key) for key in [*KEYS, "l", "m"]]
            assert digest(copy) == digest(wire) or kind == "redis" and values(copy) == values(wire), SEED
            assert copy.pipeline(times) == wire.pipeline(times), SEED
    assert "CRITICAL" not in replica.log()


@pytest.mark.parametrize(
    "line, reply, source, target",
    [
        ("s t LEFT LEFT COUNT 2 OBO", "21", "34", "2156"),
        ("s t LEFT LEFT COUNT 2 BULK", "12", "34", "1256"),
        ("s t LEFT RIGHT COUNT 2 OBO", "12", "34", "5612"),
        ("s t LEFT RIGHT COUNT 2 BULK", "12", "34", "5612"),
        ("s t RIGHT LEFT EXACTLY 2 OBO", "34", "12", "3456"),
        ("s t RIGHT LEFT EXACTLY 2 BULK", "34", "12", "3456"),
        ("s t RIGHT RIGHT COUNT 2 OBO", "43", "12", "5643"),
        ("s t RIGHT RIGHT COUNT 2 BULK", "34", "12", "5634"),
        ("s t LEFT RIGHT", "1", "234", "561"),
        ("s t LEFT RIGHT COUNT 9223372036854775807 BULK", "1234", "", "561234"),
        ("s s LEFT LEFT EXACTLY 2 OBO", "21", "2134", "56"),
        ("s s LEFT LEFT COUNT 4 BULK", "1234", "1234", "56"),
        ("s t LEFT LEFT EXACTLY 5 BULK", None, "1234", "56"),
        ("none t LEFT LEFT COUNT 1 OBO", None, "1234", "56"),
    ],
)
def test_lmovem_moves_elements_in_the_chosen_order(server, line, reply, source, target):
    server.call("RPUSH", "s", 1, 2, 3, 4)
    server.call("RPUSH", "t", 5, 6)

    moved = server.call("LMOVEM", *line.split())

    assert (None if isinstance(moved, Null) else b"".join(moved).decode()) == reply
    assert [b"".join(server.call("LRANGE", key, 0, -1)).decode() for key in "st"] == [source, target]
    assert server.call("EXISTS", "s") == bool(source)


@pytest.mark.parametrize(
    "line, error",
    [
        ("LMOVEM s t LEFT UP", "syntax"),
        ("LMOVEM s t LEFT LEFT COUNT 1", "syntax"),
        ("LMOVEM s t LEFT LEFT MOST 1 OBO", "syntax"),
        ("LMOVEM s t LEFT LEFT COUNT 1 x", "syntax"),
        ("LMOVEM s t LEFT LEFT COUNT 0 OBO", "greater than 0"),
        ("LMOVEM s text LEFT LEFT", "WRONGTYPE"),
        ("LMOVEM text s LEFT LEFT", "WRONGTYPE"),
        ("BLMOVEM s t LEFT LEFT -1", "negative"),
        ("SUNIONCARD 0 s", "greater than 0"),
        ("SDIFFCARD 2 s", "Number of keys"),
        ("SUNIONCARD 1 t LIMIT -1", "negative"),
        ("SDIFFCARD 1 t APPROX", "syntax"),
        ("SUNIONCARD 2 t s", "WRONGTYPE"),
    ],
)
def test_invalid_calls_of_newer_commands_change_nothing(server, line, error):
    server.call("RPUSH", "s", 1)
    server.call("SET", "text", 1)

    reply = server.call(*line.split())

    assert isinstance(reply, Error) and error in reply
    assert (server.call("LLEN", "s"), server.call("DBSIZE")) == (1, 2)


def test_lmovem_publishes_one_event_for_each_list(server):
    server.call("RPUSH", "s", 1, 2)

    [(_, found)] = events(server, "LMOVEM s t LEFT RIGHT COUNT 2 BULK", "KAn")

    assert [(channel[-1], name) for channel, name in found] == [
        ("t", "new"),
        ("t", "rpush"),
        ("s", "lpop"),
        ("s", "del"),
    ]


def test_blmovem_waits_for_exactly_enough_elements(server):
    with server.wire() as wire:
        assert isinstance(wire.call("BLMOVEM", "s", "t", "LEFT", "RIGHT", 0.01), Null)
        wire.send(command("BLMOVEM", "s", "t", "LEFT", "RIGHT", 0, "EXACTLY", 3, "BULK"))
        wait_for(lambda: server.client().info("clients")["blocked_clients"])
        server.call("RPUSH", "s", 1, 2)
        assert server.call("LLEN", "s") == 2

        server.call("RPUSH", "s", 3, 4)

        assert wire.read() == server.call("LRANGE", "t", 0, -1) == [b"1", b"2", b"3"]


def test_sets_are_counted_like_the_sets_of_python(server):
    chance = random.Random(SEED)
    sets = {f"s{size}": {chance.randrange(2 * size) for _ in range(size)} for size in (1, 5, 50, 600, 30_000)}
    sets |= {"texts": {1, 2, "x", "y"}}
    with server.wire() as wire:
        for key, members in sets.items():
            wire.call("SADD", key, *members)
        for _ in range(40):
            keys, limit = chance.choices([*sets, "none"], k=chance.randint(1, 3)), chance.choice([0, 0, 1, 7])
            first, *others = (sets.get(key, set()) for key in keys)
            for words, result in (["SUNIONCARD"], first.union(*others)), (["SDIFFCARD"], first.difference(*others)):
                approx = ["APPROX"] * (words == ["SUNIONCARD"] and chance.random() < 0.5)
                count = wire.call(*words, len(keys), *keys, "LIMIT", limit, *approx)
                assert count == min(len(result), limit or len(result)), (SEED, words, keys)


def test_trimslots_deletes_only_keys_of_slots_that_are_not_served(start):
    node = start("apus", cluster=True)
    node.add_slots(0, 16383)
    wait_for(lambda: node.info()["cluster_state"] == "ok")
    node.call("SET", "b", 1)
    node.call("SET", "a", 1)
    slot = node.call("CLUSTER", "KEYSLOT", "b")

    assert node.call("TRIMSLOTS", "RANGES", 1, slot, slot) == f"ERR the slot {slot} is served by this node"
    node.call("CLUSTER", "DELSLOTS", slot)
    node.call("CONFIG", "SET", "cluster-require-full-coverage", "no")

    assert wait_for(lambda: node.call("TRIMSLOTS", "RANGES", 1, slot, slot) == "OK")
    assert node.call("KEYS", "*") == [b"a"]


def test_trimslots_has_the_errors_of_redis_8(start):
    lines = [
        "x 1 0 0",
        "RANGES x 0 0",
        "RANGES 0 0 0",
        "RANGES 2 0 0",
        "RANGES 1 5 4",
        "RANGES 1 0 16384",
        "RANGES 2 0 1 1 2",
    ]
    pair = start("apus", cluster=True), start("redis8", cluster=True)

    differential.assert_same_replies(pair, [f"TRIMSLOTS {line}" for line in [*lines, "RANGES 1 0 5"]])


def test_acked_treats_missing_ids_and_trimmed_entries_as_redis_does(server, start):
    lines = """XADD s 1 f v | XADD s 2 f v | XADD s 3 f v | XADD s 4 f v | XDELEX s ACKED IDS 1 9 | XGROUP CREATE s g 0
        | XGROUP CREATE s h 0 | XREADGROUP GROUP g c STREAMS s > | XREADGROUP GROUP h c STREAMS s > | XACK s g 1 3
        | XACK s h 1 3 | XADD s ACKED MAXLEN 4 5 f v | XTRIM s MINID 4 ACKED | XINFO GROUPS s | XDEL s 2
        | XDELEX s ACKED IDS 3 1 2 9 | XACKDEL s g ACKED IDS 2 2 9 | XACKDEL s h ACKED IDS 1 2"""

    def run(node, line):
        reply, facts = node.call(*line.split()), node.call("XINFO", "STREAM", "s")
        return reply, [facts[facts.index(name) + 1] for name in (b"length", b"max-deleted-entry-id")]

    real = start("redis8")
    for line in lines.split("|"):
        assert run(server, line) == run(real, line), line
