"""A copy counts only with proof: nodes are replaced, restored, cloned and forgotten (docs/internals/copies.md)."""

import shutil
import signal
import time

import pytest

import replicas
import tool
from fleets import SECRET, Fleet, plan
from nodes import free_port
from web import Web
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
QUORUM = ("--replica-write-quorum", 1, "--replica-write-quorum-timeout", 500)
DURABLE = ("--appendonly", "yes", "--appendfsync", "always")


def shard_of(nodes, key="k"):
    """Returns the primary that owns a key, followed by its replicas."""
    slot = nodes[0].call("CLUSTER", "KEYSLOT", key)
    port = next(owner[1] for first, last, owner, *_ in nodes[0].call("CLUSTER", "SLOTS") if first <= slot <= last)
    followers = [node for node in nodes if replicas.info(node).get("master_port") == str(port)]
    return [node for node in nodes if node.port == port] + followers


def wait_until_ready(*nodes):
    for node in nodes:
        wait_for_value("none", lambda node=node: node.info()["cluster_ready_obstacle"], 40, 0.1)


def by_hand(start, count, *options, **keywords):
    """Returns the nodes of a cluster without an autopilot, with one replica in each shard."""
    nodes = tool.form(start, count, "--cluster-node-timeout", 2000, *options, replicas=1, **keywords)
    wait_until_ready(*nodes)
    return nodes


def piloted(start, *options, **keywords):
    fleet = Fleet(start, 6, *options, **keywords)
    fleet.add(6)
    fleet.wait_for_shape(2, 2, 2)
    wait_until_ready(*fleet.nodes)
    return fleet


def known_offset(witness, node):
    """Returns the replication offset that `witness` has last heard from a node."""
    lines = [line for shard in witness.call("CLUSTER", "SHARDS") for line in shard[3]]
    fields = (dict(zip(line[::2], line[1::2], strict=True)) for line in lines)
    return next(found[b"replication-offset"] for found in fields if found[b"port"] == node.port)


def back_up(node):
    node.pause()
    shutil.copytree(node.folder, node.folder.with_suffix(".backup"))
    node.resume()


def restore(node):
    node.kill()
    shutil.rmtree(node.folder)
    shutil.copytree(node.folder.with_suffix(".backup"), node.folder)
    node.start()


def start_copy(start, original, *options):
    """Starts a copy of a node's folder at another address."""
    clone = start("apus", *options, cluster=True, start=False)
    # The temporary files of a running node can vanish during the copy.
    skipped = shutil.ignore_patterns("*.log", "*.draft", "*.tmp-*")
    shutil.copytree(original.folder, clone.folder, dirs_exist_ok=True, ignore=skipped)
    return clone.start()


def wait_for_keys(nodes, values):
    def stored():
        try:
            return tool.strings(nodes) == values
        except AssertionError:
            return False

    wait_for(stored, 30, 0.2, "the cluster serves all keys")


# The write quorum


@pytest.mark.parametrize("is_cluster", [True, False])
def test_a_program_that_confirms_offsets_gives_no_quorum(start, workers, is_cluster):
    if is_cluster:
        primary, replica = by_hand(start, 2, *QUORUM, workers=workers)
    else:
        primary, replica = replicas.connected_nodes(start, workers, *QUORUM)
    wait_for_value("OK", lambda: primary.call("SET", "k", 1))
    state = replicas.info(primary)
    with primary.wire() as program:
        if is_cluster:
            assert program.call("REPLCONF", "set-cluster-node-id", replica.id, "listening-port", replica.port) == "OK"
        assert program.call("PSYNC", state["master_replid"], int(state["master_repl_offset"]) + 1).startswith("CONT")
        replica.pause()
        program.send(command("REPLCONF", "ACK", 1 << 40))
        wait_for(lambda: f"offset={1 << 40}" in str(replicas.info(primary)))

        assert "NOQUORUM" in str(primary.call("SET", "k", 2))
        assert program.read() in ([b"SELECT", b"0"], [b"SET", b"k", b"2"], [b"PING"], [b"REPLCONF", b"GETACK", b"*"])


def test_a_replica_that_is_reset_answers_without_a_quorum(start, workers):
    primary, replica = by_hand(start, 2, *QUORUM, workers=workers)
    wait_for_value("OK", lambda: primary.call("SET", "k", 1))

    assert replica.call("CLUSTER", "RESET") == "OK"


