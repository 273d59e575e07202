"""Queues and buffers have bounds, and a full cache keeps its keys while they fill."""

import contextlib
import select
import threading
import time

import pytest

from nodes import join
from wire import Closed, command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

CACHE = "--maxmemory", "30mb", "--maxmemory-policy", "allkeys-lru"


def fill(node):
    """Fills the cache until it evicts. Returns the number of keys."""
    with node.wire() as wire:
        for first in range(0, 40_000, 1000):
            wire.pipeline([("SET", f"{{b}}{number:0200}", "x" * 800) for number in range(first, first + 1000)])
    assert node.client().info("stats")["evicted_keys"] > 0
    return node.call("DBSIZE")


def publish(node, megabytes):
    with node.wire(timeout=60) as wire:
        for _ in range(megabytes):
            wire.pipeline([("PUBLISH", "news", "x" * 10_000)] * 100)


@contextlib.contextmanager
def reading(wires):
    """Reads and drops all that arrives."""

    def drain(wire):
        while wire.socket.recv(1 << 20):
            pass

    threads = [threading.Thread(target=drain, args=[wire]) for wire in wires]
    for wire, thread in zip(wires, threads, strict=True):
        wire.socket.settimeout(None)
        thread.start()
    try:
        yield
    finally:
        for wire, thread in zip(wires, threads, strict=True):
            wire.finish()
            thread.join()
            wire.close()


def test_a_flood_of_messages_reaches_other_nodes_and_evicts_nothing(start, workers):
    sender, receiver = (
        start("apus", *CACHE, "--cluster-link-sendbuf-limit", "8mb", cluster=True, workers=workers) for _ in "ab"
    )
    join([sender, receiver])
    before = fill(sender)
    received = int(receiver.info().get("cluster_stats_messages_publish_received", 0))

    with receiver.wire() as subscriber:
        subscriber.call("SUBSCRIBE", "new")  # Its node gets all channels that begin like this.
        publish(sender, 300)

        wait_for_value(received + 30_000, lambda: int(receiver.info()["cluster_stats_messages_publish_received"]))
    assert sender.call("DBSIZE") > 0.95 * before and sender.peak_megabytes() < 100


def test_a_node_that_reads_nothing_holds_up_no_publisher_and_gets_a_bounded_buffer(start):
    sender, receiver = (start("apus", *CACHE, "--cluster-node-timeout", 600_000, cluster=True) for _ in "ab")
    join([sender, receiver])
    before = fill(sender)
    receiver.pause()

    publish(sender, 300)

    assert int(sender.info()["total_cluster_links_buffer_limit_exceeded"]) > 0
    assert sender.call("DBSIZE") > 0.95 * before


def test_invalidations_of_evicted_keys_evict_few_further_keys(start, workers):
    node = start("apus", *CACHE, workers=workers)
    before, trackers = fill(node), [node.wire() for _ in range(10)]
    for wire in trackers:
        wire.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON", "BCAST")])

    with reading(trackers[:5]):
        node.call("CONFIG", "SET", "maxmemory", "25mb")
        wait_for(lambda: node.call("DBSIZE") < 0.85 * before)
        wait_for_value(0, lambda: node.client().info("stats")["current_eviction_exceeded_time"])

    assert node.call("DBSIZE") > 0.75 * before


@pytest.mark.parametrize("words", ["SUBSCRIBE news", "MONITOR"])
def test_a_client_that_reads_nothing_evicts_few_keys(start, workers, words):
    node = start("apus", *CACHE, workers=workers)
    before = fill(node)
    with node.wire() as silent:
        silent.call(*words.split())

        publish(node, 25)

        assert node.client().info("memory")["mem_clients_normal"] > 10 << 20
        assert node.call("DBSIZE") > 0.95 * before


def test_a_burst_spares_the_keys_that_were_written_since_the_last_tick(start):
    node = start("apus", *CACHE, "--enable-debug-command", "yes")
    assert node.call("DEBUG", "PAUSE-CRON", 1) == "OK"
    before = fill(node)
    with node.wire() as silent:
        silent.call("SUBSCRIBE", "news")

        publish(node, 15)

    assert node.call("DBSIZE") > 0.95 * before


def test_short_messages_for_a_client_that_reads_nothing_evict_few_keys(start, workers):
    node = start("apus", *CACHE, workers=workers)
    before = fill(node)
    with node.wire() as silent:
        silent.call("SUBSCRIBE", "news")

        for _ in range(30):
            node.call("EVAL", "for _ = 1, 10000 do redis.call('PUBLISH', 'news', '0123456789') end", 0)
        time.sleep(3)  # The server measures its memory once per second, and needs two results.

        assert node.client().info("memory")["mem_clients_normal"] > 5 << 20
        assert node.call("DBSIZE") > 0.95 * before


def test_repeated_bursts_do_not_drain_the_cache(start):
    node = start("apus", *CACHE)
    before = fill(node)

    for _ in range(6):
        with node.wire() as silent:
            silent.call("SUBSCRIBE", "news")
            publish(node, 15)
        wait_for_value(0, lambda: node.client().info("clients")["pubsub_clients"])
        time.sleep(0.15)  # A tick passes without the buffer.

    assert node.call("DBSIZE") > 0.95 * before


