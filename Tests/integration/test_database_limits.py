"""Each database shows its memory, and `database-maxmemory` keeps it from taking that of the others."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import tool
from advice import Shop, covers
from gateways import SharedCluster, fields, is_error, multi, slot_of
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only

LIMIT = 1 << 20
FULL = f"OOM command not allowed when the used memory of database 8 > 'database-maxmemory' ({LIMIT} bytes)."
VALUE = "x" * 10_000
DEBUG = ("--enable-debug-command", "yes")


def memory(info):
    """Returns the figures of INFO memory by database."""
    lines = {int(name[9:]): value for name, value in fields(info).items() if name.startswith("memory_db")}
    return {
        number: {k: int(v) for k, v in (pair.split("=") for pair in line.split(","))} for number, line in lines.items()
    }


def used(wire, database):
    return memory(wire.call("INFO", "memory")).get(database, {"used_bytes": 0})["used_bytes"]


def write(wire, database, count, prefix="", *options):
    """Returns the errors of writes of 10 KB."""
    commands = [("SET", f"{prefix}{number}", VALUE, *options) for number in range(count)]
    return [reply for reply in wire.pipeline([("SELECT", database), *commands]) if is_error(reply)]


def fill_queue(wire, database=8, key="jobs"):
    replies = wire.pipeline([("SELECT", database), *[("RPUSH", key, VALUE)] * 150])
    assert is_error(replies[-1], "OOM")


@pytest.fixture
def wire(start, workers):
    with start("apus", "--database-maxmemory", "8-15 1mb", *DEBUG, workers=workers).wire() as opened:
        yield opened


@pytest.fixture(scope="module")
def shared(lasting):
    return SharedCluster(lasting, 6, workers=2)


@pytest.fixture
def cluster(shared, request):
    for lent in shared.lend(request):
        lent.configure("database-maxmemory", "8 1mb", "noeviction-databases", "")
        yield lent


def test_the_memory_of_each_database_follows_its_keys(wire):
    write(wire, 1, 100)
    wire.pipeline([("SELECT", 2), *[("HSET", "hash", number, "x" * 100) for number in range(20_000)]])
    size = wire.call("MEMORY", "USAGE", "hash", "SAMPLES", 0)
    assert used(wire, 1) == pytest.approx(1_000_000, rel=0.1) and used(wire, 2) == pytest.approx(size, rel=0.01)

    assert wire.pipeline([("MOVE", "hash", 3), ("SWAPDB", 1, 2), ("FLUSHDB", "ASYNC")]) == [1, "OK", "OK"]

    assert [used(wire, database) for database in (1, 2, 3)] == [0, 0, pytest.approx(size, rel=0.01)]
    assert f'apus_db_memory_used_bytes{{db="db3"}} {used(wire, 3)}\n' in wire.call("METRICS").decode()


def test_a_stored_result_is_charged_to_its_own_database(wire):
    """SORT looks up its target while it fills the result. The last lookup of that name was in another database."""
    wire.pipeline([("SELECT", 1), ("RPUSH", "list", VALUE, "out"), ("SELECT", 0), ("SET", "out", 1), ("SELECT", 1)])
    before = used(wire, 0)

    assert wire.call("SORT", "list", "BY", "nosort", "GET", "#", "GET", "*", "STORE", "out") == 4

    assert used(wire, 0) == before and used(wire, 1) > 2 * len(VALUE)


def test_a_full_database_refuses_writes_and_the_others_notice_nothing(wire):
    assert set(write(wire, 8, 200)) == {FULL}

    assert LIMIT < used(wire, 8) < LIMIT + 20_000
    assert write(wire, 9, 90) == write(wire, 0, 500) == []
    assert wire.pipeline([("SELECT", 8), ("UNLINK", *range(10)), ("SET", "new", 1)]) == ["OK", 10, "OK"]


def test_consumers_can_empty_a_full_queue(wire):
    wire.pipeline([("SELECT", 8), ("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")])
    assert wire.call("XADD", "s", "1-1", "a", 1) == b"1-1"
    fill_queue(wire)
    script = "local job = redis.call('RPOP', KEYS[1]) return redis.call('SET', KEYS[2], job)"

    assert wire.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">") and wire.call("XACK", "s", "g", "1-1") == 1
    assert wire.call("BLMOVE", "jobs", "active", "LEFT", "RIGHT", 0) == VALUE.encode()
    assert wire.call("EVAL", script, 2, "jobs", "current") == "OK"
    assert len(wire.call("LPOP", "jobs", 50)) == 50 and not is_error(wire.call("RPUSH", "jobs", 1))


def test_no_key_enters_a_full_database_from_another(wire):
    fill_queue(wire)
    wire.pipeline([("SELECT", 0), ("SET", "a", 1)])

    assert wire.pipeline([("MOVE", "a", 8), ("COPY", "a", "b", "DB", 8)]) == [FULL, FULL]
    assert FULL in wire.call("EVAL", "redis.call('SELECT', 8) redis.call('SET', 'a', 1)", 0)
    assert FULL in wire.pipeline(multi("INCR a", "SELECT 8", "SET a 1"))[-1]
    assert wire.pipeline([("GET", "a"), ("SELECT", 8), ("COPY", "jobs", "b", "DB", 0), ("MOVE", "jobs", 1)]) == [
        b"1",
        "OK",
        1,
        1,
    ]


def test_a_transaction_or_script_that_has_begun_is_not_stopped(wire):
    script = "for i = 1, 200 do redis.call('RPUSH', KEYS[1], ARGV[1]) end return redis.call('LLEN', KEYS[1])"

    assert wire.pipeline([("SELECT", 8), *multi(*[("RPUSH", "a", VALUE)] * 200)])[-1][-1] == 200
    assert wire.pipeline(multi("RPUSH a 1"))[1] == FULL
    assert wire.pipeline([("SELECT", 9), ("EVAL", script, 1, "a", VALUE)])[1] == 200
    assert "database 9" in wire.call("EVAL", script, 1, "a", VALUE)
    assert "database 9" in wire.call("EVAL", "#!lua\nredis.call('DEL', 'a')", 0)
    assert wire.call("EVAL", "#!lua flags=allow-oom\nreturn redis.call('RPUSH', 'a', 1)", 0) == 201


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-random", "volatile-ttl"])
def test_a_database_evicts_only_its_own_keys(wire, policy):
    assert wire.call("CONFIG", "SET", "maxmemory-policy", policy, "noeviction-databases", 10) == "OK"

    assert write(wire, 0, 300, "", "EX", 1000) == write(wire, 9, 50, "", "EX", 1000) == []
    assert write(wire, 8, 1000, "", "EX", 1000) == [] and write(wire, 10, 200, "", "EX", 1000)

    wait_for(lambda: 0.9 * LIMIT < used(wire, 8) <= LIMIT)
    assert [wire.pipeline([("SELECT", database), ("DBSIZE",)])[1] for database in (0, 9)] == [300, 50]
    assert bool(write(wire, 8, 200, "permanent")) == policy.startswith("volatile")


def test_a_database_that_fits_when_it_is_compressed_keeps_its_keys_in_a_load(start, workers):
    options = ["--value-compression", "yes", "--maxmemory-policy", "allkeys-lru", "--noeviction-databases", 8]
    with start("apus", *options, *DEBUG, workers=workers).wire() as wire:
        assert write(wire, 1, 2000) == write(wire, 8, 2000) == []
        assert wire.call("CONFIG", "SET", "database-maxmemory", "1,8 8mb") == "OK"
        wait_for(lambda: max(used(wire, 1), used(wire, 8)) < 4 * LIMIT, 30)

        assert wire.call("DEBUG", "RELOAD") == "OK"

        wait_for(lambda: max(used(wire, 1), used(wire, 8)) < 4 * LIMIT, 30)
        assert [wire.pipeline([("SELECT", database), ("DBSIZE",)])[1] for database in (1, 8)] == [2000, 2000]
        assert write(wire, 8, 10, "new") == []


def test_a_load_compresses_a_database_again_that_was_still_too_large(start, workers):
    options = ["--value-compression", "yes", "--maxmemory-policy", "allkeys-lru", "--noeviction-databases", 8]
    with start("apus", *options, *DEBUG, workers=workers).wire() as wire:
        assert write(wire, 8, 2000) == []
        assert wire.call("CONFIG", "SET", "database-maxmemory", "8 10kb") == "OK"
        wait_for(lambda: used(wire, 8) < LIMIT, 30)

        assert wire.call("DEBUG", "RELOAD") == "OK"

        wait_for(lambda: used(wire, 8) < LIMIT, 30)
        assert wire.call("DBSIZE") == 2000


def test_a_database_that_can_evict_refuses_no_write_of_parallel_clients(start):
    node = start("apus", "--database-maxmemory", "1 1mb", "--maxmemory-policy", "allkeys-lru", workers=2)

    def errors(client):
        with node.wire() as wire:
            return [error for turn in range(20) for error in write(wire, 1, 200, f"{client}:{turn}:")]

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(errors, range(4))) == [[]] * 4


def test_a_lowered_limit_evicts_no_keys_for_a_table_that_is_about_to_shrink(wire):
    assert wire.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "activerehashing", "no") == "OK"
    assert wire.call("DEBUG", "POPULATE", 300_000, "key", 100) == "OK"

    assert wire.call("CONFIG", "SET", "database-maxmemory", "0 1mb") == "OK"

    wait_for(lambda: used(wire, 0) <= LIMIT, 60)
    # The table may be only a tenth full, and then takes half of the memory.
    assert wire.call("DBSIZE") * 130 > 0.4 * LIMIT


def test_a_database_that_was_exhausted_evicts_again(wire):
    assert wire.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru") == "OK"
    assert write(wire, 8, 200) and wire.call("FLUSHALL") == "OK"

    replies = wire.pipeline([words for n in range(300) for words in multi(("SET", n, VALUE, "EX", 1000))])

    assert not any(map(is_error, replies))


def test_blessed_keys_count_as_unevictable(wire):
    assert wire.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru") == "OK" and write(wire, 8, 80) == []

    wire.pipeline([("BLESS", "SET", number, "NO-EVICT") for number in range(60)])

    figures = memory(wire.call("INFO", "memory"))[8]
    assert figures["unevictable_bytes"] == pytest.approx(0.75 * figures["used_bytes"], rel=0.01)


def test_a_queue_among_keys_with_an_expiry_counts_as_unevictable(wire):
    assert wire.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru") == "OK"

    wire.pipeline([("SELECT", 8), *[("RPUSH", "jobs", VALUE)] * 90, *(("SET", n, 1, "EX", 1000) for n in range(3000))])

    assert memory(wire.call("INFO", "memory"))[8]["unevictable_bytes"] == pytest.approx(900_000, rel=0.1)


def test_a_lowered_limit_evicts_keys_without_a_command(wire):
    write(wire, 1, 500)

    assert wire.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "database-maxmemory", "1 1mb") == "OK"

    wait_for(lambda: 0.9 * LIMIT < used(wire, 1) <= LIMIT)


def test_a_replica_and_a_loader_ignore_the_limit(start):
    primary = start("apus")
    options = ["--database-maxmemory", "8 1mb", "--maxmemory-policy", "allkeys-lru", "--noeviction-databases", 8]
    replica = start("apus", *options, "--replica-ignore-maxmemory", "no", "--appendonly", "yes")
    assert replica.call("REPLICAOF", *primary.address) == "OK"
    replica.wait_for_link()
    replica.wait_for_rewrite()

    with primary.wire() as wire:
        assert write(wire, 8, 300) == [] and wire.call("WAIT", 1, 10_000) == 1
    replica.restart()

    with replica.wire() as wire:
        assert wire.pipeline([("SELECT", 8), ("DBSIZE",), ("SET", "a", 1)]) == ["OK", 300, FULL]


@pytest.mark.parametrize("value", ["8", "8-15 many", "15-8 1gb", "1 2 3 1gb", "8 -1", "8 99999999999999999999"])
def test_a_bad_limit_changes_nothing(wire, value):
    assert is_error(wire.call("CONFIG", "SET", "database-maxmemory", value), "ERR")
    assert wire.call("CONFIG", "GET", "database-maxmemory")[1] == b"8-15 1048576"


def test_the_lines_of_a_file_add_up_and_are_rewritten(start, tmp_path):
    file = tmp_path / "apus.conf"
    file.write_text("database-maxmemory 8-15 1gb\ndatabase-maxmemory 1,9 2mb 10 0\n")
    node = start("apus", start=False)
    node.options.insert(0, str(file))

    assert node.start().call("CONFIG", "REWRITE") == "OK"
    node.restart()

    limits = {number: each["limit_per_shard"] for number, each in memory(node.call("INFO", "memory")).items()}
    assert limits == {1: 2 << 20, 9: 2 << 20} | dict.fromkeys([8, *range(11, 16)], 1 << 30)


@pytest.mark.parametrize(
    "commands",
    [
        [("MSET", "{c}", 1, "{b}", 1)],
        multi("SET {c} 1", "SET {b} 1"),
        [("EVAL", "redis.call('SET', '{b}', 1) redis.call('SET', '{c}', 1)", 0)],
        [("EVAL", "#!lua\nredis.call('SET', KEYS[1], 1) redis.call('SET', KEYS[2], 1)", 2, "{c}", "{b}")],
    ],
)
def test_work_across_shards_is_refused_as_a_whole(cluster, commands):
    wire = cluster.connect(cluster.primaries[2])
    fill_queue(wire, key="{b}jobs")

    assert FULL in wire.pipeline(commands)[-1]

    assert wire.call("EXISTS", "{b}", "{c}") == 0 and wire.call("SET", "{c}", 1) == "OK"


def test_cluster_info_has_the_present_findings(cluster):
    wire, owner = cluster.connect(cluster.primaries[2]), cluster.primaries[0]

    fill_queue(wire, key="{b}jobs")
    assert "full-database" in owner.info()["cluster_findings"]

    assert wire.call("DEL", "{b}jobs") == 1
    assert "full" not in owner.info()["cluster_findings"]


def test_a_script_across_shards_can_take_from_a_full_queue(cluster):
    wire = cluster.connect(cluster.primaries[2])
    fill_queue(wire, key="{b}jobs")
    script = "redis.call('DEL', '{c}') redis.call('SET', '{b}job', redis.call('LPOP', '{b}jobs')) return 1"

    assert wire.call("EVAL", script, 0) == 1


def test_the_gateway_and_the_status_add_up_the_shards(cluster):
    wire = cluster.connect(cluster.primaries[2])
    assert write(wire, 8, 150) == []

    figures = memory(wire.call("INFO", "memory"))[8]
    [row] = [each for each in tool.status(cluster.primaries[0])["databases"] if each["number"] == 8]

    assert figures["used_bytes"] == pytest.approx(1_500_000, rel=0.1) and figures["limit_per_shard"] == LIMIT
    assert (row["bytes"], row["limit"]) == (figures["used_bytes"], LIMIT)


def test_a_running_move_evicts_no_key(cluster):
    wire, (source, target, _) = cluster.connect(cluster.primaries[2]), cluster.primaries
    cluster.configure("maxmemory-policy", "allkeys-lru")
    assert write(wire, 8, 90, "{b}") == write(wire, 8, 90, "{c}") == []
    evicted_count = fields(target.call("INFO", "stats"))["evicted_keys"]
    # The target asks for the slots only when its replica has their keys.
    assert wire.call("WAIT", 1, 10_000) == 1
    cluster.replica(1).pause()

    cluster.begin_atomic_move("{b}", 1)
    wait_for(lambda: any(b"waiting-for-paused" in each for each in target.call("CLUSTER", "GETSLOTMIGRATIONS")), 30)

    assert wire.call("SET", "{c}", 1) == "OK" and source.call("CLUSTER", "CANCELSLOTMIGRATIONS") == "OK"
    wait_for(lambda: b"failed" in target.call("CLUSTER", "GETSLOTMIGRATIONS")[0], 30)
    assert wire.call("DBSIZE") == 181 and fields(target.call("INFO", "stats"))["evicted_keys"] == evicted_count


@pytest.mark.parametrize("policy", ["noeviction", "volatile-lru"])
def test_a_move_needs_room_only_in_a_database_that_cannot_evict(cluster, policy):
    cluster.configure("maxmemory-policy", policy)
    wire, (source, target, _) = cluster.connect(cluster.primaries[2]), cluster.primaries
    assert write(wire, 8, 70, "{b}") == write(wire, 8, 70, "{c}") == []
    move = ["move", "--node", source, slot_of("{b}"), "--to", target, "--yes"]

    assert "database-maxmemory" in tool.run(*move, code=1).stderr
    assert wire.call("DBSIZE") == 140 and wire.call("SET", "{c}", 1) == "OK"

    cluster.configure("maxmemory-policy", "allkeys-lru")
    tool.run(*move)
    cluster.wait_for_move("{b}", 1)
    wait_for(lambda: used(wire, 8) <= LIMIT)


def test_a_restore_needs_room_only_in_a_database_that_cannot_evict(cluster, start):
    source, wire = start("apus"), cluster.connect(cluster.primaries[2])
    with source.wire() as filling:
        assert write(filling, 8, 600) == [] and filling.call("SAVE") == "OK"
    restore = ["restore", source.folder / "dump.rdb", "--node", cluster.primaries[0], "--yes"]

    assert "database 8" in tool.run(*restore, code=1).stderr
    assert wire.pipeline([("SELECT", 8), ("DBSIZE",)])[1] == 0

    cluster.configure("maxmemory-policy", "allkeys-lru")
    done = tool.run(*restore)
    assert "keys that cannot be evicted with the backup" in done.stdout + done.stderr
    assert 250 < wire.call("DBSIZE") < 320


@pytest.fixture(scope="module")
def shop(lasting, tmp_path_factory):
    return Shop(lasting, tmp_path_factory.mktemp("limits"), 0, "--maxmemory-policy", "allkeys-lru")


@covers("nearly-full", "nearly-full-database", "full-database")
@pytest.mark.not_in_sample
@pytest.mark.parametrize(
    ("kind", "setting"),
    [
        ("nearly-full", ["maxmemory", "{limit}"]),
        ("nearly-full-database", ["database-maxmemory", "8-15 33mb"]),
        ("full-database", ["database-maxmemory", "8-15 10mb"]),
    ],
)
def test_a_finding_names_the_queue_that_grows(shop, kind, setting):
    shop.set("maxmemory", "1gb", "database-maxmemory", "")
    with shop.wire(shop.nodes[0], shop.nodes[0].gateway_port) as wire:
        wire.pipeline([("FLUSHALL",), ("SELECT", 11), *[("RPUSH", "jobs", VALUE)] * 3000])
        wait_for_value([], lambda: shop.remedies(kind))
        infos = [fields(shop.call(node, "INFO", "memory")) for node in shop.nodes]
        greatest = max(int(each["used_memory_startup"]) + int(each["used_memory_dataset"]) for each in infos)
        shop.set(setting[0], setting[1].format(limit=int(greatest / 0.87)), "--yes")

        assert "database 11" in shop.remedy(kind) and "one shard" in shop.remedy(kind)
        shop.mend(kind)
        assert wire.call("RPUSH", "jobs", 1) == 3001


@pytest.mark.not_in_sample
def test_one_remedy_gives_room_to_the_full_queues_of_all_shards(shop):
    shop.set("maxmemory", "1gb", "database-maxmemory", "")
    with shop.wire(shop.nodes[0], shop.nodes[0].gateway_port) as wire:
        wire.call("FLUSHALL")
        for database in range(8, 16):
            wire.pipeline([("SELECT", database), *[("RPUSH", "jobs", VALUE)] * 150])
        shop.set("database-maxmemory", "8-15 1mb")
        wait_for(lambda: len(shop.remedies("full-database")) > 1, 30)

        shop.mend("full-database")
