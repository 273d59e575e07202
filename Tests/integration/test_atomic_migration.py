"""Atomic migration of slots (CLUSTER MIGRATESLOTS), between nodes of Apus, and between Apus and Valkey 9.1.

The keys that end in {user1000} are in slot 3443, which the first of three nodes owns. Those that end in {1} are in slot
9842, which the second one owns.
"""

import itertools
import re
import socket
import threading
import time

import pytest
import redis

from cluster_load import Load, Writer
from nodes import join, owner_of, wait_for_cluster
from wire import command, wait_for

pytestmark = pytest.mark.apus_only
WORKERS = [1, 4]
FINAL = {"success", "failed", "cancelled"}
KINDS = ["apus", "valkey"]
PAIRS = [pair for pair in itertools.product(KINDS, KINDS) if "apus" in pair]


def migrate(source, target, *ranges):
    assert source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges, "NODE", target.id) == "OK"


def migrations(node):
    """Returns the migrations that a node knows, the newest first."""
    def fields(flat):
        return {name.decode(): value.decode() if isinstance(value, bytes) else value for name, value in zip(flat[::2], flat[1::2])}

    # A source that has lost its last slot becomes a replica, and refuses the command while it loads.
    def answer():
        reply = node.call("CLUSTER", "GETSLOTMIGRATIONS")
        return None if str(reply).startswith("LOADING") else [reply]

    (reply,) = wait_for(answer, seconds=20, what="the node has loaded its data")
    assert isinstance(reply, list), reply
    return [fields(flat) for flat in reply]


def state(node):
    """Returns the state of the newest migration, or None."""
    return next((each["state"] for each in migrations(node)), None)


def wait_for_end(*nodes, seconds=60):
    """Waits until no node has a running migration, and returns the states of the newest ones."""
    wait_for(lambda: all(each["state"] in FINAL for node in nodes for each in migrations(node)), seconds, what="the migrations have ended")
    return [state(node) for node in nodes]


def fill(node, count, size=10):
    with node.client() as client, client.pipeline(transaction=False) as pipeline:
        for number in range(count):
            pipeline.set(f"key:{number}:{{user1000}}", f"{number}:".ljust(size, "x"))
        pipeline.execute()


def values(node, count):
    with node.client() as client, client.pipeline(transaction=False) as pipeline:
        for number in range(count):
            pipeline.get(f"key:{number}:{{user1000}}")
        return [value and int(value.partition(":")[0]) for value in pipeline.execute()]


@pytest.fixture
def three(start, workers, request):
    """Three nodes with equal shares of the slots. They use append-only files, so their data survive a kill."""
    nodes = [start("apus", "--appendonly", "yes", cluster=True, workers=workers) for _ in range(3)]
    join(nodes)
    request.node.watched = nodes
    return nodes


class TestUnderLoad:
    @pytest.mark.parametrize("source, target", PAIRS, ids=lambda kind: kind)
    def test_no_key_is_lost_or_stale(self, start, workers, source, target):
        nodes = [start(kind, cluster=True, workers=workers if kind == "apus" else None) for kind in (source, target, "apus")]
        join(nodes)
        load = Load(nodes[0])
        wait_for(lambda: load.rounds or load.error, 60, what="the load has started")

        for first in (0, 2000, 4000):
            migrate(nodes[0], nodes[1], first, first + 999, first + 1100, first + 1200)
            assert wait_for_end(*nodes[:2]) == ["success", "success"], migrations(nodes[0])
        expected = load.stop()

        assert not load.stale, f"key, last answer, then: {load.stale[:5]}"
        wait_for_cluster(nodes)
        assert owner_of(nodes[2], 2500) == nodes[1].port
        reader = redis.RedisCluster(host="127.0.0.1", port=nodes[2].port, decode_responses=True)
        assert {key: int(reader.get(key)) for key in expected} == expected
        reader.close()
        assert sum(node.call("DBSIZE") for node in nodes) == len(expected)

    @pytest.mark.alone
    def test_writes_are_paused_for_a_moment_only(self, three):
        load = Load(three[0])
        wait_for(lambda: load.rounds or load.error, 60, what="the load has started")

        for slot in range(20):
            migrate(three[0], three[1], slot * 100, slot * 100 + 99)
            assert wait_for_end(*three[:2]) == ["success", "success"]
        load.stop()

        pauses = sorted(int(time) for time in re.findall(r"writes were paused for (\d+) µs", three[0].log()))
        assert len(pauses) == 20
        assert pauses[10] < 50_000, pauses


    def test_results_of_long_commands_are_not_lost(self, three):
        """A long command runs on its own thread without a lock, so it may still run when the migration pauses writes.
        """
        source, target, witness = three
        client = redis.RedisCluster(host="127.0.0.1", port=witness.port)
        client.sadd("all{user1000}", *range(100_000))
        client.sadd("most{user1000}", *range(1, 100_000))
        results = []
        is_done = threading.Event()

        def run():
            while not is_done.is_set():
                name = f"result:{len(results)}:{{user1000}}"
                client.sdiffstore(name, ["all{user1000}", "most{user1000}"])
                results.append(name)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        for one, other in [(source, target), (target, source)] * 3:
            migrate(one, other, 3443, 3443)
            assert wait_for_end(one, other) == ["success", "success"]
        is_done.set()
        thread.join(60)

        assert results
        assert [name for name in results if client.smembers(name) != {b"0"}] == []
        client.close()


