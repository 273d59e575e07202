"""A script on the gateway has one time for all its calls, and leaves replicas, indexes and consumers as one server."""

import time

import pytest

from gateways import SharedCluster
from test_gateway_scripts import evaluation, script
from wire import wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


@pytest.fixture
def wire(cluster):
    return cluster.connect(cluster.primaries[2])


def test_keys_with_one_expiry_are_both_present_or_both_gone(wire):
    source = """local first, start = redis.call('EXISTS', '{c}'), os.clock() while os.clock() - start < 0.5 do end
        return first - redis.call('EXISTS', '{b}')"""
    end = int(time.time() * 1000) + 200

    assert wire.pipeline([*(("SET", key, 1, "PXAT", end) for key in ("{b}", "{c}")), evaluation(source)])[2] == 0


@pytest.mark.parametrize("last", ["EXISTS {b}other", "EXISTS {c}"], ids=["one shard", "undone"])
def test_a_replica_follows_an_expiry_in_the_past(cluster, wire, last):
    wire.call("SET", "{b}", 5)

    assert wire.call(*script("INCR {b}", "SET {b} 7 PXAT 1", "INCR {b}", last)) == [6, "OK", 1, 0]

    cluster.fail_over(0)
    assert wire.pipeline([("GET", "{b}"), ("TTL", "{b}")]) == [b"1", -1]


def test_a_read_that_finds_nothing_shows_that_its_consumer_is_alive(wire):
    def seen():
        consumer = wire.call("XINFO", "STREAM", "{c}", "FULL")[-1][0][-1][0]
        return consumer[consumer.index(b"seen-time") + 1]

    wire.pipeline([("XGROUP", "CREATE", "{c}", "g", 0, "MKSTREAM"), ("XGROUP", "CREATECONSUMER", "{c}", "g", "w")])
    before = seen()
    time.sleep(0.05)

    wire.call(*script("XREADGROUP GROUP g w STREAMS {c} >"))

    assert seen() > before


def test_a_flush_removes_the_indexes(wire):
    assert wire.call("FT.CREATE", "notes", "SCHEMA", "body", "TEXT") == "OK"

    assert wire.call(*script("FLUSHDB", "INCR {c}")) == ["OK", 1]

    wait_for_value([], lambda: wire.call("FT._LIST"))
