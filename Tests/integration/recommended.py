"""A cluster from the files of `apus init`, with short timeouts."""

import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import tool
from archives import Archive, apus
from gateways import TAGS, fields
from nodes import free_port
from wire import Wire, wait_for, wait_for_value


def kill(*nodes: Any) -> None:
    """Ends the nodes at one moment."""
    for node in nodes:
        node.pause()
    for node in nodes:
        node.kill()


def start_without_data(*nodes: Any) -> None:
    """Starts nodes that have ended. They keep nodes.conf."""
    for node in nodes:
        shutil.rmtree(node.folder / "appendonlydir")
        (node.folder / "dump.rdb").unlink(missing_ok=True)
    for node in nodes:
        node.start()


class Recommended:
    def __init__(self, start: Callable[..., Any], folder: Path, replicas: int = 2, *options: object) -> None:
        self._start, self._options = start, options
        self.archive, self.folder = Archive(folder), folder / "shop"
        self._ports = [free_port() for _ in range(3 * (replicas + 1))]
        self.write_files()
        self.login = ["--user", "admin", "--password-file", self.folder / "admin-password"]
        self.nodes: list[Any] = []
        self.start_all()

    def write_files(self) -> None:
        """Runs `apus init`, which makes new secrets each time."""
        shutil.rmtree(self.folder, ignore_errors=True)
        seeds, replicas = [f"127.0.0.1:{port}" for port in self._ports], len(self._ports) // 3 - 1
        apus("init", self.folder, "--replicas", replicas, "--archive-url", self.archive.url, "--seeds", *seeds)

    def store(self, value: object) -> None:
        """Gives each shard one key, and waits until the archive has them."""
        wait_for_value("OK", lambda: self.gateway("MSET", *(word for tag in TAGS for word in (tag, value))), 30)
        self.archive.catch_up()

    @property
    def living(self) -> list[Any]:
        return [node for node in self.nodes if node.process.poll() is None]

    def start_all(self) -> None:
        """Starts an empty node at each address of the seeds, and waits until they have formed their cluster."""
        self.nodes = []
        for port in self._ports:
            self.add(port)
        wanted = {
            "cluster_state": "ok",
            "cluster_slots_ok": "16384",
            "cluster_shard_copies": str(len(self._ports) // 3),
        }
        wait_for(lambda: all(wanted.items() <= self.info(node).items() for node in self.nodes), 90, 0.2)

    def wait_for_roll(self) -> None:
        """A disk that fails while its node writes the roll of voters stops that node, which is another case."""
        count = "9" if len(self.nodes) == 9 else "3"
        wait_for(lambda: all(self.info(node)["cluster_voters_count"] == count for node in self.nodes), 30, 0.2)

    def add(self, port: int | None = None, *options: object) -> Any:
        gateway = free_port()
        quick = ["--cluster-node-timeout", 3000, "--repl-diskless-sync-delay", 0, "--archive-interval", "300ms"]
        ports = ["--http-port", 0, "--gateway-port", gateway]
        node = self._start("apus", *quick, *ports, *self._options, *options, port=port, start=False, cluster=True)
        node.options.insert(0, str(self.folder / "apus.conf"))
        node.gateway_port = gateway
        self.nodes.append(node.start())
        return node

    def password(self, user: str) -> str:
        return (self.folder / f"{user}-password").read_text().strip()

    def call(self, node: Any, *words: object, port: int = 0, user: str = "admin") -> Any:
        with Wire((node.host, port or node.port), 40) as wire:
            return wire.pipeline([("AUTH", user, self.password(user)), words])[1]

    def gateway(self, *words: object, user: str = "admin") -> Any:
        return self.call(self.living[0], *words, port=self.living[0].gateway_port, user=user)

    def info(self, node: Any) -> dict[str, str]:
        return fields(self.call(node, "CLUSTER", "INFO"))

    def shard(self, key: str) -> list[Any]:
        """Returns the nodes that have a key, the primary first."""
        slot = self.call(self.living[0], "CLUSTER", "KEYSLOT", key)
        [row] = [row for row in self.call(self.living[0], "CLUSTER", "SLOTS") if row[0] <= slot <= row[1]]
        primary = next(node for node in self.living if node.port == row[2][1])
        return [primary, *(node for node in self.living if self.call(node, "ROLE")[2] == primary.port)]

    def run(self, name: str, *words: object, code: int = 0) -> subprocess.CompletedProcess[str]:
        return tool.run(name, "--node", self.living[0], *self.login, *words, code=code)
