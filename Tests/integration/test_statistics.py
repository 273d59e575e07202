"""The statistics of commands in pipelines, where quick commands are timed together: INFO, the slow log and latency."""

import random
import re
import threading
import time

import pytest

from wire import wait_for


def figures(node):
    """Returns the fields of INFO commandstats as a dictionary for each command."""
    lines = node.call("INFO", "commandstats").decode().split("\r\n")
    found = (re.fullmatch(r"cmdstat_(\S+):(\S+)", line) for line in lines)
    return {m[1]: {k: float(v) for k, v in (pair.split("=") for pair in m[2].split(","))} for m in found if m}


def counts(node):
    """Returns the calls, rejected calls and failed calls of each command, except INFO, CONFIG RESETSTAT and FLUSHALL.
    """
    return {
        name: (stats["calls"], stats["rejected_calls"], stats["failed_calls"])
        for name, stats in figures(node).items() if name not in ("info", "config|resetstat", "flushall")
    }


def draw(random):
    key, number = f"k{random.randrange(20)}", str(random.randrange(1000))
    return random.choice([
        ["GET", key], ["GET", key], ["SET", key, number], ["INCR", key], ["INCR", key], ["LPUSH", key, number],
        ["LPUSH", f"l{number}", "a", "b"], ["HSET", f"h{number}", "f", number], ["GET"], ["SET", key, "1", "BOGUS"],
        ["MGET", key, key], ["STRLEN", key], ["NOSUCH", key], ["DEL", key], ["SETRANGE", key, "5000", "x"], ["GETRANGE", key, "0", "-1"],
        ["MULTI"], ["EXEC"], ["BLPOP", f"l{number}", "0.001"],
    ])


def test_calls_and_errors_are_counted_as_in_redis(server, peer):
    generator = random.Random(11)
    with server.wire() as ours, peer.wire() as theirs:
        for node in (server, peer):
            node.call("CONFIG", "RESETSTAT")
        for _ in range(60):
            commands = [draw(generator) for _ in range(generator.randint(1, 120))]
            assert ours.pipeline(commands) == theirs.pipeline(commands)
        ours_counted, theirs_counted = counts(server), counts(peer)
    assert ours_counted == theirs_counted
    assert server.call("INFO", "errorstats") == peer.call("INFO", "errorstats")


def test_histograms_count_every_call(server):
    server.call("CONFIG", "RESETSTAT")
    with server.wire() as wire:
        wire.pipeline([["SET", f"k{n % 7}", "x"] for n in range(1000)] + [["GET", f"k{n % 7}"] for n in range(777)])
    histogram = server.call("LATENCY", "HISTOGRAM", "get", "set")
    calls = {histogram[i]: histogram[i + 1][1] for i in range(0, len(histogram), 2)}
    assert calls == {b"get": 777, b"set": 1000}
    times = figures(server)
    assert times["get"]["usec"] > 0 and times["set"]["usec"] > 0


@pytest.mark.parametrize("calls, quick, slow", [(10, ["50", "90"], ["95", "99", "100"]), (100, ["50", "99"], ["99.5", "99.99"])])
def test_only_high_percentiles_show_the_slow_call(server, calls, quick, slow):
    """One of many calls is slow. Redis 7.0 returns the same for these percentiles."""
    before = server.client().config_get("latency-tracking-info-percentiles")
    server.call("CONFIG", "SET", "latency-tracking-info-percentiles", " ".join(quick + slow))
    server.call("CONFIG", "RESETSTAT")
    try:
        with server.wire() as wire:
            wire.pipeline([("DEBUG", "SLEEP", 0)] * (calls - 1) + [("DEBUG", "SLEEP", 0.2)])
        times = server.client().info("latencystats")["latency_percentiles_usec_debug"]
    finally:
        server.client().config_set("latency-tracking-info-percentiles", *before.values())

    assert list(times) == [f"p{percentile}" for percentile in quick + slow]
    assert all(times[f"p{percentile}"] < 100_000 for percentile in quick), times
    assert all(times[f"p{percentile}"] > 190_000 for percentile in slow), times


@pytest.mark.parametrize("threshold, logged", [(0, 100), (1_000_000, 0)])
def test_the_slow_log_contains_each_command_of_a_pipeline(server, threshold, logged):
    server.call("CONFIG", "SET", "slowlog-log-slower-than", threshold, "slowlog-max-len", 1000)
    try:
        with server.wire() as wire:
            server.call("SLOWLOG", "RESET")
            wire.pipeline([["SET", f"key{n}", "x"] for n in range(100)])
        entries = [entry for entry in server.call("SLOWLOG", "GET", "-1") if entry[3][0] == b"SET"]
        assert sorted(entry[3][1] for entry in entries) == sorted(b"key%d" % n for n in range(logged))
    finally:
        server.call("CONFIG", "SET", "slowlog-log-slower-than", 10_000, "slowlog-max-len", 128)
        server.call("SLOWLOG", "RESET")


def test_the_time_of_a_slow_command_is_not_counted_for_others(server):
    """Quick commands before a slow one are counted before it starts."""
    server.call("CONFIG", "RESETSTAT")
    with server.wire() as wire:
        began = time.monotonic()
        wire.pipeline([["SET", "k", "x"], ["SET", "k", "x"], ["DEBUG", "SLEEP", "0.2"], ["SET", "k", "x"]])
        elapsed = (time.monotonic() - began) * 1e6
    stats = figures(server)
    # The bound is 190 ms, because the server's clock may differ slightly. On a busy machine, SET may be slow too, but
    # its time must not include the sleep.
    assert stats["debug"]["usec"] > 190_000
    assert stats["set"]["usec"] < elapsed - 190_000


def test_many_clients_get_their_own_replies(server):
    wrong = []

    def talk(name):
        with server.wire() as wire:
            for turn in range(300):
                number = b"%d:%d" % (name, turn)
                if wire.pipeline([["SET", f"key{name}", number], ["GET", f"key{name}"]]) != ["OK", number]:
                    wrong.append(number)

    threads = [threading.Thread(target=talk, args=(name,)) for name in range(40)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert wrong == []


def test_a_flush_resets_the_mean_ttl(server):
    server.call("SET", "a", 1, "EX", 1_000_000)
    wait_for(lambda: server.client().info("keyspace")["db0"]["avg_ttl"] > 0)
    server.call("FLUSHALL")
    server.call("SET", "a", 1, "EX", 100)

    assert server.client().info("keyspace")["db0"]["avg_ttl"] <= 100_000


@pytest.mark.apus_only
def test_info_adds_up_the_commands_of_all_workers(start):
    node = start("apus", workers=4)
    wires = [node.wire() for _ in range(16)]
    for number, wire in enumerate(wires):
        wire.pipeline([("GET", "a")] + [("ECHO", "a")] * (number % 2) + [("STRLEN",)] * (number == 5))
    info = node.client().info("everything")

    assert (info["cmdstat_get"]["calls"], info["cmdstat_echo"]["calls"]) == (16, 8)
    assert (info["cmdstat_strlen"]["calls"], info["cmdstat_strlen"]["rejected_calls"]) == (0, 1)
    assert 0 < info["latency_percentiles_usec_get"]["p50"] <= info["latency_percentiles_usec_get"]["p99.9"]
    assert "latency_percentiles_usec_strlen" not in info
    for section in ("stats", "errorstats", "commandstats", "latencystats", "cpu", "memory", "clients"):
        assert set() < set(node.client().info(section)) <= set(node.client().info("everything"))
