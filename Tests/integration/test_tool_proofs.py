"""`apus cluster restore` and `import` check before they delete, and compare before they say that they are done."""

import datetime
import signal

import pytest

import tool
from fleets import SECRET, Fleet
from tool import form, pause, run
from wire import wait_for

pytestmark = pytest.mark.apus_only
QUICK_SYNC = ("--repl-diskless-sync-delay", 0)
LIBRARY = "#!lua name={}\nredis.register_function('answer', function() return {} end)"


def follow(source, node, *options):
    """Starts an import, and waits until it follows the changes."""
    process = tool.launch("import", source, "--node", node, "--yes", *options)
    assert any("changes are followed" in line for line in process.stdout)
    return process


@pytest.fixture(scope="module")
def origin(lasting, tmp_path_factory):
    """A cluster with 4 MB of keys and a library, and the folder with its backup."""
    (node,) = form(lasting, 1)
    with node.wire() as wire:
        wire.pipeline([("SETRANGE", f"large:{number}", 10_000, "x") for number in range(400)])
        wire.call("FUNCTION", "LOAD", LIBRARY.format("first", 42))
    folder = tmp_path_factory.mktemp("backup")
    run("backup", folder, "--node", node)
    return node, folder


def lack_room(node):
    limit = node.client().info()["used_memory"] + (2 << 20)
    node.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")


def share_another_library(node):
    node.call("CLUSTER", "EVERYWHERE", "FUNCTION", "LOAD", LIBRARY.format("first", 1))


@pytest.mark.parametrize(
    ("obstacle", "message"),
    [
        (lack_room, "below its maxmemory"),
        (("ACL", "SETUSER", "default", "-restore"), "refuses RESTORE"),
        (("ACL", "SETUSER", "default", "-restore", "-multi"), "refuses RESTORE"),
        (("ACL", "SETUSER", "default", "-function|load"), "refuses FUNCTION LOAD"),
        (("ACL", "SETUSER", "default", "resetkeys", "~stored:*", "~large:?"), 'write the key "large:'),
        (("CONFIG", "SET", "min-replicas-to-write", 1), "NOREPLICAS"),
        (("FUNCTION", "LOAD", LIBRARY.format("second", 1)), "already exists"),
        (share_another_library, "CLUSTER EVERYWHERE"),
    ],
    ids=["room", "command", "without MULTI", "functions", "keys", "replicas", "function name", "shared library"],
)
def test_no_key_is_deleted_if_the_cluster_cannot_take_the_data(start, origin, obstacle, message):
    nodes = form(start, 1, *SECRET)
    values = tool.fill(nodes[0], 10)
    _ = obstacle(nodes[0]) if callable(obstacle) else nodes[0].call(*obstacle)

    for words in ("restore", origin[1]), ("import", origin[0], "--until-idle"):
        assert message in run(*words, "--node", nodes[0], "--flush", "--yes", code=1).stderr
        assert tool.strings(nodes) == values and nodes[0].call("DBSIZE") == len(values)


def test_a_shared_library_is_replaced_on_request(start, origin):
    (node,) = form(start, 1, *SECRET)
    share_another_library(node)

    run("restore", origin[1], "--node", node, "--replace-functions", "--yes")

    assert node.call("FUNCTION", "LIST", "WITHCODE") == origin[0].call("FUNCTION", "LIST", "WITHCODE")


def test_no_key_is_deleted_for_a_type_that_the_cluster_lacks(start):
    source, nodes = start("apus", *QUICK_SYNC), form(start, 1, kind="redis")
    source.call("ARSET", "array", 0, "a")
    values = tool.fill(nodes[0], 10)

    assert "would refuse the keys" in run("import", source, "--node", nodes[0], "--flush", "--yes", code=1).stderr
    assert tool.strings(nodes) == values


def test_the_plan_of_a_restore_has_the_sizes_and_the_time(start, origin):
    (node,) = form(start, 1, "--maxmemory", "100mb")

    plan = run("restore", origin[1], "--node", node, "--dry-run").stdout

    taken = datetime.datetime.fromtimestamp((origin[1] / "manifest.json").stat().st_mtime, datetime.UTC)
    days = {f"taken on {taken - datetime.timedelta(minutes=minutes):%Y-%m-%d} at" for minutes in (0, 1)}
    assert any(day in plan for day in days) and "MiB, and the cluster has room for 9" in plan


