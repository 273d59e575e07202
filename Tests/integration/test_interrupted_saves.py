"""Commands that remove or replace many keys, or end the server, while BGSAVE runs."""

import signal

import pytest

from nodes import join
from wire import Error, command, wait_for

pytestmark = pytest.mark.apus_only

KEYS = 30_000


def persistence(node):
    return node.client().info("persistence")


@pytest.fixture
def saving(start, workers):
    """Starts a server, and a save so slow that most keys are not copied yet."""
    def begin(*options, cluster=False):
        options += ("--enable-debug-command", "yes", "--rdb-key-save-delay", 1000)
        node = start("apus", *options, workers=workers, cluster=cluster)
        if cluster:
            join([node])
        with node.wire() as wire:
            wire.pipeline([("SET", f"{{a}}{number}", "x" * 100) for number in range(KEYS)])
            wire.call("SADD", "{a}large", *range(50_000))
            wire.call("PFADD", "{a}unique", "a", "b")
            wire.pipeline([("HSET", "{a}hash", "a", 1), ("HEXPIRE", "{a}hash", 1000, "FIELDS", 1, "a")])
        node.digest = node.call("DEBUG", "DIGEST", "WITHTIMES")
        node.call("BGSAVE")
        wait_for(lambda: persistence(node)["current_save_keys_processed"], 60)
        return node

    return begin


def finish_and_restart(node):
    node.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_for(lambda: not persistence(node)["rdb_bgsave_in_progress"], 30)
    node.restart(signal.SIGKILL)


@pytest.mark.parametrize("commands", [
    ["FLUSHDB"], ["FLUSHDB ASYNC", "SET {a}1 new", "FLUSHDB"], ["SWAPDB 0 1", "SELECT 1", "SADD {a}large x", "FLUSHDB", "SWAPDB 0 1"],
    ["SELECT 1", "MULTI", "SWAPDB 0 1", *(f"DEL {{a}}{number}" for number in range(5)), "EXEC"], ["CLUSTER FLUSHSLOT 15495"],
], ids=", ".join)
@pytest.mark.slow
def test_the_file_has_the_keys_that_were_flushed_during_the_save(saving, commands):
    node = saving(cluster=commands[0].startswith("CLUSTER"))

    with node.wire() as wire:
        wire.pipeline([text.split() for text in commands])
    assert node.call("DBSIZE") == 0
    node.call("SET", "{a}later", 1)
    finish_and_restart(node)

    assert node.call("DEBUG", "DIGEST", "WITHTIMES") == node.digest


def test_the_file_has_no_change_that_follows_bgsave(start, workers):
    node = start("apus", workers=workers)
    with node.wire() as wire:
        replies = wire.pipeline([("SET", "earlier", 1), ("BGSAVE",), ("FLUSHDB",), ("SET", "later", 1)])
    assert replies == ["OK", "Background saving started", "OK", "OK"]

    finish_and_restart(node)

    assert node.call("KEYS", "*") == [b"earlier"]


def test_flushslot_copies_no_keys_for_the_save(saving):
    node = saving("--snapshot-memory-limit", "2mb", cluster=True)  # Less than the size of the slot.

    node.call("CLUSTER", "FLUSHSLOT", 15495)
    node.call("SET", "{a}large", "new")
    finish_and_restart(node)

    assert node.call("DEBUG", "DIGEST", "WITHTIMES") == node.digest


@pytest.mark.parametrize("sort", ["SORT_RO {a}large ALPHA", "SORT {a}large ALPHA STORE {a}large"])
@pytest.mark.slow
def test_the_file_has_a_value_that_a_long_command_uses_during_flushslot(saving, sort):
    node = saving(cluster=True)

    with node.wire() as sorter, node.wire() as wire:
        wire.call("PING")
        sorter.send(command("PING") + command(*sort.split()))
        sorter.read()  # The worker sends this reply after it has started the long command.
        assert wire.call("CLUSTER", "FLUSHSLOT", 15495) == "OK"
        assert not isinstance(sorter.read(), Error)
    assert node.call("DBSIZE") == 0
    finish_and_restart(node)

    assert node.call("DEBUG", "DIGEST", "WITHTIMES") == node.digest


def test_flushall_ends_the_save_without_a_file(saving):
    node = saving()

    node.call("FLUSHALL")

    wait_for(lambda: not persistence(node)["rdb_bgsave_in_progress"], 5)
    assert not list(node.folder.glob("*.rdb"))


def test_the_save_does_not_replace_the_newer_file_of_debug_reload(saving):
    node = saving()
    node.call("SET", "later", 1)

    node.call("DEBUG", "RELOAD")
    finish_and_restart(node)

    assert node.call("DBSIZE") == KEYS + 4


@pytest.mark.parametrize(("option", "files"), [("SAVE", ["dump.rdb"]), ("NOSAVE", [])])
def test_a_shutdown_leaves_no_incomplete_file(saving, option, files):
    node = saving()

    with node.wire() as wire:
        wire.send(command("SHUTDOWN", option))
        node.wait()

    assert [path.name for path in node.folder.glob("*.rdb")] == files


def test_flushed_keys_do_not_cause_evictions(saving):
    node = saving()
    limit = node.client().info("memory")["used_memory"] + 1_000_000
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)

    node.call("FLUSHDB")
    with node.wire() as wire:
        for number in range(2500):
            wire.call("SET", number, "x" * 1000)

    assert node.call("DBSIZE") == 2500


def test_the_file_has_the_keys_that_were_evicted_or_read_during_the_save(saving):
    node = saving()

    with node.wire() as wire:
        wire.pipeline([("EXEC",), ("SORT_RO", "{a}large", "LIMIT", 0, 1), ("PFCOUNT", "{a}unique")])
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
    wait_for(lambda: node.call("DBSIZE") <= 1)  # Evicting the large set would free nothing during the save.
    finish_and_restart(node)

    assert node.call("DEBUG", "DIGEST", "WITHTIMES") == node.digest


def test_bgsave_cancel_leaves_no_file_and_no_error(saving):
    node = saving()
    last = node.call("LASTSAVE")

    assert node.call("BGSAVE", "CANCEL") == "Background saving cancelled"

    wait_for(lambda: not persistence(node)["rdb_bgsave_in_progress"], 5)
    assert (list(node.folder.glob("*.rdb")), node.call("LASTSAVE"), persistence(node)["rdb_last_bgsave_status"]) == ([], last, "ok")


@pytest.mark.parametrize("mode", ["swapdb", "disabled"])
def test_a_full_resynchronization_ends_the_save(saving, start, mode):
    node, primary = saving(), start("apus", "--repl-diskless-sync-delay", 0)
    primary.call("SET", "new", 1)
    node.call("CONFIG", "SET", "repl-diskless-load", mode)

    node.call("REPLICAOF", "127.0.0.1", primary.port)
    node.wait_for_link()

    wait_for(lambda: not persistence(node)["rdb_bgsave_in_progress"], 5)
    assert node.call("KEYS", "*") == [b"new"]
