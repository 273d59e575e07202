"""A standby keeps its keys when two faults of its source meet, and says what has happened."""

import re
import shutil
import signal
import time

import pytest

import tool
from archives import Archive, status
from gateways import is_error, slot_of
from standbys import DEBUG, catch_up, contents, fails, form, state
from test_standby_roles import order, pair
from wire import wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

HIDDEN_WRITE = ("EVAL", "redis.set_repl(redis.REPL_NONE) redis.call('INCR', 'hidden')", 0)
#: The first of two shards has the key "{b}", and the second "{a}".
SLOT = slot_of("{b}")


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


def follow(start, archive, *options):
    archive.catch_up()
    standby = start("apus", *DEBUG, "--standby-of", archive.url, *options)
    catch_up(standby)
    return standby


def open_slot(slot, source, target):
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id) == "OK"
    assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id) == "OK"


def send_stale_copy(key, source, target, expiry=0):
    """Does what a MIGRATE does whose reply is lost."""
    assert target.call("RESTORE-ASKING", key, expiry, source.call("DUMP", key), "ABSTTL") == "OK"


@pytest.mark.parametrize("ending", ["completed", "abandoned"])
def test_the_end_of_a_stale_copy_deletes_no_key(start, archive, workers, ending):
    source, target = form(start, 2, *archive.options, *DEBUG, "--io-threads", workers)
    standby = follow(start, archive)
    keys = ["{b}late", "{b}early", "{b}hash"]
    source.call("MSET", "{b}late", 1, "{b}early", 1)
    source.call("HSET", "{b}hash", "f", 1, "g", 2)
    source.call("HPEXPIRE", "{b}hash", 60_000, "FIELDS", 1, "f")
    open_slot(SLOT, source, target)

    send_stale_copy("{b}late", source, target, 1)
    send_stale_copy("{b}early", source, target, int(time.time() * 1000) + 100)
    target.wire().pipeline([("HSET", "{a}", "f", 1, "g", 2), ("HPEXPIRE", "{a}", 500, "FIELDS", 1, "f")])
    assert target.call("RESTORE-ASKING", "{b}hash", 0, target.call("DUMP", "{a}")) == "OK"
    wait_for_value(1, lambda: target.call("HLEN", "{a}"))
    time.sleep(0.3)
    target.call("DEL", "{a}")
    target.wire().pipeline([("SCAN", 0, "COUNT", 1000), ("RANDOMKEY",), ("KEYS", "*"), ("GET", "{b}late")])
    assert is_error(target.wire().pipeline([("ASKING",), ("BLESS", "SET", "{b}late", "NO-EVICT")])[1], "ERR no such")
    # With a time limit, a first write is admitted while the other worker holds a partition that may have keys.
    target.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory-eviction-tenacity", 100, "maxmemory", 1)
    assert is_error(target.call("SET", "{a}", 1), "OOM")
    target.call("CONFIG", "SET", "maxmemory", 0)

    if ending == "completed":
        assert source.call("MIGRATE", *target.address, "", 0, 10_000, "KEYS", *keys[:2]) == "OK"
        assert source.call("MIGRATE", *target.address, keys[2], 0, 10_000, "REPLACE") == "OK"
    for node in (target, source):
        outcome = ("NODE", target.id) if ending == "completed" else ("STABLE",)
        assert node.call("CLUSTER", "SETSLOT", SLOT, *outcome) == "OK"

    assert catch_up(standby)["copies"] == "1"
    assert standby.call("MGET", *keys[:2]) == [b"1", b"1"] and standby.call("HLEN", keys[2]) == 2


def test_a_copy_takes_the_key_of_the_source_of_a_move(start, archive):
    first, second = form(start, 2, *archive.options, *DEBUG)
    archive.catch_up()
    for tag, source, target in ("{b}", first, second), ("{a}", second, first):
        source.call("MSET", tag, "stale", f"{tag}moved", 1)
        open_slot(slot_of(tag), source, target)
        send_stale_copy(tag, source, target)
        source.call("SET", tag, "new")
        assert source.call("MIGRATE", *target.address, f"{tag}moved", 0, 10_000) == "OK"

    standby = follow(start, archive)

    assert standby.call("MGET", "{a}", "{b}", "{a}moved", "{b}moved") == [b"new", b"new", b"1", b"1"]


