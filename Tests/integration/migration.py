"""A server that answers MIGRATE as a test wants, for targets that fail or are slow.

A test module imports the fixture `target` by its name.
"""

import socket
import threading
import time

import pytest


class Target:
    """A fake target of MIGRATE. Each step is a function `step(target, connection)` that handles one connection."""

    def __init__(self, *steps):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.received = b""
        self.steps = steps
        self.connections = []
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def _serve(self):
        for step in self.steps:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            self.connections.append(connection)
            connection.settimeout(10)
            step(self, connection)

    def receive(self, connection, until=b"REPLACE\r\n"):
        """Reads until the received bytes end with `until`, or the connection is closed."""
        while not self.received.endswith(until):
            data = connection.recv(1 << 16)
            if not data:
                return
            if not self.received and b"SELECT" in data:
                connection.sendall(b"+OK\r\n")  # Apus omits SELECT unless the database changes.
            self.received += data

    def close(self):
        self.listener.close()
        for connection in self.connections:
            connection.close()


@pytest.fixture
def target(request):
    """target(step, ...) starts a server that runs one step per connection."""
    made = []

    def make(*steps):
        made.append(Target(*steps))
        return made[-1]

    yield make
    for one in made:
        one.close()


def silent(target, connection):
    """Reads the request, and does not answer its RESTORE."""
    target.receive(connection)


def hangs_up_at_once(target, connection):
    connection.close()


def hangs_up_after_reading(target, connection):
    target.receive(connection)
    connection.close()


def hangs_up_in_the_middle_of_an_answer(target, connection):
    target.receive(connection)
    connection.sendall(b"+O")
    connection.close()


def answers(*lines, after=0):
    def step(target, connection):
        target.receive(connection)
        time.sleep(after)
        connection.sendall(b"".join(lines))
    return step
