"""Replicas follow their primary: Apus with Apus, Redis 7.0 and Valkey 9.1, in both directions."""

import time

import pytest

from nodes import free_port
from replicas import connected_nodes, contents, info, wait_for_replica, write
from stopwatch import Stopwatch
from wire import Error, command, wait_for

PEERS = ["redis", "valkey"]
PAIRS = [("apus", "apus")] + [(kind, "apus") for kind in PEERS] + [("apus", kind) for kind in PEERS]


@pytest.fixture
def pair(start, request, workers):
    """A primary and a server that is not its replica yet."""
    options = ["--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"]
    first, second = request.param
    return [start(kind, *options, workers=workers if kind == "apus" else None) for kind in (first, second)]


@pytest.mark.apus_only
@pytest.mark.parametrize("pair", PAIRS, indirect=True, ids="<-".join)
def test_a_replica_has_the_data_of_its_primary_and_follows_all_changes(pair):
    primary, replica = pair
    write(primary, seed=1)
    replica.call("SET", "old", "must go")

    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    write(primary, seed=2)
    wait_for_replica(replica, primary)

    assert contents(replica) == contents(primary)
    assert replica.call("SET", "x", "y") == Error("READONLY You can't write against a read only replica.")
    assert info(primary)["connected_slaves"] == "1"
    assert primary.call("ROLE")[2][0][1] == str(replica.port).encode()


@pytest.mark.apus_only
@pytest.mark.parametrize("pair", PAIRS, indirect=True, ids="<-".join)
def test_a_broken_link_needs_only_a_partial_resynchronization(pair):
    primary, replica = pair
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    write(primary, seed=3)
    wait_for_replica(replica, primary)
    history = info(primary)["master_replid"]

    for seed in range(3):
        assert primary.call("CLIENT", "KILL", "TYPE", "replica") == 1
        write(primary, seed, count=100)
        wait_for_replica(replica, primary)

    assert contents(replica) == contents(primary)
    assert info(replica)["master_replid"] == history
    assert "sync_partial_ok:3" in primary.call("INFO", "stats").decode()


@pytest.mark.apus_only
def test_replicas_of_a_promoted_replica_need_no_snapshot(start, workers):
    nodes = [start("apus", "--repl-diskless-sync-delay", "0", workers=workers) for _ in range(3)]
    first, middle, last = nodes
    middle.call("REPLICAOF", "127.0.0.1", first.port)
    wait_for_replica(middle, first)
    last.call("REPLICAOF", "127.0.0.1", middle.port)
    write(first, seed=4)
    wait_for_replica(middle, first)
    wait_for_replica(last, middle)
    former = info(first)["master_replid"]

    assert middle.call("REPLICAOF", "NO", "ONE") == "OK"
    write(middle, seed=5)
    wait_for_replica(last, middle)
    # The former primary has the same history up to the promotion.
    first.call("REPLICAOF", "127.0.0.1", middle.port)
    wait_for_replica(first, middle)

    assert info(middle)["master_replid2"] == former
    assert info(last)["master_replid"] == info(middle)["master_replid"] != former
    assert contents(first) == contents(last) == contents(middle)
    assert "Full resync" in last.log() and last.log().count("Full resync") == 1
    assert "Full resync" not in first.log()


@pytest.mark.apus_only
def test_wait_counts_the_replicas_that_have_all_changes(start, workers):
    primary, replica = connected_nodes(start, workers)
    with primary.wire() as wire:
        assert wire.call("SET", "k", "v") == "OK"
        assert wire.call("WAIT", 1, 5000) == 1
        assert replica.call("GET", "k") == b"v"
        with Stopwatch(primary) as watch:
            assert wire.call("WAIT", 2, 300) == 1
        assert watch.wall > 0.25 and watch.own < 2


