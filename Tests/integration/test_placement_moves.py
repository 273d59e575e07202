"""A single-shard database moves although the cache is flushed, and the autopilot parts two large ones."""

import random
from functools import partial

import pytest

from fleets import Fleet
from gateways import SharedCluster, multi, role
from placed_keys import NAME, TAG, connect, fill, has_all, size
from test_atomic_migration import migrations, wait_for_end
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
PAGE_COUNT = 300


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, f"--{NAME}", "8", workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


@pytest.fixture
def moving(cluster):
    """Begins a slow move of database 8. Returns its two nodes when the target has keys of database 0."""
    source, target, _ = cluster.primaries
    fill(connect(cluster, 8))
    connect(cluster, 0).pipeline([("SET", f"{TAG}{number}", random.randbytes(20_000)) for number in range(PAGE_COUNT)])
    before = int(role(target)["master_repl_offset"])
    source.call("CONFIG", "SET", "rdb-key-save-delay", 30_000)
    cluster.begin_atomic_move(TAG, 1)
    wait_for(lambda: int(role(target)["master_repl_offset"]) > before + 20_000, 30, what="the first keys arrive")
    return source, target


def finish(source, target):
    assert migrations(source)[0]["state"] != "success"
    source.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    return wait_for_end(source, target)


@pytest.mark.parametrize("way", ["gateway", "script", "each node", "source in a MULTI"])
def test_a_move_outlasts_a_flush_of_the_cache(cluster, moving, way):
    (source, target), cache = moving, connect(cluster, 0)
    if way == "gateway":
        assert cache.call("FLUSHDB", "ASYNC") == "OK"
    elif way == "script":
        assert cache.call("EVAL", "return redis.call('FLUSHDB')", 0) == "OK"
    elif way == "each node":
        assert [source.call("FLUSHDB"), target.call("FLUSHDB")] == ["OK", "OK"]
    else:
        with source.wire() as wire:
            assert wire.pipeline(multi("FLUSHDB", f"SET {TAG}between 1", "FLUSHDB"))[-1] == ["OK"] * 3
    assert cache.call("INCR", f"{TAG}0") == 1

    assert finish(source, target) == ["success", "success"]

    cluster.wait_for_move(TAG, 1)
    assert has_all(connect(cluster, 8)) and cache.call("GET", f"{TAG}0") == b"1"
    assert [size(node, 0) for node in cluster.shards[1]] == [1, 1]


def test_a_flush_also_takes_the_hidden_expired_keys_from_the_target(cluster, request):
    source, target, _ = cluster.primaries
    for node in (source, target):
        assert node.call("CONFIG", "SET", "import-mode", "yes") == "OK"
        request.addfinalizer(partial(node.call, "CONFIG", "SET", "import-mode", "no"))
    source.wire().pipeline([("SET", f"{TAG}expired{number}", 1, "PX", 1) for number in range(PAGE_COUNT)])
    request.getfixturevalue("moving")
    assert source.call("FLUSHDB") == "OK"

    assert finish(source, target) == ["success", "success"]

    cluster.wait_for_move(TAG, 1)
    assert size(target, 0) == 0


def test_a_flush_of_the_target_alone_costs_the_source_no_key(cluster, moving):
    source, target = moving
    assert target.call("FLUSHDB") == "OK"

    assert finish(source, target) == ["failed", "failed"]

    assert migrations(target)[0]["message"] == "Data was flushed"
    assert size(source, 0) == PAGE_COUNT and has_all(connect(cluster, 8))


@pytest.mark.slow
def test_the_autopilot_parts_two_large_databases(start, workers):
    options = ("--cluster-autopilot-replicas", 0, "--cluster-autopilot-balance-after", 5, "--maxmemory", "200mb")
    fleet = Fleet(start, 2, *options, "--cluster-databases", 16, f"--{NAME}", "8 12", seed_count=1, workers=workers)
    nodes = fleet.add(2)
    fleet.wait_for_shape(1, 1)
    owner, other = sorted(nodes, key=lambda node: node.call("EXISTS", TAG) != 0)
    with owner.wire() as wire:
        for database in 8, 12:
            # A sample of the keys would take this database for a tiny one, or for one that does not fit.
            jobs = [word for number in range(3000) for word in (number, "job")]
            replies = wire.pipeline([("SELECT", database), ("MSET", *jobs), ("SETRANGE", "queue", 10_000_000, "x")])
            assert replies == ["OK", "OK", 10_000_001]

    def sizes(node):
        return sorted(size(node, database) for database in (8, 12))

    wait_for(lambda: sizes(other) == [0, 3001], 60, what="one database has moved")
    wait_for_value([0, 3001], partial(sizes, owner))
    fleet.wait_for_shape(1, 1)
    assert len(migrations(owner)) == 1
