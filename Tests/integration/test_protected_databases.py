"""The keys of `noeviction-databases` stay under any policy."""

import pytest

from gateways import is_error

pytestmark = pytest.mark.apus_only


def write(wire, database, count):
    """Returns the number of refused writes of 10 KB."""
    commands = [("SET", number, "x" * 10_000, "EX", 1000) for number in range(count)]
    return sum(is_error(reply, "OOM") for reply in wire.pipeline([("SELECT", database), *commands]))


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-random", "volatile-ttl"])
def test_a_cache_gives_way_and_then_writes_are_refused(start, workers, policy):
    node = start("apus", "--noeviction-databases", "8-15", "--maxmemory-policy", policy, workers=workers)
    client = node.client()
    client.config_set("maxmemory", client.info("memory")["used_memory"] + 6_000_000)

    def sizes():
        return {name: each["keys"] for name, each in client.info("keyspace").items()}

    with node.wire() as wire:
        assert write(wire, 8, 100) == write(wire, 0, 1000) == write(wire, 9, 100) == 0
        refused_count = write(wire, 15, 1000)

        assert refused_count > 0 and sizes() == {"db8": 100, "db9": 100, "db15": 1000 - refused_count}

        client.config_set("noeviction-databases", "8,9")
        assert write(wire, 15, 1000) == 0 and (sizes()["db8"], sizes()["db9"]) == (100, 100)
