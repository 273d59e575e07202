"""The commands for sorted sets return the same replies as Valkey 9.1, in both encodings and both versions of RESP."""

import random
import struct

import pytest

import differential
from differential import SEED, Stream, assert_same_replies
from wire import wait_for

KEYS = [f"z:{number}" for number in range(6)] + ["{z}1", "{z}2", "string", "set"]
#: Keys in which all scores are equal, as the commands for lexicographical ranges require.
LEX_KEYS = ["lex:1", "lex:2", "{lex}3"]
MEMBERS = ["a", "b", "c", "abc", "B", "", "10", "9", "-1", "x" * 70, "\x00", "\xff", "member", "1e5", "0"] + [f"m{n}" for n in range(12)]
SCORES = [
    "0", "1", "-1", "2", "3", "1.5", "-2.25", "0.1", "1e17", "5e18", "1e300", "-1e300", "inf", "-inf", "+inf", "1e-7", "-0",
    "3.0", "1e5", ".5", "100000000000", "nan", "x", "", "0x10", "1e400",
]
OPERATIONS = [("ZUNIONSTORE", "ZUNION"), ("ZINTERSTORE", "ZINTER"), ("ZDIFFSTORE", "ZDIFF")]

SETTING = [
    "SET s v", "ZADD z 1 a 2 b 3 c 4 d", "ZADD y 10 a 20 b inf i -inf j", "ZADD w inf j -inf i", "ZADD lex 0 a 0 b 0 c 0 d",
    "SADD members a q 7",
]
CALLS = [
    "ZADD z", "ZADD z 1", "ZADD z NX 1", "ZADD z NX XX 1 a", "ZADD z GT LT 1 a", "ZADD z NX GT 1 a", "ZADD z INCR 1 a 2 b",
    "ZADD z x a", "ZADD s x a", "ZADD s 1 a", "ZADD z 1 a 2", "ZADD z INCR NX 1 a", "ZADD z INCR inf e", "ZADD z INCR -inf e",
    "ZADD z XX 1 q", "ZADD q XX 1 q", "ZADD q XX INCR 1 q", "ZADD z INCR XX 1 q", "ZADD z CH 5 a 1 b", "ZADD z 9 a x b",
    "ZADD z nx ch 9 a 1 n", "ZADD z GT CH 0 a 99 b", "ZADD z LT CH 0 a 99 b", "ZADD z GT INCR -5 a", "ZADD z LT INCR 5 a",
    "ZADD z INCR NX 3 fresh", "ZADD z INCR 1 a INCR", "ZINCRBY z nan a", "ZINCRBY z x a", "ZINCRBY s x a", "ZINCRBY s 1 a",
    "ZINCRBY z 1.5 a", "ZINCRBY new 1 a", "ZINCRBY z",
    "ZRANGE z 0 -1 WITHSCORES", "ZRANGE z 0 -1 LIMIT 0 1", "ZRANGE z 0 -1 LIMIT 0 -1", "ZRANGE z 0 -1 BYLEX WITHSCORES",
    "ZRANGE z 0 1 BYSCORE LIMIT 0", "ZRANGE z a 1", "ZRANGE z 0 x", "ZRANGE s 0 x", "ZRANGE s 0 1", "ZRANGE z ( ) BYSCORE",
    "ZRANGE z a b BYLEX", "ZRANGE z -2 -10", "ZRANGE z -100 100", "ZRANGE z 2 1", "ZRANGE z 5 9", "ZRANGE z 1 2 REV WITHSCORES",
    "ZRANGE z 3 1 BYSCORE REV LIMIT 1 1", "ZRANGE z (1 (4 BYSCORE", "ZRANGE z 1 3 BYSCORE BYLEX", "ZRANGE z 0 -1 REV REV",
    "ZRANGE nokey 0 -1", "ZRANGE nokey x -1", "ZRANGE z 9223372036854775807 -9223372036854775808",
    "ZRANGEBYSCORE z (a 1", "ZRANGEBYSCORE z nan 1", "ZRANGEBYSCORE z 0x1 1", "ZRANGEBYSCORE z 1 3 LIMIT a 1",
    "ZRANGEBYSCORE z 1 3 LIMIT 0 -5", "ZRANGEBYSCORE z -inf +inf LIMIT 1 1 WITHSCORES",
    "ZRANGEBYSCORE z -inf +inf LIMIT 1 1 LIMIT 0 1", "ZRANGEBYSCORE z -inf +inf BYLEX", "ZRANGEBYSCORE z 1 3 LIMIT 9 1",
    "ZRANGE z 0 -1 REV BYSCORE", "ZREVRANGE z 0 -1 REV", "ZREVRANGE z 0 1 WITHSCORES", "ZREVRANGEBYLEX lex + - LIMIT 0 1",
    "ZRANGEBYLEX lex - + WITHSCORES", "ZRANGEBYLEX lex [b +", "ZRANGEBYLEX lex (b [c", "ZRANGEBYLEX lex + -",
    "ZREVRANGEBYLEX lex [c (a", "ZREVRANGEBYSCORE z 3 1 WITHSCORES", "ZREVRANGEBYSCORE z +inf (2 LIMIT 1 2",
    "ZRANGESTORE d z 0 -1", "ZRANGE d 0 -1 WITHSCORES", "ZRANGESTORE d z 0 -1 WITHSCORES", "ZRANGESTORE d nokey 0 -1",
    "EXISTS d", "ZRANGESTORE d s 0 -1", "ZRANGESTORE s z 1 2 REV", "TYPE s", "SET s v", "ZRANGESTORE z z 1 -1", "ZRANGE z 0 -1",
    "ZRANGESTORE d z (1 3 BYSCORE LIMIT 0 1", "ZRANK z a", "ZRANK z a WITHSCORE", "ZRANK z q WITHSCORE", "ZRANK nokey q WITHSCORE",
    "ZRANK z a x", "ZREVRANK z a WITHSCORE", "ZREVRANK z b", "ZRANK z q", "ZRANK nokey q", "ZRANK z a WITHSCORE x", "ZRANK s a",
    "ZCOUNT z a 1", "ZCOUNT s a 1", "ZCOUNT s 1 1", "ZCOUNT z 1 3", "ZCOUNT z (1 (3", "ZCOUNT z 3 1", "ZCOUNT z ( +inf", "ZCOUNT z 1\0x (3\0", "ZCOUNT z -1e400 1e400",
    "ZCOUNT z 1e-400 (+inf", "ZCOUNT z infinit 1", "ZCOUNT nokey 1 2",
    "ZLEXCOUNT z a 1", "ZLEXCOUNT z [a (", "ZLEXCOUNT z -a +", "ZLEXCOUNT lex [ [z", "ZLEXCOUNT lex - (c", "ZLEXCOUNT nokey - +",
    "ZMSCORE z a q", "ZMSCORE nokey a q", "ZMSCORE s a q", "ZMSCORE z", "ZSCORE z q", "ZSCORE z a", "ZSCORE nokey q", "ZCARD z",
    "ZCARD s", "ZCARD nokey", "ZPOPMIN z 0", "ZPOPMIN z -1", "ZPOPMIN z x", "ZPOPMIN nokey", "ZPOPMIN nokey 2", "ZPOPMIN s",
    "ZPOPMIN s 0", "ZPOPMIN z 1 2", "ZPOPMIN y", "ZPOPMAX y 2", "ZPOPMAX y 99", "EXISTS y", "ZADD y 10 a 20 b inf i -inf j",
    "ZMPOP 1 z", "ZMPOP 0 z MIN", "ZMPOP x z MIN", "ZMPOP 2 z MIN", "ZMPOP 1 z MIN COUNT 0", "ZMPOP 1 z MIN COUNT 1 COUNT 2",
    "ZMPOP 1 z FOO", "ZMPOP 1 nokey MIN", "ZMPOP 1 s MIN", "ZMPOP 2 s z MIN", "ZMPOP 1 z MIN COUNT x", "ZMPOP 1 z MIN COUNT",
    "ZMPOP 1 z MIN x", "ZMPOP 9223372036854775807 z MIN", "ZMPOP 2 nokey y MAX COUNT 2", "ZMPOP 2 nokey y min COUNT 9",
    "EXISTS y", "ZADD y 10 a 20 b inf i -inf j",
    "BZPOPMIN y 0", "BZPOPMAX nokey y 1", "BZPOPMIN y x", "BZPOPMIN y -1", "BZPOPMIN s 0", "BZPOPMIN nokey 0.001", "BZPOPMIN y",
    "BZMPOP 0 1 y MIN", "BZMPOP x 1 y MIN", "BZMPOP x 0 y MIN", "BZMPOP 0 2 y MIN", "BZMPOP 0.001 1 nokey MAX COUNT 2",
    "BZMPOP 0 1 s MIN", "BZMPOP 0 1 y FOO", "BZMPOP -1 1 y MAX COUNT 1", "ZADD y 10 a 20 b inf i -inf j",
    "ZRANDMEMBER z 0", "ZRANDMEMBER z x", "ZRANDMEMBER z 2 x", "ZRANDMEMBER z 2 WITHSCORES x", "ZRANDMEMBER nokey",
    "ZRANDMEMBER nokey 3", "ZRANDMEMBER nokey 3 WITHSCORES", "ZRANDMEMBER s 3 x", "ZRANDMEMBER s 3", "ZRANDMEMBER s",
    "ZRANDMEMBER z 9223372036854775807", "ZRANDMEMBER z 9223372036854775807 WITHSCORES", "ZRANDMEMBER z -5000000000000000000 WITHSCORES", "ZRANDMEMBER z -9223372036854775808",
    "ZRANDMEMBER z 20 WITHSCORES", "ZADD single 1.5 only", "ZRANDMEMBER single", "ZRANDMEMBER single -3 WITHSCORES",
    "ZSCAN z 0", "ZSCAN z 0 NOSCORES", "ZSCAN nokey 0", "ZSCAN nokey x", "ZSCAN z x", "ZSCAN s 0", "ZSCAN z 0 COUNT 0",
    "ZSCAN z 0 COUNT x", "ZSCAN z 0 MATCH a* COUNT 3", "ZSCAN z 0 TYPE string", "ZSCAN z 0 MATCH", "ZSCAN z 18446744073709551616",
    "ZSCAN z 0 NOVALUES", "SCAN 0 NOSCORES",
    "ZREM z", "ZREM z a a q", "ZREM s a", "ZREM nokey a", "ZREMRANGEBYRANK z x 1", "ZREMRANGEBYSCORE z x 1",
    "ZREMRANGEBYLEX z x 1", "ZREMRANGEBYRANK s x 1", "ZREMRANGEBYRANK s 0 1", "ZREMRANGEBYRANK nokey 0 1", "ZREMRANGEBYRANK z 0 0",
    "ZREMRANGEBYSCORE z 2 1", "ZREMRANGEBYSCORE z 2 3", "ZREMRANGEBYLEX lex [b (d", "ZREMRANGEBYRANK lex 0 -1", "EXISTS lex",
    "ZADD z 1 a 2 b 3 c 4 d",
    "ZUNION 2 z y", "ZUNION 2 z y WITHSCORES", "ZUNION 2 y w WITHSCORES", "ZUNION 2 z y WEIGHTS 1", "ZUNION 2 z y WEIGHTS 1 x",
    "ZUNION 2 z y WEIGHTS 1 nan", "ZUNION 2 z y WEIGHTS 1 0 WITHSCORES", "ZUNION 2 z y AGGREGATE", "ZUNION 2 z y AGGREGATE FOO",
    "ZUNION 2 z y AGGREGATE MAX WITHSCORES", "ZUNION 2 z y AGGREGATE min WEIGHTS 2 -1 WITHSCORES", "ZUNION 0 z", "ZUNION -1 z",
    "ZUNION x z", "ZUNION 3 z y", "ZUNION 2 z s", "ZUNION 2 z y FOO", "ZUNION 2 z y WITHSCORES WITHSCORES",
    "ZUNIONSTORE d 2 z y WITHSCORES", "ZUNIONSTORE d 0 z", "ZUNIONSTORE d 2 z y WEIGHTS 1 2", "ZRANGE d 0 -1 WITHSCORES",
    "ZINTER 2 z y WITHSCORES", "ZINTER 1 nokey", "ZINTER 0 nokey", "ZINTER 2 z nokey", "ZINTER 2 s z", "ZINTER 2 nokey s",
    "ZINTERSTORE d 2 z y AGGREGATE MIN", "ZRANGE d 0 -1 WITHSCORES", "ZINTERSTORE d 2 z nokey", "EXISTS d", "ZDIFF 2 z y",
    "ZDIFF 2 z y WITHSCORES", "ZDIFF 2 z y WEIGHTS 1 2", "ZDIFF 1 z", "ZDIFF 2 nokey z", "ZDIFFSTORE d 2 z y", "ZDIFFSTORE d 2 z z",
    "ZDIFF 2 z z", "ZINTERCARD 2 z y", "ZINTERCARD 2 z y LIMIT 1", "ZINTERCARD 2 z y LIMIT -1", "ZINTERCARD 2 z y LIMIT x",
    "ZINTERCARD 2 z y LIMIT", "ZINTERCARD 2 z y FOO", "ZINTERCARD 0 z", "ZINTERCARD 3 z y", "ZINTERCARD x z y",
    "ZINTERCARD 2 z y LIMIT 1 LIMIT 0", "ZINTERCARD 2 z s", "ZDIFFSTORE d 0 z", "ZINTERSTORE d x z",
    "ZINTER 2 z z WEIGHTS 1 1 AGGREGATE SUM WITHSCORES", "ZUNION 2 z y weights inf 1 WITHSCORES", "ZUNION 1 nokey WITHSCORES",
    "ZUNION 99999999999 z", "ZINTER 2 y y WEIGHTS 0 1 WITHSCORES", "ZUNIONSTORE z 2 z y", "ZRANGE z 0 -1 WITHSCORES",
    "ZUNION 2 z members WITHSCORES WEIGHTS 2 3", "ZDIFF 2 members z WITHSCORES", "ZINTER 2 members z WITHSCORES",
    "ZINTERCARD 2 members z", "ZUNIONSTORE d 1 members", "ZRANGE d 0 -1 WITHSCORES", "ZADD members 1 a", "ZRANGE members 0 1",
    "OBJECT ENCODING z", "TYPE z", "GET z", "APPEND z x", "ZADD a{t} 1 m", "COPY a{t} b{t}", "ZRANGE b{t} 0 -1 WITHSCORES",
    "RENAME b{t} c{t}", "ZSCORE c{t} m", "MOVE c{t} 1", "EXISTS c{t}",
]


