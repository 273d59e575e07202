"""Redis 8.8 and Valkey 9.1 store elements of 2^14 - 1 and 2^21 - 1 bytes differently from earlier versions."""

import pytest

pytestmark = pytest.mark.apus_only
LIMITS = ["--list-max-listpack-size", -5, "--hash-max-listpack-value", 10**7, "--zset-max-listpack-value", 10**7]
READS = [
    ("XRANGE", "x", "-", "+"),
    ("XREVRANGE", "x", "+", "-"),
    ("LRANGE", "l", 0, -1),
    ("HGETALL", "h"),
    ("ZRANGE", "z", 0, -1, "REV"),
]


def fill(node, value):
    node.call("FLUSHALL")
    for number, element in enumerate([value, "short", value + "y", value[1:], "z" + value[1:]], start=1):
        node.call("XADD", "x", number, "field", element)
        node.call("RPUSH", "l", element)
        node.call("HSET", "h", number, element)
        node.call("ZADD", "z", number, element)


def assert_copied(source, target):
    for size in 2**14 - 1, 2**21 - 1:
        fill(source, "v" * (size - 5))  # The head of such a string has five bytes.
        for read in READS:
            assert target.call("RESTORE", read[1], 0, source.call("DUMP", read[1]), "REPLACE") == "OK", (size, read)
            is_equal = target.call(*read) == source.call(*read)
            assert is_equal, (size, read)


@pytest.mark.parametrize("kind", ["redis", "redis8", "valkey"])
def test_both_forms_are_read(start, kind):
    assert_copied(start(kind, *LIMITS), start("apus", *LIMITS))


@pytest.mark.parametrize("kind, version", [("redis", 10), ("redis8", 14), ("apus", 14)])
def test_the_form_follows_the_version(start, kind, version):
    assert_copied(start("apus", *LIMITS, "--rdb-min-version", version), start(kind, *LIMITS))
