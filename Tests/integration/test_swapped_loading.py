"""By default (`repl-diskless-load swapdb`), replicas load a snapshot beside their old data, and exchange both at the end."""

import signal
import socket
import subprocess

import pytest

from replicas import contents, info, wait_for_replica, write
from test_failover import MixedCluster
from test_loading import LOADING
from test_unusual_primaries import FakePrimary
from wire import Null, command, wait_for

pytestmark = pytest.mark.apus_only

OPTIONS = (
    "--repl-diskless-sync-delay", 0, "--repl-backlog-size", "16kb",
    "--enable-debug-command", "yes", "--rdbcompression", "no",
)
#: The number of keys that DEBUG POPULATE creates. With SLOWLY, loading them takes some seconds.
KEYS = 3000
#: The size of each value, in bytes.
SIZE = 1000
SLOWLY = "--key-load-delay", 1000


def follow(replica, primary):
    """Makes the replica follow the primary, and waits until it has all data."""
    assert replica.call("CONFIG", "SET", "key-load-delay", 0) == "OK"
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for_replica(replica, primary)
    assert replica.call("CONFIG", "SET", "key-load-delay", 1000) == "OK"


def disconnect(replica, primary, commands):
    """Disconnects the replica, runs `commands` on the primary, and overflows the backlog to force a full
    resynchronization.
    """
    replica.pause()
    assert primary.call("CLIENT", "KILL", "TYPE", "replica") == 1
    with primary.wire() as wire:
        wire.pipeline(commands)
        wire.pipeline([("SET", "{a}filler", "x" * 10_000)] * 100)
    replica.resume()


def is_staging(replica):
    fields = replica.client().info("persistence")
    return (fields["loading"], fields["async_loading"]) == (0, 1)


def finish(replica, primary):
    """Sets the replica's `key-load-delay` to 0, and waits until the replica has all data."""
    assert replica.call("CONFIG", "SET", "key-load-delay", 0) == "OK"
    wait_for_replica(replica, primary)


@pytest.fixture
def pair(start, workers):
    """A primary with KEYS keys, and its replica, which loads slowly."""
    primary, replica = (start("apus", *OPTIONS, *more, workers=workers) for more in ((), SLOWLY))
    assert primary.call("DEBUG", "POPULATE", KEYS, "key", SIZE) == "OK"
    write(primary, seed=1)
    follow(replica, primary)
    return primary, replica


def test_clients_read_the_old_data_until_the_new_ones_are_complete(pair):
    primary, replica = pair
    before = contents(replica)
    assert replica.call("CONFIG", "SET", "key-load-delay", 10_000) == "OK"  # The loading lasts until `finish`.
    disconnect(replica, primary, [("DEL", "key:1"), ("SET", "key:2", "new"), ("SELECT", 3), ("SET", "other", 1)])
    wait_for(lambda: is_staging(replica), what="the replica is loading")
    wait_for(lambda: replica.client().info("persistence")["loading_loaded_bytes"], 30, what="some keys are loaded")

    assert contents(replica) == before
    fields = replica.client().info()
    assert 0 < fields["loading_loaded_bytes"] <= fields["master_sync_read_bytes"]
    assert (fields["master_link_status"], fields["db0"]["keys"]) == ("down", len([key for key in before if key[0] == 0]))
    assert replica.call("SET", "a", 1).startswith("READONLY")
    for line in "BGSAVE", "CONFIG SET repl-diskless-load disabled", "PSYNC ? -1":
        assert replica.call(*line.split()) == LOADING, line
    with replica.wire() as wire:
        assert wire.call("MULTI") == "OK"
        assert wire.call("BGREWRITEAOF") == LOADING
        assert wire.call("EXEC").startswith("EXECABORT")
    assert replica.call("CONFIG", "SET", "replica-serve-stale-data", "no") == "OK"
    assert replica.call("GET", "key:2").startswith("MASTERDOWN")
    assert replica.call("CONFIG", "SET", "replica-serve-stale-data", "yes") == "OK"
    assert is_staging(replica)

    finish(replica, primary)
    assert contents(replica) == contents(primary) != before
    write(primary, seed=2)
    wait_for_replica(replica, primary)
    assert contents(replica) == contents(primary)
    assert replica.log().count("Full resync") == 2
    fields = replica.client().info("persistence")
    assert (fields["loading"], fields["async_loading"], "loading_total_bytes" in fields) == (0, 0, False)