def test_a_replica_that_may_not_fail_over_gives_no_quorum_and_delays_no_election(start):
    nodes = by_hand(start, 6, *QUORUM)
    primary, candidate = shard_of(nodes)
    observer = start("apus", *QUORUM, "--cluster-replica-no-failover", "yes", cluster=True)
    tool.run("add", observer, "--replica-of", primary, "--node", primary, "--yes")
    wait_until_ready(observer)
    assert primary.call("SET", "k", "acknowledged") == "OK"

    candidate.pause()
    assert "NOQUORUM" in str(primary.call("SET", "{k}other", 1))
    candidate.resume()
    wait_for_value("OK", lambda: primary.call("SET", "{k}other", 2))
    observer.kill()
    wait_for(lambda: "fail" in candidate.flags(next(iter(set(candidate.nodes()) - {node.id for node in nodes}))), 20)
    primary.kill()

    wait_for(lambda: tool.is_primary(candidate), 30)


def test_a_forgotten_replica_confirms_nothing_and_shows_no_data_until_it_has_the_users(start):
    nodes = by_hand(start, 6, *QUORUM, *SECRET, *DURABLE)
    primary, old = shard_of(nodes)
    primary.call("CLUSTER", "EVERYWHERE", "ACL", "SETUSER", "app", "on", ">password", "~*", "+@all")
    assert primary.call("SET", "k", "secret") == "OK"
    old_id = old.id
    old.kill()
    assert primary.call("CLUSTER", "FORGET", old_id, "EVERYWHERE") == "OK"
    wait_for(lambda: all(old_id not in node.nodes() for node in nodes if node is not old))
    primary.call("CLUSTER", "EVERYWHERE", "ACL", "DELUSER", "app")

    old.start()

    wait_for_value("The cluster has forgotten this node", lambda: old.info()["cluster_ready_obstacle"])
    with old.wire() as wire:
        assert wire.pipeline([("AUTH", "app", "password"), ("READONLY",)]) == ["OK", "OK"]
        for words in ("GET", "k"), ("KEYS", "*"), ("EVAL", "return redis.call('KEYS', '*')", 0):
            assert "DOWN" in str(wire.call(*words))
        assert "forgotten" in str(wire.call("CLUSTER", "EVERYWHERE", "ACL", "SETUSER", "app", "on"))
    assert "NOREPLICAS" in str(primary.call("SET", "k", "lost"))

    old.meet(primary)
    wait_until_ready(old)
    assert old.call("ACL", "USERS") == [b"default"]
    wait_for_value("OK", lambda: primary.call("SET", "k", "safe"))


def test_a_replica_with_all_writes_takes_over_however_late(start):
    options = ("--cluster-replica-validity-factor", 1, "--repl-ping-replica-period", 1, "--cluster-node-timeout", 1000)
    nodes = by_hand(start, 6, *QUORUM, *options)
    primary, replica = shard_of(nodes)
    slow = next(node for node in nodes[:3] if node is not primary)
    assert primary.call("SET", "k", "acknowledged") == "OK"

    slow.pause()
    primary.kill()
    wait_for(lambda: int(replicas.info(replica).get("master_link_down_since_seconds", 0)) >= 5, 20)
    slow.resume()

    wait_for(lambda: tool.is_primary(replica), 30)
    assert replica.call("CONFIG", "SET", "replica-write-quorum", 0) == "OK"
    wait_for_value(b"acknowledged", lambda: replica.call("GET", "k"), 20)


# Old folders and clones


@pytest.mark.parametrize("options", [(), QUORUM], ids=["plain", "quorum"])
@pytest.mark.parametrize("former_role", ["spare", "replica", "foreign replica", "lone primary"])
def test_a_primary_with_an_old_folder_yields_to_its_replica(start, former_role, options):
    nodes = by_hand(start, 6, *options, *DURABLE)
    first, second = shard_of(nodes)
    node, heir = (start("apus", *options, *DURABLE, cluster=True) for _ in range(2))
    other = next(one for one in nodes[:3] if one is not first)
    former_primary = {"replica": ["--replica-of", first], "foreign replica": ["--replica-of", other]}
    tool.run("add", node, *former_primary.get(former_role, []), "--node", first, "--yes")
    if former_role != "lone primary":
        back_up(node)
    assert node.call("CLUSTER", "REPLICATE", first.id) == "OK"
    replicas.wait_for_replica(node, first)
    wait_until_ready(node)
    tool.run("failover", node, "--node", first, "--yes")
    for gone in first, second:
        gone_id = gone.id
        gone.kill()
        assert node.call("CLUSTER", "FORGET", gone_id, "EVERYWHERE") == "OK"
        wait_for(lambda gone_id=gone_id: gone_id not in other.nodes())
    if former_role == "lone primary":
        back_up(node)
    tool.run("add", heir, "--replica-of", node, "--node", node, "--yes")
    nodes = [one for one in nodes if one not in (first, second)] + [node, heir]
    wait_until_ready(*nodes)
    values = tool.fill(heir, 200)
    replicas.wait_for_replica(heir, node)

    restore(node)

    wait_for(lambda: tool.is_primary(heir), 30)
    replicas.wait_for_replica(node, heir)
    wait_for_keys(nodes, values)


