"""The part of `./bench production` that shows Redis Cluster and twemproxy, and clients that enter at all nodes."""

import contextlib
import statistics
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from comparison import Report
from deployments import Deployment, apus_cluster, replicated_redis
from exchanges import OK, Conversation, Exchange, converse, pipeline
from production import Effort, idle_milliseconds_per_second, shown
from production_loads import MOST_CLIENTS, Commands, Target
from production_requests import Requests, filling, string, strings_in
from sharded_peers import proxied_redis, redis_cluster
from wire import command

TITLE = "Production: CPU against one Redis with two replicas"
COLUMNS = ("Apus", "Apus, all nodes", "Redis with WAIT", "Redis Cluster", "twemproxy")
APUS, SPREAD, WAITING, CLUSTER, PROXY = COLUMNS
READERS = (APUS, SPREAD, CLUSTER, PROXY)

#: Each load with the columns that can run it. With one client, it does not matter whether clients are spread.
LOADS: dict[str, tuple[Commands, Sequence[str]]] = {
    "GET, one client": (Commands(Requests.get_string, request_count=4000), (APUS, CLUSTER, PROXY)),
    "GET, 50 clients": (Commands(Requests.get_string, 1, MOST_CLIENTS, 400), READERS),
    "GET, 50 pipelines of 32": (Commands(Requests.get_string, 32, MOST_CLIENTS, 100), READERS),
    "SET, one client": (Commands(Requests.set_string, request_count=3000), (APUS, WAITING, CLUSTER, PROXY)),
    "SET, 50 clients": (Commands(Requests.set_string, 1, MOST_CLIENTS, 400), COLUMNS),
    "SET, 50 pipelines of 32": (Commands(Requests.set_string, 32, MOST_CLIENTS, 50), COLUMNS),
    "MSET of five keys, one client": (Commands(Requests.mset_of_five, request_count=1500), (APUS, WAITING, PROXY)),
    "MSET of five keys, 50 clients": (
        Commands(Requests.mset_of_five, 1, MOST_CLIENTS, 150),
        (APUS, SPREAD, WAITING, PROXY),
    ),
    "MULTI of 20 INCRs, one client": (Commands(Requests.multi_of_twenty, request_count=1000), (APUS, WAITING)),
    "MULTI of 20 INCRs, 50 clients": (Commands(Requests.multi_of_twenty, 1, MOST_CLIENTS, 60), (APUS, SPREAD, WAITING)),
}


def cluster_target(cluster: Deployment) -> Target:
    """Fills each shard with its strings, and gives each client those of its primary."""
    for entry in cluster.entries:
        sets = [Exchange(command("SET", *string(number)), OK) for number in strings_in(entry.slots)]
        with entry.connect() as wire:
            converse([Conversation(wire.socket, [pipeline(sets[at : at + 1000]) for at in range(0, len(sets), 1000)])])
    clients = [Requests(number, strings_in(cluster.entry_of(number).slots)) for number in range(MOST_CLIENTS)]
    return Target(cluster, clients=clients)


@contextlib.contextmanager
def started_targets(folder: Path) -> Iterator[tuple[Target, dict[str, Target]]]:
    """Returns the one Redis, and the targets of `COLUMNS`."""
    with contextlib.ExitStack() as ending:
        redis, apus, proxy = (
            Target(ending.enter_context(start(folder))) for start in (replicated_redis, apus_cluster, proxied_redis)
        )
        for target in redis, apus, proxy:
            target.send(list(filling()))
        cluster = cluster_target(ending.enter_context(redis_cluster(folder)))
        for target in redis, apus, proxy, cluster:
            target.deployment.settle()
        spread = replace(apus, deployment=replace(apus.deployment, spreads_clients=True))
        yield redis, {APUS: apus, SPREAD: spread, WAITING: replace(redis, waits=True), CLUSTER: cluster, PROXY: proxy}


def ratios(rounds: Sequence[Sequence[float]]) -> list[str]:
    """Each round begins with the figure of the one Redis. Returns its median, and the median ratio of each other."""
    base, *others = zip(*rounds, strict=True)
    quotients = [[ours / theirs for ours, theirs in zip(figures, base, strict=True)] for figures in others]
    return [shown(statistics.median(each)) for each in (base, *quotients)]


def row(name: str, names: Sequence[str], rounds: Sequence[Sequence[float]]) -> list[str]:
    """Each round has the figure of the one Redis, and then those of `names`."""
    base, *others = ratios(rounds)
    cells = dict(zip(names, others, strict=True))
    return [name, base, *(cells.get(column, "") for column in COLUMNS)]


def report_peers(folder: Path, effort: Effort) -> None:
    with started_targets(folder) as (redis, targets):

        def rows() -> Iterator[list[str]]:
            names = (APUS, CLUSTER, PROXY)
            turns = [redis, *(targets[each] for each in names)]
            idle = [idle_milliseconds_per_second(turns, 5 * effort.scale) for _ in range(effort.round_count)]
            yield row("no client, per second", names, [[1000 * each for each in figures] for figures in idle])
            for name, (load, columns) in LOADS.items():
                turns = [redis, *(targets[each] for each in columns)]
                costs = [[load.run(target, effort.scale) for target in turns] for _ in range(effort.round_count)]
                yield row(name, columns, [[1e6 * c.cpu_seconds / c.operation_count for c in each] for each in costs])

        Report().table(TITLE, ["", "Redis, µs", *COLUMNS], rows())
