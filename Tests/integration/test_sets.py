"""The commands for sets return the same replies as Valkey 9.1 in any encoding. Unordered replies are sorted first."""

import itertools

import pytest

from differential import compare, same_elements, same_encoding, same_scan
from test_hashes import draws_too_much
from wire import Error

KEYS = [f"set:{number}" for number in range(8)] + ["{t}a", "{t}b", ""]
#: Low intset and listpack limits, so that random commands produce all encodings.
LIMITS = ["--set-max-intset-entries", "12", "--set-max-listpack-entries", "10", "--set-max-listpack-value", "20"]
MEMBERS = [str(number) for number in range(-4, 12)] + list("abcdefg") + [
    "", "01", "-0", "32767", "32768", "2147483648", "9223372036854775807", "9223372036854775808", "\x00\xff",
    "x" * 20, "x" * 21, "y" * 130, "z" * 5000,
]


def member(g):
    return g.random.choice(MEMBERS) if g.random.random() < 0.5 else g.one_of(*MEMBERS[:20])


def members(g, most=6):
    return [member(g) for _ in range(g.random.randint(1, most))]


def keys(g, most=4):
    return [g.key() for _ in range(g.random.randint(1, most))]


def numbers(g):
    start = g.random.randint(-5, 5)
    return [str(number) for number in range(start, start + g.random.randint(1, 14))]


COMMANDS = [
    lambda g: ["SADD", g.key(), *members(g)],
    lambda g: ["SADD", g.key(), *members(g)],
    lambda g: ["SADD", g.key(), *members(g, 15)],
    lambda g: ["SADD", g.key(), *numbers(g)],
    lambda g: ["SADD", g.key(), *numbers(g)],
    lambda g: ["SREM", g.key(), *members(g)],
    lambda g: ["SREM", g.key(), *numbers(g)],
    lambda g: ["SCARD", g.key()],
    lambda g: ["SISMEMBER", g.key(), member(g)],
    lambda g: ["SMISMEMBER", g.key(), *members(g)],
    lambda g: ["SMEMBERS", g.key()],
    lambda g: ["SMOVE", g.key(), g.key(), member(g)],
    lambda g: ["SINTER", *keys(g)],
    lambda g: ["SUNION", *keys(g)],
    lambda g: ["SDIFF", *keys(g)],
    lambda g: ["SINTERCARD", g.one_of("1", "2", "2", "3", "0", g.integer()), *keys(g, 3), *g.some(("LIMIT", g.small(0, 5)), "x")],
    lambda g: ["SINTERSTORE", g.key(), *keys(g, 3)],
    lambda g: ["SUNIONSTORE", g.key(), *keys(g, 3)],
    lambda g: ["SSCAN", g.key(), g.one_of("0", "0", "0", g.integer()), *g.some(("MATCH", g.one_of("*", "[0-9]*", "?")), "TYPE", "COUNT", "NOVALUES")],
    lambda g: ["SSCAN", g.key(), "0", "COUNT", g.one_of("1000", "0", "-1", "x")],
    lambda g: ["SRANDMEMBER", g.key(), *g.some(g.one_of("3", "-3", "100", "0", "x"))],
    lambda g: ["SPOP", g.key(), g.one_of("1000", "0", "-1", "x", "9223372036854775808")],
    lambda g: ["OBJECT", "ENCODING", g.key()],
    lambda g: ["SET", g.one_of(*KEYS[:2]), "text"],
    lambda g: ["DEL", *keys(g)],
    lambda g: ["COPY", g.key(), g.key(), *g.some("REPLACE")],
    lambda g: ["RENAME", g.key(), g.key()],
    lambda g: ["EXPIRE", g.key(), "100000"],
    lambda g: ["TYPE", g.key()],
]
UNORDERED = {"SMEMBERS", "SINTER", "SUNION", "SDIFF", "SPOP"}


def same_set(words, ours, theirs):
    """Whether two replies are equivalent: sets have no order, random members are only counted, and cursors may differ."""
    name = words[0].upper() if isinstance(words[0], str) else words[0].decode().upper()
    if name in UNORDERED:
        return same_elements(ours, theirs)
    if name == "SRANDMEMBER":
        return ours[:1] == theirs[:1] and (ours[:1] == b"$" or ours.partition(b"\r\n")[0] == theirs.partition(b"\r\n")[0])
    return same_encoding(words, ours, theirs) or name == "SSCAN" and same_scan(words, ours, theirs)


def has_random_effect(words):
    """Whether the command removes random members, after which the sets would differ, or draws too many
    (`draws_too_much`).
    """
    return words[0].upper() == "SPOP" and words[2:3] not in (["1000"], ["0"], ["-1"]) or draws_too_much(words, "SRANDMEMBER")


