"""A user can move from Redis 8.8 to Apus and back: its configuration file, replicas, files, payloads and digests."""

import random
import re
import shutil
import threading

import pytest

from boxed import KINDS_OF_REDIS
from differential import SEED
from nodes import REDIS_8, require
from replicas import wait_for_replica
from wire import Error, wait_for

pytestmark = pytest.mark.apus_only
OPTIONS = ("--enable-debug-command", "yes", "--repl-diskless-sync-delay", 0)
FAR = 4_000_000_000_000
#: A snapshot copies a value with this many elements in parts.
LARGE = 6000


def fill(node, *, expiring_fields=True):
    """Stores a small and a large value of each type."""
    chance = random.Random(SEED)
    scores = [0, 1.5, "inf", "-inf", 1e7, 1e8, -12e8, 123e9, 1e17, 2**53, 2**53 + 2, 2**62, 1e30, 1e-7, 0.1]
    with node.wire() as wire:
        wire.pipeline([("SELECT", 3), ("SET", "other", 7, "PXAT", FAR), ("SELECT", 0), ("SET", "text", "x" * 100)])
        wire.call("ZADD", "scores", *(word for score in scores for word in (score, f"m{score}")))
        for size in 3, LARGE:
            pairs = [word for number in range(size) for word in (chance.uniform(-9, 9), number)]
            wire.pipeline(
                [("RPUSH", f"list{size}", *pairs), ("SADD", f"set{size}", *pairs), ("ZADD", f"zset{size}", *pairs)]
            )
            wire.call("HSET", f"hash{size}", "a", 1, "b", 2, *pairs)
            wire.pipeline([("XADD", f"stream{size}", f"{number + 1}-1", "f", "v" * 100) for number in range(size)])
            if expiring_fields:
                wire.call("HPEXPIREAT", f"hash{size}", FAR + size, "FIELDS", 1, "a")


def digest(node):
    return node.call("DEBUG", "DIGEST")


def expiries(node):
    return [node.call("HPEXPIRETIME", f"hash{size}", "FIELDS", 2, "a", "b") for size in (3, LARGE)]


def produce(node):
    """Sends the same messages at each call, and returns the ids of their entries."""
    options = ("IDMP", "p", "m"), ("IDMP", "p", "n"), ("IDMP", "q", "m")
    return [node.call("XADD", f"stream{size}", *words, "*", "f", 1) for size in (3, LARGE) for words in options]


def fill_with_producers(node):
    fill(node)
    for size in 3, LARGE:
        node.call("XCFGSET", f"stream{size}", "IDMP-DURATION", 5000, "IDMP-MAXSIZE", 7)
    return produce(node)


def save_in_background(node):
    node.call("BGSAVE")
    wait_for(lambda: "Background saving terminated with success" in node.log())


@pytest.mark.parametrize("kind", ["redis8", "valkey"])
def test_digests_are_those_of_the_peers(start, workers, kind):
    ours, theirs = start("apus", *OPTIONS, workers=workers), start(kind, *OPTIONS)
    assert digest(ours) == digest(theirs) == "0" * 40
    for node in ours, theirs:
        fill(node, expiring_fields=kind == "redis8")  # Valkey's digest leaves out the expiries of fields.
        node.call("PEXPIREAT", "set3", FAR)

    for key in [*theirs.call("KEYS", "*"), "none"]:
        assert ours.call("DEBUG", "DIGEST-VALUE", key) == theirs.call("DEBUG", "DIGEST-VALUE", key), (key, SEED)
    assert digest(ours) == digest(theirs)


@pytest.mark.parametrize("words", [("PEXPIREAT", "h", "{}"), ("HPEXPIREAT", "h", "{}", "FIELDS", "1", "f")])
def test_only_the_digest_with_times_shows_another_expiry(server, words):
    server.call("HSET", "h", "f", "v")
    found = []
    for time in FAR, FAR + 1:
        server.call(*(word.format(time) for word in words))
        found.append((digest(server), server.call("DEBUG", "DIGEST", "WITHTIMES")))

    assert found[0][0] == found[1][0] and found[0][1] != found[1][1]


