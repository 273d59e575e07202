"""XREAD and XREADGROUP on streams of several shards see transactions whole, and change nothing if they fail."""

import socket

import pytest

from gateways import TAGS, Repeater, SharedCluster, is_error
from wire import command

pytestmark = pytest.mark.apus_only

READ = "XREAD BLOCK 0 STREAMS {b} {c} {a} $ $ $"
GROUP_READ = "XREADGROUP GROUP group me BLOCK 0 STREAMS {b} {c} {a} > > >"


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 3, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


@pytest.fixture
def wire(cluster):
    wire = cluster.connect(cluster.primaries[2])
    assert wire.pipeline([("XGROUP", "CREATE", tag, "group", 0, "MKSTREAM") for tag in TAGS]) == ["OK"] * 3
    return wire


def add_to_all(wire, number):
    replies = wire.pipeline([("MULTI",), *(("XADD", tag, f"{number}-1", "f", "v") for tag in TAGS), ("EXEC",)])
    assert replies[-1] == [b"%d-1" % number] * 3


def ids_in(reply):
    assert not is_error(reply), reply
    return {name.decode(): [entry[0] for entry in entries] for name, entries in dict(reply).items()}


def consumer_counts(wire):
    return [len(wire.call("XINFO", "CONSUMERS", tag, "group")) for tag in TAGS]


@pytest.mark.parametrize("read", [READ, GROUP_READ])
def test_a_blocked_reader_gets_all_entries_of_a_transaction(cluster, wire, read):
    reader = cluster.block(cluster.primaries[0], *read.split())

    add_to_all(wire, 1)

    assert ids_in(reader.read()) == {tag: [b"1-1"] for tag in TAGS}


@pytest.mark.parametrize("version", [2, 3])
@pytest.mark.parametrize("read", [READ, GROUP_READ])
def test_a_reader_that_begins_among_transactions_sees_each_whole(cluster, wire, read, version):
    reader = cluster.connect(cluster.primaries[0], version)

    with Repeater(lambda number: add_to_all(wire, number + 1)):
        replies = [ids_in(reader.call(*read.split())) for _ in range(40)]

    assert replies == [dict.fromkeys(TAGS, ids.get("{b}")) for ids in replies]


def test_a_consumer_that_loses_the_entries_to_another_keeps_waiting(cluster, wire):
    readers = [cluster.block(node, *GROUP_READ.replace("me", "me COUNT 1").split()) for node in cluster.primaries]
    assert consumer_counts(wire) == [1, 1, 1]

    for number in range(3):
        add_to_all(wire, number + 1)

    replies = sorted(list(ids_in(reader.read()).values()) for reader in readers)
    assert replies == [[[b"1-1"]] * 3, [[b"2-1"]] * 3, [[b"3-1"]] * 3]


def test_a_blocked_consumer_claims_an_entry_that_becomes_idle(wire):
    wire.pipeline([("XADD", "{c}", "1-1", "f", "v"), GROUP_READ.split()])

    assert ids_in(wire.call(*GROUP_READ.replace("me", "other CLAIM 200").split())) == {"{c}": [b"1-1"]}


def test_a_blocked_consumer_learns_that_its_group_is_gone(cluster, wire):
    reader = cluster.block(cluster.primaries[0], *GROUP_READ.split())

    wire.call("XGROUP", "DESTROY", "{c}", "group")

    assert is_error(reader.read(), "NOGROUP")


def test_a_backlog_that_is_too_large_for_a_transaction_is_delivered(cluster, wire):
    group = "g" * 10_000  # The record of each delivery has this name.
    wire.pipeline([("XGROUP", "CREATE", tag, group, 0) for tag in TAGS])
    wire.pipeline([("XADD", "{c}", "*", "f", "v")] * 300)
    cluster.configure("script-memory-limit", "2mb")

    reply = wire.call(*GROUP_READ.replace("group", group).split())
    cluster.configure("script-memory-limit", "512mb")

    assert len(ids_in(reply)["{c}"]) == 300


@pytest.mark.parametrize(
    ("streams", "error"),
    [("{b} {c}none > >", "NOGROUP"), ("{b} {c}text 0 >", "WRONGTYPE"), ("{b} {c} > x", "ERR Invalid stream ID")],
)
def test_a_refused_read_creates_no_consumer(wire, streams, error):
    read = f"XREADGROUP GROUP group me STREAMS {streams}".split()
    blocking = [*read[:4], "BLOCK", 10, *read[4:]]
    wire.call("SET", "{c}text", 1)

    replies = wire.pipeline([read, blocking, ("EVAL", "return redis.pcall(unpack(ARGV))", 0, *read)])
    replies += wire.pipeline([("MULTI",), read, ("EXEC",)])[-1]
    # After a command that has waited, the next one does not begin with a transaction.
    replies += wire.pipeline([("BLPOP", "none", 0.01), blocking])[1:]

    assert [is_error(reply, error) for reply in replies] == [True] * 5, replies
    assert consumer_counts(wire) == [0, 0, 0]


@pytest.mark.parametrize("options", [(), ("BLOCK", 1)])
@pytest.mark.parametrize("others", [(), ("{c}",)])
def test_an_error_quotes_a_binary_key_unchanged(cluster, wire, options, others):
    keys = (b"{b}\xff", *others)
    words = ("XREADGROUP", "GROUP", "group", "me", *options, "STREAMS", *keys, *">" * len(keys))
    with socket.create_connection(cluster.primaries[2].gateway.address, 20) as raw:
        raw.sendall(command(*words))

        assert raw.makefile("rb").readline().startswith(b"-NOGROUP No such key '{b}\xff' or")
