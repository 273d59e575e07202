"""Helpers that measure the latency of writes, the extra memory of a save, and the time to save and to load."""

import contextlib
import os
import pathlib
import re
import signal
import statistics
import subprocess
import time

import load
from wire import wait_for


@contextlib.contextmanager
def saving(node):
    """Saves again and again until the context ends."""
    with node.wire(timeout=60) as wire:
        def save():
            wire.call("BGSAVE")
            wait_until_saved(wire, every=0.02)

        with load.repeated(save):
            yield


def wait_until_saved(wire, every=0.002):
    wait_for(
        lambda: b"rdb_bgsave_in_progress:0" in wire.call("INFO", "persistence"), seconds=300, every=every, what="the save ends"
    )


@contextlib.contextmanager
def separate_cores(node, is_busy=False):
    """Gives the calling thread a core of its own, and the server all others. A client on another machine would not wait
    for the server's background threads either. If this is permitted, the thread also gets real-time priority, so that it
    does not wait for the kernel's threads.

    A loop with the lowest priority keeps each core awake. A virtual core can take milliseconds to wake up. The core of a
    server that `is_busy` needs no loop. Beside one, Linux sometimes lets a worker wait for a background thread until the next tick.
    """
    def bind(client, server):
        os.sched_setaffinity(0, client)
        for task in os.listdir(f"/proc/{node.process.pid}/task"):
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(int(task), server)

    cores = sorted(os.sched_getaffinity(0))
    loop = ["chrt", "--idle", "0", "sh", "-c", "while :; do :; done"]
    loops = [subprocess.Popen(["taskset", "-c", str(core), *loop]) for core in cores[:1 if is_busy else 2]]
    bind(cores[:1], cores[1:] or cores)
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    try:
        yield
    finally:
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
        bind(cores, cores)
        for process in loops:
            process.kill()
            process.wait()


def latencies(node, rate, seconds, keys, words):
    """Returns the latency of a write in milliseconds by percentile."""
    found = load.fixed_rate(node.port, rate, seconds, 10, keys, words)
    ranks = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999, "worst": 1}
    return {title: found[min(len(found) - 1, int(rank * len(found)))] * 1000 for title, rank in ranks.items()}


def alternating(node, disturbance, rounds, keys):
    """Measures SET for a second without and then with the context `disturbance()`, several times. Returns the medians of
    the rounds in milliseconds, by (is disturbed, percentile). So a delay of the whole machine spoils only one round.
    """
    found = {}
    for _ in range(rounds):
        for context in (contextlib.nullcontext, disturbance):
            with context():
                for percentile, milliseconds in latencies(node, 2000, 1, keys, (b"SET", b"y" * 100)).items():
                    found.setdefault((context is disturbance, percentile), []).append(milliseconds)
    return {name: statistics.median(values) for name, values in found.items()}


def extra_memory(node, keys, value):
    """Returns the peak extra memory of a save in bytes, while random keys are overwritten as fast as possible."""
    command = ["redis-benchmark", "-p", str(node.port), "-n", "100000000", "-c", "10", "-P", "16", "-r", str(keys)]
    writer = subprocess.Popen([*command, "SET", "key:__rand_int__", "x" * value], stdout=subprocess.DEVNULL)
    try:
        time.sleep(1)
        before = most = proportional_memory(node)
        with node.wire(timeout=60) as wire:
            wire.call("BGSAVE")
            while b"rdb_bgsave_in_progress:1" in wire.call("INFO", "persistence"):
                most = max(most, proportional_memory(node))
        return most - before
    finally:
        writer.kill()
        writer.wait()


def proportional_memory(node):
    """Returns the proportional set size (PSS) of the server and its child processes, in bytes."""
    process = node.process.pid
    total = 0
    for task in [process, *map(int, pathlib.Path(f"/proc/{process}/task/{process}/children").read_text().split())]:
        with contextlib.suppress(OSError, StopIteration):
            lines = pathlib.Path(f"/proc/{task}/smaps_rollup").read_text().splitlines()
            total += int(next(line.split()[1] for line in lines if line.startswith("Pss:"))) * 1024
    return total


def time_to_save(node):
    """Returns the seconds that one save takes when nothing else happens."""
    with node.wire(timeout=300) as wire:
        started = time.perf_counter()
        wire.call("BGSAVE")
        wait_until_saved(wire)
        return time.perf_counter() - started


def time_to_load(node):
    """Restarts the server, and returns the seconds that it took to load its RDB file, according to its log."""
    node.restart(signal.SIGKILL)
    return float(re.findall(r"DB loaded from disk: ([0-9.]+) seconds", node.log())[-1])
