"""Runs `apus cluster`, and forms and reads the clusters that its tests use."""

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterable
from typing import Any

import redis

import stored
from nodes import APUS


def address(node: Any) -> str:
    return f"{node.host}:{node.port}"


def command(words: Iterable[object]) -> list[str]:
    """Returns the command line. A node among the words stands for its address."""
    return [APUS[0], "cluster", *(address(word) if hasattr(word, "port") else str(word) for word in words)]


def run(*words: object, code: int = 0, answer: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    environment = os.environ | variables
    done = subprocess.run(command(words), input=answer, env=environment, capture_output=True, text=True, timeout=110)
    assert done.returncode == code, done.stdout + done.stderr
    return done


def result(*words: object, code: int = 0) -> Any:
    return json.loads(run(*words, "--json", code=code).stdout)


def status(node: Any) -> Any:
    """Returns the status of a cluster in any state."""
    done = subprocess.run(command(["status", node, "--json"]), capture_output=True, text=True, timeout=110)
    found = json.loads(done.stdout)
    assert done.returncode == {"ok": 0, "fail": 2}.get(found.get("state")), done.stdout + done.stderr
    return found


def launch(*words: object) -> subprocess.Popen[str]:
    return subprocess.Popen(command(words), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def pause(process: subprocess.Popen[str]) -> None:
    """Sends SIGSTOP, and waits until all threads have stopped. On a busy machine, they run on for a while."""
    process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, process.pid, os.WSTOPPED)


def form(
    start: Callable[..., Any], count: int, *options: object, replicas: int = 0, kind: str = "apus", **keywords: Any
) -> list[Any]:
    """Returns the nodes of a new cluster, with the primaries first."""
    nodes = [start(kind, "--cluster-node-timeout", 5000, *options, cluster=True, **keywords) for _ in range(count)]
    run("create", *nodes, "--replicas", replicas, "--yes")
    return sorted(nodes, key=lambda node: not is_primary(node))


def is_primary(node: Any) -> bool:
    return bool(node.call("ROLE")[0] == b"master")


def shares(node: Any) -> dict[str, int]:
    """Returns the number of slots of each primary that has any, as `node` sees it."""
    counts: dict[str, int] = {}
    for first, last, (host, port, *_), *_ in node.call("CLUSTER", "SLOTS"):
        name = f"{host.decode()}:{port}"
        counts[name] = counts.get(name, 0) + last - first + 1
    return counts


def fill(node: Any, count: int) -> dict[str, str]:
    """Stores strings in a cluster, and returns them."""
    values = {f"stored:{number}": f"value {number}" for number in range(count)}
    with redis.RedisCluster(host=node.host, port=node.port) as client:
        pipeline = client.pipeline()
        for key, value in values.items():
            pipeline.set(key, value)
        pipeline.execute()
    return values


def strings(nodes: Iterable[Any], pattern: str = "stored:*") -> dict[str, str]:
    """Returns the strings that the primaries among `nodes` serve. Fails if one has a key of a foreign slot."""
    found: dict[str, str] = {}
    for node in filter(is_primary, nodes):
        with node.wire() as wire:
            keys = wire.call("KEYS", pattern)
            values = wire.pipeline([("GET", key) for key in keys])
        assert all(type(value) is bytes for value in values), values
        found |= {key.decode(): value.decode() for key, value in zip(keys, values, strict=True)}
    return found


def contents(nodes: Iterable[Any], databases: Iterable[int] = (0,)) -> dict[tuple[int, bytes], object]:
    """Returns the value and the expiry of each key of the primaries among `nodes`."""
    found: dict[tuple[int, bytes], object] = {}
    for node in filter(is_primary, nodes):
        with node.wire() as wire:
            for database in databases:
                wire.call("SELECT", database)
                for key in wire.call("KEYS", "*"):
                    is_hash = wire.call("TYPE", key) == "hash"
                    value = hash_of(wire, key) if is_hash else stored.value_of(wire, key)
                    found[database, key] = (value, wire.call("PEXPIRETIME", key))
    return found


def hash_of(wire: Any, key: bytes) -> object:
    """Returns the fields with their values and expiries. Redis 7.0 has no expiries."""
    fields = sorted(wire.call("HKEYS", key))
    times = wire.call("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
    return fields, wire.call("HMGET", key, *fields), times if isinstance(times, list) else [-1] * len(fields)
