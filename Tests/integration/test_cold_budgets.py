"""Reads, scripts, moves and restores of cold values cost no key, and stay within the memory."""

import os
import re
import subprocess
import time
from pathlib import Path

import pytest

import tool
from archives import Archive
from gateways import fields, is_error
from nodes import APUS, wait_for_cluster
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
MB = 1 << 20
LIMIT = 16 * MB
TIER = ("--maxmemory", LIMIT, "--tier-dir", "tier", "--enable-protected-configs", "yes", "--rdbcompression", "no")
CACHE = ("--maxmemory-policy", "allkeys-lru")


def figure(node, name):
    return int(fields(node.call("INFO"))[name])


def peak(process):
    found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    return int(found[1]) << 10 if found else 0


def fill(node, count, size, *words):
    """Returns the keys that the node has taken before its first refusal."""
    name, *more = words or ["SET"]
    with node.wire(timeout=60) as wire:
        for number in range(count):
            if is_error(wire.call(name, f"k{number}", *more, os.urandom(size))):
                count = number
                break
    return [f"k{number}" for number in range(count)]


def test_a_read_of_more_than_the_memory_evicts_nothing(start, workers):
    node = start("apus", *TIER, *CACHE, workers=workers)
    keys = fill(node, 800, 50_000)
    node.call("CONFIG", "SET", "debug-tier-delay", 20)
    with node.wire(timeout=60) as reader:
        reader.send(command("MGET", *keys))
        for number in range(100):
            assert node.call("SET", f"new{number}", os.urandom(10_000)) == "OK"
            time.sleep(0.01)
        assert {len(value) for value in reader.read()} == {50_000}
    assert figure(node, "evicted_keys") == figure(node, "tier_blocking_reads") == 0


@pytest.mark.parametrize(
    "words",
    [
        ("EVAL", "for i = 0, 1999 do redis.call('HLEN', 'k' .. i) end", 0),
        ("EVAL", "for i = 0, 1999 do redis.call('HDEL', 'k' .. i, 'rank') end", 0),
        ("SORT", "numbers", "BY", "k*->rank"),
    ],
)
def test_undeclared_keys_are_not_all_in_memory_at_once(start, words):
    node = start("apus", *TIER, "--busy-reply-threshold", 60_000)
    node.call("RPUSH", "numbers", *range(len(fill(node, 2000, 50_000, "HSET", "rank", 1, "body"))))
    before = peak(node.process)
    with node.wire(timeout=60) as wire:
        assert not is_error(wire.call(*words))
    assert peak(node.process) - before < 2 * LIMIT


def test_a_full_node_removes_fields_and_makes_busy_values_hot(start, workers):
    node = start("apus", *TIER, "--tier-size", "32mb", workers=workers)
    keys = fill(node, 10_000, 8000, "HSET", "draft", 1, "body")
    assert len(keys) < 10_000

    def reads():
        before = figure(node, "tier_reads")
        assert all(node.call("HLEN", key) == 2 for key in keys[:200])
        return figure(node, "tier_reads") - before

    wait_for(lambda: reads() == 0, 30)
    assert all(node.call("HDEL", key, "draft") == 1 for key in keys[:2000])
    wait_for(lambda: figure(node, "used_memory") < 1.15 * LIMIT)


def test_a_client_that_waits_for_many_streams_evicts_none(start):
    node = start("apus", *TIER, *CACHE)
    keys = fill(node, 200, 200_000, "XADD", "*", "body")
    with node.wire(timeout=60) as reader:
        reader.send(command("XREAD", "BLOCK", 0, "STREAMS", *keys, *"$" * len(keys)))
        wait_for(lambda: figure(node, "total_blocking_keys") == 200 and figure(node, "used_memory") < 1.15 * LIMIT, 30)
    assert figure(node, "evicted_keys") == 0


def test_a_full_cache_evicts_as_much_as_it_gets(start, workers):
    node = start("apus", *TIER, *CACHE, "--tier-size", "40mb", workers=workers)
    fill(node, 300, 200_000)
    sizes = [node.call("SET", f"new{number}", os.urandom(200_000)) and node.call("DBSIZE") for number in range(200)]
    assert min(sizes) > 0.85 * max(sizes) > 150