@pytest.mark.parametrize(
    "delays", [["DEBUG AOF-FLUSH-SLEEP 5000000"], ["CONFIG SET rdb-key-save-delay 1000", "BGSAVE"]]
)
def test_bytes_that_wait_for_the_disk_evict_few_keys(start, delays):
    logs = "yes" if len(delays) == 1 else "no"
    node = start(
        "apus", *CACHE, "--appendonly", logs, "--auto-aof-rewrite-percentage", 0, "--enable-debug-command", "yes"
    )
    before = fill(node)
    with node.wire(timeout=60) as wire:
        keys = wire.call("KEYS", "*")
        wire.pipeline([line.split() for line in delays])

        for first in range(0, len(keys), 1000):
            wire.pipeline([("SET", key, "y" * 800) for key in keys[first : first + 1000]])
        time.sleep(3)  # The server measures its memory once per second, and needs two results.

        assert wire.call("DBSIZE") > 0.95 * before


def test_writes_wait_for_a_slow_disk(start, workers):
    node = start(
        "apus",
        "--appendonly",
        "yes",
        "--auto-aof-rewrite-percentage",
        0,
        "--enable-debug-command",
        "yes",
        workers=workers,
    )
    node.call("DEBUG", "AOF-FLUSH-SLEEP", 4_000_000)

    with node.wire(timeout=60) as wire:
        for _ in range(1000):
            wire.send(command("SET", "key", "x" * 1_000_000))
            if not select.select([wire.socket], [], [], 1)[0]:
                break
            wire.read()
        else:
            pytest.fail("1 GB of changes wait for the disk")
        node.call("DEBUG", "AOF-FLUSH-SLEEP", 0)

        assert wire.read() == "OK"


@pytest.mark.parametrize("is_exempt", [False, True])
def test_a_reply_ends_at_the_limit_for_all_clients(start, workers, is_exempt):
    node = start("apus", "--maxmemory-clients", "16mb", workers=workers)
    node.call("SET", "key", "x" * 1_000_000)

    with node.wire() as wire:
        if is_exempt:
            assert wire.call("CLIENT", "NO-EVICT", "ON") == "OK"
            assert len(wire.call("MGET", *["key"] * 20)) == 20
        else:
            with pytest.raises(Closed):
                wire.call("MGET", *["key"] * 500)
            assert node.peak_megabytes() < 100

    assert node.client().info("stats")["evicted_clients"] == (0 if is_exempt else 1)


@pytest.mark.parametrize(
    "add, draw", [("SADD k", "SRANDMEMBER"), ("ZADD k 1", "ZRANDMEMBER"), ("HSET k", "HRANDFIELD")]
)
def test_a_hopeless_random_reply_is_given_up_early(start, add, draw):
    node = start("apus")
    node.call(*add.split(), "x" * 1000, *["value"] * add.startswith("HSET"))

    with node.wire() as wire:
        wire.send(command(draw, "k", -(2**26)))
        assert wire.until_closed() == b""

    assert node.peak_megabytes() < 100


def test_large_values_do_not_make_a_reply_of_fields_hopeless(start):
    node = start("apus")
    node.call("HSET", "k", "f" * 1000, "x" * 1_000_000)

    assert len(node.call("HRANDFIELD", "k", -10_000)) == 10_000


@pytest.mark.parametrize("content", ["t, t, t, t", "t, t, string.rep('x', 100000)"])
def test_a_table_that_contains_itself_too_often_is_not_packed(start, content):
    node = start("apus")

    reply = node.call(
        "EVAL", f"local t = {{}} for i, v in ipairs{{{content}}} do t[i] = v end return cmsgpack.pack(t)", 0
    )

    assert "contains itself" in reply and node.peak_megabytes() < 100


@pytest.mark.parametrize("limit", [("maxmemory-clients", "20mb"), ("client-output-buffer-limit", "normal 20mb 0 0")])
@pytest.mark.parametrize("source", ["primary", "file"])
def test_limits_of_replies_do_not_stop_changes_that_were_accepted_before(start, source, limit):
    primary = start("apus", "--appendonly", "yes", "--auto-aof-rewrite-percentage", 0, "--repl-diskless-sync-delay", 0)
    node = primary
    if source == "primary":
        node = start("apus", "--replicaof", "127.0.0.1", primary.port, f"--{limit[0]}", limit[1])
        node.wait_for_link()
    for _ in range(41):
        primary.call("RPUSH", "list", "x" * 1_000_000)

    assert len(primary.call("LPOP", "list", 40)) == 40
    primary.call("SET", "last", "1")

    if source == "file":
        primary.stop()
        node = start("apus", "--dir", primary.folder, "--appendonly", "yes", f"--{limit[0]}", limit[1])
    wait_for_value(1, lambda: node.call("EXISTS", "last"))
    assert node.call("LLEN", "list") == 1
    if source == "primary":
        assert primary.client().info("stats")["sync_full"] == 1
