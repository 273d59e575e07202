"""Transactions across shards on the gateway: round trips, CPU, a hot key, and the jobs of rq.

Three primaries have one worker each, and no replicas. Clients enter at the first, which owns the tag {b}. The others
own {c} and {a}. CPU is the time of all nodes, and each ratio is the median of those of alternating rounds.
"""

import contextlib
import itertools
import selectors
import socket
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import load
from comparison import KEYS, Report, cpu_nanoseconds
from gateway import CLIENTS, Entrance
from gateways import SECRET, Entry, counter, multi
from job_queues import rq_round
from nodes import ClusterNode, Node, free_port, join
from relays import Relays
from wire import command, wait_for

SCRIPT = "redis.call('SET', KEYS[1], 'xxx') return redis.call('SET', KEYS[2], 'xxx')"
PLACES = {"the entry node has one of the keys": ("{b}", "{c}"), "it has none": ("{c}", "{a}")}
#: The round trip through a relay. It is long against the work of the nodes.
ROUND_TRIP_SECONDS = 0.04
RQ_JOB_COUNT = 500


@dataclass(frozen=True)
class Request:
    """Commands that a client sends at once, and the number of lines of their replies."""

    calls: Sequence[Sequence[object]]
    line_count: int


def writes(one: str, other: str) -> dict[str, list[Request]]:
    """Returns the ways to set two keys."""
    calls = [("SET", one, "xxx"), ("SET", other, "xxx")]
    return {
        "one by one": [Request([call], 1) for call in calls],
        "MSET": [Request([("MSET", one, "xxx", other, "xxx")], 1)],
        "MULTI": [Request(multi(*calls), 6)],
        "script": [Request([("EVAL", SCRIPT, 2, one, other)], 1)],
    }


class Client:
    """Sends its requests in a cycle, each after the reply to the last."""

    def __init__(self, port: int, requests: Sequence[Request]) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        encoded = [(b"".join(command(*call) for call in each.calls), each.line_count) for each in requests]
        self.requests = itertools.cycle(encoded)
        self.missing_line_count, self.sent_at = 0, 0.0
        self.delays: list[float] = []

    def send(self) -> None:
        request, self.missing_line_count = next(self.requests)
        self.sent_at = time.perf_counter()
        self.socket.sendall(request)

    def receive(self) -> bool:
        """Returns whether the reply is complete."""
        received = self.socket.recv(1 << 16)
        if not received or b"-" in received:
            raise RuntimeError(f"a request has failed: {received[:200]!r}")
        self.missing_line_count -= received.count(b"\n")
        if self.missing_line_count == 0:
            self.delays.append(time.perf_counter() - self.sent_at)
        return self.missing_line_count == 0


def run(clients: Sequence[Client], seconds: float) -> list[float]:
    """Lets the clients work, closes them, and returns the sorted delays of all requests in seconds."""
    end = time.perf_counter() + seconds
    with selectors.DefaultSelector() as selector:
        for client in clients:
            selector.register(client.socket, selectors.EVENT_READ, client)
            client.send()
        while selector.get_map():
            events = selector.select(30)
            if not events:
                raise RuntimeError("no request was answered for 30 seconds")
            for client in (key.data for key, _ in events if key.data.receive()):
                if time.perf_counter() < end:
                    client.send()
                else:
                    selector.unregister(client.socket)
                    client.socket.close()
    return sorted(delay for client in clients for delay in client.delays)


def bus_ports(node: Any) -> set[int]:
    return {int(line[1].partition("@")[2].partition(",")[0]) for line in node.nodes().values()}


@contextlib.contextmanager
def three_shards(folder: Path, is_delayed: bool = False) -> Iterator[list[Any]]:
    """If `is_delayed`, each node announces a relay as its bus port, to which the gateway's links go, too."""
    nodes: list[Any] = []
    relays = {}
    for _ in range(3):
        port, gateway_port, relay_port = free_port(), free_port(), free_port()
        options = ["--bind", "127.0.0.1", "--cluster-node-timeout", 15000, "--cluster-secret", SECRET]
        options += ["--gateway-port", gateway_port, "--cluster-announce-bus-port", relay_port if is_delayed else 0]
        nodes.append(ClusterNode("apus", Path(tempfile.mkdtemp(dir=folder)), *options, port=port, workers=1))
        nodes[-1].gateway = Entry(gateway_port)
        relays[relay_port] = port + 10000
    with Relays(relays if is_delayed else {}, ROUND_TRIP_SECONDS), contextlib.ExitStack() as ending:
        for node in nodes:
            ending.callback(node.kill)
            node.start()
        join(nodes)
        if is_delayed:
            wait_for(lambda: all(bus_ports(node) == set(relays) for node in nodes), 30, what="all know the relays")
        yield nodes


def round_trips(nodes: Sequence[Any], seconds: float) -> None:
    def delay(requests: Sequence[Request]) -> float:
        _, delays = (run([Client(nodes[0].gateway.port, requests)], seconds) for _ in range(2))  # Links open first.
        return statistics.median(delays)

    def row(place: str, tags: tuple[str, str]) -> list[str]:
        _, *ways = writes(*tags).values()
        ways.append([Request([("MGET", *tags)], 5)])
        return [place, *(f"{delay(requests) / single:.1f}" for requests in ways)]

    single = delay([Request([("SET", "{c}", "xxx")], 1)])
    assert single > ROUND_TRIP_SECONDS, "the links do not pass the relays"
    title = f"Round trips of a transaction on two shards (its delay : the {1000 * single:.0f} ms of a forwarded SET)"
    Report().table(title, ["", "MSET", "MULTI", "script", "MGET"], itertools.starmap(row, PLACES.items()))


