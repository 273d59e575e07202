"""The directives that set options of sockets."""

import grp
import os
import socket
import subprocess

import pytest

from nodes import preloading
from replicas import connected_nodes, info
from wire import Wire, wait_for_value

pytestmark = pytest.mark.apus_only


def sockets(*arguments):
    return subprocess.run(["ss", "-Hn", *arguments], capture_output=True, text=True, check=True).stdout


def test_a_replica_connects_from_its_source_address(start):
    primary, _ = connected_nodes(start, 1, "--bind-source-addr", "127.0.0.5")

    assert info(primary)["slave0"].startswith("ip=127.0.0.5,")


def test_a_bus_link_comes_from_the_source_address(start):
    node = start("apus", "--bind-source-addr", "127.0.0.5", cluster=True)
    with socket.create_server(("127.0.0.1", 0)) as bus:
        bus.settimeout(20)
        node.call("CLUSTER", "MEET", "127.0.0.1", 1, bus.getsockname()[1])

        assert bus.accept()[1][0] == "127.0.0.5"


def test_waiting_connections_are_accepted_in_later_turns(start, workers):
    node = start("apus", "--max-new-connections-per-cycle", 1, workers=workers)
    node.pause()
    wires = [node.wire() for _ in range(50)]
    node.resume()

    assert [wire.call("PING") for wire in wires] == ["PONG"] * 50


def test_the_unix_socket_gets_its_group(start):
    group = grp.getgrgid(1 if os.getuid() == 0 else max([os.getgid(), *os.getgroups()]))
    node = start("apus", "--unixsocket", "socket", "--unixsocketgroup", group.gr_name)

    assert (node.folder / "socket").stat().st_gid == group.gr_gid


def test_the_server_does_not_start_with_an_unknown_group(start):
    node = start("apus", "--unixsocket", "socket", "--unixsocketgroup", "no-such-group", start=False).launch()

    assert node.wait() == 1
    assert "Failed opening Unix socket: group no-such-group" in node.log()


@pytest.mark.not_in_sample
def test_listening_sockets_get_the_mark(start):
    with socket.socket() as probe:
        try:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, 1)
        except PermissionError:
            pytest.skip("this user may not mark sockets")
    node = start("apus", "--socket-mark-id", 42)

    assert "fwmark:0x2a" in sockets("-lte", f"sport = {node.port}")


def test_replication_uses_multipath_tcp(start):
    try:
        socket.socket(proto=socket.IPPROTO_MPTCP).close()
    except OSError:
        pytest.skip("the kernel has no Multipath TCP")
    primary, replica = connected_nodes(start, 1, "--mptcp", "yes", "--repl-mptcp", "yes")

    assert b"MPTCP\0" in protocols(primary)
    replica.call("CONFIG", "SET", "port", 0)
    assert b"MPTCP\0" in protocols(replica), "only the link to the primary is left"


def protocols(node):
    """Returns the names of the protocols of a server's sockets."""
    found = set()
    for entry in os.scandir(f"/proc/{node.process.pid}/fd"):
        try:
            found.add(os.getxattr(entry.path, "system.sockprotoname"))
        except OSError:
            pass  # The descriptor is not a socket, or was closed meanwhile.
    return found


@pytest.mark.parametrize("seconds", [0, 100])
def test_connections_have_a_keepalive_timer_as_configured(start, seconds):
    node = start("apus", "--tcp-keepalive", seconds)
    with node.wire() as wire:
        wire.call("PING")

        # Until the reply is acknowledged, `ss` shows the timer for retransmissions.
        wait_for_value(False, lambda: "timer:(on" in sockets("-to", f"sport = :{node.port}"))
        assert ("keepalive" in sockets("-to", f"sport = :{node.port}")) == (seconds > 0)


def test_new_connections_get_a_changed_keepalive_time(start):
    node = start("apus")
    for seconds, timer in (630, "keepalive,10min"), (0, None), (1230, "keepalive,20min"), (40_000, "keepalive,54"):
        node.call("CONFIG", "SET", "tcp-keepalive", seconds)
        for _ in range(3):
            with node.wire() as wire:
                wire.call("PING")
                ends = f"sport = :{node.port} and dport = :{wire.socket.getsockname()[1]}"
                wait_for_value(False, lambda ends=ends: "timer:(on" in sockets("-to", ends))
                assert timer in sockets("-to", ends) if timer else "keepalive" not in sockets("-to", ends)


def test_listening_sockets_get_the_backlog(start):
    node = start("apus", "--tcp-backlog", 77)

    assert sockets("-tl", f"sport = :{node.port}").split()[2] == "77"


@pytest.mark.parametrize("limit", [1, 20])
def test_a_turn_accepts_a_limited_number_of_plain_connections(start, limit):
    node = start("apus", "--max-new-connections-per-cycle", limit, "--bind", "127.0.0.1 127.0.0.2")
    first = node.wire()
    before = first.descriptor()
    node.pause()
    waiting = [node.wire() for _ in range(40)]
    other = Wire(("127.0.0.2", node.port))
    node.resume()

    # Descriptors show the order of acceptance. The server may also have a file open for a moment.
    assert other.descriptor() - before - 1 == pytest.approx(limit, abs=3)
    assert waiting[-1].call("PING") == "PONG"


@pytest.mark.parametrize("disables", ["yes", "no"])
def test_the_link_to_a_replica_can_use_delays(start, tmp_path, disables):
    """A preloaded library reports each call that switches TCP_NODELAY off."""
    source = r"""
        #include <stdio.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        int setsockopt(int file, int level, int name, const int *value, unsigned size) {
            if (level == 6 && name == 1 && !*value) dprintf(1, "delays are on\n");
            return syscall(SYS_setsockopt, file, level, name, value, size);
        }
    """
    primary = start("apus", "--repl-disable-tcp-nodelay", disables, "--repl-diskless-sync-delay", 0, start=False)
    primary.start(env=preloading(source, tmp_path))

    start("apus", "--replicaof", primary.host, primary.port).wait_for_link()

    assert ("delays are on" in primary.log()) == (disables == "yes")
