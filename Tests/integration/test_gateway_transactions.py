"""Commands, transactions and scripts on keys of several shards: watches, copies, isolation, rights and observation.

test_gateway_differential.py compares their replies with those of Redis, and test_transaction_faults.py has the faults.
"""

import concurrent.futures
import itertools
import re
import time

import pytest

from gateways import (
    TAGS,
    Cluster,
    Repeater,
    SharedCluster,
    counter,
    fields,
    is_error,
    multi,
    start_member,
    transactions,
)
from nodes import free_port
from test_gateway_access import log_in
from test_gateway_changes import CHANGES, messages_until_end
from web import Web
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
INCREMENT = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return redis.call('MGET', unpack(KEYS))"
LIBRARY = """#!lua name=bank
redis.register_function('transfer', function(keys, arguments)
    return {redis.call('DECRBY', keys[1], arguments[1]), redis.call('INCRBY', keys[2], arguments[1])}
end)
redis.register_function{function_name='total', flags={'no-writes'}, callback=function(keys)
    return redis.call('GET', keys[1]) + redis.call('GET', keys[2])
end}"""


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def execute(wire, *calls):
    """Returns the reply to EXEC."""
    return wire.pipeline(multi(*calls))[-1]


def digests(cluster):
    return [primary.call("DEBUG", "DIGEST", "WITHTIMES") for primary in cluster.primaries]


def in_parallel(work, wires):
    with concurrent.futures.ThreadPoolExecutor(len(wires)) as pool:
        return list(pool.map(work, wires))


