"""Eviction of keys and clients, and refused writes, when memory is short."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from differential import Pair
from wire import Error, command, wait_for, wait_for_value

VOLATILE_POLICIES = [
    "volatile-lru", "volatile-lfu", pytest.param("volatile-lrm", marks=pytest.mark.apus_only), "volatile-random", "volatile-ttl",
]
POLICIES = ["allkeys-lru", "allkeys-lfu", pytest.param("allkeys-lrm", marks=pytest.mark.apus_only), "allkeys-random", *VOLATILE_POLICIES]


#: Hash tags with their numbers of keys. With several workers, the two tags are in different partitions.
TAGS = {"{a}": 36_000, "{b}": 9_000}


@pytest.fixture(scope="module")
def lasting_node(lasting, workers):
    """A server that has already allocated its buffers, because these would exceed the low limits of the tests."""
    node = lasting("apus", "--enable-debug-command", "yes", workers=workers)
    for _ in range(workers or 1):
        pipeline(node, [["SETEX", f"key:{number}", "100000", "x" * 100] for number in range(40_000)])
    node.call("FLUSHALL", "SYNC")
    time.sleep(2.5)  # The server measures its overhead once a second, and needs two measurements that agree.
    return node


@pytest.fixture(scope="module")
def lasting_valkey(lasting):
    return lasting("valkey", "--enable-debug-command", "yes")


def fresh(node):
    for name, value in {"maxmemory": 0, "maxmemory-policy": "noeviction", "maxmemory-clients": 0, "maxmemory-eviction-tenacity": 10}.items():
        node.call("CONFIG", "SET", name, value)
    node.call("FLUSHALL", "SYNC")
    node.call("CONFIG", "RESETSTAT")
    return node


@pytest.fixture
def node(lasting_node):
    return fresh(lasting_node)


@pytest.fixture
def valkey(lasting_valkey):
    return fresh(lasting_valkey)


@pytest.fixture
def both(node, valkey):
    pair = Pair(node, valkey)
    yield pair
    pair.close()


def info(node, field):
    return node.client().info()[field]


def limit(node, more, policy):
    """Sets the limit to `more` bytes above the used memory."""
    maximum = info(node, "used_memory") + more
    node.call("CONFIG", "SET", "maxmemory", maximum, "maxmemory-policy", policy)
    return maximum


def pipeline(node, commands):
    """Sends many commands, and returns the replies."""
    with node.wire(timeout=60) as wire:
        return wire.pipeline(commands)


def wait_for_the_limit(node, maximum):
    """Waits until the used memory is at most 4 KiB above the limit. A closed connection may count for a moment."""
    wait_for(lambda: info(node, "used_memory") <= maximum + 4096, what="the limit is kept")


def is_out_of_memory(reply):
    return isinstance(reply, Error) and str(reply).startswith("OOM")


def are_refused(replies):
    """Whether any of the last 5000 writes got an OOM error. Some may succeed, because shrinking client buffers free
    memory.
    """
    return any(is_out_of_memory(reply) for reply in replies[-5000:])


@pytest.mark.parametrize("policy", POLICIES)
def test_the_limit_is_kept_by_evicting_keys(node, policy):
    maximum = limit(node, 8 << 20, policy)

    replies = pipeline(node, [["SETEX", f"key:{number}", "100000", "x" * 100] for number in range(100_000)])

    assert set(replies) == {"OK"}
    wait_for_the_limit(node, maximum)
    assert 25_000 < node.call("DBSIZE") < 80_000
    wait_for(lambda: info(node, "evicted_keys") == 100_000 - node.call("DBSIZE"), 5, what="all missing keys are counted")


@pytest.mark.parametrize("policy", VOLATILE_POLICIES)
def test_keys_without_expiry_are_kept_by_volatile_policies(node, policy):
    limit(node, 2 << 20, policy)
    pipeline(node, [["SET", f"kept:{number}", "x" * 100] for number in range(4000)])

    replies = pipeline(node, [["SETEX", f"key:{number}", "100000", "x" * 100] for number in range(30_000)])

    assert set(replies) == {"OK"}
    assert all(pipeline(node, [["EXISTS", f"kept:{number}"] for number in range(4000)]))
    # When no volatile key is left, writes are refused.
    replies = pipeline(node, [["SET", f"more:{number}", "x" * 100] for number in range(30_000)])
    assert are_refused(replies)
    assert node.client().info("keyspace")["db0"]["expires"] == 0


@pytest.mark.apus_only
def test_with_lrm_changes_protect_a_key_but_reads_do_not(node):
    for tag in TAGS:
        pipeline(node, [["SET", f"{tag}{kind}:{number}", "x" * 100] for number in range(2000) for kind in ("read", "changed")])
    last = [f"{tag}read:1999" for tag in TAGS]
    wait_for(lambda: min(node.call("OBJECT", "IDLETIME", key) for key in last) >= 2, what="the keys have been idle")
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lrm", "maxmemory-samples", 20)
    for tag in TAGS:
        pipeline(node, [["GET", f"{tag}read:{number}"] for number in range(2000)])
        pipeline(node, [["APPEND", f"{tag}changed:{number}", ""] for number in range(2000)])
        pipeline(node, [["SETRANGE", f"{tag}changed:{number}", "0", "y"] for number in range(2000)])

    node.call("CONFIG", "SET", "maxmemory", info(node, "used_memory") - 300_000)
    wait_for(lambda: info(node, "evicted_keys") > 1500, what="keys are evicted")

    for tag in TAGS:
        left = {kind: sum(pipeline(node, [["EXISTS", f"{tag}{kind}:{number}"] for number in range(2000)])) for kind in ("read", "changed")}
        assert left["read"] < 1700 and left["changed"] > 1950, left
    node.call("CONFIG", "SET", "maxmemory-samples", 5)


@pytest.mark.apus_only
def test_with_lrm_the_idle_time_starts_at_the_last_change(node):
    """LRM is "least recently modified", as documented for Redis 8.6. Changes of a stream's groups count too."""
    assert str(node.call("CONFIG", "SET", "maxmemory-policy", "lrm")).count("lrm") >= 2
    assert node.call("CONFIG", "SET", "maxmemory-policy", "volatile-lrm") == "OK"
    assert node.call("CONFIG", "GET", "maxmemory-policy") == [b"maxmemory-policy", b"volatile-lrm"]
    for make, reads, changes in (
        ("SET k 12", ("GET k", "TOUCH k", "STRLEN k", "SET k 1 NX"), ("INCR k", "APPEND k x", "SETRANGE k 0 y", "SET k 7", "EXPIRE k 1000", "PERSIST k")),
        ("RPUSH k a b", ("LRANGE k 0 -1", "LINSERT k BEFORE none x"), ("LPUSH k c", "LSET k 0 d", "LPOP k")),
        ("SADD k a b", ("SMEMBERS k", "SADD k a"), ("SADD k c", "SREM k c")),
        ("HSET k f v", ("HGETALL k",), ("HSET k f w", "HEXPIRE k 100 FIELDS 1 f", "HINCRBY k n 1")),
        ("ZADD k 1 a 2 b", ("ZRANGE k 0 -1", "ZADD k 1 a"), ("ZADD k 3 a", "ZINCRBY k 1 b", "ZPOPMIN k")),
        ("XADD k 1-1 f v", ("XRANGE k - +", "XLEN k"), ("XADD k * f v", "XGROUP CREATE k g 0", "XREADGROUP GROUP g c STREAMS k >", "XCLAIM k g d 0 1-1", "XACK k g 1-1", "XDEL k 1-1")),
    ):
        node.call("DEL", "k")
        node.call(*make.split())
        payload = node.call("DUMP", "k")
        for line in reads + changes:
            # Each change starts with the value after the previous one.
            payload = node.call("DUMP", "k") if line in changes else payload
            assert node.call("RESTORE", "k", 0, payload, "REPLACE", "IDLETIME", 1000) == "OK"
            if line == "PERSIST k":
                node.call("PEXPIRE", "k", 100_000)
                assert node.call("OBJECT", "IDLETIME", "k") < 10, "EXPIRE is a change"
            node.call(*line.split())
            idle = node.call("OBJECT", "IDLETIME", "k")
            assert idle < 10 if line in changes else idle >= 1000, line
    assert str(node.call("OBJECT", "FREQ", "k")).startswith("ERR An LFU maxmemory policy is not selected")