class TestValues:
    @pytest.mark.parametrize("source, target", PAIRS, ids=lambda kind: kind)
    def test_values_of_all_types_arrive_unchanged(self, start, workers, source, target):
        nodes = [start(kind, cluster=True, workers=workers if kind == "apus" else None) for kind in (source, target)]
        join(nodes)
        client = nodes[0].client()
        names = ["string", "number", "list", "set", "numbers", "hash", "sorted", "stream", "mortal", "bytes"]
        string, number, items, members, numbers, fields, scores, stream, mortal, data = (f"{name}{{user1000}}" for name in names)
        client.set(string, "x" * 100_000)
        client.set(number, 42)
        client.rpush(items, *range(1000))
        client.sadd(members, *(f"member {i}" for i in range(1000)))
        client.sadd(numbers, *range(100))
        client.hset(fields, mapping={f"field {i}": i for i in range(1000)})
        client.zadd(scores, {f"member {i}": i / 3 for i in range(1000)})
        for i in range(200):
            client.xadd(stream, {"number": i}, id=f"{i + 1}-1")
        client.xgroup_create(stream, "group", "0")
        client.xreadgroup("group", "consumer", {stream: ">"}, count=10)
        client.set(mortal, "x", pxat=4_000_000_000_000)
        client.set(data, bytes(range(256)))
        questions = [
            ("GET", string), ("GET", number), ("LRANGE", items, 0, -1), ("SORT", members, "ALPHA"), ("SMEMBERS", numbers),
            ("HGET", fields, "field 999"), ("HLEN", fields), ("ZRANGE", scores, 0, -1, "WITHSCORES"), ("XRANGE", stream, "-", "+"),
            ("XPENDING", stream, "group"), ("PEXPIRETIME", mortal), ("GET", data),
        ]
        before = [nodes[0].call(*question) for question in questions]

        migrate(nodes[0], nodes[1], 3443, 3443)

        assert wait_for_end(*nodes) == ["success", "success"], migrations(nodes[0])
        assert [nodes[1].call(*question) for question in questions] == before
        wait_for(lambda: nodes[0].call("DBSIZE") == 0, what="the source has deleted its keys")
        client.close()


class TestAllSlots:
    def test_all_slots_can_move_to_a_new_node(self, start, workers):
        source, target = nodes = [start("apus", cluster=True, workers=workers) for _ in range(2)]
        source.add_slots(0, 16383)
        source.meet(target)
        wait_for_cluster(nodes)
        load = Load(target)
        wait_for(lambda: load.rounds or load.error, 60, what="the load has started")

        migrate(source, target, 0, 16383)

        assert wait_for_end(*nodes) == ["success", "success"]
        expected = load.stop()
        assert not load.stale
        assert target.call("DBSIZE") == len(expected)
        wait_for(lambda: b"role:slave" in source.call("INFO", "replication"), what="the former owner is a replica now")
        wait_for(lambda: source.call("DBSIZE") == len(expected), what="it has all keys again")


