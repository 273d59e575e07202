"""Scripts on the gateway: CPU within one shard and across two, a long queue, and keys in opposite orders.

The cluster is that of transactions.py. If APUS_EARLIER is the command that starts an earlier version, a second cluster
runs that version, and the CPU of the two is compared in alternating rounds.
"""

import contextlib
import itertools
import os
import shlex
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

from comparison import Report, cpu_nanoseconds
from gateway import CLIENTS, Entrance
from gateways import counter
from transactions import PLACES, Client, Request, medians, run, three_shards

#: It returns no balance, because `Client` takes a minus sign for an error.
TRANSFER = "redis.call('DECRBY', KEYS[1], 1) redis.call('INCRBY', KEYS[2], 1) return 1"
UNDECLARED_TRANSFER = TRANSFER.replace("KEYS", "ARGV")
#: Takes a job and notes it as reserved. It also puts the job back, so that the queue keeps its length.
POP = """local job = redis.call('LPOP', KEYS[2])
redis.call('ZADD', KEYS[1], 1, job)
return redis.call('RPUSH', KEYS[2], job)"""
JOB = "x" * 100
QUEUE_LENGTHS = (100, 100_000)
ROUND_SECONDS = 0.4

Clusters = dict[str, Sequence[Any]]


def call_of(nodes: Sequence[Any], source: str, *words: object) -> list[str]:
    """Loads the script, and returns its EVALSHA."""
    return ["EVALSHA", nodes[0].gateway.call("SCRIPT", "LOAD", source).decode(), *map(str, words)]


def cpu_microseconds(nodes: Sequence[Any], calls: Sequence[Sequence[object]]) -> float:
    """Lets one client repeat each call, and returns the CPU of all nodes for one."""
    clients = [Client(nodes[0].gateway.port, [Request([call], 1)]) for call in calls]
    before = sum(map(cpu_nanoseconds, nodes))
    count = len(run(clients, ROUND_SECONDS))
    return float(sum(map(cpu_nanoseconds, nodes)) - before) / 1000 / count


def fill_queue(nodes: Sequence[Any], key: str, length: int) -> None:
    with nodes[0].gateway.wire() as wire:
        while wire.call("LLEN", key) < length:
            wire.call("RPUSH", key, *[JOB] * 100)


def columns_of(names: Sequence[str]) -> list[str]:
    """Returns the titles for the figures of `medians`."""
    return [*names, *(f"{name} : {names[0]}" for name in names[1:])]


def one_shard(clusters: Clusters, rounds: int) -> None:
    def measure(nodes: Sequence[Any], script: str, tag: str, pipeline: int) -> float:
        if script == "pop":
            fill_queue(nodes, f"{tag}jobs", 1000)
            words = call_of(nodes, POP, 2, f"{tag}reserved", f"{tag}jobs")
        else:
            words = call_of(nodes, TRANSFER, 2, *[f"{tag}account:__rand_int__"] * 2)
        return Entrance(nodes[0].gateway.port, nodes).measure(words, pipeline)

    def row(script: str, place: str, pipeline: int) -> list[str]:
        case = (script, tags[place], pipeline)
        figures = medians({name: partial(measure, nodes, *case) for name, nodes in clusters.items()}, rounds)
        return [f"{script} on {place}, pipeline {pipeline}", *figures]

    tags = {"the entry node": "{b}", "another node": "{c}"}
    rows = itertools.starmap(row, itertools.product(("transfer", "pop"), tags, (1, 32)))
    columns = [f"load of {CLIENTS} clients", *columns_of(list(clusters))]
    Report().table("CPU of all nodes for a script within one shard, µs", columns, rows)


def long_queue(nodes: Sequence[Any], rounds: int) -> None:
    def measure(tags: tuple[str, str], length: int) -> float:
        fill_queue(nodes, queue := f"{tags[1]}queue:{length}", length)
        return cpu_microseconds(nodes, [call_of(nodes, POP, 2, f"{tags[0]}reserved", queue)])

    lengths = {f"{length:,} jobs": length for length in QUEUE_LENGTHS}
    rows = (
        [place, *medians({name: partial(measure, tags, length) for name, length in lengths.items()}, rounds)]
        for place, tags in PLACES.items()
    )
    columns = ["one client", *columns_of(list(lengths))]
    Report().table("CPU of all nodes for a pop from a queue on another shard, µs", columns, rows)


def transfers(clusters: Clusters, rounds: int) -> None:
    def measure(nodes: Sequence[Any], tags: tuple[str, str], client_count: int) -> float:
        start = call_of(nodes, TRANSFER, 2)
        return cpu_microseconds(nodes, [start + [f"{tag}{number}" for tag in tags] for number in range(client_count)])

    def row(count: int, place: str) -> list[str]:
        case = (PLACES[place], count)
        figures = medians({name: partial(measure, nodes, *case) for name, nodes in clusters.items()}, rounds)
        return [f"{count}; {place}", *figures]

    rows = itertools.starmap(row, itertools.product((CLIENTS, 1), PLACES))
    columns = ["clients", *columns_of(list(clusters))]
    Report().table("CPU of all nodes for a transfer between declared keys of two shards, µs", columns, rows)


def opposite_orders(nodes: Sequence[Any], seconds: float) -> None:
    def row(name: str, source: str, key_count: int) -> list[str]:
        calls = [call_of(nodes, source, key_count, *keys) for keys in itertools.permutations(["{c}hot", "{a}hot"])]
        clients = [Client(nodes[n % 3].gateway.port, [Request([calls[n % 2]], 1)]) for n in range(CLIENTS)]
        before = sum(counter(node, "transaction_retries") for node in nodes)
        delays = run(clients, seconds)
        retries = sum(counter(node, "transaction_retries") for node in nodes) - before
        counts = [len(client.delays) for client in clients]
        quantiles = (f"{1000 * delays[int(share * (len(delays) - 1))]:.1f}" for share in (0.5, 0.99, 1))
        shares = f"{min(counts)} to {max(counts)}"
        return [name, f"{len(delays) / seconds:.0f}", *quantiles, shares, f"{retries / len(delays):.2f}"]

    columns = ["keys", "per second", "p50, ms", "p99, ms", "longest, ms", "of one client", "retries of each"]
    rows = itertools.starmap(row, [("declared", TRANSFER, 2), ("undeclared", UNDECLARED_TRANSFER, 0)])
    Report().table(f"Scripts of {CLIENTS} clients on all nodes that take two keys in opposite orders", columns, rows)


def gateway_scripts(folder: Path, _servers: Any, quick: bool) -> None:
    rounds = 3 if quick else 9
    with contextlib.ExitStack() as ending:
        clusters: Clusters = {}
        if earlier := shlex.split(os.environ.get("APUS_EARLIER", "")):
            with mock.patch("nodes.APUS", earlier):
                clusters["earlier"] = ending.enter_context(three_shards(folder))
        nodes = clusters["Apus"] = ending.enter_context(three_shards(folder))
        one_shard(clusters, rounds)
        long_queue(nodes, rounds)
        transfers(clusters, rounds)
        opposite_orders(nodes, 2 if quick else 10)
