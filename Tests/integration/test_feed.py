"""`apus archive follow` gives each change once, in order, and never skips one in silence."""

import itertools
import signal
import subprocess
import time

import pytest

from archives import Archive, moment
from gateways import TAGS, Cluster, Repeater, is_error, multi, slot_of, start_member
from nodes import APUS, ROOT
from standbys import DEBUG, changes, commands, contents, form, lines, words
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.fixture
def source(start, archive):
    node = start("apus", *archive.options, *DEBUG, "--save", "")
    archive.catch_up()
    return node


def pipe(archive, target, begin, end):
    follow = [APUS[0], "archive", "follow", archive.url, "--from", begin, "--to", end, "--format", "resp"]
    printed = subprocess.run([*follow, *archive.access], capture_output=True, check=True, timeout=60).stdout
    subprocess.run(["redis-cli", "-p", str(target.port), "--pipe"], input=printed, check=True, timeout=60)


def test_a_line_has_the_time_the_database_the_keys_and_the_exact_command(source, archive):
    values = [bytes(range(256)), 'a"\\\n\x1b\u2028ü😀'.encode(), b"", b"x" * 5_000_000]
    began = time.time()
    with source.wire() as wire:
        wire.pipeline([("SELECT", 3), *(("set", b"k\xff", value) for value in values)])
        wire.pipeline(multi("SADD s m", "SPOP s", "GET nothing", "PUBLISH news 1"))
    ended = time.time()

    *sets, added, taken = changes(lines(archive))

    assert [words(line) for line in sets] == [[b"SET", b"k\xff", value] for value in values]
    assert sets[0]["keys"] == [{"base64": "a/8="}] and sets[0]["database"] == 3 and "transaction" not in sets[0]
    assert began - 0.1 < sets[0]["time"] / 1000 < ended + 0.1
    assert taken["command"] == ["DEL", "s"]
    assert taken["transaction"] == {"id": added["transaction"]["id"], "index": 1, "count": 2}


def test_expiries_and_evictions_appear(source, archive):
    source.call("SET", "brief", 1, "PX", 200)
    wait_for_value(0, lambda: source.call("DBSIZE"), 30)
    source.call("SET", "cached", 1)
    source.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1)
    wait_for_value(0, lambda: source.call("DBSIZE"), 30)

    assert commands(lines(archive))[1:] == ["DEL brief", "SET cached 1", "DEL cached"]


def test_a_time_a_cursor_and_a_pattern_choose_the_changes(source, archive, tmp_path):
    with source.wire() as wire:
        wire.pipeline([("SELECT", 2), ("SET", "user:0", 0)])
        between = moment()
        first = lines(archive, "--cursor-file", tmp_path / "cursor")
        wire.pipeline([("MSET", "user:1", 1, "cart", 2), ("SET", "cart", 3), ("FLUSHDB",)])

    later = ["MSET user:1 1 cart 2", "SET cart 3", "FLUSHDB"]
    assert commands(lines(archive, start=f"{between:.3f}")) == later
    assert commands(lines(archive, "--cursor-file", tmp_path / "cursor")) == later
    chosen = lines(archive, "--match", "user:*", start=first[-1]["cursor"])
    assert commands(chosen) == ["MSET user:1 1", "FLUSHDB"] and changes(chosen)[0]["database"] == 2
    assert "damaged" in archive.run("follow", "--from", first[-1]["cursor"][:-2], code=64).stderr
    assert "cannot be restored" in archive.run("follow", "--from", "1 hour ago", code=1).stderr


@pytest.mark.parametrize(("lost", "phrase"), [("start", "retention has overtaken"), ("middle", "has a gap")])
def test_a_missing_part_is_an_error(source, archive, lost, phrase):
    cursor = lines(archive)[-1]["cursor"]
    kept = archive.objects("log") if lost == "middle" else []
    source.call("SET", "lost", 1)
    archive.catch_up()
    for path in set(archive.objects("log")) - set(kept):
        path.unlink()
    source.call("SET", "later", 1)
    wait_for(lambda: len(archive.objects("log")) > len(kept) + 1)

    done = archive.run("follow", "--from", cursor, "--to", "latest", code=1)

    assert phrase in done.stderr and "later" not in done.stdout


def test_a_restart_without_data_is_an_error(source, archive):
    source.call("SET", "before", 1)
    source.restart()
    source.call("SET", "after", 1)
    archive.catch_up()

    done = archive.run("follow", "--from", "earliest", "--to", "latest", code=1)

    assert "have begun anew" in done.stderr and "before" in done.stdout and "after" not in done.stdout


def test_changes_that_are_taken_back_are_announced(source, archive):
    source.call("SET", "kept", 1)
    source.save()
    source.call("SET", "lost", 1)
    before = lines(archive)
    source.restart(signal.SIGKILL)
    source.call("SET", "next", 1)

    after = lines(archive, start=before[-1]["cursor"])

    assert commands(before) == ["SET kept 1", "SET lost 1"] and commands(after) == ["SET next 1"]
    assert [line["slots"] for line in after if line["type"] == "rollback"] == [[[0, 16383]]]
    assert commands(lines(archive)) == ["SET kept 1", "SET next 1"]