@pytest.mark.parametrize("version", [2, 3])
def test_random_commands_have_the_same_replies_as_in_valkey(limited, valkey, version):
    for node in (limited, valkey):
        node.call("FLUSHALL")
    compare(
        limited, valkey, COMMANDS, KEYS, version=version, same=same_set, avoid=has_random_effect,
        epilogue=lambda key: [["SMEMBERS", key], ["SCARD", key], ["OBJECT", "ENCODING", key], ["TYPE", key]],
    )


CALLS = [
    "SADD k", "SADD", "SADD text a", "SREM k", "SREM text a", "SREM none a b", "SREM k a a", "SCARD", "SCARD text", "SCARD none",
    "SISMEMBER k", "SISMEMBER text a", "SISMEMBER none a", "SMISMEMBER k", "SMISMEMBER none a b", "SMISMEMBER text a",
    "SMEMBERS none", "SMEMBERS text", "SPOP", "SPOP none", "SPOP none 3", "SPOP text", "SPOP text x", "SPOP k -1", "SPOP k x",
    "SPOP k 1 2", "SPOP k 0", "SRANDMEMBER none", "SRANDMEMBER none 3", "SRANDMEMBER none -3", "SRANDMEMBER text",
    "SRANDMEMBER text x", "SRANDMEMBER k x", "SRANDMEMBER k 1 2", "SRANDMEMBER k -9223372036854775808", "SRANDMEMBER k 0",
    "SMOVE k", "SMOVE k other", "SMOVE none text a", "SMOVE text k a", "SMOVE k text a", "SMOVE k text none", "SMOVE k k a",
    "SMOVE k k none", "SMOVE text text a", "SINTER", "SINTER none text", "SINTER text none", "SINTER none", "SUNION none text",
    "SUNION none", "SDIFF none text", "SDIFF none k", "SINTERCARD", "SINTERCARD 1", "SINTERCARD x k", "SINTERCARD 0 k",
    "SINTERCARD -1 k", "SINTERCARD 2 k", "SINTERCARD 1 k LIMIT", "SINTERCARD 1 k LIMIT x", "SINTERCARD 1 k LIMIT -1",
    "SINTERCARD 1 k LIMIT 1 LIMIT 2", "SINTERCARD 1 k k", "SINTERCARD 2 none text", "SINTERCARD 4294967297 k",
    "SINTERSTORE d", "SINTERSTORE d none text", "SUNIONSTORE d text", "SDIFFSTORE d k text", "SSCAN k", "SSCAN k x",
    "SSCAN k -1x", "SSCAN none 0 COUNT 0", "SSCAN text 0", "SSCAN k 0 COUNT 0", "SSCAN k 0 COUNT x", "SSCAN k 0 COUNT",
    "SSCAN k 0 TYPE set", "SSCAN k 0 NOVALUES", "SSCAN k 0 MATCH", "SSCAN k 0 foo bar", "SCAN 0 NOVALUES",
]


@pytest.mark.parametrize("version", ["2", "3"])
@pytest.mark.parametrize("line", CALLS)
def test_unusual_calls_have_the_same_replies_as_in_valkey(both, line, version):
    both.hello(version)
    both("SADD", "k", "a", "b")
    both("SET", "text", "x")
    both("SET", "d", "old")

    both(*line.split(), ordered=False)

    both("SMEMBERS", "k", ordered=False)
    both("TYPE", "d")


@pytest.mark.parametrize(
    "first, more",
    [
        (["1"], []), (["a"], []), (["x" * 21], []), (["1", "x" * 21], []), (["1"], ["a"]), (["1"], ["x" * 21]),
        (["9223372036854775807"], ["a"]), (list("123456789"), ["a"]), ([str(n) for n in range(10)], ["a"]),
        ([str(n) for n in range(12)], []), ([str(n) for n in range(13)], []), ([str(n) for n in range(12)], ["12"]),
        (list("abcdefghij"), []), (list("abcdefghijk"), []), (list("abcdefghij"), ["k"]), (["1", "1"] * 8, []),
        (["a", "a"] * 8, []), (["123456789012345678901"], ["1"]),
    ],
    ids=itertools.count(),
)
def test_encodings_change_at_the_same_limits_as_in_valkey(both, first, more):
    both("SADD", "k", *first)
    both("OBJECT", "ENCODING", "k")
    if more:
        both("SADD", "k", *more)
        both("OBJECT", "ENCODING", "k")
    for command in ("SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE"):
        both(command, "other", "k")
        both("OBJECT", "ENCODING", "other")
    both("SREM", "k", *first)
    both("SADD", "k", "1")
    both("OBJECT", "ENCODING", "k")


