"""A standby and a feed of either version follow a source through its upgrade and the way back, and through moves."""

import itertools
import json
import shutil
import subprocess
import time
from functools import partial

import pytest

import nodes
import tool
from archives import Archive
from gateways import TAGS, Cluster, start_member
from placed_keys import KEYS, NAME, connect, fill, has_all, size
from standbys import catch_up, commands, fails, lines, wait_until
from test_upgrade import EARLIER, Member
from wire import wait_for_value


class Single(nodes.Node):
    start_as = Member.start_as


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.fixture
def started():
    servers = []
    yield servers
    for server in servers:
        server.kill()


def restart_and_promote(cluster, shard, command):
    replica, primary = cluster.replica(shard), cluster.primaries[shard].id
    assert replica.stop() == 0
    replica.start_as(command)
    cluster.wait_for_replicas()
    # CLUSTER FAILOVER needs the link of the bus, which can come after that of the replication.
    wait_for_value("connected", lambda: replica.nodes()[primary][7])
    cluster.fail_over(shard)


def test_both_versions_follow_a_source_with_both(archive, started, tmp_path):
    def start(kind, *options, **_):
        started.append(Member(kind, tmp_path / str(len(started)), *options))
        return started[-1].start_as(EARLIER)

    cluster = Cluster([start_member(start, "--appendonly", "yes", *archive.options) for _ in range(6)])
    archive.catch_up()
    options = ("--appendonly", "yes", "--standby-of", archive.url)
    old, upgraded = standbys = [Single("apus", tmp_path / name, *options).start_as(EARLIER) for name in ("old", "new")]
    started += standbys
    cursor, printed, count = "earliest", [], 0

    def write_and_follow(command):
        """The feed goes on from a cursor that another version may have printed."""
        nonlocal cursor, count
        count += 1
        assert cluster.nodes[0].gateway.call("INCR", "{b}") == count
        words = [command[0], "archive", "follow", archive.url, "--from", cursor, "--to", f"{time.time() + 0.1:.3f}"]
        output = subprocess.run(words, check=True, capture_output=True, timeout=60).stdout
        feed = [json.loads(line) for line in output.splitlines()]
        cursor = [line["cursor"] for line in feed if line["type"] == "cursor"][-1]
        printed.extend(commands(feed))
        for standby in standbys:
            assert catch_up(standby)["copies"] == "1" and standby.call("GET", "{b}") == b"%d" % count

    write_and_follow(EARLIER)
    assert upgraded.stop() == 0
    upgraded.start_as(nodes.APUS)
    for command in nodes.APUS, EARLIER:
        for shard in range(2):
            for _ in range(2):
                restart_and_promote(cluster, shard, command)
                write_and_follow(nodes.APUS)
            # In the first round, the two ends of these moves have different versions.
            cluster.move_atomically("{b}", 1)
            write_and_follow(EARLIER)
            cluster.move_key_by_key("{b}", 0)
            write_and_follow(nodes.APUS)

    assert printed == ["INCR {b}"] * count
    assert len(archive.windows()) == 1


def test_single_shard_databases_last_through_the_upgrade_and_the_way_back(archive, started, tmp_path):
    def start(kind, *options, **_):
        started.append(Member(kind, tmp_path / str(len(started)), *options))
        return started[-1].start_as(EARLIER)

    options = ("--appendonly", "yes", f"--{NAME}", "8-9", *archive.options)
    cluster = Cluster([start_member(start, *options) for _ in range(6)])
    with connect(cluster, 8) as wire:
        fill(wire)
        assert wire.pipeline([("SELECT", 0), *(("SET", tag, 1) for tag in TAGS)]) == ["OK"] * 4
    archive.catch_up()
    standby = Single("apus", tmp_path / "standby", "--appendonly", "yes", "--standby-of", archive.url)
    started.append(standby.start_as(EARLIER))
    rules, counts = itertools.cycle(["5 8-9", "8-9"]), itertools.count(1)

    for command in nodes.APUS, EARLIER:
        assert standby.stop() == 0
        standby.start_as(command)
        for shard in range(3):
            for _ in range(2):
                restart_and_promote(cluster, shard, command)
            rule, count = next(rules), next(counts)
            with connect(cluster, 8) as wire:
                wait_for_value("OK", partial(wire.call, "CONFIG", "SET", NAME, rule))
                assert has_all(wire) and wire.pipeline([("SELECT", 9), ("INCR", "n")]) == ["OK", count]
            assert sorted(size(node, 8) for node in cluster.primaries) == [0, 0, len(KEYS)]
            assert catch_up(standby)["copies"] == "1" and size(standby, 8) == len(KEYS)
            assert cluster.nodes[0].gateway.call("MGET", *TAGS) == standby.call("MGET", *TAGS) == [b"1"] * 3
            with standby.wire() as wire:
                assert wire.pipeline([("SELECT", 9), ("GET", "n")]) == ["OK", b"%d" % count]


