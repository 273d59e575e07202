"""The files that all nodes share: those of `apus init`, the certificates and the archive."""

import ssl
import threading
from pathlib import Path

from archive_check import run_tool
from certificates import Authority, secure_wire
from settings import GATEWAY_PORT, PORT, Settings, host_of
from swarm.draw import Draw, Feature
from wire import Wire

HIDDEN_FLUSHDB = "FLUSHDB-HIDDEN"
#: With the feature `placement`, each of these is on one shard, and protected from eviction.
QUEUE_DATABASES = "8-15"

Directives = dict[str, object]


class Deployment:
    """With a `source`, the nodes are its standby. They share its users and certificates, but not its archive."""

    def __init__(self, folder: Path, draw: Draw, shape: Settings, source: "Deployment | None" = None) -> None:
        self.folder = folder
        self.draw = draw
        self.source = source
        self.file: Path = source.file if source else folder / "init/apus.conf"
        self.archive_url: str = f"file://{folder}/mount/archive"
        (folder / "store").mkdir()
        self.mount_store(True)
        self._seeds = [f"{host_of(shape.group, number + 1)}:{PORT}" for number in range(shape.node_count)]
        self._authority: Authority | None = source._authority if source else None
        if not source:
            archive = ["--archive-url", self.archive_url] if Feature.ARCHIVE in draw else []
            run_tool("init", self.file.parent, "--maxmemory", draw.memory_bytes, *archive, "--seeds", *self._seeds)
            self._authority = Authority(folder) if Feature.TLS in draw else None
        self._context: ssl.SSLContext | None = self._authority.context() if self._authority else None

    def mount_store(self, is_reachable: bool) -> None:
        """The path of the archive has a link. While that leads to a file, each access fails."""
        link = self.folder / f"new-mount-{threading.get_ident()}"
        link.symlink_to("store" if is_reachable else self.file)
        link.replace(self.folder / "mount")

    def password(self, user: str) -> str:
        return (self.file.parent / f"{user}-password").read_text().strip()

    def connect(self, host: str, port: int, user: str, timeout_seconds: float) -> Wire:
        """Raises OSError or Closed unless the user is logged in."""
        address = (host, port)
        wire: Wire
        if self._context:
            wire = secure_wire(address, self._context, timeout=timeout_seconds)
        else:
            wire = Wire(address, timeout_seconds)
        if (reply := wire.call("AUTH", user, self.password(user))) != "OK":
            wire.close()
            raise ConnectionError(f"{host}:{port} answers AUTH with {reply}")
        return wire

    def run_cluster_tool(self, host: str, *words: object) -> str:
        """Runs `apus cluster` as the administrator. Raises Violation if it fails."""
        return run_tool("cluster", *words, "--node", f"{host}:{PORT}", *self.tool_options())

    def tool_options(self) -> list[str]:
        login = ["--user", "admin", "--password-file", self.file.parent / "admin-password"]
        encryption = self._authority.tool_options() if self._authority else []
        return [str(word) for word in (*login, *encryption)]

    def storage_options(self) -> list[str]:
        """Returns the options that a server needs to load the files of a node, within the same memory."""
        draw, sizes = self.draw, self.draw.sizes
        directives: Directives = {
            "maxmemory": draw.memory_bytes,
            "appendonly": "yes" if Feature.APPEND_ONLY in draw else "no",
            "appendfsync": sizes.fsync_policy,
            "io-threads": sizes.worker_count if Feature.WORKERS in draw else 1,
        }
        if Feature.COMPRESSION in draw:
            directives |= {"value-compression": "yes", "cold-after": 1}
        if Feature.TIER in draw:
            directives |= {"tier-dir": "tier", "tier-size": sizes.tier_bytes}
        renaming = ["--rename-command", "FLUSHDB", HIDDEN_FLUSHDB] if Feature.RENAMING in draw else []
        return options_of(directives) + renaming

    def node_options(self, host: str, folder: Path) -> list[str]:
        """Returns the file of `apus init`, and the options that change it."""
        draw, sizes = self.draw, self.draw.sizes
        directives: Directives = {
            "bind": host,
            "bind-source-addr": host,
            "http-bind": host,
            "dir": folder,
            "enable-debug-command": "yes",
            "enable-protected-configs": "yes",
            "repl-backlog-size": sizes.backlog_bytes,
            "repl-diskless-sync-delay": 0,
            # No run lasts until the autopilot would balance, so the cluster must not wait for that.
            "cluster-autopilot-balance-after": 0,
        }
        queues = QUEUE_DATABASES if Feature.PLACEMENT in draw else ""
        directives |= {"single-shard-databases": queues, "noeviction-databases": queues}
        if Feature.ARCHIVE in draw:
            interval = f"{sizes.upload_milliseconds}ms"
            directives |= {"archive-interval": interval, "archive-spool-size": draw.spool_bytes}
        if self.source:
            directives |= {"standby-of": self.source.archive_url, "archive-url": self.archive_url}
            directives |= {"cluster-seeds": " ".join(self._seeds), "cluster-autopilot-nodes": len(self._seeds)}
        if Feature.EVICTION in draw:
            directives["maxmemory-policy"] = sizes.eviction_policy
        if Feature.TLS in draw:
            directives |= {"port": 0, "tls-port": PORT, "gateway-port": 0, "gateway-tls-port": GATEWAY_PORT}
            directives |= {"tls-cluster": "yes", "tls-replication": "yes"}
        certificates = self._authority.directives() if self._authority else []
        return [str(self.file), *options_of(directives), *self.storage_options(), *map(str, certificates)]


def options_of(directives: Directives) -> list[str]:
    return [word for name, value in directives.items() for word in (f"--{name}", str(value))]
