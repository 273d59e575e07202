"""The main deployments of `./bench production`: the cluster of docs/production.md, and one Redis with two replicas.

Both get their users and their rules for memory and the append-only file from the file that `apus init` writes. With
`is_relayed`, all traffic between their servers passes relays, which can delay it. Clients always connect directly.
"""

import contextlib
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Self

from gateways import fields
from nodes import APUS, Node, free_port
from relays import Relays
from wire import Wire, wait_for

SHARD_COUNT = 3
#: A primary and its replicas.
COPY_COUNT = 3
BUS_PORT_OFFSET = 10_000
#: The directives that Redis takes from the file of `apus init`.
SHARED_DIRECTIVES = ("bind", "appendonly", "maxmemory", "user", "masteruser", "masterauth")
TIMEOUT_SECONDS = 120
#: A single-shard database of the second shard. Programs enter at the first.
QUEUE_DATABASE = 9


@dataclass(frozen=True)
class Login:
    """A port with a user."""

    port: int
    #: Empty for a proxy that has no users.
    user: str
    password: str
    database: int = 0
    #: The only slots for which a client may use this port; None for all.
    slots: range | None = None

    @property
    def url(self) -> str:
        return f"redis://{self.user}:{self.password}@127.0.0.1:{self.port}/{self.database}"

    def connect(self) -> Wire:
        wire = Wire(("127.0.0.1", self.port), TIMEOUT_SECONDS)
        assert not self.user or wire.call("AUTH", self.user, self.password) == "OK"
        assert not self.database or wire.call("SELECT", self.database) == "OK"
        return wire


class InitFolder:
    """The files that `apus init` writes."""

    def __init__(self, parent: Path, seed_ports: Sequence[int]) -> None:
        self.path = Path(tempfile.mkdtemp(dir=parent))
        self.configuration = self.path / "apus.conf"
        options = ["--maxmemory", "4gb", "--archive-url", f"file://{self.path}/archive"]
        seeds = [f"127.0.0.1:{port}" for port in seed_ports]
        subprocess.run([APUS[0], "init", self.path, *options, "--seeds", *seeds], check=True, stdout=subprocess.DEVNULL)

    def login(self, port: int, user: str) -> Login:
        return Login(port, user, (self.path / f"{user}-password").read_text().strip())

    def write_redis_configuration(self, has_open_user: bool = False) -> Path:
        lines = self.configuration.read_text().splitlines(keepends=True)
        lines = [line for line in lines if not line.startswith("user metrics ")]  # Redis lacks its command.
        if has_open_user:
            lines = [line for line in lines if not line.startswith("user default ")]
        path = self.path / "redis.conf"
        path.write_text("".join(line for line in lines if line.partition(" ")[0] in SHARED_DIRECTIVES))
        return path


class Member:
    """A server that has only the settings of a file and `options`. It keeps one connection of the user admin."""

    def __init__(self, kind: str, files: InitFolder, configuration: Path, port: int, *options: object) -> None:
        self.port, self._admin = port, files.login(port, "admin")
        folder = tempfile.mkdtemp(dir=files.path)
        self._node = Node(kind, folder, port=port)
        self._node.options = [str(word) for word in (configuration, "--port", port, "--dir", folder, *options)]

    def __repr__(self) -> str:
        return repr(self._node)

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as ending:
            ending.callback(self._node.kill)
            self._node.start()
            self._wire = ending.enter_context(self._admin.connect())
            self._ending = ending.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._ending.close()

    def cpu_seconds(self) -> float:
        return float(self._node.cpu_seconds())

    def signal(self, number: int) -> None:
        assert self._node.process
        self._node.process.send_signal(number)

    def call(self, *arguments: object) -> Any:
        return self._wire.call(*arguments)

    def section(self, name: str) -> dict[str, str]:
        return fields(self.call("INFO", name))

    def online_replica_count(self) -> int:
        return sum("state=online" in value for value in self.section("replication").values())


@dataclass(frozen=True)
class Deployment:
    """Running servers, and the port at which programs enter."""

    app: Login
    admin: Login
    #: The servers of each shard. The primary comes first.
    shards: Sequence[Sequence[Member]]
    relays: Relays
    has_archive: bool
    #: The ports of all nodes that take clients.
    entries: Sequence[Login] = ()
    #: Whether the clients take turns among `entries`, instead of entering at `app`.
    spreads_clients: bool = False
    proxy_process: int | None = None

    def in_database(self, database: int) -> Self:
        return replace(self, app=replace(self.app, database=database))

    def entry_of(self, client: int) -> Login:
        return self.entries[client % len(self.entries)] if self.spreads_clients else self.app

    def cpu_seconds(self) -> float:
        proxy = time.clock_gettime(~self.proxy_process << 3 | 2) if self.proxy_process else 0
        return proxy + sum(member.cpu_seconds() for shard in self.shards for member in shard)

    def flush(self) -> None:
        with self.admin.connect() as wire:
            assert wire.call("FLUSHALL", "SYNC") == "OK"

    def settle(self) -> None:
        """Waits for the work that follows the replies: all replicas and the archive then have each write."""
        end = time.monotonic()
        for primary, *replicas in self.shards:
            assert primary.online_replica_count() == len(replicas), f"{primary} has lost its role or a replica"
            offset = int(primary.section("replication")["master_repl_offset"])
            for replica in replicas:
                wait_for_offset(replica, offset)
        if self.has_archive:
            upload_archive([primary for primary, *_ in self.shards], until=end)


