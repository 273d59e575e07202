"""CLUSTER MIGRATION between nodes of Apus, and between Apus and Redis 8.8.

The keys that end in {user1000} are in slot 3443, which the first of up to four nodes owns.
"""

import re
import threading
import time

import pytest

import stored
import tool
from boxed import KINDS_OF_REDIS
from certificates import Authority
from cluster_load import Load, Writer
from nodes import free_port, join, owner_of, wait_for_cluster
from wire import Error, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
PAIRS = [("redis8", "apus"), ("apus", "redis8"), ("apus", "apus")]
MIXED = PAIRS[:2]
SLOT = 3443
#: A node of Apus that gives away its last slot stays a primary, and nobody is suspected on a busy machine.
OPTIONS = ["--enable-debug-command", "yes", "--cluster-allow-replica-migration", "no", "--cluster-node-timeout", 5000]


def tagged(name):
    return f"{name}{{user1000}}"


def form(start, kinds, *options, workers=None):
    nodes = [start(kind, *OPTIONS, *options, cluster=True, workers=workers) for kind in kinds]
    join(nodes)
    return nodes


def add_replica(start, kind, primary, nodes, *options, workers=None):
    replica = start(kind, *OPTIONS, *options, cluster=True, workers=workers)
    replica.meet(primary)
    nodes.append(replica)
    wait_for_cluster(nodes)
    assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
    replica.wait_for_link()
    wait_for(lambda: all("slave" in node.flags(replica.id) for node in nodes), what="all know the replica")
    return replica


def tasks(node, *choice):
    """Returns the tasks of a node, the newest first."""
    reply = node.call("CLUSTER", "MIGRATION", "STATUS", *(choice or ["ALL"]))
    return [
        {
            name.decode(): value.decode() if isinstance(value, bytes) else value
            for name, value in zip(flat[::2], flat[1::2], strict=True)
        }
        for flat in reply
    ]


def begin(target, *ranges):
    identifier = target.call("CLUSTER", "MIGRATION", "IMPORT", *ranges)
    assert isinstance(identifier, bytes), identifier
    return identifier.decode()


def wait_for_task(node, identifier, condition):
    limit = time.monotonic() + 40
    while not ((found := tasks(node, "ID", identifier)) and condition(found[0])):
        assert time.monotonic() < limit, f"{node} shows {found}"
        time.sleep(0.02)
    return found[0]


def finish(source, target, identifier):
    """Waits for the end of a task, and returns it as the source and the target show it."""
    return [wait_for_task(node, identifier, lambda task: task["state"] == "completed") for node in (source, target)]


def move(source, target, *ranges):
    return finish(source, target, begin(target, *ranges))


def stored_count(node):
    """Returns the number of keys, with the hidden ones. INFO of Redis counts these, and Apus saves them."""
    if node.kind == "redis8":
        return int((re.search(rb"db0:keys=(\d+)", node.call("INFO", "keyspace")) or [0, 0])[1])
    wait_for_value("OK", lambda: node.call("SAVE"))
    return (node.folder / "dump.rdb").read_bytes().count(b"{user1000}")


