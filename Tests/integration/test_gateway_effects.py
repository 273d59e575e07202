"""On the gateway, each command runs once, and each event and invalidation comes once, also while slots move."""

import collections
import time

import pytest

from gateways import Repeater, SharedCluster, is_error, multi, slot_of
from open_transactions import OpenTransaction, states
from wire import Push, command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, "--single-shard-databases", 8, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def messages(subscriber):
    heard = []
    while not subscriber.is_quiet(0.7):
        heard.append(subscriber.read()[-1].decode())
    return heard


@pytest.mark.parametrize("other", ["PUBLISH news 1", "SPUBLISH {b}news 1", "PUBSUB NUMPAT", "PING"])
def test_a_transaction_follows_its_key_in_an_open_slot(cluster, other):
    wire, source = cluster.connect(cluster.primaries[2]), cluster.primaries[0]
    assert wire.call("MSET", "{b}moved", 100, "{b}left", 100) == "OK"
    cluster.open_slot("{b}", 1)
    cluster.migrate("{b}", 1, ["{b}moved"])

    for key in "{b}moved", "{b}left":
        assert wire.pipeline(multi(("INCR", key), other))[-1][0] == 101
    with source.wire() as direct:
        assert is_error(direct.pipeline(multi("INCR {b}moved", other))[-1], "ASK")

    assert source.call("CLUSTER", "GETKEYSINSLOT", slot_of("{b}"), 9) == [b"{b}left"]
    cluster.close_slot("{b}", 1)


@pytest.mark.parametrize("other", ["PUBLISH news 1", "SPUBLISH b 1"])
def test_a_message_opens_no_node_that_refuses_keys(start, other):
    node = start("apus", cluster=True)
    node.add_slots(0, 16383)
    wait_for_value("ok", lambda: node.info()["cluster_state"])

    with node.wire() as wire:
        assert wire.pipeline([("MULTI",), ("SET", "b", 1), other.split()]) == ["OK", "QUEUED", "QUEUED"]
        assert node.call("CLUSTER", "DELSLOTS", 0) == "OK"
        wait_for_value("fail", lambda: node.info()["cluster_state"])

        assert is_error(wire.call("EXEC"), "CLUSTERDOWN")
    assert node.call("SPUBLISH", "b", 1) == 0


def test_a_move_key_by_key_has_events_only_on_the_ordinary_port(cluster):
    cluster.configure("notify-keyspace-events", "KAn")
    wire, subscriber = cluster.connect(cluster.primaries[2]), cluster.connect(cluster.primaries[2])
    wire.call("SET", "{b}k", 1)
    subscriber.call("SUBSCRIBE", "__keyspace@0__:{b}k")

    with cluster.primaries[0].wire() as direct:
        direct.call("SUBSCRIBE", "__keyspace@0__:{b}k")
        cluster.move_key_by_key("{b}", 1)
        assert messages(direct) == ["del"]

    wire.call("DEL", "{b}k")
    assert messages(subscriber) == ["del"]


@pytest.mark.parametrize("move", ["move_atomically", "move_key_by_key"])
def test_each_key_expires_once_while_its_slot_moves(cluster, move):
    cluster.configure("notify-keyspace-events", "Ex")
    wire, subscriber = cluster.connect(cluster.primaries[2]), cluster.connect(cluster.primaries[2])
    subscriber.call("SUBSCRIBE", "__keyevent@0__:expired")
    keys = []

    def write(number):
        keys.append(f"{{b}}{number}")
        assert wire.call("SET", keys[-1], 1, "PX", 20 + number % 200) == "OK"

    with Repeater(write, 200):
        for shard in 1, 2, 0, 1:
            getattr(cluster, move)("{b}", shard)
    wait_for_value(0, lambda: wire.call("DBSIZE"), 30)

    assert collections.Counter(messages(subscriber)) == collections.Counter(keys)


def test_a_cache_learns_of_the_keys_that_a_recovery_has_read_for_it(cluster):
    transaction = OpenTransaction(cluster, "MULTI", last=("GET", "{c}cached"))
    wire = transaction.wire
    wire.call("HELLO", 3)
    wire.call("CLIENT", "TRACKING", "ON")

    def forget_key():
        transaction.participant.call("SET", "{c}cached", "old")
        assert wire.read() == [b"invalidate", [b"{c}cached"]]

    transaction.stop_before_decision(before=forget_key)
    transaction.entry.pause()
    transaction.home.resume()
    wait_for(lambda: not states(transaction.participant), 30)
    transaction.entry.resume()
    assert transaction.reply()[-1] == b"old"
    transaction.participant.call("SET", "{c}cached", "new")

    push = wire.read()
    assert isinstance(push, Push) and push[1] == [b"{c}cached"]


@pytest.mark.parametrize(
    "first",
    [
        multi("INCR {b}n"),
        [("SET", "{b}x", 1), ("PUBLISH", "news", 1)],
        [("SET", "{b}x", 1), ("PING",)] * 2000,
        [("SELECT", 8), ("SET", "x", 1), ("SELECT", 0)],
        [("SET", "{b}x", 1), ("WAIT", 0, 0)],
    ],
    ids=["transaction", "message", "long", "databases", "wait"],
)
@pytest.mark.parametrize("last", ["SET {c}%d 1", "MSET {c}%d 1 {b}y 1"])
def test_a_client_that_closes_at_once_gets_all_its_commands_run(cluster, first, last):
    entry = cluster.primaries[2]
    for number in range(5):
        with entry.gateway.wire() as wire:
            wire.send(b"".join(command(*words) for words in [*first, (last % number).split()]))
        time.sleep(0.02)

    wait_for_value(5, lambda: entry.gateway.call("EXISTS", *(f"{{c}}{number}" for number in range(5))), 30)


def test_the_refusal_of_a_large_copy_fits_the_kind_of_database(cluster):
    cluster.configure("gateway-copy-limit", "1mb")
    wire = cluster.connect(cluster.primaries[2])
    wire.call("MSET", "{c}big", "x" * (2 << 20), "{b}big", "x" * (2 << 20))

    assert "the same hash tag" in wire.call("BITOP", "OR", "{c}big", "{c}big", "{b}big")
    assert wire.call("MOVE", "{c}big", 8).endswith("Raise the limit, or copy the value with DUMP and RESTORE")
    payload = wire.call("DUMP", "{c}big")
    assert wire.pipeline([("SELECT", 8), ("RESTORE", "{c}big", 0, payload)]) == ["OK", "OK"]


def test_a_full_entry_node_runs_a_script_for_a_shard_with_room(cluster):
    entry, source = cluster.primaries[2], "#!lua\nreturn redis.call('INCR', ARGV[1])"
    assert entry.call("CONFIG", "SET", "maxmemory", 1) == "OK"

    for key in "{b}", "{c}":
        assert entry.gateway.call("EVAL", source, 0, key) == 1
    assert is_error(entry.gateway.call("EVAL", source, 0, "{a}"), "OOM")


def test_a_full_entry_node_keeps_the_scripts_that_it_can_run(cluster):
    entry = cluster.primaries[2]
    assert entry.call("CONFIG", "SET", "maxmemory", 1) == "OK"
    for other in cluster.primaries[:2]:
        other.pause()

    assert entry.gateway.call("EVAL", "return 1", 0) == 1