def test_all_keys_change_in_one_moment(pair):
    """Even a read of keys in different partitions gets either old or new values."""
    primary, replica = pair
    names = [f"same:{number}" for number in range(50)]
    primary.call("MSET", *[word for name in names for word in (name, 1)])
    wait_for_replica(replica, primary)
    disconnect(replica, primary, [("MSET", *[word for name in names for word in (name, 2)])])
    wait_for(lambda: is_staging(replica), what="the replica is loading")
    replica.call("CONFIG", "SET", "key-load-delay", 100)

    seen = []
    with replica.wire() as wire:
        while not seen or seen[-1] != {b"2"}:
            seen.append(set(wire.call("MGET", *names)))
            wire.pipeline([("MULTI",), *[("GET", name) for name in names]])
            seen.append(set(wire.call("EXEC")))
    assert len(seen) > 20 and sorted(seen, key=min) == seen
    assert all(len(values) == 1 for values in seen)
    wait_for_replica(replica, primary)


def test_clients_that_watch_or_wait_for_keys_learn_of_the_exchange(pair):
    primary, replica = pair
    with replica.wire() as changed, replica.wire() as created, replica.wire() as untouched, replica.wire() as waiting:
        for wire, name in (changed, "key:1"), (created, "new"), (untouched, "absent"):
            assert wire.call("WATCH", name) == "OK"
            wire.pipeline([("MULTI",), ("GET", name)])
        waiting.send(command("XREAD", "BLOCK", 0, "STREAMS", "messages", "0"))
        disconnect(replica, primary, [("SET", "new", 1), ("XADD", "messages", "1-1", "field", "value")])
        wait_for(lambda: is_staging(replica), what="the replica is loading")
        assert waiting.is_quiet()
        finish(replica, primary)

        assert waiting.read() == [[b"messages", [[b"1-1", [b"field", b"value"]]]]]
        cancelled, missing = Null("null array"), Null("null bulk")
        assert [wire.call("EXEC") for wire in (changed, created, untouched)] == [cancelled, cancelled, [missing]]


