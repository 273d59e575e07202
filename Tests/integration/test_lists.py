"""The commands for lists return the same replies as Valkey 9.1, with any number of workers."""

import pytest

from differential import Stream, compare

KEYS = [f"list:{number}" for number in range(6)] + ["{l}1", "{l}2", "", "string"]

#: Commands for lists with invalid, unusual and extreme arguments. `prepare` creates the keys.
CALLS = [
    "LPUSH", "LPUSH l", "RPUSH l", "LPUSHX l", "RPUSHX no x", "LPUSHX no x y", "LPUSH s x", "RPUSHX s x", "RPUSHX l d e", "LPUSHX l 0",
    "LPUSH new c b a", "LRANGE new 0 -1",
    "LPOP", "LPOP l 1 2", "LPOP l -1", "LPOP l x", "LPOP s", "LPOP s 0", "LPOP s -1", "LPOP no", "LPOP no 0", "LPOP no 5", "LPOP l 0",
    "LPOP l", "RPOP l", "RPOP l 2", "LPOP l 9223372036854775807", "LPOP l 9223372036854775808", "EXISTS l", "RPOP n 3",
    "LLEN", "LLEN l", "LLEN s", "LLEN no", "LLEN n",
    "LINDEX l", "LINDEX l 0", "LINDEX l -1", "LINDEX l 9", "LINDEX l -9", "LINDEX l x", "LINDEX s x", "LINDEX s 0", "LINDEX no x",
    "LINDEX n 500", "LINDEX n -9223372036854775808",
    "LSET l 0", "LSET l 0 z", "LSET l -1 z", "LSET l 9 z", "LSET l x z", "LSET s 0 z", "LSET no x z", "LSET no 0 z",
    "LRANGE l 0", "LRANGE l 0 -1", "LRANGE l -2 -1", "LRANGE l 2 1", "LRANGE l 9 10", "LRANGE l x 1", "LRANGE l 0 x", "LRANGE s 0 1",
    "LRANGE s x 1", "LRANGE no 0 -1", "LRANGE n 100 110", "LRANGE l -9223372036854775808 9223372036854775807",
    "LRANGE l 9223372036854775807 -9223372036854775808",
    "LTRIM l 0", "LTRIM l x 1", "LTRIM s 0 1", "LTRIM s x 1", "LTRIM no 0 1", "LTRIM l 1 -2", "LRANGE l 0 -1", "LTRIM l 5 1",
    "EXISTS l", "LTRIM n 10 -11", "LLEN n", "LTRIM n -9223372036854775808 9223372036854775807", "LLEN n",
    "LINSERT l", "LINSERT l BEFORE b", "LINSERT l BEFORE b x", "LINSERT l after b x", "LINSERT l x b x", "LINSERT s BEFORE a b",
    "LINSERT s x a b", "LINSERT no BEFORE a b", "LINSERT l BEFORE zz b", "LINSERT n BEFORE 500 x", "LRANGE n 498 502",
    "LREM l 0", "LREM l x a", "LREM s 0 a", "LREM s x a", "LREM no 0 a", "LREM r 1 a", "LREM r -1 a", "LREM r 0 b", "LRANGE r 0 -1",
    "LREM l -9223372036854775808 a", "LREM l 9223372036854775807 a", "LREM r 0 a", "LREM r 0 c", "EXISTS r",
    "LPOS l", "LPOS l a", "LPOS r a", "LPOS r a RANK 2", "LPOS r a RANK -1", "LPOS r a RANK 9", "LPOS r a RANK 0", "LPOS r a RANK x",
    "LPOS r a RANK -9223372036854775808", "LPOS r a COUNT 0", "LPOS r a COUNT 2", "LPOS r a COUNT -1", "LPOS r a COUNT x",
    "LPOS r a COUNT 0 RANK -2", "LPOS r a MAXLEN 2 COUNT 0", "LPOS r a MAXLEN 0 COUNT 0", "LPOS r a MAXLEN -1", "LPOS r a COUNT",
    "LPOS r a bogus 1", "LPOS s a", "LPOS s a RANK 0", "LPOS no a", "LPOS no a COUNT 1", "LPOS r a RANK -1 MAXLEN 1 COUNT 0",
    "LPOS n 999 RANK -1", "LPOS r a COUNT 1 COUNT 2",
    "LMOVE l r LEFT", "LMOVE l r LEFT RIGHT", "LMOVE l r left x", "LMOVE x y up down", "LMOVE no s LEFT LEFT", "LMOVE s l LEFT LEFT",
    "LMOVE l s LEFT LEFT", "LMOVE l l LEFT RIGHT", "LMOVE l l LEFT LEFT", "LMOVE l l RIGHT RIGHT", "LMOVE one one LEFT RIGHT",
    "LMOVE one new LEFT RIGHT", "EXISTS one", "LRANGE l 0 -1", "LMOVE n r RIGHT LEFT",
    "RPOPLPUSH l", "RPOPLPUSH l r", "RPOPLPUSH l l", "RPOPLPUSH no l", "RPOPLPUSH s l", "RPOPLPUSH l s", "LRANGE r 0 -1",
    "LMPOP", "LMPOP 1 l", "LMPOP 0 l LEFT", "LMPOP x l LEFT", "LMPOP -1 l LEFT", "LMPOP 1 l UP", "LMPOP 2 l LEFT", "LMPOP 1 l LEFT COUNT",
    "LMPOP 1 l LEFT COUNT 0", "LMPOP 1 l LEFT COUNT x", "LMPOP 1 l LEFT COUNT 1 COUNT 1", "LMPOP 1 l LEFT bogus 1", "LMPOP 1 s LEFT",
    "LMPOP 2 no s LEFT", "LMPOP 1 no LEFT", "LMPOP 3 no l s RIGHT COUNT 2", "LMPOP 2 no l LEFT", "LMPOP 1 l RIGHT COUNT 99", "EXISTS l",
    "LMPOP 9223372036854775807 l LEFT", "LMPOP 1 l LEFT COUNT 9223372036854775807",
    "BLPOP l", "BLPOP l x", "BLPOP l -1", "BLPOP l 1e300", "BLPOP l nan", "BLPOP l inf", "BLPOP l 9223372036854775807", "BLPOP s 1",
    "BLPOP no s 1", "BLPOP no l 1", "BRPOP l no 1", "BLPOP no 0.001", "BRPOP no nope 0.001", "BLPOP n 0", "BRPOP n n 0", "BLPOP l 1 1",
    "BLMPOP 1 1 l", "BLMPOP x 0 l LEFT", "BLMPOP x 1 l LEFT", "BLMPOP -1 1 l LEFT", "BLMPOP 1 0 l LEFT", "BLMPOP 1 1 l LEFT COUNT 0",
    "BLMPOP 1 2 no l LEFT COUNT 2", "BLMPOP 0.001 1 no LEFT", "BLMPOP 1 1 s LEFT", "BLMPOP 1 1 l UP",
    "BLMOVE l r LEFT RIGHT", "BLMOVE l r LEFT x 1", "BLMOVE l r LEFT RIGHT x", "BLMOVE l r LEFT RIGHT -1", "BLMOVE no s LEFT RIGHT 0.001",
    "BLMOVE l s LEFT RIGHT 1", "BLMOVE s l LEFT RIGHT 1", "BLMOVE l r LEFT RIGHT 1", "BLMOVE no r LEFT RIGHT 0.001",
    "BRPOPLPUSH l", "BRPOPLPUSH l r x", "BRPOPLPUSH l r 1", "BRPOPLPUSH no r 0.001", "BRPOPLPUSH s r 1", "BRPOPLPUSH l l 1",
    "TYPE l", "COPY l copy", "LRANGE copy 0 -1", "RENAME n m", "LINDEX m 77", "EXPIRE l 1000", "LRANGE l 0 -1", "PERSIST l", "LLEN l",
    "SET l x", "LLEN l", "GET r", "INCR r", "APPEND r x", "STRLEN r", "MGET r s", "SETRANGE r 0 x", "GETDEL r", "OBJECT REFCOUNT r",
    "BITCOUNT r", "GETEX r", "LCS r s",
]


