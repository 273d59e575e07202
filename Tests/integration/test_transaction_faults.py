"""A transaction across shards stays whole if a node dies, a slot moves or a key is removed between its steps."""

import time

import pytest

from gateways import Repeater, SharedCluster, is_error, slot_of
from open_transactions import (
    COMMITTED,
    KEYS,
    NEW,
    OLD,
    Bank,
    OpenTransaction,
    replace_primary,
    states,
    wait_for_replica,
)
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
#: A participant asks, and a home sends finish, after a second.
RECOVERY_SECONDS = 1.5


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def key_count(node):
    """Unlike DBSIZE, it does not wait for reserved keys."""
    return node.client().info("keyspace").get("db0", {}).get("keys", 0)


class TestLostNodes:
    @pytest.mark.parametrize("step, form", [("reserved", "MULTI"), ("decided", "script")])
    def test_the_entry_node_dies(self, cluster, step, form):
        transaction = OpenTransaction(cluster, form).stop(step)

        transaction.entry.kill()

        transaction.assert_whole_or_absent()

    def test_the_home_dies_before_its_decision(self, cluster):
        transaction = OpenTransaction(cluster, "script").stop_before_decision()

        replace_primary(cluster, 0)

        transaction.assert_whole_or_absent()

    @pytest.mark.parametrize("step, form", [("reserved", "script"), ("decided", "MULTI")])
    def test_a_participant_dies(self, cluster, step, form):
        transaction = OpenTransaction(cluster, form).stop(step)
        wait_for_replica(cluster, 1)

        replace_primary(cluster, 1)

        transaction.assert_whole_or_absent()

    def test_replicas_that_synchronize_after_the_decision_complete_it_alone(self, cluster):
        transaction = OpenTransaction(cluster, "script").stop_after_decision()
        for shard in (0, 1):
            cluster.replica(shard).kill()
            cluster.replica(shard).start()
        for shard in (0, 1):
            wait_for_replica(cluster, shard)

        transaction.entry.kill()
        transaction.home.kill()
        replace_primary(cluster, 1)
        replace_primary(cluster, 0)

        transaction.assert_whole_or_absent()

    def test_the_home_has_a_planned_failover_after_its_decision(self, cluster):
        transaction = OpenTransaction(cluster, "script").stop_after_decision()

        cluster.fail_over(0)

        transaction.assert_success()

    def test_a_participant_hides_its_old_value_while_the_home_is_silent(self, cluster):
        transaction = OpenTransaction(cluster, "script").stop_after_decision()
        wait_for_replica(cluster, 1)
        transaction.entry.kill()
        transaction.home.pause()
        replace_primary(cluster, 1)
        wait_for_value(0, lambda: cluster.primaries[1].call("EXISTS", "{c}other"))

        with cluster.primaries[1].wire() as reader:
            reader.send(command("LRANGE", KEYS[1], 0, -1))

            assert reader.is_quiet(RECOVERY_SECONDS), reader.read()
            transaction.assert_whole_or_absent()
            assert reader.read() == NEW


class TestMoves:
    @pytest.mark.parametrize("step, tag", [("reserved", "{c}"), ("decided", "{06S}")])
    def test_a_slot_moves_only_after_its_transaction(self, cluster, step, tag):
        """A decision belongs to the first slot of its home. The tag {06S} has the slot 0."""
        transaction = OpenTransaction(cluster, "MULTI").stop(step)

        cluster.begin_atomic_move(tag, 2)
        time.sleep(0.5)

        assert is_error(cluster.primaries[2].call("EXISTS", f"{tag}other"), "MOVED")
        transaction.assert_success()
        cluster.wait_for_move(tag, 2)
        assert transaction.lists() == [NEW] * 3

    def test_migrate_does_not_take_a_reserved_key_away(self, cluster):
        transaction = OpenTransaction(cluster, "MULTI")
        transaction.stop_before_decision(before=lambda: cluster.open_slot("{c}", 2))

        with transaction.participant.wire() as mover:
            mover.send(command("MIGRATE", *cluster.primaries[2].address, KEYS[1], 0, 10_000))

            assert mover.is_quiet()
            transaction.assert_success()
            assert mover.read() == "OK"
        cluster.close_slot("{c}", 2)
        assert transaction.lists() == [NEW] * 3

    def test_the_shards_complete_a_transaction_on_a_key_that_has_left_its_slot(self, cluster):
        transaction = OpenTransaction(cluster, "script", KEYS[:2])
        # While its slot is open, a new key is stored at the target.
        cluster.open_slot("{c}", 2)
        transaction.participant = cluster.primaries[2]
        transaction.stop_after_decision()

        transaction.entry.kill()
        time.sleep(RECOVERY_SECONDS)

        transaction.assert_whole_or_absent()
        transaction.entry.start()
        cluster.close_slot("{c}", 2)

    def test_transfers_give_no_error_while_slots_move_and_primaries_change(self, cluster):
        bank = Bank(cluster)
        clients = [Repeater(bank.client(node)) for node in (cluster.primaries[0], cluster.replica(1))]

        with clients[0], clients[1]:
            cluster.move_atomically("{b}", 1)
            cluster.fail_over(2)
            cluster.wait_for_rest()
            cluster.open_slot("{c}", 0)
            cluster.migrate("{c}", 0, ["{c}account:0"])
            # Each pair of accounts has its turn while the slot is half moved.
            for _ in range(10):
                clients[0].wait_for_steps()
            assert cluster.primaries[1].call("CLUSTER", "COUNTKEYSINSLOT", slot_of("{c}")) == 1
            cluster.close_slot("{c}", 0)