@pytest.fixture(scope="module")
def lasting_valkey(lasting):
    return lasting("valkey", "--enable-debug-command", "yes")


@pytest.fixture(params=[128, 3, 0], ids=lambda limit: f"listpack{limit}")
def pair(request, lasting_server, lasting_valkey):
    """Apus and Valkey without keys, with a limit for the size of listpacks."""
    request.node.watched = [lasting_server]
    for node in (lasting_server, lasting_valkey):
        node.call("FLUSHALL")
        node.call("CONFIG", "SET", "zset-max-listpack-entries", request.param)
    return lasting_server, lasting_valkey


def sorted_lines(reply):
    return sorted(reply.split(b"\r\n"))


def same(words, ours, theirs):
    """Whether two replies are equivalent: scans, random members and the encodings of strings may differ."""
    words = [word.upper() for word in words]
    if words[0] in (b"ZSCAN", "ZSCAN"):
        # Cursors other than 0 have a different meaning in each server.
        return words[2] not in (b"0", "0") or sorted_lines(ours) == sorted_lines(theirs)
    if words[0] in (b"ZRANDMEMBER", "ZRANDMEMBER"):
        return ours[:1] == theirs[:1] and ours.count(b"\r\n") == theirs.count(b"\r\n")
    return differential.same_encoding(words, ours, theirs)


