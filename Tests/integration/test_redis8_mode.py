"""With `compatible-version 8.8`, replies, events and formats are those of Redis 8.8.

The exceptions are those of docs/internals/differences.md.
"""

import re

import pytest

import differential
import streams
import test_all_types
import test_key_events
import test_redis8_commands
from replicas import wait_for_replica
from test_compatible_version import WRONG_LINE_ENDS
from test_key_events import events
from wire import Error

pytestmark = pytest.mark.apus_only
MODE = ("--compatible-version", "8.8")
OPTIONS = ("--proto-max-bulk-len", 1 << 20, "--enable-debug-command", "yes")
YEAR_2100 = 4_102_444_800


@pytest.fixture(scope="module")
def lasting_pair(lasting, workers):
    return lasting("apus", *MODE, *OPTIONS, workers=workers), lasting("redis8", *OPTIONS)


@pytest.fixture
def pair(lasting_pair):
    for node in lasting_pair:
        node.call("FLUSHALL")
    return lasting_pair


def in_any_order(g, *parts):
    return [word for part in g.random.sample(parts, len(parts)) for word in part]


def fields(g, *values):
    names = g.random.sample(["a", "b", "NX", "FIELDS"], g.random.randint(1, 3))
    return ["FIELDS", len(names), *(word for name in names for word in (name, *values))]


def lifetime(g):
    return g.one_of((), ("EXAT", YEAR_2100), ("PXAT", f"{YEAR_2100}001"), ("PXAT", 1), ("KEEPTTL",), ("PERSIST",))


#: Commands with their options in orders that only Redis accepts.
REORDERED = [
    lambda g: ["HSETEX", g.key(), *in_any_order(g, fields(g, "v"), lifetime(g), g.some("FNX", "FXX"))],
    lambda g: ["HGETEX", g.key(), *in_any_order(g, fields(g), lifetime(g))],
    lambda g: [
        "HEXPIREAT",
        g.key(),
        YEAR_2100 + g.random.randrange(3),
        *in_any_order(g, fields(g), g.some("NX", "XX", "GT", "LT")),
    ],
    lambda g: ["HEXPIRETIME", g.key(), *fields(g)],
    lambda g: [
        "SET",
        g.key(),
        g.one_of(1, 2),
        *in_any_order(g, ("IFEQ", 1), lifetime(g), g.some("NX", "XX", "GET", ("IFEQ", 2))),
    ],
]
FAMILIES = [*test_all_types.FAMILIES, test_redis8_commands.COMMANDS, REORDERED]


def of_any_family(g):
    return g.random.choice(g.random.choice(FAMILIES))(g)


def is_only_in_valkey(words):
    """Whether Redis lacks the command or one of its options. Apus keeps them."""
    name, *words = (word.upper() for word in words)
    return name == "DELIFEQ" or bool(set(words) & ({"NX", "XX"} if name == "HSETEX" else {"BYPOLYGON", "NOSCORES"}))


def has_score_that_only_redis_reads(words):
    """Whether a number is hexadecimal, or begins with a space."""
    return words[0].upper().startswith(("Z", "GEO")) and any("0x" in word or " 1" in word for word in words)


def avoid(words):
    others = (
        test_all_types.avoid,
        test_redis8_commands.has_two_replies_in_redis,
        is_only_in_valkey,
        has_score_that_only_redis_reads,
    )
    return any(avoids(words) for avoids in others)


def same(words, ours, theirs):
    if theirs == b"$10\r\nlistpackex\r\n":
        return ours in (b"$8\r\nlistpack\r\n", b"$9\r\nhashtable\r\n")
    return test_all_types.same(words, ours, theirs, forgiven=test_all_types.FORGIVEN)


@pytest.mark.parametrize("version", [2, 3])
def test_random_commands_have_the_same_replies_as_in_redis(pair, version):
    differential.compare(
        *pair,
        [of_any_family],
        test_all_types.KEYS,
        version=version,
        avoid=avoid,
        same=same,
        epilogue=test_all_types.reads_of,
    )


def split(lines):
    return re.split(r"\s*[|\n]\s*", lines.strip())


