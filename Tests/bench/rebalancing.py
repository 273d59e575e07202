"""Benchmarks of `apus cluster rebalance` under the load of a cluster client."""

import contextlib
import itertools
import multiprocessing
import random
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

import redis

import tool
from comparison import Server, end
from replication import Replication

Command = Callable[[Any, random.Random], object]


@contextlib.contextmanager
def client_load(port: int, command: Command) -> Iterator[Any]:
    """Repeats a command in another process until the context ends. Yields the shared counts of calls and errors."""
    counts, is_done = multiprocessing.Array("q", 2), multiprocessing.Event()

    def run() -> None:
        client, chance = redis.RedisCluster(host="127.0.0.1", port=port), random.Random(32)
        while not is_done.is_set():
            counts[0] += 1
            try:
                command(client, chance)
            except (redis.RedisError, redis.exceptions.RedisClusterException):
                counts[1] += 1

    process = multiprocessing.Process(target=run, daemon=True)
    process.start()
    try:
        yield counts
    finally:
        is_done.set()
        process.join(60)


def with_apus(node: Any) -> list[str]:
    return tool.command(["rebalance", node, "--yes"])


def with_redis_cli(node: Any) -> list[str]:
    program = node.process.args[0].replace("redis-server", "redis-cli")
    return [program, "--cluster", "rebalance", tool.address(node), "--cluster-use-empty-masters"]


class Rebalancing(Replication):
    def rebalance(self) -> None:
        apus, peer = (next(server for server in self.servers if server.name == name) for name in ("Apus", "Redis"))
        runs = [
            ("`apus cluster` with Apus", apus, with_apus),
            ("`apus cluster` with Redis", peer, with_apus),
            ("`redis-cli --cluster` with Redis", peer, with_redis_cli),
        ]
        rows = [[title, *self.grow(server, command)] for title, server, command in runs]
        columns = ["tool", "seconds", "calls of the client", "errors"]
        self.report.table("From three shards to four, with 1,000,000 keys under load", columns, rows)
        self.skewed_load(apus)

    def form(self, server: Server, count: int) -> list[Any]:
        nodes: list[Any] = Replication.start_cluster_nodes(self, server, count)
        for node in nodes:
            node.call("CONFIG", "SET", "cluster-node-timeout", 15000)
        return nodes

    def grow(self, server: Server, command: Callable[[Any], list[str]]) -> list[str]:
        nodes = self.form(server, 4)
        try:
            tool.run("create", *nodes[:3], "--yes")
            Replication.fill_cluster(self, nodes[:3], 1_000_000)
            tool.run("add", nodes[3], "--node", nodes[0], "--yes")
            with client_load(
                nodes[0].port, lambda client, chance: client.incr(f"n{chance.randrange(10_000)}")
            ) as counts:
                started = time.perf_counter()
                subprocess.run(command(nodes[0]), check=True, stdout=subprocess.DEVNULL, timeout=900)
                seconds = time.perf_counter() - started
            assert sorted(tool.shares(nodes[0]).values()) == [4096] * 4
            return [f"{seconds:.1f}", f"{counts[0]:,}", f"{counts[1]}"]
        finally:
            end(nodes)

    def skewed_load(self, server: Server) -> None:
        """Runs a script on 300 keys with a Zipf distribution. The 100 busiest keys begin in one shard."""
        nodes = self.form(server, 4)
        try:
            tool.run("create", *nodes, "--yes")
            slots = {number: redis.crc.key_slot(b"%d" % number) for number in range(2000)}
            keys = [key for key in slots if slots[key] < 4096][:100] + [key for key in slots if slots[key] >= 4096][
                :200
            ]
            weights = list(itertools.accumulate(1 / (rank + 10) for rank in range(len(keys))))

            def call(client: Any, chance: random.Random) -> object:
                key = chance.choices(keys, cum_weights=weights)[0]
                return client.eval("for i = 1, 200 do redis.sha1hex('') end", 1, key)

            with client_load(nodes[0].port, call) as counts:
                before = busiest_share(nodes)
                tool.run("rebalance", nodes[0], "--by", "load", "--yes")
                after = busiest_share(nodes)
            row = [f"{before:.2f}", f"{after:.2f}", f"{counts[1]}"]
            self.report.table(
                "Script time of the busiest shard : the mean, with --by load", ["before", "after", "errors"], [row]
            )
        finally:
            end(nodes)


def busiest_share(nodes: list[Any]) -> float:
    for node in nodes:
        node.call("CONFIG", "RESETSTAT")
    time.sleep(5)
    times = [node.client().info("commandstats").get("cmdstat_eval", {}).get("usec", 0) for node in nodes]
    return float(max(times) * len(times) / sum(times))
