"""The part of `./bench production` that measures a cache database, beside database 0 of the same cluster."""

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from comparison import Report
from deployments import TIMEOUT_SECONDS, Deployment, apus_cluster, replicated_redis
from gateways import fields
from production import Effort, round_trip_seconds, waiting_seconds
from production_loads import Commands, Target
from production_peers import LOADS, ratios
from production_requests import Requests, filling
from wire import wait_for

CACHE_DATABASE = 1
CPU_TITLE = "A cache database: CPU against one Redis with two replicas"
ROUND_TRIP_TITLE = "A cache database: round trips between the servers"
COLUMNS = ("database 0", "a cache database")

CPU_LOADS = {name: load for name, (load, _) in LOADS.items() if name.startswith(("SET", "MSET"))}
ROUND_TRIP_REQUESTS = {
    "SET": Commands(Requests.set_string),
    "a pipeline of 100 SETs": Commands(Requests.set_string, 100),
    "a pipeline of 5 groups of GET, SET, MSET and DEL": Commands(Requests.mixed_group, 5),
}


@contextlib.contextmanager
def started_targets(folder: Path, is_relayed: bool) -> Iterator[list[Target]]:
    """Returns the one Redis and the targets of `COLUMNS`, filled with keys."""
    with (
        apus_cluster(folder, is_relayed, more_options=["--cache-databases", CACHE_DATABASE]) as cluster,
        replicated_redis(folder, is_relayed) as redis,
    ):
        wait_for(lambda: has_cache(cluster), TIMEOUT_SECONDS, what="all nodes have the cache database")
        targets = [Target(redis), Target(cluster), Target(cluster.in_database(CACHE_DATABASE))]
        for target in targets:
            target.send(list(filling()))
            target.deployment.settle()
        yield targets


def has_cache(cluster: Deployment) -> bool:
    states = [fields(member.call("CLUSTER", "INFO")) for shard in cluster.shards for member in shard]
    return all(state.get("cluster_cache_databases") == str(CACHE_DATABASE) for state in states)


def report_cpu(targets: list[Target], effort: Effort) -> None:
    def row(name: str, load: Commands) -> list[str]:
        costs = [[load.run(target, effort.scale) for target in targets] for _ in range(effort.round_count)]
        return [name, *ratios([[1e6 * c.cpu_seconds / c.operation_count for c in each] for each in costs])]

    Report().table(CPU_TITLE, ["", "Redis, µs", *COLUMNS], (row(*each) for each in CPU_LOADS.items()))


def report_round_trips(targets: list[Target], effort: Effort) -> None:
    def row(name: str, commands: Commands) -> list[str]:
        return [name, *(f"{waiting_seconds(each, commands.time_one_request, effort) / unit:.1f}" for each in apus)]

    redis, *apus = targets
    unit = round_trip_seconds(replace(redis, waits=True), effort)
    Report().table(ROUND_TRIP_TITLE, ["round trips", *COLUMNS], (row(*each) for each in ROUND_TRIP_REQUESTS.items()))


def report_caches(folder: Path, effort: Effort) -> None:
    with started_targets(folder, is_relayed=False) as targets:
        report_cpu(targets, effort)
    with started_targets(folder, is_relayed=True) as targets:
        report_round_trips(targets, effort)