@pytest.mark.parametrize("change", [HIDDEN_WRITE, ("DEBUG", "RELOAD", "NOSAVE")], ids=["script", "reload"])
def test_the_copy_for_an_unlogged_change_passes_no_empty_restart(start, archive, change):
    source = start("apus", *archive.options, *DEBUG, "--save", "")
    source.call("MSET", *[word for number in range(3000) for word in (number, number)])
    standby = follow(start, archive)
    source.save()
    source.call("CONFIG", "SET", "rdb-key-save-delay", 100_000)
    assert not is_error(source.call(*change))
    fails(standby, "not in the log")

    source.kill()
    (source.folder / "dump.rdb").unlink()
    source.start()

    fails(standby, "have begun anew")
    assert standby.call("DBSIZE") == 3000
    tool.run("standby", standby, "--yes")
    assert catch_up(standby)["copies"] == "2" and standby.call("DBSIZE") == 0


def test_unlogged_changes_of_a_promoted_replica_are_no_loss(start, archive):
    source, heir = form(start, 1, *archive.options, *DEBUG, "--repl-diskless-sync-delay", 0, spares=1)
    source.call("SET", "precious", 1)
    assert heir.call("CLUSTER", "REPLICATE", source.id) == "OK"
    heir.wait_for_link()
    standby = follow(start, archive)
    assert heir.call("CLUSTER", "FAILOVER") == "OK"
    wait_for_value(1, lambda: heir.call("INCR", "a"), 30)

    assert not is_error(heir.call(*HIDDEN_WRITE))
    wait_for_value(b"1", lambda: standby.call("GET", "hidden"), 60)
    heir.save()
    for _ in range(3):
        assert heir.call("INCR", "a") > 1 and heir.call("DEBUG", "RELOAD", "NOSAVE") == "OK"

    assert catch_up(standby)["status"] == "ok" and contents([standby]) == contents([heir])


def test_the_standby_follows_a_single_server_through_many_restarts(start, archive):
    source = start("apus", *archive.options, "--appendonly", "yes", "--appendfsync", "always")
    assert source.call("INCR", "n") == 1
    standby = follow(start, archive)

    # Some of these timelines begin with a takeover, and the later ones without.
    for count in range(2, 8):
        archive.catch_up()
        source.kill()
        source.start()
        assert source.call("INCR", "n") == count
        wait_for_value(b"%d" % count, lambda: standby.call("GET", "n"), 30)

    assert list(archive.path.glob("takeovers/*"))
    assert catch_up(standby)["copies"] == "1"


def test_a_restart_that_takes_back_only_marks_causes_no_copy(start, archive):
    source = start("apus", *archive.options, "--appendonly", "yes", "--appendfsync", "always")
    assert source.call("INCR", "n") == 1
    # A new user puts a mark into the log. The append-only file does not get it.
    offset = source.client().info("replication")["master_repl_offset"]
    assert source.call("ACL", "SETUSER", "ada") == "OK"
    wait_for_value(True, lambda: source.client().info("replication")["master_repl_offset"] > offset)
    standby = follow(start, archive)

    source.kill()
    assert source.start().call("INCR", "n") == 2

    wait_for_value(b"2", lambda: standby.call("GET", "n"), 30)
    assert catch_up(standby)["copies"] == "1"


def test_the_standby_passes_a_failover_right_after_a_full_copy(start, archive):
    # The source is idle, and its ticks are rare, so only the copy itself can bring a mark in time.
    source, heir = form(start, 1, *archive.options, "--repl-diskless-sync-delay", 0, "--hz", 1, spares=1)
    assert source.call("SET", "a", 1) == "OK"
    standby = follow(start, archive)

    assert heir.call("CLUSTER", "REPLICATE", source.id) == "OK"
    heir.wait_for_link()
    assert heir.call("CLUSTER", "FAILOVER") == "OK"
    wait_for_value(2, lambda: heir.call("INCR", "a"), 30)

    assert catch_up(standby)["copies"] == "1" and standby.call("GET", "a") == b"2"


@pytest.mark.parametrize("is_followed", [False, True])
def test_the_standby_passes_a_primary_that_has_died_before_its_first_note(start, archive, is_followed):
    options = ("--repl-diskless-sync-delay", 0, "--enable-protected-configs", "yes", "--repl-ping-replica-period", 3600)
    source, heir = form(start, 1, *archive.options, *options, spares=1)
    assert source.call("SET", "a", 1) == heir.call("CLUSTER", "REPLICATE", source.id) == "OK"
    heir.wait_for_link()
    standby = follow(start, archive)
    assert heir.call("CONFIG", "SET", "archive-url", "") == "OK"
    wait_for_value("0", lambda: status(heir)["archive_enabled"])
    if not is_followed:
        assert heir.call("ACL", "SETUSER", "default", "-psync", "-sync") == "OK"

    assert heir.call("CLUSTER", "FAILOVER") == "OK"
    wait_for_value(b"slave", lambda: source.call("ROLE")[0], 30)
    if is_followed:
        source.wait_for_link()
    heir.kill()
    assert source.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
    wait_for_value(2, lambda: source.call("INCR", "a"), 30)

    assert catch_up(standby)["copies"] == "1" and standby.call("GET", "a") == b"2"


