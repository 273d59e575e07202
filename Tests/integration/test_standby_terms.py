"""After switches, promotions, losses and recoveries in any order, only one side takes writes."""

import re
import shutil
import signal
import time

import pytest

import tool
from archives import Archive, apus, moment, status
from gateways import is_error, slot_of
from standbys import catch_up, contents, fails, form, state, wait_until
from test_archive_history import WrongClock
from test_standby_roles import Side, pair
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

DURABLE = ("--appendonly", "yes")


def is_superseded(node):
    return wait_until(node, lambda seen: seen["role"] == "superseded")["error"]


def rebuild(start, side, *options):
    """Replaces all nodes of a cluster by new ones, with the same archive."""
    side.archive.catch_up()
    for node in side.nodes:
        node.kill()
    side.nodes = form(start, len(side.nodes), *side.archive.options, *options)
    side.node, side.entry = side.nodes[0], side.nodes[-1].gateway


def lost_writes(printed):
    return apus(*re.search("apus (archive follow [^`\n]*)", printed)[1].split()).stdout


def three(start, folder):
    east, west = pair(start, folder, (0, 0), *DURABLE)
    north = Side(start, folder / "north", 0, *DURABLE, "--standby-of", east.archive.url)
    catch_up(north.node)
    return east, west, north


def test_a_rebuilt_former_source_takes_no_write_and_follows_again(start, tmp_path):
    east, west = pair(start, tmp_path, (2, 0))
    tool.run("switch", east.node, west.node, "--yes")
    rebuild(start, east)
    west.node.call("SET", "a", 1)

    assert is_error(east.entry.call("SET", "a", 2), "READONLY")
    assert "is a standby of" in tool.run("recover", east.node, "--to", f"{time.time():.0f}", "--yes", code=1).stderr
    tool.run("recover", east.node, "--yes")

    tool.run("switch", west.node, east.node, "--yes")
    assert east.entry.call("INCR", "a") == 2 and is_error(west.node.call("INCR", "a"), "READONLY")


def test_a_rebuilt_former_source_leads_if_the_other_side_is_lost_too(start, tmp_path):
    east, west = pair(start, tmp_path, (2, 0), *DURABLE)
    east.entry.call("SET", "a", 1)
    tool.run("switch", east.node, west.node, "--yes")
    west.node.kill()
    rebuild(start, east)
    is_superseded(east.node)

    tool.run("promote", east.node, "--force", "--yes")
    tool.run("recover", east.node, "--flush", "--yes")

    assert east.entry.call("INCR", "a") == 2
    assert is_error(west.node.start().call("INCR", "a"), "READONLY")


def test_a_recovered_leader_ignores_the_source_in_its_files(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 2))
    tool.run("switch", east.node, west.node, "--yes")
    west.entry.call("SET", "a", 1)
    rebuild(start, west, "--standby-of", east.archive.url)
    fails(west.node, "says that this side leads")
    assert "recover" in tool.run("standby", west.node, "--yes", code=1).stderr

    tool.run("recover", west.node, "--yes")

    assert west.entry.call("INCR", "a") == 2 and is_error(east.node.call("INCR", "a"), "READONLY")


def test_a_rebuilt_standby_continues_its_archive_by_itself(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 2))
    east.node.call("SET", "a", 1)
    wait_for((west.archive.path / "terms").exists, 30)

    rebuild(start, west, "--standby-of", east.archive.url)

    wait_for_value({"ok"}, lambda: {status(node)["archive_status"] for node in west.nodes}, 60)
    tool.run("switch", east.node, west.node, "--yes")
    assert west.entry.call("INCR", "a") == 2


def test_a_standby_with_the_archive_url_of_another_leader_leaves_it_alone(start, tmp_path):
    east, other = Side(start, tmp_path / "east", 0), Side(start, tmp_path / "other", 0)
    stray = start("apus", *other.archive.options, "--standby-of", east.archive.url)
    catch_up(stray)
    wait_for_value("err", lambda: status(stray)["archive_status"], 30)

    tool.run("promote", stray, "--yes")

    is_superseded(east.node)
    assert not (other.archive.path / "terms").exists() and other.node.call("SET", "a", 1) == "OK"


