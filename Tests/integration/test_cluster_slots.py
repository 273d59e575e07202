"""Migration of slots, compared with Redis and Valkey: SETSLOT, ASK and FLUSHSLOT.

A pair consists of two nodes of the same kind. The first owns the lower half of the slots. Many tests run a script with
a pair of the server under test and with a pair of Redis or Valkey. In the replies, node ids are replaced by A and B,
and ports by PA and PB.
"""

import re
import time

import pytest

from gateways import Repeater
from nodes import wait_for_cluster
from wire import Error, Null, wait_for

SLOTS = 16384
PEERS = ["redis", "valkey"]


class Pair:
    def __init__(self, start, kind, *options, workers=None):
        self.first, self.second = (start(kind, *options, cluster=True, workers=workers) for _ in range(2))
        self.first.meet(self.second)
        self.first.add_slots(0, SLOTS // 2 - 1)
        self.second.add_slots(SLOTS // 2, SLOTS - 1)
        wait_for_cluster([self.first, self.second])
        self.names = {self.first.id: "A", self.second.id: "B", str(self.first.port): "PA", str(self.second.port): "PB"}
        self.identifiers = {"A": self.first.id, "B": self.second.id}

    def __iter__(self):
        return iter((self.first, self.second))

    def fill_in(self, words):
        return [self.identifiers.get(word, word) for word in words]

    def anonymous(self, reply):
        text = repr(reply)
        for name, short in self.names.items():
            text = text.replace(name, short)
        return text

    def call(self, line):
        """Sends one command over a new connection. The first word names the node."""
        node, *words = line.split()
        return self.anonymous((self.first if node == "A" else self.second).call(*self.fill_in(words)))

    def play(self, script):
        """Runs the lines of a script, and returns the replies. The first word of a line names the connection: names
        that begin with A connect to the first node, and all other names to the second.
        """
        wires = {}
        replies = []
        for line in filter(None, map(str.strip, script.splitlines())):
            name, *words = line.split()
            if name not in wires:
                wires[name] = (self.first if name.startswith("A") else self.second).wire()
            replies.append(f"{line} -> {self.anonymous(wires[name].call(*self.fill_in(words)))}")
        for wire in wires.values():
            wire.close()
        return replies

    def give_back(self, *slots):
        """Moves the ownership of slots from the second node back to the first."""
        for slot in slots:
            self.first.call("CLUSTER", "SETSLOT", slot, "IMPORTING", self.second.id)
            for node in (self.first, self.second):
                reply = node.call("CLUSTER", "SETSLOT", slot, "NODE", self.first.id)
                assert reply == "OK", reply
        wait_for_cluster(list(self))

    def close_slots(self):
        for node in self:
            for slot in (0, 9000, 3000):
                node.call("CLUSTER", "SETSLOT", slot, "STABLE")


@pytest.fixture(scope="module")
def pair(lasting, workers):
    return Pair(lasting, "apus", workers=workers)


@pytest.fixture(scope="module")
def redis_pair(lasting):
    return Pair(lasting, "redis")


@pytest.fixture(scope="module")
def valkey_pair(lasting):
    return Pair(lasting, "valkey")


class TestWords:
    OF_REDIS = [
        "SETSLOT", "SETSLOT 0", "SETSLOT 0 STABLE", "SETSLOT 0 STABLE x", "SETSLOT x STABLE", "SETSLOT 16384 STABLE",
        "SETSLOT -1 FOO", "SETSLOT 0 FOO", "SETSLOT 0 FOO x", "SETSLOT 0 MIGRATING", "SETSLOT 0 MIGRATING zz",
        "SETSLOT 0 MIGRATING B", "SETSLOT 0 MIGRATING B x", "SETSLOT 9000 MIGRATING zz", "SETSLOT 9000 MIGRATING B",
        "SETSLOT 0 IMPORTING", "SETSLOT 0 IMPORTING zz", "SETSLOT 0 IMPORTING B", "SETSLOT 9000 IMPORTING zz",
        "SETSLOT 9000 IMPORTING B", "SETSLOT 0 NODE", "SETSLOT 0 NODE zz", "SETSLOT 0 NODE A", "SETSLOT 0 NODE A x",
        "SETSLOT 9000 STABLE", "SETSLOT 0 migrating B", "LINKS x", "BUMPEPOCH x", "GETKEYSINSLOT 0", "COUNTKEYSINSLOT",
    ]
    OF_VALKEY = [
        "SETSLOT 0 MIGRATING A", "SETSLOT 9000 IMPORTING A", "SETSLOT 0 STABLE TIMEOUT 100", "SETSLOT 0 STABLE TIMEOUT x",
        "SETSLOT 0 STABLE TIMEOUT", "SETSLOT 0 STABLE TIMEOUT -1", "SETSLOT 0 MIGRATING B TIMEOUT 100",
        "SETSLOT 9000 IMPORTING B timeout 0", "SETSLOT 0 NODE A TIMEOUT 100",
        "FLUSHSLOT", "FLUSHSLOT x", "FLUSHSLOT 1", "FLUSHSLOT 1 SYNC", "FLUSHSLOT 1 async", "FLUSHSLOT 1 FOO",
        "FLUSHSLOT 1 SYNC x", "FLUSHSLOT 16384", "FLUSHSLOT 9000",
        "SLOT-STATS", "SLOT-STATS FOO", "SLOT-STATS FOO 1", "SLOT-STATS SLOTSRANGE 0", "SLOT-STATS SLOTSRANGE 0 2",
        "SLOT-STATS SLOTSRANGE 2 0", "SLOT-STATS SLOTSRANGE x 0", "SLOT-STATS SLOTSRANGE 0 16384",
        "SLOT-STATS SLOTSRANGE 8190 8193", "SLOT-STATS SLOTSRANGE 9000 9001", "SLOT-STATS SLOTSRANGE 0 2 3",
        "SLOT-STATS ORDERBY", "SLOT-STATS ORDERBY foo", "SLOT-STATS ORDERBY key-count", "SLOT-STATS ORDERBY key-count LIMIT 2",
        "SLOT-STATS ORDERBY key-count LIMIT 2 ASC", "SLOT-STATS ORDERBY key-count desc LIMIT 2",
        "SLOT-STATS ORDERBY key-count LIMIT 0", "SLOT-STATS ORDERBY key-count LIMIT 16385", "SLOT-STATS ORDERBY key-count LIMIT x",
        "SLOT-STATS ORDERBY key-count LIMIT", "SLOT-STATS ORDERBY key-count ASC DESC LIMIT 1",
        "SLOT-STATS ORDERBY key-count LIMIT 1 LIMIT 2", "SLOT-STATS ORDERBY key-count FOO", "SLOT-STATS ORDERBY cpu-usec LIMIT 1",
        "SLOT-STATS ORDERBY memory-bytes LIMIT 1",
    ]
    #: The name of a migration, or of a node that does not exist.
    NAME = "b" * 40
    #: Subcommands for atomic slot migration. Normally, only nodes send SYNCSLOTS.
    OF_ATOMIC_MIGRATION = [
        "MIGRATESLOTS", "MIGRATESLOTS SLOTSRANGE 0", "MIGRATESLOTS SLOTSRANGE 0 5", "MIGRATESLOTS SLOTSRANGE 0 5 6",
        "MIGRATESLOTS SLOTSRANGE 0 5 NODE", "MIGRATESLOTS SLOTSRANGE 0 5 NODE zz", "MIGRATESLOTS SLOTSRANGE 0 5 NODE A",
        f"MIGRATESLOTS SLOTSRANGE 0 5 NODE {NAME}", "MIGRATESLOTS SLOTSRANGE 5 3 NODE B",
        "MIGRATESLOTS SLOTSRANGE x 3 NODE B", "MIGRATESLOTS SLOTSRANGE 0 x NODE B", "MIGRATESLOTS SLOTSRANGE 0 16384 NODE B",
        "MIGRATESLOTS SLOTSRANGE -1 3 NODE B", "MIGRATESLOTS SLOTSRANGE 0 99999999999999999999 NODE B",
        "MIGRATESLOTS SLOTSRANGE 8192 8193 NODE B", "MIGRATESLOTS SLOTSRANGE 8192 8193 NODE A",
        "MIGRATESLOTS SLOTSRANGE 8190 8193 NODE B", "MIGRATESLOTS SLOTSRANGE 0 5 3 7 NODE B",
        "MIGRATESLOTS SLOTSRANGE 0 5 NODE B SLOTSRANGE 3 7 NODE B", "MIGRATESLOTS SLOTSRANGE 0 5 NODE B SLOTSRANGE 3",
        "MIGRATESLOTS SLOTSRANGE 0 5 NODE B FOO", "MIGRATESLOTS FOO 0 5 NODE B", "MIGRATESLOTS SLOTSRANGE NODE B",
        "MIGRATESLOTS SLOTSRANGE 0 5 FOO B", "MIGRATESLOTS SLOTSRANGE 0 5 NODE B NODE B",
        "CANCELSLOTMIGRATIONS", "CANCELSLOTMIGRATIONS x", "GETSLOTMIGRATIONS", "GETSLOTMIGRATIONS x",
        "SYNCSLOTS", "SYNCSLOTS FOO", "SYNCSLOTS ACK", "SYNCSLOTS SNAPSHOT-EOF", "SYNCSLOTS REQUEST-PAUSE", "SYNCSLOTS PAUSED",
        "SYNCSLOTS REQUEST-FAILOVER", "SYNCSLOTS FAILOVER-GRANTED", "SYNCSLOTS FINISH",
        "SYNCSLOTS ACK x", "SYNCSLOTS ESTABLISH",
        f"SYNCSLOTS ESTABLISH SOURCE zz NAME {NAME} SLOTSRANGE 0 1",
        f"SYNCSLOTS ESTABLISH SOURCE {NAME} NAME {NAME} SLOTSRANGE 8192 8193",
        "SYNCSLOTS ESTABLISH SOURCE B NAME zz SLOTSRANGE 8192 8193",
        f"SYNCSLOTS ESTABLISH SOURCE B NAME {NAME} SLOTSRANGE 0 1", f"SYNCSLOTS ESTABLISH SOURCE B NAME {NAME}",
        "SYNCSLOTS ESTABLISH SOURCE B SLOTSRANGE 8192 8193",
        f"SYNCSLOTS ESTABLISH SOURCE B NAME {NAME} SLOTSRANGE 8193 8192",
        f"SYNCSLOTS ESTABLISH SOURCE B NAME {NAME} SLOTSRANGE 8192",
        f"SYNCSLOTS ESTABLISH SOURCE B NAME {NAME} SLOTSRANGE 8192 8193 FOO",
    ]

    @pytest.mark.parametrize("line", OF_REDIS)
    def test_replies_are_the_same_as_in_redis(self, pair, redis_pair, line):
        ours, theirs = (one.call(f"A CLUSTER {line}") for one in (pair, redis_pair))
        for one in (pair, redis_pair):
            one.close_slots()

        assert ours == theirs

    @pytest.mark.apus_only
    @pytest.mark.parametrize("line", OF_VALKEY + OF_ATOMIC_MIGRATION)
    def test_replies_are_the_same_as_in_valkey(self, pair, valkey_pair, line):
        ours, theirs = (one.call(f"A CLUSTER {line}") for one in (pair, valkey_pair))
        for one in (pair, valkey_pair):
            one.close_slots()

        assert ours == theirs

    @pytest.mark.apus_only
    def test_subcommands_have_the_same_command_info_as_in_valkey(self, pair, valkey_pair):
        names = [
            f"cluster|{name}" for name in
            ("setslot", "flushslot", "slot-stats", "migrateslots", "cancelslotmigrations", "getslotmigrations", "syncslots")
        ]
        assert pair.first.call("COMMAND", "INFO", *names) == valkey_pair.first.call("COMMAND", "INFO", *names)


class TestOpenSlots:
    """A slot is open while it is MIGRATING or IMPORTING. The keys kk22619, kk33658 and kk52285 are in slot 3000."""

    OPEN = """
        A SET kk22619 here
        B CLUSTER SETSLOT 3000 IMPORTING A
        A CLUSTER SETSLOT 3000 MIGRATING B
    """
    CLOSE = """
        A DEL kk22619
        A CLUSTER SETSLOT 3000 STABLE
        B CLUSTER SETSLOT 3000 STABLE
    """
    SCRIPTS = {
        "single keys": """
            A GET kk22619
            A GET kk33658
            A SET kk33658 v
            B GET kk33658
            B ASKING
            B GET kk33658
            B GET kk33658
        """,
        "several keys": """
            A MGET kk22619 kk33658
            A MGET kk33658 kk52285
            A MGET kk22619 kk22619
            A EXISTS kk33658 kk33658
            B ASKING
            B MGET kk22619 kk33658
            B ASKING
            B MGET kk33658 kk33658
            B MGET kk33658 kk33658
        """,
        "ASKING applies to one command": """
            B ASKING
            B PING
            B GET kk33658
            B ASKING
            B NOSUCH
            B GET kk33658
            B ASKING
            B GET
            B GET kk33658
            B ASKING
            B GET kk52285 
            B GET kk52285
            B ASKING
            B MGET kk22619 kk52285
            B GET kk52285
            B ASKING
            B GET foo
            B GET kk52285
            B ASKING
            B GET a
            B GET kk52285
        """,
        "ASKING before MULTI applies to the transaction": """
            B ASKING
            B MULTI
            B SET kk33658 v
            B GET kk33658
            B DEL kk33658
            B EXEC
            B GET kk33658
        """,
        "ASKING inside MULTI is queued": """
            B MULTI
            B ASKING
            B GET kk33658
            B EXEC
        """,
        "a transaction whose keys are here": """
            A MULTI
            A GET kk22619
            A APPEND kk22619 x
            A EXEC
            A GET kk22619
        """,
        "a transaction without keys": """
            A MULTI
            A PING
            A EXEC
        """,
        "RESTORE-ASKING needs no ASKING": r"""
            B RESTORE-ASKING kk33658 0 x
            B RESTORE kk33658 0 x
        """,
        "closing": """
            A CLUSTER SETSLOT 3000 NODE B
            A CLUSTER COUNTKEYSINSLOT 3000
            A CLUSTER SETSLOT 3000 STABLE
            A GET kk33658
            B CLUSTER SETSLOT 3000 STABLE
            B ASKING
            B GET kk33658
        """,
        "counting": """
            A CLUSTER GETKEYSINSLOT 3000 10
            A CLUSTER COUNTKEYSINSLOT 3000
            B CLUSTER GETKEYSINSLOT 3000 10
        """,
        "watching": """
            A WATCH kk33658
            A WATCH kk22619
            B WATCH kk33658
            B ASKING
            B WATCH kk33658
        """,
    }

    @pytest.mark.parametrize("name", SCRIPTS)
    @pytest.mark.parametrize("kind", PEERS)
    def test_open_slots_redirect_with_ask_as_in_redis_and_valkey(self, request, pair, kind, name):
        peer = request.getfixturevalue(f"{kind}_pair")

        ours, theirs = (one.play(self.OPEN + self.SCRIPTS[name]) for one in (pair, peer))
        for one in (pair, peer):
            one.play(self.CLOSE)
            one.close_slots()

        assert ours == theirs

    @pytest.mark.apus_only
    def test_open_slots_redirect_a_transaction_as_a_whole_as_in_valkey(self, pair, valkey_pair):
        """Redis differs: it already redirects a command when it is queued, even if the transaction would create the
        key.
        """
        script = """
            A MULTI
            A GET kk33658
            A EXEC
            A GET kk22619
            A MULTI
            A GET kk22619
            A GET kk33658
            A EXEC
            A DISCARD
            A MULTI
            A SET kk52285 v
            A GET kk22619
            A EXEC
            B ASKING
            B MULTI
            B GET kk22619
            B GET kk33658
            B EXEC
        """
        ours, theirs = (one.play(self.OPEN + script) for one in (pair, valkey_pair))
        for one in (pair, valkey_pair):
            one.play(self.CLOSE)

        assert ours == theirs

    def test_a_slot_can_be_moved_key_by_key(self, pair):
        """Follows the steps of an administrator, and checks the epochs, states and replies."""
        first, second = pair
        keys = [f"{{kk22619}}:{number}" for number in range(20)] + ["kk22619"]
        for key in keys:
            first.call("SET", key, key)

        assert second.call("CLUSTER", "SETSLOT", 3000, "IMPORTING", first.id) == "OK"
        assert first.call("CLUSTER", "SETSLOT", 3000, "MIGRATING", second.id) == "OK"
        assert f"[3000-<-{first.id}]" in second.nodes()[second.id]
        assert f"[3000->-{second.id}]" in first.nodes()[first.id]
        refusal = Error("ERR Can't assign hashslot 3000 to a different node while I still hold keys for this hash slot.")
        assert first.call("CLUSTER", "SETSLOT", 3000, "NODE", second.id) == refusal
        while batch := first.call("CLUSTER", "GETKEYSINSLOT", 3000, 7):
            assert first.call("MIGRATE", "127.0.0.1", second.port, "", 0, 5000, "KEYS", *batch) == "OK"
        assert first.call("GET", "kk22619") == Error(f"ASK 3000 127.0.0.1:{second.port}")
        for node in (second, first):
            assert node.call("CLUSTER", "SETSLOT", 3000, "NODE", second.id) == "OK"

        # The new owner must have the highest epoch. It may have had the highest epoch before the move.
        assert int(second.info()["cluster_my_epoch"]) == int(second.info()["cluster_current_epoch"])
        assert int(second.info()["cluster_my_epoch"]) > int(first.info()["cluster_my_epoch"])
        assert not any(word.startswith("[") for node in pair for word in node.nodes()[node.id])
        assert [second.call("GET", key) for key in keys] == [key.encode() for key in keys]
        assert first.call("GET", "kk22619") == Error(f"MOVED 3000 127.0.0.1:{second.port}")
        wait_for_cluster(list(pair))

        assert second.call("DEL", *keys) == len(keys)
        pair.give_back(3000)

    @pytest.mark.apus_only
    def test_the_old_owner_closes_the_slot_when_it_learns_the_new_owner(self, pair):
        """As in Valkey, the old owner needs no SETSLOT NODE: it learns the new owner from the cluster bus."""
        first, second = pair
        pair.play(self.OPEN)
        assert first.call("MIGRATE", "127.0.0.1", second.port, "kk22619", 0, 5000) == "OK"

        assert second.call("CLUSTER", "SETSLOT", 3000, "NODE", second.id) == "OK"

        wait_for(
            lambda: not any(word.startswith("[") for word in first.nodes()[first.id]), what="the former owner closes the slot"
        )
        wait_for_cluster(list(pair))
        assert second.call("DEL", "kk22619") == 1
        pair.give_back(3000)

    def test_migrate_is_not_redirected_in_an_open_slot(self, pair):
        first, second = pair
        pair.play(self.OPEN)

        assert second.call("MIGRATE", "127.0.0.1", first.port, "kk22619", 0, 1000) == "NOKEY"
        assert first.call("MIGRATE", "127.0.0.1", second.port, "kk33658", 0, 1000) == "NOKEY"
        assert second.call("MIGRATE", "127.0.0.1", first.port, "foo", 0, 1000) == "NOKEY"
        assert first.call("MIGRATE", "127.0.0.1", second.port, "foo", 0, 1000) == Error(f"MOVED 12182 127.0.0.1:{second.port}")
        assert first.call("MIGRATE", "127.0.0.1", second.port, "", 0, 1000, "KEYS", "foo", "bar").startswith("CROSSSLOT")

        pair.play(self.CLOSE)

    def test_keys_of_lost_slots_are_removed_from_all_partitions(self, pair):
        """The other node claims slots with a greater epoch, without importing their keys."""
        first, second = pair
        keys = [f"key:{number}" for number in range(200)]
        slots = {key: first.call("CLUSTER", "KEYSLOT", key) for key in keys}
        mine = [key for key in keys if slots[key] < SLOTS // 2]
        lost = {slots[key] for key in mine[: len(mine) // 2]}
        for key in mine:
            assert first.call("SET", key, "v") == "OK"
        with first.wire() as watcher:
            watcher.call("WATCH", next(key for key in mine if slots[key] not in lost))

            for slot in lost:
                second.call("CLUSTER", "SETSLOT", slot, "IMPORTING", first.id)
                assert second.call("CLUSTER", "SETSLOT", slot, "NODE", second.id) == "OK"
            wait_for_cluster(list(pair))
            left = [key for key in mine if slots[key] not in lost]
            wait_for(lambda: first.call("DBSIZE") == len(left), what="the keys of lost slots are gone")

            assert [first.call("GET", key) for key in left] == [b"v"] * len(left)
            assert [first.call("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in lost] == [0] * len(lost)
            watcher.call("MULTI")
            watcher.call("PING")
            assert watcher.call("EXEC") == ["PONG"]

        pair.give_back(*lost)
        first.call("FLUSHALL")

    @pytest.mark.apus_only
    def test_no_packet_is_handled_between_the_changes_of_a_transaction(self, start, workers):
        """`redis-cli --cluster fix` takes a slot with DELSLOTS, ADDSLOTS and BUMPEPOCH in one MULTI. A claim of the
        owner between them would win the slot back.
        """
        first, second = Pair(start, "apus", "--cluster-node-timeout", 4000, workers=workers)
        change, look = ("CLUSTER", "SETSLOT", 3000, "STABLE"), ("CLUSTER", "INFO")
        counts, subscriber = [], second.wire()
        subscriber.call("SUBSCRIBE", "c")
        with subscriber, first.wire() as sender, second.wire() as wire, Repeater(lambda _: sender.call("PUBLISH", "c", 1)):
            while len({count for count, _ in counts}) < 20:
                began = time.monotonic()
                replies = wire.pipeline([("MULTI",), change, look, *[change] * 10, look, ("EXEC",)])[-1]
                if time.monotonic() - began < 0.5:  # The node waits no longer than that.
                    counts.append([re.search(rb"messages_received:(\d+)", replies[at])[1] for at in (1, -1)])

        assert all(earlier == later for earlier, later in counts), counts

    def test_open_slots_remain_open_after_a_restart(self, start, workers):
        pair = Pair(start, "apus", workers=workers)
        first, second = pair
        second.call("CLUSTER", "SETSLOT", 3000, "IMPORTING", first.id)
        first.call("CLUSTER", "SETSLOT", 3000, "MIGRATING", second.id)

        for node in pair:
            node.restart()
        wait_for_cluster(list(pair))

        assert f"[3000-<-{first.id}]" in second.nodes()[second.id]
        assert f"[3000->-{second.id}]" in first.nodes()[first.id]
        assert first.call("GET", "kk33658") == Error(f"ASK 3000 127.0.0.1:{second.port}")


@pytest.mark.apus_only
class TestFlushSlot:
    def test_flushslot_empties_one_slot(self, pair):
        first, _ = pair
        for number in range(10):
            first.call("SET", f"{{kk22619}}:{number}", "v")
            first.call("SET", f"{{kk22619}}:{number}:expiring", "v", "EX", "1000")
        first.call("SET", "bar", "v")
        with first.wire() as one, first.wire() as other:
            one.call("WATCH", "{kk22619}:1")
            other.call("WATCH", "bar")

            assert first.call("CLUSTER", "FLUSHSLOT", 3000, "ASYNC") == "OK"

            for wire, expected in ((one, Null("null array")), (other, ["PONG"])):
                wire.call("MULTI")
                wire.call("PING")
                assert wire.call("EXEC") == expected
        assert first.call("CLUSTER", "COUNTKEYSINSLOT", 3000) == 0
        assert first.call("DBSIZE") == 1
        first.call("DEL", "bar")

    def test_flushslot_works_in_a_transaction(self, pair):
        first, _ = pair
        with first.wire() as wire:
            wire.call("MULTI")
            for words in (("SET", "bar", "v"), ("CLUSTER", "FLUSHSLOT", "5061"), ("EXISTS", "bar")):
                assert wire.call(*words) == "QUEUED"
            assert wire.call("EXEC") == ["OK", "OK", 0]