@pytest.mark.parametrize("options", [(), QUORUM], ids=["plain", "quorum"])
def test_a_primary_with_an_old_folder_of_the_same_epoch_waits_for_a_silent_replica(start, options):
    nodes = by_hand(start, 6, *options, *DURABLE)
    primary, replica = shard_of(nodes)
    assert primary.call("SET", "k", "old") == "OK"
    back_up(primary)
    assert primary.call("SET", "k", "new") == "OK"
    replicas.wait_for_replica(replica, primary)
    witness, offset = next(node for node in nodes[:3] if node is not primary), replicas.info(primary)
    wait_for(lambda: known_offset(witness, primary) >= int(offset["master_repl_offset"]))

    replica.pause()
    restore(primary)
    wait_for(lambda: "may have lost changes" in primary.info()["cluster_handover_obstacle"], 30)
    assert "CLUSTERDOWN" in str(primary.call("GET", "k"))
    replica.resume()

    wait_for_value(b"new", lambda: replica.call("GET", "k"), 30)


def test_a_clone_takes_over_nothing_even_when_its_original_restarts(start):
    nodes = by_hand(start, 2, *DURABLE)
    values = tool.fill(nodes[0], 50)
    for node in nodes:
        start_copy(start, node, *DURABLE)
    for node in nodes:
        node.wait_for_log("it is a copy of node")

    replica_id = nodes[1].id
    nodes[1].kill()
    wait_for(lambda: "fail" in nodes[0].flags(replica_id), 20)
    nodes[1].start()

    wait_until_ready(*nodes)
    for node in nodes:
        assert {int(line[1].split(":")[1].split("@")[0]) for line in node.nodes().values()} == {n.port for n in nodes}
        assert "The address of node" not in node.log()
    assert tool.strings(nodes) == values


def test_a_member_may_move_to_another_address(start):
    primary, replica = by_hand(start, 2)
    replica.kill()

    replica.port = free_port()
    replica.options += ["--port", str(replica.port)]
    replica.start()

    wait_for(lambda: primary.nodes()[replica.id][1].startswith(tool.address(replica)))
    replicas.wait_for_replica(replica, primary)


# The autopilot


@pytest.mark.parametrize("keeps_address", [True, False], ids=["address", "hostname"])
def test_a_rolling_update_without_volumes_loses_no_key(start, keeps_address):
    fleet = Fleet(start, 6, *QUORUM, "--shutdown-on-sigterm", "failover", seed_count=1 if keeps_address else 3)
    for number in range(6):
        (node,) = fleet.add(1, "--cluster-announce-hostname", f"pod-{number}", "--http-port", port := free_port())
        node.web = Web(port)
    fleet.wait_for_shape(2, 2, 2)
    wait_until_ready(*fleet.nodes)
    values = tool.fill(fleet.nodes[0], 200)
    shard = next(
        shard for shard in (shard_of(fleet.nodes, key) for key in "abc") if (fleet.nodes[0] in shard) == keeps_address
    )

    for node in reversed(shard):
        node.stop(signal.SIGTERM)
        shutil.rmtree(node.folder)
        if not keeps_address:
            node.host = "127.0.0.2"
            node.options += ["--bind", "127.0.0.1", node.host, "--cluster-announce-ip", node.host]
            node.options += ["--cluster-port", str(free_port() + 10000)]
        node.start()
        # A spare would wait for cluster-autopilot-replace-after, which is a minute.
        wait_for_value(200, lambda node=node: node.web.request("GET", "/readyz").status, 30)
        # The autopilot may have promoted the node already, because its host has no primary.
        assert node.call("DBSIZE") > 0 and not (keeps_address and tool.is_primary(node))

    fleet.wait_for_shape(2, 2, 2)
    assert tool.strings(fleet.nodes) == values


