"""FLUSHALL replaces the RDB file if there are `save` points. The tests with `kind` show that Redis does the same."""

import signal

import pytest

SAVE_POINT = ("--save", "3600 1")


@pytest.mark.parametrize("kind", ["apus", "redis"])
@pytest.mark.parametrize("options, keys", [(SAVE_POINT, []), ((), [b"old"])], ids=["save point", "none"])
@pytest.mark.parametrize("lines", [["FLUSHALL"], ["FLUSHALL ASYNC"], ["MULTI", "FLUSHALL", "EXEC"], ["EVAL redis.call('flushall') 0"]], ids=" ".join)
def test_flushed_keys_stay_deleted_after_a_crash_only_with_a_save_point(start, workers, kind, options, keys, lines):
    node = start(kind, *options, workers=workers)
    with node.wire() as wire:
        wire.pipeline([["SET", "old", "v"], ["SAVE"], *(line.split() for line in lines)])
    assert (node.client().info()["rdb_changes_since_last_save"] == 0) == (not keys)

    node.restart(signal.SIGKILL)

    assert node.call("KEYS", "*") == keys


@pytest.mark.parametrize("kind", ["apus", "redis"])
def test_the_file_keeps_the_functions(start, kind):
    node = start(kind, *SAVE_POINT)
    node.call("FUNCTION", "LOAD", "#!lua name=library\nredis.register_function('seven', function() return 7 end)")
    node.call("FLUSHALL")

    node.restart(signal.SIGKILL)

    assert node.call("FCALL", "seven", 0) == 7


@pytest.mark.apus_only
def test_a_replica_saves_too_and_its_file_has_no_offset(start, workers):
    primary = start("apus", "--repl-diskless-sync-delay", 0)
    primary.call("SET", "flushed-key", "v")
    replica = start("apus", *SAVE_POINT, "--repl-diskless-load", "disabled", "--replicaof", *primary.address, workers=workers)
    replica.wait_for_link()
    replica.call("SAVE")

    with primary.wire(timeout=30) as wire:
        assert wire.pipeline([["FLUSHALL"], ["WAIT", 1, 0]]) == ["OK", 1]

    file = (replica.folder / "dump.rdb").read_bytes()
    assert b"flushed-key" not in file and b"repl-offset" not in file


@pytest.mark.apus_only
def test_a_failed_save_is_logged_and_the_changes_stay_unsaved(start):
    node = start("apus", *SAVE_POINT)
    (node.folder / "dump.rdb").mkdir()
    node.call("SET", "k", "v")

    assert node.call("FLUSHALL") == "OK"

    node.wait_for_log("could not be replaced after FLUSHALL")
    assert node.client().info()["rdb_changes_since_last_save"] == 2
