"""A standby has the data of its source, refuses writes, and says why when it cannot follow."""

import itertools
import signal
import time

import pytest

import tool
from archives import Archive, moment, status
from gateways import TAGS, Repeater, is_error, multi, slot_of
from standbys import DEBUG, catch_up, contents, fails, form, state, wait_until
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

LIBRARY = (
    "#!lua name=%s\nredis.register_function{function_name='%s', callback=function() return 7 end, flags={'no-writes'}}"
)
WRITES = """
    SET #s v EX 1000, INCRBYFLOAT #f 1.5, MSET #a 1 #b 2 #c 3, RENAME #a #d, COPY #b #e DB 2, MOVE #c 3, DEL #b #none
    RPUSH #l 3 1 2, LMOVE #l #m LEFT RIGHT, SORT #l BY #* GET #* STORE #o, SADD #x a b c d, SPOP #x
    ZADD #z 1 a 2 b, ZUNIONSTORE #u 2 #z #x, HSET #h name mouse n 1, HEXPIRE #h 1000 FIELDS 1 n, BITOP NOT #bits #s
    PFADD #p a b, PFMERGE #q #p, XADD #t * a 1, XGROUP CREATE #t g 0, XREADGROUP GROUP g c STREAMS #t >
    JSON.SET #j $ [1], JSON.ARRAPPEND #j $ 2, BF.ADD #bf a, CF.ADD #cf a, TS.CREATE {#}raw, TS.CREATE {#}sum
    TS.CREATERULE {#}raw {#}sum AGGREGATION sum 10, TS.MADD {#}raw 1 1 {#}raw 20 2, VADD #v VALUES 2 1 0 a
    FT.SUGADD #g word 1, FT.DICTADD #dict word, FT.CREATE #index PREFIX 1 # SCHEMA name TEXT, FT.ALIASADD #alias #index
    SADDEX #w EX 1000 MEMBERS 2 a b, SMOVE #w #x b, BLESS SET #w NO-EVICT, RENAME #w #safe
    SUNIONSTORE #y #x #none, ACL SETROLE #role ~y +del, ACL SETUSER #user on >word ~* +get (~x +set) role=#role
"""


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.fixture
def source(start, archive):
    node = start("apus", *archive.options, *DEBUG, "--save", "")
    archive.catch_up()
    return node


def side(start, shards, *options, **keywords):
    """Returns the primaries, and the address for clients."""
    nodes = form(start, shards, *options, **keywords) if shards else [start("apus", *DEBUG, *options, **keywords)]
    return nodes, nodes[-1].gateway if shards else nodes[0]


def write_all_kinds(entry, prefix):
    calls = [call.split() for line in WRITES.replace("#", prefix).strip().splitlines() for call in line.split(",")]
    with entry.wire() as wire:
        for call in [*calls, ("FUNCTION", "LOAD", LIBRARY % (prefix, prefix))]:
            assert not is_error(wire.call(*call)), call


@pytest.mark.parametrize(("shards", "own_shards", "threads"), [(3, 2, 2), (0, 3, 1), (2, 0, 2), (0, 0, 1), (2, 1, 1)])
def test_all_kinds_of_data_follow(start, archive, shards, own_shards, threads):
    sources, entry = side(start, shards, *archive.options)
    write_all_kinds(entry, "old")
    archive.catch_up()
    standbys, reader = side(start, own_shards, "--standby-of", archive.url, workers=threads)
    catch_up(standbys[0])
    write_all_kinds(entry, "new")
    catch_up(standbys[0])

    assert contents(standbys) == contents(sources)
    for prefix in ("old", "new"):
        for call in (
            "FT.SEARCH #alias mouse NOCONTENT",
            "FT.DICTDUMP #dict",
            "FCALL_RO # 0",
            "ACL GETUSER #user",
            "BLESS GET #safe",
        ):
            words = call.replace("#", prefix).split()
            wait_for_value(entry.call(*words), lambda words=words: reader.call(*words), 30)
    for call in ("SET a 1", "MSET a 1 b 2", "FLUSHALL", "BLPOP newl 0", "FUNCTION FLUSH", "FT.DROPINDEX newindex"):
        assert is_error(reader.call(*call.split()), "READONLY"), call
    assert "READONLY" in str(reader.call("EVAL", "redis.call('GET', 'b') redis.call('SET', 'a', 1)", 0))
    assert reader.call("EVAL", "return {redis.call('GET', 'olds'), redis.call('GET', 'newd')}", 0) == [b"v", b"1"]

    for call in (
        "ACL DELUSER olduser",
        "ACL DELROLE oldrole",
        "ACL SETROLE newrole -del",
        "FUNCTION DELETE old",
        "FT.DROPINDEX oldindex DD",
    ):
        assert not is_error(entry.call(*call.split()))
    sources[-1].call("FLUSHALL")
    assert catch_up(standbys[0])["copies"] == "1" and contents(standbys) == contents(sources)
    for call in ("ACL USERS", "ACL ROLES", "ACL GETROLE newrole", "FUNCTION LIST", "FT._LIST"):
        wait_for_value(entry.call(*call.split()), lambda call=call: reader.call(*call.split()), 30)