def wait_for_offset(replica: Member, offset: int) -> None:
    def has_offset() -> bool:
        return int(replica.section("replication")["slave_repl_offset"]) >= offset

    wait_for(has_offset, TIMEOUT_SECONDS, what=f"{replica} has all writes")


def upload_archive(primaries: Sequence[Member], until: float) -> None:
    """Brings the next upload forward. Otherwise, a short round would pay for no upload, or for that of other rounds."""

    def is_uploaded(primary: Member) -> bool:
        return 0 <= int(primary.section("archive")["archive_age_ms"]) / 1000 < time.monotonic() - until

    _, usual = primaries[0].call("CONFIG", "GET", "archive-interval")
    for primary in primaries:
        assert primary.call("CONFIG", "SET", "archive-interval", "100ms") == "OK"
    wait_for(lambda: all(map(is_uploaded, primaries)), TIMEOUT_SECONDS, 0.05, "the archive has all writes")
    for primary in primaries:
        assert primary.call("CONFIG", "SET", "archive-interval", usual) == "OK"


def formed_shards(members: Sequence[Member]) -> list[list[Member]]:
    """Returns the shards in the order of their slots, or none while the cluster is still forming."""
    views = [member.call("CLUSTER", "SLOTS") for member in members]
    by_id = {member.call("CLUSTER", "MYID"): member for member in members}
    shards = [[by_id[node[2]] for node in nodes] for _, _, *nodes in sorted(views[0])]
    is_formed = (
        [len(shard) for shard in shards] == [len(members) // SHARD_COUNT] * SHARD_COUNT
        and all(primary.online_replica_count() == len(replicas) for primary, *replicas in shards)
        and all(fields(member.call("CLUSTER", "INFO"))["cluster_state"] == "ok" for member in members)
    )
    return shards if is_formed else []


@contextlib.contextmanager
def apus_cluster(
    folder: Path, is_relayed: bool = False, copy_count: int = COPY_COUNT, more_options: Sequence[object] = ()
) -> Iterator[Deployment]:
    """Programs enter at the gateway of a replica, as two thirds of them do if they choose any node."""
    ports = [free_port() for _ in range(SHARD_COUNT * copy_count)]
    announced = {port: free_port() if is_relayed else port for port in ports}
    gateways = {port: free_port() for port in ports}
    routes = {announced[port] + offset: port + offset for port in ports for offset in (0, BUS_PORT_OFFSET)}
    files = InitFolder(folder, [announced[port] for port in ports[:3]])

    def member(port: int) -> Member:
        options = ["--http-port", free_port(), "--gateway-port", gateways[port]]
        options += ["--single-shard-databases", "8-15", "--replica-write-quorum", min(1, copy_count - 1)]
        options += ["--cluster-autopilot-nodes", len(ports), "--cluster-autopilot-replicas", copy_count - 1]
        if is_relayed:
            options += ["--cluster-announce-port", announced[port]]
            options += ["--cluster-announce-bus-port", announced[port] + BUS_PORT_OFFSET]
        return Member("apus", files, files.configuration, port, *options, *more_options)

    with Relays(routes if is_relayed else {}) as relays, contextlib.ExitStack() as ending:
        members = [ending.enter_context(member(port)) for port in ports]
        shards = wait_for(lambda: formed_shards(members), TIMEOUT_SECONDS, 0.2, "the cluster has formed")
        for primary, *replicas in shards:
            followed = {int(replica.section("replication")["master_port"]) for replica in replicas}
            assert followed <= {announced[primary.port]}, "a replica does not use the announced port"
        entry = gateways[shards[0][-1].port]
        entries = [files.login(port, "app") for port in gateways.values()]
        yield Deployment(files.login(entry, "app"), files.login(entry, "admin"), shards, relays, True, entries)


@contextlib.contextmanager
def replicated_redis(
    folder: Path, is_relayed: bool = False, copy_count: int = COPY_COUNT, has_open_user: bool = False
) -> Iterator[Deployment]:
    """Programs enter at the primary."""
    port = free_port()
    announced = free_port() if is_relayed else port
    files = InitFolder(folder, [port])
    configuration = files.write_redis_configuration(has_open_user)

    with Relays({announced: port} if is_relayed else {}) as relays, contextlib.ExitStack() as ending:
        # By default, the first synchronization would begin after five seconds.
        primary = ending.enter_context(Member("redis8", files, configuration, port, "--repl-diskless-sync-delay", 0))
        following = ("--replicaof", "127.0.0.1", announced)
        replicas = [
            ending.enter_context(Member("redis8", files, configuration, free_port(), *following))
            for _ in range(copy_count - 1)
        ]
        wait_for(lambda: primary.online_replica_count() == len(replicas), TIMEOUT_SECONDS, what="the replicas follow")
        shards = [[primary, *replicas]]
        yield Deployment(files.login(port, "app"), files.login(port, "admin"), shards, relays, has_archive=False)
