"""On the gateway, the commands of an operator cover the whole cluster, and count each command once."""

import collections
import itertools

import pytest

import tool
from gateways import TAGS, Repeater, SharedCluster, fields, is_error, multi
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
SCRIPT = "return redis.call('STRLEN', KEYS[1])"
LOAD = [
    *(("SET", tag, 1) for tag in TAGS),
    ("MGET", *TAGS),
    ("MSET", "{a}", 2, "{c}", 2),
    ("DBSIZE",),
    ("BLPOP", "{a}l", "{c}l", 0.01),
    ("LPUSH", "{a}", "wrong type"),
    ("EVAL", SCRIPT, 1, "{a}"),
    *multi("INCR {a}"),
    *multi("INCR {a}", "INCR {c}"),
]
COUNTS = collections.Counter(words[0].lower() for words in LOAD) + collections.Counter(["strlen"])


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def complete_info(wire, *sections):
    """A busy machine can keep a node from answering in time."""
    return wait_for(lambda: "missing_nodes" not in (found := fields(wire.call("INFO", *sections))) and found, 30)


def calls(info):
    return {name[8:]: int(line.split(",")[0][6:]) for name, line in info.items() if name.startswith("cmdstat_")}


def clients(wire):
    return [
        dict(field.split("=", 1) for field in line.split())
        for line in wire.call("CLIENT", "LIST").decode().splitlines()
    ]


@pytest.mark.parametrize("entry", [0, 4])
def test_each_command_counts_once(cluster, entry):
    watcher = cluster.connect(cluster.nodes[1])
    assert watcher.call("CONFIG", "RESETSTAT") == "OK"
    cluster.connect(cluster.nodes[entry]).pipeline(LOAD)
    cluster.primaries[2].call("APPEND", "{a}", 0)
    cluster.wait_for_replicas()
    info = complete_info(watcher, "all")
    assert {name: calls(info).get(name) for name in [*COUNTS, "append"]} == {**COUNTS, "append": 1}
    assert info["errorstat_WRONGTYPE"] == "count=1" and info["cmdstat_lpush"].endswith("failed_calls=1")
    assert calls(fields(cluster.primaries[2].call("INFO", "commandstats")))["set"] == 1


def test_memory_is_that_of_the_primaries(cluster):
    wire = cluster.connect(cluster.nodes[3])
    cluster.configure("maxmemory", "1gb")
    before = int(complete_info(wire)["used_memory_dataset"])
    for tag in TAGS:
        wire.call("SETRANGE", tag, 8_000_000, "x")
    cluster.wait_for_replicas()
    info, statistics = complete_info(wire), wire.call("MEMORY", "STATS")
    assert 22e6 < int(info["used_memory_dataset"]) - before < 40e6
    assert (info["maxmemory_human"], info["role"], info["db0"][:7]) == ("3.00G", "master", "keys=3,")
    assert statistics[statistics.index(b"keys.count") + 1] == 3
    assert wire.call("CONFIG", "SET", "gateway-view", "node") == "OK"
    assert fields(wire.call("INFO"))["maxmemory_human"] == "1.00G"
    assert wire.call("CONFIG", "SET", "gateway-view", "cluster") == "OK"


def test_counters_do_not_fall_when_a_node_dies_and_returns(cluster):
    wire, victim = cluster.connect(cluster.primaries[1]), cluster.primaries[0]
    wire.call("CONFIG", "RESETSTAT")
    victim.call("INCR", "{b}")
    assert calls(complete_info(wire, "commandstats"))["incr"] == 1
    victim.pause()
    info = fields(wire.call("INFO", "all"))
    victim.resume()
    assert calls(info)["incr"] == 1 and int(info["missing_nodes"]) >= 1 and "keyspace_missing_shards" in info
    cluster.crash(0)
    victim.start()
    cluster.wait_for_rest()
    assert wire.call("INCR", "{b}") == 2
    assert calls(complete_info(wire, "commandstats"))["incr"] == 2