def test_without_eviction_only_writes_are_refused(node):
    maximum = limit(node, 1 << 20, "noeviction")

    replies = pipeline(node, [["SET", f"key:{number}", "x" * 100] for number in range(20_000)])

    assert replies[0] == "OK" and are_refused(replies)
    assert node.call("GET", "key:1") == b"x" * 100
    wait_for_the_limit(node, maximum)
    assert info(node, "evicted_keys") == 0
    assert info(node, "current_eviction_exceeded_time") <= info(node, "total_eviction_exceeded_time")
    assert node.call("DEL", *(f"key:{number}" for number in range(1000))) == 1000
    assert node.call("SET", "key:1", "x") == "OK"
    wait_for(lambda: info(node, "current_eviction_exceeded_time") == 0, what="enough memory is free")


def test_the_same_commands_are_refused_as_in_valkey(both):
    both("SET", "text", "x")
    both("RPUSH", "list", "1", "2")
    both("CONFIG", "SET", "maxmemory", "1")
    for line in (
        "SET a 1", "GET text", "DEL none", "RPUSH list 3", "LPOP list", "LPUSH", "INCR n", "EXPIRE text 100", "SADD s 1", "SREM s 1",
        "ZADD z 1 a", "COPY text other", "RENAME text other", "PFADD h 1", "SORT list", "SORT_RO list", "APPEND text x", "GETSET text y",
        "GETDEL text", "SETRANGE text 5 x", "LMPOP 1 list LEFT", "BLPOP list 0.01", "HSET h f v", "HDEL h f", "HGET h f", "XADD s * f v", "XLEN s", "XGROUP CREATE s g $ MKSTREAM", "FLUSHDB", "PING", "ECHO x", "SUBSTR text 0 1",
    ):
        both(*line.split())
    for lines in (
        ["MULTI", "GET text", "SET a 1", "EXEC"], ["MULTI", "PING", "GET text", "EXEC"], ["MULTI", "DISCARD"],
        ["MULTI", "SET a 1", "DISCARD", "EXEC"], ["WATCH text", "MULTI", "GET text", "EXEC"],
    ):
        for line in lines:
            both(*line.split())
    both("CONFIG", "SET", "maxmemory", "0")
    both("SET", "a", "1")