class TestRemovedKeys:
    def test_a_reserved_key_does_not_expire(self, cluster):
        transaction = OpenTransaction(cluster, "MULTI", last=("PERSIST", KEYS[1]))
        transaction.stop_after_decision(before=lambda: transaction.participant.call("PEXPIRE", KEYS[1], 2500))
        # A paused node lets no key expire, so its replica takes over.
        wait_for_replica(cluster, 1)
        transaction.entry.kill()
        transaction.home.pause()
        replace_primary(cluster, 1)

        wait_for_value("OK", lambda: cluster.primaries[1].call("SET", "{c}later", 1, "PX", 2500))
        wait_for_value(1, lambda: key_count(cluster.primaries[1]))

        transaction.assert_whole_or_absent()

    def test_a_reserved_key_is_not_evicted(self, cluster):
        transaction = OpenTransaction(cluster, "MULTI").stop_before_decision()
        node = transaction.participant
        assert node.call("MSET", *(f"{{c}}{number}" for number in range(100))) == "OK"

        node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
        wait_for(lambda: is_error(node.call("SET", "{c}more", 1), "OOM") and key_count(node) <= 1)
        node.call("CONFIG", "SET", "maxmemory", 0)

        transaction.assert_success()

    @pytest.mark.parametrize("form", ["MULTI", "script"])
    def test_a_participant_finishes_although_its_memory_is_full(self, cluster, form):
        transaction = OpenTransaction(cluster, form).stop_after_decision()

        transaction.participant.call("CONFIG", "SET", "maxmemory", 1)

        transaction.assert_success()

    @pytest.mark.parametrize("form", ["MULTI", "script"])
    @pytest.mark.parametrize("shard", [0, 1])
    def test_a_shard_whose_memory_is_full_refuses_the_whole_transaction(self, cluster, shard, form):
        transaction = OpenTransaction(cluster, form)
        transaction.prepare()
        cluster.primaries[shard].call("CONFIG", "SET", "maxmemory", 1)

        transaction.send()

        assert "OOM" in transaction.reply()
        assert transaction.lists() == [OLD] * 3

    def test_flushall_on_the_gateway_removes_the_whole_transaction(self, cluster):
        transaction = OpenTransaction(cluster, "MULTI").stop_after_decision()
        flusher = cluster.connect(cluster.primaries[2])

        flusher.send(command("FLUSHALL"))

        assert flusher.is_quiet()
        transaction.go_on()
        assert (transaction.reply(), flusher.read(), transaction.lists()) == ([2, 2, 2], "OK", [[], [], []])

    @pytest.mark.parametrize("form", ["MULTI", "script"])
    def test_flushall_on_a_participant_runs_before_or_after_the_transaction(self, cluster, form):
        transaction = OpenTransaction(cluster, form).stop_before_decision()

        with transaction.participant.wire() as flusher:
            flusher.send(command("FLUSHALL"))
            flusher.is_quiet()
            assert states(transaction.participant) == ["reserved"]
            transaction.go_on()
            reply = transaction.reply()
            assert flusher.read() == "OK"

        assert (reply, transaction.lists()) in [([2, 2, 2], [NEW, [], NEW]), ([2, 1, 2], [NEW, [b"new"], NEW])]


def test_a_script_gets_no_normal_reply_before_its_messages_are_sent(cluster):
    source = """redis.call('RPUSH', KEYS[1], 'new') redis.call('ECHO', '')
        redis.call('RPUSH', KEYS[2], 'new') redis.call('SPUBLISH', '{c}news', 1) return {}"""
    cluster.configure("gateway-timeout", 4000)
    transaction = OpenTransaction(cluster, "script", KEYS[:2], source=source).stop_after_decision()

    assert is_error(reply := transaction.reply(), COMMITTED), reply

    transaction.go_on()
    assert transaction.lists() == [NEW] * 2
