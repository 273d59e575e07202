"""`apus cluster recover` brings a cluster back, and loses only the writes that it has announced."""

import shutil
import subprocess
import time

import pytest

import tool
from archives import Archive, moment
from gateways import TAGS, Cluster, is_error, multi, start_member
from open_transactions import KEYS, OpenTransaction
from recommended import Recommended, kill
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


def test_a_lost_shard_and_then_a_write_quorum_return(start, tmp_path):
    cluster = Recommended(start, tmp_path)
    cluster.store("old")
    kill(*cluster.shard("{b}"))
    assert cluster.gateway("SET", "{c}", "new") == "OK" and cluster.gateway("DEL", "{a}") == 1

    plan = cluster.run("recover", "--yes").stdout

    assert plan.count("keeps all its writes") == 2 and "are lost" in plan
    assert cluster.gateway("MGET", "{b}", "{c}") == [b"old", b"new"] and cluster.gateway("EXISTS", "{a}") == 0
    assert "Nothing needs to change" in cluster.run("recover").stdout

    kill(*cluster.shard("{c}")[:2])
    assert "for its write quorum" in cluster.run("recover", "--yes").stdout
    assert cluster.gateway("APPEND", "{c}", "er") == 5


def test_a_primary_that_restarts_empty_without_a_majority_does_not_empty_its_replicas(start, tmp_path):
    cluster = Recommended(start, tmp_path, 2, "--appendonly", "no", "--save", "", "--cluster-voters", "primaries")
    cluster.store("old")
    restarting = cluster.shard("{a}")[0]
    kill(cluster.shard("{b}")[0], cluster.shard("{c}")[0], restarting)
    for file in restarting.folder.glob("*.rdb"):
        file.unlink()
    restarting.start()

    cluster.run("recover", "--yes")

    wait_for_value([b"old"] * 3, lambda: cluster.gateway("MGET", *TAGS), 30)
    assert cluster.shard("{a}")[0] is not restarting


def test_a_majority_that_returns_does_no_harm(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1)
    cluster.store("old")
    survivor, lost = cluster.shard("{a}")[0], [*cluster.shard("{b}"), *cluster.shard("{c}")]
    kill(*lost)
    cluster.run("recover", "--yes")
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3
    cluster.store("new")

    for node in lost:
        node.start()
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        assert b"old" not in [cluster.call(node, "GET", tag) for node in lost for tag in TAGS]
        time.sleep(0.2)

    assert cluster.call(survivor, "MGET", *TAGS, port=survivor.gateway_port) == [b"new"] * 3
    cluster.archive.catch_up()
    assert cluster.archive.restore(start("apus")).call("MGET", *TAGS) == [b"new"] * 3