@pytest.mark.apus_only
def test_the_primary_decides_when_a_key_expires(start, workers):
    options = ["--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes"]
    primary, replica = [start("apus", *options, workers=workers) for _ in range(2)]
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    assert primary.call("DEBUG", "SET-ACTIVE-EXPIRE", 0) == "OK"
    primary.call("SET", "short", "v", "PX", 1000)
    wait_for_replica(replica, primary)
    assert replica.call("GET", "short") == b"v"
    wait_for(lambda: replica.call("GET", "short") != b"v", what="the replica hides the key")

    assert replica.call("DBSIZE") == 1
    assert primary.call("EXISTS", "short") == 0  # This removes the key, and tells the replica.
    wait_for_replica(replica, primary)
    assert replica.call("DBSIZE") == 0


@pytest.mark.apus_only
def test_a_restarted_replica_still_has_expired_keys(start, workers):
    """The replica's clock may be ahead of the primary's, and only the primary decides when a key expires."""
    primary, replica = connected_nodes(start, workers, "--enable-debug-command", "yes")
    assert primary.call("DEBUG", "SET-ACTIVE-EXPIRE", 0) == "OK"
    primary.call("SET", "short", "v", "PX", 500)
    wait_for_replica(replica, primary)
    assert replica.call("SAVE") == "OK"
    primary.kill()
    replica.kill()
    time.sleep(0.6)

    node = start("apus", "--replicaof", f"127.0.0.1 {primary.port}", "--dir", str(replica.folder), workers=workers)

    assert node.call("DBSIZE") == 1


def test_own_keys_of_a_writable_replica_are_ordinary_keys_after_its_promotion(start, workers):
    node = start("apus", "--replica-read-only", "no", "--replicaof", "127.0.0.1", free_port(), workers=workers)
    with node.wire() as wire:
        writes = [("SET", name, 1, "PX", 500) for name in ("brief", "lasting")]
        assert wire.pipeline([*writes, ("REPLICAOF", "NO", "ONE"), ("PERSIST", "lasting")]) == ["OK", "OK", "OK", 1]

    wait_for(lambda: node.call("DBSIZE") < 2, what="the expired key is removed")
    assert node.call("KEYS", "*") == [b"lasting"]


def test_a_writable_replica_removes_its_own_expired_keys_before_it_has_synchronized(start, workers):
    replica = start("apus", "--replica-read-only", "no", workers=workers)
    assert replica.call("REPLICAOF", "127.0.0.1", free_port()) == "OK"
    assert replica.call("SET", "lasting", 1, "EX", 1000) == "OK"
    assert replica.call("SET", "brief", 1, "PX", 50) == "OK"

    wait_for(lambda: replica.call("DBSIZE") == 1, what="the expired key is removed")


@pytest.mark.apus_only
def test_an_idle_replica_stays_connected(start, workers):
    primary, replica = connected_nodes(start, workers)
    time.sleep(2.5)

    assert "sync_full:1\r\nsync_partial_ok:0\r\n" in primary.call("INFO", "stats").decode()
    assert "Connection with master lost" not in replica.log()


@pytest.mark.apus_only
@pytest.mark.parametrize("saving", [("--save", "3600 1"), ("--appendonly", "yes")], ids=["RDB", "AOF"])
def test_a_restarted_primary_continues_with_its_replicas(start, workers, saving):
    primary, replica = [start("apus", "--repl-diskless-sync-delay", "0", *saving, workers=workers) for _ in range(2)]
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    primary.call("SET", "k", "before")
    primary.call("SET", "gone", "v", "PX", 1500)
    wait_for_replica(replica, primary)

    primary.stop()
    time.sleep(1.6)
    primary.start()
    wait_for(lambda: primary.call("SET", "k", "after") == "OK", what="the primary is back")
    wait_for(lambda: replica.call("GET", "k") == b"after", seconds=20, what="the replica follows it")

    assert replica.log().count("Full resync") == 1
    wait_for(lambda: replica.call("DBSIZE") == 1, what="the key is removed that has expired while the primary was down")


