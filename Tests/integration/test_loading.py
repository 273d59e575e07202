"""Loading of data files: which commands are refused meanwhile, reloading, and damaged or newer files."""

import re
import signal
import time

import pytest

from nodes import IS_APUS
from test_saving import contents, fill
from wire import Closed, Error, command, wait_for

LOADING = Error("LOADING Redis is loading the dataset in memory")
#: Options for slow loading. They also make Redis serve its clients after every 1024 bytes of the file.
SLOWLY = (
    "--key-load-delay", 500, "--loading-process-events-interval-bytes", 1024, "--rdbcompression", "no",
    "--enable-debug-command", "yes", "--enable-protected-configs", "yes",
)
KEYS = 5000


def load_slowly(node):
    """Restarts a node, and returns when it is loading KEYS keys, which takes some seconds."""
    assert node.call("DEBUG", "POPULATE", KEYS, "key", 1000) == "OK"
    assert node.call("SAVE") == "OK"
    node.stop(signal.SIGKILL)
    node.launch()
    wait_for(lambda: info(node).get("loading") == 1, what="the node is loading")
    return node


def info(node):
    try:
        return node.client().info("persistence")
    except OSError:
        return {}
    except Exception as error:  # redis-py has an exception of its own for a refused connection.
        assert "onnect" in str(error)
        return {}


@pytest.mark.parametrize("kind", ["apus", "redis"])
def test_commands_that_need_the_data_are_refused_during_loading(start, workers, kind):
    node = load_slowly(start(kind, *SLOWLY, workers=workers))
    with node.wire() as wire:
        refused = "PING", "GET key:1", "SET a 1", "DBSIZE", "SAVE", "BGSAVE", "BGREWRITEAOF", "FLUSHALL", "CONFIG SET dir /tmp", "CONFIG SET appendonly yes"
        for line in refused:
            assert wire.call(*line.split()) == LOADING, line
        assert wire.call("GET").startswith("ERR wrong number")
        assert wire.call("CLIENT", "NOSUCH").lower().startswith("err unknown subcommand")
        for line in "CONFIG SET loglevel notice", "CLIENT SETNAME x", "SELECT 1", "SELECT 0", "MULTI":
            assert wire.call(*line.split()) == "OK", line
        assert wire.call("GET", "key:1") == LOADING
        assert wire.call("EXEC") == Error("EXECABORT Transaction discarded because of previous errors.")
        assert wire.call("HELLO", 3)

        fields = info(node)
        assert (fields["loading"], fields["async_loading"]) == (1, 0)
        assert fields["loading_total_bytes"] == (node.folder / "dump.rdb").stat().st_size
        assert 0 < fields["loading_loaded_bytes"] < fields["loading_total_bytes"] or IS_APUS
        assert 0 <= fields["loading_loaded_perc"] <= 100
        assert abs(fields["loading_start_time"] - time.time()) < 20
        assert fields["loading_eta_seconds"] >= 0

        assert wire.call("CONFIG", "SET", "key-load-delay", 0) == "OK"
        wait_for(lambda: wire.call("PING") != LOADING, what="the data are loaded")
        assert wire.call("DBSIZE") == KEYS
    fields = info(node)
    assert "loading_total_bytes" not in fields
    assert (fields["loading"], fields["rdb_last_load_keys_loaded"], fields["rdb_last_load_keys_expired"]) == (0, KEYS, 0)
    assert fields["rdb_changes_since_last_save"] == 0


@pytest.mark.parametrize("kind", ["apus", "redis"])
@pytest.mark.parametrize("ending", ["SIGTERM", "SHUTDOWN", "SHUTDOWN SAVE"])
def test_a_shutdown_during_loading_keeps_the_file(start, kind, ending):
    node = start(kind, *SLOWLY, "--save", "3600 1")
    load_slowly(node)
    before = (node.folder / "dump.rdb").read_bytes()
    if ending == "SIGTERM":
        node.stop()
    else:
        with pytest.raises((Closed, OSError)):
            node.call(*ending.split())
        node.wait()

    assert (node.folder / "dump.rdb").read_bytes() == before


def test_expired_keys_are_counted(start, workers):
    node = start("apus", "--enable-debug-command", "yes", workers=workers)
    node.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    with node.wire() as wire:
        wire.pipeline([("SET", f"lasting{number}", 1) for number in range(50)])
        wire.pipeline([("SET", f"passing{number}", 1, "PX", 1) for number in range(30)])
    assert node.call("SAVE") == "OK"
    node.stop(signal.SIGKILL)
    node.start()

    fields = info(node)
    assert (fields["rdb_last_load_keys_loaded"], fields["rdb_last_load_keys_expired"]) == (50, 30)


def test_reloading_refuses_other_clients(start, workers):
    """DEBUG RELOAD and LOADAOF load the data like a start, but the server keeps its clients."""
    node = start("apus", *SLOWLY, "--appendonly", "yes", workers=workers)
    fill(node)
    before = contents(node)
    for name in "RELOAD", "LOADAOF":
        assert node.call("DEBUG", name) == "OK"
        assert contents(node) == before
    node.call("SET", "after", 1)
    node.call("DEBUG", "POPULATE", 1000)
    with node.wire() as wire, node.wire() as other:
        other.call("MULTI")
        other.call("GET", "after")
        wire.send(command("DEBUG", "RELOAD"))
        wait_for(lambda: node.call("PING") == LOADING, what="the node is loading")
        assert node.call("DEBUG", "RELOAD") == LOADING
        assert other.call("EXEC") == Error(f"EXECABORT Transaction discarded because of: {LOADING}")
        assert wire.read() == "OK"
        assert wire.call("GET", "after") == b"1"
    node.stop(signal.SIGKILL)
    node.start()
    assert node.call("DBSIZE") == len(before) + 1001


