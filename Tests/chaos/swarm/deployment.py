"""The files that all nodes share: those of `apus init`, the certificates and the archive."""

import itertools
import os
import ssl
from collections.abc import Iterable

from servers import Server
from settings import PORT, SHARD_COUNT, Shape, host_of
from swarm.catalog import Control, Feature
from swarm.draw import KB, Draw
from swarm.tool import Tool
from wire import Closed, Wire
from worlds.world import World

STANDBY_SHAPE = Shape(shard_count=2, replica_count=2, group=2)
THIRD_SHAPE = Shape(shard_count=2, replica_count=0, group=3)
HIDDEN_FLUSHDB = "FLUSHDB-HIDDEN"
#: With the feature `placement`, each of these is on one shard, and protected from eviction.
QUEUE_DATABASES = "8-15"
#: With the feature `database-maxmemory`, these two have a limit. The second is protected from eviction.
EVICTING_DATABASE, REFUSING_DATABASE = 4, 7
DATABASE_LIMIT_BYTES = 128 * KB
#: With the feature `cache-databases`, these are always caches, and the changing one is a cache now and then.
CACHE_DATABASES = (3, EVICTING_DATABASE, 12)
CHANGING_DATABASE = 6
#: `./test cold` sets these.
FURTHER_OPTIONS = os.environ.get("APUS_TEST_OPTIONS", "").split()

Directives = dict[str, object]


class CountingWire(Wire):
    """Counts the commands of the clients."""

    command_count = 0

    def __init__(self, address: tuple[str, int], timeout_seconds: float) -> None:
        Wire.__init__(self, address, timeout_seconds)

    def send(self, data: bytes) -> None:
        CountingWire.command_count += 1 + data.count(b"\r\n*")
        self.socket.sendall(data)


