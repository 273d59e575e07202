"""The checks of messages, of clients that have left, and of refused transactions."""

import random
from collections import Counter
from types import SimpleNamespace

import pytest

from histories.gateway_history import Exchange
from histories.history import Kind
from histories.leaving_clients import JOBS, check_queue, require_free_places
from histories.message_history import Delivery, MessageHistory, Sending, Subscription
from histories.transaction_history import TransactionHistory
from histories.transaction_workload import with_scripts
from servers import Unsettled
from wire import Error


@pytest.mark.parametrize(
    ("subscriptions", "expected"),
    [
        (["a-1 a-2 a-10"], []),
        (["a-1 a-10"], []),
        (["a-2 b-1"], []),
        (["a-1 a-2", "a-1 a-2"], []),
        (["a-10 a-3"], []),
        (["a-3 a-2"], [Kind.OVERTAKEN]),
        (["a-10 a-1 a-2"], [Kind.OVERTAKEN] * 2),
        (["a-1 a-2 a-1"], [Kind.REPEATED]),
        (["a-3 a-3"], [Kind.REPEATED]),
    ],
)
def test_messages_arrive_at_most_once_and_acknowledged_ones_in_order(subscriptions, expected):
    history = MessageHistory()
    history.acknowledged = dict.fromkeys(["a-1", "a-2", "a-10", "b-1"], Sending(0, 0))
    for messages in subscriptions:
        history.subscriptions.append(Subscription("a1", messages=[Delivery(each, 0) for each in messages.split()]))
    assert [anomaly.kind for anomaly in history.anomalies()] == expected


@pytest.mark.parametrize(
    ("messages", "events", "in_failure", "as_planned"),
    [
        ("a-1", "set expire expired", [], []),
        ("", "set", [], [Kind.MISSED]),
        ("a-1", "expired", [], [Kind.MISSED]),
        ("a-1", "set del", [], [Kind.REPEATED]),
        ("a-1", "set expired expired", [], [Kind.REPEATED]),
        ("a-1", "set set", [Kind.REPEATED], [Kind.REPEATED]),
    ],
)
def test_without_a_failure_each_message_and_event_arrives_once(messages, events, in_failure, as_planned):
    history = MessageHistory()
    history.acknowledged = {"a-0": Sending(0, 2), "a-1": Sending(2, 3, True), "a-2": Sending(9, 9.8)}
    heard = [Delivery(each, 3) for each in messages.split()]
    history.subscriptions.append(Subscription("a1", 1, 10, heard, Counter(("a-1", each) for each in events.split())))

    assert [[each.kind for each in history.anomalies(flag)] for flag in (False, True)] == [in_failure, as_planned]


@pytest.mark.parametrize(("values", "count"), [(JOBS, 0), (JOBS[1:], 1), ([*JOBS[1:], b"late"], 1)])
def test_any_change_of_the_queue_is_an_anomaly(values, count):
    assert [anomaly.kind for anomaly in check_queue("queue", values)] == [Kind.ABANDONED] * count


def test_only_clients_that_have_left_must_free_their_places():
    require_free_places([SimpleNamespace(call=lambda *_: b"id=1 name= age=0\n")])
    with pytest.raises(Unsettled):
        require_free_places([SimpleNamespace(call=lambda *_: b"id=1 name=leaving age=0\n")])


@pytest.mark.parametrize("error", ["OOM command not allowed", "MISCONF Errors writing", "NOREPLICAS", "EXECABORT"])
def test_a_refused_transaction_must_change_nothing(error):
    history = TransactionHistory("0", {"{a}": 1, "{b}": 2}, [], ["{a}", "{b}"])
    history.record_increment(Exchange(["EXEC"], Error(error), "a1", 0, 1))
    assert not history.anomalies({key: [] for key in history.counters})
    assert history.anomalies({key: [b"1"] for key in history.counters})


def test_a_multi_with_scripts_keeps_one_plain_write():
    commands = [("GET", "a"), ("INCR", "b"), ("INCR", "c")]
    names = [{words[0] for words in with_scripts(commands, random.Random(seed))} for seed in range(50)]
    assert all("INCR" in each for each in names) and any("EVAL" in each for each in names)
