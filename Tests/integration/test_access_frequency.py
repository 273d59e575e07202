"""OBJECT FREQ grows with the logarithm of the number of accesses, as lfu-log-factor sets it."""

import math

import pytest

KEYS = 400
#: The LFU counter of a new key.
FIRST = 5


def expected_counts(accesses, factor):
    """Returns the mean and the standard deviation of the count after a number of accesses.

    Source: redis.conf, "lfu-log-factor". An access increases a count with the probability 1 / ((count - 5) * factor +
    1).
    """
    chances = {FIRST: 1.0}
    for _ in range(accesses):
        later = {}
        for count, chance in chances.items():
            rise = 1 / ((count - FIRST) * factor + 1) if count < 255 else 0
            later[count] = later.get(count, 0) + chance * (1 - rise)
            later[count + 1] = later.get(count + 1, 0) + chance * rise
        chances = {count: chance for count, chance in later.items() if chance > 1e-15}
    mean = sum(count * chance for count, chance in chances.items())
    return mean, math.sqrt(sum((count - mean) ** 2 * chance for count, chance in chances.items()))


@pytest.fixture(scope="module")
def counting(lasting, workers):
    """A server that counts accesses, and whose counts do not decay during the test."""
    return lasting("apus", "--maxmemory-policy", "allkeys-lfu", "--lfu-decay-time", "1000", workers=workers)


@pytest.mark.parametrize("factor, accesses", [(0, 20), (1, 10), (1, 100), (10, 10), (10, 100), (10, 500), (100, 100)])
def test_the_count_grows_as_documented(counting, factor, accesses):
    counting.call("FLUSHALL")
    counting.call("CONFIG", "SET", "lfu-log-factor", factor)
    mean, deviation = expected_counts(accesses, factor)
    with counting.wire(timeout=60) as wire:
        for key in range(KEYS):
            wire.pipeline([("SET", key, "x"), *[("GET", key)] * accesses])
        counts = wire.pipeline([("OBJECT", "FREQ", key) for key in range(KEYS)])

    # By chance, the mean deviates by more than five standard errors in less than one of a million runs.
    assert sum(counts) / KEYS == pytest.approx(mean, abs=5 * deviation / math.sqrt(KEYS) + 1e-9)
