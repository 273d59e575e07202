"""The commands on arrays reply as those of Redis 8.8. test_boxed_values.py has everything about their keys."""

import random
import re

import pytest

from differential import SEED, assert_same_replies, compare
from wire import wait_for

pytestmark = pytest.mark.apus_only
LAST = 2**64 - 2
NUMBERS = ["1", "-7", "2.5", "3.0", "1e3", "0x10", "inf", "-0", "9223372036854775807", "4611686018427387904", "007"]
TEXTS = ["", "a", "Foo", "foobar", "error: disk", "x" * 255, "y" * 256, "z" * 900, "\x00\xff"]
PATTERNS = ["^foo", "o+b", "a|disk$", "[[:digit:]]\\.", "^.{3}$", "\\d+", "z{3}$", "(o)\\1", ""]


@pytest.fixture(scope="module")
def redis8(lasting):
    return lasting("redis8", "--enable-debug-command", "yes")


@pytest.fixture
def pair(server, redis8):
    redis8.call("FLUSHALL")
    return server, redis8


def index(g):
    near = g.one_of(0, 0, 0, 0, 60, 4090, 2**18 - 5, 2**40, LAST - 9)
    return near + g.random.randrange(10)


def values(g):
    return [g.one_of(*NUMBERS, *TEXTS) for _ in range(g.one_of(1, 1, 2, 3, 9, 70))]


def span(g):
    first = index(g)
    return first, max(0, min(LAST, first + g.random.randint(-80, 80)))


def predicate(g):
    texts = ("EXACT", g.one_of(*TEXTS, "foo")), ("MATCH", g.one_of("o", "FOO", "", "1")), ("GLOB", g.one_of("f*", "?"))
    return g.one_of(*texts, ("RE", g.one_of(*PATTERNS)))


MAKERS = [
    lambda g: ["ARSET", g.key(), index(g), *values(g)],
    lambda g: ["ARMSET", g.key(), *(word for value in values(g) for word in (index(g), value))],
    lambda g: ["ARINSERT", g.key(), *values(g)],
    lambda g: ["ARRING", g.key(), g.one_of(1, 3, 5, 5, 100, 0), *values(g)],
    lambda g: ["ARSEEK", g.key(), g.one_of(0, index(g), index(g), LAST + 1)],
    lambda g: ["ARDEL", g.key(), index(g), index(g)],
    lambda g: ["ARDELRANGE", g.key(), *span(g), *g.one_of((), span(g), (index(g), index(g)))],
    lambda g: ["ARGET", g.key(), index(g)],
    lambda g: ["ARMGET", g.key(), index(g), index(g), index(g)],
    lambda g: ["ARGETRANGE", g.key(), *span(g)],
    lambda g: ["ARSCAN", g.key(), index(g), index(g), *g.some(("LIMIT", g.small()))],
    lambda g: ["ARLASTITEMS", g.key(), g.small(), *g.some("REV")],
    lambda g: [g.one_of("ARLEN", "ARCOUNT", "ARNEXT", "TYPE"), g.key()],
    lambda g: ["AROP", g.key(), index(g), index(g), g.one_of("SUM", "MIN", "MAX", "AND", "OR", "XOR", "USED")],
    lambda g: ["AROP", g.key(), 0, LAST, "MATCH", g.one_of(*TEXTS, *NUMBERS)],
    lambda g: [
        *("ARGREP", g.key(), *g.one_of("-+", "+-", span(g)), *predicate(g)),
        *g.some("AND", "OR", "NOCASE", "WITHVALUES", ("LIMIT", g.small()), predicate(g)),
    ],
    lambda g: g.one_of(["SET", "text", 1], ["DEL", g.key()], ["COPY", g.key(), g.key(), "REPLACE"]),
]


def is_long(words):
    """Whether a changed word may have made a range very long, or a regular expression that only one library accepts."""
    if words[0].upper() == "ARGREP":
        return any(word == "RE" and text not in PATTERNS for word, text in zip(words, words[1:], strict=False))
    return words[0].upper() == "ARGETRANGE" and any(word.isdigit() and 5000 < int(word) < 200_000 for word in words[2:])


