"""Primaries and replicas without a cluster, and the data with which tests compare them."""

import random

from wire import wait_for

#: The command that reads a value of each type, without the key.
READERS = {
    "string": ("GET",), "list": ("LRANGE", 0, -1), "set": ("SMEMBERS",), "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "hash": ("HGETALL",), "stream": ("XRANGE", "-", "+"),
}


def contents(node):
    """Returns all keys of two databases with their values and expiries."""
    found = {}
    with node.wire() as wire:
        for database in (0, 3):
            wire.call("SELECT", database)
            keys = sorted(wire.call("KEYS", "*"))
            kinds = [str(kind) for kind in wire.pipeline([("TYPE", key) for key in keys])]
            values = wire.pipeline([(READERS[kind][0], key, *READERS[kind][1:]) for key, kind in zip(keys, kinds)])
            expiries = wire.pipeline([("PEXPIRETIME", key) for key in keys])
            for key, kind, value, expiry in zip(keys, kinds, values, expiries):
                match kind:
                    case "set":
                        value = sorted(value)
                    case "hash":
                        value = sorted(zip(value[::2], value[1::2]))
                    case "stream":
                        value = value, wire.call("XINFO", "GROUPS", key)[0:1]
                found[database, key] = value, expiry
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