def fill_every_type(node):
    """Stores each type in a small and in a large form. Redis sends the two in different ways."""
    commands = [
        ("SET", tagged("text"), bytes(range(256))),
        ("SET", tagged("number"), -5),
        ("SET", tagged("long"), "abc" * 1_000_000),
        ("SET", tagged("expiring"), "x", "PXAT", stored.FAR),
        ("PFADD", tagged("counted"), *range(50)),
        ("XGROUP", "CREATE", tagged("empty"), "group", "$", "MKSTREAM"),
    ]
    for count in (3, 700):
        members = [f"m{number}" for number in range(count)]
        stream, fields = tagged(f"stream:{count}"), tagged(f"fields:{count}")
        pairs = [word for number, member in enumerate(members) for word in (number / 4, member)]
        commands += [
            ("RPUSH", tagged(f"list:{count}"), *members),
            ("PEXPIREAT", tagged(f"list:{count}"), stored.FAR),
            ("SADD", tagged(f"set:{count}"), *members),
            ("SADD", tagged(f"numbers:{count}"), *range(count)),
            ("ZADD", tagged(f"sorted:{count}"), *pairs),
            ("HSET", tagged(f"hash:{count}"), *pairs),
            ("HSET", fields, *pairs, "brief", 1),
            ("HPEXPIREAT", fields, stored.FAR, "FIELDS", 1, "brief"),
            *(("XADD", stream, f"{number + 1}-1", "field", number) for number in range(count)),
            *(
                kind.add(tagged(f"{kind.name}:{count}"), number, 0)
                for kind in KINDS_OF_REDIS
                for number in range(count)
            ),
            ("XGROUP", "CREATE", stream, "group", 0),
            ("XREADGROUP", "GROUP", "group", "reader", "COUNT", 2, "STREAMS", stream, ">"),
        ]
    with node.wire() as wire:
        replies = wire.pipeline([*commands, ("FUNCTION", "LOAD", stored.LIBRARY)])
    assert not [reply for reply in replies if isinstance(reply, Error)]


def beyond_digest(node):
    """Returns what DEBUG DIGEST does not cover."""
    questions = [
        ("FCALL", "answer", 1, tagged("")),
        ("PEXPIRETIME", tagged("expiring")),
        ("XPENDING", tagged("empty"), "group"),
    ]
    for count in (3, 700):
        questions += [
            ("PEXPIRETIME", tagged(f"list:{count}")),
            ("HPEXPIRETIME", tagged(f"fields:{count}"), "FIELDS", 1, "brief"),
            ("XPENDING", tagged(f"stream:{count}"), "group"),
        ]
    return [node.call(*question) for question in questions]