@pytest.mark.parametrize("by_hand", [False, True])
def test_a_standby_copies_again_when_a_shard_gets_slots_without_keys(start, tmp_path, by_hand):
    east, west = pair(start, tmp_path, (0, 2), "--cluster-node-timeout", 1000)
    east.node.call("MSET", "{a}", 1, "{b}", 1)
    catch_up(west.node)
    lost = west.nodes[1].id
    west.nodes[1].kill()

    if by_hand:
        assert west.node.call("CLUSTER", "FORGET", lost) == "OK"
        assert west.node.call("CLUSTER", "ADDSLOTSRANGE", 8192, 16383) == "OK"
    else:
        tool.run("recover", west.node, "--yes")

    wait_until(west.node, lambda seen: seen["copies"] == "2")
    assert catch_up(west.node)["status"] == "ok" and contents([west.node]) == contents([east.node])


@pytest.mark.parametrize("interval", ["200ms", "3s"])
def test_a_standby_that_restarts_empty_reports_no_loss(start, tmp_path, interval):
    """With slow uploads, the standby's own archive still ends before the loss when the switch begins."""
    east, west = pair(start, tmp_path, (0, 2), *DURABLE)
    east.node.call("MSET", "{a}", 1, "{b}", 1)
    catch_up(west.node)
    west.nodes[1].kill()
    shutil.rmtree(west.nodes[1].folder / "appendonlydir")
    (west.nodes[1].folder / "dump.rdb").unlink(missing_ok=True)
    east.node.call("DEL", "{a}")
    assert west.nodes[0].call("CONFIG", "SET", "archive-interval", interval) == "OK"

    catch_up(west.nodes[1].start())

    tool.run("switch", east.node, west.node, "--yes")
    assert all("lost-data" not in node.info()["cluster_findings"] for node in west.nodes)
    assert west.entry.call("KEYS", "*") == [b"{b}"]


def test_a_third_region_stops_the_leader_behind_its_source(start, tmp_path):
    east, west, north = three(start, tmp_path)
    tool.run("switch", east.node, west.node, "--yes")
    east.node.call("CONFIG", "SET", "standby-delay", "1h")
    time.sleep(2)
    # The log of the standby in between goes on, but its data stand still.
    assert int(wait_until(north.node, lambda seen: int(seen["lag_ms"]) > 1500)["lag_ms"]) < 60_000

    printed = tool.run("promote", north.node, "--yes").stdout

    assert f"Tell the leader of {west.archive.url} to stop" in printed
    assert west.archive.url in is_superseded(west.node)
    fails(east.node, f"--of {north.archive.url}")
    assert north.node.call("SET", "a", 1) == "OK"


def test_the_last_of_two_promotions_wins(start, tmp_path):
    east, west, north = three(start, tmp_path)
    east.node.kill()
    time.sleep(1)  # The command for the lost writes begins a second before a promotion, and needs log of that time.
    tool.run("promote", west.node, "--yes")
    fails(north.node, "The source was superseded")
    west.node.call("SET", "lost", 1)
    west.node.stop()

    tool.run("promote", north.node, "--force", "--yes")

    assert is_error(west.node.start().call("SET", "a", 1), "READONLY")
    assert is_error(east.node.start().call("SET", "a", 1), "READONLY")
    north.node.call("SET", "dropped", 1)
    north.node.stop()
    assert "dropped" in lost_writes(tool.run("promote", east.node, "--force", "--yes").stdout)
    assert is_error(north.node.start().call("SET", "a", 1), "READONLY") and east.node.call("SET", "a", 1) == "OK"


def test_two_promotions_that_know_nothing_of_each_other_leave_at_most_one_leader(start, tmp_path):
    east, west, north = three(start, tmp_path)
    east.node.kill()
    east.archive.path.rename(tmp_path / "away")

    for side in west, north:
        assert "Warning" in tool.run("promote", side.node, "--force", "--yes").stdout
    (tmp_path / "away").rename(east.archive.path)

    stopped = wait_for(lambda: [side for side in (west, north) if state(side.node)["role"] == "superseded"], 30)
    assert "promoted at once" in is_superseded(stopped[0].node)
    tool.run("promote", stopped[0].node, "--force", "--yes")
    is_superseded((north if stopped[0] is west else west).node)
    assert stopped[0].node.call("SET", "a", 1) == "OK"


def test_a_drill_stops_nobody_and_can_become_a_standby_again(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0), *DURABLE)
    tool.run("switch", east.node, west.node, "--yes")

    tool.run("promote", east.node, "--detach", "--yes")

    assert east.node.restart().call("SET", "a", "drill") == west.node.restart().call("SET", "a", 1) == "OK"
    tool.run("standby", east.node, "--of", west.archive.url, "--force", "--yes")
    tool.run("switch", west.node, east.node, "--yes")
    assert east.node.call("INCR", "a") == 2