@pytest.mark.parametrize("version", [2, 3])
def test_calls_have_the_same_replies_as_in_valkey(pair, version):
    assert_same_replies(pair, SETTING + CALLS, version, same)


def member(g):
    return g.one_of(*MEMBERS)


def score(g):
    return g.one_of(*SCORES) if g.random.random() < 0.3 else g.one_of(g.random.randint(-5, 20), repr(g.random.uniform(-9, 9)))


def pairs(g):
    for _ in range(g.random.randint(1, 5)):
        yield from (score(g), member(g))


def bound(g):
    return g.one_of("", "", "(") + str(score(g))


def bounds(g):
    return sorted((g.random.randint(-6, 20), g.random.randint(-6, 20)))


def name(g):
    return g.one_of("-", "+", "[" + member(g), "(" + member(g), "[", "(b", "[m3", "x")


def keys_of(g):
    keys = [g.key() for _ in range(g.random.randint(1, 3))]
    return [len(keys), *keys], len(keys)


def combined(g):
    store, plain = g.one_of(*OPERATIONS)
    keys, count = keys_of(g)
    words = []
    if "DIFF" not in plain:
        words += g.some(["WEIGHTS", *(g.one_of("1", "2", "-1", "0.5", "inf", "0") for _ in range(count))],
                        ["AGGREGATE", g.one_of("SUM", "MIN", "MAX", "max")])
    if g.random.random() < 0.5:
        return [store, g.key(), *keys, *words]
    return [plain, *keys, *words, *g.some("WITHSCORES")]


