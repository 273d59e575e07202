"""A request is timed from its arrival to its reply, and each wait counts for its own part."""

import json
import time

import pytest

import tool
from gateways import Repeater, fields
from recommended import Recommended
from test_metrics import metrics, promtool
from wire import command, wait_for

pytestmark = pytest.mark.apus_only
PARTS = ["queue", "forwarding", "locks", "execution", "quorum", "disk"]


def named(words):
    return {name.decode(): value for name, value in zip(words[::2], words[1::2], strict=True)}


def slow_requests(call):
    """The newest comes first."""
    return [
        {"usec": usec, "command": b" ".join(words), "name": name} | named(details)
        for _, _, usec, words, _, name, details in call("COMMANDLOG", "GET", -1, "SLOW-REQUEST")
    ]


@pytest.fixture
def node(start, workers):
    return start("apus", "--enable-debug-command", "yes", "--slowlog-log-slower-than", 150_000, workers=workers)


def test_each_command_of_an_application_counts_once(node):
    with node.wire() as wire:
        wire.pipeline([("SET", "a", 1), *[("GET", "a")] * 99])
        wire.call("INFO")
        wire.call("PUBLISH", "news", 1)

    [row] = [named(row) for row in node.call("LATENCY", "REQUESTS")]
    assert (row["port"], row["database"], row["calls"], row["histogram_usec"][-1]) == (b"ordinary", b"spread", 101, 101)
    assert row["execution_usec"] > 0 and row["forwarding_usec"] == row["quorum_usec"] == row["disk_usec"] == 0
    assert metrics(node)['apus_request_duration_seconds_count{port="ordinary",database="spread",shard=""}'] == 101
    assert promtool("check", "metrics", text=node.call("METRICS")) == (0, "")

    node.call("CONFIG", "RESETSTAT")
    assert node.call("LATENCY", "REQUESTS") == []


def test_a_blocking_command_does_not_count_its_wait_for_data(node):
    node.call("CONFIG", "SET", "slowlog-log-slower-than", 900_000)
    with node.wire() as wire:
        assert wire.pipeline([("BLPOP", "jobs", 1), ("INCR", "a"), ("WAIT", 1, 1000), ("INCR", "a")])[1:] == [1, 0, 2]

    assert node.call("LATENCY", "REQUESTS") and slow_requests(node.call) == []


def test_a_pause_is_the_queue_and_stays_out_of_the_slow_log(node):
    with node.wire() as wire:
        wire.pipeline([("CLIENT", "SETNAME", "shop"), ("SELECT", 3), ("CLIENT", "PAUSE", 600, "WRITE")])
        wire.call("SET", "a", 1)

    [entry] = slow_requests(node.call)
    assert (entry["command"], entry["name"], entry["database"], entry["cause"]) == (b"set", b"shop", b"3", b"queue")
    assert abs(sum(int(entry[f"{part}_usec"]) for part in PARTS) - entry["usec"]) <= len(PARTS)
    assert node.call("SLOWLOG", "GET") == []
    assert node.call("COMMANDLOG", "RESET", "SLOW-REQUEST") == "OK" and slow_requests(node.call) == []


def test_a_request_behind_a_long_command_counts_its_time_in_the_socket(start):
    node = start("apus", "--enable-debug-command", "yes", "--slowlog-log-slower-than", 150_000)
    with node.wire() as sleeper, node.wire() as waiter:
        waiter.call("PING")
        sleeper.send(command("DEBUG", "SLEEP", 1.5))
        time.sleep(0.3)
        began = time.monotonic()
        waiter.call("GET", "a")
        waited = time.monotonic() - began

    [entry] = slow_requests(node.call)
    assert (entry["command"], entry["cause"]) == (b"get", b"queue") and entry["usec"] / 1e6 < waited + 0.1