def start_clone(start, fleet, original):
    clone = start_copy(start, original, *fleet.options)
    clone.wait_for_log("No known node answers: meeting the seeds")
    return clone


def replace_machine(node, witness):
    """Restarts a node without its files, and waits until `witness` has found it."""
    node.kill()
    shutil.rmtree(node.folder)
    node.start()
    witness.wait_for_log(f"Node {node.id} answers at")


def known_address(witness, node):
    return wait_for(lambda: witness.nodes().get(node.id))[1].partition("@")[0]


def test_a_clone_that_has_probed_the_seeds_invites_no_new_node(start):
    fleet = Fleet(start, 3, "--cluster-autopilot-replicas", 0)
    original, other, replaced = fleet.add(3)
    fleet.wait_for_shape(1, 1, 1)
    clone = start_clone(start, fleet, original)
    wait_for(lambda: int(clone.info().get("cluster_stats_messages_pong_received", 0)) > 0)

    for node in original, other:
        node.pause()
    replace_machine(replaced, witness=clone)
    time.sleep(1)  # An invitation would take a tenth of this.
    for node in original, other:
        node.resume()

    assert known_address(replaced, original) == tool.address(original)


def test_a_clone_lets_the_original_invite_the_only_other_member(start):
    fleet = Fleet(start, 2, "--cluster-autopilot-replicas", 0, seed_count=2)
    original, replaced = fleet.add(2)
    fleet.wait_for_shape(1, 1)
    clone = start_clone(start, fleet, original)

    original.pause()
    replace_machine(replaced, witness=clone)
    time.sleep(0.3)
    original.resume()

    assert known_address(replaced, original) == tool.address(original)


@pytest.mark.parametrize("count", [2, 3])
def test_a_restarted_node_invites_an_empty_seed_that_it_has_found_too_early(start, count):
    fleet = Fleet(start, count, "--cluster-autopilot-replicas", 0, seed_count=1)
    seed, first, *others = fleet.add(count)
    fleet.wait_for_shape(*[1] * count)
    for node in fleet.nodes:
        node.kill()

    shutil.rmtree(seed.folder)
    seed.start()
    first.start()
    first.wait_for_log(f"Node {seed.id} answers at")
    first.pause()  # So the others, too, find the seed before a member answers them.
    for node in others:
        node.start().wait_for_log(f"Node {seed.id} answers at")
    first.resume()

    assert known_address(seed, first) == tool.address(first)


def test_a_replaced_node_that_the_coordinator_does_not_know_is_forgotten(start):
    fleet = Fleet(start, 3, "--cluster-autopilot-replicas", 0, "--cluster-node-timeout", 1000)
    owners = fleet.add(3)
    fleet.wait_for_shape(1, 1, 1)
    assert owners[0].call("CLUSTER", "AUTOPILOT", "PAUSE") == "OK"
    wait_for(lambda: all(plan(node)["state"] == "paused" for node in owners))
    (spare,) = fleet.add(1)
    old_id = spare.id
    wait_for(lambda: all(old_id in node.nodes() for node in owners))
    coordinator = min(owners, key=lambda node: node.id)
    replace_machine(spare, witness=coordinator)
    for node in owners:
        node.wait_for_log(f"takes the place of node {old_id}")

    # The coordinator is now like one that has joined after the replacement.
    coordinator.kill()
    file = coordinator.folder / "nodes.conf"
    file.write_text("".join(line for line in file.read_text().splitlines(keepends=True) if old_id not in line))
    coordinator.start()
    assert coordinator.call("CLUSTER", "AUTOPILOT", "RESUME") == "OK"

    # Another dead node would be kept for cluster-autopilot-replace-after, which is a minute.
    wait_for(lambda: not any(old_id in node.nodes() for node in fleet.nodes), 40)


def test_nodes_stay_ready_when_another_fails_but_a_spare_does_not(start):
    fleet = piloted(start)
    (spare,) = fleet.add(1)
    wait_until_ready(spare)
    primary, replica = shard_of(fleet.nodes)
    assert primary.info()["cluster_shard_copies"] == "2"

    replica.kill()

    wait_for(lambda: "lacks a copy" in spare.info()["cluster_ready_obstacle"])
    wait_for_value("1", lambda: primary.info()["cluster_shard_copies"])
    assert primary.info()["cluster_ready_obstacle"] == "none"


