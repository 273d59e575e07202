"""A participant publishes the messages and key events of a commit once, when its replica and its disk have it.

One Redis announces each write once, in the order of the writes.
"""

import contextlib
import resource

import pytest

from gateways import Cluster, SharedCluster, is_error, role, start_member
from open_transactions import COMMITTED, KEYS, NEW, SCRIPT, OpenTransaction, states, wait_for_replica
from wire import Closed, command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
FORMS = ["MULTI", "script"]
ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")
NEWS = ("SPUBLISH", "{c}news", "committed")
ANNOUNCING = SCRIPT.replace("return lengths", f"redis.call{NEWS} return lengths")


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    for lent in shared.lend(request):
        lent.configure("replica-write-quorum", 1, "replica-write-quorum-timeout", 60_000)
        yield lent


def decide(cluster, form):
    """Returns a transaction whose participant has yet to commit, and a subscriber of that shard's messages."""
    cluster.configure("notify-keyspace-events", "Kl$")
    subscriber = cluster.connect(cluster.primaries[2])
    for words in ("PSUBSCRIBE", "__keyspace@0__:{c}*"), ("SSUBSCRIBE", "{c}news"), ("SUBSCRIBE", "plain"):
        subscriber.call(*words)

    def skip_messages():
        while not subscriber.is_quiet():
            subscriber.read()

    transaction = OpenTransaction(cluster, form, last=NEWS, source=ANNOUNCING)
    return transaction.stop_after_decision(before=skip_messages), subscriber


def commit(transaction):
    """Lets the participant commit. A disk that fails meanwhile closes the connections whose replies wait for it."""
    with contextlib.suppress(Closed):
        transaction.go_on()

    def has_committed():
        with contextlib.suppress(Closed):
            return not states(transaction.participant)

    wait_for(has_committed)


def assert_hears(subscriber, *texts):
    assert [subscriber.read()[-1].decode() for _ in texts] == list(texts)
    assert subscriber.is_quiet(0.5), subscriber.read()


@pytest.mark.parametrize("form", FORMS)
def test_messages_wait_for_the_quorum_and_later_ones_wait_behind_them(cluster, form):
    transaction, subscriber = decide(cluster, form)
    participant, replica = transaction.participant, cluster.replica(1)
    replica.pause()
    commit(transaction)

    # Each connection may belong to another worker.
    for words in ("SET", "{c}other", 1), ("SPUBLISH", "{c}news", "later"), ("PUBLISH", "plain", "last"):
        writer = cluster.connections.enter_context(participant.wire())
        writer.send(command("CLIENT", "SETNAME", words[0]) + command(*words))
        wait_for(lambda name=words[0]: f" name={name} ".encode() in participant.call("CLIENT", "LIST"))
        assert subscriber.is_quiet(), subscriber.read()
    replica.resume()

    assert_hears(subscriber, "rpush", "committed", "set", "later", "last")
    assert transaction.reply()[:3] == [2, 2, 2]


def test_publish_passes_a_commit_that_is_overdue(cluster):
    transaction, subscriber = decide(cluster, "MULTI")
    participant, replica = transaction.participant, cluster.replica(1)
    participant.call("CONFIG", "SET", "replica-write-quorum-timeout", 500)
    replica.pause()
    commit(transaction)

    assert participant.call("PUBLISH", "plain", "passes") == 1

    assert_hears(subscriber, "passes")
    replica.resume()
    assert_hears(subscriber, "rpush", "committed")


@pytest.mark.parametrize("form", FORMS)
def test_only_the_successor_publishes_a_commit_that_a_failover_takes_back(cluster, form):
    transaction, subscriber = decide(cluster, form)
    participant, replica = transaction.participant, cluster.replica(1)
    wait_for_replica(cluster, 1)
    replica.pause()
    assert participant.call("CLIENT", "KILL", "TYPE", "replica") == 1
    commit(transaction)

    participant.pause()
    replica.resume()
    cluster.fail_over(1, "TAKEOVER")
    participant.resume()
    wait_for(lambda: role(participant)["role"] == "slave", 30, what="the former primary follows its successor")

    assert transaction.lists() == [NEW] * 3
    assert_hears(subscriber, "rpush", "committed")