LINES = """
    nosuch | nosuch a | MULTI | SAVE | DISCARD
    EVAL return{redis.REDIS_VERSION,redis.REDIS_VERSION_NUM} 0 | HSET h a 1 | HEXPIRE h 100 FIELDS 1 a FIELDS 1 b
    HEXPIRE h 100 NX NX NX | HEXPIRE h 100 NX FIELDS 1 | HEXPIRE h 100 FIELDS 2147483647 a
    HEXPIRE h 100 FIELDS 9223372036854775807 a | HSETEX h FIELDS 2147483647 a 1 | HPEXPIREAT h 70368744177663 FIELDS 1 a
    HPEXPIREAT h 70368744177664 FIELDS 1 a | HEXPIRETIME h FIELDS 1 a | HGETEX h FIELDS 1 a EX
    HGETEX h EX 100 FIELDS 1 | HTTL h x 1 a | HTTL h FIELDS 9223372036854775807 a | SET a 1 | SET a 2 PXAT 1 GET
    DBSIZE | GETEX none EX x | BITCOUNT a 0 | XREAD STREAMS a b 0 | GEOADD g 0.0000001 13 a | GEOPOS g a
    GEOSEARCH g FROMLONLAT 0 0 ASC COUNT 1 | GEOSEARCH g FROMMEMBER b BYRADIUS 1 m | XADD s 1 a b | XADD s 2 a b
    XGROUP CREATE s g 0 ENTRIESREAD 5 | XINFO GROUPS s | XGROUP SETID s g 1 ENTRIESREAD 9 | XINFO GROUPS s
    XTRIM s MAXLEN 1 | XSETID s 9 ENTRIESADDED 2 | XINFO GROUPS s | XINFO STREAM s | XINFO STREAM s FULL
    HGETEX h EX 1 FIELDS | HGETEX h EX 1 FIELDS x | HSETEX h FXX EX 1 FIELDS | HSETEX h FXX EX 1 FIELDS 1
    XADD s KEEPREF DELREF * a b | XTRIM s MAXLEN 1 ACKED DELREF | XADD s 10 a b | XTRIM s MAXLEN ~ 1 KEEPREF
    XTRIM s MAXLEN ~ 1 DELREF | GEOSEARCH g FROMLONLAT 9 9 fromlonlat 0 13 BYBOX 0 0 m BYBOX 1 1 km
    GEOSEARCH g FROMMEMBER a FROMLONLAT 0 13 BYRADIUS 1 m | GEOSEARCH g FROMMEMBER a BYRADIUS 1 m BYBOX 1 1 m
"""


@pytest.mark.parametrize("version", [2, 3])
def test_rare_calls_have_the_same_replies_as_in_redis(pair, version):
    differential.assert_same_replies(pair, split(LINES), version, same=streams.same)


def test_wrong_line_ends_are_skipped_as_in_redis(pair):
    for request in WRONG_LINE_ENDS:
        with pair[0].wire() as ours, pair[1].wire() as theirs:
            for wire in ours, theirs:
                wire.send(request + b"PING\r\nQUIT\r\n")

            assert ours.until_closed() == theirs.until_closed(), request[:30]


def test_only_info_has_error_codes_that_are_not_utf8(pair):
    calls = [["CONFIG", "RESETSTAT"], ["EVAL", b"return redis.error_reply('\xffBAD x')", 0], ["INFO", "errorstats"]]

    differential.assert_same_replies(pair, calls)
    assert 'err="\ufffdBAD"' in pair[0].call("METRICS").decode()


def test_version_and_modules_are_those_of_redis(pair):
    def identity(node):
        with node.wire() as wire:
            hello = {name: value for name, value in wire.call("HELLO", 3) if name != b"id"}
            assert wire.call("MODULE", "LIST") == hello[b"modules"]
        # This build of Redis lacks these modules.
        lacking = ("ReJSON", "search", "bf", "timeseries")
        hello[b"modules"] = [module for module in hello[b"modules"] if dict(module)[b"name"].decode() not in lacking]
        node.call("HSETEX", "h", "EXAT", YEAR_2100, "FIELDS", 1, "a", 1)
        info = node.client().info()
        modules = [(module["name"], module["ver"]) for module in info["modules"] if module["name"] not in lacking]
        return hello, info["redis_version"], modules, info["db0"], "expired_subkeys" in info

    assert identity(pair[0]) == identity(pair[1])
    assert b"Redis ver. 8.8.0" in pair[0].call("LOLWUT")


