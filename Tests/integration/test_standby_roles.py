"""A switch loses no write, and a promotion stops the former source."""

import os
import re
import shutil
import signal
import time
from pathlib import Path

import pytest

import tool
from archives import Archive, apus, moment
from gateways import TAGS, Repeater, is_error, multi
from standbys import DEBUG, catch_up, contents, fails, form, state, wait_until
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


class Side:
    def __init__(self, start, folder, shards, *options):
        folder.mkdir()
        self.archive = Archive(folder)
        options = (*self.archive.options, *options)
        self.nodes = form(start, shards, *options) if shards else [start("apus", *DEBUG, *options)]
        self.node = self.nodes[0]
        self.entry = self.nodes[-1].gateway if shards else self.node
        self.archive.catch_up()


def pair(start, folder, shards, *options):
    east = Side(start, folder / "east", shards[0], *options)
    west = Side(start, folder / "west", shards[1], *options, "--standby-of", east.archive.url)
    catch_up(west.node)
    return east, west


@pytest.mark.parametrize("shards", [(3, 2), (0, 0), (2, 0)])
def test_switches_lose_nothing_and_copy_nothing(start, tmp_path, shards):
    east, west = sides = pair(start, tmp_path, shards)
    counts = []

    def increment(number):
        with sides[number % 2].entry.wire() as wire:
            replies = wire.pipeline(multi(*(f"INCR {tag}" for tag in TAGS)))
        if is_error(replies[-1]):
            assert "READONLY" in str(replies)
        else:
            counts.append(replies[-1])

    with Repeater(increment) as load:
        for source, standby in [(east, west), (west, east), (east, west)]:
            tool.run("switch", source.node, standby.node, "--yes")
            load.wait_for_steps()
            assert is_error(source.entry.call("SET", "a", 1), "READONLY") and state(standby.node)["role"] == "none"

    assert counts == [[number + 1] * 3 for number in range(len(counts))]
    assert catch_up(east.node)["copies"] == "0" and contents(east.nodes) == contents(west.nodes)
    assert "Nothing needs to change" in tool.run("switch", east.node, west.node, "--yes").stdout
    west.archive.run("verify")


@pytest.mark.parametrize("shards", [(2, 2), (0, 0)])
def test_an_interrupted_switch_holds_and_can_be_completed(start, tmp_path, shards):
    east, west = pair(start, tmp_path, shards, "--appendonly", "yes", "--appendfsync", "always")
    east.entry.call("MSET", "{a}", 1, "{b}", 1)
    with tool.launch("switch", east.node, west.node, "--yes") as switch:
        wait_until(east.node, lambda seen: seen["role"] != "none")
        switch.kill()
    for node in east.nodes + west.nodes:
        node.restart(signal.SIGKILL)

    tool.run("switch", east.node, west.node, "--yes")

    assert is_error(east.entry.call("INCR", "{a}"), "READONLY") and west.entry.call("INCR", "{a}") == 2
    west.node.restart()
    assert west.entry.call("INCR", "{b}") == 2
    catch_up(east.node)
    assert contents(east.nodes) == contents(west.nodes)


def test_a_switch_that_cannot_work_changes_nothing(start, tmp_path):
    east, stranger = Side(start, tmp_path / "east", 0), Side(start, tmp_path / "other", 0)
    west = start("apus", "--standby-of", east.archive.url)
    catch_up(west)

    assert "archive-url of its own" in tool.run("switch", east.node, west, "--yes", code=1).stderr
    assert "is no standby" in tool.run("switch", east.node, stranger.node, "--yes", code=1).stderr
    assert "is no standby" in tool.run("promote", east.node, "--yes", code=1).stderr
    assert east.node.call("SET", "a", 1) == "OK"
    assert "--force" in tool.run("standby", east.node, "--of", stranger.archive.url, "--yes", code=1).stderr


