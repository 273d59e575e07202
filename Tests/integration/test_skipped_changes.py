"""A replica that cannot apply a change says so, confirms nothing, is not elected, and copies all data again."""

import re

import pytest

from replicas import connected_nodes, info, wait_for_replica
from shards import fill, form, is_primary
from test_roles import is_rewriting
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
DEBUG = ("--enable-debug-command", "yes")


def failures(node):
    return node.client().info("stats")["unexpected_error_replies"]


def send_unknown_change(primary, replica):
    count = failures(replica)
    assert primary.call("DEBUG", "REPLICATE", "UNKNOWN-WRITE", "key") == "OK"
    wait_for_value(count + 1, lambda: failures(replica))


def test_the_replica_is_not_counted_until_it_has_copied_all_data(start, workers):
    primary, replica = connected_nodes(start, workers, "--replica-read-only", "no")
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 2)
    replica.call("SET", "key", "string")

    with primary.wire() as wire:
        assert wire.pipeline([("LPUSH", "key", "element"), ("WAIT", 1, 500)]) == [1, 0]
        state = info(replica)
        assert (failures(replica), state["replica_diverged"], state["slave_priority"]) == (1, "1", "0")

        assert wire.call("WAIT", 1, 20_000) == 1
    assert replica.call("LRANGE", "key", 0, -1) == [b"element"]
    assert (info(replica)["replica_diverged"], info(replica)["slave_priority"]) == ("0", "100")


def test_the_write_quorum_does_not_count_it(start, workers):
    options = ("--replica-write-quorum", 1, "--replica-write-quorum-timeout", 300)
    primary, replica = connected_nodes(start, workers, *DEBUG, *options)

    send_unknown_change(primary, replica)

    assert primary.call("SET", "key", "value").startswith(("NOQUORUM", "NOREPLICAS"))


def test_the_delay_grows(start):
    primary, replica = connected_nodes(start, 1, *DEBUG)

    for _ in range(2):
        send_unknown_change(primary, replica)
        wait_for(lambda: info(replica)["replica_diverged"] == "0")
        wait_for_replica(replica, primary)

    assert re.findall(r"copies all data again in (\d+) s", replica.log()) == ["1", "2"]
    assert primary.client().info("stats")["sync_full"] == 3


def test_it_is_not_elected(start, workers):
    *primaries, replica = [start("apus", *DEBUG, cluster=True, workers=workers) for _ in range(4)]
    form(primaries, [replica])
    fill(primaries[0], "b", 1)
    primaries[0].call("CONFIG", "SET", "repl-diskless-sync-delay", 60)

    send_unknown_change(primaries[0], replica)
    primaries[0].kill()

    replica.wait_for_log("no complete copy")
    assert not is_primary(replica)

    replica.call("SAVE")
    count = replica.log().count("no complete copy")
    replica.restart()

    wait_for(lambda: replica.log().count("no complete copy") > count, 20)
    assert not is_primary(replica)


def test_a_stand_alone_replica_ignores_the_open_slots_of_its_primary(start, workers):
    primaries = [start("apus", cluster=True, workers=workers) for _ in range(2)]
    form(primaries)
    replica = start("apus", "--replicaof", primaries[0].host, primaries[0].port)
    replica.wait_for_link()

    assert primaries[0].call("CLUSTER", "SETSLOT", 5, "MIGRATING", primaries[1].id) == "OK"
    fill(primaries[0], "b", 1)

    assert (failures(replica), info(replica)["replica_diverged"]) == (0, "0")


def test_a_file_with_a_failed_change_does_not_continue_its_history(start):
    primary, replica = connected_nodes(start, 1, "--appendonly", "yes")
    primary.call("SET", "key", "value")
    wait_for_replica(replica, primary)
    wait_for(lambda: not is_rewriting(replica))
    replica.stop()
    folder = replica.folder / "appendonlydir"
    (base,) = folder.glob("*.base.*")
    base.write_bytes(command("SET", "text", "a") + command("LPUSH", "text", "b"))
    replica.options += ["--replicaof", "127.0.0.1", str(primary.port)]

    wait_for_replica(replica.start(), primary)

    assert (failures(replica), replica.call("KEYS", "*")) == (1, [b"key"])