def limit(g):
    return ["LIMIT", g.random.randint(0, 6), g.small(-2, 6)]


COMMANDS = [
    *[lambda g: ["ZADD", g.key(), *g.some("NX", "XX", "GT", "LT", "CH", "INCR"), *pairs(g)]] * 2,
    *[lambda g: ["ZADD", g.key(), *pairs(g)]] * 4,
    lambda g: ["ZINCRBY", g.key(), score(g), member(g)],
    lambda g: ["ZREM", g.key(), member(g), member(g)],
    lambda g: ["ZSCORE", g.key(), member(g)],
    lambda g: ["ZMSCORE", g.key(), member(g), member(g)],
    lambda g: ["ZCARD", g.key()],
    lambda g: [g.one_of("ZRANK", "ZREVRANK"), g.key(), member(g), *g.some("WITHSCORE")],
    lambda g: ["ZRANGE", g.key(), g.small(), g.small(), *g.some("WITHSCORES", "REV")],
    lambda g: ["ZREVRANGE", g.key(), g.small(), g.small(), *g.some("WITHSCORES")],
    lambda g: ["ZRANGE", g.key(), bound(g), bound(g), "BYSCORE", *g.some("WITHSCORES", "REV", limit(g))],
    lambda g: ["ZRANGEBYSCORE", g.key(), *bounds(g), *g.some("WITHSCORES", limit(g))],
    lambda g: ["ZREVRANGEBYSCORE", g.key(), *reversed(bounds(g)), *g.some("WITHSCORES", limit(g))],
    lambda g: ["ZCOUNT", g.key(), bound(g), bound(g)],
    lambda g: ["ZRANGESTORE", g.key(), g.key(), g.small(), g.small(), *g.some("REV")],
    lambda g: ["ZRANGESTORE", g.key(), g.key(), *bounds(g), "BYSCORE", *g.some("REV", limit(g))],
    lambda g: ["ZREMRANGEBYRANK", g.key(), g.small(-3, 3), g.small(-3, 3)],
    lambda g: ["ZREMRANGEBYSCORE", g.key(), *bounds(g)],
    lambda g: [g.one_of("ZPOPMIN", "ZPOPMAX"), g.key(), *g.one_of((), (g.small(-1, 4),))],
    lambda g: ["ZMPOP", *keys_of(g)[0], g.one_of("MIN", "MAX"), *g.some(["COUNT", g.small(0, 4)])],
    lambda g: ["ZRANDMEMBER", g.key(), g.small(-5, 5), *g.some("WITHSCORES")],
    lambda g: ["ZRANDMEMBER", g.key()],
    lambda g: ["ZSCAN", g.key(), "0", "COUNT", "1000", *g.some(["MATCH", g.one_of("*", "a*", "m[0-5]", "?")], "NOSCORES")],
    combined,
    combined,
    lambda g: ["ZINTERCARD", *keys_of(g)[0], *g.some(["LIMIT", g.small(0, 3)])],
    lambda g: ["DEL", g.key()],
    lambda g: ["OBJECT", "ENCODING", g.key()],
    lambda g: ["COPY", g.key(), g.key(), *g.some("REPLACE")],
    lambda g: ["RENAME", g.key(), g.key()],
    lambda g: ["SET", "string", "value"],
    lambda g: ["DEL", "set"],
    lambda g: ["SADD", "set", member(g), member(g)],
]
LEX_COMMANDS = [
    *[lambda g: ["ZADD", g.key(), "0", member(g), "0", member(g)]] * 4,
    lambda g: ["ZREM", g.key(), member(g)],
    lambda g: ["ZRANGE", g.key(), name(g), name(g), "BYLEX", *g.some("REV", limit(g))],
    lambda g: [g.one_of("ZRANGEBYLEX", "ZREVRANGEBYLEX"), g.key(), name(g), name(g), *g.some(limit(g))],
    lambda g: ["ZLEXCOUNT", g.key(), name(g), name(g)],
    lambda g: ["ZREMRANGEBYLEX", g.key(), name(g), name(g)],
    lambda g: ["ZRANGESTORE", g.key(), g.key(), name(g), name(g), "BYLEX", *g.some("REV", limit(g))],
]