def test_scripts_see_a_changed_version(start, workers):
    node = start("apus", workers=workers)
    node.call(
        "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return redis.REDIS_VERSION end)"
    )
    with node.wire() as wire:
        for mode, version in ("7.2", b"7.2.4"), ("8.8", b"8.8.0"):
            wire.call("CONFIG", "SET", "compatible-version", mode)

            assert wire.pipeline([["EVAL", "return redis.REDIS_VERSION", 0], ["FCALL", "f", 0]]) == [version, version]


@pytest.mark.parametrize(
    "options, file_header, payload_version",
    [
        (MODE, b"REDIS0014", 14),
        ((*MODE, "--rdb-min-version", 10), b"REDIS0010", 10),
        (("--rdb-min-version", 12, *MODE), b"REDIS0012", 12),
    ],
)
def test_formats_are_those_of_redis_unless_a_directive_chooses_others(
    start, workers, options, file_header, payload_version
):
    node = start("apus", *options, workers=workers)
    node.call("SET", "a", 1)
    node.call("SAVE")

    assert (node.folder / "dump.rdb").read_bytes()[:9] == file_header
    assert node.call("DUMP", "a")[-10] == payload_version
    assert node.call("CONFIG", "GET", "rdb-min-version")[1] == b"%d" % payload_version


def test_redis_restores_a_hash_with_expiring_fields(pair):
    ours, theirs = pair
    ours.call("HSETEX", "h", "EXAT", YEAR_2100, "FIELDS", 1, "a", 1)

    assert theirs.call("RESTORE", "h", 0, ours.call("DUMP", "h")) == "OK"
    assert theirs.call("HEXPIRETIME", "h", "FIELDS", 1, "a") == [YEAR_2100]


def test_config_rewrite_keeps_only_a_chosen_format(start):
    node = start("apus", start=False)
    file = node.folder / "apus.conf"
    file.write_text("compatible-version 8.8\n")
    node.options.insert(0, str(file))
    node.start()

    assert node.call("CONFIG", "REWRITE") == "OK"
    assert "rdb-min-version" not in file.read_text()
    node.call("CONFIG", "SET", "rdb-min-version", 10)
    node.call("CONFIG", "REWRITE")
    assert "rdb-min-version 10" in file.read_text()


def test_a_format_stays_if_it_is_set_to_its_present_value(start):
    node = start("apus")
    present = node.call("CONFIG", "GET", "rdb-min-version")

    node.call("CONFIG", "SET", *present)
    node.call("CONFIG", "SET", "compatible-version", "8.8")

    assert node.call("CONFIG", "GET", "rdb-min-version") == present


WRITES = """
    HSETEX h FIELDS 3 a 1 b 2 c 3 FNX EXAT 4102444800 | HGETEX h FIELDS 1 a PERSIST
    HEXPIREAT h 4102444801 FIELDS 1 b GT | SET a 1 | SET a 2 IFEQ 1 XX | SET b 1 | SET b 2 PXAT 1 | XADD s 1 a b
    XADD s 2 a b | XGROUP CREATE s created 0 ENTRIESREAD 5 | XGROUP CREATE s set 0 | XGROUP SETID s set 1 ENTRIESREAD 9
    XGROUP CREATE t g $ MKSTREAM ENTRIESREAD 5
"""


@pytest.mark.parametrize("kind", ["apus", "valkey", "redis8"])
def test_replicas_get_the_effects_of_the_forms_of_redis(start, workers, kind):
    primary = start("apus", *MODE, "--repl-diskless-sync-delay", 0, workers=workers)
    replica = start(kind, "--replicaof", *primary.address)
    replica.wait_for_link()
    for line in split(WRITES):
        assert not isinstance(primary.call(*line.split()), Error), line
    wait_for_replica(replica, primary)

    assert replica.call("HEXPIRETIME", "h", "FIELDS", 3, "a", "b", "c") == [-1, YEAR_2100 + 1, YEAR_2100]
    assert (replica.call("GET", "a"), replica.call("DBSIZE")) == (b"2", 4)
    assert [[group[9] for group in replica.call("XINFO", "GROUPS", key)] for key in "st"] == [[2, 2], [0]]


