"""Without `cluster-databases`, the gateway has the 16 databases of one Redis, and the ordinary port has one."""

import subprocess

import pytest

from gateways import SECRET, Cluster, Entry, is_error, slot_of
from nodes import commands_of, free_port
from wire import wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


def start_node(start, workers, *options):
    port = free_port()
    node = start("apus", "--cluster-secret", SECRET, "--gateway-port", port, *options, cluster=True, workers=workers)
    node.gateway = Entry(port)
    return node


def call_in(database, node, *words):
    with node.gateway.wire() as wire:
        assert wire.call("SELECT", database) == "OK"
        return wire.call(*words)


def run_tool(*words):
    words = [commands_of("apus")[0], "cluster", *words]
    result = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode in (0, 3), result.stdout + result.stderr  # 3 stands for warnings of `check`.


def test_only_the_gateway_has_them_and_their_keys_survive_all_changes(start, workers, tmp_path):
    cluster = Cluster([start_node(start, workers) for _ in range(4)])
    _, source, entry = cluster.primaries
    assert call_in(15, entry, "MSET", "{b}", 1, "{c}", 2) == call_in(0, entry, "FLUSHDB") == "OK"

    assert entry.gateway.call("CONFIG", "GET", "databases") == [b"databases", b"16"]
    assert is_error(entry.gateway.call("SELECT", 16), "ERR DB index is out of range")
    assert is_error(entry.call("SELECT", 1), "ERR SELECT is not allowed in cluster mode")
    assert entry.call("CONFIG", "GET", "cluster-databases") == [b"cluster-databases", b"1"]

    cluster.fail_over(0)
    cluster.wait_for_rest()
    cluster.move_atomically("{b}", 2)
    # A tool that knows only database 0 gets this far, and `check --fix` then moves the keys one by one.
    assert entry.call("CLUSTER", "SETSLOT", slot_of("{c}"), "IMPORTING", source.id) == "OK"
    opening = ("CLUSTER", "SETSLOT", slot_of("{c}"), "MIGRATING", entry.id)
    assert is_error(source.call(*opening), "ERR The slot has keys in other databases")
    with source.wire() as wire:
        assert wire.pipeline([("CLIENT", "CAPA", "databases"), opening]) == ["OK", "OK"]
    run_tool("check", "--fix", "--yes", entry.port)
    cluster.wait_for_move("{c}", 2)
    run_tool("backup", tmp_path / "backup", "--node", entry.port)
    assert entry.gateway.call("FLUSHALL") == "OK"
    run_tool("restore", "--yes", tmp_path / "backup", "--node", entry.port)

    assert call_in(15, source, "MGET", "{b}", "{c}") == [b"1", b"2"]


def test_the_gateway_has_one_while_a_member_has_no_more(start, workers):
    nodes = [
        start_node(start, workers),
        start_node(start, workers),
        start_node(start, workers, "--cluster-databases", 1),
    ]
    Cluster(nodes)

    for node in nodes:
        wait_for_value(b"1", lambda node=node: node.gateway.call("CONFIG", "GET", "databases")[1])
        assert is_error(node.gateway.call("SELECT", 1), "ERR DB index is out of range")