def test_a_negative_offset_returns_nothing(compare):
    """Apus follows Redis. Valkey counts a negative offset from the end, but only in large sorted sets."""
    compare("ZADD", "z", "1", "a", "2", "b", "3", "c")

    for words in (["ZRANGEBYSCORE", "z", "1", "3"], ["ZREVRANGEBYSCORE", "z", "3", "1"], ["ZRANGEBYLEX", "z", "-", "+"]):
        assert compare(*words, "LIMIT", "-1", "5") == []


def may_multiply_zero_by_infinity(words):
    """Whether an intersection has a weight of 0 or infinity. The peers' scores then depend on the order of keys."""
    words = [word.upper() for word in words]
    if not words[0].startswith("ZINTER") or "WEIGHTS" not in words:
        return False
    return any(word.lstrip("+-") in ("0", "0.0", "INF", "INFINITY") for word in words[words.index("WEIGHTS") :])


def is_to_be_avoided(words):
    """Whether the command has an offset or a weight that Valkey treats differently, or a large negative count."""
    words = [word.upper() for word in words]
    if may_multiply_zero_by_infinity(words):
        return True
    if words[0] == "ZRANDMEMBER" and words[2:] and words[2].startswith("-") and len(words[2]) > 5:
        return True
    return "LIMIT" in words[:-1] and words[words.index("LIMIT") + 1].startswith("-")


