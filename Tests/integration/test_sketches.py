"""Filters and sketches: their promised errors, their limits, and their copies."""

import bisect
import random
import struct
from collections import Counter

import pytest

from differential import SEED
from gateways import is_error
from nodes import join, wait_for_cluster
from replicas import connected_nodes
from test_recorded_changes import OPTIONS, assert_copies_are_equal
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
MILLION = 1_000_000


def count_true(node, command, prefix, count, *options):
    """Sends the items from the server's own side, which is much faster."""
    script = """local sum = 0
        for first = 0, ARGV[3] - 1, 1000 do
            local words = {unpack(ARGV, 4)}
            for n = first, first + 999 do words[#words + 1] = ARGV[2] .. n end
            for _, reply in ipairs(redis.call(ARGV[1], KEYS[1], unpack(words))) do sum = sum + reply end
        end
        return sum"""
    with node.wire(timeout=120) as wire:
        return wire.call("EVAL", script, 1, "f", command, prefix, count, *options)


@pytest.mark.parametrize("shape", [(MILLION, "NONSCALING"), (100_000,)], ids=["fixed", "growing"])
@pytest.mark.not_in_sample
def test_a_bloom_filter_keeps_its_error_rate(start, shape):
    server = start("apus")
    server.call("BF.RESERVE", "f", 0.01, *shape)

    assert count_true(server, "BF.MADD", "in", MILLION) == server.call("BF.CARD", "f") > 0.985 * MILLION
    assert count_true(server, "BF.MEXISTS", "in", MILLION) == MILLION
    assert 500 < count_true(server, "BF.MEXISTS", "out", 100_000) < 1100


@pytest.mark.not_in_sample
def test_a_cuckoo_filter_keeps_its_error_rate(start):
    server = start("apus")
    server.call("CF.RESERVE", "f", 2 * MILLION)

    assert count_true(server, "CF.INSERT", "in", MILLION, "ITEMS") == MILLION
    assert count_true(server, "CF.MEXISTS", "in", MILLION) == MILLION
    assert 400 < count_true(server, "CF.MEXISTS", "out", 100_000) < 100_000 * 4 / 255


def test_a_cuckoo_filter_shrinks_and_keeps_the_other_items(server):
    server.call("CF.RESERVE", "f", 256, "BUCKETSIZE", 4)
    with server.wire() as wire:
        wire.call("CF.INSERT", "f", "ITEMS", *range(2000))
        grown = wire.call("CF.INFO", "f")[5]
        assert wire.pipeline([("CF.DEL", "f", n) for n in range(100, 2000)]) == [1] * 1900

        assert wire.call("CF.MEXISTS", "f", *range(100)) == [1] * 100 and wire.call("CF.INFO", "f")[5] <= 2 < grown


def test_the_bits_are_those_of_redis(server):
    server.call("BF.ADD", "f", "hello world!")
    bits = int.from_bytes(server.call("BF.SCANDUMP", "f", 1)[1], "little")
    server.call("CF.ADD", "c", "hello world!")

    assert [n for n in range(1152) if bits >> n & 1] == [64, 294, 396, 578, 680, 782, 1012, 1114]
    assert server.call("CF.SCANDUMP", "c", 1)[1] == bytes(2 * 337) + bytes([131]) + bytes(1023 - 2 * 337)


