"""Bitmaps and HyperLogLogs give the results of Redis 8 with each set of vector kernels."""

import random

import pytest

pytestmark = pytest.mark.apus_only


@pytest.fixture(params=["portable", "avx2", "fastest"])
def pair(request, start, workers, monkeypatch):
    monkeypatch.setenv("APUS_KERNELS", request.param)
    return start("apus", workers=workers), start("redis8")


def both(pair, *words):
    ours, theirs = (node.call(*words) for node in pair)
    assert ours == theirs, words[:4]
    return ours


def test_bit_operations_across_parts_and_onto_their_own_sources(pair):
    dice, keys = random.Random(1), ["a", "b", "c", "missing"]
    for _ in range(150):
        length = dice.choice([0, 1, 31, 8191, 8192, 8193, 20_000, 40_001])
        both(pair, "SET", dice.choice(keys[:3]), dice.choice([dice.randbytes(length), 12345]), "EX", 1000)
        operation = dice.choice(["AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE"])
        target = dice.choice(keys[:3])
        both(pair, "BITOP", operation, target, *dice.choices(keys, k=1 if operation == "NOT" else dice.randint(1, 4)))
        both(pair, "GET", target)
        both(pair, "PERSIST", target)
        first, last = sorted(dice.randrange(8 * length + 9) for _ in range(2))
        both(pair, "BITCOUNT", target, first, last, "BIT")


def test_the_first_bit_is_found_after_long_runs(pair):
    dice = random.Random(2)
    for bit in [0, 1] * 40:
        both(pair, "SET", "key", bytes([255 * (1 - bit)]) * dice.randint(1, 5000))
        position = dice.randrange(8 * both(pair, "STRLEN", "key"))
        both(pair, "SETBIT", "key", position, bit)
        assert both(pair, "BITPOS", "key", bit) == position
        both(pair, "BITPOS", "key", bit, *sorted(dice.randrange(40_000) for _ in range(2)), "BIT")


def test_merged_hyperloglogs_have_the_bytes_of_redis(pair):
    dice, sizes = random.Random(3), {"tiny": 5, "sparse": 700, "other": 900, "dense": 6000, "full": 60_000}
    for key, size in sizes.items():
        for _ in range(5):
            both(pair, "PFADD", key, *(dice.randbytes(6) for _ in range(size // 5)))
    for _ in range(30):
        sources = dice.sample(list(sizes), dice.randint(1, 3))
        expected = sum(sizes[key] for key in sources)
        both(pair, "DEL", "union")
        both(pair, "PFMERGE", "union", *sources)
        both(pair, "GET", "union")
        assert both(pair, "PFCOUNT", "union") == both(pair, "PFCOUNT", *sources) == pytest.approx(expected, rel=0.05)
