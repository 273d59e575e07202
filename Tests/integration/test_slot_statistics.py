"""CLUSTER SLOT-STATS counts the keys, bytes and time of each slot, as Valkey does."""

import pytest

from nodes import wait_for_cluster
from test_cluster_slots import Pair
from wire import command, wait_for


@pytest.fixture(scope="module")
def pair(lasting, workers):
    return Pair(lasting, "apus", workers=workers)


def pairs_of(flat):
    """Returns a map of RESP2 as a dictionary."""
    return dict(zip(flat[::2], flat[1::2], strict=True))


@pytest.mark.apus_only
class TestSlotStatistics:
    @pytest.fixture(scope="class")
    def pairs(self, lasting, workers):
        option = ("--cluster-slot-stats-enabled", "yes")
        return Pair(lasting, "apus", *option, workers=workers), Pair(lasting, "valkey", *option)

    @pytest.fixture
    def measured(self, pairs):
        for pair in pairs:
            for node in pair:
                node.call("FLUSHALL")
                node.call("CONFIG", "RESETSTAT")
        return pairs

    def counts(self, pair, slot=3000):
        """Returns the number of keys, and of bytes in and out, of a slot."""
        ((number, values),) = pair.first.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", slot, slot)
        counts = pairs_of(values)
        assert number == slot and list(counts) == [b"key-count", b"cpu-usec", b"network-bytes-in", b"network-bytes-out"]
        return counts[b"key-count"], counts[b"network-bytes-in"], counts[b"network-bytes-out"]

    CALLS = [
        ("SET", "kk22619", "v"),
        ("GET", "kk22619"),
        ("GET", "kk33658"),
        ("INCR", "kk22619"),
        ("MGET", "kk22619", "kk33658"),
        ("GET", "kk22619", "extra"),
        ("CLUSTER", "COUNTKEYSINSLOT", "3000"),
        ("CLUSTER", "KEYSLOT", "kk22619"),
        ("PING",),
        ("DEL", "kk22619", "kk33658"),
        ("SET", "kk33658", "x" * 1000),
        ("GET", "foo"),
        ("MGET", "foo", "kk22619"),
        ("NOSUCH",),
    ]

    @pytest.mark.parametrize("words", CALLS, ids=lambda words: " ".join(words)[:40])
    def test_bytes_and_keys_are_counted_as_in_valkey(self, measured, words):
        for pair in measured:
            pair.first.call("SET", "kk22619", "v")
            pair.first.call(*words)

        ours, theirs = map(self.counts, measured)

        assert ours == theirs

    def test_a_transaction_is_counted_with_its_multi_and_exec(self, measured):
        """The bytes in are the same as in Valkey. The bytes out are those of the reply to EXEC; Valkey counts parts of
        it twice.
        """
        for pair in measured:
            pair.play("A MULTI\n A SET kk22619 v\n A GET kk22619\n A EXEC")

        (_, ours_in, ours_out), (_, theirs_in, theirs_out) = map(self.counts, measured)

        assert ours_in == theirs_in
        assert ours_out == len("*2\r\n+OK\r\n$1\r\nv\r\n") <= theirs_out

    def test_the_time_of_commands_is_counted_for_their_slot(self, measured):
        ours, _ = measured
        with ours.first.wire() as wire:
            for _ in range(2000):
                wire.call("SETRANGE", "kk22619", "0", "x" * 200)

        ((slot, values),) = ours.first.call("CLUSTER", "SLOT-STATS", "ORDERBY", "cpu-usec", "LIMIT", "1")

        assert slot == 3000
        assert pairs_of(values)[b"cpu-usec"] > 100

    @pytest.mark.parametrize("in_transaction", [False, True], ids=["alone", "in MULTI"])
    @pytest.mark.parametrize("keys", [("1", "kk22619"), ("0",)], ids=["declared", "undeclared"])
    @pytest.mark.parametrize("name", ["EVAL", "EVAL_RO", "EVALSHA", "EVALSHA_RO", "FCALL", "FCALL_RO"])
    def test_the_time_of_a_script_is_counted_once_for_the_slot_that_it_uses(self, measured, name, keys, in_transaction):
        node = measured[0].first
        body = "for i = 1, 200 do redis.call('GET', 'kk22619') end return 1"
        function = f"{{function_name = 'work', callback = function() {body} end, flags = {{'no-writes'}}}}"
        assert (
            node.call("FUNCTION", "LOAD", "REPLACE", f"#!lua name=load\nredis.register_function{function}") == b"load"
        )
        script = {"EVAL": body, "EVALSHA": node.call("SCRIPT", "LOAD", body), "FCALL": "work"}[name.removesuffix("_RO")]

        with node.wire() as wire:
            if in_transaction:
                assert [wire.call("MULTI"), wire.call(name, script, *keys), wire.call("EXEC")] == ["OK", "QUEUED", [1]]
            else:
                assert wire.call(name, script, *keys) == 1

        ((_, values),) = node.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 3000, 3000)
        spent = node.client().info("commandstats")["cmdstat_" + ("exec" if in_transaction else name.lower())]["usec"]
        assert pairs_of(values)[b"cpu-usec"] == spent > 0

    @pytest.mark.parametrize(
        "waiting, serving",
        [
            ("BLPOP kk22619 0", "RPUSH kk22619 a"),
            ("XREAD BLOCK 0 STREAMS kk22619 $", "XADD kk22619 1-1 a b"),
            ("BLMOVE kk22619 {kk22619}2 LEFT LEFT 0", "RPUSH kk22619 a"),
        ],
    )
    def test_a_waiting_command_is_counted_when_it_is_served(self, measured, waiting, serving):
        for pair in measured:
            with pair.first.wire() as wire:
                wire.send(command(*waiting.split()))
                wait_for(
                    lambda pair=pair: pair.first.client().info("clients")["blocked_clients"] == 1,
                    what="the client waits",
                )
                pair.first.call(*serving.split())
                wire.read()

        ours, theirs = map(self.counts, measured)
        ((_, values),) = measured[0].first.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 3000, 3000)

        assert ours == theirs
        assert pairs_of(values)[b"cpu-usec"] > 0

    def test_slots_are_sorted_by_their_counts(self, measured):
        for pair in measured:
            for key in ("kk22619", "kk33658", "kk52285", "bar", "hello", "{hello}1"):
                pair.first.call("SET", key, "v")

        for order in ("key-count LIMIT 4", "key-count LIMIT 4 ASC", "network-bytes-in LIMIT 3 DESC"):
            ours, theirs = (
                [row[0] for row in pair.first.call("CLUSTER", "SLOT-STATS", "ORDERBY", *order.split())]
                for pair in measured
            )
            assert ours == theirs

    def test_the_counts_of_a_slot_restart_after_it_was_moved_away(self, measured):
        pair, _ = measured
        pair.first.call("SET", "kk22619", "v")
        pair.first.call("DEL", "kk22619")
        assert self.counts(pair)[1] > 0

        def give(owner):
            for node in (owner, *pair):
                assert node.call("CLUSTER", "SETSLOT", 3000, "NODE", owner.id) == "OK"
            return pair.first.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 3000, 3000)

        assert give(pair.second) == []
        # An earlier heartbeat may still claim the slot for the other node.
        wait_for(lambda: give(pair.first), what="the slot has come back")
        assert self.counts(pair) == (0, 0, 0)
        wait_for_cluster(list(pair))

    def test_only_keys_are_counted_if_the_statistics_are_off(self, pair):
        pair.first.call("SET", "kk22619", "v")
        assert pair.first.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 3000, 3000) == [[3000, [b"key-count", 1]]]
        assert pair.first.call("CONFIG", "SET", "cluster-slot-stats-enabled", "yes") == "OK"
        assert self.counts(pair) == (1, 0, 0)
        pair.first.call("GET", "kk22619")
        assert self.counts(pair)[1] > 0
        pair.first.call("CONFIG", "SET", "cluster-slot-stats-enabled", "no")
        pair.first.call("DEL", "kk22619")