class TestMoving:
    @pytest.mark.parametrize("kinds", PAIRS, ids="-".join)
    def test_every_type_moves_and_both_nodes_show_the_task(self, start, workers, kinds):
        source, target = form(start, kinds, workers=workers)
        fill_every_type(source)
        expected = source.call("DEBUG", "DIGEST"), beyond_digest(source)
        before = int(time.time() * 1000) - 1000

        exported, imported = move(source, target, 3500, 3600, 10, 20, 3000, 3499)

        assert (target.call("DEBUG", "DIGEST"), beyond_digest(target)) == expected
        wait_for_value(0, lambda: source.call("DBSIZE"))
        assert list(exported) == list(imported)
        for task, operation in (exported, "migrate"), (imported, "import"):
            assert (task["slots"], task["source"], task["dest"]) == ("10-20 3000-3600", source.id, target.id)
            assert (task["operation"], task["last_error"]) == (operation, "")
            assert before <= task["create_time"] <= task["start_time"] <= task["end_time"] <= before + 60_000

    def test_a_cluster_of_redis_moves_to_apus_and_back_under_writes(self, start, workers):
        olds = form(start, ["redis8"] * 2)
        news = [start("apus", *OPTIONS, cluster=True, workers=workers) for _ in olds]
        for new in news:
            new.meet(olds[0])
        wait_for_cluster(olds + news)
        fill_every_type(olds[0])
        twin = start("redis8", *OPTIONS)
        fill_every_type(twin)
        load = Load(olds[0], key_count=200)

        for sources, targets in (olds, news), (news, olds):
            for source, target, first in zip(sources, targets, (0, 8192), strict=True):
                wait_for(lambda rounds=load.rounds: load.rounds > rounds or load.error, 60, what="the load is running")
                # Redis would become a replica if it gave away all slots at once. No key is in the last one.
                move(source, target, first, first + 8190)
                wait_for_cluster(olds + news)
                wait_for_value(0, lambda source=source: source.call("DBSIZE"))
        counts = load.stop()

        assert not load.stale
        twin.call("MSET", *(word for pair in counts.items() for word in pair))
        move(olds[1], olds[0], 8192, 16382)
        assert olds[0].call("DEBUG", "DIGEST") == twin.call("DEBUG", "DIGEST")
        assert beyond_digest(olds[0]) == beyond_digest(twin)

    @pytest.mark.parametrize("kinds", PAIRS, ids="-".join)
    def test_many_changes_during_the_snapshot_arrive_in_order(self, start, workers, kinds):
        source, target = form(start, kinds, workers=workers)
        identifier = begin_slowly(source, target, count=50, delay=20_000)
        written = []

        def write():
            with source.wire(timeout=30) as wire:
                while True:
                    numbers = range(len(written), len(written) + 50)
                    replies = wire.pipeline([("RPUSH", tagged("log"), f"{number:2000}") for number in numbers])
                    for number, reply in zip(numbers, replies, strict=True):
                        if isinstance(reply, Error):
                            return
                        written.append(number)
                    time.sleep(0.005 if len(written) < 3000 else 0.1)  # A slow target must be able to catch up.

        thread = threading.Thread(target=write, daemon=True)
        thread.start()
        finish(source, target, identifier)
        thread.join(30)

        assert len(written) > 500
        assert [int(element) for element in target.call("LRANGE", tagged("log"), 0, -1)] == written

    @pytest.mark.parametrize("kinds", PAIRS, ids="-".join)
    def test_changes_of_every_type_during_the_snapshot_arrive(self, start, kinds):
        source, target = form(start, kinds)
        fill_every_type(source)
        identifier = begin_slowly(source, target, count=100, delay=20_000)
        lines = """
            SET @a 1 | DELIFEQ @a 1 | SET @b 1 | DELEX @b IFEQ 1 | MSETEX 2 @c 1 @d 2 EX 5000 | SET @c 2 IFEQ 1
            | INCREX @e BYINT 2 | INCRBYFLOAT @f 0.1 | GETEX @d PERSIST | COPY @list:3 @g | SORT @numbers:3 STORE @l
            | LMOVEM @list:700 @g LEFT RIGHT | LMPOP 1 @list:700 LEFT | SPOP @set:700 5 | BITOP DIFF @h @text @c
            | ZPOPMIN @sorted:700 2 | ZUNIONSTORE @i 1 @sorted:3 AGGREGATE COUNT | HGETDEL @hash:700 FIELDS 1 0.25
            | HGETEX @fields:3 EX 5000 FIELDS 1 0.0 | HSETEX @j FNX EX 5000 FIELDS 1 a 1 | XADD @stream:3 IDMP p m * a 1
            | XADD @stream:700 MAXLEN ~ 300 * a 1 | XREADGROUP GROUP group other STREAMS @stream:3 >
            | XACKDEL @stream:3 group IDS 1 1-1 | XNACK @stream:3 group FAIL IDS 1 2-1 | XDELEX @stream:3 IDS 1 3-1
            | EVAL redis.call('APPEND',KEYS[1],'x') 1 @text | MULTI | RENAME @number @k | UNLINK @long | EXEC
        """
        if source.kind == "redis8":
            # Redis 8.8.0 does not pass MSETEX on, not even to another node of Redis.
            lines = lines.replace("MSETEX 2 @c 1 @d 2 EX 5000", "MSET @c 1 @d 2")
        with source.wire() as wire:
            for line in lines.split("|"):
                wire.call(*(tagged(word[1:]) if word[0] == "@" else word for word in line.split()))
        digest = source.call("DEBUG", "DIGEST")

        assert finish(source, target, identifier)[1]["retries"] == 0

        assert target.call("DEBUG", "DIGEST") == digest
        assert target.call("EXISTS", tagged("k")) == 1
        assert "CRITICAL" not in target.log()

    @pytest.mark.parametrize("kinds", PAIRS, ids="-".join)
    def test_producers_of_streams_are_kept(self, start, kinds):
        source, target = form(start, kinds)
        entries = add_messages(source)

        move(source, target, SLOT, SLOT)

        assert_messages_are_known(target, entries)

    def test_migrateslots_keeps_producers_between_nodes_of_apus(self, start):
        source, target = form(start, ["apus"] * 2)
        entries = add_messages(source)

        assert source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", target.id) == "OK"

        wait_for_value(target.port, lambda: owner_of(target, SLOT))
        assert_messages_are_known(target, entries)

    def test_a_majority_decides_between_nodes_of_apus(self, start):
        target, source, *others = form(start, ["apus"] * 5)
        source.call("SET", tagged("key"), 1)
        for node in others:
            node.pause()

        identifier = begin(target, SLOT, SLOT)
        wait_for_task(target, identifier, lambda task: task["state"] == "takeover")
        time.sleep(0.5)

        assert owner_of(target, SLOT) == source.port
        for node in others:
            node.resume()
        finish(source, target, identifier)
        assert target.call("GET", tagged("key")) == b"1"

    @pytest.mark.parametrize("kinds", PAIRS, ids="-".join)
    def test_slots_move_over_tls(self, start, tmp_path, kinds):
        options = [*OPTIONS, *Authority(tmp_path).directives(), "--tls-replication", "yes"]
        source, target = nodes = [start(kind, *options, "--tls-port", free_port(), cluster=True) for kind in kinds]
        join(nodes)
        fill_every_type(source)
        digest = source.call("DEBUG", "DIGEST")

        move(source, target, SLOT, SLOT)

        assert target.call("DEBUG", "DIGEST") == digest

    @pytest.mark.parametrize("kinds", MIXED, ids="-".join)
    def test_the_tool_moves_slots_atomically_only_from_apus(self, start, kinds):
        source, target = form(start, kinds)
        source.call("SET", tagged("key"), 1)

        tool.run("move", "3000-3500", "--to", target, "--node", source, "--yes")

        assert {task["state"] for task in tasks(target)} == ({"completed"} if source.kind == "apus" else set())
        assert target.call("GET", tagged("key")) == b"1"


