"""Directives that control the work between commands, as redis.conf describes them."""

import pytest

from wire import wait_for

pytestmark = pytest.mark.apus_only


def expired_count(node):
    return node.client().info("stats")["expired_keys"]


def wait_for_ticks(node, count):
    """Waits for rounds of maintenance. Each removes an expired key from a database that the tests do not use."""
    with node.wire() as wire:
        wire.call("SELECT", 1)
        for _ in range(count):
            wire.call("SET", "tick", 1, "PX", 1)
            wait_for(lambda: wire.call("DBSIZE") == 0)


def test_a_table_ends_its_growth_without_commands_only_with_active_rehashing(start):
    def memory():
        return node.client().info("memory")["used_memory_dataset"]

    node = start("apus", "--activerehashing", "no", "--hz", 100)
    # A table for 40,960 keys has just begun to grow. Its chained buckets, about 140 KB, are freed when their keys move.
    node.call("EVAL", "for i = 1, 40988 do redis.call('set', i, 1) end", 0)
    before = memory()

    wait_for_ticks(node, 5)
    assert memory() > before - 40_000

    node.call("CONFIG", "SET", "activerehashing", "yes")
    wait_for(lambda: memory() < before - 40_000)


@pytest.mark.not_in_sample
def test_a_higher_effort_tolerates_fewer_expired_keys(start):
    """5 % of the keys have expired. Effort 1 tolerates 10 %, so its small steps need minutes. Effort 10 tolerates 1 %."""
    node = start("apus", "--hz", 1, "--active-expire-effort", 1)
    node.call("EVAL", "for i = 1, 200000 do redis.call('set', i, 1, 'px', i % 20 == 0 and 1 or 10000000) end", 0)

    # The first count may come from the middle of a round. The second one proves that the server has gone on.
    first = wait_for(lambda: expired_count(node))
    assert wait_for(lambda: (count := expired_count(node)) > first and count) < 5000

    node.call("CONFIG", "SET", "active-expire-effort", 10)
    wait_for(lambda: expired_count(node) > 5000, seconds=20)