@pytest.mark.not_in_sample
def test_the_gateway_names_the_owner_and_the_owner_names_the_replica(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1, "--replica-write-quorum", 1, "--slowlog-log-slower-than", 300_000)
    cluster.store("old")
    (primary, replica), entry = cluster.shard("b"), cluster.shard("a")[0]

    with Repeater(lambda _: (replica.pause(), time.sleep(0.5), replica.resume(), time.sleep(0.05)), 1):

        def logged():
            cluster.call(entry, "SET", "b", 1, port=entry.gateway_port, user="app")
            found = {each["port"]: each for each in slow_requests(cluster.gateway) if each["command"] == b"set"}
            return len(found) == 2 and found

        found = wait_for(logged, 40, 0.01)

    causes = {port: (each["cause"], each["node"].decode(), each["user"]) for port, each in found.items()}
    assert causes == {
        b"gateway": (b"forwarding", f"127.0.0.1:{primary.port}", b"app"),
        b"forwarded": (b"quorum", f"127.0.0.1:{replica.port}", b"app"),
    }
    counts = [
        fields(cluster.call(node, "INFO", "gateway", port=node.gateway_port))["gateway_forwarded_commands"]
        for node in (entry, replica)
    ]
    assert int(counts[1]) >= int(counts[0]) > 0


def test_top_names_binary_keys_exactly_and_shows_no_zero_for_a_silent_node(start):
    first, second = start("apus", cluster=True), start("apus", cluster=True)
    first.add_slots(0, 16383)
    first.meet(second)
    wait_for(lambda: first.call("SET", "a", 1) == "OK" and second.id.encode() in first.call("CLUSTER", "NODES"))
    second.kill()

    with first.wire() as wire, Repeater(lambda _: wire.call("INCR", b"user:\xfe\x81")):
        picture = json.loads(tool.run("top", first, "--count", 1, "--json").stdout)
        text = tool.run("top", first, "--count", 1).stdout

    assert picture["activity"]["keys"][0]["name"] == {"base64": "dXNlcjr+gQ=="} and r"user:\xfe\x81 " in text
    assert text.startswith("LATENCY") and "The latency of 1 node is unknown." in text
    [silent] = [node for shard in picture["shards"] for node in shard["nodes"] if node["health"] == "down"]
    assert not {"keys", "memoryBytes", "clients"} & set(silent)


@pytest.mark.not_in_sample
def test_requests_behind_a_waiting_one_have_its_cause_and_name_the_late_replica(start):
    primary = start("apus", "--slowlog-log-slower-than", 300_000, "--repl-diskless-sync-delay", 0)
    _, late = (start("apus", "--replicaof", primary.host, primary.port) for _ in range(2))
    wait_for(lambda: primary.call("INFO", "replication").count(b"state=online") == 2, 30)
    primary.call("CONFIG", "SET", "replica-write-quorum", 2, "replica-write-quorum-timeout", "30s")
    wait_for(lambda: primary.call("SET", "a", 0) == "OK")
    primary.call("COMMANDLOG", "RESET", "SLOW-REQUEST")

    with primary.wire() as wire:
        late.pause()
        wire.send(command("SET", "a", 1) + command("PING"))
        wait_for(lambda: b"cmd=ping" in primary.call("CLIENT", "LIST"))
        wire.send(command("SET", "b", 1) * 20)
        time.sleep(0.8)
        late.resume()
        assert [wire.read() for _ in range(22)][2:] == ["OK"] * 20

    found = [(each["commands"], each["cause"], each["node"].decode()) for each in slow_requests(primary.call)]
    assert [each[:2] for each in found] == [(b"20", b"quorum"), (b"2", b"quorum")]
    assert found[1][2] == f"127.0.0.1:{late.port}"


def test_new_keys_do_not_make_check_search_all_slots(start):
    nodes = first, second = start("apus", cluster=True), start("apus", cluster=True)
    first.add_slots(0, 8191)
    second.add_slots(8192, 16383)
    first.meet(second)
    wait_for(lambda: all(b"cluster_state:ok" in node.call("CLUSTER", "INFO") for node in nodes), 30)

    with first.wire() as wire, Repeater(lambda number: wire.call("SET", f"{{b}}{number}", 1)):
        tool.run("check", first, code=3)

    assert b"countkeysinslot" not in first.call("INFO", "commandstats")