class TestWatch:
    @pytest.mark.parametrize("watched", TAGS)
    def test_a_change_on_any_shard_stops_the_transaction(self, cluster, watched):
        other = cluster.connect(cluster.primaries[1])
        changes = [
            lambda: cluster.source(watched).call("SET", watched, 1),
            lambda: other.call("MSET", *itertools.chain.from_iterable((tag + "x", 1) for tag in TAGS), watched, 1),
            lambda: other.call("EVAL", INCREMENT, 3, "{b}x", "{c}x", watched),
            lambda: other.call("RENAME", watched, "{b}x" if watched != "{b}" else "{c}x"),
            lambda: other.call("FLUSHALL"),
        ]
        for node, change in itertools.product([cluster.primaries[0], cluster.replica(2)], changes):
            wire = cluster.connect(node)
            assert wire.pipeline([("SET", watched, 1), ("WATCH", *TAGS)]) == ["OK", "OK"]

            assert not is_error(change())

            assert not execute(wire, "INCR {f}", "INCR {g}")
            assert wire.call("EXISTS", "{f}", "{g}") == 0

    def test_reads_and_changes_of_other_keys_do_not_stop_it(self, cluster):
        wire, other = (cluster.connect(node) for node in cluster.primaries[:2])
        wire.pipeline([("SADD", tag, 1) for tag in TAGS] + [("WATCH", *TAGS)])

        assert other.pipeline([("SUNIONSTORE", "{f}", *TAGS), ("EXISTS", *TAGS), ("DEL", "{f}", "{g}")]) == [1, 3, 1]

        assert execute(wire, "INCR {f}", "INCR {g}") == [1, 1]

    @pytest.mark.parametrize("calls", [[], ["GET {b}"], ["INCR {b}"], ["INCR {b}", "INCR {c}"]])
    def test_an_expiry_stops_it(self, cluster, calls):
        wire = cluster.connect(cluster.primaries[0])
        wire.pipeline([("SET", "{a}", 1), ("WATCH", "{b}"), ("PEXPIRE", "{a}", 300), ("WATCH", "{a}")])
        if not wire.call("EXISTS", "{a}"):
            pytest.skip("the key has expired before the watch began")

        time.sleep(0.35)  # A key still lives in the millisecond of its expiry.

        assert execute(wire, *calls) == wire.call("BLPOP", "{a}", 0.001), "the reply is the null array"
        assert wire.call("DBSIZE") == 0

    def test_it_ends_on_all_shards_with_the_transaction(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        endings = [multi("GET {b}"), multi("INCR {f}", "INCR {g}"), multi("GET"), [("MULTI",), ("DISCARD",)]]

        for ending, is_changed in itertools.product([*endings, [("UNWATCH",)], [("RESET",)]], [False, True]):
            wire.pipeline([("WATCH", *TAGS), ("INCR" if is_changed else "GET", "{c}"), *ending])
            wire.pipeline([("INCR", tag) for tag in TAGS])

            assert execute(wire, *(("SET", tag, 1) for tag in TAGS)) == ["OK"] * 3, ending

    @pytest.mark.parametrize("kind", CHANGES)
    def test_a_new_owner_of_a_watched_key_stops_it(self, cluster, kind):
        wires = [cluster.connect(cluster.primaries[2]) for _ in range(2)]
        wires[0].call("SET", "{b}", 1)
        for wire in wires:
            assert wire.call("WATCH", "{b}", "{e}") == "OK"

        cluster.change(kind)

        assert not execute(wires[0], "INCR {c}", "INCR {a}")
        assert not execute(wires[1], "INCR {b}", "INCR {a}")
        assert wires[0].call("WATCH", "{b}", "{e}") == "OK"
        assert execute(wires[0], "INCR {b}", "INCR {c}", "INCR {a}") == [2, 1, 1]

    def test_clients_that_compare_and_set_lose_no_update(self, cluster):
        def count(wire):
            done = 0
            while done < 15:
                _, (one, other) = wire.pipeline([("WATCH", "{b}", "{a}"), ("MGET", "{b}", "{a}")])
                reply = execute(wire, ("SET", "{b}", int(other or 0) + 1), ("SET", "{a}", int(one or 0) + 1))
                assert not is_error(reply), reply
                done += bool(reply)

        in_parallel(count, [cluster.connect(node) for node in cluster.nodes[:4]])

        assert cluster.primaries[0].gateway.call("MGET", "{b}", "{a}") == [b"60", b"60"]


class TestCopies:
    @pytest.fixture
    def wire(self, cluster):
        """A connection to a cluster with a large list and a large set on each shard, and a small limit."""
        wire, members = cluster.connect(cluster.primaries[0]), [f"member:{number}" for number in range(3000)]
        wire.pipeline([(name, tag + kind, *members) for tag in TAGS for name, kind in (("RPUSH", "l"), ("SADD", "s"))])
        assert wire.call("CONFIG", "SET", "gateway-copy-limit", "2kb") == "OK"
        return wire

    def test_above_the_limit_nothing_changes(self, cluster, wire):
        node = cluster.primaries[0]
        before, refusals = digests(cluster), counter(node, "cross_shard_refusals")
        calls = ["SUNIONSTORE {a}new {b}s {c}s", "SINTERCARD 2 {b}s {c}s"]
        calls.append("EVAL redis.call('DEL',KEYS[1])redis.call('SUNION','{b}s','{c}s') 1 {b}l")

        for call in calls:
            reply = wire.call(*call.split())
            assert is_error(reply, "ERR The command needs") and "gateway-copy-limit" in reply, (call, reply)
            reply = execute(wire, "INCR {b}", "INCR {c}", call, "INCR {a}")
            assert is_error(reply, "EXECABORT") and "gateway-copy-limit" in reply, (call, reply)

        assert digests(cluster) == before
        assert counter(node, "cross_shard_refusals") == refusals + 6
        assert wire.call("CONFIG", "SET", "gateway-copy-limit", "1mb") == "OK"
        assert wire.call(*calls[0].split()) == 3000

    def test_an_element_moves_between_large_collections(self, wire):
        assert wire.call("LMOVE", "{b}l", "{c}l", "LEFT", "RIGHT") == b"member:0"
        assert wire.call("RPOPLPUSH", "{c}l", "{a}l") == b"member:0"
        assert wire.call("BLMOVE", "{a}l", "{b}l", "RIGHT", "LEFT", 0) == b"member:2999"
        assert wire.pipeline([("SADD", "{c}s", "new"), ("SMOVE", "{c}s", "{a}s", "new")]) == [1, 1]
        assert wire.pipeline([("SMOVE", "{b}s", "{a}s", member) for member in ("member:1", "none")]) == [1, 0]
        assert is_error(wire.call("LMOVE", "{b}l", "{c}s", "LEFT", "LEFT"), "WRONGTYPE")
        assert is_error(wire.call("SMOVE", "{b}s", "{c}l", "member:2"), "WRONGTYPE")

        assert wire.pipeline([("LLEN", tag + "l") for tag in TAGS]) == [3000] * 3
        assert wire.pipeline([("SCARD", tag + "s") for tag in TAGS]) == [2999, 3000, 3001]

    def test_a_move_has_the_events_of_both_keys(self, cluster, wire):
        cluster.configure("notify-keyspace-events", "Kls")
        subscriber = cluster.connect(cluster.replica(0))
        subscriber.pipeline([("PSUBSCRIBE", "__keyspace@0__:*"), ("SUBSCRIBE", "end")])

        calls = ["LMOVE {b}l {c}l LEFT RIGHT", "SMOVE {b}s {a}s member:1", "SMOVE {c}s {e} member:1"]
        assert wire.pipeline([call.split() for call in calls]) == [b"member:0", 1, 1]

        events = {"{b}l": "lpop", "{c}l": "rpush", "{b}s": "srem", "{c}s": "srem", "{e}": "sadd"}
        expected = {(f"__keyspace@0__:{key}", event): 1 for key, event in events.items()}
        assert messages_until_end(cluster, subscriber) == expected

    def test_a_command_within_one_shard_needs_no_copy(self, wire):
        assert execute(wire, *(("RPUSH", tag + "l", "x") for tag in TAGS), "DEL {b}s {c}s {a}s") == [3001] * 3 + [3]

    def test_small_values_go_to_a_large_one(self, wire):
        wire.call("SADD", "{b}few", "member:1", "other")

        assert wire.call("SINTER", "{b}few", "{a}s") == [b"member:1"]
        assert wire.call("SINTERSTORE", "{a}s", "{b}few", "{a}s") == 1
        assert wire.call("RENAME", "{a}s", "{c}s") == "OK"
        assert wire.call("SMEMBERS", "{c}s") == [b"member:1"]


class TestBlockingMoves:
    @pytest.mark.parametrize("words", [("BLMOVE", "{c}", "{a}", "RIGHT", "LEFT"), ("BRPOPLPUSH", "{c}", "{a}")])
    def test_clients_wait_without_a_reservation_and_get_one_element_each(self, cluster, words):
        wires = [cluster.block(node, *words, 0) for node in cluster.nodes[:4]]
        wire = cluster.connect(cluster.primaries[0])
        assert wire.pipeline([("RPUSH", "{a}", "old"), (*words, 0.01)])[0] == 1

        cluster.primaries[1].call("RPUSH", "{c}", *range(5))

        assert sorted(waiting.read() for waiting in wires) == [b"1", b"2", b"3", b"4"]
        assert execute(wire, "LRANGE {c} 0 -1", "LRANGE {a} 0 -1") == [[b"0"], [b"1", b"2", b"3", b"4", b"old"]]

    def test_a_move_wakes_the_clients_of_its_target(self, cluster):
        node = cluster.primaries[0]
        last = cluster.block(node, "BLPOP", "{a}", 0)
        moves = [cluster.block(node, "BLMOVE", *keys, "LEFT", "LEFT", 0) for keys in (("{c}", "{a}"), ("{b}", "{c}"))]

        assert execute(cluster.connect(node), "RPUSH {b} x", "INCR {g}") == [1, 1]

        assert [wire.read() for wire in (*moves, last)] == [b"x", b"x", [b"{a}", b"x"]]

    def test_nothing_moves_for_a_client_that_has_left_or_to_a_wrong_type(self, cluster):
        node = cluster.primaries[0]
        gone, wire = (cluster.block(node, "BLMOVE", "{c}", target, "LEFT", "LEFT", 0) for target in ("{e}", "{a}"))
        gone.close()
        wait_for_value(1, lambda: node.gateway.call("CLIENT", "LIST").count(b" flags=b "))
        node.gateway.call("SET", "{a}", "string")

        node.gateway.call("RPUSH", "{c}", "x")

        assert is_error(wire.read(), "WRONGTYPE")
        assert wire.pipeline([("LLEN", "{c}"), ("EXISTS", "{e}")]) == [1, 0]

    @pytest.mark.parametrize("kind", CHANGES)
    def test_clients_keep_waiting_through_a_change(self, cluster, kind):
        node = cluster.primaries[2]
        wires = [cluster.block(node, "BRPOPLPUSH", *keys, 0) for keys in (("{b}", "{a}"), ("{e}", "{b}to"))]

        cluster.change(kind)
        execute(cluster.connect(node), "RPUSH {b} x", "RPUSH {e} y")

        assert [wire.read() for wire in wires] == [b"x", b"y"]
        assert sorted(node.gateway.call("KEYS", "*")) == [b"{a}", b"{b}to"]


class TestScripts:
    def test_scripts_and_functions_run_on_their_declared_keys(self, cluster):
        for number, node in enumerate(cluster.nodes[:4], 1):
            wire = cluster.connect(node)
            wire.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)
            digest = wire.call("SCRIPT", "LOAD", INCREMENT)
            if node is not cluster.primaries[0]:
                cluster.primaries[0].call("SCRIPT", "FLUSH")

            assert wire.call("EVALSHA", digest, 3, *TAGS) == [b"%d" % number] * 3
            assert wire.call("FCALL", "transfer", 2, "{g}", "{e}", 5) == [-5 * number, 5 * number]
            assert wire.call("FCALL_RO", "total", 2, "{c}", "{a}") == 2 * number
            assert is_error(wire.call("FCALL_RO", "transfer", 2, "{g}", "{e}", 5))
            assert is_error(wire.call("EVAL_RO", INCREMENT, 3, *TAGS))
            assert is_error(wire.call("EVALSHA", "0" * 40, 3, *TAGS), "NOSCRIPT")

    def test_an_undeclared_key_may_be_on_any_shard(self, cluster):
        wire = cluster.connect(cluster.primaries[2])
        script = "return redis.call('INCR', ARGV[1])"

        assert wire.call("EVAL", script, 2, "{b}", "{c}", "{f}") == 1
        for undeclared in "{c}other", "{g}", "{a}":
            assert wire.call("EVAL", script, 2, "{b}", "{c}", undeclared) == 1

        assert sorted(wire.call("KEYS", "*")) == [b"{a}", b"{c}other", b"{f}", b"{g}"]

    def test_a_script_that_fails_keeps_its_earlier_writes_as_on_one_server(self, cluster):
        wire = cluster.connect(cluster.primaries[2])
        wire.call("SET", "{a}", "text")

        assert is_error(wire.call("EVAL", INCREMENT, 4, "{b}", "{c}", "{a}", "{g}"), "ERR value is not an integer")

        assert wire.call("MGET", "{b}", "{c}", "{a}") == [b"1", b"1", b"text"] and wire.call("DBSIZE") == 3

    def test_a_killed_script_releases_its_keys(self, cluster):
        cluster.configure("busy-reply-threshold", 10)
        wire, other = (cluster.connect(cluster.primaries[2]) for _ in range(2))
        wire.send(command("EVAL", "redis.call('INCR', KEYS[2]) while true do end", 2, "{b}", "{c}"))
        wait_for(lambda: is_error(cluster.primaries[1].call("GET", "{c}"), "BUSY"))

        assert other.call("SCRIPT", "KILL") == "OK"

        assert "Script killed" in wire.read()
        assert other.call("INCR", "{c}") == 1


