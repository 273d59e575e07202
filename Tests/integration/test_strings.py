"""The commands for strings return the same replies as Valkey 9.1."""

import random

import pytest

from differential import compare, same_encoding

WORKERS = [1, 2, 4]

LIMIT = 1 << 20  # The maximal length of strings, so that the test reaches it without gigabytes.
KEYS = [f"key:{number}" for number in range(12)] + ["", "{t}1", "{t}2", "with space", "k" * 300]


@pytest.fixture(scope="module")
def limited(lasting, workers):
    return lasting("apus", "--proto-max-bulk-len", LIMIT, workers=workers)


@pytest.fixture(scope="module")
def valkey(lasting):
    return lasting("valkey", "--proto-max-bulk-len", LIMIT)


def expiry(g):
    """Returns a random expiry option (EX, PX, EXAT, PXAT or KEEPTTL), whose time may be invalid."""
    return g.one_of(
        ("EX", g.one_of("1000", "0", "-1", g.integer())), ("PX", g.one_of("1000000", "0", "9223372036854775807")),
        ("EXAT", g.one_of("4102444800", "0", "9223372036854775")), ("PXAT", g.one_of("4102444800000", "x")), "KEEPTTL",
    )


def options(g):
    return g.some(expiry(g), expiry(g), "NX", "XX", "GET", "get", "bogus")


def offset(g):
    return g.one_of(g.small(0, 100), g.small(0, 1000), "1048575", "1048576", "1048570", g.integer())


COMMANDS = [
    lambda g: ["GET", g.key()],
    lambda g: ["GET", g.key()],
    lambda g: ["SET", g.key(), g.value()],
    lambda g: ["SET", g.key(), g.value()],
    lambda g: ["SET", g.key(), g.value(), *options(g)],
    lambda g: ["SET", g.key(), g.value(), *options(g)],
    lambda g: ["DEL", g.key()],
    lambda g: ["SETNX", g.key(), g.value()],
    lambda g: ["SETEX", g.key(), g.one_of("1000", g.integer()), g.value()],
    lambda g: ["PSETEX", g.key(), g.one_of("1000000", "0", "-1", "9223372036854775807", "x"), g.value()],
    lambda g: ["GETSET", g.key(), g.value()],
    lambda g: ["GETDEL", g.key()],
    lambda g: ["GETEX", g.key(), *g.some(expiry(g), "PERSIST", "persist", "EX")],
    lambda g: ["APPEND", g.key(), g.value()],
    lambda g: ["STRLEN", g.key()],
    lambda g: ["SETRANGE", g.key(), offset(g), g.value()],
    lambda g: ["GETRANGE", g.key(), g.small(-60, 60), g.small(-60, 60)],
    lambda g: ["SUBSTR", g.key(), g.small(), g.small()],
    lambda g: ["INCR", g.key()],
    lambda g: ["DECR", g.key()],
    lambda g: ["INCRBY", g.key(), g.integer()],
    lambda g: ["DECRBY", g.key(), g.integer()],
    lambda g: ["INCRBYFLOAT", g.key(), g.float()],
    lambda g: ["SET", g.key(), g.float()],
    lambda g: ["MGET", *(g.key() for _ in range(g.random.randint(1, 5)))],
    lambda g: ["MSET", *(word for _ in range(g.random.randint(1, 4)) for word in (g.key(), g.value()))],
    lambda g: ["MSETNX", *(word for _ in range(g.random.randint(1, 3)) for word in (g.key(), g.value()))],
    lambda g: [
        "LCS", g.key(), g.key(),
        *g.some("LEN", "IDX", ("MINMATCHLEN", g.small()), "WITHMATCHLEN", ("IDX", "WITHMATCHLEN"), "bogus"),
    ],
    lambda g: ["TTL", g.key()],
    lambda g: ["SET", g.key(), g.value(), *g.some(("IFEQ", g.value()), "GET", "NX", "XX", expiry(g))],
    lambda g: ["SET", g.key(), g.one_of("a", "1"), "IFEQ", g.one_of("a", "1"), *g.some("GET", expiry(g))],
    lambda g: ["SET", g.key(), g.one_of("a", "1")],
    lambda g: ["DELIFEQ", g.key(), g.value()],
    lambda g: ["DELIFEQ", g.key(), g.one_of("a", "1")],
    lambda g: [
        "MSETEX", g.one_of("2", "2", "2", "1", "3", g.integer()), g.key(), g.value(), g.key(), g.value(),
        *g.some("NX", "XX", expiry(g), "IFEQ", "GET"),
    ],
]


def same(words, ours, theirs):
    """Whether two replies are equivalent. A TTL may differ by a second, because the clocks differ slightly."""
    return same_encoding(words, ours, theirs) or words[0].upper() == "TTL" and abs(int(ours[1:]) - int(theirs[1:])) <= 1 and b":-" not in ours + theirs


def reads_of(key):
    return [["GET", key], ["TTL", key], ["OBJECT", "ENCODING", key]]


@pytest.mark.parametrize("version", [2, 3])
def test_random_commands_have_the_same_replies_as_in_valkey(limited, valkey, version):
    for node in (limited, valkey):
        node.call("FLUSHALL")
    compare(limited, valkey, COMMANDS, KEYS, version=version, same=same, epilogue=reads_of)


@pytest.mark.parametrize("length", [45, 100, 1000])
def test_a_value_can_be_replaced_by_one_that_is_exactly_65536_bytes_longer(compare, length):
    """An entry stores the length of a short value in 16 bits."""
    for value in ("a" * length, "b" * (length + 65536), "c" * length):
        compare("SET", "key", value)
        compare("GET", "key")


@pytest.mark.parametrize("letters", [b"a", b"ab", b"acgt", bytes(range(256))], ids=len)
def test_lcs_of_strings_of_several_words_is_that_of_valkey(limited, valkey, letters):
    chance = random.Random(len(letters))
    lengths = [0, 1, 63, 64, 65, 127, 128, 129, 192, 450]
    for sizes in ((one, other) for one in lengths for other in lengths):
        first, second = (bytes(chance.choices(letters, k=size)) for size in sizes)
        calls = [("MSET", "a", first, "b", second)]
        calls += [("LCS", "a", "b", *options) for options in ([], ["LEN"], ["IDX", "WITHMATCHLEN"])]
        with limited.wire() as ours, valkey.wire() as theirs:
            assert ours.pipeline(calls) == theirs.pipeline(calls)
