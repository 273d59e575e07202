"""Shows that the checker accepts what a stand-alone server may answer, and finds each kind of fault of a gateway."""

import pytest

from histories.gateway_history import PARTIAL, Exchange, GatewayHistory
from histories.history import Append, History, Kind, Outcome
from wire import Error, Null

NIL, TIMEOUT = Null("null bulk"), Null("null array")
NOT_RUN = Error("CLUSTERDOWN The command has not run within gateway-timeout: no node serves slot 1")
UNKNOWN = Error("ERR The outcome of the write is unknown. It may or may not have been applied: the link has closed")
MSET = "MSET string:a string:a string:b string:b"
BOTH = {"string:a": "string:a", "string:b": "string:b"}
PUSHES = [("RPUSH queue:1 x", 1), ("RPUSH queue:2 y", 1)]
POP = "BLPOP queue:1 queue:2 1"


def transaction(reply):
    return [("MULTI", "OK"), ("RPUSH list a", "QUEUED"), ("RPUSH list b", "QUEUED"), ("EXEC", reply)]


def kinds(pipeline, final, is_strict=True):
    """Returns the kinds of the anomalies. `final` has each key's values as words."""
    history = GatewayHistory(["queue:1", "queue:2"])
    shared = history.lists["list"] = History("list")
    history.record([Exchange(text.split(), reply, "a1", 0, 1) for text, reply in pipeline], is_strict)
    values = {key: final.get(key, "").encode().split() for key in ("list", *history.keys)}
    return {anomaly.kind for anomaly in history.anomalies(values) + shared.anomalies(values["list"])}


CORRECT = {
    "appends and reads": ([("RPUSH list a", 1), ("LRANGE list 0 -1", [b"a"]), ("RPUSH list b", 2)], {"list": "a b"}),
    "an unknown append comes late": ([("RPUSH list a", UNKNOWN), ("RPUSH list b", 1)], {"list": "b a"}),
    "a refused append": ([("RPUSH list a", NOT_RUN), ("ECHO e", b"e")], {}),
    "a closed connection": ([("RPUSH list a", None), (MSET, None)], {"list": "a", **BOTH}),
    "a transaction": (transaction([1, 2]), {"list": "a b"}),
    "a refused transaction": (transaction(Error("EXECABORT Transaction discarded because of: OOM")), {}),
    "a transaction without replies": ([(text, None) for text, _ in transaction(None)], {"list": "a b"}),
    "an unknown transaction": (transaction(UNKNOWN), {"list": "a b"}),
    "an unknown MSET and a DEL": ([(MSET, UNKNOWN), ("DEL string:a", 1)], {"string:b": "string:b"}),
    "strings": (
        [(MSET, "OK"), ("DEL string:a", 1), ("MGET string:b string:a", [b"string:b", NIL])],
        {"string:b": "string:b"},
    ),
    "an unknown DEL": ([(MSET, "OK"), ("DEL string:a string:b", UNKNOWN)], {"string:b": "string:b"}),
    "one element popped, one left": ([*PUSHES, (POP, [b"queue:1", b"x"]), (POP, TIMEOUT)], {"queue:2": "y"}),
    "an unknown pop for each missing element": ([*PUSHES, (POP, UNKNOWN), ("BLPOP queue:1 1", None)], {}),
}