@pytest.mark.parametrize("way", ["command", "shutdown"])
def test_a_planned_failover_waits_for_the_messages_of_a_commit(start, workers, way):
    options = (*ALWAYS, "--shutdown-on-sigterm", "failover")
    cluster = Cluster([start_member(start, *options, workers=workers) for _ in range(6)])
    with cluster.connections:
        transaction, subscriber = decide(cluster, "MULTI")
        participant, successor = transaction.participant, cluster.replica(1)
        wait_for(lambda: states(successor), what="the successor has the intent")
        participant.call("DEBUG", "AOF-FLUSH-SLEEP", 2_000_000)
        # The replies of the participant wait for its disk from now on.
        cluster.connect(participant).send(command("CLIENT", "UNPAUSE"))
        wait_for(lambda: not states(successor), what="the successor has the commit")

        if way == "command":
            assert successor.call("CLUSTER", "FAILOVER") == "OK"
        else:
            participant.process.terminate()

        cluster.wait_for_promotion(1)
        assert_hears(subscriber, "rpush", "committed")


@pytest.mark.parametrize("entry_shard", [1, 2], ids=["publisher", "other"])
def test_the_publish_of_a_script_begins_on_its_entry_node_although_a_slow_commit_is_recovered(
    start, workers, entry_shard
):
    cluster = Cluster([start_member(start, *ALWAYS, workers=workers) for _ in range(3)])
    source = """local old = redis.call('GET', KEYS[1]) local count = redis.call('INCR', KEYS[2])
        redis.call('PUBLISH', 'plain', count) return redis.call('INCR', KEYS[1])"""
    with cluster.connections:
        slow, entry = cluster.primaries[0], cluster.primaries[entry_shard]
        subscribers = [cluster.connections.enter_context(node.wire()) for node in cluster.nodes]
        assert [each.call("SUBSCRIBE", "plain")[2] for each in subscribers] == [1] * 3
        wire = cluster.connect(entry)
        assert wire.call("EVAL", source, 2, "{b}", "{c}") == 1
        slow.call("DEBUG", "AOF-FLUSH-SLEEP", 1_500_000)

        assert wire.call("EVAL", source, 2, "{b}", "{c}") == 2
        assert isinstance(wire.call("PUBLISH", "plain", "next"), int)

        assert [[each.read()[-1] for _ in range(3)] for each in subscribers] == [[b"1", b"2", b"next"]] * 3
        senders = [node for node in cluster.nodes if b"publish_sent" in node.call("CLUSTER", "INFO")]
        assert senders == [entry]


class TestFullDisk:
    @pytest.fixture
    def cluster(self, start, workers):
        cluster = Cluster([start_member(start, *ALWAYS, workers=workers) for _ in range(3)])
        with cluster.connections:
            yield cluster

    @staticmethod
    def commit_on_full_disk(cluster):
        assert cluster.primaries[1].call("SET", "{c}fill", "x" * 200_000) == "OK"
        transaction, subscriber = decide(cluster, "script")
        resource.prlimit(transaction.participant.process.pid, resource.RLIMIT_FSIZE, (100_000, resource.RLIM_INFINITY))
        commit(transaction)
        assert subscriber.is_quiet(0.5), subscriber.read()
        return transaction, subscriber

    def test_messages_leave_when_it_has_room_again(self, cluster):
        transaction, subscriber = self.commit_on_full_disk(cluster)

        resource.prlimit(transaction.participant.process.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)

        assert_hears(subscriber, "rpush", "committed")
        reply = transaction.reply()
        assert reply == [2, 2, 2] or is_error(reply, COMMITTED), reply

    def test_messages_leave_once_after_a_kill(self, cluster):
        transaction, subscriber = self.commit_on_full_disk(cluster)

        transaction.participant.kill()
        transaction.participant.start()

        wait_for_value(NEW, lambda: transaction.participant.call("LRANGE", KEYS[1], 0, -1), 30)
        assert_hears(subscriber, "rpush", "committed")
