"""A primary waits for its replicas before it shuts down. CLIENT PAUSE does not disturb a shutdown or a failover."""

import signal
import time

import pytest

from replicas import connected_nodes, info
from wire import Error, command, wait_for

pytestmark = pytest.mark.apus_only


@pytest.fixture
def paused_replica(start, workers):
    """A primary, and a replica that is stopped and lacks a change."""
    primary, replica = connected_nodes(start, workers)
    replica.pause()
    primary.call("SET", "k", "x" * (30 << 20))
    yield primary, replica
    replica.resume()


def test_a_shutdown_waits_for_replicas(paused_replica):
    primary, replica = paused_replica
    primary.process.send_signal(signal.SIGTERM)
    wait_for(lambda: b"shutdown_in_milliseconds" in primary.call("INFO", "server"), what="the shutdown has begun")
    time.sleep(0.5)
    assert primary.process.poll() is None

    replica.resume()

    assert primary.wait() == 0
    assert replica.call("STRLEN", "k") == 30 << 20
    assert "1 of 1 replicas are in sync" in primary.log()


def test_a_shutdown_can_be_aborted_while_it_waits(paused_replica):
    primary, _ = paused_replica
    assert primary.call("SHUTDOWN", "ABORT") == Error("ERR No shutdown in progress.")
    with primary.wire() as first, primary.wire() as second, primary.wire() as writer:
        first.send(command("SHUTDOWN"))
        wait_for(lambda: b"shutdown_in_milliseconds" in primary.call("INFO", "server"), what="the shutdown has begun")
        writer.send(command("SET", "other", 1))
        assert writer.is_quiet()

        assert second.call("SHUTDOWN", "ABORT") == "OK"

        assert first.read() == Error("ERR Errors trying to SHUTDOWN. Check logs.")
        assert writer.read() == "OK"


def test_a_shutdown_waits_no_longer_than_its_timeout(paused_replica):
    primary, _ = paused_replica
    assert primary.call("CONFIG", "SET", "shutdown-timeout", 1) == "OK"
    began = time.monotonic()
    primary.process.send_signal(signal.SIGTERM)
    assert primary.wait() == 0
    assert time.monotonic() - began > 0.9
    assert "Lagging replica" in primary.log()


def test_a_second_sigterm_changes_nothing(paused_replica):
    primary, replica = paused_replica
    for _ in range(2):
        primary.process.send_signal(signal.SIGTERM)
        time.sleep(0.3)
    assert primary.process.poll() is None

    replica.resume()

    assert primary.wait() == 0
    assert replica.call("STRLEN", "k") == 30 << 20


def test_a_confirmation_of_an_impossible_offset_is_ignored(start, workers):
    primary = start("apus", "--repl-diskless-sync-delay", "0", "--shutdown-timeout", 1, workers=workers)
    with primary.wire() as replica:
        replica.send(command("SYNC"))
        wait_for(lambda: info(primary)["connected_slaves"] == "1", what="the replica is known")
        for offset in (-1 << 63, -1, (1 << 63) - 1):
            replica.send(command("REPLCONF", "ACK", offset, "FACK", offset))
        primary.call("SET", "k", "v")

        assert primary.stop() == 0


class TestPauses:
    """The pauses of CLIENT PAUSE, FAILOVER and SHUTDOWN are independent of each other."""

    def test_client_pause_ends_during_a_failover(self, paused_replica):
        primary, _ = paused_replica
        assert primary.call("FAILOVER", "TIMEOUT", 1000) == "OK"
        assert primary.call("CLIENT", "PAUSE", 10) == "OK"
        assert primary.call("PING") == "PONG"
        assert primary.call("REPLICAOF", "NO", "ONE") == Error("ERR REPLICAOF not allowed while failing over.")

        assert primary.call("SET", "other", 1) == "OK"

        assert "FAILOVER is aborted" in primary.log()

    def test_client_unpause_does_not_allow_writes_during_a_shutdown(self, paused_replica):
        primary, replica = paused_replica
        with primary.wire() as first, primary.wire() as writer:
            first.send(command("SHUTDOWN"))
            wait_for(lambda: b"shutdown_in_milliseconds" in primary.call("INFO", "server"), what="the shutdown has begun")
            assert primary.call("CLIENT", "UNPAUSE") == "OK"
            writer.send(command("SET", "other", 1))
            assert writer.is_quiet()

            replica.resume()

            assert primary.wait() == 0
        assert replica.call("DBSIZE") == 1
