"""Shows that the checkers accept what one server may do with transactions, and find each kind of anomaly."""

import random

import pytest

from histories.gateway_history import COMMITTED, UNKNOWN_OUTCOME, Exchange
from histories.history import Kind, Outcome
from histories.serial_order import Operation, Transaction, anomalies
from histories.transaction_history import TransactionHistory
from wire import Error, Null

NIL = Null("null bulk")


def transaction(text, outcome=Outcome.ACKNOWLEDGED, start=0, end=9, may_be_stale=False):
    """`x+a` appends a to x, and `x=ab` reads a and b from x."""
    operations = [
        Operation(word[0], word[2:].encode()) if word[1] == "+" else Operation(word[0], None, values(word[2:]))
        for word in text.split()
    ]
    return Transaction(operations, outcome, "a1", start, end, may_be_stale)


def values(text):
    return [letter.encode() for letter in text]


def kinds(transactions, x, y):
    transactions = [transaction(each) if isinstance(each, str) else each for each in transactions]
    return {anomaly.kind for anomaly in anomalies(transactions, {"x": values(x), "y": values(y)})}


EARLY = transaction("x+a y+b", end=1)

JOURNALS = {
    "a serial order": (["x+a y+b", "x=a y+c", "x=a y=bc", "x= y="], "a", "bc", None),
    "a read of its own append": (["x= x+a x=a"], "a", "", None),
    "an unknown transaction is absent": ([transaction("x+a y+b", Outcome.UNKNOWN)], "", "", None),
    "an unknown transaction comes late": (
        [transaction("x+a y+b", Outcome.UNKNOWN, end=1), transaction("x= y+c", start=2)],
        "a",
        "cb",
        None,
    ),
    "a read that may be stale": ([EARLY, transaction("x=", start=2, may_be_stale=True)], "a", "b", None),
    "a write cycle": (["x+a y+b", "x+c y+d"], "ac", "db", Kind.CYCLE),
    "circular reads": (["x+a y=b", "y+b x=a"], "a", "b", Kind.CYCLE),
    "a read of one part": (["x+a y+b", "x=a y="], "a", "b", Kind.CYCLE),
    "an intermediate read": (["x+a x+b", "x=a"], "ab", "", Kind.CYCLE),
    "write skew": (["x= y+a", "y= x+b"], "b", "a", Kind.CYCLE),
    "a lost update": (["x= x+a", "x= x+b"], "ab", "", Kind.CYCLE),
    "a long fork": (["x+a", "y+b", "x=a y=", "x= y=b"], "a", "b", Kind.CYCLE),
    "a read that changes": (["x+a", "x= x=a"], "a", "", Kind.CYCLE),
    "a stale read": ([EARLY, transaction("x=a", end=2), transaction("y=", start=3)], "a", "b", Kind.CYCLE),
    "one part after the other": (
        ["x+a y+b", transaction("x=a", end=1), transaction("y=", start=2)],
        "a",
        "b",
        Kind.CYCLE,
    ),
    "a write into the past": ([EARLY, transaction("x+c", start=2)], "ca", "b", Kind.CYCLE),
    "an aborted read": ([transaction("x+a", Outcome.REFUSED), "x=a"], "", "", Kind.VANISHED),
    "half of an unknown transaction": ([transaction("x+a y+b", Outcome.UNKNOWN)], "a", "", Kind.PARTIAL),
    "half of an acknowledged transaction": (["x+a y+b"], "", "b", Kind.PARTIAL),
    "a lost transaction": (["x+a y+b"], "", "", Kind.LOST),
    "a repeated part": (["x+a y+b"], "a", "bb", Kind.DOUBLED),
    "a refused transaction has run": ([transaction("x+a y+b", Outcome.REFUSED)], "a", "b", Kind.UNEXPECTED),
    "a value from nowhere": ([], "a", "", Kind.UNEXPECTED),
    "a wrong length": (
        [Transaction([Operation("x", b"a", 2)], Outcome.ACKNOWLEDGED, "", 0, 1)],
        "a",
        "",
        Kind.MISPLACED,
    ),
}


@pytest.mark.parametrize("name", JOURNALS)
def test_journals(name):
    transactions, x, y, kind = JOURNALS[name]

    assert kinds(transactions, x, y) == {kind} - {None}


def test_a_long_serial_history_with_overlapping_requests_has_no_anomaly():
    chance, lists, transactions = random.Random(1), {key: [] for key in range(50)}, []
    for moment in range(3000):
        operations = []
        for index, key in enumerate(chance.choices(list(lists), k=3)):
            value = chance.choice([None, b"%d.%d" % (moment, index)])
            lists[key] += [value] if value else []
            operations.append(Operation(key, value, len(lists[key]) if value else list(lists[key])))
        start, end = moment - chance.uniform(0, 5), moment + chance.uniform(0, 5)
        transactions.append(Transaction(operations, Outcome.ACKNOWLEDGED, "a1", start, end))

    assert anomalies(chance.sample(transactions, len(transactions)), lists) == []


def bank():
    return TransactionHistory("0", {"{1}": "a", "{2}": "b"}, ["{1}", "{2}"], ["{1}", "{2}"])


def answered(reply):
    return Exchange(["EXEC"], reply, "a1", 0, 1)


def bank_kinds(history, accounts=(0, 0), counters=(0, 0)):
    final = {key: [b"%d" % value] for key, value in zip(history.keys, (*accounts, *counters), strict=True)}
    return {anomaly.kind for anomaly in history.anomalies(final)}


@pytest.mark.parametrize(
    "reply, expected",
    [
        ([b"-5", b"5"], set()),
        ([NIL, NIL], set()),
        (None, set()),
        ([b"-5", NIL], {Kind.UNBALANCED}),
        ([b"0"], {Kind.MISMATCHED}),
        (Null("null array"), {Kind.MISMATCHED}),
        (Error("CROSSSLOT Keys"), {Kind.MISMATCHED}),
        (Error("TRYAGAIN Multiple keys"), {Kind.REDIRECTED}),
    ],
)
def test_a_read_of_the_accounts(reply, expected):
    history = bank()

    history.record_audit(answered(reply))

    assert bank_kinds(history) == expected


def test_the_final_sum_of_the_accounts_is_zero():
    assert (bank_kinds(bank(), accounts=(-5, 5)), bank_kinds(bank(), accounts=(0, 5))) == (set(), {Kind.UNBALANCED})


@pytest.mark.parametrize(
    "reply, counters, expected",
    [
        ([1, 1], (1, 1), set()),
        (Error(UNKNOWN_OUTCOME), (0, 0), set()),
        (Error(UNKNOWN_OUTCOME), (1, 1), set()),
        (Error(UNKNOWN_OUTCOME), (1, 0), {Kind.PARTIAL}),
        (Error(COMMITTED), (0, 0), {Kind.LOST}),
        (Error("NOREPLICAS"), (1, 1), {Kind.DOUBLED}),
        ([1, 2], (1, 1), {Kind.PARTIAL}),
    ],
)
def test_an_increment_of_the_counters(reply, counters, expected):
    history = bank()

    history.record_increment(answered(reply))

    assert bank_kinds(history, counters=counters) == expected


@pytest.mark.parametrize("seen, expected", [((0, 1), set()), ((1, 1), set()), ((1, 0), {Kind.BEHIND})])
def test_a_reader_that_has_seen_one_part_sees_the_other(seen, expected):
    history = bank()
    history.record_increment(answered([1, 1]))

    for key, value in zip(history.counters, seen, strict=True):
        history.record_counter(key, value, "a1", 0)

    assert bank_kinds(history, counters=(1, 1)) == expected
