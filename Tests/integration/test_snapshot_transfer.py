"""The way of a snapshot from a primary to a replica: through files, or from memory to memory."""

import pytest

from replicas import info, wait_for_replica
from wire import command, wait_for

pytestmark = pytest.mark.apus_only

KEYS = 4000


@pytest.fixture
def primary(start, workers):
    """A primary whose snapshot takes more than four seconds."""
    options = ["--repl-diskless-sync-delay", 0, "--rdbcompression", "no", "--rdb-key-save-delay", 1000]
    node = start("apus", *options, "--enable-debug-command", "yes", workers=workers)
    node.call("DEBUG", "POPULATE", KEYS, "key", 1000)
    return node


def follow(start, primary, *options):
    return start("apus", "--replicaof", "127.0.0.1", primary.port, *options)


@pytest.mark.parametrize("mode", ["swapdb", "on-empty-db", "flush-before-load"])
def test_diskless_loading_needs_no_file_and_keeps_nothing_of_a_broken_transfer(start, primary, mode):
    replica = follow(start, primary, "--repl-diskless-load", mode)
    persistence = lambda: replica.client().info("persistence")

    wait_for(lambda: persistence()["loading"] and persistence()["rdb_last_load_keys_loaded"] > 0)
    assert primary.client().info("persistence")["rdb_bgsave_in_progress"]
    assert not list(replica.folder.glob("*.rdb*"))
    primary.kill()

    wait_for(lambda: not persistence()["loading"])
    assert replica.call("DBSIZE") == 0


@pytest.mark.parametrize(("deletes", "files"), [("no", ["dump.rdb"]), ("yes", [])])
def test_the_snapshot_becomes_the_rdb_file_unless_rdb_del_sync_files_is_set(start, primary, deletes, files):
    primary.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    replica = follow(start, primary, "--repl-diskless-load", "disabled", "--rdb-del-sync-files", deletes)

    wait_for_replica(replica, primary)

    assert [path.name for path in replica.folder.glob("*.rdb*")] == files
    assert replica.client().info("stats")["total_net_repl_input_bytes"] > KEYS * 1000
    assert primary.client().info("stats")["total_net_repl_output_bytes"] > KEYS * 1000


@pytest.mark.slow
@pytest.mark.alone
def test_a_replica_waits_for_a_file_that_takes_longer_than_its_timeout(start, primary):
    primary.call("CONFIG", "SET", "repl-diskless-sync", "no")
    replica = follow(start, primary, "--repl-timeout", 3)

    replica.wait_for_link(20)

    assert primary.client().info("stats")["sync_full"] == 1


def test_a_snapshot_ends_when_its_last_replica_is_gone(start, primary):
    primary.call("DEBUG", "POPULATE", 10 * KEYS, "more", 1000)
    replica = follow(start, primary)
    wait_for(lambda: primary.client().info("persistence")["current_save_keys_processed"] > 0)

    replica.call("REPLICAOF", "NO", "ONE")

    wait_for(lambda: not primary.client().info("persistence")["rdb_bgsave_in_progress"], 5)


def test_wait_covers_the_change_of_a_blocked_command(start, primary):
    primary.call("FLUSHALL")
    replica = follow(start, primary)
    wait_for_replica(replica, primary)
    replica.pause()
    with primary.wire() as wire:
        wire.send(command("BLPOP", "list", 0))
        wait_for(lambda: primary.client().info("clients")["blocked_clients"])
        primary.call("LPUSH", "list", "a")
        wire.read()

        assert wire.call("WAIT", 1, 100) == 0


def test_a_replica_that_falls_behind_during_its_snapshot_is_closed(primary):
    primary.call("CONFIG", "SET", "rdb-key-save-delay", 10_000, "repl-backlog-size", "16kb")
    primary.call("CONFIG", "SET", "client-output-buffer-limit", "replica 100kb 0 0")
    with primary.wire() as replica:
        replica.call("REPLCONF", "capa", "eof")
        replica.send(command("PSYNC", "?", -1))
        replica.until(b"+FULLRESYNC")

        for _ in range(40):
            primary.call("SET", "k", "x" * 100_000)

        wait_for(lambda: info(primary)["connected_slaves"] == "0", seconds=4)


def test_undeclared_keys_of_a_script_are_copied_before_they_change(start, primary):
    replica = follow(start, primary)
    wait_for(lambda: primary.client().info("persistence")["current_save_keys_processed"] > 0)

    primary.call("EVAL", f"for number = 0, {KEYS - 1} do redis.call('APPEND', 'key:' .. number, 'x') end", 0)
    assert primary.client().info("persistence")["rdb_bgsave_in_progress"]
    primary.call("CONFIG", "SET", "rdb-key-save-delay", 0)

    wait_for_replica(replica, primary)
    with replica.wire() as wire:
        assert set(wire.pipeline([("STRLEN", f"key:{number}") for number in range(KEYS)])) == {1001}