def test_the_log_names_the_key_of_a_damaged_value(start, workers):
    node = start("apus", "--rdbchecksum", "no", workers=workers)
    with node.wire() as wire:
        wire.pipeline([("SET", f"key{number}", "x" * 100) for number in range(2000)])
        wire.call("HSET", "damaged", "field", "a value that the test will find", "other", 1)
    assert node.call("SAVE") == "OK"
    node.stop(signal.SIGKILL)
    file = node.folder / "dump.rdb"
    data = file.read_bytes()
    place = data.index(b"field", data.index(b"damaged"))
    file.write_bytes(data[: place - 1] + b"\xbf" + data[place:])
    node.launch()

    assert node.wait() == 1
    found = re.search(r"dump.rdb: integrity check failed: .* at byte (\d+), in the value of key 'damaged'", node.log())
    assert found and abs(int(found[1]) - place) < 20
    assert "Fatal error loading the DB" in node.log()


def test_a_cluster_node_serves_its_slots_only_after_loading(start, workers):
    node = start("apus", *SLOWLY, workers=workers, cluster=True)
    node.add_slots(0, 16383)
    wait_for(lambda: node.info()["cluster_state"] == "ok", what="the cluster state is ok")
    load_slowly(node)
    wait_for(lambda: node.call("GET", "key:1") == LOADING, what="the slot is known")
    for name in ("INFO", "MYID", "NODES", "SHARDS", "SLOTS"):
        assert node.call("CLUSTER", name) != LOADING
    assert node.call("CONFIG", "SET", "key-load-delay", 0) == "OK"
    wait_for(lambda: node.call("PING") == "PONG", what="the data are loaded")
    wait_for(lambda: node.info()["cluster_state"] == "ok", what="the cluster state is ok")
    assert node.call("DBSIZE") == KEYS


def test_newer_files_and_payloads_are_read_if_this_is_allowed(start):
    """`rdb-version-check relaxed` accepts newer RDB versions, as in Valkey 9.1."""
    writer = start("apus", "--rdbchecksum", "no")
    writer.call("SET", "key", "value")
    payload = writer.call("DUMP", "key")
    assert writer.call("SAVE") == "OK"
    data = (writer.folder / "dump.rdb").read_bytes()
    newer = payload[:-10] + (99).to_bytes(2, "little")
    for kind in "apus", "valkey":
        strict = start(kind, start=False, *("--rdb-version-check", "strict"))
        relaxed = start(kind, "--rdb-version-check", "relaxed", "--enable-debug-command", "yes", start=False)
        for node in strict, relaxed:
            (node.folder / "dump.rdb").write_bytes(b"VALKEY099" + data[9:])
            node.launch()
        assert strict.wait() == 1
        wait_for(lambda: relaxed.log().count("eady to accept"), what="the file is loaded")
        assert relaxed.call("GET", "key") == b"value"
        assert relaxed.call("DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", 1) == "OK"
        assert relaxed.call("RESTORE", "copy", 0, newer + bytes(8)) == "OK"
        assert relaxed.call("CONFIG", "SET", "rdb-version-check", "strict") == "OK"
        assert relaxed.call("RESTORE", "copy", 0, newer + bytes(8), "REPLACE") == Error("ERR DUMP payload version or checksum are wrong")


@pytest.mark.apus_only
def test_a_key_that_is_in_the_file_twice_keeps_its_first_value(start, workers):
    node = start("apus", workers=workers, start=False)
    (node.folder / "dump.rdb").write_bytes(b"REDIS0010" + b"\x00\x03key\x05first" + b"\x00\x03key\x06second" + b"\xff" + bytes(8))

    assert node.start().call("GET", "key") == b"first"
    assert "1 keys are in the file twice" in node.log()


@pytest.mark.parametrize("version", range(1, 13))
@pytest.mark.apus_only
def test_a_file_of_each_version_is_loaded(start, version):
    node = start("apus", start=False)
    checksum = bytes(8 if version >= 5 else 0)
    (node.folder / "dump.rdb").write_bytes(b"REDIS%04d" % version + b"\xfe\x00" + b"\x00\x03key\x05value" + b"\xff" + checksum)

    assert node.start().call("GET", "key") == b"value"


@pytest.mark.apus_only
def test_the_log_shows_the_progress_of_a_long_loading(start):
    node = load_slowly(start("apus", *SLOWLY, "--key-load-delay", 3000))

    wait_for(lambda: re.search(r"Loading: \d+ % of .*, \d+ keys, about \d+ seconds left", node.log()), 20)


@pytest.mark.apus_only
def test_the_log_estimates_no_time_for_a_snapshot_of_unknown_size(start):
    primary = start("apus", *SLOWLY, "--repl-diskless-sync-delay", 0)
    assert primary.call("DEBUG", "POPULATE", KEYS, "key", 1000) == "OK"

    replica = start("apus", "--key-load-delay", 3000, "--replicaof", *primary.address)

    wait_for(lambda: re.search(r"Loading: [1-9]\S+ and \d+ keys so far", replica.log()), 20)


def test_a_reloaded_append_only_file_does_not_reach_the_replicas(start):
    primary = start("apus", "--appendonly", "yes", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", 0)
    replica = start("apus", "--replicaof", *primary.address)
    replica.wait_for_link()

    with primary.wire() as wire:
        assert wire.pipeline([("INCR", "a"), ("DEBUG", "LOADAOF"), ("INCR", "a"), ("WAIT", 1, 0)]) == [1, "OK", 2, 1]

    assert replica.call("GET", "a") == b"2"
