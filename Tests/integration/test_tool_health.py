"""`check`, `status` and the metrics name each reason for which a node refuses commands, or is not replaced."""

import re
import subprocess

import pytest

import tool
from fleets import SECRET
from nodes import APUS
from tool import address, form, run
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


def findings(node):
    """Returns the findings of `status` by their kinds."""
    return {finding["kind"]: finding for finding in tool.status(node)["findings"]}


def metric_kinds(node):
    return set(re.findall(r'^apus_finding\{kind="([^"]+)"', node.call("METRICS").decode(), re.MULTILINE))


def paste(remedy):
    """Runs the commands of a remedy in a shell, and confirms their plans."""
    commands = re.findall(r"`((?:apus|redis-cli) [^`]+)`", remedy)
    assert commands, remedy
    for line in commands:
        subprocess.run(["bash", "-c", f'apus() {{ "$0" "$@"; }}; {line}', APUS[0]], input=b"y\n", timeout=60)


def break_disk(node):
    (node.folder / "dump.rdb").mkdir()
    node.call("CONFIG", "SET", "save", "900 1")
    node.call("BGSAVE")


def fill_memory(node, policy):
    node.call("SETRANGE", "large", 8 << 20, "x")
    node.call("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", "4mb")


@pytest.mark.parametrize("kind", ["apus", "redis"])
@pytest.mark.parametrize(
    ("cause", "error", "expected"),
    [
        (break_disk, "MISCONF", "failing-disk"),
        (lambda node: fill_memory(node, "noeviction"), "OOM", "out-of-memory"),
        (lambda node: fill_memory(node, "volatile-lru"), "OOM", "out-of-memory"),
        (lambda node: node.call("CONFIG", "SET", "min-replicas-to-write", 1), "NOREPLICAS", "too-few-replicas"),
    ],
    ids=["disk", "memory", "no volatile key", "replicas"],
)
def test_a_primary_that_refuses_writes_fails_the_cluster(start, kind, cause, error, expected):
    (node,) = form(start, 1, kind=kind)
    cause(node)
    wait_for(lambda: error in str(node.call("SET", "key", 1)))

    first, *others = tool.result("check", node, code=2)["findings"]
    assert first["kind"] == expected and f"{address(node)} refuses writes ({error})" in first["text"]
    assert [finding["kind"] for finding in others] == ["no-replica"]
    shown = run("status", node, code=2).stdout
    assert shown.startswith("Cluster fail") and " refusing " in shown and first["text"] in shown
    assert kind != "apus" or expected in metric_kinds(node)


@pytest.mark.parametrize("kind", ["apus", "redis"])
def test_a_full_cache_and_a_tolerated_failed_save_are_no_errors(start, kind):
    (node,) = form(start, 1, "--stop-writes-on-bgsave-error", "no", kind=kind)
    break_disk(node)
    node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "16mb")
    with node.wire() as wire:
        wire.pipeline([("SETRANGE", number, 20_000, "x") for number in range(1000)])

    wait_for_value({"failed-save", "no-replica"}, lambda: set(findings(node)))
    run("status", node)


def test_a_pause_is_found_and_ended_by_its_remedy(start):
    (node,) = form(start, 1)
    node.call("CLIENT", "PAUSE", 600_000, "WRITE")
    assert "paused" in metric_kinds(node)

    paste(findings(node)["paused"]["remedy"])

    assert node.call("SET", "key", 1) == "OK" and "paused" not in findings(node)


@pytest.mark.parametrize("kind", ["apus", "redis"])
def test_a_busy_or_crowded_node_is_not_taken_for_dead(start, kind):
    entry, other = form(start, 2, "--busy-reply-threshold", 10, kind=kind)
    with other.wire() as wire:
        wire.send(command("EVAL", "while true do end", 0))
        found = wait_for(lambda: (found := findings(entry)).get("slow-script") and found)
        assert "unreachable-node" not in found
        paste(found["slow-script"]["remedy"])
        assert "killed" in str(wire.read())

        wire.call("CONFIG", "SET", "maxclients", 1)
        found = findings(entry)
        assert "too-many-clients" in found and "unreachable-node" not in found


def test_a_replica_that_refuses_reads_is_found(start):
    primary, replica = form(start, 2, "--replica-serve-stale-data", "no", replicas=1)
    replica.call("CONFIG", "SET", "masterauth", "wrong", "masteruser", "nobody")
    primary.call("CLIENT", "KILL", "TYPE", "replica")

    wait_for(lambda: {"stale-replica", "unlinked-replica", "no-electable-replica"} <= set(findings(primary)))
    assert "stale-replica" in metric_kinds(replica)


