"""A script across shards is whole or absent, and no one sees a part of it, whatever happens between its calls."""

import contextlib
import shutil
import uuid
from functools import partial

import pytest

from gateways import Repeater, SharedCluster, counter, is_error, slot_of
from open_transactions import KEYS, NEW, OLD, replace_primary, wait_for_no_records, wait_for_replica
from wire import command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
#: test_gateway_scripts.py and the chaos test also run with one worker.
WORKERS = [2]
PUSHES = "redis.call('RPUSH', '{b}list', 'new') redis.call('RPUSH', '{c}list', 'new')"
LAST_PUSH = "return redis.call('RPUSH', '{a}list', 'new')"


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    for cluster in shared.lend(request):
        cluster.connect(cluster.replica(2)).pipeline([("RPUSH", key, "old") for key in KEYS])
        cluster.wait_for_replicas()
        yield cluster


@contextlib.contextmanager
def halfway(cluster, first=PUSHES, rest=LAST_PUSH):
    """Holds a script after its first part, by stopping the owner of {a}. Its client enters at that node's replica."""
    entry, mark = cluster.replica(2), uuid.uuid4()
    wire = cluster.connect(entry)
    cluster.configure("cluster-node-timeout", 60_000, "busy-reply-threshold", 60_000)
    cluster.primaries[2].pause()
    try:
        wire.send(command("EVAL", f"{first} redis.log(3, '{mark}') {rest}", 1, KEYS[0]))
        entry.wait_for_log(str(mark))
        yield wire
    finally:
        cluster.primaries[2].resume()


@contextlib.contextmanager
def looping(cluster, first=PUSHES):
    """Holds a script in a loop. It keeps its locks there, which it would give up while it waits for a stopped shard."""
    entry, mark = cluster.replica(2), uuid.uuid4()
    wire = cluster.connect(entry)
    cluster.configure("busy-reply-threshold", 60_000, "maxclients", 777)
    loop = "while redis.call('INFO', 'clients'):find('maxclients:777') do end"
    wire.send(command("EVAL", f"{first} redis.log(3, '{mark}') {loop} {LAST_PUSH}", 2, *KEYS[:2]))
    entry.wait_for_log(str(mark))
    try:
        yield wire
    finally:
        entry.call("CONFIG", "SET", "maxclients", 778)


def lists(cluster):
    wait_for_no_records(cluster)
    return cluster.connect(cluster.primaries[2]).pipeline([("LRANGE", key, 0, -1) for key in KEYS])


def digest(node):
    return node.call("DEBUG", "DIGEST", "WITHTIMES")


class TestIsolation:
    def test_a_reader_waits_and_other_keys_are_served(self, cluster):
        reader = cluster.connect(cluster.primaries[1])
        with looping(cluster, f"{PUSHES} redis.call('SET', '{{c}}draft', 1)") as wire:
            reader.send(command("LRANGE", KEYS[1], 0, -1))

            assert reader.is_quiet()
            assert cluster.primaries[1].call("KEYS", "*") == [KEYS[1].encode()]
            assert cluster.replica(2).gateway.call("INCR", "{c}other") == 1
        assert (wire.read(), reader.read()) == (2, NEW)

    def test_a_snapshot_and_a_replica_get_no_draft(self, cluster, start):
        owner, loader = cluster.primaries[1], start("apus", "--enable-debug-command", "yes", start=False)
        before = digest(owner)
        with looping(cluster) as wire:
            assert not is_error(owner.call("BGSAVE"))
            wait_for(lambda: not owner.client().info("persistence")["rdb_bgsave_in_progress"])
            shutil.move(owner.folder / "dump.rdb", loader.folder)
            wait_for_replica(cluster, 1)

            assert digest(loader.start()) == digest(cluster.replica(1)) == before
        assert (wire.read(), lists(cluster)) == (2, [NEW] * 3)
        wait_for_value(digest(owner), partial(digest, cluster.replica(1)))

    def test_a_script_within_one_shard_waits_for_an_undeclared_key(self, cluster):
        other = cluster.connect(cluster.primaries[0])
        with looping(cluster) as wire:
            other.send(command("EVAL", "return {redis.call('INCR', KEYS[1]), redis.call('LLEN', '{c}list')}", 1, "{g}"))

            assert other.is_quiet()
        assert (wire.read(), other.read()) == (2, [1, 2])

    def test_a_locked_key_is_not_evicted(self, cluster):
        owner = cluster.primaries[1]
        with looping(cluster) as wire:
            owner.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
            wait_for(lambda: is_error(owner.call("SET", "{c}more", 1), "OOM"))
            owner.call("CONFIG", "SET", "maxmemory", 0)

        assert (wire.read(), lists(cluster)) == (2, [NEW] * 3)