def test_config_shows_and_writes_the_present_primary(start, tmp_path):
    file = tmp_path / "server.conf"
    file.write_text("port 0\n")
    primary, replica = start("apus"), start("apus", start=False)
    replica.options = [str(file), *replica.options]
    replica.start()
    with replica.wire() as wire:
        assert wire.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
        assert wire.call("CONFIG", "GET", "replicaof") == [b"replicaof", b"127.0.0.1 %d" % primary.port]
        assert wire.call("CONFIG", "REWRITE") == "OK"
        assert f"replicaof 127.0.0.1 {primary.port}\n" in file.read_text()
        assert wire.call("REPLICAOF", "NO", "ONE") == "OK"
        assert wire.call("CONFIG", "GET", "replicaof") == [b"replicaof", b""]
        assert wire.call("CONFIG", "REWRITE") == "OK"
        assert "replicaof" not in file.read_text()


@pytest.mark.apus_only
def test_waitaof_counts_the_replicas_that_have_synced_all_changes(start, workers):
    primary, replica = connected_nodes(start, workers, "--appendonly", "yes")
    wait_for(lambda: "aof_rewrite_in_progress:0" in replica.call("INFO", "persistence").decode(), what="the rewrite ends")
    with primary.wire() as wire:
        assert wire.call("SET", "k", "v") == "OK"
        assert wire.call("WAITAOF", 1, 1, 10_000) == [1, 1]
        assert wire.call("SET", "k", "w") == "OK"
        assert wire.call("WAITAOF", 0, 2, 3000)[1] == 1


@pytest.mark.apus_only
def test_writes_are_slowed_down_before_a_replica_falls_too_far_behind(start, workers):
    primary, replica = connected_nodes(start, workers, "--client-output-buffer-limit", "replica 300mb 0 0")
    replica.pause()
    with primary.wire(timeout=30) as wire:
        while "Writes are slowed down" not in primary.log():
            assert wire.call("SET", "k", "x" * (4 << 20)) == "OK"
        began, durations = time.monotonic(), []
        while sum(durations) < 0.5:
            assert wire.call("SET", "k", "v") == "OK"
            durations.append(time.monotonic() - began - sum(durations))
        assert max(durations) > 0.05
    replica.resume()

    wait_for_replica(replica, primary)
    assert replica.log().count("Full resync") == 1


@pytest.mark.apus_only
def test_an_ack_right_after_the_snapshot_puts_the_replica_online(start, workers):
    primary = start("apus", "--repl-diskless-sync-delay", "0", workers=workers)
    for _ in range(30):
        with primary.wire() as replica:
            assert replica.call("REPLCONF", "capa", "eof", "capa", "psync2") == "OK"
            replica.send(command("PSYNC", "?", "-1"))
            received = b""
            while b"$EOF:" not in received or not received.endswith(received.partition(b"$EOF:")[2][:40]):
                received += replica.socket.recv(1 << 16)
            replica.send(command("REPLCONF", "ACK", "0"))
            wait_for(lambda: "state=online" in info(primary).get("slave0", ""), 1, what="the replica is online")
        wait_for(lambda: info(primary)["connected_slaves"] == "0", what="the replica is gone")


@pytest.mark.parametrize("words, name", [
    ("PING", "ping"), ("GET a", "get"), ("SLOWLOG GET", "slowlog|get"), ("SUBSCRIBE a", "subscribe"), ("NOSUCH", "<unknown>"),
])
def test_a_replica_is_disconnected_if_its_command_has_a_reply(start, workers, words, name):
    primary = start("apus", "--repl-diskless-sync-delay", 100, workers=workers)
    with primary.wire() as replica:
        assert replica.call("REPLCONF", "capa", "eof") == "OK"  # Otherwise, the snapshot is not delayed.
        replica.send(command("PSYNC", "?", -1))
        wait_for(lambda: info(primary)["connected_slaves"] == "1", what="the replica waits for a snapshot")
        replica.send(command("REPLCONF", "ACK", 0) + command(*words.split()))

        wait_for(lambda: info(primary)["connected_slaves"] == "0", 5, what="the replica is gone")
        assert replica.until_closed().strip(b"\n") == b""
    primary.wait_for_log(f"Replica generated a reply to command '{name}', disconnecting it: ")