@pytest.fixture
def slow(three):
    """The three nodes, while the first migrates 300 keys to the second. The migration is slowed down to 15 seconds."""
    fill(three[0], 300)
    assert three[0].call("CONFIG", "SET", "rdb-key-save-delay", 50_000) == "OK"
    migrate(three[0], three[1], 3000, 3500)
    wait_for(lambda: state(three[0]) == "snapshotting", what="the snapshot has begun")
    wait_for(lambda: state(three[1]) == "receiving-snapshot", what="keys arrive")
    return three


class TestRunning:
    def test_migration_shows_no_keys_to_clients_of_the_target(self, slow):
        source, target, _ = slow
        time.sleep(0.5)

        assert target.call("DBSIZE") == 0
        assert target.call("KEYS", "*") == []
        assert target.call("SCAN", 0, "COUNT", 1000)[1] == []
        assert target.call("CLUSTER", "COUNTKEYSINSLOT", 3443) == 0
        assert target.call("CLUSTER", "GETKEYSINSLOT", 3443, 10) == []
        assert target.call("GET", "key:0:{user1000}").startswith("MOVED 3443")
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        assert wait_for_end(source, target) == ["success", "success"]
        assert target.call("DBSIZE") == 300
        assert values(target, 300) == list(range(300))

    def test_migration_excludes_other_ways_to_change_its_slots(self, slow):
        """The texts are those of Valkey 9.1."""
        source, target, _ = slow

        assert source.call("CLUSTER", "SETSLOT", 4000, "MIGRATING", target.id) == "ERR Slot export in progress."
        assert target.call("CLUSTER", "SETSLOT", 9000, "STABLE") == "ERR Slot import in progress."
        again = source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3500, 3600, "NODE", target.id)
        assert again == "ERR I am already migrating slot 3500."
        assert target.call("CLUSTER", "FLUSHSLOT", 3443) == "OK"
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        assert wait_for_end(source, target) == ["success", "success"]
        assert values(target, 300) == list(range(300))

    def test_migration_can_be_cancelled(self, slow):
        source, target, _ = slow

        assert source.call("CLUSTER", "CANCELSLOTMIGRATIONS") == "OK"

        assert wait_for_end(source, target) == ["cancelled", "failed"]
        assert source.call("CLUSTER", "CANCELSLOTMIGRATIONS") == "ERR No migrations ongoing"
        assert values(source, 300) == list(range(300))
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        migrate(source, target, 3000, 3500)
        assert wait_for_end(source, target) == ["success", "success"]
        assert values(target, 300) == list(range(300))

    @pytest.mark.parametrize("number", [0, 1], ids=["source", "target"])
    def test_migration_fails_if_all_keys_are_deleted(self, slow, number):
        source, target, _ = slow

        assert slow[number].call("FLUSHALL") == "OK"

        assert wait_for_end(source, target) == ["failed", "failed"]
        assert migrations(slow[number])[0]["message"] == "Data was flushed"
        assert values(source, 300) == ([None] * 300 if number == 0 else list(range(300)))
        assert target.call("DBSIZE") == 0

    @pytest.mark.parametrize("number", [0, 1], ids=["source", "target"])
    def test_migration_leaves_all_keys_if_a_node_is_killed(self, slow, number):
        source, target, _ = slow

        assert source.call("WAITAOF", 1, 0, 0)[0] == 1  # With everysec, a kill may lose the last second.
        slow[number].kill()
        survivor = slow[1 - number]
        wait_for(lambda: state(survivor) == "failed", what="the other node has noticed it")
        slow[number].start()

        wait_for_cluster(slow)
        assert owner_of(slow[2], 3443) == source.port
        assert values(source, 300) == list(range(300))
        wait_for(lambda: target.call("DBSIZE") == 0, what="the target has deleted its keys")

    def test_several_migrations_from_one_source_all_succeed(self, three):
        source, *targets = three
        fill(source, 1000)

        source.call(
            "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 99, "NODE", targets[0].id, "SLOTSRANGE", 3443, 3443, "NODE", targets[1].id
        )
        migrate(source, targets[0], 200, 299)

        wait_for_end(*three)
        assert [each["state"] for each in migrations(source)] == ["success"] * 3
        assert [each["slot_ranges"] for each in migrations(source)] == ["200-299", "3443-3443", "0-99"]
        assert values(targets[1], 1000) == list(range(1000))