@pytest.mark.parametrize("version", [10, 14, 80])
def test_redis_and_valkey_can_follow_one_primary_with_expiring_fields(start, version):
    """Both replicas wait for the same snapshot, which only one of them can read."""
    primary = start("apus", *OPTIONS, "--rdb-min-version", version, "--repl-diskless-sync-delay", 1)
    fill(primary)
    replicas = [start(kind, *OPTIONS, "--replicaof", *primary.address) for kind in ("redis8", "valkey")]
    for replica in replicas:
        wait_for_replica(replica, primary)
    primary.call("HSETEX", "hash3", "PX", 10**9, "FIELDS", 1, "b", 5)

    for replica in replicas:
        wait_for_replica(replica, primary)
        assert expiries(replica) == expiries(primary)
    assert digest(replicas[0]) == digest(primary)
    assert primary.client().info("stats")["sync_full"] <= 3


def test_redis_does_not_get_the_file_of_a_save_that_it_cannot_read(start):
    primary = start("apus", *OPTIONS, "--repl-diskless-sync-delay", 1000)
    fill(primary)
    replica = start("redis8", *OPTIONS, "--replicaof", *primary.address)
    wait_for(lambda: "wait_bgsave" in primary.call("INFO", "replication").decode())

    save_in_background(primary)
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)

    wait_for_replica(replica, primary)
    assert digest(replica) == digest(primary) and "Wrong signature" not in replica.log()


@pytest.mark.parametrize("version, kind", [(12, "redis8"), (14, "redis8"), (12, "apus"), (14, "apus")])
def test_files_and_payloads_have_the_chosen_version_of_redis(start, version, kind):
    node, reader = start("apus", *OPTIONS, "--rdb-min-version", version), start(kind, *OPTIONS, start=False)
    fill(node)
    save_in_background(node)

    shutil.copy(node.folder / "dump.rdb", reader.folder)
    reader.start()
    assert (node.folder / "dump.rdb").read_bytes().startswith(b"REDIS00%d" % version)
    assert (digest(reader), expiries(reader)) == (digest(node), expiries(node))

    for key in node.call("KEYS", "*"):
        assert reader.call("RESTORE", key, 0, node.call("DUMP", key), "REPLACE") == "OK"
    assert node.call("MIGRATE", *reader.address, "hash3", 0, 5000, "COPY", "REPLACE") == "OK"
    assert (digest(reader), expiries(reader)) == (digest(node), expiries(node))


def test_an_expiry_beyond_the_range_of_redis_becomes_its_latest(start):
    primary = start("apus", *OPTIONS)
    primary.call("HSETEX", "h", "PXAT", 2**62, "FIELDS", 1, "f", "v")

    replica = start("redis8", "--replicaof", *primary.address)
    wait_for_replica(replica, primary)

    assert replica.call("HPEXPIRETIME", "h", "FIELDS", 1, "f") == [2**46 - 1]


@pytest.mark.parametrize(
    "options",
    [
        (),
        ("--rdb-min-version", 14),
        ("--appendonly", "yes"),
        ("--appendonly", "yes", "--aof-use-rdb-preamble", "no"),
    ],
)
def test_producers_survive_a_restart(start, options):
    node = start("apus", *options)
    ids = fill_with_producers(node)
    automatic = node.call("XADD", "stream3", "IDMPAUTO", "p", "*", "f", 2)
    node.call("XDEL", "stream3", ids[0])
    if "--appendonly" in options:
        node.call("BGREWRITEAOF")
        wait_for(lambda: not any(node.client().info()[f"aof_rewrite_{name}"] for name in ("in_progress", "scheduled")))
    else:
        save_in_background(node)

    node.restart()

    assert produce(node) == ids
    assert node.call("XADD", "stream3", "IDMPAUTO", "p", "*", "f", 2) == automatic
    assert node.client().xinfo_stream("stream3")["idmp-maxsize"] == 7


def test_valkey_loads_a_file_with_producers(start):
    node, valkey = start("apus"), start("valkey", start=False)
    fill_with_producers(node)
    node.call("SAVE")

    shutil.copy(node.folder / "dump.rdb", valkey.folder)

    assert valkey.start().call("XRANGE", "stream3", "-", "+") == node.call("XRANGE", "stream3", "-", "+")


def test_all_types_move_from_redis_to_apus_and_back(start, workers):
    old = start("redis8", *OPTIONS)
    ids = fill_with_producers(old)
    for key in "stream3", f"stream{LARGE}":
        old.call("XGROUP", "CREATE", key, "g", 0)
        old.call("XREADGROUP", "GROUP", "g", "c", "COUNT", 3, "STREAMS", key, ">")
        assert old.call("XNACK", key, "g", "FAIL", "IDS", 1, "2-1") == 1
    node = start("apus", *OPTIONS, "--rdb-min-version", 14, "--replicaof", *old.address, workers=workers)
    wait_for_replica(node, old)
    node.call("REPLICAOF", "NO", "ONE")

    new = start("redis8", *OPTIONS, "--replicaof", *node.address)
    wait_for_replica(new, node)
    new.call("REPLICAOF", "NO", "ONE")

    assert digest(old) == digest(node) == digest(new)
    assert produce(node) == produce(new) == ids
    for key in "stream3", f"stream{LARGE}":
        assert new.call("XPENDING", key, "g") == old.call("XPENDING", key, "g")


