"""Measures how long writes to huge values take while BGSAVE runs.

The time that the server's worker thread and the client wait for a CPU is subtracted, to reduce the effect of other
processes.
"""

import gc
import os
import pathlib
import random
import time

import values

#: The writes, by name. Each changes or adds one element of a huge value.
WRITES = {
    "HSET": lambda number: ("HSET", "hash", f"fld:{number:012}", "changed"),
    "SADD": lambda number: ("SADD", "set", f"new:{number}"),
    "ZADD": lambda number: ("ZADD", "zset", number, f"member:{number:09}"),
    "LPUSH": lambda number: ("LPUSH", "list", number),
}


class Waits:
    """Reads how long the server's command thread and the calling thread have waited in the kernel's run queue."""

    def __init__(self, process):
        tasks = pathlib.Path(f"/proc/{process.pid}/task")
        worker = next((task for task in tasks.iterdir() if (task / "comm").read_text() == "worker-0\n"), tasks / str(process.pid))
        self.files = [os.open(path, os.O_RDONLY) for path in (worker / "schedstat", "/proc/thread-self/schedstat")]

    def seconds(self):
        return sum(int(os.pread(file, 100, 0).split()[1]) for file in self.files) / 1e9

    def close(self):
        for file in self.files:
            os.close(file)


def fill(node, size):
    """Creates a hash, a set, a sorted set and a list with `size` elements each."""
    for commands in values.pairs("hash", size), values.members("set", size), values.scores("zset", size), values.pushes("list", size):
        values.send(node.port, commands)


def latencies(node, size, should_continue):
    """Repeats the writes as long as `should_continue()` is true. Returns the sorted latencies of each in seconds."""
    found = {name: [] for name in WRITES}
    choose, waits = random.Random(1), Waits(node.process)
    gc.disable()
    with node.wire() as wire:
        while should_continue():
            for _ in range(200):
                for name, write in WRITES.items():
                    words = write(choose.randrange(size))
                    waited, began = waits.seconds(), time.perf_counter()
                    wire.call(*words)
                    found[name].append(max(0, time.perf_counter() - began - (waits.seconds() - waited)))
    gc.enable()
    waits.close()
    return {name: sorted(times) for name, times in found.items()}


def compare(node, size, seconds):
    """Returns the latencies without a save, and during one."""
    fill(node, size)
    end = time.monotonic() + seconds
    quiet = latencies(node, size, lambda: time.monotonic() < end)
    node.call("BGSAVE")
    saving = latencies(node, size, lambda: node.client().info("persistence")["rdb_bgsave_in_progress"])
    return quiet, saving
