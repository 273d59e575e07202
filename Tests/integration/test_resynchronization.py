"""Full resynchronization while the primary serves clients: with ten replicas at once, and with a stopped replica."""

import threading

import pytest

from replicas import info, wait_for_replica
from stopwatch import Stopwatch
from wire import wait_for

pytestmark = pytest.mark.apus_only

OPTIONS = ["--repl-diskless-sync-delay", "0", "--repl-timeout", "60"]


class Writer(threading.Thread):
    """Changes keys until it is stopped, and notes the longest time that a command took."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.longest, self.count = node, 0, 0
        self.must_stop = threading.Event()
        self.start()

    def run(self):
        with self.node.wire(timeout=30) as wire:
            while not self.must_stop.is_set():
                with Stopwatch(self.node) as watch:
                    wire.call("SET", f"key:{self.count % 1000}", self.count)
                self.longest = max(self.longest, watch.own)
                self.count += 1

    def stop(self):
        self.must_stop.set()
        self.join()


@pytest.fixture
def primary(start, workers):
    """A primary with 200 MB of data."""
    node = start("apus", *OPTIONS, "--enable-debug-command", "yes", workers=workers)
    with node.wire(timeout=60) as wire:
        assert wire.call("DEBUG", "POPULATE", 200_000, "old", 1000) == "OK"
    return node


@pytest.mark.slow
def test_ten_replicas_at_once_share_a_snapshot(primary, start):
    replicas = [start("apus", *OPTIONS, "--enable-debug-command", "yes", workers=1) for _ in range(10)]
    writer = Writer(primary)
    for replica in replicas:
        replica.call("REPLICAOF", "127.0.0.1", primary.port)
    for replica in replicas:
        wait_for(lambda: info(replica)["master_link_status"] == "up", seconds=120, what="the replica has its data")
    writer.stop()

    for replica in replicas:
        wait_for_replica(replica, primary)
    digest = primary.call("DEBUG", "DIGEST", "WITHTIMES")
    assert primary.log().count("Starting BGSAVE for SYNC") <= 3
    assert writer.count > 100
    assert writer.longest < 2
    for replica in replicas:
        assert replica.call("DEBUG", "DIGEST", "WITHTIMES") == digest


@pytest.mark.slow
def test_a_replica_that_does_not_read_its_snapshot_is_given_up(primary, start):
    primary.call("CONFIG", "SET", "repl-timeout", 3)
    slow, quick = [start("apus", *OPTIONS, workers=1) for _ in range(2)]
    slow.call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for(lambda: "Full resync" in slow.log(), what="the snapshot begins")
    slow.pause()
    try:
        writer = Writer(primary)
        quick.call("REPLICAOF", "127.0.0.1", primary.port)
        wait_for(lambda: info(quick)["master_link_status"] == "up", seconds=60, what="the other replica has its data")
        writer.stop()
        assert writer.longest < 2
    finally:
        slow.resume()

    wait_for_replica(slow, primary)
    wait_for_replica(quick, primary)
    assert slow.call("DBSIZE") == quick.call("DBSIZE") == primary.call("DBSIZE")


@pytest.mark.parametrize("kinds", [("apus", "apus"), ("apus", "valkey"), ("valkey", "apus")], ids="<-".join)
@pytest.mark.parametrize("diskless", ["yes", "no"])
def test_a_snapshot_has_the_expiries_of_fields(start, kinds, diskless):
    primary, replica = (start(kind, "--repl-diskless-sync", diskless, "--repl-diskless-sync-delay", 0) for kind in kinds)
    assert primary.call("HSETEX", "hash", "EXAT", 4_000_000_000, "FIELDS", 1, "field", "value") == 1

    replica.call("REPLICAOF", *primary.address)
    replica.wait_for_link()

    assert replica.call("HEXPIRETIME", "hash", "FIELDS", 1, "field") == [4_000_000_000]