def prepare(stream):
    stream.exchange([
        ["FLUSHALL"], ["RPUSH", "l", "a", "b", "c"], ["SET", "s", "x"], ["RPUSH", "r", *"abacabad"], ["RPUSH", "one", "1"],
        ["RPUSH", "n", *map(str, range(1000))],
    ])


@pytest.fixture(scope="module")
def valkey(lasting):
    return lasting("valkey")


@pytest.fixture(scope="module", params=[(-2, 0), (3, 0), (4, 1)], ids=lambda shape: f"size{shape[0]}depth{shape[1]}")
def shaped(lasting, workers, request):
    """The server under test with a node size and a compression depth."""
    size, depth = request.param
    return lasting("apus", "--list-max-listpack-size", size, "--list-compress-depth", depth, workers=workers)


@pytest.mark.parametrize("version", [2, 3])
def test_calls_have_the_same_replies_as_in_valkey(server, valkey, version):
    streams = Stream(server, version), Stream(valkey, version)
    found = []
    for stream in streams:
        prepare(stream)
    for number, line in enumerate(CALLS):
        # The keys are created again after every 20 calls.
        if number % 20 == 0:
            for stream in streams:
                prepare(stream)
        ours, theirs = (stream.exchange([line.split()])[0] for stream in streams)
        if ours != theirs:
            found.append(f"{line}: ours {ours!r}, theirs {theirs!r}")

    assert not found, "\n".join(found)
    for stream in streams:
        stream.close()