class TestIsolation:
    def test_a_cluster_client_that_has_seen_one_part_sees_the_others(self, cluster):
        writers = [cluster.connect(node) for node in (cluster.primaries[0], cluster.replica(1))]
        readers = {tag: cluster.connections.enter_context(cluster.source(tag).wire()) for tag in TAGS}

        def transaction(_):
            assert len(set(execute(writers[0], *(("INCR", tag) for tag in TAGS)))) == 1

        def script(_):
            assert len(set(writers[1].call("EVAL", INCREMENT, 3, *reversed(TAGS)))) == 1

        with Repeater(transaction) as load, Repeater(script):
            seen, order = 0, itertools.cycle(itertools.chain(*itertools.permutations(TAGS)))
            while load.count < 150 and not load.failure:
                tag = next(order)
                earlier, seen = seen, int(readers[tag].call("GET", tag))
                assert seen >= earlier

    def test_a_read_of_several_shards_sees_a_write_whole(self, cluster):
        wires = [cluster.connect(node) for node in cluster.nodes[:4]]

        def write(number):
            assert wires[0].call("MSET", *itertools.chain.from_iterable((tag, number) for tag in TAGS)) == "OK"
            assert number % 3 or wires[0].call("DEL", *TAGS) == 3
            assert number % 10 or wires[0].call("FLUSHDB") == "OK"

        def read(wire):
            for _ in range(50):
                for values in wire.call("MGET", *TAGS), execute(wire, *(("GET", tag) for tag in TAGS)):
                    assert values == [values[0]] * 3
                assert wire.call("EXISTS", *TAGS) in (0, 3)

        with Repeater(write):
            in_parallel(read, wires[1:])

    def test_only_the_commands_on_reserved_keys_wait(self, cluster):
        participant, wire = cluster.primaries[1], cluster.connect(cluster.primaries[2])
        writer, other = (cluster.connections.enter_context(participant.wire()) for _ in range(2))

        with cluster.undecided(wire):
            writer.send(command("INCRBY", "{c}", 10))
            wait_for(lambda: counter(participant, "commands_awaiting_reservations"))
            assert other.call("INCR", "{c}other") == 1

        assert (wire.read(), writer.read()) in (([2, 2], 12), ([2, 12], 11))

    def test_per_key_splits_mget_mset_and_del_and_keeps_the_rest_atomic(self, cluster):
        entry, slow, other = cluster.primaries
        cluster.configure("gateway-consistency", "per-key")
        wire, before = cluster.connect(entry), counter(entry, "transactions")
        assert wire.call("EXISTS", "{c}", "{a}") == 0  # Parts leave together only on links that are open.
        slow.call("CLIENT", "PAUSE", 30_000, "WRITE")

        wire.send(command("MSET", "{c}", 1, "{a}", 1))

        wait_for_value(b"1", lambda: other.call("GET", "{a}"))
        slow.call("CLIENT", "UNPAUSE")
        assert wire.read() == "OK"
        assert wire.pipeline([("MGET", "{c}", "{a}"), ("DEL", "{c}", "{a}")]) == [[b"1", b"1"], 2]
        assert counter(entry, "transactions") == before
        calls = [("INCR", "{c}"), ("RENAME", "{c}", "{a}"), ("INCR", "{a}"), ("MSETNX", "{a}", 0, "{b}", 0)]
        assert wire.pipeline([*calls, *multi("MSET {b} 5 {c} 5"), ("INCR", "{c}")]) == [
            *(1, "OK", 2, 0),
            *("OK", "QUEUED", ["OK"], 6),
        ]
        assert counter(entry, "transactions") == before + 3

    def test_a_shard_without_memory_refuses_the_whole_write(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        wire.call("MSET", "{b}", 1, "{a}", 1)
        cluster.primaries[2].call("CONFIG", "SET", "maxmemory", 1)

        assert is_error(wire.call("MSET", "{b}", 2, "{a}", 2), "OOM")
        assert "OOM" in execute(wire, "INCR {b}", "INCR {a}")
        assert "OOM" in wire.call("COPY", "{b}", "{a}", "REPLACE")

        assert wire.pipeline([("MGET", "{b}", "{a}"), ("DEL", "{b}", "{a}")]) == [[b"1", b"1"], 2]


class TestConflicts:
    def test_no_client_of_a_hot_key_starves(self, cluster):
        """Each client goes on until all have done their share, so that the last ones still have rivals."""
        wires = [cluster.connect(node) for node in cluster.nodes * 2]
        counts, deadline = [0] * len(wires), time.monotonic() + 60

        def write(number):
            own = f"{TAGS[1 + number % 2]}{number}"
            while min(counts) < 10 and time.monotonic() < deadline:
                calls = [("INCR", own), ("INCR", "{b}hot")]
                assert execute(wires[number], *calls)[0] == counts[number] + 1
                counts[number] += 1

        in_parallel(write, range(len(wires)))

        assert min(counts) >= 10, counts
        assert wires[0].call("GET", "{b}hot") == b"%d" % sum(counts)

    def test_each_message_and_event_arrives_once(self, cluster):
        cluster.configure("notify-keyspace-events", "E$")
        subscriber = cluster.connect(cluster.replica(0))
        subscriber.pipeline([("SUBSCRIBE", channel) for channel in ("news", "__keyevent@0__:incrby", "end")])
        script = "redis.call('PUBLISH', 'news', 'script') " + INCREMENT
        retries = sum(counter(node, "transaction_retries") for node in cluster.nodes)

        def write(wire):
            for keys in itertools.islice(itertools.cycle(itertools.permutations(TAGS)), 10):
                assert execute(wire, "PUBLISH news multi", *(("INCR", key) for key in keys))[0] >= 0
                assert not is_error(wire.call("EVAL", script, 3, *keys))

        in_parallel(write, [cluster.connect(node) for node in cluster.nodes])

        expected = {("__keyevent@0__:incrby", tag): 120 for tag in TAGS} | {
            ("news", "multi"): 60,
            ("news", "script"): 60,
        }
        assert messages_until_end(cluster, subscriber) == expected
        assert sum(counter(node, "transaction_retries") for node in cluster.nodes) > retries


class TestRights:
    @pytest.mark.parametrize("place", [0, 1, 2], ids=["home", "participant", "entry"])
    def test_a_node_that_denies_a_key_stops_the_whole_transaction(self, cluster, place):
        wire = log_in(cluster, cluster.primaries[2], "narrowed", "+@all", "~*")
        wire.call("MSET", "{b}:shut", 1, "{c}:shut", 1)
        before = digests(cluster)

        cluster.primaries[place].call("ACL", "SETUSER", "narrowed", "resetkeys", "~*:open")

        for call in "MSET {b}:shut 2 {c}:shut 2", "MGET {b}:shut {c}:shut", "RENAME {c}:shut {b}:shut":
            assert is_error(wire.call(*call.split()), "NOPERM"), call
        assert is_error(wire.call("EVAL", INCREMENT, 2, "{b}:shut", "{c}:shut"), "NOPERM")
        assert is_error(execute(wire, "INCR {b}:shut", "INCR {c}:shut"))
        assert digests(cluster) == before
        assert execute(wire, "INCR {b}:open", "INCR {c}:open") == [1, 1]

    def test_a_copy_is_no_way_around_the_rights_at_its_owner(self, cluster):
        wire = log_in(cluster, cluster.primaries[2], "reader", "+@all", "~*")
        wire.call("SET", "{c}", 1)

        cluster.primaries[1].call("ACL", "SETUSER", "reader", "resetkeys", "%R~*", "~{b}*")

        assert wire.call("COPY", "{c}", "{b}") == 1
        for call in ("EVAL", INCREMENT, 2, "{b}", "{c}"), ("RENAME", "{c}", "{b}"), ("COPY", "{b}", "{c}", "REPLACE"):
            assert is_error(wire.call(*call), "NOPERM"), call
        assert wire.call("MGET", "{b}", "{c}") == [b"1", b"1"]

    def test_a_user_needs_only_the_rights_of_its_commands(self, cluster):
        wire = log_in(cluster, cluster.primaries[2], "mover", "+rpush", "+lmove", "+rename", "+lpop", "~*")

        calls = ["RPUSH {b} x", "LMOVE {b} {c} LEFT LEFT", "RENAME {c} {a}", "RENAME {a} {b}", "LPOP {b}"]

        assert wire.pipeline([call.split() for call in calls]) == [1, b"x", "OK", "OK", b"x"]


class TestObservation:
    def test_an_open_transaction_is_listed_with_its_age_and_what_it_waits_for(self, cluster):
        participant, entry = cluster.primaries[1:]
        wire, before = cluster.connect(entry), counter(entry, "transactions")
        wait_for_value([[]] * 3, lambda: [transactions(node) for node in cluster.primaries])

        with cluster.undecided(wire) as count:
            (found,) = wait_for(lambda: [each for each in transactions(participant) if each["age"] >= 100])
            info = fields(participant.call("INFO", "gateway"))
            assert len(participant.gateway.call("CLUSTER", "TRANSACTIONS")) == 1

        assert (found["state"], found["keys"], found["slots"]) == (b"reserved", 1, b"7365")
        assert found["id"] and found["waits-for"]
        assert info["gateway_reservations"] == "1" and int(info["gateway_oldest_transaction_ms"]) >= 100
        assert wire.read() == [2, 2] and counter(entry, "transactions") == before + count
        wait_for_value([[]] * 6, lambda: [transactions(node) for node in cluster.nodes])
        for name in "reservations", "decisions", "oldest_transaction_ms", "commands_awaiting_reservations":
            assert [counter(node, name) for node in cluster.nodes] == [0] * 6, name

    @pytest.mark.slow
    def test_the_metrics_show_it(self, start, workers):
        webs = [Web(free_port()) for _ in range(3)]
        cluster = Cluster([start_member(start, "--http-port", web.port, workers=workers) for web in webs])

        def metrics(web):
            found = re.findall(r"(?m)^apus_gateway_(\w+) (\S+)$", web.get("/metrics").text)
            return {name: float(value) for name, value in found}

        with cluster.nodes[2].gateway.wire() as wire:
            with cluster.undecided(wire) as count:
                wait_for(lambda: 0 < metrics(webs[1])["oldest_transaction_seconds"] < 20)
                assert metrics(webs[1])["reservations"] == 1
            wire.read()

        assert metrics(webs[2])["transactions_total"] == count
        names = {"transaction_retries_total", "decisions", "commands_awaiting_reservations"}
        assert names | {"recovered_transactions_total"} <= set(metrics(webs[0]))