@pytest.mark.parametrize("has_autopilot", [True, False])
def test_a_spare_that_has_never_heard_a_dead_primary_is_not_ready(start, has_autopilot):
    options = ("--cluster-require-full-coverage", "no", "--cluster-replica-no-failover", "yes")
    fleet = piloted(start, *options) if has_autopilot else None
    nodes = list(fleet.nodes) if fleet else by_hand(start, 6, *options)
    primary, replica = shard_of(nodes)
    primary.kill()

    (spare,) = fleet.add(1) if fleet else [start("apus", *options, cluster=True)]
    spare.meet(replica)
    wait_for(lambda: spare.info()["cluster_state"] == "ok" and replica.id in spare.nodes(), 30)

    # A rolling update would otherwise go on with the replica, which has the last copy.
    assert "has not heard the owners of all slots" in spare.info()["cluster_ready_obstacle"]
    primary.start()
    wait_until_ready(spare)


@pytest.mark.parametrize("has_autopilot", [True, False])
def test_a_silent_replica_with_the_last_copy_is_kept_through_restarts(start, has_autopilot):
    options = ("--cluster-node-timeout", 1500, "--appendonly", "yes")
    fleet = piloted(start, "--cluster-autopilot-replace-after", 1, *options) if has_autopilot else None
    nodes = fleet.nodes if fleet else by_hand(start, 6, *options)
    values = tool.fill(nodes[0], 200)
    primary, replica = shard_of(nodes)
    replicas.wait_for_replica(replica, primary)

    replica.pause()
    primary.kill()
    shutil.rmtree(primary.folder / "appendonlydir")
    primary.start()
    wait_for(lambda: "lateCopy" in (primary.folder / "nodes.conf").read_text())
    primary.restart(signal.SIGKILL)
    if fleet:
        (spare,) = fleet.add(1)
        wait_for(lambda: "a replica may have the only copy" in plan(spare)["reason"], 30)
        assert tool.is_primary(spare) and len(spare.nodes()) == 7 and "CLUSTERDOWN" in str(primary.call("SET", "k", 1))
    else:
        wait_for(lambda: "silent replica" in primary.info()["cluster_ready_obstacle"], 30)
    replica.resume()

    wait_for(lambda: tool.is_primary(replica), 30)
    wait_for_keys(nodes, values)


def test_a_primary_that_dies_before_the_first_copy_has_a_remedy(start):
    fleet = Fleet(start, 6, "--repl-diskless-sync-delay", 1000)
    nodes = fleet.add(6)
    wait_for(lambda: all(node.info()["cluster_state"] == "ok" for node in nodes), 30)
    primary, replica = wait_for(lambda: len(shard := shard_of(nodes)) == 2 and shard)
    wait_for(lambda: all(replica.id in node.nodes() for node in nodes))
    assert primary.info()["cluster_ready_obstacle"] == "This node has the only copy of its shard"

    primary.kill()

    wait_for(lambda: f"CLUSTER FAILOVER FORCE to {tool.address(replica)}" in plan(replica)["reason"], 30)
    wait_for(lambda: "CLUSTER FAILOVER FORCE on this node" in replica.info()["cluster_handover_obstacle"])
    assert replica.call("CLUSTER", "FAILOVER", "FORCE") == "OK"
    wait_for_value("OK", lambda: replica.call("SET", "k", 1), 30)


def test_a_drain_sends_each_slot_where_it_fits(start, workers):
    fleet = Fleet(start, 3, "--cluster-autopilot-replicas", 0, "--maxmemory-policy", "allkeys-lru", workers=workers)
    nodes = fleet.add(3)
    fleet.wait_for_shape(1, 1, 1)
    (source,) = shard_of(nodes, "{large}")
    with source.wire() as wire:
        wire.pipeline([("SETRANGE", f"{{large}}{number}", 10_000, "x") for number in range(1500)])
    others = [node for node in nodes if node is not source]
    for node in others:
        node.call("CONFIG", "SET", "maxmemory", node.client().info()["used_memory"] + (12 << 20))

    assert source.call("CLUSTER", "DRAIN") == "OK"
    wait_for(lambda: tool.shares(source).get(tool.address(source)) == 1, 60)
    wait_for(lambda: "too little memory" in plan(source)["reason"], 30)
    others[1].call("CONFIG", "SET", "maxmemory", 0)

    wait_for(lambda: "has left" in plan(source)["reason"], 30)
    assert [node.call("DBSIZE") for node in others] == [0, 1500]
    assert [node.client().info()["evicted_keys"] for node in others] == [0, 0]
