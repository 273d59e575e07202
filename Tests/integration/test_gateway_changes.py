"""The gateway while primaries change and slots move: commands, scans, blocking commands and messages go on."""

import collections
import itertools
import subprocess
import sys

import pytest

from gateways import TAGS, ReadOnly, Repeater, SharedCluster, counter, is_error, slot_of, start_member
from nodes import owner_of
from replicas import contents
from shards import form, is_primary
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
PLANNED = ["failover", "atomic move", "move key by key"]
CHANGES = [*PLANNED, "crash"]


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def fill(wire, keys):
    assert wire.call("MSET", *itertools.chain.from_iterable((key, key) for key in keys)) == "OK"


class Scan:
    """A scan that a test interrupts."""

    def __init__(self, wire, *words):
        self.wire, self.words, self.cursor, self.found = wire, words, None, set()

    def step(self):
        self.cursor, found = self.wire.call(*self.words, self.cursor or 0, "COUNT", 20)
        assert int(self.cursor) < 10**14, "Lua would round the cursor"
        self.found.update(element.decode() for element in found)

    def advance(self, count=float("inf")):
        """Goes on until the scan has found so many elements, or is complete."""
        for _ in range(1000):
            if self.cursor == b"0" or len(self.found) >= count:
                return self.found
            self.step()
        raise AssertionError("the scan does not end")


