"""A participant may answer `commit` before its replica has the changes. A failover then loses nothing."""

import pytest

from gateways import SharedCluster
from open_transactions import KEYS, NEW, OpenTransaction, states
from wire import wait_for

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    for lent in shared.lend(request):
        lent.configure("replica-write-quorum", 1, "replica-write-quorum-timeout", 60_000)
        yield lent


@pytest.mark.parametrize("form", ["MULTI", "script"])
def test_the_successor_of_a_participant_makes_the_acknowledged_changes_again(cluster, form):
    transaction = OpenTransaction(cluster, form).stop_after_decision()
    replica = cluster.replica(1)
    assert replica.call("CLIENT", "PAUSE", 60_000, "WRITE") == "OK"

    transaction.go_on()
    reply = transaction.reply()
    states_before_failover = states(transaction.home), states(replica)
    transaction.participant.kill()
    replica.call("CLIENT", "KILL", "TYPE", "master")
    assert replica.call("CLIENT", "UNPAUSE") == "OK"
    cluster.fail_over(1, "TAKEOVER")
    assert replica.call("CONFIG", "SET", "replica-write-quorum", 0) == "OK"

    assert reply == [2] * len(KEYS)
    assert states_before_failover == (["decided"], ["reserved"])
    assert transaction.lists() == [NEW] * len(KEYS)


def test_a_commit_with_a_random_choice_waits_for_the_replica(cluster):
    assert cluster.primaries[1].gateway.call("SADD", "{c}set", *range(100)) == 100
    transaction = OpenTransaction(cluster, "MULTI", last=("SPOP", "{c}set")).stop_after_decision()
    replica = cluster.replica(1)
    assert replica.call("CLIENT", "PAUSE", 60_000, "WRITE") == "OK"

    transaction.go_on()
    wait_for(lambda: not states(transaction.participant))
    is_waiting = transaction.is_waiting()
    assert replica.call("CLIENT", "UNPAUSE") == "OK"

    assert is_waiting
    *lengths, member = transaction.reply()
    assert lengths == [2] * len(KEYS) and cluster.primaries[1].gateway.call("SISMEMBER", "{c}set", member) == 0
