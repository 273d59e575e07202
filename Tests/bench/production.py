"""The cluster of docs/production.md through its gateway, beside one Redis with two replicas: CPU and round trips.

A reply of Apus waits for one replica, and a reply of Redis does not. So Redis also runs each load with WAIT after each
request that writes. The CPU time is that of all servers on loopback. For the round trips, new servers start behind
relays, and a load runs with and without a delay. The difference of its times is the time that it waits for the network.
"""

import contextlib
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from comparison import Report
from deployments import QUEUE_DATABASE, apus_cluster, replicated_redis
from job_queues import bullmq_round, dramatiq_round, rq_round
from production_loads import MOST_CLIENTS, BulkLoad, Commands, Cost, Jobs, Load, Target
from production_requests import Requests, filling

#: The columns of each table, in the order of the targets.
TARGET_NAMES = ("Apus", "Redis", "Redis with WAIT")
RATIO_NAMES = ("ratio", "ratio with WAIT")

BULK_LOAD = BulkLoad(100_000)
#: Each name ends with the operation for which the CPU is given. A round takes Apus about a second.
CPU_LOADS: dict[str, Load] = {
    "one client, per GET": Commands(Requests.get_string, request_count=4000, can_wait=False),
    "one client, per SET": Commands(Requests.set_string, request_count=1500),
    "50 clients, per GET": Commands(Requests.get_string, 1, MOST_CLIENTS, 400, can_wait=False),
    "50 clients, per SET": Commands(Requests.set_string, 1, MOST_CLIENTS, 300),
    "50 clients with pipelines of 32, per GET": Commands(Requests.get_string, 32, MOST_CLIENTS, 60, can_wait=False),
    "50 clients with pipelines of 32, per SET": Commands(Requests.set_string, 32, MOST_CLIENTS, 25),
    "the same with one counter for all, per pipeline": Commands(Requests.set_and_count, 1, MOST_CLIENTS, 15),
    "the same with one read key for all, per pipeline": Commands(Requests.set_and_read_one_key, 1, MOST_CLIENTS, 15),
    "pipelines of 100, per SET": Commands(Requests.set_string, 100, request_count=50),
    "pipelines of 1,000, per SET": Commands(Requests.set_string, 1000, request_count=5),
    "pipelines of 50 pairs, per HSET and EXPIRE": Commands(Requests.hset_and_expire, 50, request_count=60),
    "pipelines of 50 pairs, per GET and INCR": Commands(Requests.get_and_incr, 50, request_count=60),
    "pipelines of 20, per MSET of five keys": Commands(Requests.mset_of_five, 20, request_count=40),
    "per MULTI with 20 INCRs": Commands(Requests.multi_of_twenty, request_count=500),
    "per script with 20 INCRs": Commands(Requests.script_of_twenty, request_count=300),
    "the same as statements": Commands(Requests.statements_of_twenty, request_count=500),
    "a cache with 50 clients, per command": Commands(Requests.use_cache, 1, MOST_CLIENTS, 120),
    "`redis-cli --pipe`, per SET": BULK_LOAD,
    "rq, per job": Jobs(rq_round, 150),
    "BullMQ, per job": Jobs(bullmq_round, 300),
}
ROUND_TRIP_REQUESTS = {
    "GET": Commands(Requests.get_string, can_wait=False),
    "SET": Commands(Requests.set_string),
    "MGET of 10 keys": Commands(Requests.read_pages, can_wait=False),
    "a pipeline of 2 SETs": Commands(Requests.set_string, 2),
    "a pipeline of 100 SETs": Commands(Requests.set_string, 100),
    "a pipeline of 1,000 SETs": Commands(Requests.set_string, 1000),
    "a pipeline of 50 pairs of HSET and EXPIRE": Commands(Requests.hset_and_expire, 50),
    "a pipeline of 50 pairs of GET and INCR": Commands(Requests.get_and_incr, 50),
    "a pipeline of 20 MSETs of five keys": Commands(Requests.mset_of_five, 20),
    "MULTI with 20 INCRs": Commands(Requests.multi_of_twenty),
    "a script with 20 INCRs": Commands(Requests.script_of_twenty),
    "the same as statements": Commands(Requests.statements_of_twenty),
}
ROUND_TRIP_JOBS = {"rq, per job": Jobs(rq_round, 10), "BullMQ, per job": Jobs(bullmq_round, 16)}
#: These run in a single-shard database, with so many workers that none of the round trips should limit them.
QUEUES = {
    "rq": Jobs(partial(rq_round, concurrency=8), 600),
    "BullMQ": Jobs(partial(bullmq_round, concurrency=32), 1000),
    "Dramatiq": Jobs(partial(dramatiq_round, concurrency=32), 1000),
}
QUEUE_ROUND_TRIP_SECONDS = 0.001
QUEUE_TITLE = "A single-shard database"


