"""Values of each encoding and indexed documents go to the disk, and come back without a blocking read."""

import time
from itertools import chain

import pytest

import tool
from gateways import is_error
from test_cold_values import OPEN, figure, send
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
TIER = (*OPEN, "--tier-dir", "tier", "--tier-size", "1gb")
ITEMS = [f"{number:0200}" for number in range(5200)]
PAIRS = list(chain(*enumerate(ITEMS)))
STREAM = [
    *(("XADD", "key", "IDMP", f"p{at % 3}", at, "*", "text", ITEMS[at]) for at in range(200)),
    ("XGROUP", "CREATE", "key", "group", 0),
    *(("XREADGROUP", "GROUP", "group", name, "COUNT", 30, "STREAMS", "key", ">") for name in "ba"),
]
KINDS = {
    "string": ([("SETRANGE", "key", (16 << 20) - 1, "x")], ("GETRANGE", "key", -9, -1)),
    "list": ([("RPUSH", "key", *ITEMS, "x" * 20_000, "end")], ("LINDEX", "key", 999)),
    "sorted set": ([("ZADD", "key", *PAIRS), ("ZMSCORE", "key", *ITEMS)], ("ZSCAN", "key", 6)),
    "set": ([("SADD", "key", *ITEMS, "x" * 70_000)], ("SSCAN", "key", 6)),
    "hash": ([("HSET", "key", *PAIRS), ("HEXPIRE", "key", 999, "FIELDS", 1, 7)], ("HSCAN", "key", 6)),
    "stream": (STREAM, ("XINFO", "STREAM", "key", "FULL", "COUNT", 0)),
    "document": ([("JSON.SET", "key", "$", str(ITEMS).replace("'", '"'))], ("JSON.GET", "key", "$[7]")),
    "array": ([("ARSET", "key", 1000, *ITEMS[:100])], ("ARINFO", "key")),
    "bloom": ([("BF.MADD", "key", *ITEMS[:500])], ("BF.INFO", "key")),
    "cuckoo": ([("CF.ADD", "key", "a")], ("CF.INFO", "key")),
    "count-min": ([("CMS.INITBYDIM", "key", 99, 5), ("CMS.INCRBY", "key", "a", 3)], ("CMS.INFO", "key")),
    "top-k": ([("TOPK.RESERVE", "key", 5), ("TOPK.ADD", "key", *ITEMS[:99])], ("TOPK.LIST", "key")),
}


@pytest.fixture
def frozen(start, workers):
    """Each value goes to the disk after each command."""
    return start("apus", *TIER, "--debug-cold-values", "yes", workers=workers)


def write_documents(node, count=600):
    send(node, [("HSET", f"doc:{at}", "id", at, "body", ITEMS[at] * 20) for at in range(count)])
    # A value that meets full buffers of the disk stays hot until the next command names it.
    names = [f"doc:{at}" for at in range(count)]
    wait_for(lambda: node.call("EXISTS", *names) and figure(node, "tiered_values") >= count)
    wait_for(lambda: figure(node, "tier_written_bytes") >= count * 4000)


@pytest.mark.parametrize("kind", KINDS)
def test_a_value_is_the_same_after_the_disk(start, kind):
    node = start("apus", *TIER, "--list-compress-depth", 1, "--compatible-version", "8.8")
    writes, read = KINDS[kind]
    send(node, writes)
    reads = [read, ("OBJECT", "ENCODING", "key"), ("DUMP", "key")]
    before = send(node, reads)

    node.call("CONFIG", "SET", "debug-cold-values", "yes")
    wait_for(lambda: node.call("EXISTS", "key") and figure(node, "tier_written_bytes"))
    node.call("CONFIG", "SET", "debug-cold-values", "no")

    assert node.call(*read) == before[0] and figure(node, "tiered_values") == 1
    assert send(node, reads) == before


def test_fields_of_cold_hashes_expire_actively(frozen):
    for at in range(600):
        send(frozen, [("HSETEX", at, "PX", 1500, "FIELDS", 1, "field", ITEMS[at])])
    send(frozen, [("RENAME", 599, "renamed"), ("DEL", 598), ("SET", 597, 1), ("HSET", 596, "stays", 1)])
    assert figure(frozen, "tiered_values") > 0

    wait_for_value(2, lambda: frozen.call("DBSIZE"))

    assert frozen.call("HKEYS", 596) == [b"stays"] and figure(frozen, "tier_blocking_reads") == 0


def test_a_blocked_reader_keeps_its_streams_hot(frozen):
    send(frozen, [("XADD", key, "1-1", "text", ITEMS[0]) for key in "ab"])
    wait_for(lambda: figure(frozen, "tier_written_bytes"))
    frozen.call("CONFIG", "SET", "debug-cold-values", "no")
    with frozen.wire() as wire:
        wire.send(command("XREAD", "BLOCK", 0, "STREAMS", "a", "b", "$", "$"))
        wait_for(lambda: figure(frozen, "blocked_clients") and not figure(frozen, "tiered_values"))

        frozen.call("XADD", "b", "2-1", "text", "new")

        assert wire.read() == [[b"b", [[b"2-1", [b"text", b"new"]]]]]
    assert figure(frozen, "tier_blocking_reads") == 0


def test_an_index_makes_no_blocking_read(frozen):
    write_documents(frozen)

    frozen.call("FT.CREATE", "ids", "SCHEMA", "id", "NUMERIC")
    found = frozen.call("FT.SEARCH", "ids", "*", "SORTBY", "id", "RETURN", 1, "body", "LIMIT", 0, 600)

    assert [row[-1].decode() for row in found[2::2]] == [item * 20 for item in ITEMS[:600]]
    assert figure(frozen, "tiered_values") == 600
    frozen.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    send(frozen, [("DEL", "doc:0"), ("PEXPIRE", "doc:1", 50), ("RENAME", "doc:2", "new")])
    frozen.call("HPEXPIRE", "doc:3", 500, "FIELDS", 1, "id")
    time.sleep(0.6)
    assert frozen.call("FT.SEARCH", "ids", "@id:[0 3]", "NOCONTENT") == [1, b"new"]
    assert figure(frozen, "tier_blocking_reads") == 0


def test_a_query_reports_an_unreadable_document(frozen):
    frozen.call("FT.CREATE", "ids", "SCHEMA", "id", "NUMERIC")
    write_documents(frozen, 1)
    frozen.call("CONFIG", "SET", "debug-tier-read-errors", "yes")

    with frozen.wire() as wire:
        (reply,) = wire.pipeline([("FT.SEARCH", "ids", "*")])

    assert is_error(reply) and "IOERR" in str(reply)
    assert frozen.call("FT.SEARCH", "ids", "*", "NOCONTENT") == [1, b"doc:0"]


def test_values_that_stay_hot_are_counted_by_reason(start):
    node = start("apus", *TIER, cluster=True)
    tool.run("create", node, "--replicas", 0, "--yes")
    send(node, [("SET", f"{at:08}", "x" * size) for at, size in enumerate([16, 999] * 1000)])
    send(node, [("SETRANGE", "large", 16 << 20, "x"), ("TS.ADD", "series", 1, 1)])

    wait_for(lambda: figure(node, "never_cold_large_bytes") > 16 << 20 and figure(node, "never_cold_type_bytes"))

    wait_for_value(16_000, lambda: figure(node, "never_cold_small_bytes"))
    assert "are too large" in tool.run("check", node, code=3).stdout
    node.call("FLUSHALL")
    assert figure(node, "never_cold_bytes") == 0