def test_a_write_without_its_quorum_waits(start, archive):
    primary = start("apus", *archive.options, "--replica-write-quorum", 1, "--repl-diskless-sync-delay", 0)
    replica = start("apus", "--replicaof", *primary.address)
    replica.wait_for_link()
    archive.catch_up()
    wait_for_value("OK", lambda: primary.call("SET", "confirmed", 1), 30)
    cursor = lines(archive)[-1]["cursor"]
    replica.pause()
    with primary.wire() as wire:
        wire.send(b"SET doubtful 1\r\n")
        wait_for(lambda: "doubtful" in archive.run("find", "--key", "doubtful").stdout)

        assert "doubtful" not in archive.run("follow", "--from", cursor, "--to", "latest").stdout
        replica.resume()
        assert commands(lines(archive, start=cursor)) == ["SET doubtful 1"]


def test_transactions_are_whole_and_moves_are_invisible(start, archive, workers):
    options = (*archive.options, "--replica-write-quorum", 1)
    cluster = Cluster([start_member(start, *options, workers=workers) for _ in range(6)])
    archive.catch_up()
    wire, keys = cluster.connect(cluster.nodes[5]), [*TAGS, "{b}2"]

    def append(number):
        wire.pipeline([*multi(*(f"RPUSH {key} {number}" for key in keys)), ("APPEND", "{b}3", f"{number},")])

    def crash():
        cluster.crash(1)
        cluster.replica(1).start()
        cluster.wait_for_rest()

    feed = lines(archive)
    with Repeater(append):
        for step in [
            lambda: cluster.fail_over(0),
            crash,
            lambda: cluster.move_atomically("{b}", 1),
            lambda: cluster.open_slot("{b}", 2),
            lambda: cluster.migrate("{b}", 2, ["{b}2"]),
            lambda: cluster.close_slot("{b}", 2),
        ]:
            step()
            feed += lines(archive, start=feed[-1]["cursor"])
    feed += lines(archive, start=feed[-1]["cursor"])

    pushes = [line for line in changes(feed) if line["command"][0] != "APPEND"]
    groups = [list(group) for _, group in itertools.groupby(pushes, lambda line: line["transaction"]["id"])]
    assert all(sorted(line["keys"][0] for line in group) == sorted(keys) for group in groups)
    assert [words(group[0])[2] for group in groups] == wire.call("LRANGE", "{b}", 0, -1)
    assert b"".join(words(line)[2] for line in changes(feed) if line["keys"] == ["{b}3"]) == wire.call("GET", "{b}3")
    assert {line["type"] for line in feed} == {"change", "cursor"}


def test_a_move_key_by_key_hides_no_change_of_an_expiry(start, archive):
    source, target = form(start, 2, *archive.options)
    archive.catch_up()
    slot, end = slot_of("{b}"), 4_102_444_800_000
    source.wire().pipeline([("SET", "{b}", 1, "PXAT", end), ("SET", "{b}late", 1)])
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id) == "OK"
    assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id) == "OK"

    # The second key arrives as it would on a target whose clock is ahead.
    assert target.call("RESTORE-ASKING", "{b}late", 1, source.call("DUMP", "{b}late"), "ABSTTL") == "OK"
    assert target.call("CLIENT", "PAUSE", 200, "WRITE") == "OK"
    assert source.call("MIGRATE", *target.address, "{b}", 0, 10_000) == "OK"

    assert target.wire().pipeline([("ASKING",), ("PEXPIRETIME", "{b}")]) == ["OK", end]
    for node in (target, source):
        assert node.call("CLUSTER", "SETSLOT", slot, "NODE", target.id) == "OK"
    wait_for_value(1, lambda: target.call("DBSIZE"))
    assert commands(lines(archive)) == [f"SET {{b}} 1 PXAT {end}", "SET {b}late 1", "DEL {b}late"]


def test_flushes_and_functions_appear_once_and_commands_rebuild_the_data(start, archive):
    nodes, target = form(start, 3, *archive.options), start("redis", *DEBUG)
    archive.catch_up()
    with nodes[0].gateway.wire() as wire:
        wire.call("FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() return 7 end)")
        replies = wire.pipeline(multi("MSET {a} 1 {b} 1 {c} 1", "FLUSHALL", "MSET {a}2 2 {b}2 2 {c}2 2"))
        assert not is_error(replies[-1])
        wire.pipeline([("SELECT", 5), *(("SET", key, 1) for key in [*range(40), "{}{b}", "x{b}y", "{{b}}"])])
    nodes[0].call("FLUSHALL")

    feed = [line for line in changes(lines(archive)) if not line["keys"]]
    pipe(archive, target, "earliest", "latest")

    found = sorted((line["command"][0], line.get("slots", [])) for line in feed)
    assert found == [("FLUSHALL", []), ("FLUSHALL", [[0, 5460]]), ("FUNCTION", [])]
    assert contents([target]).keys() == contents(nodes).keys() and target.call("FCALL", "f", 0) == 7


def test_the_feed_of_an_archive_of_version_1_2_leads_from_one_extraction_to_the_next(start, tmp_path):
    fixture, target = ROOT / "Tests/fixtures/archive-1", start("apus", *DEBUG)
    archive = Archive(tmp_path, f"file://{fixture}/objects", encryption_key_file=fixture / "key")
    expected, begin = contents([archive.restore(target)]), archive.windows()[0][0] + 0.01
    assert contents([archive.restore(target, begin)]) != expected

    pipe(archive, target, f"{begin:.3f}", "latest")

    assert contents([target]) == expected