@pytest.mark.parametrize("version", [2, 3])
def test_random_commands(pair, version):
    def same(words, ours, theirs):
        """Redis 8.8 returns null for a gap, and loses the values beyond it. test_peer_fixes.py has such arrays."""
        return words[0].upper() == "ARLASTITEMS" and re.search(rb"\n(\$-1|_)\r\n", theirs) is not None

    keys = ["a", "a", "b", "c", "text"]
    compare(
        *pair,
        MAKERS,
        keys,
        version=version,
        same=same,
        avoid=is_long,
        epilogue=lambda key: [["ARSCAN", key, "0", str(LAST)]],
    )


def test_limits_and_odd_indexes(pair):
    calls = [
        f"ARSET k {LAST} a", f"ARSET k {LAST} a b", f"ARGET k {LAST + 1}", "ARLEN k", "ARGETRANGE k 0 1000000",
        f"ARSEEK k {LAST + 1}", "ARNEXT k", "ARINSERT k x", "ARGET k -1", "ARGET k -02", "ARMSET k +1 a 02 b",
        ["ARMGET", "k", " 1", "2"], ["ARGREP", "k", "-", "+", "RE", "a" * 2049], "ARGREP k - + " + "MATCH a " * 251,
        "OBJECT ENCODING k", "ARINFO none", "ARINFO k x",
    ]  # fmt: skip
    assert_same_replies(pair, calls)
    assert pair[0].call("ARINFO", "k")[:8] == pair[1].call("ARINFO", "k")[:8]
    assert pair[0].call("ARINFO", "k", "FULL")[::2] == pair[1].call("ARINFO", "k", "FULL")[::2]


def test_numbers_in_a_payload_of_redis_keep_their_text(pair):
    ours, theirs = pair
    chance = random.Random(SEED)
    texts = [f"{chance.randint(-(2**40), 2**40) / 2 ** chance.randrange(12)!r}" for _ in range(2000)]
    texts += [f"{chance.randrange(10 ** chance.randint(1, 22))}{chance.choice(['', '.0'])}" for _ in range(2000)]
    texts += [*NUMBERS, "-0.0", "0.0", *(f"1{'0' * count}.0" for count in range(25))]
    theirs.call("ARINSERT", "k", *texts)

    assert ours.call("RESTORE", "k", 0, theirs.call("DUMP", "k")) == "OK"
    assert theirs.call("RESTORE", "k", 0, ours.call("DUMP", "k"), "REPLACE") == "OK"

    for node in pair:
        assert node.call("ARGETRANGE", "k", 0, len(texts) - 1) == [text.encode() for text in texts], SEED
        assert node.call("ARNEXT", "k") == len(texts)


def test_events_have_their_own_class(pair):
    heard = []
    for node in pair:
        with node.wire() as listener:
            node.call("CONFIG", "SET", "notify-keyspace-events", "Ka")
            listener.call("SUBSCRIBE", "__keyspace@0__:k")
            for line in (
                "ARSET k 0 a",
                "ARMSET k 1 b",
                "ARINSERT k c",
                "ARRING k 5 d",
                "ARSEEK k 1",
                "ARDEL k 9",
                "ARDEL k 0",
            ):
                node.call(*line.split())
            node.call("ARDELRANGE", "k", 0, 9)
            node.call("CONFIG", "SET", "notify-keyspace-events", "")
            heard.append([listener.read()[2] for _ in range(7)])

    assert heard[0] == heard[1]


def test_patterns_that_would_backtrack_end_soon(server):
    server.call("ARSET", "k", 0, "a" * 200 + "!", "a" * 200_000 + "!")

    assert server.call("ARGREP", "k", "-", "+", "RE", "^(a+)+$", "RE", "a.*b") == []
    assert server.call("ARGREP", "k", "-", "+", "RE", "((a{200}){200}){200}").startswith(
        "ERR invalid regular expression"
    )
    assert server.call("ARGREP", "k", "-", "+", "RE", "(").startswith("ERR invalid regular expression")