@pytest.mark.apus_only
def test_a_stopped_replica_is_disconnected_when_it_is_too_far_behind(start, workers):
    primary, replica = connected_nodes(start, workers, "--client-output-buffer-limit", "replica 2mb 0 0")
    replica.pause()
    with primary.wire(timeout=30) as wire:
        wire.pipeline([("SET", "k", "x" * (4 << 20))] * 8)
    wait_for(lambda: info(primary)["connected_slaves"] == "0", 5, what="the replica is given up")
    replica.resume()

    wait_for_replica(replica, primary)
    assert "too far behind" in primary.log()


@pytest.mark.apus_only
def test_changes_for_a_slow_replica_evict_no_keys(start, workers):
    options = ["--repl-diskless-sync-delay", "0", "--repl-backlog-size", "16kb", "--client-output-buffer-limit", "replica 0 0 0"]
    primary, replica = [start("apus", *options, workers=workers) for _ in range(2)]
    for number in range(100):
        primary.call("SET", f"key{number}", "x" * 100_000)
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)
    memory = lambda: primary.client().info("memory")
    primary.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", memory()["used_memory"] + 3_000_000)

    replica.pause()
    try:
        with primary.wire() as wire:
            for _ in range(300):
                wire.pipeline([("SETRANGE", "key0", 0, "y" * 100_000)])
        assert memory()["mem_clients_slaves"] > 10_000_000
        time.sleep(1.5)  # The server measures its memory in the meantime.
        primary.call("SET", "another", 1)
        assert primary.call("DBSIZE") == 101
        primary.call("CLIENT", "KILL", "TYPE", "replica")
        wait_for(lambda: memory()["mem_clients_slaves"] == 0, what="the changes for the replica are freed")
    finally:
        replica.resume()


@pytest.mark.apus_only
@pytest.mark.parametrize("limit", ["client-query-buffer-limit", "proto-max-bulk-len"])
def test_limits_for_clients_do_not_apply_to_the_primary(start, workers, limit):
    primary, replica = connected_nodes(start, workers, "--repl-backlog-size", "1mb", "--client-output-buffer-limit", "replica 2mb 0 0")
    replica.call("CONFIG", "SET", limit, "1mb")

    primary.call("SET", "large", "x" * 3_000_000)
    wait_for_replica(replica, primary)

    statistics = primary.client().info("stats")
    assert (replica.call("STRLEN", "large"), statistics["sync_full"], statistics["sync_partial_ok"]) == (3_000_000, 1, 0)


@pytest.mark.apus_only
def test_a_replica_saves_one_moment_of_the_stream_and_continues_there(start, workers):
    primary, replica = connected_nodes(start, workers)
    write(primary, seed=1)
    replica.call("CONFIG", "SET", "rdb-key-save-delay", 2000)
    replica.call("BGSAVE")
    write(primary, seed=2)
    wait_for(lambda: replica.client().info("persistence")["rdb_saves"])

    replica.kill()
    replica.start().call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)

    assert contents(replica) == contents(primary)
    assert primary.client().info("stats")["sync_full"] == 1


@pytest.mark.apus_only
def test_a_restarted_replica_does_not_replay_what_a_reload_has_discarded(start, workers):
    primary, replica = connected_nodes(start, workers, "--enable-debug-command", "yes")
    for value, words in (("saved", ["SAVE"]), ("discarded", ["DEBUG", "RELOAD", "NOSAVE"])):
        primary.call("SET", "k", value)
        wait_for_replica(replica, primary)
        assert primary.call(*words) == replica.call(*words) == "OK"

    replica.kill()
    replica.start().call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)

    assert replica.call("GET", "k") == primary.call("GET", "k") == b"saved"


@pytest.mark.apus_only
def test_a_replica_authenticates_and_announces_another_address(start):
    primary = start("apus", "--repl-diskless-sync-delay", 0, "--user", "copier", "on", ">secret", "+@all")
    options = ["--primaryuser", "copier", "--primaryauth", "secret", "--replica-announce-ip", "10.1.2.3", "--replica-announce-port", 99]

    start("apus", "--replicaof", "127.0.0.1", primary.port, *options).wait_for_link()

    assert info(primary)["slave0"].startswith("ip=10.1.2.3,port=99,")
    assert b"user=copier" in primary.call("CLIENT", "LIST", "TYPE", "replica")


