"""Replies that wait for the disk or for replicas: they arrive while other clients write and replicas reconnect."""

import threading
import time

import pytest

from replicas import connected_nodes
from wire import wait_for

pytestmark = pytest.mark.apus_only

ALWAYS = ["--appendonly", "yes", "--appendfsync", "always"]


class Writers:
    """Clients that write until they are told to end. Each waits for its reply before it writes again."""

    def __init__(self, node, count):
        self.node = node
        self.replies = []
        self.is_ending = threading.Event()
        self.threads = [threading.Thread(target=self._write, args=(number,), daemon=True) for number in range(count)]
        for thread in self.threads:
            thread.start()

    def _write(self, number):
        try:
            with self.node.wire(timeout=10) as wire:
                while not self.is_ending.is_set():
                    self.replies.append(wire.call("SET", f"key:{number}", "v"))
        except Exception as error:  # a timeout, or a lost connection
            self.replies.append(repr(error))

    def end(self):
        """Stops the clients, and returns the set of their distinct replies."""
        self.is_ending.set()
        for thread in self.threads:
            thread.join()
        return set(self.replies)


def test_every_client_gets_its_reply_when_the_disk_has_its_change(start, workers):
    writers = Writers(start("apus", *ALWAYS, workers=workers), 100)
    time.sleep(3)
    assert writers.end() == {"OK"}


def test_a_replica_can_return_while_replies_wait_for_it(start, workers):
    """The replies to a replica's handshake must not wait for the write quorum."""
    options = ["--replica-write-quorum", "1", "--repl-diskless-sync-delay", "0"]
    primary, replica = [start("apus", *ALWAYS, *options, workers=workers) for _ in range(2)]
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for(lambda: primary.call("SET", "k", "v") == "OK", what="writes are accepted")
    writers = Writers(primary, 8)
    for _ in range(20):
        returns = replica.log().count("Successful partial")
        primary.call("CLIENT", "KILL", "TYPE", "replica")
        wait_for(lambda: replica.log().count("Successful partial") > returns, what="the replica is back")
        time.sleep(0.1)
    assert "too few replicas have their changes" not in primary.log()
    assert not [reply for reply in writers.end() if reply != "OK" and not reply.startswith("NOREPLICAS")]


def test_a_write_quorum_does_not_wait_for_the_sync_of_everysec(start, workers):
    primary, _ = connected_nodes(start, workers, "--replica-write-quorum", 1, "--appendonly", "yes")
    wait_for(lambda: primary.call("SET", "counter", 0) == "OK", what="writes are accepted")

    began = time.monotonic()
    assert [primary.call("INCR", "counter") for _ in range(5)] == [1, 2, 3, 4, 5]

    assert time.monotonic() - began < 3