def test_each_read_has_whole_transactions_while_the_standby_changes(start, archive, workers):
    sources, entry = side(start, 3, *archive.options)
    options = ("--standby-of", archive.url, "--appendonly", "yes", "--appendfsync", "always")
    with entry.wire() as wire, Repeater(lambda _: wire.pipeline(multi(*(f"INCR {tag}" for tag in TAGS)))):
        archive.catch_up()
        first, second, third, fourth = nodes = form(start, 2, *options, spares=2, workers=workers)
        catch_up(first)

        def read(_):
            counts = second.gateway.call("MGET", *TAGS)
            assert counts[0] and len(set(counts)) == 1, counts

        with Repeater(read):
            first.restart(signal.SIGKILL)
            catch_up(first)
            assert first.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 8191, "NODE", third.id) == "OK"
            wait_for_value(0, lambda: first.call("DBSIZE"), 30)
            catch_up(third)
            slot = slot_of("{b}")
            wait_for_value("OK", lambda: fourth.call("CLUSTER", "SETSLOT", slot, "IMPORTING", third.id), 30)
            assert third.call("CLUSTER", "SETSLOT", slot, "MIGRATING", fourth.id) == "OK"
            assert third.call("MIGRATE", *fourth.address, "{b}", 0, 10_000) == "OK"
            catch_up(third)
            for node in (fourth, third):
                assert node.call("CLUSTER", "SETSLOT", slot, "NODE", fourth.id) == "OK"

    assert catch_up(fourth)["copies"] == "1" and contents(nodes[1:]) == contents(sources)
    assert tool.status(second)["standby"]["lagSeconds"] >= 0


def test_the_placement_follows(start, archive):
    sources, entry = side(start, 2, *archive.options, "--single-shard-databases", 8)
    with entry.wire() as wire:
        wire.pipeline([("SELECT", 8), ("MSET", "a", 1, "b", 2)])
        archive.catch_up()
        standbys, _ = side(start, 3, "--standby-of", archive.url, "--single-shard-databases", 5)
        catch_up(standbys[0])
        assert standbys[0].info()["cluster_single_shard_databases"] == "8"
        change = ("CONFIG", "SET", "single-shard-databases", 9)
        assert set(wire.pipeline([("FLUSHDB",), change, ("SELECT", 9), ("MSET", "a", 1, "b", 2)])) == {"OK"}

    catch_up(standbys[0])

    assert standbys[0].info()["cluster_single_shard_databases"] == "9" and contents(standbys) == contents(sources)


@pytest.mark.parametrize("files", [("--save", "3600 1"), ("--appendonly", "yes")])
def test_an_expired_key_waits_for_the_source_also_over_a_restart(start, source, archive, files):
    standby = start("apus", *DEBUG, *files, "--standby-of", archive.url)
    catch_up(standby)
    source.call("CONFIG", "SET", "import-mode", "yes")
    with source.wire() as wire:
        wire.call("CLIENT", "IMPORT-SOURCE", "ON")
        wire.pipeline([("SET", "k", 1, "PX", 1), ("HSET", "h", "f", 1), ("HPEXPIRE", "h", 1, "FIELDS", 1, "f")])
        catch_up(standby)
        standby.restart()
        assert standby.call("EXISTS", "k") == 0
        assert wire.pipeline([("PERSIST", "k"), ("HPERSIST", "h", "FIELDS", 1, "f")]) == [1, [1]]

    assert catch_up(standby)["copies"] == "1"
    assert (standby.call("GET", "k"), standby.call("HGET", "h", "f")) == (b"1", b"1")