def die_before_the_upload(node):
    """Leaves a write of `{a}late` in the spool of a dead primary."""
    node.call("CONFIG", "SET", "archive-interval", 60)
    time.sleep(0.5)
    node.call("SET", "{a}late", 1)
    node.kill()


@pytest.mark.parametrize("flag", ["--each-shard", "--force"])
def test_a_promotion_names_a_shard_that_has_died_first(start, tmp_path, flag):
    options = (*DURABLE, "--appendfsync", "always", "--cluster-require-full-coverage", "no")
    east, west = pair(start, tmp_path, (2, 0), *options)
    die_before_the_upload(east.nodes[1])
    time.sleep(3)
    east.node.call("INCR", "{b}")
    wait_for(lambda: "INCR" in east.archive.run("find", "INCR", code=None).stdout.replace("No INCR", ""), 30)
    east.node.kill()

    refusal = tool.run("promote", west.node, "--yes", code=1).stderr
    printed = tool.run("promote", west.node, flag, "--yes").stdout

    assert "slots 8192-16383" in refusal and "with 1 change" in refusal and "--each-shard" in refusal
    is_kept = flag == "--each-shard"
    assert west.node.call("EXISTS", "{b}") == is_kept and ("INCR" in lost_writes(printed)) != is_kept
    for node in east.nodes:
        node.start()
    east.archive.catch_up()
    assert "{a}late" in lost_writes(printed) and ("INCR" in lost_writes(is_superseded(east.node))) != is_kept


def test_a_promotion_names_the_dead_target_of_a_move(start, tmp_path):
    options = (*DURABLE, "--appendfsync", "always", "--cluster-require-full-coverage", "no")
    east, west = pair(start, tmp_path, (2, 0), *options)
    target, slot = east.nodes[1], slot_of("{c}")
    target.call("CONFIG", "SET", "archive-interval", 60)
    time.sleep(0.5)
    east.node.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id)
    wait_for_value("OK", lambda: target.call("SET", "{c}late", 1))
    target.kill()
    time.sleep(3)
    east.node.call("INCR", "{b}")
    wait_for(lambda: "INCR" in east.archive.run("find", "INCR", code=None).stdout.replace("No INCR", ""), 30)
    east.node.kill()

    refusal = tool.run("promote", west.node, "--yes", code=1).stderr
    printed = tool.run("promote", west.node, "--each-shard", "--yes").stdout

    assert "with 1 change" in refusal and west.node.call("GET", "{b}") == b"1"
    for node in east.nodes:
        node.start()
    east.archive.catch_up()
    assert "{c}late" in lost_writes(printed) and "INCR" not in lost_writes(printed)


def test_no_cursor_of_the_feed_skips_the_late_changes_of_a_silent_shard(start, tmp_path):
    options = (*DURABLE, "--appendfsync", "always", "--cluster-require-full-coverage", "no")
    east = Side(start, tmp_path / "east", 2, *options)

    def follow(origin, *flags):
        printed = east.archive.run("follow", "--from", origin, "--to", "latest", *flags).stdout
        return printed, re.findall(r'"cursor":"(\w+)"', printed)

    east.node.call("SET", "{b}early", 1)
    east.archive.catch_up()
    die_before_the_upload(east.nodes[1])
    time.sleep(1)
    east.node.call("INCR", "{b}")
    wait_for(lambda: "INCR" in follow("earliest", "--each-shard")[0], 30, 0.2)

    first, cursors = follow("earliest", "--each-shard")
    east.nodes[1].start()
    east.archive.catch_up()
    rest, _ = follow(cursors[-1])

    assert "{b}early" in first and "{a}late" not in first
    assert "{b}early" not in rest and rest.index("{a}late") < rest.index("INCR")
    flags = ("--from", "earliest", "--to", "latest", "--each-shard", "--cursor-file", tmp_path / "cursor")
    assert "excludes --cursor-file" in east.archive.run("follow", *flags, code=None).stderr
    assert not (tmp_path / "cursor").exists()


def test_a_switch_gives_a_server_without_persistence_no_file(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0), "--save", "")
    tool.run("switch", east.node, west.node, "--yes")
    west.node.call("SET", "a", 1)
    catch_up(east.node)

    west.node.restart()

    fails(east.node, "have begun anew")
    assert east.node.call("GET", "a") == b"1"
    wait_for_value(1, lambda: west.node.call("INCR", "a"), 30)
    assert is_error(east.node.restart().call("SET", "a", 1), "READONLY")


