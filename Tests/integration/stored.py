"""Describes the fixtures of Tests/fixtures: the commands that filled them, and how their contents are read back."""

import json
from pathlib import Path
from typing import Any

from wire import Error

FIXTURES = Path(__file__).resolve().parents[1] / "fixtures"
#: The year 2100, in Unix milliseconds.
FAR = 4_102_444_800_000
LIBRARY = "#!lua name=kept\nredis.register_function('answer', function() return 42 end)"

Command = tuple[object, ...]

#: These commands create each type in a small and in a large encoding.
BEFORE_REWRITE: list[Command] = [
    ("MSET", "text", "hello", "number", -12345, "empty", "", b"binary\x00\xff", b"\r\n#]\x00", "long", "abc" * 400),
    ("SET", "expiring", "soon", "PXAT", FAR),
    ("SETBIT", "bits", 1000, 1),
    ("PFADD", "counted", *range(50)),
    ("RPUSH", "list", "a", 1, "", -(2**40)),
    ("RPUSH", "list:large", *(f"element {number:030}" for number in range(300))),
    ("SADD", "set:numbers", 1, 70_000, -5),
    ("SADD", "set", "a", "b"),
    ("SADD", "set:large", *(f"m{number}" for number in range(130))),
    ("HSET", "hash", "a", 1, "b", "two"),
    ("HSET", "hash:large", "long", "x" * 100, "short", "y"),
    ("ZADD", "sorted", 1.5, "a", "-inf", "b", 3, "c"),
    ("ZADD", "sorted:large", *(word for number in range(130) for word in (number / 4, f"m{number}"))),
    ("GEOADD", "places", 13.361389, 38.115556, "Palermo"),
    *(("XADD", "stream", f"{number}-1", "field", number) for number in range(1, 6)),
    ("XDEL", "stream", "4-1"),
    ("XGROUP", "CREATE", "stream", "group", 0),
    ("XREADGROUP", "GROUP", "group", "reader", "COUNT", 2, "STREAMS", "stream", ">"),
    ("FUNCTION", "LOAD", LIBRARY),
]
AFTER_REWRITE: list[Command] = [
    ("MULTI",),
    ("INCRBY", "number", 5),
    ("LPOP", "list"),
    ("EXEC",),
    ("EVAL", "redis.call('SET', KEYS[1], 'scripted')", 1, "script"),
    ("SELECT", 3),
    ("SET", "text", "in another database"),
    ("SELECT", 0),
]
#: Only RDB version 80 and append-only files can hold this.
EXPIRING_FIELDS: list[Command] = [("HSET", "fields", "a", 1, "b", 2), ("HPEXPIREAT", "fields", FAR, "FIELDS", 1, "a")]

#: The vector sets, with their options. Each has 40 points of a curve.
VECTOR_SETS = {"vectors:exact": "NOQUANT", "vectors:bytes": "Q8"}
POINTS = {f"point{number}": [8.0, float(number), float(number * number // 16)] for number in range(40)}
#: The first release cannot load these.
ARRAYS_AND_VECTORS: list[Command] = [
    ("ARSET", "array:dense", 0, *(f"value {number}" for number in range(200))),
    ("ARSET", "array:sparse", 5, "near", -7, 1.5),
    ("ARSET", "array:sparse", 2**40, "far"),
    ("ARRING", "array:ring", 3, "a", "b", "c", "d"),
    *(
        ("VADD", key, "VALUES", 3, *point, name, option, "SETATTR", f'{{"name":"{name}"}}')
        for key, option in VECTOR_SETS.items()
        for name, point in POINTS.items()
    ),
]
#: These commands follow CLUSTER EVERYWHERE.
SHARED: list[Command] = [
    ("CONFIG", "SET", "maxmemory-samples", 7),
    ("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read"),
    ("FUNCTION", "LOAD", LIBRARY),
]


def call_owner(nodes: list[Any], *words: object) -> Any:
    """Sends a command to the one among `nodes` that does not redirect it, and requires that it succeeds."""
    replies = (node.call(*words) for node in nodes)
    reply = next(reply for reply in replies if not (isinstance(reply, Error) and reply.startswith("MOVED")))
    assert not isinstance(reply, Error), (words, reply)
    return reply


def check_arrays_and_vectors(nodes: list[Any]) -> None:
    """Requires that a server or a cluster has what ARRAYS_AND_VECTORS stores."""

    def call(*words: object) -> Any:
        return call_owner(nodes, *words)

    assert call("ARGETRANGE", "array:dense", 0, 199) == [b"value %d" % number for number in range(200)]
    assert call("ARMGET", "array:sparse", 5, 6, 7, 2**40) == [b"near", b"-7", b"1.5", b"far"]
    assert [call("ARCOUNT", f"array:{name}") for name in ("dense", "sparse", "ring")] == [200, 4, 3]
    assert call("ARLASTITEMS", "array:ring", 3) == [b"b", b"c", b"d"]
    for key, option in VECTOR_SETS.items():
        assert call("VCARD", key) == len(POINTS)
        for name, point in POINTS.items():
            error = max(point) / (127 if option == "Q8" else 10_000)
            found = call("VEMB", key, name)
            assert all(abs(float(ours) - given) <= error for ours, given in zip(found, point, strict=True)), found
            assert call("VGETATTR", key, name) == b'{"name":"%s"}' % name.encode()
            assert any(call("VLINKS", key, name))
        assert call("VSIM", key, "VALUES", 3, *POINTS["point3"], "COUNT", 1) == [b"point3"]


def value_of(wire: Any, key: bytes) -> object:
    match wire.call("TYPE", key):
        case "string":
            return wire.call("GET", key)
        case "list":
            return wire.call("LRANGE", key, 0, -1)
        case "set":
            return sorted(wire.call("SMEMBERS", key))
        case "zset":
            return [(member, float(wire.call("ZSCORE", key, member))) for member in wire.call("ZRANGE", key, 0, -1)]
        case "hash":
            return [
                (field, wire.call("HGET", key, field), wire.call("HPEXPIRETIME", key, "FIELDS", 1, field))
                for field in sorted(wire.call("HKEYS", key))
            ]
        case _:
            pending = [entry[:2] for entry in wire.call("XPENDING", key, "group", "-", "+", 10)]
            return wire.call("XRANGE", key, "-", "+"), pending


def contents(node: Any) -> dict[str, str]:
    """Returns a text for each key with its value and its expiry, and one for the function."""
    with node.wire() as wire:
        found = {"function": repr(wire.call("FCALL", "answer", 0))}
        for database in 0, 3:
            wire.call("SELECT", database)
            for key in sorted(wire.call("KEYS", "*")):
                found[f"{database} {key!r}"] = repr((value_of(wire, key), wire.call("PEXPIRETIME", key)))
    return found


def expected_contents(folder: Path, has_expiring_fields: bool) -> dict[str, str]:
    """Returns what Valkey held after the same commands."""
    found: dict[str, str] = json.loads((folder / "contents.json").read_text())
    return {key: value for key, value in found.items() if has_expiring_fields or key != "0 b'fields'"}


#: Files with the rule `single-shard-databases 8-9`, which is a record of format 2. Each has the options to open it.
PLACEMENT = FIXTURES / "placement-2"
PLACEMENT_FILES = {
    "rdb": ("--appendonly", "no"),
    "aof-with-change": ("--appendonly", "yes"),
    "aof-with-command-base": ("--appendonly", "yes"),
}
#: The slot of the key "foo" in the databases of these files. Its value is the number of the database.
PLACED_SLOTS = {0: 12182, 7: 12182, 8: 1032, 9: 9225}