@pytest.mark.parametrize("version", [2, 3])
def test_random_commands_have_the_same_replies_as_in_valkey(pair, version):
    differential.compare(
        *pair, COMMANDS, KEYS, version=version, same=same, avoid=is_to_be_avoided,
        epilogue=lambda key: [["ZRANGE", key, "0", "-1", "WITHSCORES"], ["OBJECT", "ENCODING", key]],
    )


def test_lexicographical_ranges_are_the_same_as_in_valkey(pair):
    def gives_another_score(words):
        return words[0].upper() == "ZADD" and any(word != "0" for word in words[2::2]) or is_to_be_avoided(words)

    differential.compare(
        *pair, LEX_COMMANDS, LEX_KEYS, avoid=gives_another_score,
        epilogue=lambda key: [["ZRANGE", key, "0", "-1", "WITHSCORES"]],
    )


def test_scores_have_the_same_texts_as_in_valkey(pair):
    generator = random.Random(SEED)
    numbers = [struct.unpack("<d", generator.randbytes(8))[0] for _ in range(3000)]
    numbers += [round(generator.uniform(-1e6, 1e6), generator.randint(0, 6)) for _ in range(2000)]
    numbers += [generator.uniform(-1, 1) * 10 ** generator.randint(-12, 25) for _ in range(2000)]
    commands = [["ZADD", "key", "CH", repr(number), "m"] for number in numbers if number == number]
    commands = [words for adding in commands for words in (adding, ["ZSCORE", "key", "m"])]
    ours, theirs = (Stream(node, 2).exchange(commands) for node in pair)

    wrong = [(words[3], our, their) for words, our, their in zip(commands, ours, theirs) if our != their and len(words) > 3]
    wrong += [(our, their) for our, their in zip(ours, theirs) if our != their]
    assert not wrong, f"with seed {SEED}: {wrong[:5]}"


