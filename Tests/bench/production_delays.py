"""The part of `./bench production` that times single SETs, also while a replica stalls or dies.

The servers are 1 ms apart, so a SET takes two such round trips. A primary feeds only one of its replicas at once. The
first stall makes sure that this is the second replica, and the second stall that it is the first one again.
"""

import signal
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from comparison import Report
from deployments import Member, apus_cluster
from production import Effort
from wire import Wire

TITLE = "Production: the time of a SET with 1 ms between the servers"
ROUND_TRIP_SECONDS = 0.001
#: A key of the second shard. The client enters at the first.
KEY = "{c}"


def timed_sets(wire: Wire, count: int) -> list[float]:
    """Returns the milliseconds of each."""
    times = []
    for number in range(count):
        start = time.perf_counter()
        assert wire.call("SET", KEY, number) == "OK"
        times.append(1000 * (time.perf_counter() - start))
    return times


def longest_after(event: Callable[[], None], wire: Wire) -> float:
    timed_sets(wire, 200)
    event()
    return max(timed_sets(wire, 20))


def longest_in_stall(replica: Member, wire: Wire) -> float:
    try:
        return longest_after(lambda: replica.signal(signal.SIGSTOP), wire)
    finally:
        replica.signal(signal.SIGCONT)


def report_delays(folder: Path, effort: Effort) -> None:
    with apus_cluster(folder, is_relayed=True) as cluster, cluster.app.connect() as wire:
        cluster.relays.set_round_trip(ROUND_TRIP_SECONDS)
        _, first, second = cluster.shards[1]

        def rows() -> Iterator[tuple[str, float]]:
            timed_sets(wire, 100)
            percentiles = statistics.quantiles(timed_sets(wire, round(4000 * effort.scale)), n=100)
            yield "median", percentiles[49]
            yield "p99", percentiles[98]
            longest_in_stall(first, wire)
            stalls = [longest_in_stall(each, wire) for _ in range(effort.round_count) for each in (second, first)]
            longest_in_stall(second, wire)
            yield "the slowest one when the replica that is fed first stalls", statistics.median(stalls)
            yield "the same when it dies", longest_after(lambda: first.signal(signal.SIGKILL), wire)

        Report().table(TITLE, ["ms", "Apus"], ([name, f"{figure:.1f}"] for name, figure in rows()))