class TestSharingASave:
    @pytest.fixture(autouse=True)
    def let_replicas_wait(self, primary):
        primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 1000, "rdb-key-save-delay", 0)

    def wait_for_request(self, primary, number=1):
        wait_for(lambda: primary.client().info("stats")["sync_full"] == number)
        wait_for(lambda: "wait_bgsave" in info(primary).get("slave0", ""))

    def begin_endless_save(self, primary):
        primary.call("CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
        primary.call("BGSAVE")
        wait_for(lambda: primary.client().info("persistence")["current_save_keys_total"])

    def test_a_waiting_replica_gets_the_file_and_the_later_changes(self, start, primary):
        replica = follow(start, primary)
        self.wait_for_request(primary)
        primary.call("INCR", "counter")

        self.begin_endless_save(primary)
        primary.call("INCR", "counter")
        primary.call("CONFIG", "SET", "rdb-key-save-delay", 0)

        wait_for_replica(replica, primary)
        assert (replica.call("DBSIZE"), replica.call("GET", "counter")) == (KEYS + 1, b"2")

    def test_a_replica_that_does_not_read_delays_no_save(self, primary):
        primary.call("DEBUG", "POPULATE", 4 * KEYS, "more", 1000)  # More than the sockets can buffer.
        with primary.wire() as replica:
            replica.call("REPLCONF", "capa", "eof")
            replica.send(command("PSYNC", "?", -1))
            self.wait_for_request(primary)

            assert primary.call("SAVE") == "OK"
            saved = (primary.folder / "dump.rdb").read_bytes()
            wait_for(lambda: "send_bulk" in info(primary)["slave0"])
            primary.call("FLUSHALL")
            assert primary.call("SAVE") == "OK"

            assert b"+FULLRESYNC" in replica.until(b"$%d\r\n" % len(saved))
            is_same = replica.until(saved[-16:]) == saved[:-16]
            assert is_same

    def test_a_replica_connects_again_after_a_cancelled_save(self, start, primary):
        follow(start, primary)
        self.wait_for_request(primary)
        self.begin_endless_save(primary)

        primary.call("BGSAVE", "CANCEL")

        self.wait_for_request(primary, 2)

    def test_only_the_first_failing_save_disconnects_a_replica(self, start, primary):
        (primary.folder / "dump.rdb").mkdir()
        replica = follow(start, primary)
        for number in (1, 2):
            self.wait_for_request(primary, number)
            assert primary.call("SAVE") == "ERR"

        primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)

        wait_for_replica(replica, primary)
        assert primary.client().info("stats")["sync_full"] == 2


def test_a_snapshot_may_end_while_xtrim_reads_a_pinned_block(start, monkeypatch):
    monkeypatch.setenv("MALLOC_CONF", "dirty_decay_ms:0,muzzy_decay_ms:0")  # Freed blocks lose their contents at once.
    options = ["--stream-node-max-bytes", 0, "--stream-node-max-entries", 0, "--rdbcompression", "no"]
    node = start("apus", "--repl-diskless-sync-delay", 0, *options, workers=1)
    for _ in range(4):
        node.call("EVAL", "for i = 1, 500000 do redis.call('XADD', KEYS[1], '*', 'field', 'v') end", 1, "stream")

    with node.wire() as replica, node.wire() as client:
        replica.call("REPLCONF", "capa", "eof")
        replica.send(command("PSYNC", "?", -1))
        replica.until(b"field")  # The block is too large for the socket, so it stays pinned.
        client.send(command("XTRIM", "stream", "MAXLEN", 1))
        client.is_quiet(0.02)
        replica.close()

        assert client.read() == 1_999_999


@pytest.mark.parametrize("diskless", ["yes", "no"])
def test_a_snapshot_for_sync_is_not_built_in_memory(start, workers, diskless):
    options = ["--repl-diskless-sync", diskless, "--repl-diskless-sync-delay", 0, "--rdbcompression", "no"]
    node = start("apus", *options, "--enable-debug-command", "yes", workers=workers)
    node.call("DEBUG", "POPULATE", 100_000, "key", 1000)
    before = node.peak_megabytes()

    with node.wire(timeout=60) as wire:
        wire.send(command("SYNC"))
        received = 0
        while received < 100_000_000:
            part = wire.socket.recv(1 << 20)
            assert part, "the server has closed the connection"
            received += len(part)

    assert node.peak_megabytes() - before < 50