def test_a_promotion_stops_the_source_and_shows_the_lost_writes(start, tmp_path):
    east, west = pair(start, tmp_path, (2, 2), "--appendonly", "yes")
    west.entry.call("CONFIG", "SET", "standby-delay", "1h")
    east.entry.call("SET", "kept", 1)
    east.entry.call("ACL", "SETUSER", "revoked")
    moment()
    end = moment()
    east.entry.call("SET", "lost", 1)
    east.archive.catch_up()
    for node in east.nodes:
        node.stop()

    printed = tool.run("promote", west.node, "--to", f"{end:.3f}", "--yes").stdout

    assert "all changes of its source up to" in printed and west.entry.call("INCR", "kept") == 2
    lost = apus(*re.search("apus (archive follow .*)", printed)[1].split()).stdout
    assert "lost" in lost and "kept" not in lost
    for node in east.nodes:
        node.start()
    assert is_error(east.entry.call("SET", "a", 1), "READONLY")
    for node in east.nodes:
        wait_until(node, lambda seen: seen["role"] == "superseded")
    west.entry.call("ACL", "DELUSER", "revoked")
    west.archive.catch_up()
    tool.run("standby", east.node, "--yes")
    tool.run("switch", west.node, east.node, "--yes")
    wait_for_value(False, (east.archive.path / "successor").exists, 30)
    assert east.entry.call("INCR", "kept") == 3 and east.entry.call("EXISTS", "lost") == 0
    assert east.entry.call("ACL", "USERS") == [b"default"]


def test_a_running_source_becomes_the_standby_right_after_a_promotion(start, tmp_path):
    east, west = pair(start, tmp_path, (2, 0))
    east.entry.call("SET", "a", 1)
    catch_up(west.node)
    tool.run("promote", west.node, "--yes")

    tool.run("standby", east.nodes[1], "--yes")

    assert west.entry.call("INCR", "a") == 2
    for node in east.nodes:
        catch_up(node)
    assert east.entry.call("GET", "a") == b"2"


def order(node, *words):
    reply = wait_for(
        lambda: isinstance(answer := node.call("CLUSTER", "STANDBY", words[0], *words), list) and answer, 30
    )
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2], strict=True)}


def test_a_yield_to_a_lost_standby_is_taken_back(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0), "--appendonly", "yes")
    facts = order(west.node, "DESCRIBE")
    west.node.stop()
    order(east.node, "YIELD", facts["archive-url"], facts["archive-id"], facts["identity"])

    tool.run("promote", east.node, "--yes")

    assert east.node.call("INCR", "a") == 1
    catch_up(west.node.start())
    tool.run("switch", east.node, west.node, "--yes")
    assert west.node.call("INCR", "a") == 2


def test_old_files_make_neither_a_second_leader_nor_a_circle(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0))
    west.node.save()
    clone = start("apus", "--save", "", start=False)
    shutil.copy(west.node.folder / "dump.rdb", clone.folder)
    clone.start()

    tool.run("switch", east.node, west.node, "--yes")

    catch_up(clone)
    assert is_error(clone.call("SET", "a", 1), "READONLY")
    west.node.kill()
    shutil.copy(clone.folder / "dump.rdb", west.node.folder)
    fails(west.node.start(), "nobody takes writes")
    tool.run("promote", west.node, "--force", "--yes")
    assert west.node.call("SET", "a", 1) == "OK"


def test_the_fence_reaches_a_moved_archive_and_stops_a_second_promotion(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 0), "--appendonly", "yes")
    url = f"file://{tmp_path}/moved"
    east.node.stop()
    shutil.copytree(east.archive.path, tmp_path / "moved")
    east.node.options[east.node.options.index(east.archive.url)] = url
    east.node.start()
    west.node.call("CONFIG", "SET", "standby-of", url)
    other = start("apus", "--standby-of", url)
    assert catch_up(west.node)["source"] == catch_up(other)["source"] == url

    tool.run("promote", west.node, "--yes")

    wait_until(east.node, lambda seen: seen["role"] == "superseded")
    assert "Another standby" in tool.run("promote", other, "--yes", code=1).stderr