def test_the_limits_for_clients_cost_no_change(start, source, archive):
    limits = ["--gateway-copy-limit", 100, "--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "1mb"]
    limits += ["--maxmemory", "2mb", "--maxmemory-policy", "allkeys-lru", "--rename-command", "RENAME", ""]
    standbys, _ = side(start, 2, "--standby-of", archive.url, *limits)
    catch_up(standbys[0])
    source.call("SET", "{a}", b"x" * 6_000_000)
    catch_up(standbys[0])
    source.call("RENAME", "{a}", "{b}")
    catch_up(standbys[0])

    assert contents(standbys) == contents([source])


def test_a_delay_lets_a_promotion_stop_before_a_mistake(start, source, archive):
    standby = start("apus", "--standby-of", archive.url, "--standby-delay", "1h")
    wait_until(standby, lambda seen: seen["role"] == "following")
    source.call("SET", "precious", 1)
    before = moment()
    source.call("FLUSHALL")
    archive.catch_up()
    assert standby.call("EXISTS", "precious") == 0 and state(standby)["status"] == "ok"

    assert "has passed that time" in tool.run("promote", standby, "--to", "1 day ago", "--yes", code=1).stderr
    tool.run("promote", standby, "--to", f"{before:.3f}", "--detach", "--yes")

    assert standby.call("INCR", "precious") == 2 and not (archive.path / "successor").exists()


def test_a_server_with_keys_keeps_them(start, source, archive):
    server = start("apus")
    server.call("SET", "own", 1)
    with server.wire() as waiter:
        waiter.send(command("BLPOP", "queue", 0))
        wait_for(lambda: b"blocked_clients:1" in server.call("INFO", "clients"))
        server.call("CONFIG", "SET", "standby-of", archive.url)
        assert is_error(waiter.read(), "UNBLOCKED")

    fails(server, "must be empty")
    server.call("CONFIG", "SET", "standby-of", "")

    assert server.call("INCR", "own") == 2
    assert is_error(server.call("CLUSTER", "STANDBY-READ"), "ERR Only a standby")


@pytest.mark.parametrize("cause", ["rollback", "unlogged change"])
def test_data_that_no_change_explains_are_copied_again(start, source, archive, cause):
    standby = start("apus", *DEBUG, "--standby-of", archive.url)
    source.save()
    source.call("SET", "doubtful", 1)
    catch_up(standby)

    source.restart(signal.SIGKILL) if cause == "rollback" else source.call("DEBUG", "REPLICATE", "PING")
    source.call("SET", "next", 1)

    assert catch_up(standby)["copies"] == "2" and contents([standby]) == contents([source])


def test_a_source_that_has_lost_its_data_does_not_empty_the_standby(start, source, archive):
    standby = start("apus", "--standby-of", archive.url)
    source.call("SET", "precious", 1)
    catch_up(standby)

    source.restart()

    fails(standby, "have begun anew")
    assert "--force" in tool.run("promote", standby, "--yes", code=1).stderr
    tool.run("promote", standby, "--yes", "--force")
    assert standby.call("INCR", "precious") == 2


@pytest.mark.parametrize("restarts", [False, True])
def test_a_new_copy_is_refused_until_the_source_has_a_time_after_its_loss(start, archive, restarts):
    source = start("apus", *archive.options, *DEBUG, "--save", "", "--enable-protected-configs", "yes")
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url, "--appendonly", "yes")
    catch_up(standby)
    assert source.call("CONFIG", "SET", "archive-url", "") == "OK"
    wait_for(lambda: status(source)["archive_enabled"] == "0", what="the archive is off")
    source.call("DEBUG", "POPULATE", 3000)
    source.call("CONFIG", "SET", "rdb-key-save-delay", 100_000, "archive-url", archive.url)
    fails(standby, "have begun anew")
    if restarts:
        standby.restart()

    assert "no later time to copy yet" in tool.run("standby", standby, "--yes", "--timeout", 2, code=1).stderr
    assert state(standby)["copies"] == "1"

    source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    archive.catch_up()
    tool.run("standby", standby, "--yes")
    assert catch_up(standby)["copies"] == "2" and standby.call("DBSIZE") == 3000