@pytest.mark.apus_only
def test_replconf_version_accepts_what_valkey_accepts(start):
    nodes = start("apus"), start("valkey")
    for version in ("9.1.0", "7.2.4", "9.1", "x", "256.0.0"):
        ours, theirs = (node.call("REPLCONF", "version", version) for node in nodes)
        assert type(ours) is type(theirs), version


@pytest.mark.apus_only
def test_a_replica_gives_up_a_silent_primary(start, workers):
    primary, replica = connected_nodes(start, workers, "--repl-timeout", 2, "--repl-ping-replica-period", 1)

    primary.pause()

    wait_for(lambda: info(replica)["master_link_status"] == "down")


@pytest.mark.apus_only
def test_a_paused_replica_does_not_blame_its_primary_for_the_silence(start):
    primary, replica = connected_nodes(start, 1, "--repl-timeout", 3, "--repl-ping-replica-period", 1)

    replica.call("CLIENT", "PAUSE", 6000, "WRITE")
    primary.call("SET", "key", 1)
    wait_for_replica(replica, primary)

    assert "MASTER timeout" not in replica.log()


@pytest.mark.apus_only
def test_a_replica_that_is_shut_down_under_load_repeats_no_change(start):
    primary, replica = connected_nodes(start, 4)
    for turn in range(20):
        wires = [replica.wire() for _ in range(4)]  # One for each worker.
        assert all(wire.call("PING") == "PONG" for wire in wires)
        replica.pause()
        with primary.wire() as wire:
            wire.pipeline([("INCR", f"key{number % 50}") for number in range(15_000)])
        replica.resume()

        wires[turn % 4].send(command("SHUTDOWN", "SAVE"))
        replica.wait()
        replica.start().call("REPLICAOF", "127.0.0.1", primary.port)
        wait_for_replica(replica, primary)

        assert contents(replica) == contents(primary)
    assert replica.log().count("Full resync") == 1


@pytest.mark.apus_only
@pytest.mark.parametrize("interruption", ["restart", "broken link"])
def test_a_restarted_replica_continues_again_before_it_gets_a_change(start, interruption):
    primary, replica = connected_nodes(start, 1, "--save", "3600 1", "--repl-ping-replica-period", 3600)
    primary.call("INCR", "counter")
    wait_for_replica(replica, primary)
    replica.restart().call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)

    if interruption == "restart":
        replica.restart().call("REPLICAOF", "127.0.0.1", primary.port)
    else:
        assert replica.call("CLIENT", "KILL", "TYPE", "master") == 1
    wait_for_replica(replica, primary)

    assert replica.call("GET", "counter") == b"1"
    assert primary.client().info("stats")["sync_full"] == 1


@pytest.mark.apus_only
def test_a_replica_confirms_a_sync_without_waiting_for_its_next_second(start, workers):
    primary, replica = connected_nodes(start, workers, "--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes")
    with primary.wire() as wire:
        assert wire.pipeline([("INCR", "k"), ("WAITAOF", 0, 1, 8000)])[1][1] == 1
        assert replica.call("DEBUG", "PAUSE-CRON", 1) == "OK"
        assert replica.call("DEBUG", "AOF-FLUSH-SLEEP", 50_000) == "OK"

        for _ in range(3):
            assert wire.pipeline([("INCR", "k"), ("WAITAOF", 0, 1, 8000)])[1][1] == 1


@pytest.mark.apus_only
def test_waitaof_counts_a_replica_while_other_clients_write(start, workers):
    primary, _ = connected_nodes(start, workers, "--appendonly", "yes")
    with primary.wire() as wire, primary.wire() as other:
        wire.call("SET", "k", "v")

        wire.send(command("WAITAOF", 0, 1, 8000))
        while wire.is_quiet(0.001):
            other.call("INCR", "counter")

        assert wire.read()[1] == 1