@pytest.mark.parametrize("size", [3000, 45_000])
def test_an_arriving_key_evicts_no_key(start, size):
    """The larger list cannot become cold."""
    source, [target] = start("apus"), tool.form(start, 1, *TIER, *CACHE, "--tier-size", "16mb")
    source.call("RPUSH", "list", *(os.urandom(size) for _ in range(100)))
    payload, own = source.call("DUMP", "list"), fill(target, 1000, 10_000)
    replies = [target.call("RESTORE-ASKING", f"moved{number}", 0, payload) for number in range(300_000 // size)]
    time.sleep(0.3)

    assert replies[:2] == ["OK", "OK"] and is_error(replies[-1])
    assert target.call("DBSIZE") == len(own) + replies.count("OK")


@pytest.mark.parametrize("options", [TIER, ("--maxmemory", LIMIT, "--value-compression", "yes")])
def test_a_restore_counts_no_room_that_its_values_cannot_use(start, tmp_path, options):
    [source], [target] = tool.form(start, 1), tool.form(start, 1, *options)
    fill(source, *((5, 5 * MB, "RPUSH") if options == TIER else (2400, 10_000)))
    target.call("SET", "kept", 1)
    tool.run("backup", tmp_path / "backup", "--node", source)

    refusal = tool.run("restore", tmp_path / "backup", "--node", target, "--flush", "--yes", code=1)

    assert "Nothing was changed" in refusal.stderr and target.call("GET", "kept") == b"1"


def test_ten_times_the_memory_is_extracted_and_restored(start, tmp_path):
    archive, backup = Archive(tmp_path), tmp_path / "backup"
    [node] = tool.form(start, 1, *TIER, "--tier-size", 12 * LIMIT, *archive.options)
    assert len(fill(node, 4096, 40 << 10)) == 4096
    archive.catch_up()

    most = 0
    with subprocess.Popen([APUS[0], "archive", "extract", archive.url, backup, "--to", "latest"]) as extraction:
        while extraction.poll() is None:
            most = max(most, peak(extraction))
            time.sleep(0.02)
    tool.run("restore", backup, "--node", node, "--flush", "--yes")

    assert most < 2 * peak(node.process) and node.call("DBSIZE") == 4096


@pytest.mark.parametrize(
    ("words", "size"),
    [(["HSET", "f"], 100_000), (["RPUSH"], 100_000), (["XADD", "*", "f"], 100_000), (["APPEND"], 400_000)],
)
def test_a_save_under_changes_of_large_values_costs_no_key(start, words, size):
    node = start("apus", *TIER, *CACHE)
    keys = fill(node, 3 * LIMIT // size, size, *words)
    name, *more = ["HSET", "g"] if "HSET" in words else words
    with node.wire(timeout=120) as wire:
        replies = wire.pipeline([("BGSAVE",), *((name, key, *more, "x") for key in keys)])
    wait_for(lambda: figure(node, "rdb_bgsave_in_progress") == 0, 120)

    assert not any(map(is_error, replies))
    assert (figure(node, "evicted_keys"), node.call("DBSIZE")) == (0, 3 * LIMIT // size)
    assert fields(node.call("INFO"))["rdb_last_bgsave_status"] == "ok"


def test_many_partitions_need_little_more_memory_to_load_than_one(start):
    """A cluster's file has the keys of one partition after the other, so each leaves a batch that is not full."""
    [node] = tool.form(start, 1, *TIER, "--io-threads", 4)
    empty = peak(node.restart().process)
    wait_for_cluster([node])
    keys = fill(node, 20_000, 4000)
    node.save()

    node.restart()

    wait_for_value(len(keys), lambda: node.call("DBSIZE"), 60)
    assert peak(node.process) - empty < 2 * LIMIT


@pytest.mark.parametrize(("tier_mb", "old_count"), [(100, 2000), (100, 1300), (250, 2000)])
def test_a_full_copy_stays_within_the_memory_of_a_replica(start, workers, tier_mb, old_count):
    """With 1,300 old keys, the tier is less than half full, so it runs full during the first attempt."""
    primary = start("apus", "--repl-diskless-sync-delay", 0, "--rdbcompression", "no")
    replica = start("apus", *TIER, "--tier-size", tier_mb * MB, workers=workers)
    assert len(fill(primary, 2000, 45_000)) == 2000 and len(fill(replica, old_count, 45_000)) == old_count
    before = peak(replica.process)

    replica.call("REPLICAOF", *primary.address)

    replica.wait_for_link(60)
    assert replica.call("DBSIZE") == 2000 and replica.call("GET", "k0") == primary.call("GET", "k0")
    assert ("The tier is too small" in replica.log()) == (tier_mb == 100)
    assert peak(replica.process) - before < 1.5 * LIMIT


def test_a_replica_with_a_full_tier_gets_its_copy_even_if_it_can_write_no_file(start, tmp_path):
    primary, replica = start("apus", "--repl-diskless-sync-delay", 0), start("apus", *TIER, "--tier-size", "20mb")
    primary.call("SET", "new", 1)
    fill(replica, 1000, 45_000)
    assert replica.call("CONFIG", "SET", "dir", tmp_path) == "OK"
    tmp_path.rmdir()

    replica.call("REPLICAOF", *primary.address)

    replica.wait_for_link()
    assert replica.call("KEYS", "*") == [b"new"] and "The tier is too small" in replica.log()