def test_a_shard_that_has_lost_batches_gets_a_new_copy(start, source, archive):
    standbys, _ = side(start, 2, "--standby-of", archive.url, "--save", "")
    source.call("MSET", "{a}", 1, "{b}", 2)
    catch_up(standbys[0])

    standbys[1].restart(signal.SIGKILL)

    assert catch_up(standbys[0])["copies"] == "2" and contents(standbys) == contents([source])


def test_a_change_that_does_not_fit_stops_the_standby_until_that_is_mended(start, source, archive):
    standby = start("apus", *DEBUG, "--standby-of", archive.url, "--appendonly", "yes", "--databases", 2)
    catch_up(standby)
    with source.wire() as wire:
        wire.pipeline([("SELECT", 5), ("INCR", "far"), ("SELECT", 0), ("INCR", "near")])

    fails(standby, "uses database 5")
    assert standby.call("DBSIZE") == 0
    standby.options += ["--databases", "16"]
    standby.restart()

    assert catch_up(standby)["status"] == "ok" and contents([standby]) == contents([source])


def test_a_change_that_fails_stops_the_standby_for_good(start, source, archive):
    standby = start("apus", *DEBUG, "--standby-of", archive.url, "--appendonly", "yes")
    catch_up(standby)
    standby.call("DEBUG", "POPULATE", 1)
    source.call("SADD", "key:0", "member")
    fails(standby, "SADD: WRONGTYPE")

    standby.restart()
    source.call("SET", "later", 1)
    time.sleep(0.5)

    fails(standby, "SADD: WRONGTYPE")
    tool.run("standby", standby, "--yes")
    assert catch_up(standby)["status"] == "ok" and contents([standby]) == contents([source])


def test_expired_keys_move_key_by_key_and_a_single_shard_grows(start, source, archive):
    first, second = form(start, 1, "--standby-of", archive.url, spares=1)
    source.call("CONFIG", "SET", "import-mode", "yes")
    with source.wire() as wire:
        wire.pipeline(
            [("CLIENT", "IMPORT-SOURCE", "ON"), ("SET", "{a}", 1, "PX", 1), ("BLESS", "SET", "{a}", "NO-EVICT")]
        )
    catch_up(first)
    with Repeater(lambda _: source.call("INCR", "{b}")):
        assert first.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 5000, "NODE", second.id) == "OK"
        slot = slot_of("{a}")
        wait_for_value(1, lambda: second.call("EXISTS", "{b}"), 30)
        wait_for_value("OK", lambda: second.call("CLUSTER", "SETSLOT", slot, "IMPORTING", first.id), 30)
        wait_for_value("OK", lambda: first.call("CLUSTER", "SETSLOT", slot, "MIGRATING", second.id), 30)
        assert first.call("CLUSTER", "GETKEYSINSLOT", slot, 9) == [b"{a}"]
        assert first.call("MIGRATE", *second.address, "{a}", 0, 10_000) == "OK"
        for node in (second, first):
            assert node.call("CLUSTER", "SETSLOT", slot, "NODE", second.id) == "OK"

    with source.wire() as wire:
        assert wire.pipeline([("CLIENT", "IMPORT-SOURCE", "ON"), ("PERSIST", "{a}")]) == ["OK", 1]

    assert catch_up(second)["copies"] == "1" and contents([first, second]) == contents([source])
    assert second.call("BLESS", "GET", "{a}") == [b"NO-EVICT"]


def test_a_move_takes_expired_keys_from_the_replicas_too(start, source, archive):
    first, second, replica = form(start, 2, "--standby-of", archive.url, spares=1)
    assert replica.call("CLUSTER", "REPLICATE", first.id) == "OK"
    source.call("CONFIG", "SET", "import-mode", "yes")
    source.call("SET", "{b}", 1, "PX", 1)
    catch_up(first)
    wait_for_value(1, lambda: replica.call("DBSIZE"), 30)

    slot = slot_of("{b}")
    assert first.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", second.id) == "OK"

    wait_for_value([0, 1, 0], lambda: [node.call("DBSIZE") for node in (first, second, replica)], 30)


