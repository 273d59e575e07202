"""The archive of a cluster has no gap and no half transaction, whatever happens to its shards."""

import json
import tempfile
import time

import pytest

import tool
from archives import Archive, apus, moment, status
from gateways import TAGS, Cluster, Repeater, multi, start_member
from wire import Null, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


def form(start, archive, count, *options, **keywords):
    cluster = Cluster([start_member(start, *archive.options, *options, **keywords) for _ in range(count)])
    archive.catch_up()
    return cluster


def test_each_moment_is_whole_through_failovers_and_moves(start, archive, workers):
    cluster, target = form(start, archive, 6, "--replica-write-quorum", 1, workers=workers), start("apus")
    wire, keys, replies = cluster.connect(cluster.nodes[5]), [*TAGS, "{b}2"], []

    def increment(_):
        sent, reply = time.time(), wire.pipeline(multi(*(f"INCR {key}" for key in keys)))[-1]
        if isinstance(reply, list):
            replies.append((sent, time.time(), reply[0]))

    def crash():
        cluster.crash(1)
        cluster.replica(1).start()
        cluster.wait_for_rest()

    steps = [
        lambda: cluster.fail_over(0),
        crash,
        lambda: cluster.move_atomically("{b}", 1),
        lambda: cluster.open_slot("{b}", 2),
        lambda: cluster.migrate("{b}", 2, ["{b}2"]),
        lambda: cluster.close_slot("{b}", 2),
    ]
    moments = []
    with Repeater(increment):
        for step in steps:
            began = time.time()
            step()
            moments += [began + (time.time() - began) * part / 4 for part in range(4)] + [moment()]
    archive.catch_up()

    assert len(archive.windows()) == 1
    for each in moments:
        [count] = {int(value or 0) for value in archive.restore(target, each).call("MGET", *keys)}
        assert all((n <= count or end > each - 0.1) and (n > count or sent < each + 0.1) for sent, end, n in replies)


def test_many_small_steps_of_the_logical_clock_do_not_shift_the_times(start, archive):
    node = start_member(start, *archive.options, "--archive-interval", "3s")
    node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    archive.catch_up()
    wait_for(lambda: b"cluster_state:ok" in node.call("CLUSTER", "INFO"))
    moments = [node.call("INCR", "n") and moment()]
    node.call("INCR", "n")
    for _ in range(200):
        node.call("CLUSTER", "CLOCK", int(node.call("CLUSTER", "CLOCK", 0)) + 4)
        node.call("INCR", "steps")
    moments.append(moment())
    node.call("INCR", "n")
    archive.catch_up()

    target = start("apus")
    assert [archive.restore(target, each).call("MGET", "n", "steps") for each in moments] == [
        [b"1", Null("null bulk")],
        [b"2", b"200"],
    ]


def test_a_flush_is_undone_with_the_indexes(start, archive):
    cluster = form(start, archive, 3)
    wire = cluster.connect(cluster.nodes[0])
    wire.pipeline([("FT.CREATE", "names", "SCHEMA", "name", "TEXT"), ("ACL", "SETROLE", "clerk", "+ping")])
    wire.call("ACL", "SETUSER", "shop", "on", "role=clerk")
    wire.pipeline([("HSET", tag, "name", "mouse") for tag in TAGS])
    moment()
    wire.pipeline([("FLUSHALL",), ("ACL", "DELUSER", "shop"), ("ACL", "DELROLE", "clerk")])
    archive.catch_up()

    [found] = json.loads(archive.run("find", "FLUSHALL", "--json").stdout)
    archive.restore(cluster.nodes[1], found["before"])

    assert wire.call("FT.SEARCH", "names", "mouse")[0] == 3 and b"shop" in wire.call("ACL", "USERS")
    assert wire.call("ACL", "DRYRUN", "shop", "PING") == "OK" and b"clerk" not in wire.call("ACL", "USERS")
    assert 0 <= tool.status(cluster.nodes[0])["archive"]["ageSeconds"] < 10


@pytest.mark.alone
def test_the_loss_of_all_nodes_costs_the_interval_and_two_seconds(start, archive):
    cluster = form(start, archive, 3, "--archive-interval", 1)
    wire = cluster.connect(cluster.nodes[0])
    with Repeater(lambda _: wire.call("MSET", "{a}", now := time.time(), "{c}", now)):
        time.sleep(3.5)
    end = time.time()
    for node in cluster.nodes:
        node.kill()

    [last] = set(archive.restore(start("apus")).call("MGET", "{a}", "{c}"))
    assert end - float(last) < 3


def test_another_cluster_gets_a_finding_and_does_not_write(start, archive):
    form(start, archive, 3)
    [other] = tool.form(start, 1, *archive.options)
    other.call("SET", "foreign", 1)

    wait_for(lambda: "failing-archive" in str(tool.status(other)["findings"]), 20)
    archive.catch_up()
    assert archive.restore(start("apus")).call("DBSIZE") == 0


def test_shards_that_do_not_share_their_store_get_a_finding(start):
    options = ["--archive-url", "file:///proc/self/cwd/own", "--archive-interval", "200ms"]
    [node, _] = tool.form(start, 2, *options)

    wait_for(lambda: "to the same store" in status(node).get("archive_error", ""), 90, 0.5)
    assert status(node)["archive_status"] == "err" and "archive_age_ms" not in status(node)


def test_a_slot_without_an_owner_gets_a_finding_and_an_extraction_names_the_settings(start, archive, tmp_path):
    node = form(start, archive, 3).nodes[0]
    assert node.gateway.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu") == "OK"
    archive.catch_up()

    def names_the_setting():
        done = archive.run("extract", tempfile.mkdtemp(dir=tmp_path), "--to", "latest")
        return "CONFIG SET maxmemory-policy allkeys-lfu`" in done.stdout + done.stderr

    wait_for(names_the_setting, 30, 0.2, "the keeper has uploaded the setting")

    node.call("CLUSTER", "DELSLOTS", 5)

    wait_for(lambda: "a slot has no owner" in status(node).get("archive_error", ""))
    assert names_the_setting()


@pytest.mark.parametrize("is_cut", [True, False])
def test_cutting_the_append_only_files_back_brings_the_indexes_back(start, is_cut):
    cluster = Cluster([start_member(start, "--appendonly", "yes", "--aof-timestamp-enabled", "yes") for _ in range(3)])
    gateway = cluster.nodes[0].gateway
    gateway.call("FT.CREATE", "names", "SCHEMA", "name", "TEXT")
    second = int(moment())
    time.sleep(1.1)
    gateway.call("FT.DROPINDEX", "names")
    for node in cluster.nodes:
        node.stop()
        if is_cut:
            apus("check", "aof", "--truncate-to-timestamp", second, *node.folder.glob("*/*.manifest"))
    for node in cluster.nodes:
        node.start()
    cluster.wait_for_rest()

    wait_for_value(int(is_cut), lambda: len(gateway.call("FT._LIST")))
    assert ("return to its state" in cluster.nodes[0].log()) == is_cut