def test_new_nodes_replace_a_whole_cluster_and_continue_its_archive(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    assert cluster.gateway("ACL", "SETUSER", "shop") == "OK"
    cluster.store("old")
    # The archive learns of a user at the next tick, which can come after the moment for which `store` has waited.
    wait_for(lambda: any(b"user shop" in file.read_bytes() for file in cluster.archive.extract().glob("*.acl")))
    kill(*cluster.nodes)
    cluster.start_all()
    assert cluster.gateway("SET", "early", 1) == "OK"
    assert "--flush" in cluster.run("recover", "--yes", code=1).stderr

    words = tool.command(["recover", "--node", cluster.nodes[0], *cluster.login, "--flush"])
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as waiting:
        assert any("Delete the 1 key" in line for line in waiting.stdout)
        cluster.run("recover", "--yes", "--flush")
        cluster.archive.catch_up()
        waiting.communicate("yes\n")
    assert waiting.returncode == 1

    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3 and cluster.gateway("DBSIZE") == 3
    assert b"shop" in cluster.gateway("ACL", "USERS")
    cluster.store("new")
    assert cluster.archive.restore(start("apus")).call("MGET", *TAGS) == [b"new"] * 3


def test_new_nodes_that_have_adopted_the_archive_too_early_recover_an_earlier_time(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    cluster.store("old")
    before = f"{moment():.3f}"
    cluster.archive.catch_up()
    kill(*cluster.nodes)
    cluster.start_all()
    wait_for(lambda: b"`apus cluster recover` brings" in cluster.call(cluster.nodes[0], "INFO", "archive"), 30)
    for node in cluster.nodes:
        (node.folder / "archive-spool/adopt").touch()
    cluster.archive.catch_up()

    assert "name an earlier time with --to" in cluster.run("recover", "--yes").stdout
    cluster.run("recover", "--yes", "--to", before)

    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3
    assert "no keys are restored" in cluster.run("recover", "--yes", "--to", before).stdout
    cluster.store("new")
    assert "a shard was lost" in cluster.archive.run("verify", code=1).stderr
    assert "they give 3 keys" in cluster.archive.run("verify", "--to", before).stdout


def test_it_refuses_while_the_cluster_can_heal_itself(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1)
    kill(cluster.shard("{b}")[0])

    assert "nothing was changed" in cluster.run("recover", "--yes", code=1).stderr
    assert cluster.info(cluster.living[0])["cluster_known_nodes"] == "6"


def test_a_run_that_is_killed_again_and_again_loses_no_write(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    cluster.store(100)
    count = 100
    kill(*cluster.shard("{b}"))
    cluster.run("recover", "--dry-run")

    for step in range(40):
        with tool.launch("recover", "--node", cluster.living[0], *cluster.login, "--yes") as run:
            assert any("serves all slots" in line or "Nothing" in line for line in run.stdout)
            time.sleep(0.01 * 1.4**step)
            run.kill()
        replies = [reply for node in cluster.living if not is_error(reply := cluster.call(node, "INCR", "{b}"))]
        assert replies in ([], [count + 1])
        count += len(replies)
        if run.returncode == 0:
            break

    assert cluster.gateway("INCR", "{b}") == count + 1


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.fixture
def plain(start, archive):
    return Cluster([start_member(start, *archive.options, "--cluster-node-timeout", 3000) for _ in range(3)])


@pytest.mark.parametrize("lost", ["home", "participant"])
def test_an_open_transaction_gets_its_decision(plain, archive, lost):
    transaction = OpenTransaction(plain, "MULTI").stop_after_decision()
    archive.catch_up()
    if lost == "home":
        # The commit that waits at the participant is lost with its connection.
        kill(transaction.home)
        transaction.participant.call("CLIENT", "KILL", "TYPE", "normal")
        time.sleep(0.5)
        transaction.participant.call("CLIENT", "UNPAUSE")
    else:
        kill(transaction.participant)

    plan = tool.run("recover", plain.primaries[2], "--yes").stdout

    assert ("Commit 1 open transaction" in plan) == (lost == "home") and "is missing" not in plan
    assert [plain.primaries[2].gateway.call("LRANGE", key, 0, -1) for key in KEYS] == [[b"old", b"new"]] * 3


def test_the_plan_names_the_transactions_that_lose_a_part(plain, archive):
    lost, _, left = plain.primaries
    archive.catch_up()
    lost.call("CONFIG", "SET", "archive-interval", "1h")
    moment()
    for entry in (lost, left):
        assert not is_error(plain.connect(entry).pipeline(multi("INCR {b}", "INCR {a}"))[-1])
    kill(lost)

    plan = tool.run("recover", left, "--dry-run").stdout

    assert "is missing in 2 committed transactions" in plan and plan.count('(with the key "{a}")') == 2
    assert "incomplete" not in plan


def test_the_plan_says_when_its_list_of_transactions_may_be_incomplete(plain, archive):
    lost, stuck, left = plain.primaries
    archive.catch_up()
    kill(lost)
    stuck.pause()
    shutil.rmtree(stuck.folder / "archive-spool")
    (stuck.folder / "archive-spool").touch()
    stuck.resume()

    assert f"may lack the last log of {stuck.host}:{stuck.port}" in tool.run("recover", left, "--dry-run").stdout


def test_each_lost_shard_returns_to_its_own_time(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    cluster.store("old")
    [first], [second] = cluster.shard("{b}"), cluster.shard("{c}")
    kill(first)
    time.sleep(2)
    assert cluster.call(second, "SET", "{c}", "new") == "OK"
    second.stop()

    cluster.run("recover", "--yes")

    assert cluster.gateway("MGET", "{b}", "{c}") == [b"old", b"new"]


@pytest.mark.parametrize("lost", [0, 1], ids=["source", "target"])
def test_a_slot_that_moves_key_by_key_keeps_both_halves(plain, archive, lost):
    gateway, keys = plain.primaries[2].gateway, ["{b}moved", "{b}stayed"]
    assert gateway.call("MSET", keys[0], "old", keys[1], "old") == "OK"
    plain.open_slot("{b}", 1)
    plain.migrate("{b}", 1, keys[:1])
    archive.catch_up()
    kill(plain.primaries[lost])
    with plain.primaries[1 - lost].wire() as wire:
        assert wire.pipeline([("ASKING",), ("SET", keys[lost], "new")]) == ["OK", "OK"]

    tool.run("recover", plain.primaries[2], "--yes")

    assert gateway.call("MGET", keys[lost], keys[1 - lost]) == [b"new", b"old"]


def test_a_backup_fills_a_spare_node_and_single_slots(start, tmp_path):
    nodes = tool.form(start, 3, "--cluster-node-timeout", 2000)
    values, spare = tool.fill(nodes[0], 300), start("apus", "--cluster-node-timeout", 2000, cluster=True)
    tool.run("add", spare, "--node", nodes[0], "--yes")
    tool.run("backup", tmp_path / "backup", "--node", nodes[0])
    changed = list(tool.strings(nodes[:1]))[:2]
    for key in changed:
        nodes[0].call("SET", key, "later")
    kill(nodes.pop())
    assert "--from" in tool.run("recover", nodes[0], "--yes", code=1).stderr

    tool.run("recover", nodes[0], "--from", tmp_path / "backup", "--yes")
    slot = nodes[0].call("CLUSTER", "KEYSLOT", changed[0])
    plan = tool.run("restore", tmp_path / "backup", "--slots", slot, "--node", nodes[0], "--yes").stdout

    assert "Warning" in plan and tool.strings([*nodes, spare]) == values | {changed[1]: "later"}
    wait_for(lambda: spare.call("DBSIZE"))
