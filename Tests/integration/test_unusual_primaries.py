"""Replicas of a fake primary, which sends inline commands or delays its reply to PSYNC."""

import socket
import threading

import pytest

from nodes import free_port
from wire import command, wait_for

pytestmark = pytest.mark.apus_only

#: An RDB file without keys and without a checksum.
EMPTY_FILE = b"REDIS0010\xff" + bytes(8)


class FakePrimary:
    """Answers PSYNC with an empty snapshot, or with CONTINUE for a known replica. Tests then write to `connection`."""

    def __init__(self):
        self.is_asked_to_continue = threading.Event()
        self.may_continue = threading.Event()
        self.port = free_port()
        self.listener = socket.create_server(("127.0.0.1", self.port))
        self.connection = None
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            connection, _ = self.listener.accept()
            requests = connection.makefile("rb")
            while (words := self._read(requests))[0] != b"PSYNC":
                connection.sendall(b"+PONG\r\n" if words[0] == b"PING" else b"+OK\r\n")
            self.answer(connection, *words[1:])
            self.connection = connection

    def answer(self, connection, history, offset):
        """Answers PSYNC."""
        if history == b"?":
            connection.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(EMPTY_FILE), EMPTY_FILE))
        else:
            self.is_asked_to_continue.set()
            self.may_continue.wait()
            connection.sendall(b"+CONTINUE\r\n")

    def _read(self, requests):
        count = int(requests.readline()[1:])
        return [requests.read(int(requests.readline()[1:]) + 2)[:-2] for _ in range(count)]

    def close(self):
        self.listener.close()
        if self.connection:
            self.connection.close()


def wait_for_link(replica):
    replica.wait_for_link()


@pytest.fixture
def primary():
    fake = FakePrimary()
    yield fake
    fake.close()


def test_a_line_can_arrive_in_two_parts(start, workers, primary):
    replica = start("apus", workers=workers)
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for_link(replica)

    primary.connection.sendall(command("SET", "a", 1) + b"SET b")
    wait_for(lambda: replica.call("GET", "a") == b"1", what="the complete command has run")
    primary.connection.sendall(b" 2\r\n" + command("SET", "c", 3))

    wait_for(lambda: replica.call("GET", "c") == b"3", what="all commands have run")
    assert replica.call("GET", "b") == b"2"


def test_writes_to_a_connecting_replica_do_not_reach_its_own_replicas(start, workers, primary):
    options = ["--replica-read-only", "no", "--repl-diskless-sync-delay", "0"]
    replica, last = [start("apus", *options, workers=workers) for _ in range(2)]
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for_link(replica)
    primary.connection.sendall(command("SET", "a", 1))
    wait_for(lambda: replica.call("GET", "a") == b"1", what="the first change has arrived")
    assert replica.call("REPLICAOF", "NO", "ONE") == "OK"

    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    assert primary.is_asked_to_continue.wait(10)
    assert replica.call("SET", "local", "x" * 1000) == "OK"
    primary.may_continue.set()
    wait_for_link(replica)
    assert last.call("REPLICAOF", "127.0.0.1", replica.port) == "OK"
    wait_for_link(last)

    for number in range(3):
        primary.connection.sendall(command("SET", "b", number))
        wait_for(lambda: last.call("GET", "b") == b"%d" % number, what="the last replica follows")