class Deployment:
    """With a `source`, the nodes are its standby. They share its users and certificates, but not its archive."""

    def __init__(
        self, world: World, draw: Draw, source: "Deployment | None" = None, shape: Shape | None = None
    ) -> None:
        self.world = world
        self.draw = draw
        self.source = source
        self.shape = shape or Shape(SHARD_COUNT, draw.replica_count, group=0)
        self.folder = world.folder / ("third" if shape == THIRD_SHAPE else "standby") if source else world.folder
        self.tool: Tool = source.tool if source else Tool(world)
        self.file = world.folder / "init/apus.conf"
        self.archive_url = f"file://{self.folder}/mount/archive"
        self._seeds = [f"{host_of(self.shape.group, number + 1)}:{PORT}" for number in range(self.shape.node_count)]
        self._link_numbers = itertools.count()
        (self.folder / "store").mkdir(parents=True)
        self.mount_store(True)
        if not source:
            self._write_configuration()
        self._authority = self.file.with_name("ca.crt") if Feature.TLS in draw else None
        self.tls = ssl.create_default_context(cafile=self._authority) if self._authority else None
        #: A resumed handshake takes a fraction of the time.
        self._sessions: dict[str, ssl.SSLSession | None] = {}
        self._passwords = {each.stem[:-9]: each.read_text().strip() for each in self.file.parent.glob("*-password")}

    def _write_configuration(self) -> None:
        draw = self.draw
        options: list[object] = ["--maxmemory", draw.memory_bytes, "--replicas", draw.replica_count]
        if Feature.ARCHIVE in draw:
            options += ["--archive-url", self.archive_url]
        if Feature.TLS in draw:
            hosts = [host_of(group, number) for group in range(3) for number in self.shape.numbers]
            hosts += [host_of(each.group, number) for each in (STANDBY_SHAPE, THIRD_SHAPE) for number in each.numbers]
            options += ["--tls", *(word for host in hosts for word in ("--tls-host", host))]
        self.tool.run("init", self.file.parent, *options, "--seeds", *self._seeds)

    def mount_store(self, is_reachable: bool) -> None:
        """The path of the archive has a link. While that leads to a file, each access fails."""
        link = self.folder / f"new-mount-{next(self._link_numbers)}"
        link.symlink_to("store" if is_reachable else self.file)
        link.replace(self.folder / "mount")

    def password(self, user: str) -> str:
        return self._passwords[user]

    def is_strict(self, number: int) -> bool:
        return Feature.PER_KEY not in self.draw or self.source is not None or number % 2 == 1

    def connect(self, host: str, port: int, user: str, timeout_seconds: float) -> Wire:
        """Raises OSError unless the user is logged in. On the ordinary port, the connection gets all databases."""
        wire: Wire = (
            Wire((host, port), timeout_seconds) if user == "admin" else CountingWire((host, port), timeout_seconds)
        )
        login = [("AUTH", user, self.password(user)), *([("CLIENT", "CAPA", "databases")] if port == PORT else [])]
        try:
            if self.tls:
                wire.socket = self.tls.wrap_socket(wire.socket, server_hostname=host, session=self._sessions.get(host))
            if (reply := wire.pipeline(login)[0]) != "OK":
                raise ConnectionError(f"{host}:{port} answers AUTH with {reply}")
        except (OSError, Closed) as error:
            wire.close()
            raise error if isinstance(error, OSError) else ConnectionError(f"{host}:{port} has hung up") from None
        if isinstance(wire.socket, ssl.SSLSocket):
            self._sessions[host] = wire.socket.session
        return wire

    def run_cluster_tool(self, host: str, *words: object) -> str:
        """Runs `apus cluster` as the administrator. Raises Violation if it fails."""
        return self.tool.run("cluster", *words, "--node", f"{host}:{PORT}", *self.tool_options())

    def tool_options(self) -> list[object]:
        login = ["--user", "admin", "--password-file", self.file.parent / "admin-password"]
        return [*login, *(["--tls", "--cacert", self._authority] if self._authority else [])]

    def storage_options(self) -> list[str]:
        """Returns the options that a server needs to load the files of a node, within the same memory."""
        draw, sizes = self.draw, self.draw.sizes
        directives: Directives = {
            "maxmemory": draw.memory_bytes,
            "appendonly": "yes" if Feature.APPEND_ONLY in draw else "no",
            "appendfsync": "always" if Feature.SYNC_ALWAYS in draw else "everysec",
            "io-threads": sizes.worker_count if Feature.WORKERS in draw else 1,
        }
        if Feature.COMPRESSION in draw:
            directives |= {"value-compression": "yes", "cold-after": 1}
        if Feature.TIER in draw:
            directives |= {"tier-dir": "tier", "tier-size": sizes.tier_bytes}
        renaming = ["--rename-command", "FLUSHDB", HIDDEN_FLUSHDB] if Feature.RENAMING in draw else []
        return options_of(directives) + renaming

    def node_options(self, node: Server) -> list[str]:
        """Returns the file of `apus init`, and the options that change it."""
        draw, sizes = self.draw, self.draw.sizes
        directives: Directives = {
            "bind": node.host,
            "bind-source-addr": node.host,
            "http-bind": node.host,
            "dir": node.folder,
            "gateway-consistency": "strict" if node.is_strict else "per-key",
            "replica-write-quorum": 0 if draw.control is Control.QUORUM else min(self.shape.replica_count, 1),
            "enable-debug-command": "yes",
            "enable-protected-configs": "yes",
            "repl-backlog-size": sizes.backlog_bytes,
            "repl-diskless-sync-delay": 0,
            # No run lasts until the autopilot would balance, so the cluster must not wait for that.
            "cluster-autopilot-balance-after": 0,
        }
        if not draw.is_in_lockstep:
            directives["cluster-node-timeout"] = 15_000  # See `Site.form`.
        queues = QUEUE_DATABASES if Feature.PLACEMENT in draw else ""
        directives |= {"single-shard-databases": queues, "noeviction-databases": queues}
        if Feature.CACHE_DATABASES in draw:
            directives["cache-databases"] = words_of(CACHE_DATABASES)
        if Feature.DATABASE_MAXMEMORY in draw:
            directives["database-maxmemory"] = f"{EVICTING_DATABASE},{REFUSING_DATABASE} {DATABASE_LIMIT_BYTES}"
            directives["noeviction-databases"] = f"{REFUSING_DATABASE} {queues}".strip()
        if Feature.ARCHIVE in draw:
            interval = f"{sizes.upload_milliseconds}ms"
            directives |= {"archive-interval": interval, "archive-spool-size": draw.spool_bytes}
        if self.source:
            directives |= {"standby-of": self.source.archive_url, "archive-url": self.archive_url}
            directives |= {"cluster-seeds": " ".join(self._seeds), "cluster-autopilot-nodes": len(self._seeds)}
            directives["cluster-autopilot-replicas"] = self.shape.replica_count
        if Feature.MESSAGES in draw:
            directives["notify-keyspace-events"] = "Kg$x"
        if Feature.OTHER_COPIES in draw:
            directives |= {"repl-diskless-sync": "no", "repl-diskless-load": "swapdb"}
        if Feature.EVICTION in draw:
            directives["maxmemory-policy"] = sizes.eviction_policy
        return [str(self.file), *options_of(directives), *self.storage_options(), *FURTHER_OPTIONS]


def words_of(databases: Iterable[int]) -> str:
    return " ".join(map(str, sorted(databases)))


def options_of(directives: Directives) -> list[str]:
    return [word for name, value in directives.items() for word in (f"--{name}", str(value))]