def test_monitor_shows_each_command_as_it_was_sent(cluster):
    monitor, wire = cluster.connect(cluster.nodes[4]), cluster.connect(cluster.nodes[0])
    complete_info(monitor)  # MONITOR does not wait for a node whose link is still down after a restart.
    assert monitor.call("MONITOR") == "OK"
    wire.pipeline(LOAD)
    lines = [monitor.read() for _ in range(len(LOAD) + 1)]
    assert [line.split("] ", 1)[1] for line in lines if " lua]" not in line] == [
        " ".join(f'"{word}"' for word in words) for words in LOAD
    ]
    assert monitor.call("RESET") == "RESET"
    wire.call("GET", "{a}")
    assert monitor.is_quiet()


def test_the_slow_log_has_each_command_once(cluster):
    wire = cluster.connect(cluster.nodes[0])
    cluster.configure("slowlog-log-slower-than", 0)
    assert wire.call("SLOWLOG", "RESET") == "OK"
    sent = [*LOAD[:6], ("KEYS", "*")]
    for words in sent:
        wire.call(*words)
    entries = cluster.connect(cluster.nodes[5]).call("SLOWLOG", "GET", -1)
    names = [entry[3][0].decode() for entry in reversed(entries)]
    assert [name for name in names if name not in ("SLOWLOG", "REPLCONF")] == [words[0] for words in sent]
    assert all(newer[0] > older[0] for newer, older in itertools.pairwise(entries))


def test_latency_and_hot_keys_cover_all_shards(cluster):
    wire = cluster.connect(cluster.primaries[0], 3)
    far = cluster.primaries[2]
    far.call("CONFIG", "SET", "latency-monitor-threshold", 50)
    far.call("DEBUG", "SLEEP", 0.06)
    far.call("CONFIG", "SET", "latency-monitor-threshold", 0)
    assert wire.call("LATENCY", "HISTORY", "command")[0][1] >= 60
    assert wire.call("LATENCY", "RESET", "command") == 1 and far.call("LATENCY", "HISTORY", "command") == []

    wire.call("CONFIG", "RESETSTAT")
    assert wire.call("HOTKEYS", "START", "METRICS", 1, "NET") == "OK"
    wire.pipeline([("SET", tag, "x" * 100 * size) for size, tag in enumerate(TAGS)])
    assert wire.call("HOTKEYS", "STOP") == "OK"
    profile = dict(wire.call("HOTKEYS", "GET")[0])
    assert wire.call("HOTKEYS", "RESET") == "OK"
    assert profile[b"by-net-bytes"][::2] == [b"{a}", b"{c}", b"{b}"] and profile[b"selected-slots"] == [[0, 16383]]
    assert dict(dict(wire.call("LATENCY", "HISTOGRAM", "set"))[b"set"])[b"calls"] == 3


def test_clients_of_all_gateways_can_be_listed_unblocked_and_killed(cluster):
    wires = [cluster.connect(node) for node in cluster.nodes]
    ids = [wire.call("CLIENT", "ID") for wire in wires]
    for wire in wires:
        wire.pipeline([("CLIENT", "SETNAME", "listed"), ("MGET", *TAGS)])
    listed = clients(wires[0])
    assert sorted(int(each["id"]) for each in listed if each["name"] == "listed") == sorted(set(ids))
    assert {each["flags"] for each in listed} == {"N"} and len(set(ids)) == 6
    wires[1].send(command("BLPOP", "{a}", 0))
    wait_for_value(1, lambda: wires[0].call("CLIENT", "UNBLOCK", ids[1], "ERROR"))
    assert is_error(wires[1].read(), "UNBLOCKED")
    assert wires[0].call("CLIENT", "KILL", "ID", ids[2]) == 1 and wires[2].is_closed()
    assert wires[0].call("CLIENT", "KILL", next(each["addr"] for each in listed if int(each["id"]) == ids[3])) == "OK"
    assert wires[0].call("CLIENT", "KILL", "NAME", "listed") == 3
    assert wires[0].call("CLIENT", "KILL", "ID", ids[0], "SKIPME", "no") == 1 and wires[0].is_closed()


