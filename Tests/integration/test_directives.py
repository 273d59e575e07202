"""Apus knows all directives of Redis and Valkey. The other tests show effects that are the same as in Valkey."""

import re

import pytest

from test_lazy_freeing import lazyfree
from wire import command, wait_for, wait_for_value

kinds = pytest.mark.parametrize("kind", ["apus", "valkey"])


@pytest.mark.apus_only
@pytest.mark.parametrize("kind", ["redis", "valkey"])
def test_no_directive_is_missing(start, kind):
    names = start(kind).call("CONFIG", "GET", "*")[::2]

    assert set(start("apus").call("CONFIG", "GET", *names)[::2]) == set(names)


@kinds
def test_a_long_member_changes_the_encoding_of_a_sorted_set(start, kind):
    node = start(kind, "--zset-max-listpack-value", 3)
    for member, encoding in ("abc", b"listpack"), ("abcd", b"skiplist"):
        node.call("ZADD", "z", 1, member)

        assert node.call("OBJECT", "ENCODING", "z") == encoding


@kinds
@pytest.mark.parametrize("setting, count", [("yes", 1), ("no", 0)])
def test_evicted_values_are_freed_lazily_as_configured(start, kind, setting, count):
    node = start(kind, "--lazyfree-lazy-eviction", setting, "--maxmemory-policy", "allkeys-random")
    node.call("SADD", "s", *(f"member:{number}" for number in range(5000)))

    node.call("CONFIG", "SET", "maxmemory", 1)

    wait_for_value(0, lambda: node.call("DBSIZE"))
    wait_for_value((0, count), lambda: lazyfree(node))


@kinds
@pytest.mark.parametrize("setting, count", [("yes", 1), ("no", 0)])
def test_a_replica_frees_its_old_keys_lazily_as_configured(start, kind, setting, count):
    primary, replica = start(kind, "--repl-diskless-sync-delay", 0), start(kind, "--replica-lazy-flush", setting)
    replica.call("SET", "k", "v")

    replica.call("REPLICAOF", primary.host, primary.port)

    replica.wait_for_link()
    wait_for_value((0, count), lambda: lazyfree(replica))


@kinds
def test_a_replica_evicts_only_if_it_does_not_ignore_maxmemory(start, kind):
    node = start(kind, "--maxmemory-policy", "allkeys-random")
    node.call("SET", "k", "v")
    node.call("REPLICAOF", "127.0.0.1", 1)
    node.call("CONFIG", "SET", "maxmemory", 1)
    assert node.call("GET", "k") == b"v"

    node.call("CONFIG", "SET", "replica-ignore-maxmemory", "no")

    wait_for_value(0, lambda: node.call("DBSIZE"))


@kinds
def test_the_log_of_slow_commands_has_a_threshold_and_a_length(start, kind):
    with start(kind, "--commandlog-execution-slower-than", 0, "--commandlog-slow-execution-max-len", 2).wire() as wire:
        wire.pipeline([["ECHO", word] for word in "abc"])

        assert [entry[3][1] for entry in wire.call("COMMANDLOG", "GET", -1, "slow")] == [b"c", b"b"]


@kinds
@pytest.mark.parametrize("threshold, is_recorded", [(0, False), (10, True), (100_000, False)])
def test_the_latency_monitor_records_commands_above_its_threshold(start, kind, threshold, is_recorded):
    node = start(kind, "--latency-monitor-threshold", threshold, "--enable-debug-command", "yes")

    node.call("DEBUG", "SLEEP", 0.02)

    assert bool(node.call("LATENCY", "HISTORY", "command")) == is_recorded


@pytest.mark.apus_only
def test_a_refused_directory_is_not_used_for_relative_paths(start, tmp_path):
    node = start("apus", "--appendonly", "yes", "--enable-protected-configs", "yes", "--aclfile", "users.acl", start=False)
    (node.folder / "users.acl").touch()
    node.start()

    assert "Switch appendonly off" in node.call("CONFIG", "SET", "dir", tmp_path)

    assert node.call("ACL", "SAVE") == "OK"
    assert "user default" in (node.folder / "users.acl").read_text()


@pytest.mark.apus_only
def test_a_slow_rewrite_on_another_worker_does_not_undo_a_newer_one(start, tmp_path):
    file = tmp_path / "redis.conf"
    file.touch()
    node = start("apus", workers=2, start=False)
    node.options.insert(0, str(file))
    node.start()
    with node.wire(timeout=60) as slow, node.wire(timeout=60) as quick:
        slow.call("ACL", "SETUSER", "deleted", "~" + "x" * 10_000_000)
        slow.send(command("CONFIG", "REWRITE"))
        # The next commands must come while the large file is being written.
        wait_for(lambda: len(list(tmp_path.iterdir())) > 1 or file.stat().st_size, 60, every=0)

        # Without the transaction, the deletion would wait for the other worker.
        assert quick.pipeline([["MULTI"], ["ACL", "DELUSER", "deleted"], ["CONFIG", "REWRITE"], ["EXEC"]])[-1] == [1, "OK"]

        assert slow.read() == "OK"
    assert file.stat().st_size < 100_000


