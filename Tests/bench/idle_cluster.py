"""The CPU time of an idle cluster, with and without `cluster-secret`."""

import time
from pathlib import Path
from typing import Any

from nodes import ClusterNode, join

NODE_COUNT = 12


def cpu_nanoseconds(nodes: list[Any]) -> int:
    """The scheduler's count is exact, unlike the ticks in /proc/PID/stat."""
    paths = (path for node in nodes for path in Path(f"/proc/{node.process.pid}/task").glob("*/schedstat"))
    return sum(int(path.read_text().split()[0]) for path in paths)


def secret(folder: Path, servers: object, quick: bool) -> None:
    """Runs both clusters at the same time, so that other processes disturb them alike."""
    seconds = 10 if quick else 60
    clusters: list[list[Any]] = [
        [ClusterNode("apus", folder / f"idle-{name}-{i}", "--cluster-secret", name) for i in range(NODE_COUNT)]
        for name in ("", "secret")
    ]
    try:
        for nodes in clusters:
            join([node.start() for node in nodes])
        before = [cpu_nanoseconds(nodes) for nodes in clusters]
        time.sleep(seconds)
        plain, signed = (cpu_nanoseconds(nodes) - start for nodes, start in zip(clusters, before, strict=True))
    finally:
        for nodes in clusters:
            for node in nodes:
                node.kill()
    print(f"\nCPU of {NODE_COUNT} idle nodes with a node timeout of 2 s, in ms per second")
    print(f"without a secret {plain / seconds / 1e6:.1f}, with one {signed / seconds / 1e6:.1f}", end=", ")
    print(f"ratio {signed / plain:.2f} (goal 1.3)")
