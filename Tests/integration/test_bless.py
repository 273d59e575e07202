"""BLESS protects a key from eviction. The flag and the expiries of set members follow a key wherever it goes."""

import signal

import pytest

import tool
from gateways import SharedCluster, is_error, multi
from replicas import wait_for_replica
from test_member_expiry import DEBUG, LATE, expiries, say
from test_tool_proofs import follow

pytestmark = pytest.mark.apus_only
FLAG = [b"NO-EVICT"]
#: Each line changes the blessed key `{b}k`. The other keys are on other shards, and `{c}safe` is blessed.
KEEPING = """SET {b}k 1 EX 999, APPEND {b}k x, MSET {b}k 1 {c}x 1, BITOP NOT {b}k {c}safe,
    SUNIONSTORE {b}k {c}set {a}none, ZUNIONSTORE {b}k 1 {c}set, SORT {c}set ALPHA STORE {b}k,
    COPY {c}safe {b}k REPLACE, RENAME {c}safe {b}k""".split(",")
ENDING = ["RENAME {c}set {b}k", "COPY {c}set {b}k REPLACE", "BLESS CLEAR {b}k NO-EVICT"]


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def blessed_keys(node):
    cursor, keys = 0, set()
    while cursor != b"0":
        cursor, found = node.call("BLESS", "SCAN", cursor, "NO-EVICT", "COUNT", 50)
        keys.update(key.decode() for key in found)
    return keys


def check_overwrites(entry, flag_on_replica):
    for line in KEEPING + ENDING:
        for step in [
            "MSET {b}k 1 {c}safe 22",
            "SADDEX {c}set EX 999 MEMBERS 1 a",
            "BLESS SET {b}k NO-EVICT",
            "BLESS SET {c}safe NO-EVICT",
            line,
        ]:
            assert not is_error(say(entry, step)), step
        assert say(entry, "BLESS GET {b}k") == flag_on_replica() == (FLAG if line in KEEPING else []), line


def test_the_flag_belongs_to_the_key(server):
    assert say(server, "BLESS SET k NO-EVICT") == say(server, "BLESS GET k") == "ERR no such key"
    say(server, "MSET k 1 other 2")
    assert is_error(say(server, "BLESS SET k FOREVER"), "ERR syntax")
    assert [say(server, "BLESS SET k NO-EVICT") for _ in range(2)] == [1, 0]
    for key in ("k", "copy"):
        server.call("RESTORE", key, 0, say(server, "DUMP k"), "REPLACE")
    assert blessed_keys(server) == {"k"}

    say(server, "DEL k")
    say(server, "SET k 1")
    assert (say(server, "BLESS CLEAR k NO-EVICT"), server.client().info()["blessed_keys"]) == (0, 0)


def test_a_new_value_keeps_the_flag_and_another_key_brings_its_own(start, workers):
    primary = start("apus", *DEBUG, "--tier-dir", "tier", "--debug-cold-values", "yes", workers=workers)
    replica = start("apus", "--replicaof", *primary.address)

    def flag_on_replica():
        wait_for_replica(replica, primary)
        return say(replica, "BLESS GET {b}k")

    replica.wait_for_link()
    check_overwrites(primary, flag_on_replica)


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-random", "volatile-ttl"])
def test_no_policy_evicts_a_blessed_key(start, workers, policy):
    node = start("apus", "--maxmemory-policy", policy, "--maxmemory-eviction-tenacity", 100, workers=workers)
    with node.wire() as wire:
        wire.pipeline([("SET", key, "x" * 2000, "EX", 999) for key in range(300)])
        wire.pipeline([("BLESS", "SET", key, "NO-EVICT") for key in range(100)])
        say(wire, "CONFIG SET maxmemory 1")
        while not is_error(say(wire, "SET new 1 EX 999"), "OOM"):
            pass

        assert blessed_keys(wire) == set(map(str, range(100)))
        assert is_error(say(wire, "BLESS SET 1 NO-EVICT"), "OOM")
        assert say(wire, "BLESS CLEAR 1 NO-EVICT") == 1
        say(wire, "SET new 1 EX 999")
        assert say(wire, "EXISTS 1 2") == 1


def test_overwrites_across_shards_treat_the_flag_as_one_server_does(cluster):
    def flag_on_replica():
        cluster.wait_for_replicas()
        return FLAG if "{b}k" in blessed_keys(cluster.replica(0)) else []

    check_overwrites(cluster.primaries[2].gateway, flag_on_replica)


