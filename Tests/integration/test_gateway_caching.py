"""A client of the gateway learns the name of each cached key that has changed."""

import pytest

from gateways import TAGS, SharedCluster, is_error, multi

pytestmark = pytest.mark.apus_only


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 4, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def tracker(cluster, *options):
    wire = cluster.connect(cluster.primaries[2], 3)
    assert wire.call("CLIENT", "TRACKING", "ON", *options) == "OK"
    return wire


def write(cluster, keys):
    assert cluster.primaries[1].gateway.call("MSET", *(word for key in keys for word in (key, "new"))) == "OK"


def read_names(wire, keys):
    """Reads invalidations until they have named all keys. Returns the number of null lists among them."""
    cached, null_count = {key.encode() for key in keys}, 0
    while cached:
        kind, names = wire.read()
        assert kind == b"invalidate"
        cached.difference_update(names or ())
        null_count += not names
    return null_count


@pytest.mark.parametrize("keys", [["{a}"], ["{b}"], TAGS])
@pytest.mark.parametrize("other", [("EXISTS",), ("DEL",), ("EVAL", "return 0", 1)])
def test_caching_yes_applies_to_the_rest_of_its_transaction(cluster, keys, other):
    wire = tracker(cluster, "OPTIN")
    calls = multi((*other, keys[0] + "x"), "CLIENT CACHING YES", *(("TTL", key) for key in keys), "CLIENT CACHING YES")
    assert wire.pipeline(calls)[-1] == [0, "OK", *[-2] * len(keys), "OK"]
    wire.call("GET", keys[0] + "later")
    write(cluster, [keys[0] + "later"])
    for key in keys:
        write(cluster, [key])
        assert wire.read() == [b"invalidate", [key.encode()]]


def test_caching_no_spares_earlier_reads(cluster):
    wire = tracker(cluster, "OPTOUT")
    assert wire.pipeline(multi("CLIENT CACHING NO", "TTL {b}no", "TTL {c}no"))[-1] == ["OK", -2, -2]
    assert wire.pipeline(multi("TTL {b}", "CLIENT CACHING NO", "TTL {c}"))[-1] == [-2, "OK", -2]
    write(cluster, ["{b}no", "{c}no", "{b}"])
    assert wire.read() == [b"invalidate", [b"{b}"]]


def test_caching_keeps_errors_and_watches(cluster):
    wire = tracker(cluster, "OPTIN")
    error, count = wire.pipeline(multi("CLIENT CACHING NO", "INCR {b}"))[-1]
    assert is_error(error, "ERR CLIENT CACHING NO is only valid") and count == 1
    for keys in ["{b}"], TAGS:
        assert wire.pipeline([("WATCH", *keys), *multi("CLIENT CACHING YES")])[-1] == ["OK"]
        assert not wire.pipeline([("WATCH", *keys), ("INCR", "{b}"), *multi("CLIENT CACHING YES", "GET {b}")])[-1]
