"""A primary waits for its replicas and hands over before it saves. CLIENT PAUSE does not disturb a shutdown or a failover."""

import os
import resource
import signal
import time

import pytest

from replicas import connected_nodes, info, wait_for_replica
from single_shard import connect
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


class TestHandOver:
    """The node timeout is a minute, so only the shutdown can cause a failover."""

    @staticmethod
    def form(start, *options, workers=None):
        options = ("--cluster-node-timeout", 60_000, "--shutdown-on-sigterm", "save failover", *options)
        primary, replica = connect([start("apus", *options, cluster=True, workers=workers) for _ in range(2)], 1)
        assert primary.call("SET", "k", "old") == "OK"
        wait_for_replica(replica, primary)
        return primary, replica

    @pytest.mark.parametrize("append_only", ["no", "yes"])
    def test_the_save_follows_and_lets_the_node_continue_as_a_replica(self, start, workers, append_only):
        old, new = self.form(start, "--appendonly", append_only, workers=workers)

        assert old.stop() == 0

        assert info(new)["role"] == "master"
        assert old.log().index("Connecting to MASTER") < old.log().index("Saving the final RDB")
        wait_for(lambda: new.call("APPEND", "k", " and new") == 11)
        wait_for_replica(old.start(), new)
        with old.wire() as wire:
            assert wire.pipeline([("READONLY",), ("GET", "k")])[1] == b"old and new"
        assert new.client().info("stats")["sync_full"] == 0

    def test_a_paused_writer_is_redirected(self, start, workers):
        old, new = self.form(start, workers=workers)
        with old.wire() as writer:
            new.pause()
            old.process.send_signal(signal.SIGTERM)
            wait_for(lambda: b"shutdown_in_milliseconds" in old.call("INFO", "server"), what="the shutdown has begun")
            writer.send(command("SET", "k", "new"))
            assert writer.is_quiet()

            new.resume()

            assert writer.read() == Error(f"MOVED 7629 127.0.0.1:{new.port}")
        assert old.wait() == 0

    @pytest.mark.parametrize("index", [0, 1], ids=["primary", "replica"])
    def test_no_client_waits_for_the_save(self, start, workers, index):
        nodes = self.form(start, "--shutdown-on-sigterm", "save failover force", workers=workers)
        assert nodes[0].call("SET", "large", os.urandom(4 << 20)) == "OK"
        wait_for_replica(nodes[1], nodes[0])
        node = nodes[index]
        os.mkfifo(node.folder / f"temp-{node.process.pid}-now.rdb")  # The save stops when this pipe is full.
        with node.wire() as first, node.wire() as second:
            assert first.call("PING") == second.call("PING") == "PONG"
            node.process.send_signal(signal.SIGTERM)

            assert first.is_closed(20) and second.is_closed(20)

        node.wait_for_log("Saving the final RDB")
        with pytest.raises(ConnectionRefusedError):
            node.wire()
        assert node.process.poll() is None

    def test_the_node_saves_and_ends_if_the_successor_does_not_take_over(self, start):
        old, new = self.form(start, "--cluster-manual-failover-timeout", 300)
        with old.wire() as wire:
            assert wire.pipeline([("SET", "k", "last"), ("WAIT", 1, 10_000)]) == ["OK", 1]
        new.pause()

        assert old.stop() == 0

        assert "No replica has taken over" in old.log()
        assert b"last" in (old.folder / "dump.rdb").read_bytes()

    def test_the_node_stays_as_a_replica_if_the_save_fails_afterwards(self, start):
        old, new = self.form(start, "--rdbcompression", "no")
        assert old.call("SET", "large", "x" * (2 << 20)) == "OK"
        resource.prlimit(old.process.pid, resource.RLIMIT_FSIZE, (1 << 20, 1 << 20))

        assert old.call("SHUTDOWN", "SAVE", "FAILOVER") == Error("ERR Errors trying to SHUTDOWN. Check logs.")

        wait_for(lambda: new.call("SET", "k", "new") == "OK")
        wait_for_replica(old, new)
        assert old.call("SET", "k", "lost").startswith("MOVED")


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