def add_messages(node):
    entries = {}
    for count in (1, 700):
        stream = tagged(f"orders:{count}")
        with node.wire() as wire:
            wire.pipeline([("XADD", stream, "*", "field", number) for number in range(count)])
            assert wire.call("XCFGSET", stream, "IDMP-DURATION", 5000, "IDMP-MAXSIZE", 7) == "OK"
            entries[stream] = wire.call("XADD", stream, "IDMP", "shop", "order-1", "*", "amount", 1)
    return entries


def assert_messages_are_known(node, entries):
    for stream, entry in entries.items():
        assert node.call("XADD", stream, "IDMP", "shop", "order-1", "*", "amount", 1) == entry
        facts = node.call("XINFO", "STREAM", stream)
        assert [facts[facts.index(name) + 1] for name in (b"idmp-duration", b"idmp-maxsize")] == [5000, 7]


def begin_slowly(source, target, count=300, delay=50_000):
    """Begins to move `count` keys, with `delay` microseconds after each. Returns when the snapshot is being sent."""
    with source.wire() as wire:
        # The values are large, because Apus collects small ones before it sends them.
        wire.pipeline([("SET", tagged(f"key:{number}"), f"{number:20000}") for number in range(count)])
    assert source.call("CONFIG", "SET", "rdb-key-save-delay", delay) == "OK"
    identifier = begin(target, 3000, 3500)
    wait_for_task(source, identifier, lambda task: task["state"] == "send-bulk-and-stream")
    return identifier