def test_counts_are_near_the_true_ones(start):
    server = start("apus")
    counts = Counter({f"item{rank}": 100_000 // rank for rank in range(1, 20_001)})
    total, pieces = counts.total(), [(item, part) for item, n in counts.items() for part in (n // 2, n - n // 2)]
    random.Random(1).shuffle(pieces)
    words = [word for piece in pieces for word in piece]
    with server.wire() as wire:
        wire.pipeline([("CMS.INITBYPROB", "c", 0.0005, 0.01), ("TOPK.RESERVE", "k", 20, 2000, 7, 0.9)])
        wire.pipeline([("CMS.INCRBY", "c", *words), ("TOPK.INCRBY", "k", *words)])
        errors = [found - n for found, n in zip(wire.call("CMS.QUERY", "c", *counts), counts.values(), strict=True)]

        assert total > MILLION and min(errors) >= 0 and sum(e > 0.0005 * total for e in errors) < 0.01 * len(counts)
        assert wire.call("TOPK.LIST", "k") == [item.encode() for item, _ in counts.most_common(20)]


def test_a_t_digest_is_most_exact_near_the_ends(start):
    server = start("apus")
    numbers = [n**2 for n in (k * 7919 % 1_000_003 for k in range(MILLION))]
    server.call("TDIGEST.CREATE", "t")
    script = """for first = 0, 999999, 50 do
        local words = {}
        for k = first, first + 49 do words[#words + 1] = (k * 7919 % 1000003) ^ 2 end
        redis.call('TDIGEST.ADD', KEYS[1], unpack(words))
    end"""
    server.call("EVAL", script, 1, "t")
    numbers.sort()

    for share, error in (0.001, 0.0002), (0.1, 0.01), (0.5, 0.02), (0.99, 0.001), (0.9999, 0.00005):
        (found,) = server.call("TDIGEST.QUANTILE", "t", share)
        (below,) = server.call("TDIGEST.CDF", "t", numbers[int(share * MILLION)])
        assert bisect.bisect(numbers, float(found)) / MILLION == pytest.approx(share, abs=error)
        assert float(below) == pytest.approx(share, abs=error)
    assert server.call("MEMORY", "USAGE", "t") < 20_000


def test_copies_are_equal_although_directives_and_chance_differ(start, workers):
    primary, replica = connected_nodes(start, workers, *OPTIONS)
    primary.call("CONFIG", "SET", "bf-error-rate", 0.2, "bf-initial-size", 7, "cf-initial-size", 8)
    primary.call("CONFIG", "SET", "cf-max-expansions", 3)
    lines = (
        "BF.RESERVE fixed 0.01 5 NONSCALING; CMS.INITBYDIM c 10 2; CMS.INITBYPROB d 0.2 0.25; "
        "TOPK.RESERVE k 3 2 2 0.9; TDIGEST.CREATE t COMPRESSION 5; BF.INSERT inserted ITEMS a; "
        "CF.RESERVE full 4 EXPANSION 0"
    ).split(";")
    forms = (
        "BF.ADD b {0}; BF.MADD fixed {0} {1}; CF.ADD u {0}; CF.ADDNX u {0}; CF.INSERT full ITEMS {0} {1}; "
        "CF.DEL u {0}; CF.INSERTNX v ITEMS {0} {1}; CF.COMPACT u; CMS.INCRBY c {0} {1}; CMS.MERGE d 1 c; "
        "TOPK.ADD k {0} {1}; TOPK.INCRBY k {0} {1}; TDIGEST.ADD t {0} {1}; TDIGEST.QUANTILE t 0.5; "
        "TDIGEST.MERGE m 1 t; TDIGEST.RESET m"
    ).split(";")
    chance = random.Random(1)
    with primary.wire() as wire:
        assert not any(map(is_error, wire.pipeline([line.split() for line in lines])))
        for part in range(2):
            wire.pipeline([chance.choice(forms).format(*chance.choices(range(99), k=2)).split() for _ in range(2000)])
            if part == 0:
                wire.call("BGREWRITEAOF")
        assert wire.call("BF.INFO", "b", "FILTERS")[0] > 2 and wire.call("CF.INFO", "v")[5] == 3

    assert_copies_are_equal(primary, replica)


def test_a_size_that_does_not_fit_is_refused(start):
    node = start("apus", "--maxmemory", "64mb")
    lines = ["BF.RESERVE f 0.01 100000000", "CF.RESERVE f 100000000", "CMS.INITBYDIM f 10000000 5"]
    lines += ["TOPK.RESERVE f 5 10000000 5 0.9", "BF.INSERT f CAPACITY 100000000 ITEMS a"]

    assert all(is_error(node.call(*line.split()), "OOM") for line in lines) and node.call("DBSIZE") == 0
    assert is_error(node.call("BF.RESERVE", "f", "1e-300", 2**62), "ERR")
    assert node.call("BF.RESERVE", "f", 0.01, 3000, "EXPANSION", 32768) == "OK"
    replies = node.call("BF.MADD", "f", *range(4000))
    assert is_error(replies[-1], "OOM") and sum(replies[:-1]) == node.call("BF.CARD", "f") == 3000


def test_a_large_filter_moves_in_pieces(start):
    """No payload could have it, because it is larger than `proto-max-bulk-len`."""
    source, target = nodes = [start("apus", *OPTIONS, "--aof-use-rdb-preamble", "no", cluster=True) for _ in range(2)]
    join(nodes)
    wait_for_cluster(nodes)
    source.call("BF.RESERVE", "b", 0.01, 3 * MILLION)
    source.call("BF.MADD", "b", *range(1000))
    slot, digest = source.call("CLUSTER", "KEYSLOT", "b"), source.call("DEBUG", "DIGEST")

    assert source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id) == "OK"
    wait_for_value(1000, lambda: target.call("BF.CARD", "b"))
    assert target.call("BGREWRITEAOF")
    wait_for(lambda: not any(target.client().info()[f"aof_rewrite_{name}"] for name in ("in_progress", "scheduled")))
    assert target.restart().call("DEBUG", "DIGEST") == digest


@pytest.mark.parametrize("family, add", [("BF", "MADD"), ("CF", "INSERT")])
def test_damaged_headers_are_refused_or_usable(start, family, add):
    node, chance, accepted = start("apus", "--proto-max-bulk-len", "1mb"), random.Random(1), 0
    adding = (f"{family}.{add}", "f", *(["ITEMS"] if family == "CF" else []))
    with node.wire() as wire:
        wire.call(*adding, *range(1500))
        header = wire.call(f"{family}.SCANDUMP", "f", 0)[1]
        for _ in range(1500):
            changed, place = bytearray(header), chance.randrange(len(header) - 1)
            number = struct.pack("<Q", chance.choice([0, 1, 63, 64, 2**31, 2**61, 2**63, 2**64 - 1]))
            changed[place : place + 8] = number[: chance.choice([1, 8])] + changed[place + 1 : place + 8]
            wire.call("DEL", "f")
            if wire.call(f"{family}.LOADCHUNK", "f", 1, bytes(changed[: len(header)])) == "OK":
                accepted += 1
                load = (f"{family}.LOADCHUNK", "f", chance.choice([2, 9, 145, 2**63 - 1]), b"\xff" * 8)
                wire.pipeline([load, (*adding, *range(20)), (f"{family}.INFO", "f")])
                assert wire.call(f"{family}.EXISTS", "f", "a") in (0, 1)

    assert 0 < accepted < 1500


#: Valid commands, whose numbers the test replaces.
FORMS = """
    BF.RESERVE b 0.1 9 EXPANSION 2; BF.INSERT b CAPACITY 9 ERROR 0.1 EXPANSION 2 ITEMS 1 2; BF.MADD b 1 2; BF.DEBUG b;
    BF.SCANDUMP b 1; BF.LOADCHUNK b 2 x; CF.RESERVE u 8 BUCKETSIZE 2 MAXITERATIONS 5 EXPANSION 2; CF.DEL u 1;
    CF.INSERT u CAPACITY 9 ITEMS 1 2; CF.COMPACT u; CF.SCANDUMP u 1; CF.LOADCHUNK u 2 x; CMS.INITBYDIM c 5 2;
    CMS.INITBYPROB c 0.1 0.1; CMS.INCRBY c 1 1; CMS.MERGE c 2 c c WEIGHTS 1 1; TOPK.RESERVE k 2 3 2 0.9; TOPK.LIST k;
    TOPK.INCRBY k 1 1 2 2; TDIGEST.CREATE t COMPRESSION 1; TDIGEST.ADD t 1 2 3 4; TDIGEST.MERGE t 1 t COMPRESSION 2;
    TDIGEST.QUANTILE t 0.5; TDIGEST.CDF t 1; TDIGEST.RANK t 1; TDIGEST.REVRANK t 1; TDIGEST.BYREVRANK t 1;
    TDIGEST.TRIMMED_MEAN t 0 1; TS.ADD s 5 1 ON_DUPLICATE SUM LABELS l v; TS.ADD s 50 1 ON_DUPLICATE LAST; TS.DEL s 1 9;
    TS.ALTER s RETENTION 99 CHUNK_SIZE 48 IGNORE 1 1; TS.INCRBY s 1 TIMESTAMP 70; TS.CREATE d RETENTION 0; TS.INFO s;
    TS.CREATERULE s d AGGREGATION twa 10 3; TS.CREATERULE s d AGGREGATION var.s 10 3; TS.RANGE d 0 99 LATEST;
    TS.REVRANGE s 0 99 FILTER_BY_VALUE 0 9 ALIGN 3 AGGREGATION twa,last 10 BUCKETTIMESTAMP +;
    TS.RANGE s 0 99 COUNT 9 ALIGN 3 AGGREGATION twa 10 EMPTY; TS.MRANGE 0 99 FILTER l=v GROUPBY l REDUCE std.s
""".split(";")
EXTREMES = [0, 1, -1, 2, 7, 255, 2**31, 2**32, 2**62, 2**63 - 2, 2**63 - 1, -(2**63), "nan", "inf", 5e-324, 1.7e308]
EXTREMES += [-1.7e308, 0.9999999999999999, ""]


def test_extreme_numbers_get_a_reply_and_leave_values_that_can_be_loaded(start):
    node, chance = start("apus", *OPTIONS, "--appendonly", "no"), random.Random(SEED)

    def mutated():
        words = chance.choice(FORMS).split()
        return [chance.choice(EXTREMES) if word[0].isdigit() and chance.random() < 0.4 else word for word in words]

    with node.wire() as wire:
        for _ in range(60):
            wire.pipeline([("FLUSHALL",), *(mutated() for _ in range(200))])
            before, reloaded, after = wire.pipeline([("DEBUG", "DIGEST"), ("DEBUG", "RELOAD"), ("DEBUG", "DIGEST")])
            assert (reloaded, after) == ("OK", before), SEED
