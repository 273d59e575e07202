"""The peers of `./bench production` that have nine servers, as Apus has: Redis Cluster, and twemproxy before Redis.

They show what the number of nodes and the hop through a proxy cost. Neither of them waits for a replica.
"""

import contextlib
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from deployments import (
    COPY_COUNT,
    SHARD_COUNT,
    TIMEOUT_SECONDS,
    Deployment,
    InitFolder,
    Login,
    Member,
    formed_shards,
    replicated_redis,
)
from gateway import Proxy
from nodes import free_port
from relays import Relays
from wire import wait_for


@contextlib.contextmanager
def redis_cluster(folder: Path) -> Iterator[Deployment]:
    """Each client stays with one primary, and uses only its keys. That is the cheapest way for a cluster client."""
    ports = [free_port() for _ in range(SHARD_COUNT * COPY_COUNT)]
    files = InitFolder(folder, ports[:3])
    configuration = files.write_redis_configuration()
    # CLUSTER SLOTS lists a replica only after it has got a PING of its primary.
    options = ("--cluster-enabled", "yes", "--repl-diskless-sync-delay", 0, "--repl-ping-replica-period", 1)
    admin = files.login(ports[0], "admin")
    tool = ["redis-cli", "--user", admin.user, "--pass", admin.password, "--no-auth-warning", "--cluster", "create"]
    tool += [*(f"127.0.0.1:{port}" for port in ports), "--cluster-replicas", str(COPY_COUNT - 1), "--cluster-yes"]

    with contextlib.ExitStack() as ending:
        members = [ending.enter_context(Member("redis8", files, configuration, port, *options)) for port in ports]
        subprocess.run(tool, check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT_SECONDS)
        shards = wait_for(lambda: formed_shards(members), TIMEOUT_SECONDS, 0.2, "Redis Cluster has formed")
        for member in members:
            assert member.call("CONFIG", "SET", "repl-ping-replica-period", 10) == "OK"
        entries = [
            replace(files.login(primary[1], "app"), slots=range(first, last + 1))
            for first, last, primary, *_ in sorted(members[0].call("CLUSTER", "SLOTS"))
        ]
        yield Deployment(entries[0], admin, shards, Relays({}), False, entries, spreads_clients=True)


@contextlib.contextmanager
def proxied_redis(folder: Path) -> Iterator[Deployment]:
    """twemproxy cannot speak to Redis Cluster, and knows no users. So its three shards are open, plain servers."""
    with contextlib.ExitStack() as ending:
        parts = [ending.enter_context(replicated_redis(folder, has_open_user=True)) for _ in range(SHARD_COUNT)]
        shards = [part.shards[0] for part in parts]
        primaries: list[Any] = [shard[0] for shard in shards]
        proxy = Proxy(folder, primaries)
        ending.callback(proxy.kill)
        wait_for(proxy.answers, TIMEOUT_SECONDS, what="twemproxy answers")
        app = Login(proxy.port, "", "")
        yield Deployment(app, parts[0].admin, shards, Relays({}), False, proxy_process=proxy.process.pid)