def test_a_switch_needs_no_disk_of_the_former_source(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0), "--save", "3600 1", "--stop-writes-on-bgsave-error", "no")
    (east.node.folder / "dump.rdb").mkdir()

    tool.run("switch", east.node, west.node, "--yes")

    assert west.node.call("SET", "a", 1) == "OK" and is_error(east.node.call("SET", "a", 1), "READONLY")
    east.node.kill()


def test_a_standby_keeps_its_data_if_its_source_restarts_from_an_old_file(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0), "--save", "")
    east.node.save()
    east.node.call("SET", "order", "paid")
    time.sleep(11)  # The standby repeats a rollback of up to ten seconds.
    catch_up(west.node)

    east.node.restart(signal.SIGKILL)

    fails(west.node, "has gone back by more than 10 seconds")
    assert west.node.call("GET", "order") == b"paid"
    tool.run("standby", west.node, "--yes")
    assert catch_up(west.node)["copies"] == "2" and west.node.call("DBSIZE") == 0


def test_a_delayed_standby_passes_a_wrong_clock_of_its_source(start, tmp_path):
    clock, archive = WrongClock(tmp_path), Archive(tmp_path)
    source = start("apus", *archive.options, start=False).start(env=clock.environment)
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url, "--standby-delay", 2)
    catch_up(standby)

    clock.set(86_400)
    written = time.monotonic()
    source.call("INCR", "a")
    clock.set(0)

    wait_for_value(b"1", lambda: standby.call("GET", "a"), 30)
    assert time.monotonic() - written > 1.9 and catch_up(standby)["status"] == "ok"


def test_a_recovered_leader_goes_on_telling_the_former_one(start, tmp_path):
    east, west = Side(start, tmp_path / "east", 0, *DURABLE), Side(start, tmp_path / "west", 1)
    tool.run("standby", west.node, "--of", east.archive.url, "--yes")
    east.node.kill()
    east.archive.path.rename(tmp_path / "away")
    tool.run("promote", west.node, "--force", "--yes")
    west.entry.call("SET", "a", 1)
    rebuild(start, west)
    tool.run("recover", west.node, "--yes")

    (tmp_path / "away").rename(east.archive.path)

    is_superseded(east.node.start())
    assert west.entry.call("INCR", "a") == 2


def test_a_leader_with_a_new_archive_is_stopped_by_the_standby_of_that(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0), "--enable-protected-configs", "yes")
    tool.run("switch", east.node, west.node, "--yes")
    new = Archive(tmp_path / "new")
    assert west.node.call("CONFIG", "SET", "archive-url", new.url) == "OK"
    wait_for((new.path / "terms").exists, 30)
    north = start("apus", "--standby-of", new.url)
    catch_up(north)

    tool.run("promote", north, "--yes")

    is_superseded(west.node)


def test_a_copy_of_the_data_of_a_leader_joins_no_group(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0))
    tool.run("switch", east.node, west.node, "--yes")
    west.node.save()
    archive = Archive(tmp_path / "staging")
    staging = start("apus", *archive.options, start=False)
    shutil.copy(west.node.folder / "dump.rdb", staging.folder)
    staging.start()
    wait_for((archive.path / "terms").exists, 30)
    other = Side(start, tmp_path / "other", 0, "--standby-of", archive.url)
    catch_up(other.node)

    tool.run("promote", other.node, "--yes")

    is_superseded(staging)
    tool.run("switch", west.node, east.node, "--yes")
    assert east.node.call("SET", "a", 1) == other.node.call("SET", "a", 1) == "OK"


def test_the_command_for_lost_writes_opens_an_encrypted_archive(start, tmp_path):
    (key := tmp_path / "key").write_text("ab" * 32)
    archive = Archive(tmp_path, encryption_key_file=key)
    source = start("apus", *archive.options, *DURABLE)
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url, *archive.access, "--standby-delay", "1h")
    wait_until(standby, lambda seen: seen["role"] == "following")
    end = moment()
    source.call("SET", "lost", 1)
    archive.catch_up()

    printed = tool.run("promote", standby, "--to", f"{end:.3f}", "--yes").stdout

    assert "lost" in lost_writes(printed) and "lost" in lost_writes(is_superseded(source))