REPLACEMENTS = """
    SET a 1 | SET a 2 EX 100 | RPUSH l 1 | SET l 1 | MSET a 1 b 2 | INCREX b | SET a 1 PXAT 1 | SET a 1 PXAT 1
    SADD s 1 2 | SET a 1 | SUNIONSTORE a s | SINTERSTORE a s | ZUNIONSTORE a 1 s | ZRANGESTORE b a 0 -1 | SORT s STORE b
    BITOP NOT b l | BITOP NOT b l | RENAME s l | RENAME b c | SET b 1 | RENAME b c | COPY c l REPLACE | COPY c l REPLACE
    COPY c c DB 1 | COPY a c DB 1 REPLACE
"""
FIELDS = """
    HSET h a 1 b 2 a 3 | HSETNX h c 1 | HDEL h c x c | HEXPIRE h 100 FIELDS 3 a x a | HPERSIST h FIELDS 2 a b
    HEXPIRE h 0 FIELDS 1 a | HGETEX h EX 100 FIELDS 2 b x | HGETEX h PERSIST FIELDS 1 b | HGETEX h EX 0 FIELDS 1 b
    HSETEX h FIELDS 3 a 1 b 2 c 3 EX 100 | HSETEX h KEEPTTL FIELDS 1 b 1 | HSETEX h EX 0 FIELDS 2 a 1 c 1
    HGETDEL h FIELDS 2 b x
"""


@pytest.mark.parametrize("classes", ["KEAnocSTIV", "Eo", "Kc", "Sh", "Th", "Ih", "Vh", "STIVg"])
def test_events_of_replaced_values_and_of_fields_are_those_of_redis(pair, classes):
    commands = REPLACEMENTS + FIELDS + test_key_events.HASHES

    assert events(pair[0], commands, classes) == events(pair[1], commands, classes)


def test_restore_publishes_that_it_has_replaced_a_value(pair):
    def published(node):
        node.call("SADD", "s", 1)
        node.call("SET", "a", 1)
        node.call("CONFIG", "SET", "notify-keyspace-events", "Kgoc")
        with node.wire() as listener:
            listener.call("SUBSCRIBE", "__keyspace@0__:a")
            node.call("RESTORE", "a", 0, node.call("DUMP", "s"), "REPLACE")
            node.call("CONFIG", "SET", "notify-keyspace-events", "")
            return [listener.read()[2] for _ in range(3)]

    assert published(pair[0]) == published(pair[1]) == [b"restore", b"overwritten", b"type_changed"]


def test_expired_fields_are_published_in_the_default_mode(start, workers):
    node = start("apus", "--notify-keyspace-events", "hT", workers=workers)
    with node.wire() as listener:
        listener.call("SUBSCRIBE", "__subkeyevent@0__:hexpired")
        for field in "first", "second":
            node.call("HSETEX", "hash", "PX", 1, "FIELDS", 1, field, 1)

            assert listener.read()[2].decode() == f"4:hash|{len(field)}:{field}"
    assert node.call("CONFIG", "SET", "notify-keyspace-events", "VITScog$KEmn") == "OK"
    assert node.call("CONFIG", "GET", "notify-keyspace-events")[1] == b"g$nocKEmSTIV"


def test_only_commands_for_modules_are_missing(pair):
    ours, theirs = ({name.decode().lower() for name in node.call("COMMAND", "LIST")} for node in pair)

    assert not {name for name in theirs - ours if not name.startswith("module|")}


def test_key_sizes_of_a_small_keyspace_are_those_of_redis(pair):
    calls = [
        *(["SET", f"string:{size}", "x" * size] for size in (0, 1, 2, 3, 4, 1023, 1024, 5000)),
        ["SET", "number", -1234567],
        ["SETRANGE", "large", (1 << 20) - 1, "x"],
        ["RPUSH", "list", *range(3000)],
        ["XADD", "stream", 1, "a", "b"],
        ["SELECT", 11],
        ["SADD", "set", 1, 2, 3],
        ["ZADD", "zset", 1, "a"],
        ["HSET", "hash", *range(8)],
        ["SELECT", 2],
        ["SET", "a", 1],
        ["INFO", "keysizes"],
    ]

    differential.assert_same_replies(pair, calls)
    assert b"Keysizes" not in pair[0].call("INFO", "everything")


def test_key_sizes_of_a_large_keyspace_are_estimated(pair):
    node = pair[0]
    node.call("DEBUG", "POPULATE", 60_000, "short", 20)
    node.call("DEBUG", "POPULATE", 20_000, "long", 200)
    sizes = node.client().info("keysizes")["db0_distrib_strings_sizes"]

    assert sizes == pytest.approx({"16": 60_000, "128": 20_000}, rel=0.15)
