"""Restarts, failovers and settings leave each node in the right role, with the data of its shard."""

import os
import shutil
import subprocess
import time

import pytest

from nodes import free_port, sentinel_program, wait_for_cluster
from replicas import connected_nodes, info
from shards import KEY_COUNT, fill, form, is_primary, size, wait_for_promotion
from wire import Error, command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


def is_rewriting(node):
    state = node.client().info("persistence")
    return state["aof_rewrite_in_progress"] or state["aof_rewrite_scheduled"]


@pytest.fixture
def cluster(start, workers):
    def cluster(*options, kinds=("apus", "apus"), primary_count=3, others="apus"):
        """Returns the primaries, and the replica of the first one, which has keys."""
        kinds = [kinds[0], *[others] * (primary_count - 1), kinds[1]]
        *primaries, replica = [start(kind, *options, cluster=True, workers=workers) for kind in kinds]
        form(primaries, [replica])
        fill(primaries[0], "b", 1)
        # A replica refuses to shut down while it writes its first append-only file.
        wait_for(lambda: not is_rewriting(replica))
        return primaries, replica

    return cluster


class TestRestart:
    @pytest.mark.parametrize("kind, primary_count", [("apus", 3), ("apus", 1), ("redis", 3), ("valkey", 3)])
    def test_the_replica_replaces_a_primary_that_returns_empty(self, cluster, workers, kind, primary_count):
        (primary, *_), replica = cluster(kinds=("apus", kind), primary_count=primary_count)

        primary.kill()
        primary.start()

        wait_for_promotion(replica)
        wait_for_value(KEY_COUNT, lambda: size(primary), 30)
        assert size(replica) == KEY_COUNT

    def test_the_replica_replaces_a_primary_that_returns_with_an_old_file(self, cluster):
        (primary, *_), replica = cluster()
        assert primary.call("SAVE") == "OK"
        fill(primary, "f", 1)

        primary.kill()
        primary.start()

        wait_for_promotion(replica)
        assert size(replica) == 2 * KEY_COUNT

    def test_a_replica_that_has_missed_a_restart_does_not_replace_the_primary(self, cluster):
        (primary, *_), replica = cluster("--appendonly", "yes", "--cluster-node-timeout", 1000)
        replica.call("CONFIG", "SET", "masterauth", "wrong", "masteruser", "nobody")
        primary.restart()
        wait_for(lambda: primary.info()["cluster_state"] == "ok")
        fill(primary, "f")

        primary.restart()
        wait_for(lambda: primary.info()["cluster_state"] == "ok")
        replica.call("CONFIG", "SET", "masterauth", "", "masteruser", "")

        wait_for_value(2 * KEY_COUNT, lambda: size(replica), 20)
        assert (is_primary(primary), size(primary)) == (True, 2 * KEY_COUNT)

    @pytest.mark.slow
    def test_a_replica_that_was_too_stale_is_not_elected_after_a_restart(self, cluster):
        (primary, *_), replica = cluster("--cluster-node-timeout", 1000)
        stamp = replica.folder / "nodes.conf.contact"
        wait_for(stamp.exists)
        replica.call("SAVE")
        replica.kill()
        primary.kill()
        os.utime(stamp, (time.time() - 3600,) * 2)

        replica.start()

        replica.wait_for_log("too old")
        assert not is_primary(replica)

    @pytest.mark.slow
    @pytest.mark.parametrize("others", ["apus", "valkey"])
    def test_a_replica_that_returns_late_still_takes_over(self, cluster, others):
        (primary, *_), replica = cluster("--appendonly", "yes", "--cluster-node-timeout", 1000, others=others)
        replica.stop()
        primary.kill()
        shutil.rmtree(primary.folder / "appendonlydir")
        primary.start()
        wait_for(lambda: primary.info()["cluster_state"] == "ok", 30, what="the primary goes on without its replica")

        replica.start()

        wait_for_promotion(replica)
        assert size(replica) == KEY_COUNT

    @pytest.mark.slow
    def test_a_cluster_without_files_restarts_in_the_same_roles(self, cluster):
        primaries, replica = cluster()
        nodes = [*primaries, replica]

        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()

        wait_for_cluster(nodes)
        replica.wait_for_link()
        assert [is_primary(node) for node in nodes] == [True, True, True, False]

    @pytest.mark.parametrize("age, is_elected", [(0, True), (3600, False)])
    def test_a_restarted_replica_is_elected_unless_its_files_are_too_old(self, cluster, age, is_elected):
        (primary, *_), replica = cluster("--appendonly", "yes", "--cluster-node-timeout", 1000)
        replica.stop()
        primary.kill()
        for path in (replica.folder / "appendonlydir").iterdir():
            os.utime(path, (time.time() - age,) * 2)
        time.sleep(3)  # The replica misses the message that its primary has failed.

        replica.start()

        if is_elected:
            wait_for_promotion(replica)
        else:
            replica.wait_for_log("too old")
        assert (is_primary(replica), size(replica)) == (is_elected, KEY_COUNT)


