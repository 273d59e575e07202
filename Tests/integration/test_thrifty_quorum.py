"""With a write quorum, one replica gets each write at once. The other replica and the file get batches."""

import time
from pathlib import Path

import pytest

from gateways import fields
from wire import wait_for

pytestmark = pytest.mark.apus_only

OPTIONS = ["--replica-write-quorum", 1, "--repl-diskless-sync-delay", 0, "--appendonly", "yes"]
WRITE_COUNT = 500


@pytest.fixture
def shard(start, workers):
    primary, *replicas = (start("apus", *OPTIONS, workers=workers) for _ in range(3))
    for replica in replicas:
        assert replica.call("REPLICAOF", primary.host, primary.port) == "OK"
    for replica in replicas:
        replica.wait_for_link()
    with primary.wire() as wire:
        wait_for(lambda: wire.pipeline([("SET", "key", 0), ("WAIT", 2, 100)]) == ["OK", 2])
    return primary, replicas


def read_count(node):
    return int(fields(node.call("INFO", "stats"))["total_reads_processed"])


def file_write_count(node):
    tasks = Path(f"/proc/{node.process.pid}/task").iterdir()
    disk = next(task for task in tasks if (task / "comm").read_text() == "disk\n")
    return int(dict(line.split(": ") for line in (disk / "io").read_text().splitlines())["syscw"])


def write(primary):
    """Returns the seconds that the writes have taken."""
    start = time.monotonic()
    with primary.wire() as wire:
        for number in range(WRITE_COUNT):
            assert wire.call("SET", "key", number) == "OK"
    return time.monotonic() - start


def test_the_replicas_get_one_message_for_each_write_and_batches(shard):
    primary, replicas = shard
    before = sum(map(read_count, replicas))

    seconds = write(primary)

    # Both get a write whose answer is a millisecond late, and a batch every 10 ms.
    assert sum(map(read_count, replicas)) - before <= WRITE_COUNT + 1100 * seconds + 10


def test_each_replica_gets_the_last_write_although_no_other_follows(shard):
    primary, replicas = shard

    write(primary)

    wait_for(lambda: all(replica.call("GET", "key") == b"%d" % (WRITE_COUNT - 1) for replica in replicas), 5)


def test_writes_go_on_while_either_replica_is_stopped(shard):
    primary, replicas = shard
    for stopped, other in replicas, reversed(replicas):
        stopped.pause()
        write(primary)
        assert other.call("GET", "key") == b"%d" % (WRITE_COUNT - 1)
        stopped.resume()


def test_the_file_gets_a_batch_every_20_ms(shard):
    primary, _ = shard
    before = file_write_count(primary)

    seconds = write(primary)

    assert file_write_count(primary) - before <= 50 * seconds + 10


def test_waitaof_covers_the_last_batch(shard):
    primary, replicas = shard
    write(primary)

    with primary.wire() as wire:
        assert wire.pipeline([("SET", "key", "last"), ("WAITAOF", 1, 2, 0)]) == ["OK", [1, 2]]

    for node in primary, *replicas:
        assert any(b"last" in part.read_bytes() for part in node.folder.glob("appendonlydir/*"))