def test_a_restore_passes_a_spare_and_a_write_quorum(start, origin):
    fleet = Fleet(start, 2, "--replica-write-quorum", 1, seed_count=1)
    fleet.add(3)
    fleet.wait_for_shape(1, 2)

    done = run("restore", origin[1], "--node", fleet.nodes[0], "--flush", "--yes")

    assert "Restored 400 keys, and compared them" in done.stdout
    assert sorted(node.call("DBSIZE") for node in fleet.nodes) == [0, 400, 400]


@pytest.mark.parametrize("kind", ["redis8", "apus"])
def test_an_import_repairs_each_kind_of_difference(start, workers, kind):
    source, nodes = start(kind, *QUICK_SYNC), form(start, 1, "--timeout", 1, workers=workers)
    with source.wire() as wire:
        wire.pipeline([("MSET", "missing", 1, "value", 1, "expiry", 1, "same", 1), ("SADD", "set", "a", "b", "c")])
        wire.pipeline([("HSETEX", "fields", "EX", 1000, "FIELDS", 2, "a", 1, "b", 2)])
    process = follow(source, nodes[0], "--until-idle")

    pause(process)
    with nodes[0].wire() as wire:
        wire.pipeline([("DEL", "missing"), ("INCR", "value"), ("EXPIRE", "expiry", 1000), ("SREM", "set", "b")])
        wire.call("HPERSIST", "fields", "FIELDS", 1, "a")
    wait_for(lambda: nodes[0].client().info()["connected_clients"] == 1, what="the idle connections are closed")
    process.send_signal(signal.SIGCONT)

    output = process.communicate(timeout=60)[0]
    assert process.returncode == 0 and "Compared 6 keys with the source. Copying again: 5 keys" in output
    assert tool.contents(nodes) == tool.contents([source])


def test_an_import_keeps_a_key_that_the_source_has_prolonged_during_a_lag(start):
    source, nodes = start("redis8", *QUICK_SYNC), form(start, 1)
    process = follow(source, nodes[0], "--until-idle", "--no-verify")
    source.call("SET", "key", 1, "PX", 3000)
    wait_for(lambda: nodes[0].call("EXISTS", "key"))

    pause(process)
    assert source.call("SET", "key", 2, "XX") == "OK"
    wait_for(lambda: not nodes[0].call("EXISTS", "key"))
    process.send_signal(signal.SIGCONT)

    assert process.wait(60) == 0 and nodes[0].call("GET", "key") == b"2"


def test_an_import_fails_if_the_cluster_evicts_keys(start):
    source, nodes = start("redis", *QUICK_SYNC), form(start, 1)
    process = follow(source, nodes[0])
    lack_room(nodes[0])

    with source.wire() as wire:
        wire.pipeline([("SETRANGE", number, 10_000, "x") for number in range(500)])

    output = process.communicate(timeout=60)[0]
    assert process.returncode == 1 and "has evicted" in output and "keep the clients on the source" in output


def test_an_import_notices_a_deletion_that_a_failover_has_lost(start):
    source, (primary, replica) = start("redis", *QUICK_SYNC), form(start, 2, replicas=1)
    replica.wait_for_link()
    process = follow(source, primary, "--until-idle")

    pause(process)
    primary.call("SET", "deleted", 1)
    run("failover", replica, "--node", primary, "--yes")
    process.send_signal(signal.SIGCONT)

    output = process.communicate(timeout=60)[0]
    assert process.returncode == 1 and 'has 1 key that the source lacks, for example "deleted"' in output


def test_an_interrupted_import_says_what_the_cluster_holds(start):
    source, nodes = start("redis", *QUICK_SYNC), form(start, 1)
    process = follow(source, nodes[0])
    process.send_signal(signal.SIGINT)
    assert "Run the import again with --flush" in process.communicate(timeout=30)[0]
    assert process.returncode == -signal.SIGINT

    process = follow(source, nodes[0])
    assert any("Press Ctrl-C" in line for line in process.stdout)
    process.send_signal(signal.SIGINT)
    assert "The cluster has all data" in process.communicate(timeout=30)[0] and process.returncode == 0


def test_an_import_does_not_end_well_before_it_has_the_last_write(start):
    source, nodes = start("redis", *QUICK_SYNC), form(start, 1)
    process = follow(source, nodes[0])
    assert any("Press Ctrl-C" in line for line in process.stdout)

    pause(process)
    source.call("SET", "late", 1)
    process.send_signal(signal.SIGINT)
    process.send_signal(signal.SIGCONT)

    output = process.communicate(timeout=30)[0]
    assert process.returncode != 0 and "has all data" not in output and "keep the clients on the source" in output


