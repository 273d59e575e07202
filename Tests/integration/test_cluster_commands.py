"""CLUSTER commands in transactions and pipelines, and while other clients list and kill clients."""

import re
import threading
import time

import pytest

from wire import Closed, command, wait_for

WORKERS = [1, 2, 4]

SECONDS = 3
#: A placeholder for the reply to CLUSTER MYID.
MYID = object()


@pytest.fixture
def node(start, workers):
    node = start("apus", cluster=True, workers=workers)
    node.add_slots(0, 16383)
    wait_for(lambda: node.info()["cluster_state"] == "ok", what="the cluster is up")
    return node


@pytest.mark.parametrize("queued, replies", [
    ([("CLUSTER", "MYID")], [MYID]),
    ([("SET", "a", "1"), ("CLUSTER", "MYID"), ("GET", "a")], ["OK", MYID, b"1"]),
    # The slot of the key "a" is 15495.
    ([("SET", "a", "1"), ("CLUSTER", "COUNTKEYSINSLOT", 15495), ("DEL", "a"), ("CLUSTER", "COUNTKEYSINSLOT", 15495)], ["OK", 1, 1, 0]),
], ids=["alone", "between keys", "about keys"])
def test_cluster_commands_work_before_in_and_after_a_transaction(node, queued, replies):
    identifier = node.call("CLUSTER", "MYID")
    replies = [identifier if reply is MYID else reply for reply in replies]

    with node.wire(timeout=5) as wire:
        found = wire.pipeline([("CLUSTER", "MYID"), ("MULTI",), *queued, ("EXEC",), ("CLUSTER", "MYID")])

    assert found == [identifier, "OK", *["QUEUED"] * len(queued), replies, identifier]
    with node.wire(timeout=5) as other:
        assert other.call("CLUSTER", "MYID") == identifier


class RepeatingClients:
    """Threads that each repeat one sequence of commands until the time is over or one of them records a failure."""

    def __init__(self, node):
        self.node = node
        self.identifier = node.call("CLUSTER", "MYID")
        self.end = time.monotonic() + SECONDS
        self.rounds, self.wrong = {}, []

    def run(self, *conversations):
        threads = [threading.Thread(target=self.repeat, args=(talk,), daemon=True) for talk in conversations]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(SECONDS + 15)

    def repeat(self, talk):
        rounds = 0
        try:
            with self.node.wire(timeout=10) as wire:
                while time.monotonic() < self.end and not self.wrong:
                    talk(wire)
                    rounds += 1
        except (OSError, Closed, AssertionError) as error:
            self.wrong.append((talk.__name__, rounds, repr(error)[:300]))
        self.rounds[talk.__name__] = rounds

    # The command sequences that `run` repeats

    def rename(self, wire):
        """Changes the client's name directly after CLUSTER commands, to names of different lengths."""
        names = [("CLIENT", "SETNAME", "s" * 24), ("MULTI",), ("DISCARD",), ("CLIENT", "SETNAME", "l" * 70)]
        asked = b"".join(command(*words) for words in [("CLUSTER", "MYID"), *names * 10])
        answered = b"$40\r\n%s\r\n" % self.identifier + b"+OK\r\n" * 40
        # The bytes are compared as a whole. If each reply were read separately, the server would often be idle.
        wire.send(asked * 100 + command("ECHO", "end"))
        assert wire.until(b"$3\r\nend\r\n") == answered * 100

    def count(self, wire):
        """Runs a command that needs all partitions directly after CLUSTER commands."""
        assert wire.pipeline([("CLUSTER", "MYID"), ("DBSIZE",)] * 10) == [self.identifier, 0] * 10

    def transact(self, wire):
        replies = wire.pipeline([("MULTI",), ("CLUSTER", "MYID"), ("EXEC",)] * 10)
        assert replies == ["OK", "QUEUED", [self.identifier]] * 10, replies

    def list(self, wire):
        """Checks that every client is listed with a valid name."""
        for lines in wire.pipeline([("CLIENT", "LIST")] * 20):
            names = set(re.findall(r" name=(.*?) age=", lines.decode("latin-1")))
            assert names <= {"", "s" * 24, "l" * 70}, names

    def inform(self, wire):
        text = wire.call("INFO", "everything").decode("latin-1")
        assert "cluster_enabled:1" in text and "connected_clients:" in text, text

    def announce(self, wire):
        """Replaces a text of the configuration that the cluster's thread reads."""
        for name in ("a" * 200, "b" * 20):
            replies = wire.pipeline([("CONFIG", "SET", "cluster-announce-hostname", name), ("CLUSTER", "NODES")])
            assert replies[0] == "OK" and re.search(rb"@\d+(,(a{200}|b{20}|))?[, ]", replies[1]), replies

    def kill(self, wire):
        """Kills a client while its CLUSTER commands run."""
        with self.node.wire() as victim:
            number = victim.call("CLIENT", "ID")
            victim.send(b"CLUSTER MYID\r\nCLUSTER INFO\r\n" * 50)
            assert wire.call("CLIENT", "KILL", "ID", number) == 1
            victim.until_closed()


@pytest.mark.parametrize("others", [["count", "transact", "rename", "kill", "list", "announce"], ["count", "transact"], ["rename", "rename", "list"], ["rename", "count", "inform"]], ids="+".join)
@pytest.mark.slow
def test_cluster_commands_and_commands_about_all_clients_can_run_at_the_same_time(node, others):
    clients = RepeatingClients(node)

    clients.run(*(getattr(clients, name) for name in others))

    assert node.process.poll() is None, "the server ended"
    assert clients.wrong == []
    assert clients.rounds.keys() == set(others), f"some clients still wait; these finished: {clients.rounds}"
    with node.wire(timeout=5) as wire:
        assert wire.call("CLUSTER", "MYID") == clients.identifier


def test_flushslots_refuses_if_a_key_was_written_at_the_same_time(node):
    """Otherwise, the key would be in a slot that no node serves."""
    clients = [node.wire(timeout=5) for _ in range(8)]
    for _ in range(3):
        with node.wire(timeout=5) as wire:
            wire.send(command("CLUSTER", "FLUSHSLOTS"))
            for client in clients:
                client.send(command("SET", "key", "v"))
            flushed, written = wire.read(), [client.read() for client in clients]
            assert "OK" not in written or flushed == "ERR DB must be empty to perform CLUSTER FLUSHSLOTS."
            if flushed == "OK":
                node.add_slots(0, 16383)
                wait_for(lambda: node.info()["cluster_state"] == "ok", what="the cluster is up")
            node.call("DEL", "key")
    for client in clients:
        client.close()


def test_a_transaction_ends_although_its_script_has_received_an_earlier_reply(start, workers):
    node = start("apus", cluster=True, workers=workers)
    with node.wire() as wire:
        replies = wire.pipeline([("MULTI",), ("CLUSTER", "MYID"), ("EVAL", "return redis.call('CLUSTER', 'MYID')", 0), ("EXEC",)])

    assert replies[-1] == [node.id.encode()] * 2
