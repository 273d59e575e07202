"""A cluster node that has lost a part of its files does no harm, and keeps the rest (docs/persistence.md)."""

import re
import shutil
import time

import pytest

import replicas
import tool
from fleets import SECRET, Fleet, plan
from nodes import free_port
from recommended import Recommended
from wire import Error, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
DURABLE = ("--appendonly", "yes", "--appendfsync", "always")
# With this setting, a node that has only some slots accepts writes.
PARTIAL = ("--cluster-require-full-coverage", "no")


def data_files(folder):
    paths = [*folder.glob("dump.rdb"), *folder.glob("appendonlydir/*")]
    return {path.relative_to(folder): path.read_bytes() for path in paths}


def aside(node):
    (folder,) = node.folder.glob("set-aside-*")
    return folder


def lose_identity(node, way="missing"):
    """Kills a node, takes its nodes.conf, and returns its data files."""
    node.kill()
    file = node.folder / "nodes.conf"
    file.write_text("") if way == "empty" else file.unlink()
    files = data_files(node.folder)
    assert files
    return files


def without_replicas(start, *options):
    fleet = Fleet(start, 3, "--cluster-autopilot-replicas", 0, *PARTIAL, *options)
    fleet.add(3)
    fleet.wait_for_shape(1, 1, 1)
    return fleet, tool.fill(fleet.nodes[0], 60)


def claims_nothing(node, keys):
    return node.nodes()[node.id][8:] == [] and all(isinstance(node.call("SET", key, "own"), Error) for key in keys)


def import_as_advised(start, log, folder, target):
    """Follows the advice in a log. `folder` is where the files are now."""
    options = re.findall(r"`apus server --dir \S+ --port PORT(.*?)`", log)[-1].split()
    source = start("apus", "--dir", folder, "--repl-diskless-sync-delay", 0, *options)
    tool.run("import", source, "--node", target, "--until-idle", "--yes")


def test_a_primary_without_its_identity_becomes_a_replica_and_keeps_its_files(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1)
    assert cluster.gateway("SET", "k", "old") == "OK"
    primary, replica = cluster.shard("k")
    wait_for_value(1, lambda: cluster.call(replica, "DBSIZE"))
    primary.stop()
    files = lose_identity(primary, "empty")

    primary.start()

    assert isinstance(cluster.call(primary, "SET", "k", "own"), Error)
    wait_for(lambda: cluster.call(primary, "ROLE")[2:4] == [replica.port, b"connected"], 60)
    wait_for_value("OK", lambda: cluster.call(primary, "SET", "k", "new", port=primary.gateway_port), 30)
    assert cluster.call(replica, "GET", "k") == b"new"
    assert data_files(aside(primary)) == files
    assert f"moved the files to {aside(primary)}" in primary.log()


