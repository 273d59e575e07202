"""The server runs with the lowest and the highest value of each numeric directive, or refuses it with a reason."""

import re
import time

import pytest

from wire import Closed, wait_for

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

LOWEST, HIGHEST = -(2**63), 2**63 - 1
#: The test needs these to reach the server.
PORTS = {"port", "tls-port", "cluster-port"}
WORK = (
    "SET key 1 EX 100",
    "HSET hash a 1",
    "SADD set 1",
    "ZADD zset 1 a",
    "RPUSH list a",
    "XADD stream * a 1",
    "INFO all",
)


def range_of(start, probe, name):
    """Returns the limits that the server names when it refuses a number."""
    for value in LOWEST, HIGHEST:
        reply = probe.call("CONFIG", "SET", name, value)
        if "immutable" in reply or "protected" in reply:
            refusing = start("apus", f"--{name}", value, start=False).launch()
            wait_for(lambda node=refusing: node.process.poll() is not None or "Ready to accept" in node.log())
            reply = refusing.log()
            refusing.kill()
        if limits := re.search(r"between (-?\d+) and (\d+)", reply):
            return int(limits[1]), int(limits[2])
    return 0, HIGHEST


def exercise(node):
    """Launches a server, and sends it some commands if it starts."""
    node.launch()
    wait_for(lambda: node.process.poll() is not None or "Ready to accept" in node.log(), 20)
    for line in (*WORK, "BGSAVE", "CLUSTER ADDSLOTSRANGE 0 16383") if node.process.poll() is None else ():
        try:
            node.call(*line.split())
        except (Closed, ConnectionError):
            break
    return node


@pytest.mark.parametrize("cluster", [False, True])
@pytest.mark.parametrize("side", [0, 1], ids=["lowest", "highest"])
def test_each_numeric_directive_may_have_its_extreme_value(start, side, cluster):
    probe = start("apus")
    settings = iter(probe.call("CONFIG", "GET", "*"))
    names = [name.decode() for name, value in zip(settings, settings, strict=True) if re.fullmatch(rb"-?\d+", value)]
    values = [(name, range_of(start, probe, name)[side]) for name in sorted(set(names) - PORTS)]
    assert len(values) > 100

    for first in range(0, len(values), 16):
        group = values[first : first + 16]
        nodes = [exercise(start("apus", f"--{name}", value, cluster=cluster, start=False)) for name, value in group]
        time.sleep(1.1 if cluster else 0.2)  # Some work is done once per second.
        for node, (name, value) in zip(nodes, group, strict=True):
            status = node.process.poll()
            assert status is None or status == 1 and name in node.log(), f"{name} {value}: {node.log()}"
            node.kill()