def medians(turns: dict[str, Callable[[], float]], rounds: int) -> list[str]:
    """Returns the figure of each turn, and then the ratios to the first."""
    found = [[turn() for turn in turns.values()] for _ in range(rounds)]
    figures = [statistics.median(each) for each in zip(*found, strict=True)]
    ratios = [statistics.median(each[index] / each[0] for each in found) for index in range(1, len(turns))]
    return [f"{figure:.1f}" for figure in figures] + [f"{ratio:.2f}" for ratio in ratios]


def cpu_of_writes(nodes: Sequence[Any], rounds: int) -> None:
    def measure(way: str, tags: tuple[str, str], client_count: int) -> float:
        plans = [writes(*(f"{tag}{number}" for tag in tags))[way] for number in range(client_count)]
        clients = [Client(nodes[0].gateway.port, plan) for plan in plans]
        before = sum(map(cpu_nanoseconds, nodes))
        count = len(run(clients, 0.4)) / len(plans[0])
        return float(sum(map(cpu_nanoseconds, nodes)) - before) / 1000 / count

    ways = list(writes("", ""))
    rows = (
        [f"{count}; {place}", *medians({way: partial(measure, way, tags, count) for way in ways}, rounds)]
        for count in (CLIENTS, 1)
        for place, tags in PLACES.items()
    )
    columns = ["clients", *ways, *(f"{way} : {ways[0]}" for way in ways[1:])]
    Report().table("CPU of all nodes for two writes on two shards, µs", columns, rows)


def cpu_of_reads(nodes: Sequence[Any], rounds: int) -> None:
    load.fill(nodes[0].gateway.port, KEYS, b"xxx")
    modes = {mode: Entrance(nodes[0].gateway.port, nodes, mode) for mode in ("per-key", "strict")}
    words = ["MGET", *["key:__rand_int__"] * 10]
    rows = (
        [str(length), *medians({mode: partial(each.measure, words, length) for mode, each in modes.items()}, rounds)]
        for length in (1, 32)
    )
    Report().table("CPU of all nodes for an MGET of 10 keys, µs", ["pipeline", *modes, "strict : per-key"], rows)


def hot_key(nodes: Sequence[Any], seconds: float) -> None:
    def row(name: str, entries: Sequence[Any]) -> list[str]:
        others = (f"{tag}own{number}" for number, tag in zip(range(CLIENTS), itertools.cycle(["{b}", "{a}"])))
        clients = [
            Client(entry.gateway.port, [Request(multi("INCR {c}hot", ("INCR", other)), 6)])
            for other, entry in zip(others, itertools.cycle(entries))
        ]
        before = sum(counter(node, "transaction_retries") for node in nodes)
        delays = run(clients, seconds)
        retries = sum(counter(node, "transaction_retries") for node in nodes) - before
        counts = [len(client.delays) for client in clients]
        quantiles = (f"{1000 * delays[int(share * (len(delays) - 1))]:.1f}" for share in (0.5, 0.99, 1))
        shares = f"{min(counts)} to {max(counts)}"
        return [name, f"{len(delays) / seconds:.0f}", *quantiles, shares, f"{retries / len(delays):.2f}"]

    columns = [
        "clients enter at",
        "per second",
        "p50, ms",
        "p99, ms",
        "longest, ms",
        "of one client",
        "retries of each",
    ]
    rows = itertools.starmap(row, {"one node": nodes[:1], "all nodes": nodes}.items())
    Report().table(f"Transactions of {CLIENTS} clients on one hot key and one other", columns, rows)


def rq_figures(port: int, servers: Sequence[Node]) -> tuple[float, float, float]:
    """Returns the jobs per second of one producer and then of two workers, and the servers' µs of CPU for a job."""
    assert Entry(port).call("FLUSHALL") == "OK"
    before = sum(map(cpu_nanoseconds, servers))
    adding, running = rq_round(f"redis://127.0.0.1:{port}", "", RQ_JOB_COUNT)
    cpu = sum(map(cpu_nanoseconds, servers)) - before
    return RQ_JOB_COUNT / adding, RQ_JOB_COUNT / running, cpu / 1000 / RQ_JOB_COUNT


def rq_jobs(folder: Path, nodes: Sequence[Any], rounds: int) -> None:
    redis = Node("redis8", Path(tempfile.mkdtemp(dir=folder)), "--bind", "127.0.0.1")
    setups = {"one Redis": (redis.port, [redis]), "three shards of Apus": (nodes[0].gateway.port, nodes)}
    try:
        redis.start()
        found = [{name: rq_figures(*setup) for name, setup in setups.items()} for _ in range(rounds)]
    finally:
        redis.kill()
    rows = (
        [name, *(f"{statistics.median(each[name][index] for each in found):.0f}" for index in range(3))]
        for name in setups
    )
    Report().table("Jobs of rq", ["", "enqueued per second", "run per second", "CPU of the servers per job, µs"], rows)


def transactions(folder: Path, _servers: Any, quick: bool) -> None:
    with three_shards(folder, is_delayed=True) as nodes:
        round_trips(nodes, 0.4 if quick else 1)
    with three_shards(folder) as nodes:
        cpu_of_writes(nodes, 3 if quick else 9)
        cpu_of_reads(nodes, 3 if quick else 9)
        hot_key(nodes, 2 if quick else 10)
        rq_jobs(folder, nodes, 1 if quick else 5)