def element(g):
    return g.one_of("a", "b", "c", "1", "2", str(g.random.randint(0, 99)), g.value(), "x" * g.random.randint(0, 9000))


def elements(g):
    return [element(g) for _ in range(g.random.choice([1, 1, 2, 3, 30]))]


def end(g):
    return g.one_of("LEFT", "RIGHT", "LEFT", "RIGHT", "left", "up")


def waiting(g):
    """Returns a blocking command. `COMMANDS` has few of them, because each timeout can take a tenth of a second."""
    return g.one_of(
        [g.one_of("BLPOP", "BRPOP"), g.key(), g.key(), "0.001"],
        ["BLMOVE", g.key(), g.key(), end(g), end(g), g.one_of("0.001", "x", "-1")],
        ["BRPOPLPUSH", g.key(), g.key(), "0.001"],
        ["BLMPOP", "0.001", "2", g.key(), g.key(), end(g), *g.one_of([], ["COUNT", g.small(0, 20)])],
    )


COMMANDS = [
    lambda g: [g.one_of("LPUSH", "RPUSH"), g.key(), *elements(g)],
    lambda g: [g.one_of("LPUSH", "RPUSH"), g.key(), *elements(g)],
    lambda g: [g.one_of("LPUSH", "RPUSH"), g.key(), *elements(g)],
    lambda g: [g.one_of("LPUSHX", "RPUSHX"), g.key(), *elements(g)],
    lambda g: [g.one_of("LPOP", "RPOP"), g.key(), *g.one_of([], [], [g.small(0, 40)])],
    lambda g: ["LLEN", g.key()],
    lambda g: ["LINDEX", g.key(), g.small(-60, 60)],
    # Valkey cuts an index beyond 32 bits to an int, see docs/internals/differences.md.
    lambda g: ["LSET", g.key(), g.one_of(str(g.random.randint(-60, 60)), "x", "1.5", "9223372036854775808"), element(g)],
    lambda g: ["LRANGE", g.key(), g.small(-60, 60), g.small(-60, 60)],
    lambda g: ["LRANGE", g.key(), "0", "-1"],
    lambda g: ["LINSERT", g.key(), g.one_of("BEFORE", "AFTER", "x"), element(g), element(g)],
    lambda g: ["LREM", g.key(), g.small(-4, 4), element(g)],
    lambda g: ["LTRIM", g.key(), g.small(-50, 10), g.small(-10, 60)],
    lambda g: ["LTRIM", g.key(), g.one_of("0", "1", "2"), g.one_of("-1", "-2", "-3")],
    lambda g: [
        "LPOS", g.key(), element(g),
        *g.some(("RANK", g.small(-3, 3)), ("COUNT", g.small(0, 3)), ("MAXLEN", g.small(0, 60)), "bogus"),
    ],
    lambda g: ["LMOVE", g.key(), g.key(), end(g), end(g)],
    lambda g: ["RPOPLPUSH", g.key(), g.key()],
    lambda g: ["LMPOP", g.one_of("2", "2", "1", g.small(-1, 3)), g.key(), g.key(), end(g), *g.one_of([], ["COUNT", g.small(0, 20)])],
    lambda g: waiting(g),
    lambda g: ["COPY", g.key(), g.key(), *g.one_of([], ["REPLACE"])],
    lambda g: [g.one_of("RENAME", "RENAMENX"), g.key(), g.key()],
    lambda g: ["EXPIRE", g.key(), "1000"],
    lambda g: ["PERSIST", g.key()],
    lambda g: ["DEL", g.one_of(*KEYS[:3])],
    lambda g: ["SET", "string", "x"],
    lambda g: ["TYPE", g.key()],
]