def test_a_transaction_is_refused_as_a_whole(node, valkey):
    for server in (node, valkey):
        with server.wire() as wire:
            wire.call("MULTI")
            wire.call("SET", "x", "1")
            server.call("CONFIG", "SET", "maxmemory", "1")

            assert str(wire.call("EXEC")) == (
                "EXECABORT Transaction discarded because of: OOM command not allowed when used memory > 'maxmemory'."
            )
            assert str(wire.call("EXEC")) == "ERR EXEC without MULTI"
            assert server.call("EXISTS", "x") == 0
        errors = server.client().info("errorstats")
        assert errors["errorstat_EXECABORT"] == {"count": 1}


def test_a_lower_limit_takes_effect_without_a_command(node):
    pipeline(node, [["SET", f"key:{number}", "x" * 100] for number in range(40_000)])
    before = info(node, "used_memory")
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random")

    node.call("CONFIG", "SET", "maxmemory", before - (3 << 20))

    wait_for(lambda: info(node, "used_memory") <= before - (3 << 20), what="enough keys are gone")
    assert info(node, "evicted_keys") > 1000
    assert node.call("DBSIZE") > 5000
    assert "is smaller than the current memory usage" in node.log()


def test_no_key_is_evicted_while_removed_ones_still_hold_memory(node):
    limit(node, 8 << 20, "allkeys-lru")
    for _ in range(5):
        for number in range(50):
            node.call("SETRANGE", number, 100_000, "x")
        assert node.call("DBSIZE") == 50
        node.call("FLUSHALL", "ASYNC")
    assert info(node, "evicted_keys") == 0


