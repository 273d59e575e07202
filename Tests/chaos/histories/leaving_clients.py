"""Clients that time out while the owner of their queue takes no writes. They must leave no trace.

The owner must stay unavailable until no node lists these clients. So the checks do not depend on the machine's speed.
"""

import contextlib
import time
from collections.abc import Iterator, Sequence

from histories.history import Anomaly, Kind
from servers import Server, Unsettled
from wire import Closed, command

NAME = "leaving"
JOBS = [b"job-%d" % number for number in range(20)]
TIMEOUT_SECONDS = 0.3
#: A command may run for so long after its arrival, although its client has left.
GRACE_SECONDS = 1


def send_and_leave(nodes: Sequence[Server], queue: str, other_shard_key: str, patience: float) -> None:
    """Sends commands that would change the queue to the gateway of each node, each on a connection of its own."""
    requests = [
        command("BLPOP", queue, 0),
        command("BLPOP", other_shard_key, queue, 0),
        command("BLMOVE", queue, other_shard_key, "LEFT", "LEFT", 0),
        command("RPUSH", queue, "late"),
        command("EVAL", "return redis.call('LPOP', KEYS[2])", 2, other_shard_key, queue),
    ]
    with contextlib.ExitStack() as wires:
        for node in nodes:
            for request in requests:
                try:
                    wire = wires.enter_context(node.connect_to_gateway(patience))
                    wire.call("CLIENT", "SETNAME", NAME)
                    wire.send(request)
                except (OSError, Closed) as error:
                    raise Unsettled(f"the gateway of {node} does not answer: {error!r}") from error
        time.sleep(TIMEOUT_SECONDS)
    time.sleep(GRACE_SECONDS)


def require_free_places(nodes: Sequence[Server]) -> None:
    """Raises Unsettled while a node has a connection or a remote session of these clients."""
    # During the first pass, a request may reach a node that has been asked already.
    for node in [*nodes, *nodes]:
        if count := node.call("CLIENT", "LIST").count(f" name={NAME} ".encode()):
            raise Unsettled(f"{node} still lists {count} clients")


def check_queue(queue: str, values: Sequence[bytes]) -> Iterator[Anomaly]:
    if list(values) != JOBS:
        missing, added = sum(job not in values for job in JOBS), sum(value not in JOBS for value in values)
        yield Anomaly(Kind.ABANDONED, time.monotonic(), f"{queue} has lost {missing} jobs, and got {added} new ones")