class TestKilledAtAnyMoment:
    """Kills a node after various delays: from the start of the migration until after its end."""

    @pytest.mark.parametrize("number", [0, 1], ids=["source", "target"])
    @pytest.mark.slow
    def test_one_owner_is_left_with_all_keys_and_confirmed_writes(self, three, number):
        source, target, witness = three
        for node in (source, target):
            assert node.call("CONFIG", "SET", "appendfsync", "always") == "OK"
            node.options += ["--appendfsync", "always"]
        fill(source, 5000, size=200)
        for delay in (0, 0.005, 0.01, 0.02, 0.03, 0.04, 0.06, 0.1):
            owner = next(node for node in (source, target) if node.port == owner_of(witness, 3443))
            other = target if owner is source else source
            writer = Writer(witness, "user1000")
            wait_for(lambda: len(writer.confirmed) == len(writer.keys), what="all keys were written")
            migrate(owner, other, 3443, 3443)
            time.sleep(delay)
            victim = (owner, other)[number]
            victim.kill()
            victim.start()

            wait_for_cluster(three)
            wait_for_end(*three)
            wait_for(lambda: len({owner_of(node, 3443) for node in three}) == 1, what="all agree on the owner")
            expected = writer.stop()
            assert writer.read() == expected, delay
            owner = next(node for node in (source, target) if node.port == owner_of(witness, 3443))
            assert values(owner, 5000) == list(range(5000)), delay
            wait_for(lambda: sum(node.call("DBSIZE") for node in three) == 5000 + len(expected), what="each key exists once")