def test_the_archive_restores_the_shard_of_a_node_without_its_identity_and_goes_on(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    assert cluster.gateway("SET", "k", "old") == "OK"
    cluster.archive.catch_up()
    (node,) = cluster.shard("k")
    cluster.nodes.sort(key=lambda other: other is node)
    files = lose_identity(node)

    node.start()
    assert isinstance(cluster.call(node, "SET", "k", "own"), Error)
    wait_for(lambda: cluster.info(cluster.nodes[0])["cluster_slots_fail"] != "0", 30)
    # The recovery gives the slots to the new node only if that has joined by then.
    name = cluster.call(node, "CLUSTER", "MYID")
    wait_for(lambda: all(name in cluster.call(other, "CLUSTER", "NODES") for other in cluster.nodes), 30)
    wait_for(lambda: cluster.info(node)["cluster_slots_assigned"] != "0", 30)
    cluster.run("recover", "--yes")

    assert cluster.shard("k") == [node] and cluster.gateway("APPEND", "k", "er") == 5
    cluster.archive.catch_up()
    assert cluster.archive.restore(start("apus")).call("GET", "k") == b"older"
    assert data_files(aside(node)) == files


@pytest.mark.parametrize("options", [DURABLE, ()], ids=["append-only", "RDB"])
def test_the_only_copy_of_a_shard_comes_back_by_the_advice_in_the_log(start, options):
    fleet, values = without_replicas(start, *options)
    witness, _, node = fleet.nodes
    node.save()
    files = lose_identity(node)

    node.start()
    wait_for(lambda: witness.id in node.nodes() and node.id in witness.nodes(), 30)
    node.save()
    node.restart()

    assert not any(tool.strings([node])) and node.nodes()[node.id][8:] == []
    assert data_files(aside(node)) == files
    wait_for(lambda: witness.info()["cluster_slots_fail"] != "0", 30)
    tool.run("recover", "--node", witness, "--without-data", "--yes")
    fleet.wait_for_shape(1, 1, 1)
    import_as_advised(start, node.log(), aside(node), witness)
    assert tool.strings(fleet.nodes) == values


def test_nodes_that_have_all_lost_their_identity_form_no_empty_cluster(start, tmp_path):
    fleet, values = without_replicas(start, *DURABLE)
    files = [lose_identity(node) for node in fleet.nodes]

    # The seeds of the first node are down.
    first = fleet.nodes[0].start()
    assert claims_nothing(first, values)
    for node in fleet.nodes[1:]:
        node.start()
    first.restart()

    wait_for(lambda: all(len(node.nodes()) == 3 for node in fleet.nodes), 30)
    wait_for(lambda: "has set data files aside" in plan(first)["reason"], 30)
    time.sleep(1)
    assert all(claims_nothing(node, values) for node in fleet.nodes)
    assert [data_files(aside(node)) for node in fleet.nodes] == files

    for node in fleet.nodes:
        shutil.move(aside(node), tmp_path / f"kept-{node.port}")
        node.restart()
    fleet.wait_for_shape(1, 1, 1)
    for node in fleet.nodes:
        import_as_advised(start, node.log(), tmp_path / f"kept-{node.port}", first)
    assert tool.strings(fleet.nodes) == values


def test_a_truncated_nodes_conf_is_refused_and_a_copy_mends_it(start):
    fleet, values = without_replicas(start, *DURABLE)
    node = fleet.nodes[2]
    node.stop()
    file, files = node.folder / "nodes.conf", data_files(node.folder)
    text = file.read_text()
    own_line = text.index("\n", text.index("myself"))

    for count, end in enumerate([20, own_line - 1, own_line + 1, text.rindex("vars")], 1):
        file.write_text(text[:end])
        assert node.launch().wait() == 1 and node.log().count("Put a copy of this node's file in its place") == count
        assert (file.read_text(), data_files(node.folder)) == (text[:end], files)

    file.write_text(text)
    node.start()
    fleet.wait_for_shape(1, 1, 1)
    assert tool.strings(fleet.nodes) == values


def test_an_append_only_file_outlasts_the_loss_of_its_shared_setting(start):
    fleet = Fleet(start, 2, seed_count=1)
    fleet.add(2)
    fleet.wait_for_shape(2)
    node, primary = sorted(fleet.nodes, key=tool.is_primary)
    assert not isinstance(primary.call("CLUSTER", "EVERYWHERE", "CONFIG", "SET", "appendonly", "yes"), Error)
    tool.fill(primary, 20)
    replicas.wait_for_replica(node, primary)
    node.wait_for_rewrite()
    node.stop()
    files = data_files(node.folder)
    (node.folder / "nodes.conf.shared").unlink()

    node.start()

    wait_for_value([b"appendonly", b"yes"], lambda: node.call("CONFIG", "GET", "appendonly"))
    wait_for_value(20, lambda: node.call("DBSIZE"))
    assert data_files(aside(node)) == files


def test_a_dump_begins_a_cluster_only_without_seeds(start):
    source = start("apus")
    assert source.call("SET", "k", "v") == "OK"
    source.save()
    seeds = ("--cluster-seeds", f"127.0.0.1:{free_port()}")
    alone, seeded = (start("apus", *PARTIAL, *more, cluster=True, start=False) for more in ((), seeds))
    for node in alone, seeded:
        node.folder.mkdir(parents=True, exist_ok=True)
        shutil.copy(source.folder / "dump.rdb", node.folder)
        node.start()

    wait_for_value(b"v", lambda: alone.call("GET", "k"))
    assert claims_nothing(seeded, ["k"]) and data_files(aside(seeded)) == data_files(source.folder)


def test_files_without_keys_do_not_stop_a_new_cluster(start):
    port = free_port()
    pilot = ("--cluster-autopilot", "yes", "--cluster-autopilot-nodes", 1, "--cluster-autopilot-replicas", 0)
    node = start("apus", *SECRET, *DURABLE, *pilot, "--cluster-seeds", f"127.0.0.1:{port}", cluster=True, port=port)
    wait_for_value("ok", lambda: node.info()["cluster_state"], 30)
    node.save()
    lose_identity(node)

    node.start()

    wait_for_value("OK", lambda: node.call("SET", "k", "v"), 30)
    assert not list(node.folder.glob("set-aside-*"))
