"""Measures for how long expiry, resizing, lazy freeing and defragmentation lock a partition at a time."""

import time

import load
import values
from comparison import Benchmark, end
from wire import wait_for


class Maintenance(Benchmark):
    def maintenance(self):
        """Each kind of work is prepared in a new server, and then runs without other commands."""
        size = 300_000 if self.quick else 2_000_000
        works = {
            "expiring keys": expire_keys, "expiring hash fields": expire_fields, "resizing": resize,
            "freeing keys": free_keys, "freeing collections": free_collections, "defragmenting": defragment,
        }
        server = next(server for server in self.single_worker() if server.kind == "apus")
        rows = []
        for title, work in works.items():
            node = self.start(server, options=("--enable-debug-command", "yes", "--activerehashing", "no"))
            try:
                work(node, size)
                times = node.client().info("stats")["maintenance_slice_usec"]
            finally:
                end([node])
            rows.append([title] + [f"{time:.0f}" for time in times.values()])
        rows.append(["an empty loop of 15 µs"] + [f"{time:.0f}" for time in empty_slices()])
        self.report.table(f"Slices of maintenance among {size:,} keys or elements, µs", ["work", *times], rows)


def empty_slices(count=100_000):
    """Returns p50, p99 and p99.9 of slices that only read the clock, in µs. Interruptions cause all time above 15 µs."""
    times = []
    for _ in range(count):
        start = time.perf_counter_ns()
        while (elapsed := time.perf_counter_ns() - start) < 15_000:
            pass
        times.append(elapsed / 1000)
    times.sort()
    return [times[int(count * share)] for share in (0.5, 0.99, 0.999)]


def measure(node, start, is_done):
    node.call("CONFIG", "RESETSTAT")
    node.call(*start)
    wait_for(lambda: is_done(node.client()), 300, 0.2, "the work is done")


def expire_keys(node, size):
    node.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    values.send(node.port, [["SET", f"key:{number}", "x", "PX", "1"] for number in range(size)])
    measure(node, ["DEBUG", "SET-ACTIVE-EXPIRE", 1], lambda client: client.dbsize() == 0)


def expire_fields(node, size):
    node.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    values.send(node.port, [["HSETEX", f"hash:{n % 100}", "PX", "1", "FIELDS", "1", f"{n}", "x"] for n in range(size)])
    measure(node, ["DEBUG", "SET-ACTIVE-EXPIRE", 1], lambda client: client.dbsize() == 0)


def resize(node, size):
    """A table grows when it has seven keys for each of its buckets, whose number is a power of two."""
    load.fill(node.port, (7 << (size // 7).bit_length() - 1) + 100, b"x" * 8)
    measure(node, ["CONFIG", "SET", "activerehashing", "yes"], lambda client: time.sleep(2) is None)


def is_freed(client):
    return client.info("memory")["lazyfree_pending_objects"] == 0


def free_keys(node, size):
    load.fill(node.port, size, b"x" * 100)
    measure(node, ["FLUSHALL", "ASYNC"], is_freed)


def free_collections(node, size):
    commands = values.pushes("list", size) + values.members("set", size) + values.scores("zset", size)
    values.send(node.port, commands + values.pairs("hash", size))
    measure(node, ["UNLINK", "list", "set", "zset", "hash"], is_freed)


def defragment(node, size):
    load.fill(node.port, size, b"x" * 100)
    values.send(node.port, [["DEL", load.key(number).decode()] for number in range(0, size, 2)])
    node.call("CONFIG", "SET", "active-defrag-ignore-bytes", "1mb", "active-defrag-cycle-min", 25)
    measure(node, ["CONFIG", "SET", "activedefrag", "yes"], lambda client: client.info("stats")["active_defrag_hits"] > size / 5)