class TestReplicas:
    @pytest.fixture
    def followed(self, three, start, workers):
        replica = start("apus", cluster=True, workers=workers)
        three[0].meet(replica)
        wait_for_cluster([*three, replica])
        assert replica.call("CLUSTER", "REPLICATE", three[1].id) == "OK"
        replica.wait_for_link()
        return [*three, replica]

    def test_replicas_of_the_target_have_the_keys_and_hide_them_until_the_end(self, followed):
        source, target, _, replica = followed
        fill(source, 300)
        source.call("CONFIG", "SET", "rdb-key-save-delay", 20_000)
        migrate(source, target, 3443, 3443)
        wait_for(lambda: migrations(replica), what="the replica knows the migration")
        time.sleep(0.5)

        assert state(replica) == "occurring-on-primary"
        assert replica.call("DBSIZE") == 0
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        assert wait_for_end(source, target) == ["success", "success"]
        wait_for(lambda: replica.call("DBSIZE") == 300, what="the replica shows the keys")
        assert state(replica) == "success"

    def test_replicas_that_connect_during_the_migration_hide_the_keys_too(self, followed):
        source, target, _, replica = followed
        fill(source, 300)
        replica.stop()
        source.call("CONFIG", "SET", "rdb-key-save-delay", 50_000)
        migrate(source, target, 3443, 3443)
        wait_for(lambda: state(target) == "receiving-snapshot", what="keys arrive")
        (replica.folder / "dump.rdb").unlink(missing_ok=True)  # Without its data, the replica needs a snapshot.
        time.sleep(1)
        replica.start()
        replica.wait_for_link()
        assert replica.call("DBSIZE") == 0

        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        assert wait_for_end(source, target) == ["success", "success"]
        wait_for(lambda: replica.call("DBSIZE") == 300, what="the replica shows the keys")

    def test_replicas_of_the_source_lose_the_keys_at_the_end(self, followed):
        _, source, target, replica = followed
        assert source.call("SET", "key:{1}", "x") == "OK"
        wait_for(lambda: replica.call("DBSIZE") == 1, what="the replica has the key")

        migrate(source, target, 9842, 9842)

        assert wait_for_end(source, target) == ["success", "success"]
        wait_for(lambda: (source.call("DBSIZE"), replica.call("DBSIZE")) == (0, 0), what="the key was deleted")
        assert target.call("GET", "key:{1}") == b"x"

    def test_replicas_replace_a_target_that_fails_during_the_migration(self, followed):
        source, target, witness, replica = followed
        fill(source, 300)
        source.call("CONFIG", "SET", "rdb-key-save-delay", 50_000)
        migrate(source, target, 3443, 3443)
        wait_for(lambda: state(replica) == "occurring-on-primary", what="the replica knows the migration")
        time.sleep(0.5)

        target.kill()

        wait_for(lambda: owner_of(witness, 6000) == replica.port, seconds=30, what="the replica has replaced the target")
        wait_for(lambda: [state(source), state(replica)] == ["failed", "failed"], what="the migration has failed")
        assert owner_of(witness, 3443) == source.port
        assert values(source, 300) == list(range(300))
        assert replica.call("DBSIZE") == 0
        source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
        migrate(source, replica, 3443, 3443)
        assert wait_for_end(source, replica) == ["success", "success"]
        assert values(replica, 300) == list(range(300))
        assert replica.call("DBSIZE") == 300

    def test_replicas_replace_a_source_that_fails_during_the_migration(self, followed):
        _, source, target, replica = followed
        keys = [f"key:{number}:{{1}}" for number in range(300)]
        for key in keys:
            assert source.call("SET", key, "x") == "OK"
        source.call("CONFIG", "SET", "rdb-key-save-delay", 50_000)
        migrate(source, target, 9842, 9842)
        wait_for(lambda: state(target) == "receiving-snapshot", what="keys arrive")
        wait_for(lambda: replica.call("DBSIZE") == 300, what="the replica has all keys")

        source.kill()

        wait_for(lambda: owner_of(target, 9842) == replica.port, seconds=30, what="the replica has replaced the source")
        wait_for(lambda: state(target) == "failed", what="the migration has failed")
        assert target.call("DBSIZE") == 0
        assert [replica.call("GET", key) for key in keys] == [b"x"] * 300

    def test_replicas_have_all_keys_if_the_target_fails_after_the_migration(self, followed):
        source, target, witness, replica = followed
        fill(source, 5000, size=200)
        migrate(source, target, 3443, 3443)
        wait_for(lambda: owner_of(source, 3443) == target.port, what="the target owns the slot")

        target.kill()

        wait_for(lambda: owner_of(witness, 3443) == replica.port, seconds=30, what="the replica has replaced the target")
        wait_for(lambda: values(replica, 5000) == list(range(5000)), what="the replica serves the keys")


class TestLimits:
    def test_migration_fails_if_the_target_has_no_memory(self, three):
        source, target, _ = three
        fill(source, 2000, size=5000)
        used = int(re.search(rb"used_memory:(\d+)", target.call("INFO", "memory"))[1])
        target.call("CONFIG", "SET", "maxmemory", used + 2_000_000)

        migrate(source, target, 3443, 3443)

        assert wait_for_end(source, target) == ["failed", "failed"]
        assert values(source, 2000) == list(range(2000))
        assert target.call("DBSIZE") == 0

    def test_migration_to_redis_fails(self, start, workers):
        source, target = nodes = [start("apus", cluster=True, workers=workers), start("redis", cluster=True)]
        join(nodes)
        fill(source, 100)

        migrate(source, target, 3443, 3443)

        assert wait_for_end(source) == ["failed"]
        assert migrations(source)[0]["message"].startswith("Received error during handshake to target: -ERR")
        assert values(source, 100) == list(range(100))

    def test_migration_needs_the_password_of_the_target(self, three):
        source, target, _ = three
        command = ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3443, 3443, "NODE", target.id)
        assert target.call("CONFIG", "SET", "requirepass", "secret") == "OK"

        assert source.call(*command) == "OK"
        assert wait_for_end(source) == ["failed"]
        assert source.call("CONFIG", "SET", "masterauth", "secret") == "OK"
        assert source.call(*command) == "OK"
        assert wait_for_end(source) == ["success"]

    def test_migration_logs_in_as_masteruser(self, three):
        source, target, _ = three
        fill(source, 10)
        target.call("ACL", "SETUSER", "mover", "on", ">secret", "+cluster|syncslots")
        target.call("ACL", "SETUSER", "default", "-cluster|syncslots")
        source.call("CONFIG", "SET", "masteruser", "mover", "masterauth", "secret")

        migrate(source, target, 3443, 3443)

        assert wait_for_end(source) == ["success"] and target.call("DBSIZE") == 10