class TestLostLocks:
    @pytest.mark.parametrize("shard", [0, 1])
    def test_a_script_runs_again_after_a_crash_and_publishes_once(self, cluster, shard):
        subscriber = cluster.connect(cluster.replica(2))
        subscriber.call("SUBSCRIBE", "news")

        with halfway(cluster, f"{PUSHES} redis.call('PUBLISH', 'news', 'once')") as wire:
            replace_primary(cluster, shard)
            wait_for_value(0, lambda: cluster.replica(2).gateway.call("EXISTS", f"{KEYS[shard]}:other"))

        assert (wire.read(), lists(cluster)) == (2, [NEW] * 3)
        assert subscriber.read()[-1] == b"once" and subscriber.is_quiet(0.1)

    def test_a_script_reads_again_after_a_failover_of_a_shard_that_it_has_only_read(self, cluster):
        with halfway(
            cluster, "local n = redis.call('LLEN', '{c}list')", "return redis.call('INCRBY', '{a}', n)"
        ) as wire:
            cluster.fail_over(1)
            assert cluster.primaries[1].gateway.call("RPUSH", KEYS[1], "new") == 2

        assert wire.read() == 2

    def test_a_script_follows_its_slot(self, cluster):
        with halfway(cluster) as wire:
            cluster.begin_atomic_move("{c}", 0)

        cluster.wait_for_move("{c}", 0)
        assert (wire.read(), lists(cluster)) == (2, [NEW] * 3)

    def test_a_dead_entry_node_leaves_nothing(self, cluster):
        cluster.configure("gateway-timeout", 2000)

        with halfway(cluster):
            cluster.replica(2).kill()

        wait_for_value([OLD] * 3, partial(lists, cluster))

    def test_a_shard_gives_up_the_keys_of_a_silent_entry_node(self, cluster):
        cluster.configure("gateway-timeout", 1500)

        with halfway(cluster) as wire:
            cluster.replica(2).pause()
            wait_for_value(1, lambda: cluster.primaries[1].call("DEL", KEYS[1]))
        cluster.replica(2).resume()

        assert (is_error(wire.read()), lists(cluster)) in [(True, [OLD, [], OLD]), (False, [NEW, [b"new"], NEW])]

    def test_a_silent_shard_fails_the_script_with_nothing_changed(self, cluster):
        cluster.configure("gateway-timeout", 1000)

        with halfway(cluster) as wire:
            assert is_error(reply := wire.read(), "CLUSTERDOWN The command has not run"), reply

        assert lists(cluster) == [OLD] * 3


def test_a_script_finds_the_keys_of_a_half_moved_slot(cluster):
    wire = cluster.connect(cluster.primaries[2])
    wire.call("MSET", "{c}moved", 1, "{c}left", 2)
    cluster.open_slot("{c}", 0)
    cluster.migrate("{c}", 0, ["{c}moved"])
    source = """for _, key in ipairs(ARGV) do redis.call('INCR', key) end
        redis.call('SET', ARGV[1], redis.call('GETDEL', ARGV[1]))
        return {redis.call('MGET', unpack(ARGV)), redis.call('DBSIZE')}"""
    keys = ["{c}left", "{c}moved", "{c}new"]

    assert wire.call("EVAL", source, 0, *keys) == [[b"3", b"2", b"1"], 6]

    cluster.close_slot("{c}", 0)
    assert wire.call("MGET", *keys) == [b"3", b"2", b"1"]


def test_split_calls_on_a_half_moved_slot_do_not_repeat_the_script_for_each_key(cluster):
    entry, source = cluster.primaries[2], "for i = 1, 30 do redis.call('MSET', '{c}' .. i, 1, '{a}', 1) end return 1"
    cluster.open_slot("{c}", 0)
    before = counter(entry, "transaction_retries")

    assert entry.gateway.call("EVAL", source, 0) == 1

    assert counter(entry, "transaction_retries") - before < 10
    cluster.close_slot("{c}", 0)


def test_a_long_script_ends_while_other_slots_of_its_shard_keep_changing(cluster):
    owner, target = cluster.primaries[1], cluster.primaries[0].id
    source = f"{PUSHES} for i = 1, 1000 do redis.call('GET', '{{c}}') end {LAST_PUSH}"
    cluster.configure("gateway-timeout", 10_000)

    def open_and_close_slot(_):
        for state in ("MIGRATING", target), ("STABLE",):
            assert owner.call("CLUSTER", "SETSLOT", slot_of("{g}"), *state) == "OK"

    with Repeater(open_and_close_slot):
        assert cluster.primaries[2].gateway.call("EVAL", source, 0) == 2


def test_scripts_give_no_error_while_slots_move_and_primaries_change(cluster):
    source = "local all = {} for i, key in ipairs(ARGV) do all[i] = redis.call('RPUSH', key, 'new') end return all"

    def push(wire, keys, _):
        assert len(set(reply := wire.call("EVAL", source, 0, *keys))) == 1, reply

    forward = Repeater(partial(push, cluster.connect(cluster.primaries[2]), KEYS))
    backward = Repeater(partial(push, cluster.connect(cluster.replica(1)), KEYS[::-1]))
    with forward, backward:
        cluster.move_atomically("{b}", 1)
        cluster.fail_over(2)
        cluster.wait_for_rest()
        cluster.move_key_by_key("{c}", 0)

    assert list(map(len, lists(cluster))) == [1 + forward.count + backward.count] * 3


def test_sort_with_patterns_stores_into_a_slot_that_moves_to_the_shard_of_its_source(cluster):
    cluster.open_slot("{c}", 0)

    assert cluster.primaries[2].gateway.call("SORT", KEYS[0], "BY", "weight:*", "STORE", "{c}sorted") == 1

    cluster.close_slot("{c}", 0)
