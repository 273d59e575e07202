"""Clients and servers for tests of blocking commands.

A test module imports the fixtures `node`, `valkey` and `pool` by their names.
"""

import contextlib

import pytest

from wire import command, wait_for

#: Keys in different slots.
KEYS = ["a", "b", "c", "d"]


@pytest.fixture(scope="module")
def valkey(lasting):
    return lasting("valkey", "--enable-debug-command", "yes")


@pytest.fixture(params=["apus", "valkey"])
def node(request, lasting_server, valkey, workers):
    """A server without keys. A test with this fixture runs with the server under test, and with Valkey."""
    if request.param == "valkey" and workers != 1:
        pytest.skip("Valkey is the same for any number of workers")
    chosen = lasting_server if request.param == "apus" else valkey
    chosen.call("FLUSHALL")
    return chosen


class ClientPool:
    """Opens connections to a node, and closes them at the end of the `with` block."""

    def __init__(self, node):
        self.node = node
        self.stack = contextlib.ExitStack()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stack.close()

    def client(self, version=2):
        wire = self.stack.enter_context(self.node.wire())
        if version == 3:
            wire.call("HELLO", 3)
        return wire

    def waiting(self, *words, version=2):
        """Sends a blocking command over a new connection, and returns the connection once the client is blocked."""
        before = self.blocked()
        wire = self.client(version)
        wire.send(command(*words))
        wait_for(lambda: self.blocked() == before + 1, what=f"{words!r} waits")
        return wire

    def blocked(self):
        return self.node.client().info("clients")["blocked_clients"]

    def counts(self, *names):
        """Returns some fields of INFO clients."""
        info = self.node.client().info("clients")
        return {name: info[name] for name in names}


@pytest.fixture
def pool(node):
    with ClientPool(node) as pool:
        yield pool