def test_a_forgotten_node_is_found(start):
    *members, forgotten = form(start, 3, *SECRET, replicas=2)
    identifier = forgotten.id
    forgotten.stop()
    assert [member.call("CLUSTER", "FORGET", identifier) for member in members] == ["OK", "OK"]
    forgotten.start()

    wait_for(lambda: "forgotten-node" in findings(forgotten), 30)
    assert "forgotten-node" in metric_kinds(forgotten)


def test_a_primary_that_loads_is_found(start):
    (node,) = form(start, 1, "--key-load-delay", 100_000, "--loading-process-events-interval-bytes", 1024)
    tool.fill(node, 1000)
    node.call("SAVE")
    node.stop()
    node.launch()

    wait_for(
        lambda: "(LOADING)" in subprocess.run(tool.command(["check", node]), capture_output=True, text=True).stdout
    )
    assert tool.status(node)["state"] == "fail"


def test_a_shard_that_cannot_fail_over_is_mended_by_the_remedies(start):
    primary, *replicas = form(start, 3, *SECRET, "--cluster-replica-no-failover", "yes", replicas=2)
    expected = {"no-electable-replica", "too-few-voters"}
    wait_for_value(expected, lambda: metric_kinds(primary))
    assert set(found := findings(primary)) == expected

    for finding in found.values():
        paste(finding["remedy"])

    wait_for_value(set(), lambda: set(findings(replicas[0])), 30)
    wait_for_value(set(), lambda: metric_kinds(primary))


def test_a_failover_by_hand_is_advised_only_if_no_election_comes(start):
    nodes = form(start, 6, "--cluster-node-timeout", 60_000, replicas=1)
    primary, replica = (
        next(node for node in nodes if node.id == one["id"]) for one in tool.status(nodes[0])["shards"][0]["nodes"]
    )
    assert run("check", primary).stdout == "No problem was found.\n"
    primary.kill()

    remedy = findings(replica)["unreachable-node"]["remedy"]
    assert "An election is coming" in remedy and "failover" not in remedy.lower()
    assert "too-few-voters" not in findings(replica)
    assert "0 keys, and unknown keys of 1 silent shard" in run("status", replica, code=2).stdout

    replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    wait_for(lambda: "cluster failover" in findings(replica)["unreachable-node"]["remedy"])
    paste(findings(replica)["unreachable-node"]["remedy"])
    assert tool.is_primary(replica)


@pytest.mark.parametrize("kind", ["apus", "redis"])
def test_keys_in_a_foreign_slot_are_found_and_joined_by_the_remedy(start, kind):
    owner, other = sorted(form(start, 2, kind=kind), key=lambda node: node.call("SET", "{b}kept", 1) != "OK")
    other.call("CLUSTER", "SETSLOT", 3300, "IMPORTING", owner.id)
    with other.wire() as wire:
        wire.pipeline([("ASKING",), ("SET", "{b}kept", "old"), ("ASKING",), ("SET", "{b}stranded", 2)])
    other.call("CLUSTER", "SETSLOT", 3300, "STABLE")

    finding = tool.result("check", owner, code=2)["findings"][0]
    assert f"{address(other)} has 2 keys in " in finding["text"] and findings(owner)["stranded-keys"] == finding

    paste(finding["remedy"])
    assert tool.strings([owner, other], "*") == {"{b}kept": "1", "{b}stranded": "2"}


def test_the_remedy_for_a_setting_survives_the_shell(start):
    nodes, value = form(start, 3), "it's `a` $HOME"
    for node in nodes[:2]:
        assert node.call("CONFIG", "SET", "proc-title-template", value) == "OK"

    paste(findings(nodes[0])["different-setting"]["remedy"])

    assert nodes[2].call("CONFIG", "GET", "proc-title-template")[1] == value.encode()


def test_a_user_with_few_rights_sees_refused_writes(start):
    user = ["--user", "viewer", "on", ">word", "+info", "+cluster|nodes", "+cluster|info"]
    nodes = form(start, 2, *user)
    nodes[1].call("CONFIG", "SET", "replica-write-quorum", 1)

    shown = run("status", nodes[0], "--user", "viewer", code=2, APUS_PASSWORD="word").stdout

    assert f"{address(nodes[1])} refuses writes (NOREPLICAS)" in shown


def test_remove_warns_of_a_thin_shard_and_works_with_a_write_quorum(start):
    primary, first, second = form(start, 3, "--replica-write-quorum", 1, replicas=2)
    wait_for_value("OK", lambda: primary.call("SET", "key", 1))

    assert tool.result("remove", first, "--node", primary, "--yes")["remarks"] == []
    wait_for_value("OK", lambda: primary.call("SET", "key", 2))
    (remark,) = tool.result("remove", second, "--node", primary, "--yes")["remarks"]

    assert f"{address(primary)} without a replica. It refuses writes" in remark
    assert [len(node.nodes()) for node in (primary, first, second)] == [1, 1, 1]
