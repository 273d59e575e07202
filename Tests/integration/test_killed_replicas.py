"""A replica that was killed continues at the end of its append-only file, and applies each change exactly once."""

import pytest

from replicas import connected_nodes, contents, wait_for_replica
from wire import command, wait_for

pytestmark = pytest.mark.apus_only

#: Changes in two databases. The data show if one of them is lost or repeated.
CHANGES = [
    ("SELECT", 0), ("INCR", "a"), ("MULTI",), ("INCR", "b"), ("SELECT", 3), ("INCR", "c"), ("EXEC",), ("INCR", "d"),
]


@pytest.fixture
def pair(start, workers):
    primary, replica = connected_nodes(start, workers, "--appendonly", "yes", "--repl-ping-replica-period", 3600)
    replica.wait_for_log("Background AOF rewrite finished successfully")
    wait_for(lambda: b"#AT " in recorded(replica), what="the file has a position")
    return primary, replica


def last_part(node):
    return max(node.folder.glob("appendonlydir/*.incr.aof"))


def recorded(node):
    return last_part(node).read_bytes()


def restart_and_compare(replica, primary):
    replica.start().call("REPLICAOF", "127.0.0.1", primary.port)
    wait_for_replica(replica, primary)
    assert contents(replica) == contents(primary)
    assert primary.client().info("stats")["sync_full"] == 1


def test_a_replica_continues_after_a_rewrite_in_the_selected_database(pair):
    primary, replica = pair
    with primary.wire() as wire:
        wire.pipeline(CHANGES)
        wait_for_replica(replica, primary)
        replica.call("BGREWRITEAOF")
        wait_for(lambda: replica.log().count("rewrite finished successfully") == 2, what="the rewrite ends")

        replica.kill()
        wire.call("INCR", "d")

    restart_and_compare(replica, primary)


def test_a_replica_continues_if_it_is_killed_under_load(pair):
    primary, replica = pair
    for _ in range(5):
        size = len(recorded(replica))
        replica.pause()
        with primary.wire() as wire:
            wire.pipeline(CHANGES * 2000)
        replica.resume()
        wait_for(lambda: b"INCR" in recorded(replica)[size:], every=0.001, what="the first changes are in the file")

        replica.kill()

        restart_and_compare(replica, primary)


def test_a_replica_continues_wherever_its_file_ends(pair):
    primary, replica = pair
    first = len(recorded(replica))
    with primary.wire() as wire:
        wire.pipeline(CHANGES * 2000 + [("INCR", "last")])
    wait_for(lambda: command("INCR", "last") in recorded(replica), what="all changes are in the file")
    complete = recorded(replica)
    assert all(b"#AT " in block for block in complete.split(b"#]")[:-1])

    for quarter in range(5):
        replica.kill()
        last_part(replica).write_bytes(complete[:first + (len(complete) - first) * quarter // 4])

        restart_and_compare(replica, primary)
