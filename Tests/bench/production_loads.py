"""The loads of `./bench production`. Each prepares its work, runs it inside a meter, and checks the results."""

import contextlib
import os
import subprocess
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from time import perf_counter
from typing import Protocol

import production_requests
from deployments import TIMEOUT_SECONDS, Deployment
from exchanges import WAIT, Conversation, Exchange, converse, pipeline
from job_queues import Library
from production_requests import Requests
from waiting_clients import waiting_for_replica
from wire import command

MOST_CLIENTS = 50


@dataclass
class Cost:
    """The cost of one round."""

    operation_count: int
    #: The time that the clients saw.
    seconds: float = 0
    #: The CPU time of all servers.
    cpu_seconds: float = 0


@dataclass(frozen=True)
class Target:
    """A deployment as its clients use it."""

    deployment: Deployment
    #: Whether clients send WAIT after each request that writes.
    waits: bool = False
    #: Targets on the same deployment share this list, because it knows the stored values.
    clients: Sequence[Requests] = field(default_factory=lambda: [Requests(each) for each in range(MOST_CLIENTS)])

    def send(self, exchanges: Sequence[Exchange]) -> None:
        """Runs requests outside of a measurement."""
        with self.deployment.app.connect() as wire:
            converse([Conversation(wire.socket, exchanges)])

    @contextlib.contextmanager
    def meter(self, operation_count: int) -> Iterator[Cost]:
        """Measures the CPU time, including the work that follows the replies. The caller fills in `seconds`."""
        cost, before = Cost(operation_count), self.deployment.cpu_seconds()
        yield cost
        self.deployment.settle()
        cost.cpu_seconds = self.deployment.cpu_seconds() - before


class Load(Protocol):
    @property
    def can_wait(self) -> bool:
        """Whether the load has a variant with WAIT."""

    def run(self, target: Target, scale: float = 1) -> Cost:
        """Runs one round, with `scale` times the usual number of operations."""


@dataclass(frozen=True)
class Commands:
    """Clients that send requests one after another. A request is a pipeline of `length` operations."""

    operation: Callable[[Requests], Exchange]
    length: int = 1
    client_count: int = 1
    #: The requests of each client in a round.
    request_count: int = 1
    can_wait: bool = True

    def run(self, target: Target, scale: float = 1) -> Cost:
        count = max(1, round(scale * self.request_count))
        with contextlib.ExitStack() as ending:
            conversations = [
                Conversation(
                    ending.enter_context(target.deployment.entry_of(number).connect()).socket,
                    [self._request(client, target.waits) for _ in range(count)],
                )
                for number, client in enumerate(target.clients[: self.client_count])
            ]
            with target.meter(self.client_count * count * self.length) as cost:
                cost.seconds = converse(conversations)
        return cost

    def time_one_request(self, target: Target) -> float:
        """Returns the seconds of one request. It has the same keys in each call, and so visits the same shards."""
        client = target.clients[0]
        client.rewind()
        with target.deployment.app.connect() as wire:
            return converse([Conversation(wire.socket, [self._request(client, target.waits)])])

    def _request(self, client: Requests, waits: bool) -> Exchange:
        exchange = pipeline([self.operation(client) for _ in range(self.length)])
        return exchange.with_wait() if waits else exchange


@dataclass(frozen=True)
class BulkLoad:
    """`redis-cli --pipe` sets keys to a value that no earlier round has used. Then all keys are read back."""

    key_count: int
    can_wait = True

    def run(self, target: Target, scale: float = 1) -> Cost:
        value = uuid.uuid4().hex[:8].encode()
        pairs = [(b"bulk:%011d" % number, value) for number in range(round(scale * self.key_count))]
        commands = [command("SET", *pair) for pair in pairs] + [WAIT] * target.waits
        login, stream = target.deployment.app, b"".join(commands)
        tool = ["redis-cli", "-p", str(login.port), "--user", login.user, "--pipe", "--pipe-timeout", "0"]
        environment = os.environ | {"REDISCLI_AUTH": login.password}

        with target.meter(len(pairs)) as cost:
            start = perf_counter()
            done = subprocess.run(tool, input=stream, env=environment, capture_output=True, timeout=5 * TIMEOUT_SECONDS)
            cost.seconds = perf_counter() - start

        if not done.stdout.endswith(b"errors: 0, replies: %d\n" % len(commands)):
            raise RuntimeError(f"redis-cli --pipe has failed: {done.stdout[-200:]!r} {done.stderr[:200]!r}")
        target.send([production_requests.mget(pairs[first : first + 1000]) for first in range(0, len(pairs), 1000)])
        return cost


@dataclass(frozen=True)
class Jobs:
    """A library adds jobs, and then runs them. A round begins with FLUSHALL, so other loads must come first."""

    library: Library
    job_count: int
    #: No library sends WAIT.
    can_wait = False

    def run(self, target: Target, scale: float = 1) -> Cost:
        target.deployment.flush()
        target.deployment.settle()
        with target.meter(round(scale * self.job_count)) as cost:
            cost.seconds = sum(self.library(target.deployment.app.url, "", cost.operation_count))
        return cost

    def rate(self, target: Target, scale: float = 1) -> float:
        """Returns the jobs that the workers run per second."""
        target.deployment.flush()
        count = round(scale * self.job_count)
        with waiting_for_replica() if target.waits else contextlib.nullcontext():
            return count / self.library(target.deployment.app.url, "", count)[1]
