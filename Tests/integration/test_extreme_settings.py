"""CONFIG SET with extreme numbers: the server refuses them or continues to work."""

import time

import pytest

from nodes import IS_APUS
from wire import Closed, Error, command, wait_for

LARGEST = {"2^63-1": 2**63 - 1, "2^31-1": 2**31 - 1}

#: Directives that are not tested, because a high value makes the server refuse all writes.
LEFT_OUT = {"min-replicas-to-write", "min-slaves-to-write", "replica-write-quorum"}
if not IS_APUS:
    LEFT_OUT.add("maxclients")  # Redis 7.0 needs minutes to refuse 2^31-1 clients.

TRAFFIC = [
    "SET {k}s value EX 100", "APPEND {k}s more", "GET {k}s", "INCR {k}n", "RPUSH {k}l a b", "LRANGE {k}l 0 -1", "SADD {k}m 1 2", "SADD {k}m text",
    "HSET {k}h field value", "ZADD {k}z 1 a 2 b", "XADD {k}x * f v", "XTRIM {k}x MAXLEN ~ 0", "PFADD {k}p a b", "OBJECT FREQ {k}s", "SETRANGE {k}r 100000 x",
    "GET {k}r", "BLPOP {k}none 0.001", "MULTI", "INCR {k}n", "EXEC", "DEL {k}s {k}l {k}m {k}h {k}z {k}x {k}p {k}r", "CLIENT LIST", "SLOWLOG GET -1",
    "LATENCY LATEST", "MEMORY DOCTOR", "INFO everything", "CONFIG GET *",
]
CLUSTER_TRAFFIC = ["CLUSTER MEET 127.0.0.1 1 2", "CLUSTER FORGET " + "a" * 40, "CLUSTER INFO", "CLUSTER NODES"]


def numeric_directives(node):
    settings = node.client().config_get("*")
    return [name for name, value in settings.items() if value.lstrip("-").isdigit() and name not in LEFT_OUT]


def serves(node, *first):
    """Sends `first` and a mix of commands. Returns None if the server still answers, or else the problem."""
    lines = TRAFFIC + (CLUSTER_TRAFFIC if node.is_cluster else [])
    try:
        with node.wire(timeout=5) as wire:
            wire.pipeline([*first, *(line.split() for line in lines)])
        with node.wire(timeout=5) as wire:
            return None if wire.call("PING") == "PONG" else "PING was not answered"
    except (OSError, Closed) as error:
        return repr(error)[:200]


@pytest.mark.parametrize("number", LARGEST.values(), ids=LARGEST.keys())
@pytest.mark.parametrize("cluster", [False, True], ids=["alone", "cluster"])
def test_the_server_works_with_the_greatest_number_for_every_setting(start, workers, cluster, number):
    """Each setting keeps its extreme value for the rest of the test, because some take effect only later."""
    node = start("apus", workers=workers, cluster=cluster)
    if cluster:
        node.add_slots(0, 16383)
        wait_for(lambda: node.info()["cluster_state"] == "ok", what="the cluster is up")
    failures = {}

    def note(name, failure):
        if failure:
            wait_for(lambda: node.crash() or node.process.poll() is not None, what="the log says why")
            failures[name] = node.crash() or failure
            node.kill()
            node.output.unlink()
            node.start()

    for name in numeric_directives(node):
        note(name, serves(node, ("CONFIG", "SET", name, number)))
    time.sleep(1.2)  # The server does some of its work once a second.
    note("all of them, after a second", serves(node))

    assert not failures, "\n".join(f"{name}: {failure}" for name, failure in failures.items())


@pytest.mark.parametrize("seconds", LARGEST.values(), ids=LARGEST.keys())
def test_a_client_may_exceed_the_soft_output_limit_for_a_very_long_time(start, workers, seconds):
    node = start("apus", workers=workers)
    node.call("SET", "k", "x" * (8 << 20))
    reply = node.call("CONFIG", "SET", "client-output-buffer-limit", f"normal 0 1 {seconds}")
    assert reply == "OK" or isinstance(reply, Error)  # If the setting is refused, no limit applies.
    with node.wire(timeout=30) as slow:
        slow.send(command("GET", "k") * 4)
        time.sleep(1.2)  # The server checks its clients once a second.

        assert node.call("PING") == "PONG"
        assert [len(slow.read()) for _ in range(4)] == [8 << 20] * 4


@pytest.mark.apus_only
def test_a_huge_bulk_length_allocates_no_memory_in_advance(start, workers):
    """Redis 7.0 crashes here, because it allocates the memory at once."""
    node = start("apus", workers=workers)
    reply = node.call("CONFIG", "SET", "proto-max-bulk-len", 2**63 - 1)
    assert reply == "OK" or isinstance(reply, Error)
    with node.wire() as wire:
        wire.send(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\nxx" % (2**63 - 1))
        wire.is_quiet(0.1)

        assert node.call("PING") == "PONG"
        assert node.peak_megabytes() < 200