def test_a_very_sparse_array_has_a_digest(server):
    digests = set()
    for place in LAST, LAST - 1:
        server.call("DEL", "k")
        server.call("ARSET", "k", place, "a")
        digests.update(server.call("DEBUG", "DIGEST-VALUE", "k"))

    assert len(digests) == 2


def test_files_get_the_version_of_redis_only_while_there_is_an_array(start):
    node = start("apus")
    for words, magic in (("ARSET", "k", 0, "a"), b"REDIS0014"), (("DEL", "k"), b"REDIS0010"):
        node.call(*words)
        node.call("SAVE")
        assert (node.folder / "dump.rdb").read_bytes().startswith(magic)


def test_a_value_that_is_larger_than_any_request_is_loaded_from_commands(start):
    node = start("apus", "--appendonly", "no", "--aof-use-rdb-preamble", "no", "--rdbcompression", "no")
    part = random.Random(1).randbytes(1 << 20)
    with node.wire(timeout=60) as wire:
        for index in range(515):
            wire.call("ARSET", "k", index, part)
    node.call("CONFIG", "SET", "appendonly", "yes")
    wait_for(lambda: node.client().info()["aof_current_size"] > 512 << 20, seconds=240)
    node.stop(seconds=60)

    loaded = start("apus", "--appendonly", "yes", "--dir", node.folder, start=False).start(seconds=120)

    assert loaded.call("ARCOUNT", "k") == 515 and loaded.call("ARGET", "k", 514) == part


@pytest.mark.parametrize("odd", [[], ["007"], ["-3"], ["2.5"], ["text"], [""], ["1" * 300], [2**63 - 9000]])
def test_long_runs_of_numbers_are_reduced_as_in_redis(pair, odd):
    chance = random.Random(SEED)
    numbers = [chance.randrange(10 ** chance.randint(1, 8)) | 4 for _ in range(300)]
    commands = [["ARSET", "k", 10, *numbers[:150], *odd, *numbers[150:]], ["ARDEL", "k", 64, 70, 127, 200]]
    ranges = [(0, 400), (400, 0), (64, 64), *((chance.randrange(330), chance.randrange(330)) for _ in range(20))]
    commands += [["AROP", "k", *ends, word] for ends in ranges for word in ("SUM", "MIN", "MAX", "AND", "OR", "XOR")]

    with pair[0].wire() as ours, pair[1].wire() as theirs:
        assert ours.pipeline(commands) == theirs.pipeline(commands)


def test_a_repeated_expression_follows_the_options_of_each_call(server):
    server.call("ARSET", "k", 0, "foo", "FOO")
    for _ in range(2):
        assert server.call("ARGREP", "k", "-", "+", "RE", "^fo+$") == [0]
        assert server.call("ARGREP", "k", "-", "+", "RE", "^fo+$", "NOCASE") == [0, 1]


def test_alternatives_may_begin_with_any_bytes(server):
    """Python's `re` gives the expected matches."""
    generator = random.Random(SEED)

    def word():
        return "".join(generator.choices("aéüош错误", k=generator.randint(1, 3))).encode()

    values = [word() + word() for _ in range(60)]
    server.call("ARSET", "words", 0, *values)
    for _ in range(300):
        choice = b"|".join(word() for _ in range(generator.randint(2, 4)))
        if generator.random() < 0.2:
            choice = re.sub(rb"[\x80-\xff]", lambda found: b"\\x%02x" % found[0][0], choice)
        pattern = generator.choice([b"%s", b"(%s)", b"^(%s)", b"(%s)$", b"(%s)+a", b"a(%s)", b"^(?:%s)|x"]) % choice

        expected = [index for index, value in enumerate(values) if re.search(pattern, value)]
        assert server.call("ARGREP", "words", "-", "+", "RE", pattern) == expected, (SEED, pattern)
