"""`apus cluster compare` finds each difference of a standby, and none in a healthy one."""

import time

import pytest

import tool
from archives import Archive, moment
from gateways import TAGS, Cluster, Repeater, is_error, multi, start_member
from open_transactions import KEYS, NEW, OpenTransaction
from standbys import catch_up, fails, state
from test_standby import side, write_all_kinds
from wire import wait_for

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.mark.parametrize(("shards", "own_shards"), [(3, 2), (0, 2), (2, 0)])
def test_a_standby_equals_its_source_under_load(start, archive, shards, own_shards):
    sources, entry = side(start, shards, *archive.options)
    write_all_kinds(entry, "old")
    archive.catch_up()
    standbys, _ = side(start, own_shards, "--standby-of", archive.url, "--debug-cold-values", "yes")
    catch_up(standbys[0])
    write_all_kinds(entry, "new")
    catch_up(standbys[0])

    def write(number):
        steps = [
            f"{name} {tag}set {words}"
            for tag in TAGS
            for name, words in (("SADD", f"a{number} b{number}"), ("SPOP", ""))
        ]
        assert not is_error(wire.pipeline([("SET", f"brief{number}", 1, "PX", 100), *multi(*steps)])[-1])
        time.sleep(0.005)

    with entry.wire() as wire, Repeater(write):
        results = [tool.result("compare", node) for node in (standbys[0], standbys[-1], standbys[0])]

    assert all(result["equal"] and result["keyCount"] > 40 for result in results), results
    assert "is no standby" in tool.run("compare", sources[0], code=1).stderr


def test_each_kind_of_difference_is_named(start, archive):
    source = start("apus", *archive.options, "--save", "")
    with source.wire() as wire:
        wire.pipeline(
            [("FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function() return 'before' end)")]
        )
        wire.pipeline([("SELECT", 3), ("SET", b"gone\xff\n", 1), ("SET", "same", 1), ("SET", "changed", "before")])
        wire.pipeline([("SET", "timed", 1, "PXAT", 5 << 40), ("HSETEX", "hash", "PXAT", 6 << 40, "FIELDS", 1, "a", 1)])
        wire.call("XGROUP", "CREATE", "stream", "before", 0, "MKSTREAM")
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url, "--rdbchecksum", "no", "--rdbcompression", "no")
    catch_up(standby)
    assert "equals its source" in tool.run("compare", standby).stdout

    standby.save()
    standby.kill()
    content = (
        (standby.folder / "dump.rdb").read_bytes().replace(b"before", b"behind").replace(b"gone\xff\n", b'new "\x00')
    )
    for expiry in (5 << 40, 6 << 40):
        content = content.replace(expiry.to_bytes(8, "little"), (expiry + 1).to_bytes(8, "little"))
    (standby.folder / "dump.rdb").write_bytes(content)
    standby.start()
    catch_up(standby)

    assert [
        (each["kind"], each.get("database"), each["name"])
        for each in tool.result("compare", standby, code=1)["differences"]
    ] == [
        ("value", 3, "changed"),
        ("missing", 3, r"gone\xff\n"),
        ("value", 3, "hash"),
        ("extra", 3, r"new \"\x00"),
        ("value", 3, "stream"),
        ("expiry", 3, "timed"),
        ("value", None, "the library #!lua name=a"),
    ]
    shown = tool.run("compare", standby, "--limit", 2, code=1).stdout
    assert r'lacks "gone\xff\n" in database 3' in shown and "7 differences" in shown and "hash" not in shown


def test_keys_count_that_have_expired_by_the_clock_of_a_delayed_standby(start, archive):
    source = start("apus", *archive.options, "--save", "")
    source.wire().pipeline([("SET", "brief", 1, "PX", 5000), ("HSETEX", "hash", "PX", 5000, "FIELDS", 1, "a", 1)])
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    catch_up(standby)
    standby.call("CONFIG", "SET", "standby-delay", "1h")
    wait_for(lambda: source.call("DBSIZE") == 0, 30)

    result = tool.result("compare", standby)

    assert result["keyCount"] == standby.call("DBSIZE")


def test_a_transaction_that_is_open_at_the_cursor_makes_no_difference(start, archive):
    cluster = Cluster([start_member(start, *archive.options) for _ in range(3)])
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    catch_up(standby)
    standby.call("CONFIG", "SET", "standby-delay", "1h")
    transaction = OpenTransaction(cluster, "script").stop_after_decision()
    decided = moment()
    time.sleep(2)
    transaction.assert_success()
    archive.catch_up()
    # The standby stops after the decision, and before the participant has logged its part.
    standby.call("CONFIG", "SET", "standby-delay", f"{int((time.time() - decided) * 1000)}ms")
    wait_for(lambda: int(state(standby)["applied_time"]) > decided * 1000, 30)
    standby.call("CONFIG", "SET", "standby-delay", "1h")

    assert [standby.call("LRANGE", key, 0, -1) for key in KEYS] == [NEW] * 3
    assert tool.result("compare", standby)["equal"]


def test_a_hold_ends_by_itself(start, archive):
    source = start("apus", *archive.options, "--save", "")
    standby = start("apus", "--standby-of", archive.url)
    catch_up(standby)
    wait_for(lambda: standby.call("CLUSTER", "STANDBY", "token", "HOLD"), 30)
    source.call("SET", "later", 1)

    catch_up(standby)

    assert standby.call("GET", "later") == b"1"


def test_a_standby_that_has_stopped_does_not_pass(start, archive):
    source = start("apus", *archive.options)
    source.call("SET", "a", 1)
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    catch_up(standby)
    source.restart()
    fails(standby, "have begun anew")

    result = tool.result("compare", standby, code=1)

    assert result["equal"] and "have begun anew" in result["failure"]