def fill(stream, key, count):
    words = [word for number in range(count) for word in (str(number * 7 % count / 4), f"member:{number}")]
    stream.exchange([["ZADD", key, *words]])


@pytest.mark.parametrize("count", [1, 3, 100, 5000])
def test_payloads_can_be_exchanged_with_redis_and_valkey(pair, peer, count):
    """Apus can read the DUMP payloads of Redis and Valkey, and both can read those of Apus."""
    server, valkey = pair
    streams = {node: Stream(node, 2) for node in (server, valkey, peer)}
    for stream in streams.values():
        fill(stream, "key", count)
    expected = server.call("ZRANGE", "key", "0", "-1", "WITHSCORES")

    for source, target in [(server, valkey), (server, peer), (valkey, server), (peer, server), (server, server)]:
        with source.wire() as wire:
            payload = wire.call("DUMP", "key")
        with target.wire() as wire:
            assert wire.call("RESTORE", f"from-{source.port}", "0", payload, "REPLACE") == "OK"
            found = wire.call("ZRANGE", f"from-{source.port}", "0", "-1", "WITHSCORES")
        assert [text for text in found] == [text.encode() if isinstance(text, str) else text for text in expected]
    for stream in streams.values():
        stream.close()


#: Payloads from the documentation of the formats. They were written by hand, and Redis 7 and Valkey 9 accept them.
OLD_PAYLOADS = {
    "0302016101330162fe0600bb4a6715f7ed5f77": [b"a", b"3", b"b", b"inf"],
    "0c181800000012000000040000016103f20201620303322e35ff0600caba751d613a9224": [b"a", b"1", b"b", b"2.5"],
    "0502016200000000000004400161000000000000f03f0a00f46eb73919767291": [b"a", b"1", b"b", b"2.5"],
    "1114140000000400816102010181620283322e3504ff50001b66a7356816be23": [b"a", b"1", b"b", b"2.5"],
}


@pytest.mark.parametrize("payload", OLD_PAYLOADS)
def test_older_payloads_can_be_read(server, payload):
    with server.wire() as wire:
        assert wire.call("RESTORE", "key", "0", bytes.fromhex(payload)) == "OK"
        assert wire.call("ZRANGE", "key", "0", "-1", "WITHSCORES") == OLD_PAYLOADS[payload]


def test_digests_do_not_depend_on_the_encoding(server):
    with server.wire() as wire:
        for key, limit in (("small", "128"), ("large", "0")):
            wire.call("CONFIG", "SET", "zset-max-listpack-entries", limit)
            wire.call("ZADD", key, "1.5", "a", "2", "b", "-3", "7")
        digests = wire.call("DEBUG", "DIGEST-VALUE", "small", "large")
        assert wire.call("OBJECT", "ENCODING", "large") == b"skiplist"
        wire.call("CONFIG", "SET", "zset-max-listpack-entries", "128")

    assert digests[0] == digests[1]


@pytest.mark.apus_only
def test_memory_of_large_sets_is_counted_exactly(server):
    """When all keys are deleted and freed, the used memory is within 1 MB of its earlier value."""
    def dataset():
        return server.client().info("memory")["used_memory_dataset"]

    with server.wire() as wire:
        before = dataset()
        for number in range(20):
            fill(Stream(server, 2), f"key:{number}", 2000)
        for number in range(0, 20, 2):
            wire.call("COPY", f"key:{number}", f"copy:{number}")
            wire.call("RENAME", f"key:{number}", f"elsewhere:{number}")
        assert wire.call("MEMORY", "USAGE", "copy:0") > 2000 * 40
        wire.call("FLUSHALL")
        wait_for(lambda: abs(dataset() - before) < 1 << 20, what="the dataset is as large as before")