def test_the_bandwidth_is_limited(start, workers):
    source, target = nodes = [start("apus", "--slot-migration-bandwidth", "2mb", cluster=True, workers=workers) for _ in range(2)]
    join(nodes)
    fill(source, 400, size=10_000)

    began = time.monotonic()
    migrate(source, target, 3443, 3443)

    assert wait_for_end(source, target) == ["success", "success"]
    assert time.monotonic() - began > 1.5 and target.call("DBSIZE") == 400


@pytest.mark.parametrize("limit, pauses_at_once", [(0, False), ("1mb", False), ("100mb", True), (-1, True)])
def test_writes_are_paused_only_when_few_changes_are_unsent(start, limit, pauses_at_once):
    """The test plays the target, and leaves 20 MB of changes unread when it asks for the pause."""
    def read_until(word):
        last = b""
        while word not in last:
            received = connection.recv(1 << 16)
            assert received, f"the source has closed the connection before {word}"
            last = last[-len(word):] + received

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        listener.settimeout(30)
        options = ("--cluster-node-timeout", 60_000, "--cluster-require-full-coverage", "no")
        source = start("apus", *options, "--slot-migration-max-failover-repl-bytes", limit, cluster=True)
        target = start("apus", *options, "--cluster-announce-port", listener.getsockname()[1], cluster=True)
        source.add_slots(0, 16383)
        source.meet(target)
        wait_for(lambda: f":{listener.getsockname()[1]}@" in source.nodes().get(target.id, "??")[1])
        wait_for(lambda: source.info()["cluster_state"] == "ok")
        migrate(source, target, 3443, 3443)
        connection = listener.accept()[0]
    with connection:
        connection.settimeout(30)
        read_until(b"ESTABLISH")
        connection.sendall(b"+OK\r\n")
        read_until(b"SNAPSHOT-EOF")
        fill(source, 20, 1_000_000)
        wait_for(lambda: migrations(source)[0]["remaining_repl_size"] > 10_000_000)

        connection.sendall(command("CLUSTER", "SYNCSLOTS", "REQUEST-PAUSE"))

        wait_for(lambda: state(source) == ("failover-paused" if pauses_at_once else "waiting-to-pause"))
        if not pauses_at_once:
            for _ in range(20):
                assert (source.call("SET", "other", 1), state(source)) == ("OK", "waiting-to-pause")
        read_until(b"PAUSED")


def test_a_target_takes_no_slots_without_its_write_quorum(start):
    options = ["--repl-diskless-sync-delay", 0, "--cluster-node-timeout", 60_000]
    source, target, replica = nodes = [start("apus", *options, cluster=True) for _ in range(3)]
    join([source, target])
    source.meet(replica)
    wait_for_cluster(nodes)
    replica.call("CLUSTER", "REPLICATE", target.id)
    wait_for(lambda: target.call("ROLE")[2], what="the replica is online")
    target.call("CONFIG", "SET", "replica-write-quorum", 1)
    fill(source, 3)
    replica.pause()

    migrate(source, target, 3443, 3443)

    assert wait_for_end(source, target) == ["failed", "failed"]
    assert values(source, 3) == [0, 1, 2]


def test_no_key_is_lost_if_the_target_refuses_writes_of_clients(three):
    source, target, _ = three
    fill(source, 3)
    target.call("CONFIG", "SET", "min-replicas-to-write", 1)

    migrate(source, target, 3443, 3443)

    assert wait_for_end(source, target) == ["success", "success"]
    assert values(target, 3) == [0, 1, 2]


def test_only_the_newest_migrations_are_remembered(three):
    three[0].call("CONFIG", "SET", "cluster-slot-migration-log-max-len", 2)

    for slot in range(4):
        migrate(three[0], three[1], slot, slot)
        wait_for_end(*three[:2])

    assert [each["slot_ranges"] for each in migrations(three[0])] == ["3-3", "2-2"]