class TestFailures:
    @pytest.mark.parametrize("kinds", PAIRS, ids="-".join)
    def test_a_cancelled_import_loses_no_write_and_leaves_no_key(self, start, workers, kinds):
        source, target = form(start, kinds, workers=workers)
        writer = Writer(source, "user1000")
        identifier = begin_slowly(source, target)
        wait_for(lambda: stored_count(target), what="keys arrive")

        assert target.call("CLUSTER", "MIGRATION", "CANCEL", "ID", identifier) == 1

        (task,) = tasks(target)
        assert (task["state"], task["last_error"][:29]) == ("canceled", "Cancelled due to user request")
        assert target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 0
        wait_for_task(source, identifier, lambda task: task["state"] == "failed")
        wait_for_value(0, lambda: stored_count(target))
        assert owner_of(target, SLOT) == source.port
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        move(source, target, 3000, 3500)
        assert writer.stop() == writer.read()
        assert target.call("DBSIZE") == 350

    @pytest.mark.parametrize("kinds", PAIRS, ids="-".join)
    def test_the_target_tries_again_after_the_source_has_cancelled(self, start, kinds):
        source, target = form(start, kinds)
        identifier = begin_slowly(source, target)

        assert source.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 1
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)

        assert finish(source, target, identifier)[1]["retries"] >= 1
        assert [task["state"] for task in tasks(source)] == ["completed", "canceled"]
        assert target.call("DBSIZE") == 300

    @pytest.mark.parametrize("kinds", MIXED, ids="-".join)
    def test_the_target_deletes_the_keys_if_the_source_is_killed(self, start, kinds):
        source, target = form(start, kinds)
        identifier = begin_slowly(source, target, count=100)
        wait_for(lambda: stored_count(target), what="keys arrive")

        source.kill()

        wait_for_task(target, identifier, lambda task: task["retries"] > 0 and task["last_error"])
        wait_for_value(0, lambda: stored_count(target))
        assert owner_of(target, SLOT) == source.port

    def test_apus_resumes_writes_if_redis_does_not_take_the_slots(self, start):
        source, target = form(start, ["apus", "redis8"], "--cluster-slot-migration-write-pause-timeout", 500)
        assert target.call("DEBUG", "ASM-FAILPOINT", "import-main-channel", "takeover") == "OK"
        writer = Writer(source, "user1000")

        identifier = begin(target, SLOT, SLOT)

        wait_for_task(source, identifier, lambda task: task["state"] == "failed")
        assert source.call("SET", tagged("later"), 1) == "OK"
        assert target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 1
        assert writer.stop() == writer.read()
        assert owner_of(target, SLOT) == source.port

    def test_apus_takes_no_slots_when_the_pause_of_redis_may_be_over(self, start):
        source, target = form(start, ["redis8", "apus"])
        target.call("CONFIG", "SET", "cluster-slot-migration-write-pause-timeout", 0)

        identifier = begin(target, SLOT, SLOT)

        wait_for_task(target, identifier, lambda task: "Timed out" in task["last_error"])
        assert owner_of(target, SLOT) == source.port

    def test_a_restored_value_in_the_format_of_valkey_reaches_redis_with_the_next_attempt(self, start):
        source, target = form(start, ["apus", "redis8"])
        source.call("HSETEX", tagged("fields"), "PXAT", stored.FAR, "FIELDS", 1, "a", 1)
        identifier = begin_slowly(source, target)

        assert source.call("RESTORE", tagged("copy"), 0, source.call("DUMP", tagged("fields"))) == "OK"
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)

        finish(source, target, identifier)
        assert target.call("HPEXPIRETIME", tagged("copy"), "FIELDS", 1, "a") == [stored.FAR]

    def test_keys_of_other_databases_do_not_move_to_redis(self, start):
        source, target = nodes = [start("apus", "--cluster-databases", 2, cluster=True), start("redis8", cluster=True)]
        join(nodes)
        with source.wire() as wire:
            wire.pipeline([("SELECT", 1), ("SET", tagged("key"), 1)])

            identifier = begin(target, SLOT, SLOT)

            wait_for_task(source, identifier, lambda task: "outside database 0" in task["last_error"])
            assert wire.call("GET", tagged("key")) == b"1"

    @pytest.mark.parametrize(
        "line", ["HPEXPIREAT {} FIELDS 1 f", "HGETEX PXAT {} FIELDS 1 f", "HSETEX PXAT {} FIELDS 1 f w"]
    )
    @pytest.mark.parametrize("is_during", [False, True])
    def test_a_field_that_expires_too_late_for_redis_stays(self, start, line, is_during):
        source, target = form(start, ("apus", "redis8"))
        name, *words = line.format(1 << 46).split()
        source.call("HSET", tagged("hash"), "f", "v")
        identifier = begin_slowly(source, target, count=30) if is_during else None

        source.call(name, tagged("hash"), *words)
        identifier = identifier or begin(target, SLOT, SLOT)

        wait_for_task(source, identifier, lambda task: "year 4199" in task["last_error"])
        assert source.call("HPEXPIRETIME", tagged("hash"), "FIELDS", 1, "f") == [1 << 46]

    def test_redis_gets_a_polygon_search_and_the_libraries_that_it_can_load(self, start):
        source, target = form(start, ("apus", "redis8"))
        for name in "server", "redis":
            code = f"#!lua name=of_{name}\n{name}.register_function('by_{name}', function() return 1 end)"
            assert source.call("FUNCTION", "LOAD", code) == f"of_{name}".encode()
        source.call("GEOADD", tagged("places"), 1, 1, "inside", 9, 9, "outside")
        identifier = begin_slowly(source, target, count=30)

        assert source.call("GEOSEARCHSTORE", tagged("found"), tagged("places"), "BYPOLYGON", 3, 0, 0, 0, 5, 5, 0) == 1
        finish(source, target, identifier)

        assert target.call("ZRANGE", tagged("found"), 0, -1) == [b"inside"] and target.call("FCALL", "by_redis", 0) == 1