@pytest.mark.apus_only
@pytest.mark.parametrize("kind", ["apus", "valkey"])
def test_waitaof_ends_when_the_primary_becomes_a_replica(start, kind):
    node = start(kind)
    with node.wire() as wire:
        wire.send(command("WAITAOF", 0, 1, 3000))
        assert wire.is_quiet()

        node.call("REPLICAOF", "127.0.0.1", free_port())

        assert str(wire.read()).startswith("UNBLOCKED")
    assert node.call("WAITAOF", 0, 0, 0) == Error(
        "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated."
    )


def test_the_lifetime_of_the_backlog_begins_at_the_promotion(start):
    first, second = connected_nodes(start, None, "--repl-backlog-ttl", 2)
    second.call("REPLICAOF", "NO", "ONE")
    first.call("REPLICAOF", "127.0.0.1", second.port)
    time.sleep(2.2)

    first.call("REPLICAOF", "NO", "ONE")
    time.sleep(0.3)

    assert info(first)["repl_backlog_active"] == "1"
    wait_for(lambda: info(first)["repl_backlog_active"] == "0", what="the backlog is freed")


def test_a_maximum_lag_of_zero_allows_writes_without_replicas(start):
    assert start("apus", "--min-replicas-to-write", 1, "--min-replicas-max-lag", 0).call("SET", "k", "v") == "OK"


def test_a_replica_need_not_confirm_offsets_after_sync(start):
    primary = start("apus", "--repl-diskless-sync-delay", 0, "--repl-timeout", 1)
    with primary.wire() as replica:
        replica.send(command("SYNC"))
        time.sleep(3.6)

        assert info(primary)["connected_slaves"] == "1"


@pytest.mark.apus_only
def test_a_restarted_replica_continues_with_its_append_only_file(start, workers):
    primary, replica = connected_nodes(start, workers, "--appendonly", "yes")
    replica.wait_for_log("Background AOF rewrite finished successfully")
    write(primary, seed=1)

    replica.stop()
    write(primary, seed=2)
    replica.start().call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)

    assert contents(replica) == contents(primary)
    assert replica.log().count("Full resync") == 1


@pytest.mark.apus_only
def test_a_replica_may_load_for_longer_than_the_timeout(start):
    primary, replica = start("apus", "--repl-diskless-sync-delay", 0, "--repl-timeout", 2), start("apus", "--key-load-delay", 50_000)
    primary.call("CONFIG", "SET", "rdbcompression", "no")
    for number in range(90):
        primary.call("SET", number, "x" * 100_000)

    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)

    assert "timedout" not in primary.log()


@pytest.mark.apus_only
def test_a_full_resynchronization_waits_for_a_running_function(start, workers):
    primary, replica = start("apus", "--repl-diskless-sync-delay", 1), start("apus", "--busy-reply-threshold", 10, workers=workers)
    function = "{function_name='spin', callback=function() while true do end end, flags={'no-writes'}}"
    replica.call("FUNCTION", "LOAD", f"#!lua name=old\nredis.register_function{function}")
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    primary.wait_for_log("asks for synchronization")

    with replica.wire() as wire:
        wire.send(command("FCALL_RO", "spin", 0))
        replica.wait_for_log("Loading DB in memory")
        assert wire.is_quiet()
        assert replica.call("FUNCTION", "KILL") == "OK"
        assert "killed" in wire.read()

    wait_for_replica(replica, primary)
    assert replica.call("FUNCTION", "LIST") == []


@pytest.mark.apus_only
@pytest.mark.parametrize(("before", "after"), [("16kb", "1mb"), ("1mb", "16kb")])
def test_a_replica_follows_after_the_size_of_the_backlog_has_changed(start, before, after):
    """The change log then has blocks of two sizes."""
    primary, replica = connected_nodes(start, 1, "--repl-backlog-size", before)
    primary.call("SET", "first", 1)

    primary.call("CONFIG", "SET", "repl-backlog-size", after)
    for number in range(3):
        primary.call("SET", number, str(number) * 200_000)

    wait_for_replica(replica, primary)
    assert contents(replica) == contents(primary)
    assert primary.client().info("stats")["sync_full"] == 1