def test_a_pause_holds_the_writers_of_all_nodes_and_leaves_no_lock(cluster):
    operator, writer = cluster.connect(cluster.nodes[0]), cluster.connect(cluster.nodes[4])
    with Repeater(lambda count: writer.call("MSET", "{a}", count, "{c}", count)), cluster.primaries[1].wire() as direct:
        assert operator.call("CLIENT", "PAUSE", 30_000, "WRITE") == "OK"
        before = operator.call("MGET", "{a}", "{c}")
        direct.send(command("SET", "{c}x", 1))
        assert direct.is_quiet() and operator.call("MGET", "{a}", "{c}") == before
        assert cluster.connect(cluster.nodes[2]).call("CLIENT", "UNPAUSE") == "OK"
        assert direct.read() == "OK"


def test_a_secret_that_would_reach_one_node_is_refused(cluster):
    wire = cluster.connect(cluster.nodes[0])
    for name in ("requirepass", "masterauth", "cluster-secret"):
        assert "apus cluster call CONFIG SET" in wire.call("CONFIG", "SET", name, "a new and long secret")
    assert [node.gateway.call("PING") for node in cluster.nodes] == ["PONG"] * 6


def test_the_tool_reads_the_state_through_the_gateway_alone(cluster, tmp_path):
    port, wire = cluster.nodes[3].gateway.port, cluster.connect(cluster.nodes[1])
    wire.call("CLIENT", "SETNAME", "busy")
    with (
        cluster.nodes[0].wire() as other,
        Repeater(lambda _: wire.pipeline([("INCR", "{a}hot")] * 3 + [("GET", "{c}")])),
    ):
        before = fields(other.call("INFO", "stats"))["total_connections_received"]
        top = tool.result("top", port, "--count", 1)
        assert fields(other.call("INFO", "stats"))["total_connections_received"] == before
    assert top["state"] == "ok" and sum(len(shard["nodes"]) for shard in top["shards"]) == 6
    assert [top["activity"][kind][0]["name"] for kind in ("keys", "commands", "clients")] == ["{a}hot", "incr", "busy"]
    tool.run("backup", tmp_path / "backup", "--node", port)
    assert len(list((tmp_path / "backup").glob("*.rdb"))) == 3
    assert is_error(wire.call("CLUSTER", "RELAY", "MYSELF", "FLUSHALL"), "ERR CLUSTER RELAY takes only")


def invalidation(*keys):
    return [b"invalidate", [key.encode() for key in keys]]


@pytest.mark.parametrize("entry", [0, 3])
@pytest.mark.parametrize("mode", ["", "BCAST PREFIX {", "OPTIN", "OPTOUT"])
def test_tracking_reports_each_change_once(cluster, mode, entry):
    wire, writer = cluster.connect(cluster.nodes[entry], 3), cluster.connect(cluster.nodes[1])
    assert wire.call("CLIENT", "TRACKING", "ON", *mode.split()) == "OK"
    yes, no = [("CLIENT", "CACHING", "YES")] * (mode == "OPTIN"), [("CLIENT", "CACHING", "NO")] * (mode == "OPTOUT")
    wire.pipeline([*no, *[("GET", "unwanted")] * bool(mode), *yes, ("MGET", *TAGS), *[("GET", "unwanted")] * len(yes)])
    writer.call("SET", "unwanted", 1)
    for tag in TAGS:
        writer.call("SET", tag, 1)
        assert wire.read() == invalidation(tag)
    assert wire.is_quiet()