def test_a_client_writes_every_type_while_the_primary_moves_to_apus_and_back(start, workers):
    """A twin of Redis gets each acknowledged write, too."""
    old, twin = start("redis8", *OPTIONS), start("redis8", *OPTIONS)
    for server in old, twin:
        fill(server)
        for kind in KINDS_OF_REDIS:
            kind.fill(server, kind.name, 1000)
    node = start("apus", *OPTIONS, "--compatible-version", "8.8", "--replicaof", *old.address, workers=workers)
    wait_for_replica(node, old)
    written, is_done = [], threading.Event()

    def writes(number):
        yield from (("INCR", "count"), ("RPUSH", "list3", number), ("SADD", "set3", number))
        yield from (("ZADD", "zset3", number, number), ("XADD", "stream3", f"{number}-1", "f", number))
        yield ("HSETEX", "hash3", "PXAT", FAR, "FIELDS", 1, number, "v")
        for kind in KINDS_OF_REDIS:
            yield from (kind.add(kind.name, number, 0), kind.remove(kind.name, number - 900))

    def is_accepted(wires, words):
        if not isinstance(wires[0].call(*words), Error):
            return True
        wires.reverse()
        return False

    def write():
        with old.wire() as first, node.wire() as second, twin.wire() as copy:
            wires = [first, second]
            while not is_done.is_set():
                for words in writes(1000 + len(written)):
                    wait_for(lambda words=words: is_accepted(wires, words), every=0.001)
                    copy.call(*words)
                written.append(wires[0])

    def wait_for_writes():
        goal = len(written) + 20
        wait_for(lambda: len(written) > goal)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for source, target in (old, node), (node, old):
            wait_for_writes()
            target.wait_for_link()
            wait_for(lambda source=source: source.call("FAILOVER") == "OK")
            wait_for(lambda target=target: target.call("ROLE")[0] == b"master")
        wait_for_writes()
    finally:
        is_done.set()
        writer.join()

    wait_for_replica(node, old)
    assert digest(old) == digest(node) == digest(twin) and len(set(written)) == 2


def test_the_stock_configuration_of_redis_starts(start):
    names = start("redis8").call("CONFIG", "GET", "*")[::2]
    require("redis8", REDIS_8.exists())
    stock = (REDIS_8.parents[1] / "etc/redis.conf").read_text()
    node = start("apus", "--bind", "127.0.0.1", start=False)
    # The package has filled in its own folders.
    (node.folder / "redis.conf").write_text(re.sub(r"(?m)^(dir|pidfile) .*", "", stock) + "search-workers 4\n")
    node.options.insert(0, "redis.conf")

    assert set(node.start().call("CONFIG", "GET", *names)[::2]) == set(names)
    assert "'array-slice-size' has no effect: arrays have one encoding" in node.log()
    assert "'search-workers' has no effect: it is a setting of the module RediSearch" in node.log()
    assert node.call("CONFIG", "REWRITE") == "OK"
    assert "search-workers 4" in (node.folder / "redis.conf").read_text().splitlines()


@pytest.mark.parametrize(
    "name, text", [("mymodule.size", "a setting of a module"), ("ts-port", "Did you mean 'tls-port'")]
)
def test_other_unknown_settings_prevent_the_start(start, name, text):
    node = start("apus", f"--{name}", 1, start=False).launch()

    assert node.wait() == 1 and text in node.log()


@pytest.mark.parametrize("kind", ["apus", "redis8"])
def test_entries_of_the_slow_log_are_shortened_as_configured(start, kind):
    node = start(
        kind, "--slowlog-log-slower-than", 0, "--slowlog-entry-max-argc", 3, "--slowlog-entry-max-string-len", 4
    )

    node.call("SADD", "abcdefg", 1, 2, 3)

    assert node.call("SLOWLOG", "GET", 1)[0][3] == [b"SADD", b"abcd... (3 more bytes)", b"... (3 more arguments)"]
