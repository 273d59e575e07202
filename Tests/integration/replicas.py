"""Primaries and replicas without a cluster, and the data with which tests compare them."""

import random

from wire import wait_for

READERS = {
    b"string": lambda wire, key: wire.call("GET", key),
    b"list": lambda wire, key: wire.call("LRANGE", key, 0, -1),
    b"set": lambda wire, key: sorted(wire.call("SMEMBERS", key)),
    b"zset": lambda wire, key: wire.call("ZRANGE", key, 0, -1, "WITHSCORES"),
    b"hash": lambda wire, key: sorted(zip(*[iter(wire.call("HGETALL", key))] * 2)),
    b"stream": lambda wire, key: (wire.call("XRANGE", key, "-", "+"), wire.call("XINFO", "GROUPS", key)[0:1]),
}


def contents(node):
    """Returns all keys of two databases with their values and expiries."""
    found = {}
    with node.wire() as wire:
        for database in (0, 3):
            wire.call("SELECT", database)
            for key in sorted(wire.call("KEYS", "*")):
                kind = wire.call("TYPE", key)
                found[database, key] = (READERS[str(kind).encode()](wire, key), wire.call("PEXPIRETIME", key))
    return found


def write(node, seed, count=400):
    """Runs random write commands that Apus, Redis and Valkey all support."""
    generator = random.Random(seed)
    with node.wire() as wire:
        for _ in range(count):
            wire.call("SELECT", generator.choice([0, 0, 0, 3]))
            number, value = generator.randrange(20), generator.randrange(1000)
            wire.call(*generator.choice([
                ("SET", f"string:{number}", "v" * value), ("SET", f"string:{number}", value, "EX", 1000),
                ("INCRBYFLOAT", f"float:{number}", "0.1"), ("APPEND", f"string:{number}", value),
                ("RPUSH", f"list:{number}", value, "x" * value), ("LPOP", f"list:{number}"),
                ("SADD", f"set:{number}", value, f"m{value}"), ("SPOP", f"set:{number}"),
                ("ZADD", f"zset:{number}", value, f"m{value}"), ("ZPOPMIN", f"zset:{number}"),
                ("HSET", f"hash:{number}", f"f{value}", value), ("HINCRBYFLOAT", f"hash:{number}", "n", "1.5"),
                ("XADD", f"stream:{number}", "*", "f", value), ("PEXPIRE", f"set:{number}", 1_000_000),
                ("DEL", f"string:{number}"), ("RENAME", f"list:{number}", f"list:{(number + 1) % 20}"),
            ]))


def info(node):
    lines = node.call("INFO", "replication").decode().splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def wait_for_replica(replica, primary):
    """Waits until a replica has everything that its primary has written."""
    def is_current():
        state, offset = info(replica), info(primary)["master_repl_offset"]
        return state.get("master_link_status") == "up" and state["slave_repl_offset"] == offset

    wait_for(is_current, seconds=30, what="the replica has all changes")


def connected_nodes(start, workers, *options):
    """Starts a primary and its replica."""
    primary, replica = [start("apus", "--repl-diskless-sync-delay", "0", *options, workers=workers) for _ in range(2)]
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)
    return primary, replica
