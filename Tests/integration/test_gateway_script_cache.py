"""A script that one gateway has run is known to all gateways."""

import hashlib
import uuid

import pytest

from gateways import TAGS, SharedCluster, is_error, multi
from wire import command

pytestmark = pytest.mark.apus_only
UNKNOWN = "0" * 40


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 4, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def new_script(cluster):
    """Runs a script that only the second primary sees, and returns its digest."""
    source = f"return 7 + redis.call('EXISTS', KEYS[1]) -- {uuid.uuid4()}"
    assert cluster.primaries[1].gateway.call("EVAL", source, 1, "{c}") == 7
    return hashlib.sha1(source.encode()).hexdigest()


@pytest.mark.parametrize("entry", [0, 3])
def test_each_command_finds_the_script(cluster, entry):
    wire = cluster.connect(cluster.nodes[entry])
    for words, expected in [
        (("EVALSHA", None, 1, "{b}"), 7),
        (("EVALSHA_RO", None, 1, "{a}"), 7),
        (("EVALSHA", None, 2, "{a}", "{b}"), 7),
        (("SCRIPT", "EXISTS", None, UNKNOWN, "short", None), [1, 0, 0, 1]),
    ]:
        for others in [], ["DEL {b}"], ["DEL {a}"], ["DEL {a}", "DEL {b}"], [("EVAL", "return 0", 2, "{a}", "{b}")]:
            alone, queued = ([word or new_script(cluster) for word in words] for _ in range(2))
            replies = [0] * len(others) + [expected]
            assert wire.pipeline(multi(*others, alone)[1:-1]) == replies
            assert wire.pipeline(multi(*others, queued))[-1] == replies, (words, others)


def test_a_flushed_script_is_unknown(cluster):
    digest = new_script(cluster)
    assert cluster.nodes[3].gateway.call("SCRIPT", "FLUSH") == "OK"
    replies = cluster.connect(cluster.nodes[0]).pipeline([("EVALSHA", digest, 1, tag) for tag in TAGS * 2])
    assert all(is_error(reply, "NOSCRIPT") for reply in replies)


def test_a_silent_node_stops_no_search(cluster):
    wire = cluster.connect(cluster.nodes[0])
    cluster.nodes[3].pause()
    assert wire.call("EVALSHA", new_script(cluster), 1, "{b}") == 7
    assert is_error(wire.call("EVALSHA", UNKNOWN, 1, "{b}"), "NOSCRIPT")


def test_a_search_keeps_the_options_for_the_next_command(cluster):
    wire = cluster.connect(cluster.nodes[0], 3)
    wire.send(command("CLIENT", "REPLY", "SKIP") + command("EVALSHA", new_script(cluster), 1, "{a}"))
    assert wire.pipeline([("CLIENT", "TRACKING", "ON", "OPTIN"), ("CLIENT", "CACHING", "YES")]) == ["OK", "OK"]
    assert wire.call("EVALSHA_RO", new_script(cluster), 1, "{a}") == 7
    cluster.nodes[1].gateway.call("SET", "{a}", 1)
    assert wire.read() == [b"invalidate", [b"{a}"]]
