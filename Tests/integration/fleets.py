"""Clusters of equal nodes with an autopilot."""

import time
from collections.abc import Callable
from typing import Any

import tool
from nodes import free_port

SECRET = ("--cluster-secret", "a secret that is long enough")


class Fleet:
    """Starts nodes that all have the same configuration."""

    def __init__(
        self, start: Callable[..., Any], count: int, *options: object, seed_count: int = 3, workers: int | None = None
    ) -> None:
        self.seed_ports = [free_port() for _ in range(seed_count)]
        seeds = " ".join(f"127.0.0.1:{port}" for port in self.seed_ports)
        self.options: list[object] = [*SECRET, "--cluster-autopilot", "yes", "--cluster-autopilot-nodes", count]
        self.options += ["--cluster-seeds", seeds, "--cluster-node-timeout", 3000, *options]
        self.start, self.workers = start, workers
        self.nodes: list[Any] = []

    def add(self, count: int, *options: object) -> list[Any]:
        for _ in range(count):
            port = self.seed_ports.pop() if self.seed_ports else None
            self.nodes.append(
                self.start("apus", *self.options, *options, cluster=True, port=port, workers=self.workers)
            )
        return self.nodes[-count:]

    def shape(self) -> object:
        """Returns the number of nodes of each shard if all nodes rest, and otherwise what one of them says."""
        for node in self.nodes:
            if plan(node)["state"] != "idle" or len(node.nodes()) != len(self.nodes):
                return plan(node)
            if node.info()["cluster_state"] != "ok":
                return node.info()
        return sorted(len(shard["nodes"]) for shard in tool.status(self.nodes[0])["shards"])

    def wait_for_shape(self, *sizes: int) -> None:
        limit = time.monotonic() + 100
        while (shape := self.shape()) != sorted(sizes):
            assert time.monotonic() < limit, shape
            time.sleep(0.2)


def plan(node: Any) -> dict[str, str]:
    words = [word.decode() for word in node.call("CLUSTER", "PLAN")]
    return dict(zip(words[::2], words[1::2], strict=True))