def test_a_cluster_copies_after_swapdb_but_not_across_a_loss(start, source, archive):
    standbys, reader = side(start, 2, "--standby-of", archive.url, "--save", "")
    catch_up(standbys[0])
    with source.wire() as wire:
        wire.pipeline([("SELECT", 1), ("MSET", "{a}", 1, "{b}", 2), ("SWAPDB", 0, 1)])
    assert catch_up(standbys[0])["copies"] == "2"
    source.restart()
    fails(standbys[0], "have begun anew")

    standbys[1].restart(signal.SIGKILL)

    wait_until(standbys[0], lambda seen: seen["copies"] == "3" and seen["role"] == "following")
    assert reader.call("MGET", "{a}", "{b}") == [b"1", b"2"]


def test_a_crash_after_a_flush_repeats_no_half_batch(start, source, archive):
    standby = start("apus", *DEBUG, "--standby-of", archive.url, "--save", "3600 1")
    source.call("SET", "a", 1)
    catch_up(standby)
    with source.wire() as wire:
        wire.pipeline(multi("RENAME a b", "FLUSHALL", "INCR c"))
    catch_up(standby)

    standby.restart(signal.SIGKILL)

    assert catch_up(standby)["status"] == "ok" and contents([standby]) == contents([source])


def test_a_promotion_reaches_a_time_that_the_source_has_taken_back(start, source, archive):
    standby = start("apus", "--standby-of", archive.url, "--standby-delay", "1h")
    wait_until(standby, lambda seen: seen["role"] == "following")
    source.save()
    source.call("SET", "precious", 1)
    before = moment()
    archive.catch_up()
    source.restart(signal.SIGKILL)
    archive.catch_up()

    tool.run("promote", standby, "--to", f"{before:.3f}", "--yes")

    assert standby.call("INCR", "precious") == 2


def test_a_copy_that_cannot_begin_leaves_the_data(start, source, archive):
    standby = start("apus", "--standby-of", archive.url)
    source.call("SET", "precious", 1)
    catch_up(standby)
    source.stop()
    for path in archive.objects("base"):
        path.write_bytes(path.read_bytes()[:-1])

    assert "is damaged" in tool.run("standby", standby, "--yes", code=1).stderr

    assert standby.call("GET", "precious") == b"1"


def test_the_time_of_an_idle_standby_reaches_the_end_of_the_archive(start, source, archive):
    standby = start("apus", "--standby-of", archive.url)
    catch_up(standby)

    source.stop()

    end = archive.windows()[-1][1] * 1000
    wait_until(standby, lambda seen: int(seen["applied_time"]) >= end - 5)


def test_a_new_replication_id_stops_neither_the_archive_nor_the_standby(start, archive):
    source = start("apus", *archive.options, *DEBUG, "--appendonly", "yes")
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    catch_up(standby)

    assert source.call("DEBUG", "CHANGE-REPL-ID") == "OK"
    source.call("INCR", "a")
    source.restart().call("INCR", "a")

    assert catch_up(standby)["copies"] == "1" and standby.call("GET", "a") == b"2"
    assert len(archive.windows()) == 1


@pytest.mark.parametrize("renamed", ["primary", "replica"])
def test_a_failover_after_a_new_replication_id_does_not_stop_the_standby(start, archive, renamed):
    source = start("apus", *archive.options, *DEBUG, "--repl-diskless-sync-delay", 0)
    heir = start("apus", *archive.options, *DEBUG, "--replicaof", *source.address)
    heir.wait_for_link()
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    source.call("SET", "a", 0)
    wait_for_value(b"0", lambda: heir.call("GET", "a"))
    assert (source if renamed == "primary" else heir).call("DEBUG", "CHANGE-REPL-ID") == "OK"
    source.call("INCR", "a")
    wait_for_value(b"1", lambda: heir.call("GET", "a"))
    catch_up(standby)

    source.kill()
    heir.call("REPLICAOF", "NO", "ONE")

    assert heir.call("INCR", "a") == 2
    wait_for_value(b"2", lambda: standby.call("GET", "a"), 30)