FAULTY = {
    "MOVED": ([("RPUSH list a", Error("MOVED 1 127.0.0.1:7000"))], {}, Kind.REDIRECTED),
    "ASK": ([(POP, Error("ASK 1 127.0.0.1:7000"))], {}, Kind.REDIRECTED),
    "TRYAGAIN": (transaction(Error("TRYAGAIN Multiple keys request")), {}, Kind.REDIRECTED),
    "swapped echoes": ([("ECHO a", b"b"), ("ECHO b", b"a")], {}, Kind.MISMATCHED),
    "swapped replies": ([("RPUSH list a", [b"a"]), ("LRANGE list 0 -1", 1)], {"list": "a"}, Kind.MISMATCHED),
    "swapped lengths": ([("RPUSH list a", 2), ("RPUSH list b", 1)], {"list": "a b"}, Kind.MISPLACED),
    "swapped values": ([(MSET, "OK"), ("MGET string:a string:b", [b"string:b", b"string:a"])], BOTH, Kind.MISMATCHED),
    "a number for EXEC": (transaction(1), {}, Kind.MISMATCHED),
    "an element of another queue": ([("BLPOP queue:1 1", [b"queue:2", b"y"])], {}, Kind.MISMATCHED),
    "a read that is not repeated": ([("LRANGE list 0 -1", UNKNOWN)], {}, Kind.MISMATCHED),
    "a transaction that is refused for its slots": (transaction(Error("CROSSSLOT Keys")), {}, Kind.MISMATCHED),
    "an MSET that is refused for its slots": ([(MSET, Error("CROSSSLOT Keys"))], {}, Kind.MISMATCHED),
    "an overtaken append": ([("RPUSH list a", 2), ("RPUSH list b", 1)], {"list": "b a"}, Kind.REORDERED),
    "an early read": ([("RPUSH list a", 1), ("LRANGE list 0 -1", [])], {"list": "a"}, Kind.REORDERED),
    "a late read": ([("LRANGE list 0 -1", [b"a"]), ("RPUSH list a", 1)], {"list": "a"}, Kind.REORDERED),
    "an early MGET": ([(MSET, "OK"), ("MGET string:a string:b", [b"string:a", NIL])], BOTH, Kind.REORDERED),
    "a lost append": ([("RPUSH list a", 1)], {}, Kind.LOST),
    "half of a transaction": (transaction([1, 2]), {"list": "a"}, Kind.LOST),
    "half of an MSET": ([(MSET, "OK")], {"string:a": "string:a"}, Kind.LOST),
    "a lost DEL": ([(MSET, "OK"), ("DEL string:a", 1)], BOTH, Kind.LOST),
    "a repeated append": ([("RPUSH list a", UNKNOWN)], {"list": "a a"}, Kind.DOUBLED),
    "a repeated DEL": ([(MSET, "OK"), ("DEL string:a string:b", 1)], {}, Kind.MISPLACED),
    "a refused append that has run": ([("RPUSH list a", NOT_RUN)], {"list": "a"}, Kind.UNEXPECTED),
    "a refused MSET that has run in part": ([(MSET, NOT_RUN)], {"string:a": "string:a"}, Kind.UNEXPECTED),
    "a refused push that has run": ([("RPUSH queue:1 x", NOT_RUN)], {"queue:1": "x"}, Kind.UNEXPECTED),
    "an element for two": ([*PUSHES, *[(POP, [b"queue:1", b"x"])] * 2], {"queue:2": "y"}, Kind.DOUBLED),
    "a popped element stays": ([*PUSHES, (POP, [b"queue:1", b"x"])], {"queue:1": "x", "queue:2": "y"}, Kind.DOUBLED),
    "a pop on two shards": ([*PUSHES, (POP, [b"queue:1", b"x"])], {}, Kind.LOST),
    "a pop after the timeout": ([*PUSHES, (POP, TIMEOUT)], {"queue:2": "y"}, Kind.LOST),
    "a refused pop that has run": ([*PUSHES, (POP, NOT_RUN)], {"queue:2": "y"}, Kind.LOST),
    "one unknown pop for two elements": ([*PUSHES, (POP, UNKNOWN)], {}, Kind.LOST),
    "an unknown pop of another queue": ([*PUSHES, ("BLPOP queue:2 1", UNKNOWN)], {"queue:2": "y"}, Kind.LOST),
}


@pytest.mark.parametrize("name", CORRECT)
def test_a_correct_pipeline_has_no_anomaly(name):
    pipeline, final = CORRECT[name]

    assert kinds(pipeline, final) == set()


@pytest.mark.parametrize("name", FAULTY)
def test_a_fault_is_found(name):
    pipeline, final, kind = FAULTY[name]

    assert kinds(pipeline, final) == {kind}


@pytest.mark.parametrize("reply", [None, UNKNOWN, Error(f"NOREPLICAS {PARTIAL}")])
@pytest.mark.parametrize("is_strict, expected", [(True, {Kind.PARTIAL}), (False, set())])
def test_the_strict_mode_forbids_half_of_an_mset(reply, is_strict, expected):
    assert kinds([(MSET, reply)], {"string:a": "string:a"}, is_strict) == expected


@pytest.mark.parametrize("is_strict, pop_end, expected", [(True, 2, [Kind.REORDERED]), (True, 4, []), (False, 2, [])])
def test_the_strict_mode_forbids_that_a_push_overtakes_one_for_another_key(is_strict, pop_end, expected):
    history = GatewayHistory(["queue:1"])
    # Another client's append was sent at the time 3 and is stored first. So the producer's append ran after that.
    history.lists["list"] = History("list", [Append(b"other", "b1", 3, 3.5, Outcome.ACKNOWLEDGED, 1)])
    producer = [Exchange(["RPUSH", "list", "a"], 2, "a1", 0, 5), Exchange(["RPUSH", "queue:1", "x"], 1, "a1", 0, 5)]
    history.record(producer, is_strict)
    history.record([Exchange(["BLPOP", "queue:1", "0"], [b"queue:1", b"x"], "a2", 0, pop_end)], is_strict)

    anomalies = history.anomalies({"list": [b"other", b"a"], "queue:1": []})

    assert [anomaly.kind for anomaly in anomalies] == expected


def test_the_neighbours_of_a_value_limit_when_it_was_stored():
    times = {b"a": (2, 9, Outcome.ACKNOWLEDGED), b"b": (0, 1, Outcome.UNKNOWN), b"c": (3, 4, Outcome.ACKNOWLEDGED)}
    history = History("list", [Append(value, "a1", *facts) for value, facts in times.items()])

    assert history.spans([b"a", b"b", b"c"]) == {b"a": (2, 4), b"b": (2, 4), b"c": (3, 4)}


def test_a_command_without_a_reply_is_reported():
    history = GatewayHistory([])

    history.note_unanswered(Exchange(["ECHO", "a"], None, "a1", 0, 40))

    assert [anomaly.kind for anomaly in history.anomalies({})] == [Kind.UNANSWERED]