@dataclass(frozen=True)
class Effort:
    round_count: int
    #: The size of a round, as a share of the usual one.
    scale: float
    #: The delay of the relays. A longer one makes a busy machine matter less.
    round_trip_seconds: float
    #: A load is timed up to five times, until it has taken so long.
    timing_seconds: float


FULL = Effort(round_count=3, scale=1, round_trip_seconds=0.02, timing_seconds=2)
QUICK = Effort(round_count=1, scale=0.25, round_trip_seconds=0.01, timing_seconds=0.5)


@contextlib.contextmanager
def started_targets(folder: Path, is_relayed: bool, database: int = 0) -> Iterator[list[Target]]:
    """Returns the targets of `TARGET_NAMES`, filled with keys."""
    with apus_cluster(folder, is_relayed) as cluster, replicated_redis(folder, is_relayed) as servers:
        apus, redis = Target(cluster.in_database(database)), Target(servers.in_database(database))
        for target in apus, redis:
            target.send(list(filling()))
            target.deployment.settle()
        yield [apus, redis, replace(redis, waits=True)]


def targets_of(load: Load, targets: Sequence[Target]) -> list[Target]:
    return [target for target in targets if load.can_wait or not target.waits]


def padded(cells: list[str], columns: Sequence[str]) -> list[str]:
    return cells + [""] * (len(columns) - len(cells))


def shown(figure: float) -> str:
    """Returns two or three digits, or the whole number."""
    return f"{figure:,.{0 if figure >= 20 else 1 if figure >= 1 else 2}f}"


def compared(rounds: Sequence[Sequence[float]]) -> list[str]:
    """Takes a figure of each target for each round. Returns their medians, and those of the ratios of Apus to Redis."""
    apus, *others = columns = list(zip(*rounds, strict=True))
    ratios = [statistics.median(ours / theirs for ours, theirs in zip(apus, other, strict=True)) for other in others]
    medians = [shown(statistics.median(each)) for each in columns]
    return padded(medians, TARGET_NAMES) + padded([shown(ratio) for ratio in ratios], RATIO_NAMES)


def idle_milliseconds_per_second(targets: Sequence[Target], seconds: float) -> list[float]:
    before = [target.deployment.cpu_seconds() for target in targets]
    time.sleep(seconds)
    return [1000 * (each.deployment.cpu_seconds() - cpu) / seconds for each, cpu in zip(targets, before, strict=True)]


def report_cpu(targets: Sequence[Target], effort: Effort) -> None:
    costs: dict[Load, list[list[Cost]]] = {}

    def row(name: str, load: Load) -> list[str]:
        turns = targets_of(load, targets)
        costs[load] = [[load.run(target, effort.scale) for target in turns] for _ in range(effort.round_count)]
        return [name, *compared([[1e6 * c.cpu_seconds / c.operation_count for c in each] for each in costs[load]])]

    columns = [*TARGET_NAMES, *RATIO_NAMES]
    idle = [idle_milliseconds_per_second(targets[:2], 1) for _ in range(effort.round_count)]
    Report().table("Production: CPU of all servers", ["µs", *columns], (row(*each) for each in CPU_LOADS.items()))

    bulk_name = f"`redis-cli --pipe` with {costs[BULK_LOAD][0][0].operation_count:,} SETs, s"
    rows = [[bulk_name, *compared([[cost.seconds for cost in each] for each in costs[BULK_LOAD]])]]
    rows.append(["CPU without clients, ms per second", *compared(idle)])
    Report().table("Production: a bulk load, and no load", ["", *columns], rows)