@pytest.mark.parametrize("way", ["failover", "crash", "hang"])
@pytest.mark.parametrize(
    "line", ["DEBUG RELOAD NOSAVE", "EVAL redis.set_repl(redis.REPL_AOF);redis.call('DEL','a') 1 a"]
)
def test_a_replica_that_leads_with_other_data_is_copied(start, archive, way, line):
    source, heir = form(start, 1, *archive.options, *DEBUG, "--repl-diskless-sync-delay", 0, spares=1)
    assert heir.call("CLUSTER", "REPLICATE", source.id) == "OK"
    heir.wait_for_link()
    archive.catch_up()
    standby = start("apus", *DEBUG, "--standby-of", archive.url)
    catch_up(standby)
    source.save()
    source.call("SET", "a", 1)
    assert not is_error(source.call(*line.split()))
    assert source.call("WAIT", 1, 30_000) == 1
    assert catch_up(standby)["copies"] == "2" and standby.call("DBSIZE") == 0

    if way != "failover":
        source.kill() if way == "crash" else source.pause()
    assert heir.call("CLUSTER", "FAILOVER", *([] if way == "failover" else ["TAKEOVER"])) == "OK"
    wait_for_value(2, lambda: heir.call("INCR", "a"), 30)
    if way == "hang":
        standby.pause()
        time.sleep(1)
        source.resume()
        source.wait_for_link()
        standby.resume()

    wait_for_value(b"2", lambda: standby.call("GET", "a"), 30)
    assert catch_up(standby)["copies"] == "3"
    # The heir's other data can be restored only from its first base on, which a busy machine begins a moment later.
    assert all(later - end < 1 for (_, end), (later, _) in itertools.pairwise(archive.windows()))
    assert "without its data" not in archive.run("list").stdout


def test_a_restarted_replica_knows_its_timeline_under_a_new_replication_id(start, archive):
    source, heir = form(start, 1, *archive.options, *DEBUG, "--save", "", "--repl-diskless-sync-delay", 0, spares=1)
    assert heir.call("CLUSTER", "REPLICATE", source.id) == "OK"
    heir.wait_for_link()
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    source.wire().pipeline([("SET", "precious", 1), ("WAIT", 1, 10_000)])
    catch_up(standby)
    source.kill()
    assert heir.call("DEBUG", "CHANGE-REPL-ID") == "OK"
    heir.save()
    heir.restart()

    assert heir.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
    wait_for_value(1, lambda: heir.call("INCR", "a"), 30)

    assert catch_up(standby)["copies"] == "1"
    assert (standby.call("GET", "precious"), standby.call("GET", "a")) == (b"1", b"1")


@pytest.mark.parametrize("cause", ["no data", "unlogged change"])
def test_a_restarted_replica_that_leads_without_the_log_is_noticed(start, archive, cause):
    source, heir = form(start, 1, *archive.options, *DEBUG, "--save", "", "--repl-diskless-sync-delay", 0, spares=1)
    assert heir.call("CLUSTER", "REPLICATE", source.id) == "OK"
    heir.wait_for_link()
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    source.wire().pipeline([("SET", "precious", 1), ("WAIT", 1, 10_000)])
    catch_up(standby)
    source.kill()
    if cause == "unlogged change":
        heir.save()
        assert heir.call("DEBUG", "RELOAD", "NOSAVE") == "OK"
        heir.save()
    heir.restart()

    assert heir.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
    wait_for_value(1, lambda: heir.call("INCR", "a"), 30)

    fails(standby, "have begun anew")
    assert standby.call("GET", "precious") == b"1"
    archive.catch_up()
    tool.run("standby", standby, "--yes")
    wait_for_value(b"1", lambda: standby.call("GET", "a"), 30)


def test_a_replica_that_leads_without_ever_having_had_a_link_is_noticed(start, archive):
    source, heir = form(start, 1, *archive.options, spares=1)
    archive.catch_up()
    standby = start("apus", "--standby-of", archive.url)
    catch_up(standby)
    source_id = source.id
    source.kill()

    assert heir.call("CLUSTER", "REPLICATE", source_id) == "OK"
    assert heir.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"

    fails(standby, "have begun anew")