@pytest.mark.apus_only
@pytest.mark.parametrize("kind", ["redis", "valkey"])
def test_no_choice_or_unit_is_missing(start, kind):
    """The error of a directive lists its choices, or tells that it takes a size."""
    with start("apus").wire() as ours, start(kind).wire() as theirs:
        settings = theirs.call("CONFIG", "GET", "*")
        for name, value in zip(settings[::2], settings[1::2]):
            if not re.fullmatch(rb"-?\d+|[a-z-]+", value):
                continue
            error = theirs.call("CONFIG", "SET", name, "?")
            choices = error.partition("one of the following: ")[2].split(", ") if "following" in error else []
            for text in choices + ["100mb"] * ("memory" in error.partition(" - ")[2]):
                if not name.startswith(b"oom-score"):  # The system may refuse to undo this change.
                    assert ours.pipeline([["CONFIG", "SET", name, text], ["CONFIG", "SET", name, value]]) == ["OK", "OK"], name


@kinds
@pytest.mark.parametrize("mode, has_file", [("disabled", True), ("flush-before-load", False)])
def test_a_replica_with_data_can_load_a_snapshot_without_a_file(start, kind, mode, has_file):
    primary, replica = start(kind, "--repl-diskless-sync-delay", 0), start(kind, "--repl-diskless-load", mode)
    primary.call("SET", "new", "v")
    replica.call("SET", "old", "v")

    replica.call("REPLICAOF", *primary.address)

    replica.wait_for_link()
    assert replica.call("KEYS", "*") == [b"new"]
    wait_for_value(has_file, (replica.folder / "dump.rdb").exists)


@kinds
def test_a_short_ping_interval_sends_more_heartbeats(start, kind):
    """Without the directive, a node with this timeout sends one PING per second."""
    first = start(kind, "--cluster-node-timeout", 60_000, "--cluster-ping-interval", 10, cluster=True)
    # With the directive, this node could send its own PING just before each tick of the first, and never be silent.
    second = start(kind, "--cluster-node-timeout", 60_000, cluster=True)

    first.meet(second)

    wait_for(lambda: int(first.info().get("cluster_stats_messages_ping_sent", 0)) >= 20, seconds=15)


@kinds
def test_the_cluster_is_saved_in_the_chosen_file(start, kind):
    node = start(kind, "--cluster-config-file", "chosen.conf", cluster=True)

    node.call("CLUSTER", "SAVECONFIG")

    assert node.id in (node.folder / "chosen.conf").read_text()


@kinds
def test_blocks_of_streams_have_a_limited_size(start, kind):
    node = start(kind, "--stream-node-max-bytes", 100)
    with node.wire() as wire:
        wire.pipeline([("XADD", "small", "*", "f", "x" * 100)] * 10 + [("CONFIG", "SET", "stream-node-max-bytes", 4096)])
        wire.pipeline([("XADD", "large", "*", "f", "x" * 100)] * 10)

    assert [node.client().xinfo_stream(key)["radix-tree-keys"] for key in ("small", "large")] == [10, 1]


@kinds
@pytest.mark.parametrize("lazily, count", [("yes", 100), ("no", 0)])
def test_a_flush_frees_lazily_only_if_allowed(start, kind, lazily, count):
    node = start(kind, "--lazyfree-lazy-user-flush", lazily)
    node.client().mset({number: "x" for number in range(100)})

    node.call("FLUSHALL")

    wait_for_value((0, count), lambda: lazyfree(node))


@kinds
def test_a_client_can_read_without_touching(start, kind):
    with start(kind, "--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", 0, "--lfu-decay-time", 0).wire() as wire:
        wire.pipeline([("SET", "k", "v"), ("CLIENT", "NO-TOUCH", "ON"), ("GET", "k")])
        assert wire.call("OBJECT", "FREQ", "k") == 5

        wire.pipeline([("CLIENT", "NO-TOUCH", "OFF"), ("GET", "k")])
        assert wire.call("OBJECT", "FREQ", "k") == 6


@kinds
def test_latency_graph_and_lolwut_reply_with_texts(start, kind):
    node = start(kind, "--latency-monitor-threshold", 10, "--enable-debug-command", "yes")
    node.call("DEBUG", "SLEEP", 0.05)

    assert re.match(rb"command - high \d+ ms, low \d+ ms", node.call("LATENCY", "GRAPH", "command"))
    assert re.search(rb"ver\. \d", node.call("LOLWUT"))