@pytest.mark.parametrize("count", [3, 12, 200])
@pytest.mark.parametrize("prefix", ["", "m"])
def test_spop_and_srandmember_return_members(limited, count, prefix):
    limited.call("FLUSHALL")
    everything = {f"{prefix}{number}".encode() for number in range(count)}
    limited.call("SADD", "k", *everything)

    assert limited.call("SRANDMEMBER", "k") in everything
    drawn = limited.call("SRANDMEMBER", "k", count // 3)
    assert len(set(drawn)) == count // 3 and set(drawn) <= everything
    drawn = limited.call("SRANDMEMBER", "k", count - 1)
    assert len(set(drawn)) == count - 1 and set(drawn) <= everything
    drawn = limited.call("SRANDMEMBER", "k", -3 * count)
    assert len(drawn) == 3 * count and set(drawn) <= everything
    popped = limited.call("SPOP", "k", count // 2)
    assert len(set(popped)) == count // 2 and set(popped) <= everything
    assert set(limited.call("SMEMBERS", "k")) == everything - set(popped)
    one = limited.call("SPOP", "k")
    assert set(limited.call("SMEMBERS", "k")) == everything - set(popped) - {one}
    limited.call("SPOP", "k", count)
    assert limited.call("EXISTS", "k") == 0


@pytest.mark.apus_only
def test_srandmember_refuses_a_count_that_would_need_all_memory(limited):
    limited.call("SADD", "k", "a")

    assert limited.call("SRANDMEMBER", "k", "-9223372036854775807") == Error("ERR value is out of range")
    assert len(limited.call("SRANDMEMBER", "k", "-100000")) == 100_000


def test_a_scan_returns_every_member_that_is_not_removed(limited):
    limited.call("FLUSHALL")
    staying = {f"stays:{number}".encode() for number in range(500)}
    limited.call("SADD", "k", *staying)
    cursor, seen, step = b"0", set(), 0
    while True:
        cursor, members = limited.call("SSCAN", "k", cursor, "COUNT", 7)
        seen.update(members)
        if cursor == b"0":
            break
        action = "SADD" if step % 40 < 20 else "SREM"
        limited.call(action, "k", *(f"goes:{step % 20}:{number}" for number in range(60)))
        step += 1

    assert seen >= staying


PAYLOADS = {
    "integers": "0b0e0200000003000000010002002c015000" + "2a3a7b1fe5c74e5e",
    "wide integers": "0b180800000002000000ffffffffffffffff00f2052a010000005000b376ef25f0049996",
    "one by one": "020101780a00ffe880ba760c2f09",
    "one by one, an integer": "0202c00101780a002d1a8a175e6e4bd2",
    "a listpack": "140a0a0000000100817802ff500089e8d97432ff2a92",
    "a listpack with an integer": "140c0c00000002008178020101ff5000c304662095057dee",
}


@pytest.mark.parametrize("payload", PAYLOADS.values(), ids=PAYLOADS)
def test_payloads_of_redis_and_valkey_can_be_read(both, payload):
    both("RESTORE", "k", "0", bytes.fromhex(payload))
    both("SMEMBERS", "k")
    both("OBJECT", "ENCODING", "k")


@pytest.mark.parametrize("members", [["1", "2"], ["a", "1"], [str(n) for n in range(50)], [f"member {n}" for n in range(50)], ["x" * 300]])
def test_redis_and_valkey_can_read_the_payloads(limited, valkey, peer, members):
    for node in (limited, valkey):
        node.call("FLUSHALL")
    limited.call("SADD", "k", *members)

    dump = limited.call("DUMP", "k")
    for node in (valkey, peer, limited):
        assert node.call("RESTORE", "copy", "0", dump) == "OK"
        assert sorted(node.call("SMEMBERS", "copy")) == sorted(member.encode() for member in members)
    if len(members) != 1:
        valkey.call("SADD", "theirs", *members)
        assert limited.call("RESTORE", "theirs", "0", valkey.call("DUMP", "theirs")) == "OK"
        assert limited.call("DEBUG", "DIGEST-VALUE", "k", "theirs")[0] == limited.call("DEBUG", "DIGEST-VALUE", "theirs")[0]


@pytest.mark.apus_only
@pytest.mark.parametrize("kind, removal", [(20, "SREM"), (16, "HDEL")], ids=["set", "hash"])
@pytest.mark.parametrize("count", [0, 1, 2, 4, 65535])
def test_restore_checks_the_count_of_a_listpack(start, kind, removal, count):
    """The listpack has the elements a and b. The count 65535 means that the reader must count them."""
    node = start("apus", "--enable-debug-command", "yes")
    node.call("DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", 1)
    listpack = b"\x0d\0\0\0" + count.to_bytes(2, "little") + b"\x81a\x02\x81b\x02\xff"

    reply = node.call("RESTORE", "k", 0, bytes([kind, len(listpack)]) + listpack + b"\x0b\0" + bytes(8))

    assert reply == ("OK" if count in (2, 65535) else "ERR Bad data format")
    node.call(removal, "k", "a", "b")
    assert node.call("EXISTS", "k") == 0