def least_seconds(trial: Callable[[], float], effort: Effort) -> float:
    """Other processes only add time, so the shortest trial is the most exact."""
    end, times = time.monotonic() + effort.timing_seconds, [trial()]
    while len(times) < 5 and time.monotonic() < end:
        times.append(trial())
    return min(times)


def waiting_seconds(target: Target, trial: Callable[[Target], float], effort: Effort) -> float:
    """Returns how much longer a trial takes with the delay than without it."""
    times = []
    for delay in 0, effort.round_trip_seconds:
        target.deployment.relays.set_round_trip(delay)
        times.append(least_seconds(partial(trial, target), effort))
    return max(0, times[1] - times[0])


def round_trip_seconds(waiting_redis: Target, effort: Effort) -> float:
    """A SET with WAIT takes exactly one round trip. Its time includes the delay that the timers of the relays add."""
    seconds = waiting_seconds(waiting_redis, ROUND_TRIP_REQUESTS["SET"].time_one_request, effort)
    assert seconds > effort.round_trip_seconds / 2, "the replicas of Redis do not pass the relay"
    return seconds


def seconds_per_job(jobs: Jobs, target: Target) -> float:
    cost = jobs.run(target)
    return cost.seconds / cost.operation_count


def report_round_trips(targets: Sequence[Target], effort: Effort, subject: str = "Production") -> None:
    def row(name: str, load: Load, trial: Callable[[Target], float]) -> list[str]:
        counts = [waiting_seconds(target, trial, effort) / unit for target in targets_of(load, targets)]
        return [name, *padded([f"{count:,.{0 if count >= 20 else 1}f}" for count in counts], TARGET_NAMES)]

    def rows() -> Iterator[list[str]]:
        for name, commands in ROUND_TRIP_REQUESTS.items():
            yield row(name, commands, commands.time_one_request)
        for name, jobs in ROUND_TRIP_JOBS.items():
            yield row(name, jobs, partial(seconds_per_job, jobs))

    unit = round_trip_seconds(targets[-1], effort)
    title = f"{subject}: round trips between the servers, of {1000 * unit:.0f} ms each"
    Report().table(title, ["round trips", *TARGET_NAMES], rows())


def report_job_rates(targets: Sequence[Target], effort: Effort) -> None:
    def row(name: str, jobs: Jobs) -> list[str]:
        rounds = [[jobs.rate(target, effort.scale) for target in targets] for _ in range(effort.round_count)]
        return [name, *compared(rounds)]

    for target in targets:
        target.deployment.relays.set_round_trip(QUEUE_ROUND_TRIP_SECONDS)
    title = f"{QUEUE_TITLE}: jobs with a round trip of {1000 * QUEUE_ROUND_TRIP_SECONDS:.0f} ms between the servers"
    Report().table(title, ["jobs per second", *TARGET_NAMES, *RATIO_NAMES], (row(*each) for each in QUEUES.items()))


def report_job_cpu(targets: Sequence[Target], effort: Effort) -> None:
    def row(name: str, jobs: Jobs) -> list[str]:
        rounds = [[jobs.run(target, effort.scale) for target in targets] for _ in range(effort.round_count)]
        cells = compared([[1e6 * cost.cpu_seconds / cost.operation_count for cost in each] for each in rounds])
        return [name, *filter(None, cells)]

    columns = ["µs per job", *TARGET_NAMES[:2], RATIO_NAMES[0]]
    Report().table(f"{QUEUE_TITLE}: CPU of all servers", columns, (row(*each) for each in QUEUES.items()))


def report_single_shard(folder: Path, effort: Effort) -> None:
    with started_targets(folder, is_relayed=True, database=QUEUE_DATABASE) as targets:
        report_round_trips(targets, effort, QUEUE_TITLE)
        report_job_rates(targets, effort)
    with apus_cluster(folder) as cluster, replicated_redis(folder) as server:
        report_job_cpu([Target(each.in_database(QUEUE_DATABASE)) for each in (cluster, server)], effort)


def report_spread_keys(folder: Path, effort: Effort) -> None:
    with started_targets(folder, is_relayed=False) as targets:
        report_cpu(targets, effort)
    with started_targets(folder, is_relayed=True) as targets:
        report_round_trips(targets, effort)