def test_expiries_and_memory_are_those_of_the_new_data(pair):
    primary, replica = pair

    def used():
        """The memory of all keys, which `used_memory` contains."""
        return replica.client().info("memory")["used_memory_dataset"]

    before = used()
    disconnect(replica, primary, [
        ("SET", "short", 1, "PX", 2000), ("SET", "long", 1, "EX", 1000), ("HSET", "hash", "field", 1, "other", 2),
        ("HPEXPIRE", "hash", 2000, "FIELDS", 1, "field"), ("PERSIST", "string:1"),
    ])
    wait_for(lambda: used() > before + KEYS * SIZE // 2, what="old and new data use memory")
    assert is_staging(replica)
    finish(replica, primary)

    wait_for(lambda: used() < before + KEYS * SIZE // 10, what="the old data are freed")
    wait_for(lambda: replica.call("HGETALL", "hash") == [b"other", b"2"], what="the field has expired")
    wait_for(lambda: replica.call("EXISTS", "short") == 0, what="the key has expired")
    wait_for(lambda: replica.call("DBSIZE") == primary.call("DBSIZE"), what="both have the same keys")
    assert contents(replica) == contents(primary)
    assert replica.call("REPLICAOF", "NO", "ONE") == "OK"
    assert replica.call("FLUSHALL") == "OK"
    wait_for(lambda: used() < before - KEYS * SIZE // 2, what="all memory is freed")


def test_a_primary_that_dies_during_the_transfer_leaves_the_old_data(pair):
    primary, replica = pair
    before = contents(replica)
    assert primary.call("CONFIG", "SET", "rdb-key-save-delay", 1000) == "OK"
    disconnect(replica, primary, [("SET", "key:1", "new")])
    wait_for(lambda: "master_sync_in_progress:1" in replica.call("INFO", "replication").decode(), what="the transfer has begun")

    primary.kill()
    wait_for(lambda: replica.log().count("Connecting to MASTER") > 2, what="the replica tries again")
    assert contents(replica) == before
    assert replica.call("REPLICAOF", "NO", "ONE") == "OK"
    assert replica.call("SET", "key:1", "mine") == "OK"


class DamagedPrimary(FakePrimary):
    """A fake primary that sends a valid snapshot to a new replica, and a damaged one to a replica that reconnects."""

    def __init__(self, snapshot):
        self.snapshot = snapshot
        self.positions = []
        super().__init__()

    def answer(self, connection, history, offset):
        self.positions.append((history, offset))
        # Only the checksum at its end shows that the file is damaged.
        file = self.snapshot if history == b"?" else self.snapshot[:-1000] + b"\n" + self.snapshot[-999:]
        connection.sendall(b"+FULLRESYNC %s 500\r\n$%d\r\n%s" % (b"a" * 40, len(file), file))


def test_a_damaged_snapshot_leaves_the_old_data_and_their_position(start, workers):
    writer = start("apus", *OPTIONS)
    writer.call("DEBUG", "POPULATE", KEYS, "key", SIZE)
    assert writer.call("SAVE") == "OK"
    primary = DamagedPrimary((writer.folder / "dump.rdb").read_bytes())
    replica = start("apus", *OPTIONS, workers=workers)
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    replica.wait_for_link()
    primary.connection.sendall(command("SET", "key:1", "changed"))
    wait_for(lambda: replica.call("GET", "key:1") == b"changed", what="the replica follows")
    before = contents(replica)

    primary.connection.shutdown(socket.SHUT_RDWR)
    wait_for(lambda: len(primary.positions) == 4, what="the replica has failed twice to load the snapshot")
    wait_for(lambda: not is_staging(replica), what="it does not load")
    assert contents(replica) == before
    offset = 501 + len(command("SET", "key:1", "changed"))
    assert set(primary.positions) == {(b"?", b"-1"), (b"a" * 40, b"%d" % offset)}
    assert replica.log().count("Failed trying to load the MASTER synchronization DB") >= 2
    primary.close()


@pytest.mark.parametrize("version", ["7.2", "7.0"])
def test_data_of_another_history_are_served_during_the_loading_except_as_redis_7_0(pair, version):
    primary, replica = pair
    assert replica.call("CONFIG", "SET", "compatible-version", version) == "OK"
    assert replica.call("REPLICAOF", "NO", "ONE") == "OK"
    assert replica.call("SET", "key:1", "mine") == "OK"
    before = contents(replica)
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    if version == "7.0":
        wait_for(lambda: replica.call("GET", "key:1") == LOADING, what="clients are refused")
    else:
        wait_for(lambda: is_staging(replica), what="the replica is loading")
        assert replica.call("GET", "key:1") == b"mine"

    finish(replica, primary)
    assert contents(replica) == contents(primary) != before


@pytest.mark.parametrize("is_empty", [False, True], ids=["with data", "empty"])
def test_a_replica_can_be_promoted_during_the_loading_and_has_its_old_data(start, workers, is_empty):
    primary, replica = (start("apus", *OPTIONS, *more, workers=workers) for more in ((), SLOWLY))
    assert primary.call("DEBUG", "POPULATE", 10 * KEYS, "key", SIZE) == "OK"
    if not is_empty:
        write(replica, seed=1)
    before = contents(replica)
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for(lambda: replica.client().info("persistence").get("loading_loaded_bytes"), what="the replica is loading")

    assert replica.call("REPLICAOF", "NO", "ONE") == "OK"

    replica.wait_for_log("The old data stay")
    assert contents(replica) == before
    assert replica.call("SET", "a", 1) == "OK"


def test_sentinel_can_promote_a_replica_during_the_loading(pair):
    primary, replica = pair
    disconnect(replica, primary, [])
    wait_for(lambda: is_staging(replica), what="the replica is loading")

    replies = replica.wire().pipeline([("MULTI",), ("SLAVEOF", "NO", "ONE"), ("CLIENT", "KILL", "TYPE", "normal"), ("EXEC",)])

    assert replies[-1][0] == "OK" and info(replica)["role"] == "master"


def test_no_old_key_is_evicted_for_the_new_data(pair):
    primary, replica = pair
    before = replica.call("DBSIZE")
    limit = replica.client().info("memory")["used_memory"] + KEYS * SIZE // 3
    replica.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru", "replica-ignore-maxmemory", "no")
    disconnect(replica, primary, [])
    wait_for(lambda: replica.client().info("memory")["used_memory"] > limit + KEYS * SIZE // 5, what="the limit is exceeded")

    assert replica.call("REPLICAOF", "NO", "ONE") == "OK"

    replica.wait_for_log("The old data stay")
    assert replica.call("SET", "{a}new", 1) == "OK"
    assert replica.call("DBSIZE") == before + 1


def test_the_new_data_are_saved_even_if_the_first_attempt_is_cancelled(start):
    primary = start("apus", *OPTIONS)
    replica = start("apus", *OPTIONS, "--save", "3600 1000000", "--rdb-key-save-delay", 5000)
    assert primary.call("DEBUG", "POPULATE", KEYS) == "OK"
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for(lambda: replica.client().info("persistence")["rdb_bgsave_in_progress"], what="the replica saves")

    replica.call("BGSAVE", "CANCEL")
    replica.call("CONFIG", "SET", "rdb-key-save-delay", 0)

    replica.wait_for_log("DB saved on disk")
    assert replica.restart(signal.SIGKILL).call("DBSIZE") == KEYS


def test_an_empty_replica_refuses_clients_and_then_saves_the_new_data(start):
    primary, replica = start("apus", *OPTIONS), start("apus", *OPTIONS, *SLOWLY, "--save", "3600 1000000")
    assert primary.call("DEBUG", "POPULATE", KEYS, "key", SIZE) == "OK"
    assert replica.call("REPLICAOF", "127.0.0.1", primary.port) == "OK"
    wait_for(lambda: replica.call("GET", "key:1") == LOADING, what="clients are refused")

    finish(replica, primary)
    replica.wait_for_log("DB saved on disk")
    replica.options += ["--key-load-delay", "0"]
    assert replica.restart(signal.SIGKILL).call("DBSIZE") == KEYS


@pytest.mark.not_in_sample
def test_the_old_data_are_removed_first_if_memory_is_short(start, tmp_path):
    (tmp_path / "meminfo").write_text("MemTotal: 4000000 kB\nMemAvailable: 1000 kB\n")
    prefix = ["unshare", "--mount", "sh", "-c", f'mount --bind {tmp_path}/meminfo /proc/meminfo && exec "$@"', "-"]
    if subprocess.run([*prefix, "true"], capture_output=True).returncode:
        pytest.skip("mount namespaces are not permitted")
    primary, replica = start("apus", *OPTIONS), start("apus", *OPTIONS, start=False)
    replica.prefix = prefix
    assert replica.start().call("DEBUG", "POPULATE", KEYS, "old", SIZE) == "OK"
    write(primary, seed=1)

    follow(replica, primary)

    assert "The old data are removed first" in replica.log()
    assert contents(replica) == contents(primary)


def test_the_append_only_file_and_replicas_of_the_replica_follow(start, workers, pair):
    primary, replica = pair
    last = start("apus", *OPTIONS, workers=workers)
    assert replica.call("CONFIG", "SET", "appendonly", "yes") == "OK"
    assert last.call("REPLICAOF", "127.0.0.1", replica.port) == "OK"
    wait_for_replica(last, replica)
    disconnect(replica, primary, [("DEL", "key:1"), ("SET", "key:2", "new")])
    wait_for(lambda: is_staging(replica), what="the replica is loading")
    assert info(last)["master_link_status"] == "up"

    finish(replica, primary)
    write(primary, seed=2)
    wait_for_replica(replica, primary)
    wait_for_replica(last, replica)
    expected = contents(primary)
    assert contents(last) == contents(replica) == expected
    wait_for(lambda: replica.client().info("persistence")["aof_rewrite_in_progress"] == 0, what="the log has a new base")
    primary.kill()
    replica.kill()
    replica.options += ["--appendonly", "yes", "--key-load-delay", "0"]
    replica.start()
    wait_for(lambda: replica.call("PING") == "PONG", what="the data are loaded")
    assert contents(replica) == expected


def test_a_replica_in_a_cluster_has_the_right_slots_and_can_be_elected_while_it_loads(start):
    cluster = MixedCluster(start, ("apus", "apus"), *OPTIONS)
    primary, replica = cluster.primary, cluster.replica
    slot = 15495  # The slot of the hash tag {a}, which the primary owns.

    def keys():
        return replica.call("CLUSTER", "COUNTKEYSINSLOT", slot), len(replica.call("CLUSTER", "GETKEYSINSLOT", slot, 9999)), replica.call("DBSIZE")

    with primary.wire() as wire:
        wire.pipeline([("SET", f"{{a}}{number}", "x" * SIZE) for number in range(KEYS)])
    wait_for_replica(replica, primary)
    replica.call("CONFIG", "SET", "key-load-delay", 5000)
    disconnect(replica, primary, [("DEL", "{a}1", "{a}2", "{a}3")])
    wait_for(lambda: is_staging(replica), what="the replica is loading")
    assert keys() == (KEYS,) * 3
    finish(replica, primary)
    assert keys() == (KEYS - 2,) * 3

    replica.call("CONFIG", "SET", "key-load-delay", 5000)
    disconnect(replica, primary, [("SET", "{a}4", "lost")])
    wait_for(lambda: is_staging(replica), what="the replica is loading again")
    primary.kill()
    wait_for(cluster.has_taken_over, 30, 0.1, "the replica owns its primary's slots")
    assert replica.call("GET", "{a}4") == b"x" * SIZE
    assert replica.call("SET", "{a}4", "new") == "OK"
    wait_for(lambda: not is_staging(replica), what="the loading has ended")
    assert keys() == (KEYS - 2,) * 3
    assert replica.call("GET", "{a}4") == b"new"
    replica.wait_for_log("The old data stay")


def test_a_change_to_swapdb_keeps_the_old_data_after_a_file_has_failed(start, tmp_path):
    primary = start("apus", *OPTIONS)
    replica = start("apus", *SLOWLY, "--repl-diskless-load", "disabled", "--enable-protected-configs", "yes")
    assert primary.call("DEBUG", "POPULATE", KEYS, "key", SIZE) == replica.call("SET", "old", 1) == "OK"
    assert replica.call("CONFIG", "SET", "dir", tmp_path) == "OK"
    tmp_path.rmdir()
    assert replica.call("REPLICAOF", *primary.address) == "OK"
    replica.wait_for_log("Replication: open")

    assert replica.call("CONFIG", "SET", "repl-diskless-load", "swapdb") == "OK"

    wait_for(lambda: is_staging(replica), what="the replica loads beside its old data")