def test_two_shards_restart_empty_in_the_reverse_order_of_their_ends(start, archive):
    nodes = form(start, 2, *archive.options, "--save", "")
    assert nodes[0].call("SET", "{b}", 1) == "OK"
    standby = follow(start, archive)

    for node in nodes:
        node.kill()
        time.sleep(0.7)
    for node in reversed(nodes):
        node.start()
        time.sleep(0.7)

    fails(standby, "have begun anew")
    assert standby.call("GET", "{b}") == b"1"


def test_slots_that_were_taken_from_a_dead_primary_need_an_operator(start, archive):
    lost, other = form(start, 2, *archive.options)
    assert lost.call("SET", "{b}", 1) == "OK"
    standby, lost_id = follow(start, archive), lost.id

    lost.kill()
    assert other.call("CLUSTER", "FORGET", lost_id) == other.call("CLUSTER", "ADDSLOTSRANGE", 0, 8191) == "OK"
    wait_for_value("OK", lambda: other.call("SET", "{b}", 2), 30)

    fails(standby, "the slots 0-8191 of the source have begun anew, because they were assigned without their keys")
    assert standby.call("GET", "{b}") == b"1" and state(standby)["copies"] == "1"
    archive.catch_up()
    tool.run("standby", standby, "--yes")
    assert catch_up(standby)["copies"] == "2" and standby.call("GET", "{b}") == b"2"


def test_a_slot_that_was_assigned_by_hand_is_a_break_although_its_former_owner_lives(start, archive):
    former, other = form(start, 2, *archive.options)
    assert former.call("SET", "{b}", 1) == "OK"
    standby = follow(start, archive)

    assert other.call("CLUSTER", "SETSLOT", SLOT, "NODE", other.id) == "OK"
    other.call("CLUSTER", "BUMPEPOCH")

    fails(standby, f"the slots {SLOT} of the source have begun anew")
    assert standby.call("GET", "{b}") == b"1"
    archive.catch_up()
    tool.run("standby", standby, "--yes")
    assert catch_up(standby)["copies"] == "2" and standby.call("EXISTS", "{b}") == 0


def test_a_copy_keeps_the_producers_of_a_stream(start, archive):
    source, entry = start("apus", *archive.options), ("XADD", "s", "IDMP", "producer", 1, "*", "f", "v")
    first = source.call(*entry)
    standby = follow(start, archive)

    tool.run("promote", standby, "--yes")

    assert standby.call(*entry) == first


def prepare_yield(source, standby):
    """Writes two keys, and returns the words of the order with which the source yields."""
    source.entry.call("MSET", "{a}", 1, "{b}", 1)
    catch_up(standby.node)
    standby.archive.catch_up()
    other = order(standby.node, "DESCRIBE")
    return "YIELD", other["archive-url"], other["archive-id"], other["identity"]


def test_a_former_source_names_its_remedy_if_the_standby_loses_a_shard_in_the_switch(start, tmp_path):
    east, west = pair(start, tmp_path, (2, 2), "--appendonly", "yes", "--appendfsync", "always")
    words, victim = prepare_yield(east, west), west.nodes[1]
    victim.kill()
    shutil.rmtree(victim.folder / "appendonlydir")
    order(east.node, *words)
    victim.start()
    wait_for_value(2, lambda: west.entry.call("INCR", "{a}"), 60)

    failure = tool.run("switch", east.node, west.node, "--yes", "--timeout", 3, code=1).stderr

    assert "same command" not in failure and "lost-data" not in victim.info()["cluster_findings"]
    west.archive.catch_up()
    tool.run(*re.search("`apus cluster (standby [^`]*)`", failure)[1].split(), "--yes")
    catch_up(east.node)
    assert east.entry.call("MGET", "{a}", "{b}") == [b"2", b"1"]


def test_a_switch_sends_no_client_to_a_standby_that_has_lost_all_its_data(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0))
    words = prepare_yield(east, west)
    # The standby must not learn of the yield.
    west.node.pause()
    order(east.node, *words)
    east.archive.path.rename(east.archive.folder / "away")
    west.node.resume()

    with tool.launch("switch", east.node, west.node, "--yes") as switch:
        assert any("follow it" in line for line in switch.stdout)
        west.node.restart(signal.SIGKILL)
        printed = switch.communicate(timeout=60)[0]

    assert switch.returncode == 1 and "Send the clients" not in printed and "`apus cluster promote" in printed