class TestCommands:
    @pytest.mark.parametrize("kind", PLANNED)
    def test_a_planned_change_gives_no_error_and_keeps_the_order(self, cluster, kind):
        """The clients enter at the old owner, at both possible new ones, and at a bystander."""
        entries = [cluster.primaries[0], cluster.replica(0), cluster.primaries[1], cluster.replica(2)]
        for node in entries[1::2]:
            node.call("CONFIG", "SET", "gateway-consistency", "per-key")
        digest = entries[0].gateway.call("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
        fill(cluster.connect(entries[0]), [f"{{b}}filler{number}" for number in range(200)])

        def load(name, wire):
            count, other, far, large = f"{{b}}{name}", f"{{b}}{name}:other", f"{{a}}{name}", "x" * 100_000

            def step(number):
                first, text = 3 * number, str(number).encode()
                calls = [("INCR", count), ("GET", count), ("MSET", other, number, far, number)]
                calls += [("SET", other + ":large", large), ("EVALSHA", digest, 1, count), ("MGET", far, other, count)]
                calls += [("MULTI",), ("INCR", count), ("EXEC",), ("DEL", other, far)]
                assert wire.pipeline(calls) == [
                    *(first + 1, b"%d" % (first + 1), "OK", "OK", first + 2, [text, text, b"%d" % (first + 2)]),
                    *("OK", "QUEUED", [first + 3], 2),
                ]

            return cluster.connections.enter_context(Repeater(step))

        for name, node in enumerate(entries):
            load(name, cluster.connect(node))
        cluster.change(kind)
        cluster.connections.close()

    @pytest.mark.parametrize("kind", ["failover", "atomic move"])
    def test_each_key_counts_once_during_a_change(self, cluster, kind):
        wire = cluster.connect(cluster.primaries[2])
        fill(wire, [f"{tag}{number}" for tag in TAGS for number in range(20)])
        cluster.configure("rdb-key-save-delay", 5000)

        def count(_):
            assert (wire.call("DBSIZE"), len(wire.call("KEYS", "*"))) == (60, 60)

        with Repeater(count):
            cluster.change(kind)

    def test_keys_that_are_left_in_a_foreign_slot_do_not_count(self, cluster):
        """This is the lasting form of the moment between the loss of a slot and the deletion of its keys."""
        wire, target = cluster.connect(cluster.primaries[2]), cluster.primaries[1]
        fill(wire, ["{b}1"])
        cluster.open_slot("{b}", 1)
        with target.wire() as direct:
            assert direct.pipeline([("ASKING",), ("SET", "{b}stray", 1)]) == ["OK", "OK"]
        for node in cluster.primaries[:2]:
            node.call("CLUSTER", "SETSLOT", node.call("CLUSTER", "KEYSLOT", "{b}"), "STABLE")

        assert target.call("DBSIZE") == 1
        assert (wire.call("DBSIZE"), wire.call("KEYS", "*")) == (1, [b"{b}1"])

    def test_a_half_migrated_slot_serves_all_its_keys(self, cluster):
        keys = [f"{{b}}{number}" for number in range(6)]
        fill(cluster.connect(cluster.primaries[0]), keys)
        cluster.open_slot("{b}", 1)
        cluster.migrate("{b}", 1, keys[::2])

        for node in cluster.nodes[:4]:
            wire = cluster.connect(node)
            assert wire.pipeline([("GET", key) for key in keys]) == [key.encode() for key in keys]
            assert wire.call("MGET", *keys, "{c}")[:6] == [key.encode() for key in keys]
            fill(wire, [*keys, "{b}new", "{f}new"])
            assert wire.call("EXISTS", *keys, "{b}none") == 6
            assert wire.call("DBSIZE") == len(wire.call("KEYS", "*")) == 8
            assert wire.call("DEL", "{b}new", "{f}new") == 2

        assert wire.pipeline([("RENAME", keys[0], keys[1]), ("RENAME", keys[3], keys[2])]) == ["OK", "OK"]
        expected = {keys[1]: keys[0], keys[2]: keys[3], keys[4]: keys[4], keys[5]: keys[5]}
        assert wire.call("MGET", *expected) == [value.encode() for value in expected.values()]
        cluster.close_slot("{b}", 1)
        assert wire.call("MGET", *expected) == [value.encode() for value in expected.values()]
        assert wire.call("DBSIZE") == 4

    def test_opening_and_closing_a_slot_keeps_the_links_of_replicas(self, cluster):
        def resynchronizations():
            return [node.client().info("stats")["sync_partial_ok"] for node in cluster.primaries]

        before = resynchronizations()

        cluster.move_key_by_key("{b}", 1)

        assert resynchronizations() == before

    def test_a_hiccup_of_the_target_of_a_move_gives_no_error(self, cluster):
        _, target, node = cluster.primaries
        wire = cluster.connect(node)
        wire.call("GET", "{c}")
        cluster.open_slot("{b}", 1)
        target.pause()

        wire.send(command("INCR", "{b}"))

        assert wire.is_quiet(1.5)  # After about a second, the entry node takes the link for silent.
        target.resume()
        assert wire.read() == 1
        cluster.close_slot("{b}", 1)

    @pytest.mark.parametrize("kind", CHANGES)
    def test_a_watch_misses_no_write_at_the_new_owner(self, cluster, kind):
        wire = cluster.connect(cluster.primaries[2])
        assert wire.call("WATCH", "{b}") == "OK"

        cluster.change(kind)
        assert cluster.primaries[1].gateway.call("SET", "{b}", "theirs") == "OK"

        assert not wire.pipeline([("MULTI",), ("SET", "{b}", "ours"), ("EXEC",)])[2]
        # A new watch also fails if it begins before the entry node has learned of the new owner.
        wait_for_value(cluster.source("{b}").port, lambda: owner_of(cluster.primaries[2], slot_of("{b}")))
        assert wire.pipeline([("WATCH", "{b}"), ("MULTI",), ("GET", "{b}"), ("EXEC",)])[3] == [b"theirs"]

    def test_wait_counts_the_replicas_of_all_shards(self, cluster):
        wire = cluster.connect(cluster.replica(0))
        fill(wire, TAGS)
        assert wire.call("WAIT", 1, 0) == 1

        cluster.replica(1).pause()
        fill(wire, TAGS)

        assert wire.call("WAIT", 1, 50) == 0
        wire.send(command("WAIT", 1, 0))
        cluster.replica(1).resume()
        assert wire.read() == 1

    @pytest.mark.parametrize("moving", ["{b}", "{f}"])
    def test_an_atomic_move_gets_the_writes_on_several_slots(self, cluster, peer, moving):
        """Each command reads a key of {b} and writes one of {f}. Redis shows what both shards must have together."""
        before = [
            "SET {b}renamed 1 PXAT 4102444800000 | SET {b}copied 2 | RPUSH {b}list a b c | SADD {b}set a b c",
            "SADD {f}union z | ZADD {b}sorted 1 a 2 b | SET {b}deleted 1 | SET {f}deleted 1 | SET {b}script 5",
        ]
        during = [
            "RENAME {b}renamed {f}renamed | COPY {b}copied {f}copied | COPY {b}copied {f}copied DB 3",
            "MSET {b}both 1 {f}both 2 | INCR {b}both | INCR {f}both | DEL {b}deleted {f}deleted",
            "LMOVE {b}list {f}list LEFT RIGHT | BLMOVE {b}list {f}list LEFT RIGHT 0 | SMOVE {b}set {f}set a",
            "SUNIONSTORE {f}union {b}set {f}union | ZRANGESTORE {f}sorted {b}sorted 0 0 | SORT {b}set ALPHA STORE {f}s",
            "MULTI | INCR {b}copied | RENAME {b}copied {f}queued | INCR {f}queued | EXEC",
            "EVAL redis.call('RENAME',KEYS[1],KEYS[2])redis.call('INCR',KEYS[2])return(1) 2 {b}script {f}script",
        ]
        before, during = ([call.split() for line in lines for call in line.split(" | ")] for lines in (before, during))
        before += [("SET", f"{moving}filler{number}", 1) for number in range(200)]
        source, target, entry = cluster.primaries
        wire, reference = cluster.connect(entry), cluster.connections.enter_context(peer.wire())
        assert wire.pipeline(before) == reference.pipeline(before)
        source.call("CONFIG", "SET", "rdb-key-save-delay", 50_000)
        cluster.begin_atomic_move(moving, 1)
        wait_for(lambda: b"snapshotting" in source.call("CLUSTER", "GETSLOTMIGRATIONS")[0])

        assert wire.pipeline(during) == reference.pipeline(during)
        assert source.call("CLUSTER", "COUNTKEYSINSLOT", slot_of(moving)) > 200, "the move has ended too early"
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        cluster.wait_for_move(moving, 1)

        expected = contents(peer)
        assert contents(entry.gateway) == expected
        for shard, has_moved in (0, False), (1, True):
            share = {
                name: value for name, value in expected.items() if name[1].startswith(moving.encode()) == has_moved
            }
            wait_for_value(share, lambda shard=shard: contents(ReadOnly(cluster.replica(shard))))


class TestScans:
    @pytest.mark.parametrize("kind", CHANGES)
    def test_they_miss_nothing(self, cluster, kind):
        wire = cluster.connect(cluster.primaries[2])
        keys = {f"{{b}}{number}" for number in range(300)} | {f"key:{number}" for number in range(60)}
        fill(wire, keys)
        wire.call("HSET", "{b}hash", *itertools.chain.from_iterable((key, "x" * 70) for key in keys))
        wire.call("ZADD", "{b}sorted", *itertools.chain.from_iterable((1, key) for key in keys))
        wire.call("SADD", "{b}set", *keys)
        scans = [Scan(wire, *words.split()) for words in ("SCAN", "HSCAN {b}hash", "ZSCAN {b}sorted", "SSCAN {b}set")]
        assert all(len(scan.advance(150)) < 300 for scan in scans)

        cluster.change(kind)

        assert [keys - scan.advance() for scan in scans] == [set()] * 4

    def test_scan_misses_no_key_of_a_slot_that_moves_meanwhile(self, cluster):
        """The slot moves to a shard that the scan has left, and some of its keys move after each step."""
        wire = cluster.connect(cluster.primaries[1])
        left = [f"{{a}}{number}" for number in range(300)]
        keys = {*left, "{b}", "{c}", "{e}"}
        fill(wire, keys)
        cluster.open_slot("{a}", 0)

        scan = Scan(wire, "SCAN")
        while scan.cursor != b"0":
            scan.step()
            if len(left) > 100:
                cluster.migrate("{a}", 0, [left.pop() for _ in range(20)])

        assert scan.found == keys == Scan(wire, "SCAN").advance()
        cluster.close_slot("{a}", 0)


class TestBlocking:
    def test_an_idle_consumer_gets_no_error_when_its_primary_dies(self, cluster):
        wire = cluster.connect(cluster.primaries[1])
        assert not wire.call("BLPOP", "{b}", 0.05)
        cluster.primaries[0].pause()
        wire.send(command("BLPOP", "{b}", 20))
        assert wire.is_quiet()

        cluster.primaries[0].kill()
        cluster.fail_over(0, "TAKEOVER")
        assert cluster.primaries[0].gateway.call("RPUSH", "{b}", "job") == 1

        assert wire.read() == [b"{b}", b"job"]

    def test_a_command_takes_from_the_first_key_that_is_ready(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        wire.pipeline([("RPUSH", key, "x") for key in ("{a}", "{b}", "{e}")])

        popped = [wire.call("BLPOP", "{c}", "{e}", "{b}", "{a}", 0)[0] for _ in range(3)]

        assert popped == [b"{e}", b"{b}", b"{a}"]

    def test_nothing_is_taken_for_a_client_that_no_longer_waits(self, cluster):
        node = cluster.primaries[0]
        wire = cluster.connect(node)
        served, gone, unblocked = [cluster.block(node, "BLPOP", *TAGS, 0) for _ in range(3)]
        gone.close()
        assert wire.call("CLIENT", "UNBLOCK", last_blocked(node), "ERROR") == 1
        assert is_error(unblocked.read(), "UNBLOCKED")
        assert not wire.call("BLPOP", *TAGS, 0.01)
        wait_for_value(1, lambda: node.gateway.call("CLIENT", "LIST").count(b" flags=b "))

        cluster.connect(cluster.primaries[1]).pipeline([("RPUSH", tag, "x") for tag in TAGS])

        key = served.read()[0]
        assert served.pipeline([("LLEN", tag) for tag in TAGS]) == [int(tag.encode() != key) for tag in TAGS]

    @pytest.mark.alone
    def test_clients_are_served_in_the_order_in_which_they_came(self, cluster):
        wires = [cluster.block(node, "BLPOP", "{a}", "{b}", 0) for node in cluster.nodes[:4]]

        for number, wire in enumerate(wires):
            cluster.primaries[0].call("RPUSH", "{b}", number)
            assert wire.read() == [b"{b}", b"%d" % number]

    def test_one_push_serves_as_many_clients_as_it_has_elements(self, cluster):
        wires = [cluster.block(node, "BZPOPMIN", *TAGS, 0) for node in cluster.nodes]

        cluster.primaries[1].call("ZADD", "{c}", *itertools.chain.from_iterable((n, n) for n in range(7)))

        assert sorted(int(wire.read()[1]) for wire in wires) == list(range(6))
        assert cluster.primaries[1].call("ZCARD", "{c}") == 1

    @pytest.mark.parametrize("kind", CHANGES)
    def test_commands_keep_waiting_through_a_change(self, cluster, kind):
        node = cluster.primaries[2]
        wire = cluster.connect(node)
        wire.pipeline([("XADD", "{b}stream", "1-1", "f", "old"), ("XGROUP", "CREATE", "{b}stream", "group", "$")])
        entries = [[b"{b}stream", [[b"2-1", [b"f", b"new"]]]]]
        expected = {
            "BLPOP {a} {f} {b}list {c} 0": [b"{b}list", b"x"],
            "BLMOVE {b}from {b}to LEFT LEFT 0": b"x",
            "BZMPOP 0 2 {c} {b}sorted MIN": [b"{b}sorted", [[b"x", b"1"]]],
            "XREAD BLOCK 0 STREAMS {a} {b}stream $ $": entries,
            "XREADGROUP GROUP group me BLOCK 0 STREAMS {b}stream >": entries,
        }
        waiting = {call: cluster.block(node, *call.split()) for call in expected}

        cluster.change(kind)
        wire.pipeline([("RPUSH", "{b}list", "x"), ("RPUSH", "{b}from", "x"), ("ZADD", "{b}sorted", 1, "x")])
        wire.call("XADD", "{b}stream", "2-1", "f", "new")

        assert {call: wire.read() for call, wire in waiting.items()} == expected

    @pytest.mark.parametrize("kind", PLANNED)
    def test_no_element_is_lost_or_doubled_during_a_change(self, cluster, kind):
        pushing, popped = cluster.connect(cluster.replica(2)), []

        def push(number):
            assert not is_error(pushing.call("RPUSH", ("{b}", "{c}", "{b}", "{a}")[number % 4], number))

        def consumer(wire):
            def pop(_):
                if reply := wire.call("BLPOP", *TAGS, 0.005):
                    assert not is_error(reply), reply
                    popped.append(int(reply[1]))

            return Repeater(pop)

        first, second, third = (consumer(cluster.connect(node)) for node in (*cluster.shards[0], cluster.primaries[1]))
        with first, second, third, Repeater(push) as producer:
            cluster.change(kind)

        left = [int(element) for tag in TAGS for element in pushing.call("LRANGE", tag, 0, -1)]
        assert sorted(popped + left) == list(range(producer.count))


def last_blocked(node):
    lines = node.gateway.call("CLIENT", "LIST").splitlines()
    return max(int(line.split()[0][3:]) for line in lines if b" flags=b " in line)


def messages_until_end(cluster, subscriber):
    """Counts the messages of a subscriber of the channel `end`, until one on that channel has come from each node."""
    nodes = [node for node in cluster.nodes if node.process.poll() is None]
    for node in nodes:
        node.gateway.call("PUBLISH", "end", "")
    found, end_count = collections.Counter(), 0
    while end_count < len(nodes):
        channel, message = subscriber.read()[-2:]
        if channel == b"end":
            end_count += 1
        else:
            found[channel.decode(), message.decode()] += 1
    return found


class TestMessages:
    def test_pipelined_subscriptions_do_not_wait_for_each_other(self, cluster):
        """A client of a job queue subscribes to a result without reading the reply, and then submits the job."""
        node, channels = cluster.primaries[0], [f"result{number}".encode() for number in range(20)]
        wire = cluster.connect(node)
        cluster.replica(2).pause()
        wire.send(b"".join(command("SUBSCRIBE", channel) for channel in channels))

        wait_for(lambda: node.call("PUBLISH", channels[-1], "done") == 1, 0.8, what="the last subscription exists")
        cluster.replica(2).resume()

        assert [wire.read()[:2] for _ in channels] == [[b"subscribe", channel] for channel in channels]
        assert wire.read() == [b"message", channels[-1], b"done"]

    def test_each_arrives_once_on_any_node(self, cluster):
        subscribers = [cluster.connect(cluster.primaries[0]), cluster.connect(cluster.replica(1), 3)]
        for wire in subscribers:
            replies = wire.pipeline([("SUBSCRIBE", "news"), ("PSUBSCRIBE", "e?d"), ("SSUBSCRIBE", "{a}")])
            assert replies == [[b"subscribe", b"news", 1], [b"psubscribe", b"e?d", 2], [b"ssubscribe", b"{a}", 1]]

        for number, node in enumerate(cluster.nodes):
            assert node.gateway.call("PUBLISH", "news", number) == node.gateway.call("SPUBLISH", "{a}", number) == 2
        cluster.primaries[1].call("PUBLISH", "news", "ordinary")
        cluster.primaries[2].call("SPUBLISH", "{a}", "ordinary")
        cluster.primaries[0].gateway.call("EVAL", "return redis.call('PUBLISH', 'news', 'script')", 1, "{c}")
        cluster.wait_for_replicas()

        expected = [*itertools.product(["news", "{a}"], [*"012345", "ordinary"]), ("news", "script")]
        for wire in subscribers:
            assert messages_until_end(cluster, wire) == collections.Counter(expected)

    def test_subscriptions_are_counted_on_any_node_until_they_end(self, cluster):
        wires = [cluster.connect(node) for node in cluster.primaries]
        for wire in wires:
            wire.call("SUBSCRIBE", "counted")
        node = cluster.replica(0)
        assert node.gateway.call("PUBSUB", "NUMSUB", "counted") == [b"counted", 3]

        assert wires[0].call("UNSUBSCRIBE") == [b"unsubscribe", b"counted", 0]
        assert node.gateway.call("PUBSUB", "NUMSUB", "counted") == [b"counted", 2]
        assert wires[1].call("RESET") == "RESET"
        wires[2].close()

        wait_for_value([], lambda: node.gateway.call("PUBSUB", "CHANNELS", "counted"))

    @pytest.mark.parametrize("kind", ["failover", "atomic move", "crash"])
    def test_each_keyspace_event_arrives_once_through_a_change(self, cluster, kind):
        cluster.configure("notify-keyspace-events", "E$")
        wire = cluster.connect(cluster.primaries[2])
        subscribers = [cluster.connect(node) for node in (cluster.replica(0), cluster.primaries[1])]
        for subscriber in subscribers:
            subscriber.pipeline([("SUBSCRIBE", "__keyevent@0__:set"), ("SUBSCRIBE", "end"), ("SSUBSCRIBE", "{b}")])
        before, after = ([f"{tag}{time}" for tag in TAGS] for time in ("before", "after"))

        fill(wire, before)
        cluster.change(kind)
        fill(wire, after)
        wire.call("SPUBLISH", "{b}", "after")

        expected = [("__keyevent@0__:set", key) for key in before + after] + [("{b}", "after")]
        for subscriber in subscribers:
            assert messages_until_end(cluster, subscriber) == collections.Counter(expected)


class TestFailures:
    def test_a_read_is_repeated_and_a_write_is_not(self, cluster):
        owner, _, node = cluster.primaries
        reader, writer, latecomer = (cluster.connect(node) for _ in range(3))
        assert writer.call("INCR", "{b}") == writer.call("WAIT", 1, 0) == 1
        forwarded, unknown = counter(node, "forwarded_commands"), counter(node, "unknown_outcomes")
        owner.pause()
        reader.send(command("GET", "{b}"))
        writer.send(command("INCR", "{b}"))
        wait_for(lambda: counter(node, "forwarded_commands") >= forwarded + 2)

        owner.kill()
        assert is_error(writer.read(), "ERR The outcome of the write is unknown")
        latecomer.send(command("INCR", "{b}late"))
        cluster.fail_over(0, "TAKEOVER")

        assert (reader.read(), latecomer.read(), writer.call("GET", "{b}")) == (b"1", 1, b"1")
        assert counter(node, "unknown_outcomes") == unknown + 1

    def test_wait_confirms_no_write_that_a_failover_may_have_lost(self, cluster):
        wire = cluster.connect(cluster.primaries[2])
        assert wire.call("SET", "{b}", 1) == "OK"

        cluster.fail_over(0)
        cluster.wait_for_rest()

        assert wire.call("WAIT", 1, 0) == 0
        assert wire.pipeline([("SET", "{b}", 2), ("WAIT", 1, 0)]) == ["OK", 1]

    @pytest.mark.parametrize("entry", [0, 2])
    def test_a_write_without_its_quorum_fails_and_keeps_the_connection(self, cluster, entry):
        cluster.configure("replica-write-quorum", 1, "replica-write-quorum-timeout", 200)
        wire = cluster.connect(cluster.primaries[entry])
        assert wire.call("SET", "{b}", 1) == "OK"

        cluster.replica(0).pause()

        reply = wire.call("SET", "{b}", 2)
        assert is_error(reply, "ERR The outcome of the write is unknown") and "NOQUORUM" in reply
        wire.send(command("GET", "{b}"))
        cluster.replica(0).resume()
        assert wire.read() == b"2"

    def test_a_shutdown_with_a_hand_over_gives_no_error(self, cluster):
        owner, wire = cluster.primaries[0], cluster.connect(cluster.primaries[2])

        def step(number):
            assert wire.pipeline([("INCR", "{b}"), ("INCR", "{c}")]) == [number + 1] * 2

        with Repeater(step), owner.wire() as admin:
            admin.send(command("SHUTDOWN", "NOSAVE", "FAILOVER"))
            cluster.wait_for_promotion(0)
            owner.process.wait(30)

    def test_a_command_waits_no_longer_than_the_timeout(self, cluster):
        node = cluster.primaries[2]
        node.call("CONFIG", "SET", "gateway-timeout", 100)
        wire, timeouts = cluster.connect(node), counter(node, "timeouts")
        blocked = cluster.block(node, "BLPOP", "{b}list", "{c}list", 0)
        cluster.primaries[0].kill()

        for words in ("GET", "{b}"), ("SET", "{b}", 1), ("MGET", *TAGS), ("DBSIZE",), ("MSET", "{b}", 1, "{a}", 1):
            assert is_error(wire.call(*words), "CLUSTERDOWN The command has not run within gateway-timeout"), words
        assert counter(node, "timeouts") == timeouts + 5
        assert wire.call("EXISTS", "{a}") == 0
        node.call("CONFIG", "SET", "gateway-consistency", "per-key")
        assert is_error(wire.call("MSET", "{b}", 1, "{c}", 1), "ERR The outcome of the write is unknown")
        assert counter(node, "timeouts") == timeouts + 5
        assert b"keyspace_missing_shards:1" in wire.call("INFO", "keyspace")

        cluster.fail_over(0, "TAKEOVER")
        wait_for_value(0, lambda: wire.call("EXISTS", "{b}"))
        wire.call("RPUSH", "{b}list", "x")
        assert blocked.read() == [b"{b}list", b"x"]

    def test_a_stopped_shard_delays_only_its_own_clients(self, cluster):
        node = cluster.primaries[2]
        stuck, other = cluster.connect(node), cluster.connect(node)
        blocked = cluster.block(node, "BLPOP", "{b}list", "{c}list", 0)
        fill(stuck, TAGS)
        cluster.wait_for_replicas()
        cluster.primaries[0].pause()
        stuck.send(command("GET", "{b}"))

        assert other.pipeline([("GET", "{c}"), ("RPUSH", "{c}list", "x")]) == [b"{c}", 1]
        assert blocked.read() == [b"{c}list", b"x"]
        late = cluster.connect(node)
        late.send(command("SUBSCRIBE", "news"))
        cluster.fail_over(0, "TAKEOVER")
        assert (stuck.read(), late.read()) == (b"{b}", [b"subscribe", b"news", 1])


@pytest.mark.slow
def test_the_clients_of_a_single_shard_stay_connected_through_a_failover(start, workers):
    """The ordinary port of such a cluster closes its clients when the roles change."""
    primary, replica = nodes = [start_member(start, workers=workers) for _ in range(2)]
    form([primary], [replica])
    with primary.gateway.wire() as one, replica.gateway.wire() as other:
        assert [wire.call("INCR", "{a}") for wire in (one, other)] == [1, 2]

        assert replica.call("CLUSTER", "FAILOVER") == "OK"
        wait_for_value([False, True], lambda: [is_primary(node) for node in nodes])

        assert [wire.call("INCR", "{a}") for wire in (one, other)] == [3, 4]


#: Django's settings belong to a process, so the application has its own. It stops at `input` for the failover.
DJANGO = """
import sys
from django.conf import settings
backend = {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": sys.argv[1]}
settings.configure(SECRET_KEY="test", CACHES={"default": backend})
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

values = {f"key:{number}": [number] for number in range(30)}
cache.set_many(values | {"one": 1, "two": 2})
sessions = [SessionStore() for _ in range(30)]
for number, session in enumerate(sessions):
    session["user"] = number
    session.save()
input("ready\\n")

assert cache.get_many([*values, "none"]) == values
assert (cache.incr("one"), cache.add("two", 0), cache.touch("two", 60)) == (2, False, True)
for number, session in enumerate(sessions):
    session.cycle_key()
    assert SessionStore(session.session_key)["user"] == number
cache.delete_many(values)
assert not cache.get_many(values)
cache.clear()
assert "user" not in SessionStore(sessions[0].session_key)
"""


@pytest.mark.slow
def test_the_cache_and_the_sessions_of_django_outlast_a_failover(cluster):
    node = cluster.replica(2)
    arguments = [sys.executable, "-c", DJANGO, f"redis://127.0.0.1:{node.gateway.port}/1"]
    application = subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    cluster.connections.callback(application.kill)
    assert application.stdout.readline() == "ready\n"
    cluster.wait_for_replicas()
    cluster.configure("cluster-node-timeout", 1500)

    cluster.primaries[0].kill()
    application.communicate("\n", timeout=60)

    assert application.returncode == 0
    cluster.wait_for_promotion(0)
