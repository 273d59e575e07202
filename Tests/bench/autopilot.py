"""How soon nodes with an autopilot serve all slots, and what its planning and its messages cost."""

import statistics
import subprocess
import time
from pathlib import Path
from typing import Any

from nodes import ROOT, ClusterNode, free_port
from wire import wait_for


def seconds_to_form(folder: Path) -> float:
    """Starts six nodes one after the other, and returns the time from the start of the last one."""
    ports = [free_port() for _ in range(6)]
    options = ["--cluster-autopilot", "yes", "--cluster-secret", "secret", "--cluster-node-timeout", "15000"]
    options += ["--cluster-seeds", " ".join(f"127.0.0.1:{port}" for port in ports[:3])]
    nodes: list[Any] = [ClusterNode("apus", folder / str(port), *options, port=port) for port in ports]
    try:
        for node in nodes:
            started = time.perf_counter()
            node.start()
        wait_for(lambda: all(node.info()["cluster_state"] == "ok" for node in nodes), 60, what="all nodes serve")
        return time.perf_counter() - started
    finally:
        for node in nodes:
            node.kill()


def autopilot(folder: Path, servers: object, quick: bool) -> None:
    times = [seconds_to_form(folder / f"autopilot-{turn}") for turn in range(5 if quick else 15)]
    print("\n### The autopilot\n")
    print(
        f"Six nodes serve all slots after {statistics.median(times):.1f} s, and at most {max(times):.1f} s.", flush=True
    )
    subprocess.run(["swift", "run", "--quiet", "-c", "release", "apus-simulate", "autopilot"], cwd=ROOT, check=True)