def open_slots(node):
    return [word for word in node.nodes()[node.id][8:] if word.startswith("[")]


def fetch(nodes, key):
    """Reads a key as a cluster client does. Returns the last redirection if there are too many."""
    node, first = nodes[-1], []
    for _ in range(5):
        with node.wire() as wire:
            reply = wire.pipeline([*first, ("GET", key)])[-1]
        if not isinstance(reply, Error) or not reply.startswith(("MOVED", "ASK")):
            break
        first = [("ASKING",)] if reply.startswith("ASK") else []
        node = next(node for node in nodes if reply.endswith(f":{node.port}"))
    return reply


class TestOpenSlots:
    @pytest.mark.parametrize("kinds", [("apus", "apus"), ("apus", "valkey"), ("valkey", "apus")], ids="<-".join)
    @pytest.mark.parametrize("is_late", [False, True], ids=["stream", "snapshot"])
    @pytest.mark.slow
    def test_they_survive_a_failover_on_either_side(self, start, workers, kinds, is_late):
        primary, replica, other, third = [start(k, cluster=True, workers=workers) for k in (*kinds, "apus", "apus")]
        form([primary, other, third], [] if is_late else [replica])
        # Valkey sends SETSLOT only to replicas that it counts as online, which can be after their link is up.
        wait_for(lambda: is_late or b"state=online" in primary.call("INFO", "replication"))
        for tag, slot, source, target in ("b", 3300, primary, other), ("c", 7365, other, primary):
            fill(source, tag)
            assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id) == "OK"
            assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id) == "OK"
            assert source.call("MIGRATE", target.host, target.port, f"{{{tag}}}0", 0, 5000) == "OK"
        nodes = [primary, replica, other, third]
        if is_late:
            primary.meet(replica)
            wait_for_cluster(nodes)
            assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
            replica.wait_for_link()
            wait_for(lambda: all("slave" in node.flags(replica.id) for node in nodes))
        expected = [f"[3300->-{other.id}]", f"[7365-<-{other.id}]"]
        wait_for_value(expected, lambda: open_slots(replica))

        assert replica.call("CLUSTER", "FAILOVER") == "OK"

        wait_for_promotion(replica)
        wait_for_value([b"0", b"1"] * 2, lambda: [fetch(nodes, f"{{{tag}}}{i}") for tag in "bc" for i in (0, 1)])
        assert open_slots(replica) == expected
        wait_for_value([f"[7365->-{replica.id}]", f"[3300-<-{replica.id}]"], lambda: open_slots(other))

    def test_a_finished_move_closes_them_on_the_replica(self, cluster):
        (primary, other, _), replica = cluster()
        for slot, source, target in (0, primary, other), (6000, other, primary):
            assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id) == "OK"
            assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id) == "OK"
            assert len(open_slots(replica)) == 1

            for node in target, source:
                assert node.call("CLUSTER", "SETSLOT", slot, "NODE", target.id) == "OK"

            wait_for_value([], lambda: open_slots(replica))
        assert info(replica)["replica_diverged"] == "0"


def in_transaction(node, *commands):
    with node.wire() as wire:
        return wire.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


class TestTheNextCommandSeesTheEffect:
    def test_of_replicaof(self, start, workers):
        primary, replica = connected_nodes(start, workers)

        replies = in_transaction(replica, ("REPLICAOF", "NO", "ONE"), ("CONFIG", "GET", "replicaof"), ("ROLE",))
        assert replies[1] == [b"replicaof", b""] and replies[2][0] == b"master"

        replies = in_transaction(primary, ("REPLICAOF", *replica.address), ("CONFIG", "GET", "replicaof"))
        assert replies[1] == [b"replicaof", f"127.0.0.1 {replica.port}".encode()]

    def test_of_a_change_of_the_cluster(self, cluster):
        (primary, *_), replica = cluster()

        replies = in_transaction(replica, ("CLUSTER", "RESET"), ("DBSIZE",), ("ROLE",))

        assert replies[:2] == ["OK", 0] and replies[2][0] == b"master"

    def test_of_client_unblock(self, server):
        waiters = [server.wire() for _ in range(2)]  # They have different workers.
        for wire in waiters:
            identifier = wire.call("CLIENT", "ID")
            wire.send(command("BLPOP", "list", 0))
            wait_for(lambda: server.client().info("clients")["blocked_clients"] == 1)

            replies = in_transaction(server, ("CLIENT", "UNBLOCK", identifier), ("RPUSH", "list", "x"))

            assert replies == [1, 1] and not wire.read()
            assert server.call("LPOP", "list") == b"x"
            wire.close()


