"""Events that could make a replica differ from its primary: MIGRATE during a failover, failed commands, a failed disk."""

import threading

import pytest

from migration import target
from replicas import connected_nodes, info, wait_for_replica
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


class TestRunningMigrate:
    @pytest.fixture(autouse=True)
    def migrating(self, start, workers, target):
        """The primary has sent its only key. The target answers when `may_answer` is set."""
        def answer(target, connection):
            target.receive(connection)
            self.may_answer.wait(30)
            connection.sendall(b"+OK\r\n")

        self.may_answer, other = threading.Event(), target(answer)
        self.primary, self.replica = connected_nodes(start, workers)
        self.primary.call("SET", "key", "value")
        wait_for_replica(self.replica, self.primary)
        with self.primary.wire() as self.wire:
            self.wire.send(command("MIGRATE", "127.0.0.1", other.port, "key", 0, 30_000, "REPLACE"))
            wait_for(lambda: other.received.endswith(b"REPLACE\r\n"), what="the key was sent")
            yield

    def sizes(self):
        return [node.client().info("keyspace").get("db0", {"keys": 0})["keys"] for node in (self.primary, self.replica)]

    def test_the_key_stays_until_a_pause_ends(self):
        self.primary.call("CLIENT", "PAUSE", 60_000, "WRITE")
        self.may_answer.set()
        assert self.wire.is_quiet() and self.sizes() == [1, 1]

        self.primary.call("CLIENT", "UNPAUSE")
        assert self.wire.read() == "OK"
        wait_for_value([0, 0], self.sizes)

    def test_a_planned_failover_waits_for_the_removal(self):
        assert self.primary.call("FAILOVER") == "OK"
        assert self.wire.is_quiet() and info(self.primary)["role"] == "master"
        self.may_answer.set()

        assert self.wire.read() == "OK"
        wait_for_replica(self.primary, self.replica)
        assert self.sizes() == [0, 0]

    def test_a_replaced_primary_keeps_the_key(self):
        self.replica.call("REPLICAOF", "NO", "ONE")
        self.primary.call("REPLICAOF", *self.replica.address)
        self.may_answer.set()

        assert self.wire.read().startswith("READONLY")
        wait_for_replica(self.primary, self.replica)
        assert self.sizes() == [1, 1]


@pytest.mark.parametrize("behavior, read_only, ends", [
    ("ignore", "yes", False), ("panic", "yes", True), ("panic-on-replicas", "yes", True), ("panic", "no", False),
])
def test_a_command_of_the_primary_fails(start, behavior, read_only, ends):
    primary, replica = connected_nodes(start, 1, "--propagation-error-behavior", behavior, "--replica-read-only", "no")
    replica.call("SET", "key", "string")
    replica.call("CONFIG", "SET", "replica-read-only", read_only)

    primary.call("LPUSH", "key", "element")

    replica.wait_for_log("WRONGTYPE")
    assert replica.wait() == 1 if ends else replica.call("PING") == "PONG"


def test_the_log_names_each_failed_command(start):
    primary, replica = connected_nodes(start, 1, "--replica-read-only", "no")
    replica.call("MSET", "incrby", "string", "lpush", "string")

    for name in "incrby", "lpush":
        with primary.wire() as wire:
            wire.pipeline([(name, name, 1), ("SET", "other", 1)])
        replica.wait_for_log(f"The command '{name}' of the primary has failed")


@pytest.mark.parametrize("behavior, line", [("panic", "The server ends"), ("panic-on-replicas", "Ready to accept")])
def test_a_command_of_the_append_only_file_fails(start, behavior, line):
    node = start("apus", "--appendonly", "yes", "--propagation-error-behavior", behavior, start=False)
    (node.folder / "appendonly.aof").write_bytes(command("SET", "key", "string") + command("LPUSH", "key", "element"))

    node.launch().wait_for_log(line)


def test_an_error_that_a_script_catches_is_no_failure(start):
    node = start("apus", "--appendonly", "yes", "--propagation-error-behavior", "panic", start=False)
    script = command("EVAL", "redis.pcall('LPUSH', KEYS[1], 'element')", 1, "key")
    (node.folder / "appendonly.aof").write_bytes(command("SET", "key", "string") + script)

    assert node.start().call("GET", "key") == b"string"


@pytest.mark.parametrize("ignores", ["yes", "no"])
def test_a_replica_cannot_save(start, ignores):
    primary, replica = connected_nodes(start, 1, "--replica-ignore-disk-write-errors", ignores, "--save", "3600 1")
    wait_for(lambda: replica.client().info("persistence")["rdb_saves"] > 0, what="the replica has saved the snapshot")
    (replica.folder / "dump.rdb").unlink()
    (replica.folder / "dump.rdb").mkdir()
    replica.call("BGSAVE")
    wait_for(lambda: replica.call("PING").startswith("MISCONF"))

    primary.call("SET", "key", "value")

    if ignores == "yes":
        wait_for_value(b"value", lambda: replica.call("GET", "key"))
    else:
        assert replica.wait() == 1