def test_all_partitions_lose_keys(node, workers):
    """Keys with the same tag are in the same slot and partition."""
    for tag, count in TAGS.items():
        pipeline(node, [["SET", f"{tag}{number}", "x" * 100] for number in range(count)])
    before = info(node, "used_memory")

    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", before - (3 << 20))
    wait_for(lambda: info(node, "used_memory") <= before - (3 << 20), what="enough keys are gone")

    for tag, count in TAGS.items():
        left = sum(pipeline(node, [["EXISTS", f"{tag}{number}"] for number in range(count)]))
        assert count * 0.3 < left < count * 0.9, f"of {count} keys of {tag} {left} are left"


@pytest.mark.apus_only
def test_other_partitions_lose_keys_if_one_has_none_to_evict(node, workers):
    if workers == 1:
        pytest.skip("there are no others")
    volatile, other = TAGS
    limit(node, 4 << 20, "volatile-lru")
    pipeline(node, [["SETEX", f"{volatile}{number}", "100000", "x" * 100] for number in range(10_000)])

    replies = pipeline(node, [["SET", f"{other}{number}", "x" * 100] for number in range(28_000)])

    assert replies.count("OK") > 15_000
    assert info(node, "evicted_keys") > 5_000


@pytest.mark.apus_only
@pytest.mark.parametrize("limit", [("--maxmemory", "10mb"), ("--database-maxmemory", "0 10mb")], ids=["node", "database"])
def test_busy_partitions_admit_no_write_if_nothing_can_be_evicted(start, limit):
    node = start("apus", *limit, "--maxmemory-policy", "volatile-lru", "--maxmemory-eviction-tenacity", 0, workers=4)

    def fill(client):
        with node.wire(timeout=60) as wire:
            for batch in range(100):
                wire.pipeline([("SET", f"{client}:{batch}:{number}", "x" * 1000) for number in range(100)])

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(fill, range(8)))

    assert 1000 < node.call("DBSIZE") < 12_000


@pytest.mark.apus_only
def test_no_write_is_refused_while_the_only_partition_with_keys_to_evict_is_busy(start):
    # In a cluster, a script locks only the partition of its slot. With this tenacity, eviction has no time limit.
    node = start("apus", "--maxmemory-eviction-tenacity", 100, cluster=True, workers=2)
    node.add_slots(0, 16383)
    wait_for_value("ok", lambda: node.info()["cluster_state"])
    pipeline(node, [["SET", f"{{a}}{number}", "x" * 50_000, "EX", 10**5] for number in range(600)])
    limit(node, 0, "volatile-lru")

    with node.wire() as busy, node.wire() as writer:
        for number in range(3):
            busy.send(command("EVAL", "local x = 0 for i = 1, 1e7 do x = x + i % 7 end return 1", 1, "{a}"))
            replies = {writer.call("SET", f"{{b}}{number}:{part}", "x" * 200_000) for part in range(30)}
            assert replies == {"OK"} and busy.read() == 1


@pytest.mark.apus_only
def test_few_volatile_keys_are_found_among_many_others(node):
    node.call("DEBUG", "POPULATE", 50_000)
    pipeline(node, [["PEXPIRE", f"key:{number}", 10**8] for number in range(0, 50_000, 500)])
    pipeline(node, [["SET", f"new:{number}", "x", "EX", 10**5] for number in range(100)])

    node.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", 1)

    wait_for_value(49_900, lambda: node.call("DBSIZE"))
    assert info(node, "evicted_keys") == 200


def test_an_evicted_watched_key_cancels_the_transaction(node):
    node.call("SET", "watched", "x" * 1000)
    with node.wire() as wire:
        wire.call("WATCH", "watched")
        node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1")
        wait_for(lambda: node.call("DBSIZE") == 0, what="all keys are gone")
        node.call("CONFIG", "SET", "maxmemory", "0")
        wire.call("MULTI")
        wire.call("SET", "x", "1")

        assert wire.call("EXEC") is None or wire.call("EXISTS", "x") == 0


# MARK: Clients