def test_both_versions_notice_a_source_that_restarts_empty_in_its_upgrade(archive, started, tmp_path):
    source = Single("apus", tmp_path / "source", *archive.options).start_as(EARLIER)
    started.append(source)
    source.call("SET", "key", 1)
    archive.catch_up()
    for name, command in ("old", EARLIER), ("new", nodes.APUS):
        started.append(Single("apus", tmp_path / name, "--standby-of", archive.url).start_as(command))
        wait_for_value(b"1", lambda: started[-1].call("GET", "key"), 60)

    source.kill()
    source.start_as(nodes.APUS)

    for standby in started[1:]:
        fails(standby, "have begun anew")
        assert standby.call("GET", "key") == b"1"


def pair(started, folder, versions):
    """Returns a source and its standby, each with the attribute `archive`."""
    for name, command in zip(("east", "west"), versions, strict=True):
        archive, source = Archive(folder / f"{name}-store"), ["--standby-of", started[0].archive.url] if started else []
        started.append(Single("apus", folder / name, "--appendonly", "yes", *archive.options, *source))
        started[-1].start_as(command).archive = archive
        archive.catch_up()
    catch_up(started[1])
    return started


def lose(node):
    node.kill()
    shutil.rmtree(node.folder)
    node.folder.mkdir()


def test_an_upgraded_leader_stops_its_rebuilt_former_source(started, tmp_path):
    east, west = pair(started, tmp_path, (EARLIER, EARLIER))
    tool.run("switch", east, west, "--yes")
    lose(east)
    assert west.stop() == 0

    west.start_as(nodes.APUS)

    wait_until(east.start_as(nodes.APUS), lambda seen: seen["role"] == "superseded")
    assert west.call("SET", "a", 1) == "OK"


def test_a_rebuilt_leader_obeys_a_promotion_by_the_earlier_version(started, tmp_path):
    east, west = pair(started, tmp_path, (EARLIER, nodes.APUS))
    tool.run("switch", east, west, "--yes")
    lose(west)
    tool.run("promote", east, "--yes")
    east.call("SET", "a", 1)

    catch_up(west.start_as(nodes.APUS))

    assert west.call("GET", "a") == b"1"


def test_a_standby_takes_its_own_old_term_for_no_successor(started, tmp_path):
    east, west = pair(started, tmp_path, (EARLIER, nodes.APUS))
    tool.run("promote", west, "--yes")
    tool.run("standby", east, "--yes")
    tool.run("switch", west, east, "--yes")
    east.kill()

    tool.run("promote", west, "--yes")

    wait_until(east.start_as(EARLIER), lambda seen: seen["role"] == "superseded")


def test_the_files_of_a_replica_keep_the_timeline_after_a_restart_of_its_primary(archive, started, tmp_path):
    """A restarted primary has a new replication ID at once, and a timeline only after two seconds."""

    def start(kind, *options, **_):
        started.append(Member(kind, tmp_path / str(len(started)), *options))
        return started[-1].start_as(EARLIER)

    cluster = Cluster([start_member(start, "--appendonly", "yes", *archive.options) for _ in range(6)])
    primary, replica = cluster.shards[0]
    assert primary.wire().pipeline([("INCR", "{b}"), ("WAIT", 1, 10_000)]) == [1, 1]
    replica.wait_for_rewrite()
    archive.catch_up()
    assert primary.stop() == 0
    history = primary.start_as(EARLIER).replication()["master_replid"]
    wait_for_value(history, lambda: replica.replication()["master_replid"], 30)
    primary.kill()
    assert replica.stop() == 0

    assert replica.start_as(nodes.APUS).call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"

    wait_for_value(2, lambda: replica.call("INCR", "{b}"), 30)
    assert commands(lines(archive)) == ["INCR {b}"] * 2