def test_a_source_that_rests_now_and_then_is_compared_once(start):
    source, nodes = start("redis8", *QUICK_SYNC), form(start, 1)
    process = follow(source, nodes[0])
    assert any("Press Ctrl-C" in line for line in process.stdout)
    forks = source.client().info()["total_forks"]

    nodes[0].call("SET", "counter", 7)
    source.call("INCR", "counter")

    assert any("Press Ctrl-C" in line for line in process.stdout)
    assert nodes[0].call("GET", "counter") == b"1" and source.client().info()["total_forks"] == forks
    process.send_signal(signal.SIGTERM)
    assert process.wait(30) == 0


@pytest.mark.parametrize("kind", ["redis", "apus"])
def test_the_rights_of_a_replica_are_enough_unless_keys_are_deleted(start, kind):
    source, nodes = start(kind, *QUICK_SYNC), form(start, 1, "--maxmemory", "100mb")
    source.call("SET", "key", 1)
    source.call("ACL", "SETUSER", "copier", "on", ">word", "+psync", "+replconf", "+ping", "+info", "+role")
    words = "import", f"redis://copier:word@{tool.address(source)}", "--node", nodes[0], "--until-idle", "--yes"

    output = run(*words).stdout

    assert "needed to follow changes" in output and "Compared 1 key" in output
    assert "needed to follow changes" in run(*words, "--flush", code=1).stderr
    assert nodes[0].call("GET", "key") == b"1"


@pytest.mark.parametrize(
    ("patterns", "remark"),
    [(("%W~*",), "cannot be verified"), (("%W~large:*", "%R~large:?"), "Not compared: 390 keys")],
)
def test_keys_that_cannot_be_read_are_not_called_compared(start, origin, patterns, remark):
    (node,) = form(start, 1)
    node.call("ACL", "SETUSER", "default", "resetkeys", *patterns)

    output = run("restore", origin[1], "--node", node, "--yes").stdout

    assert "Restored 400 keys." in output and remark in output


def test_a_cache_takes_more_than_it_has_room_for_on_request(start, origin):
    (node,) = form(start, 1)
    lack_room(node)
    words = "restore", origin[1], "--node", node, "--yes"

    assert "--allow-evictions" in run(*words, code=1).stderr
    run(*words, "--allow-evictions")
    assert 0 < node.call("DBSIZE") < 400


def test_expired_keys_do_not_count_as_restored(start, tmp_path):
    (node,) = form(start, 1, *QUICK_SYNC)
    node.call("SET", "lasting", 1)
    node.call("SET", "brief", 1, "PX", 2000)
    run("backup", tmp_path / "backup", "--node", node)
    wait_for(lambda: not node.call("EXISTS", "brief"))

    assert "Restored 1 key," in run("restore", tmp_path / "backup", "--node", node, "--yes").stdout


def test_a_cache_that_cannot_evict_the_new_keys_is_not_flushed(start, origin):
    (node,) = form(start, 1)
    lack_room(node)
    node.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
    node.call("SET", "key", 1)

    done = run("restore", origin[1], "--node", node, "--yes", "--flush", "--allow-evictions", code=1)

    assert "below its maxmemory" in done.stderr and node.call("GET", "key") == b"1"


def test_a_write_does_not_build_on_an_evicted_key(start):
    source, nodes = start("redis8", *QUICK_SYNC), form(start, 1)
    with source.wire() as wire:
        wire.pipeline([("HSET", "hash", "old", 1), ("EXPIRE", "hash", 1000), ("SET", "text", 1, "EX", 1000)])
    process = follow(source, nodes[0], "--until-idle", "--allow-evictions")

    pause(process)
    with nodes[0].wire() as cache, source.wire() as wire:
        assert cache.pipeline([("DEL", "hash"), ("DEL", "text")]) == [1, 1]
        wire.pipeline([("HINCRBY", "hash", "new", 1), ("SET", "text", 2, "keepttl")])
    process.send_signal(signal.SIGCONT)

    assert "except for evicted keys" in process.communicate(timeout=60)[0] and process.returncode == 0
    assert tool.contents(nodes) == tool.contents([source]) and nodes[0].call("TTL", "text") > 0


@pytest.mark.parametrize("right", ["replconf", "psync", "role", "command|getkeys", "dump"])
def test_no_key_is_deleted_if_the_source_lacks_a_right(start, right):
    source, (node,) = start("redis8", *QUICK_SYNC), form(start, 1)
    node.call("SET", "key", 1)
    source.call("ACL", "SETUSER", "default", f"-{right}")

    done = run("import", source, "--node", node, "--until-idle", "--yes", "--flush", code=1)

    assert "NOPERM" in done.stderr and node.call("GET", "key") == b"1"