class IdleClients:
    """Clients that have sent an incomplete command, and wait."""

    def __init__(self, node):
        self.node = node
        self.control = node.client()
        self.control.client_setname("control")
        self.control.client_no_evict("ON")
        self.wires = []

    def add(self, name, size, protected=False):
        wire = self.node.wire()
        wire.call("CLIENT", "SETNAME", name)
        wire.call("CLIENT", "NO-EVICT", "ON" if protected else "OFF")
        wire.send(b"*2\r\n$%d\r\n" % size + b"v" * size)
        self.wires.append(wire)
        wait_for(lambda: any(client["name"] == name and int(client["qbuf"]) >= size for client in self.control.client_list()), what="all is sent")
        return wire

    def names(self):
        return sorted(client["name"] for client in self.control.client_list() if client["name"] != "control")

    def memory(self, name="control"):
        return next(int(client["tot-mem"]) for client in self.control.client_list() if client["name"] == name)

    def close(self):
        # Removes the limit, because the server would otherwise evict the next test's client at once.
        self.control.config_set("maxmemory-clients", 0)
        for wire in self.wires:
            wire.close()
        self.control.close()


@pytest.fixture
def idle_clients(node):
    idle_clients = IdleClients(node)
    yield idle_clients
    idle_clients.close()


def test_the_largest_clients_are_closed_first(idle_clients):
    sizes = {"small": 128 << 10, "medium": 1 << 20, "large": 3 << 20}
    for name, size in sizes.items():
        for _ in range(3):
            idle_clients.add(name, size)
    left = dict.fromkeys(sizes, 3)
    total = sum(3 * idle_clients.memory(name) for name in sizes)

    for name in reversed(sizes):
        total -= 3 * idle_clients.memory(name)
        idle_clients.control.config_set("maxmemory-clients", max(total + idle_clients.memory(), 128 << 10))
        del left[name]
        wait_for(lambda: idle_clients.names() == sorted(kind for kind in left for _ in range(3)), what=f"{name} clients are gone")
    assert idle_clients.control.info()["evicted_clients"] == 9


def test_no_more_clients_are_closed_than_necessary(idle_clients):
    for number in range(10):
        idle_clients.add("client", 1 << 20)
    each = idle_clients.memory("client")

    idle_clients.control.config_set("maxmemory-clients", 5 * each + each // 2)

    wait_for(lambda: len(idle_clients.names()) == 5, what="half of them are gone")


def test_a_protected_client_is_kept(idle_clients):
    idle_clients.add("protected", 3 << 20, protected=True)
    idle_clients.add("other", 1 << 20)

    idle_clients.control.config_set("maxmemory-clients", 512 << 10)

    # Without protection, the largest client would be closed first.
    wait_for_value(["protected"], idle_clients.names)
    assert idle_clients.control.info()["evicted_clients"] == 1


@pytest.mark.parametrize("words", [["GET", "k"], ["SET", "x", "v" * 200_000]], ids=["owed", "queued"])
def test_pending_replies_and_queued_commands_count(idle_clients, words):
    if idle_clients.node.kind == "valkey" and words[0] == "GET":
        pytest.skip("Valkey lends long strings to its clients, and does not count them")
    idle_clients.control.setrange("k", 200_000, "v")
    idle_clients.control.config_set("maxmemory-clients", 3 << 20)
    with idle_clients.node.wire() as wire:
        wire.call("CLIENT", "SETNAME", "victim")
        if words[0] == "SET":
            wire.call("MULTI")

        def is_gone():
            if "victim" not in idle_clients.names():
                return True
            try:
                wire.send(command(*words))
            except (BrokenPipeError, ConnectionResetError):
                pass
            return False

        wait_for(is_gone, what="the client is gone")
    assert idle_clients.control.info()["evicted_clients"] == 1


def test_the_limit_can_be_a_share_of_maxmemory(idle_clients):
    idle_clients.control.config_set("maxmemory", 100 << 20)
    idle_clients.control.config_set("maxmemory-clients", "2%")
    idle_clients.add("below", 200_000)

    with idle_clients.node.wire() as wire:
        wire.call("CLIENT", "SETNAME", "above")
        try:
            wire.send(b"*2\r\n$3000000\r\n" + b"v" * 3_000_000)
        except (BrokenPipeError, ConnectionResetError):
            pass
        wait_for(lambda: idle_clients.names() == ["below"], what="the client is gone")