@pytest.mark.parametrize("change", ["failover", "crash", "atomic move", "move key by key"])
def test_a_cache_is_emptied_when_its_keys_get_another_owner(cluster, change):
    wire = cluster.connect(cluster.primaries[2], 3)
    wire.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", "{b}")])
    cluster.change(change)
    wait_for(lambda: not wire.read()[1], what="the message without keys arrives")


def test_invalidations_reach_a_client_of_another_gateway(cluster):
    target, wire = cluster.connect(cluster.primaries[1]), cluster.connect(cluster.replica(0), 3)
    identifier = target.call("CLIENT", "ID")
    target.call("SUBSCRIBE", "__redis__:invalidate")
    assert is_error(wire.call("CLIENT", "TRACKING", "ON", "REDIRECT", 5), "ERR The client ID")
    assert wire.pipeline([("CLIENT", "TRACKING", "ON", "REDIRECT", identifier), ("CLIENT", "GETREDIR")]) == [
        "OK",
        identifier,
    ]
    wire.pipeline([("GET", "{a}"), ("SET", "{a}", 1)])
    assert target.read() == [b"message", b"__redis__:invalidate", [b"{a}"]]
    cluster.replica(0).kill()
    assert not target.read()[2]


def test_the_slow_log_has_its_own_commands_only_afterwards(cluster):
    wire = cluster.connect(cluster.nodes[0])
    wire.call("CLIENT", "SETNAME", "reader")
    cluster.configure("slowlog-log-slower-than", 0)
    wire.call("SLOWLOG", "RESET")

    assert [entry[3] for entry in wire.call("SLOWLOG", "GET", -1) if entry[5] == b"reader"] == [[b"SLOWLOG", b"RESET"]]


def test_a_repeated_read_counts_one_miss(cluster):
    wire, writer = cluster.connect(cluster.nodes[0]), cluster.connect(cluster.nodes[2])
    with Repeater(lambda _: writer.pipeline([("INCR", "{a}hot")] * 500)):
        before = int(complete_info(wire, "stats")["keyspace_misses"])
        for _ in range(20):
            wire.pipeline([("MGET", "{a}hot", "{c}missing")] * 10)

    assert int(complete_info(wire, "stats")["keyspace_misses"]) - before == 200


def test_a_kill_names_the_node_that_it_has_missed(cluster):
    wire, victim = cluster.connect(cluster.nodes[0]), cluster.connect(cluster.nodes[4]).call("CLIENT", "ID")
    complete_info(wire)
    cluster.nodes[4].pause()

    assert "does not answer" in wire.call("CLIENT", "KILL", "ID", victim)


@pytest.mark.parametrize("case", ["own change", "open slot"])
def test_a_cached_key_is_invalidated(cluster, case):
    wire = cluster.connect(cluster.nodes[0], version=3)
    wire.call("CLIENT", "TRACKING", "ON", "NOLOOP")
    if case == "own change":
        wire.pipeline(multi("INCR {a}", "INCR {c}", "LCS {a} {c}"))
    else:
        wire.call("GET", "{c}")
        cluster.open_slot("{c}", 2)
    cluster.nodes[1].gateway.call("SET", "{c}", 7)

    assert wire.read()[0] == b"invalidate"
    if case == "open slot":
        cluster.close_slot("{c}", 2)


def test_pops_that_find_too_little_write_no_log(cluster):
    def offset():
        return sum(int(fields(node.call("INFO", "replication"))["master_repl_offset"]) for node in cluster.primaries)

    wire = cluster.connect(cluster.nodes[0])
    wire.call("RPUSH", "{a}one", 1)
    before = offset()
    for _ in range(10):
        wire.pipeline(
            [
                *multi("LPOP {a}", "RPOPLPUSH {c} {b}"),
                ("BLMOVEM", "{a}one", "{c}", "LEFT", "LEFT", 0.02, "EXACTLY", 2, "BULK"),
            ]
        )

    assert offset() - before < 300