def sets_beyond_32_bits(words):
    """Whether the command is LSET with an index that Valkey cuts to 32 bits, see docs/internals/differences.md."""
    try:
        return words[0].upper() == "LSET" and len(words) > 2 and abs(int(words[2])) >= 1 << 31
    except ValueError:
        return False


@pytest.mark.parametrize("version", [2, 3])
def test_random_commands_have_the_same_replies_as_in_valkey(shaped, valkey, version):
    for node in (shaped, valkey):
        node.call("FLUSHALL")

    compare(
        shaped, valkey, COMMANDS, KEYS, version=version, avoid=sets_beyond_32_bits,
        epilogue=lambda key: [["LRANGE", key, "0", "-1"], ["TTL", key]],
    )


LISTS = {
    "small": ["a", "1", "-70000", "x" * 70], "huge": ["x" * 20_000, "y", "z" * 100_000], "one": ["9223372036854775807"],
    "long": [f"element {number}" for number in range(3000)],
}


@pytest.mark.parametrize("kind", ["redis", "valkey"])
def test_payloads_can_be_exchanged_with_redis_and_valkey(start, workers, kind):
    ours, theirs = start("apus", "--list-compress-depth", 1, workers=workers), start(kind)
    with ours.wire() as us, theirs.wire() as them:
        for name, elements_of_list in LISTS.items():
            us.call("RPUSH", name, *elements_of_list)
            assert them.call("RESTORE", name, 0, us.call("DUMP", name)) == "OK"
            assert us.call("RESTORE", name + " back", 0, them.call("DUMP", name)) == "OK"
            for wire, key in ((them, name), (us, name + " back")):
                assert wire.call("LRANGE", key, 0, -1) == [text.encode() for text in elements_of_list]


def test_equal_lists_have_equal_digests(start, workers):
    """The digest does not depend on the commands that created the list, or on its nodes."""
    plain, compressed = start("apus", "--enable-debug-command", "yes", workers=workers), start(
        "apus", "--enable-debug-command", "yes", "--list-max-listpack-size", 4, "--list-compress-depth", 1, workers=workers
    )
    with plain.wire() as one, compressed.wire() as other:
        one.call("RPUSH", "l", *map(str, range(300)))
        for number in reversed(range(300)):
            other.call("LPUSH", "l", number)

        assert one.call("DEBUG", "DIGEST") == other.call("DEBUG", "DIGEST")
        assert one.call("DEBUG", "DIGEST-VALUE", "l") == other.call("DEBUG", "DIGEST-VALUE", "l")

        other.call("LSET", "l", "7", "8")
        assert one.call("DEBUG", "DIGEST") != other.call("DEBUG", "DIGEST")