#: With these settings, a copy stops after its flush.
NO_MEMORY = ("CONFIG", "SET", "replica-ignore-maxmemory", "no", "maxmemory", 1)


def chain(start, folder, shards=(0, 0)):
    """Returns a source with one key, its standby, and the standby of that."""
    east, west = pair(start, folder, (0, shards[0]), "--repl-diskless-sync-delay", 0)
    east.node.call("SET", "a", 1)
    north = Side(start, folder / "north", shards[1], "--standby-of", west.archive.url)
    catch_up(north.node)
    wait_for_value(b"1", lambda: north.entry.call("GET", "a"), 30)
    return east, west, north


def stall_a_copy(east, west, north):
    assert west.entry.call(*NO_MEMORY) == "OK"
    west.node.call("CLUSTER", "STANDBY", "token", "COPY", east.archive.url)
    fails(north.node, "has not completed its own copy")


@pytest.mark.parametrize("shards", [(0, 2), (2, 0)])
def test_no_standby_takes_the_partial_copy_of_another(start, tmp_path, shards):
    east, west, north = chain(start, tmp_path, shards)

    stall_a_copy(east, west, north)

    assert north.entry.call("GET", "a") == b"1"
    assert "a shard lacks data" in west.archive.run("extract", "--to", "latest", tmp_path / "backup").stdout
    late = start("apus", "--standby-of", west.archive.url)
    fails(late, "has not completed its own copy")
    east.node.call("SET", "a", 2)
    west.entry.call("CONFIG", "SET", "maxmemory", 0)
    wait_for_value([b"2", b"2"], lambda: [north.entry.call("GET", "a"), late.call("GET", "a")], 60)


def test_a_standby_keeps_its_data_if_its_source_is_lost_in_a_copy(start, tmp_path):
    east, west, north = chain(start, tmp_path)
    stall_a_copy(east, west, north)
    west.node.kill()

    assert "--force" in tool.run("promote", north.node, "--yes", code=1).stderr
    tool.run("promote", north.node, "--force", "--yes")

    assert north.node.call("INCR", "a") == 2


def test_a_standby_goes_on_if_a_failover_takes_its_source_back_into_a_copy(start, tmp_path):
    east, west, north = chain(start, tmp_path)
    heir = start("apus", *west.archive.options, "--standby-of", east.archive.url, "--replicaof", *west.node.address)
    heir.wait_for_link()
    stall_a_copy(east, west, north)
    heir.call(*NO_MEMORY, "masterauth", "wrong")
    heir.call("CLIENT", "KILL", "TYPE", "master")
    west.node.call("CONFIG", "SET", "maxmemory", 0)
    catch_up(north.node)

    west.node.kill()
    heir.call("REPLICAOF", "NO", "ONE")

    fails(north.node, "has not completed its own copy")
    heir.call("CONFIG", "SET", "maxmemory", 0)
    east.node.call("SET", "a", 2)
    wait_for_value(b"2", lambda: north.node.call("GET", "a"), 60)


def test_a_standby_does_not_read_a_lost_copy_of_its_source_again_and_again(start, tmp_path):
    def read_bytes():
        return int(Path(f"/proc/{north.node.process.pid}/io").read_text().split()[1])

    east, west, north = chain(start, tmp_path)
    east.node.call("SET", "large", os.urandom(4 << 20))
    wait_for_value(1, lambda: north.node.call("EXISTS", "large"), 30)
    stall_a_copy(east, west, north)
    west.node.kill()
    (west.node.folder / "dump.rdb").unlink(missing_ok=True)
    west.node.start()
    fails(north.node, "have begun anew")
    before = read_bytes()

    time.sleep(4.5)  # The standby tries again every two seconds.

    assert read_bytes() - before < 4 << 20
    catch_up(west.node)
    west.archive.catch_up()
    tool.run("standby", north.node, "--force", "--yes")
    assert catch_up(north.node)["copies"] == "2"