def test_a_failover_of_sentinel_survives_a_restart(start, workers, tmp_path):
    def with_file(text):
        node = start("apus", workers=workers, start=False)
        (node.folder / "redis.conf").write_text(f"repl-diskless-sync-delay 0\n{text}\n")
        node.options.insert(0, str(node.folder / "redis.conf"))
        return node.start()

    old = with_file("")
    new = with_file(f"replicaof 127.0.0.1 {old.port}")
    new.wait_for_link()
    settings = [f"port {free_port()}", "bind 127.0.0.1", f"sentinel monitor shop 127.0.0.1 {old.port} 1"]
    (tmp_path / "sentinel.conf").write_text("\n".join([*settings, "sentinel down-after-milliseconds shop 4000\n"]))
    with open(tmp_path / "log", "wb") as log:
        sentinel = subprocess.Popen([sentinel_program(), "sentinel.conf"], cwd=tmp_path, stdout=log)
    try:
        wait_for(lambda: "+slave " in (tmp_path / "log").read_text(), 20, what="Sentinel knows the replica")
        old.kill()
        # Sentinel closes all connections of a node whose role it changes, so the logs are read instead.
        wait_for(lambda: "+promoted-slave" in (tmp_path / "log").read_text(), 30, what="Sentinel promotes the replica")
        wait_for(lambda: "+switch-master" in (tmp_path / "log").read_text(), 60, what="Sentinel ends the failover")
        old.start()
        wait_for(lambda: "CONFIG REWRITE executed" in old.log(), 90, what="Sentinel demotes the former primary")
    finally:
        sentinel.kill()
        sentinel.wait()
        print((tmp_path / "log").read_text())

    assert [is_primary(node.restart()) for node in (new, old)] == [True, False]


class TestAddresses:
    def test_the_bus_moves_with_the_port(self, cluster, start):
        (primary, other), _ = cluster(primary_count=2)
        port, newcomer = free_port(), start("apus", cluster=True)

        assert primary.call("CONFIG", "SET", "port", port) == "OK"
        primary.port = port

        wait_for_value(f"127.0.0.1:{port}@{port + 10000}", lambda: other.nodes()[primary.id][1])
        newcomer.meet(primary)
        wait_for(lambda: newcomer.id in other.nodes())
        assert other.info()["cluster_state"] == "ok"

    def test_a_port_is_refused_if_its_bus_port_is_not_free(self, start, workers):
        node, other = [start("apus", cluster=True, workers=workers) for _ in range(2)]
        port = free_port()
        start("apus", port=port + 10000)

        for refused in port, 60_000:
            assert "Unable to listen" in node.call("CONFIG", "SET", "port", refused)

        other.meet(node)
        wait_for_cluster([node, other], slots=False)

    def test_nodes_reach_each_other_by_their_announced_names(self, cluster):
        options = ("--cluster-announce-ip", "localhost", "--bind", "127.0.0.1", "--bind-source-addr", "127.0.0.8")
        (primary, other), replica = cluster(*options, primary_count=2)

        other.restart()

        wait_for_cluster([primary, other, replica])
        assert other.call("GET", "b") == f"MOVED 3300 localhost:{primary.port}"
        assert info(replica)["master_host"] == "localhost"

    def test_a_lone_node_names_the_address_that_the_client_has_used(self, start, workers):
        node = start("apus", "--protected-mode", "no", cluster=True, workers=workers)
        form([node])

        for node.host in "127.0.0.1", "127.0.0.2":
            assert node.call("CLUSTER", "SLOTS")[0][2][0] == node.host.encode()
            assert node.nodes()[node.id][1].startswith(f"{node.host}:")


def test_nodes_that_agree_give_equal_replies(start):
    nodes = [start("apus", "--repl-ping-replica-period", 3600, cluster=True) for _ in range(5)]
    form(nodes[:2], nodes[2:])
    fill(nodes[0], "b", 3)

    for view in "SLOTS", "SHARDS":
        wait_for(lambda view=view: len({repr(node.call("CLUSTER", view)) for node in nodes}) == 1, 20, what=view)
    assert len(nodes[0].call("CLUSTER", "SLOTS")[0]) == 6


def test_an_error_in_nodes_conf_names_the_line_and_the_cause(start):
    node = start("apus", cluster=True, start=False)
    (node.folder / "nodes.conf").write_text(f"\n{'a' * 40} :0@0 myself,king - 0 0 0 connected\n")

    assert node.launch().wait() == 1
    assert "line 2: unknown flag “king”" in node.log()
