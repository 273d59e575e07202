"""A server without free file descriptors accepts waiting connections later."""

import contextlib
import os
import resource
import socket
import time

import pytest

from nodes import IS_APUS
from wire import wait_for

ROOM = 5
#: The number of descriptors that Apus keeps for files.
SPARE = 8 if IS_APUS else 0


def test_waiting_connections_are_accepted_when_descriptors_are_free_again(start, workers):
    node = start("apus", workers=workers)
    most = node.descriptor_count() + ROOM
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (most + SPARE,) * 2)
    with contextlib.ExitStack() as stack:
        served = [stack.enter_context(node.wire()) for _ in range(ROOM)]
        assert [wire.call("PING") for wire in served] == ["PONG"] * ROOM
        # The kernel completes these connections, but the server has no descriptors for them.
        waiting = [stack.enter_context(node.wire()) for _ in range(3)]
        for wire in waiting:
            wire.send(b"PING\r\n")
            assert wire.is_quiet(0.1)

        for wire in served:
            wire.close()

        # No other client connects in the meantime.
        assert [wire.read() for wire in waiting] == ["PONG"] * 3
    wait_for(lambda: node.descriptor_count() == most - ROOM, what="all descriptors are free again")


def test_the_cluster_bus_accepts_a_waiting_connection_later(start):
    node = start("apus", cluster=True)
    idle = node.descriptor_count()
    # The limit applies to the numbers of descriptors, and those in use can have gaps.
    first_free = min(set(range(idle + 1)) - set(map(int, os.listdir(f"/proc/{node.process.pid}/fd"))))
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (first_free + 1 + SPARE,) * 2)
    with node.wire() as client:
        assert client.call("PING") == "PONG"
        bus = socket.create_connection((node.host, node.port + 10000))
        time.sleep(0.3)
        assert node.descriptor_count() == idle + 1

    wait_for(lambda: node.descriptor_count() == idle + 1, what="the connection is accepted")
    bus.close()
    wait_for(lambda: node.descriptor_count() == idle, what="its descriptor is free again")


@pytest.mark.apus_only
def test_connections_cannot_take_the_descriptors_for_nodes_conf(start):
    node = start("apus", cluster=True)
    most = node.descriptor_count() + 30
    resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (most, most))
    with node.wire() as client, contextlib.ExitStack() as stack:
        assert client.call("PING") == "PONG"
        for port in [node.port + 10000, node.port] * 30:
            stack.enter_context(socket.create_connection((node.host, port)))
        node.wait_for_log("Too many open files")

        assert client.call("CLUSTER", "BUMPEPOCH") == "BUMPED 1"

        assert "currentEpoch 1" in (node.folder / "nodes.conf").read_text()