def test_the_log_needs_no_new_version_once_the_flags_are_gone(cluster):
    entry = cluster.primaries[2].gateway
    for key in ("{b}k", "{c}k"):
        for line in (f"SET {key} 1", f"BLESS SET {key} NO-EVICT", f"BLESS CLEAR {key} NO-EVICT"):
            say(entry, line)
    cluster.wait_for_replicas()
    for node in cluster.nodes:
        say(node, "CONFIG RESETSTAT")

    assert say(entry, "RENAME {b}k {c}k") == "OK"

    cluster.wait_for_replicas()
    assert not any(b"bless" in say(node, "INFO commandstats") for node in cluster.nodes)


def test_a_member_takes_its_expiry_to_another_shard(cluster):
    entry = cluster.primaries[2].gateway
    for line in [
        f"SADDEX {{b}}s PXAT {LATE} MEMBERS 1 a",
        "SADD {b}s b",
        "SADDEX {c}s EX 999 MEMBERS 1 b",
        "SMOVE {b}s {c}s a",
        "SMOVE {b}s {c}s b",
    ]:
        assert say(entry, line) == 1, line

    assert expiries(entry, "{c}s") == {"a": LATE, "b": -1}


def test_a_script_across_shards_sees_its_flags_and_a_refusal_undoes_them(cluster):
    wire = cluster.connect(cluster.primaries[2])
    script = f"""
        redis.call('BLESS', 'SET', KEYS[1], 'NO-EVICT') redis.call('SPEXPIREAT', KEYS[1], {LATE}, 'MEMBERS', 1, 'b')
        redis.call('SPERSIST', KEYS[1], 'MEMBERS', 1, 'a') redis.call('SET', '{{c}}k', 1)
        return {{redis.call('BLESS', 'GET', KEYS[1]), redis.call('BLESS', 'SCAN', 0, 'NO-EVICT')[2]}}"""
    wire.pipeline(multi(f"SADDEX {{b}}s PXAT {LATE} MEMBERS 1 a", "SADD {b}s b"))
    say(cluster.primaries[1], "CONFIG SET maxmemory 1")
    assert "OOM" in wire.call("EVAL", script, 1, "{b}s")
    assert (expiries(wire, "{b}s"), blessed_keys(wire)) == ({"a": LATE, "b": -1}, set())

    say(cluster.primaries[1], "CONFIG SET maxmemory 0")
    assert wire.call("EVAL", script, 1, "{b}s") == [FLAG, [b"{b}s"]]
    assert (expiries(wire, "{b}s"), blessed_keys(wire)) == ({"a": -1, "b": LATE}, {"{b}s"})


@pytest.mark.parametrize("way", ["move_atomically", "move_key_by_key", "backup"])
def test_moves_and_backups_keep_flags_and_expiries(cluster, way, tmp_path):
    node = cluster.primaries[2]
    say(node.gateway, f"SADDEX {{b}}s PXAT {LATE} MEMBERS 1 a")
    say(node.gateway, "BLESS SET {b}s NO-EVICT")

    if way == "backup":
        tool.run("backup", tmp_path / way, "--node", node)
        tool.run("restore", tmp_path / way, "--node", node, "--flush", "--yes")
    else:
        getattr(cluster, way)("{b}", 1)

    assert (expiries(node.gateway, "{b}s"), blessed_keys(node.gateway)) == ({"a": LATE}, {"{b}s"})


def test_an_import_follows_the_flags_and_needs_the_right_before_it_flushes(start):
    source, [target] = start("apus", *DEBUG), tool.form(start, 1)
    for line in ("MSET a 1 b 2 c 3", "BLESS SET a NO-EVICT", "BLESS SET b NO-EVICT"):
        say(source, line)
    say(target, "SET old 1")
    say(target, "ACL SETUSER default -bless|set")
    assert (
        "bless|set" in tool.run("import", source, "--node", target, "--flush", "--until-idle", "--yes", code=1).stderr
    )
    assert say(target, "GETDEL old") == b"1"
    say(target, "ACL SETUSER default +@all")

    process = follow(source, target, "--until-idle")
    tool.pause(process)
    say(source, "RENAME c a")
    say(target, "BLESS CLEAR b NO-EVICT")
    process.send_signal(signal.SIGCONT)
    process.communicate(timeout=60)

    assert (process.returncode, blessed_keys(target)) == (0, {"b"})