class TestReplicas:
    @pytest.mark.parametrize("kinds", MIXED, ids="-".join)
    def test_replicas_of_the_other_kind_follow_both_nodes(self, start, workers, kinds):
        nodes = form(start, kinds, workers=workers)
        source, target = nodes
        losing = add_replica(start, target.kind, source, nodes, workers=workers)
        gaining = add_replica(start, source.kind, target, nodes, workers=workers)
        fill_every_type(source)
        digest = source.call("DEBUG", "DIGEST")
        wait_for_value(digest, lambda: losing.call("DEBUG", "DIGEST"))

        move(source, target, 3000, 3500)

        wait_for_value(digest, lambda: gaining.call("DEBUG", "DIGEST"))
        wait_for_value(0, lambda: stored_count(losing))
        assert not any("CRITICAL" in node.log() for node in nodes)

    @pytest.mark.parametrize("joins_late", [False, True], ids=["stream", "snapshot"])
    def test_a_replica_of_redis_hides_the_keys_until_the_end(self, start, joins_late):
        nodes = form(start, ["redis8"] * 2)
        source, target = nodes
        replica = None if joins_late else add_replica(start, "apus", target, nodes)
        begin_slowly(source, target, delay=200_000)
        replica = replica or add_replica(start, "apus", target, nodes)
        wait_for(lambda: stored_count(replica), what="keys arrive")

        assert replica.call("DBSIZE") == 0
        assert target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 1
        wait_for_value(0, lambda: stored_count(replica))
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        move(source, target, 3000, 3500)
        wait_for_value(300, lambda: replica.call("DBSIZE"))

    @pytest.mark.parametrize("kinds", MIXED, ids="-".join)
    def test_a_promoted_replica_of_the_target_deletes_the_keys(self, start, kinds):
        nodes = form(start, kinds)
        source, target = nodes
        replica = add_replica(start, kinds[0], target, nodes)
        begin_slowly(source, target)
        wait_for(lambda: stored_count(replica), what="keys arrive")

        target.kill()
        assert replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"

        wait_for_value(0, lambda: stored_count(replica))
        assert source.call("DBSIZE") == 300

    def test_a_promoted_replica_of_redis_deletes_the_keys_that_were_given_away(self, start):
        nodes = form(start, ["redis8"] * 2)
        source, target = nodes
        replica = add_replica(start, "apus", source, nodes)
        source.call("SET", tagged("key"), 1)
        assert source.call("DEBUG", "ASM-TRIM-METHOD", "none") == "OK"
        move(source, target, SLOT, SLOT)
        wait_for_cluster(nodes)
        wait_for_value(1, lambda: replica.call("DBSIZE"))

        source.kill()
        assert replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"

        wait_for_value(0, lambda: replica.call("DBSIZE"))

    def test_imported_keys_survive_a_restart_from_the_append_only_file(self, start):
        source, target = form(start, ["redis8", "apus"], "--appendonly", "yes")
        fill_every_type(source)
        digest = source.call("DEBUG", "DIGEST")
        move(source, target, SLOT, SLOT)

        target.restart()

        wait_for_value(digest, lambda: target.call("DEBUG", "DIGEST"))
