"""`apus cluster recover` also holds when a second event follows the disaster."""

import shutil
import signal
import subprocess
import time

import pytest

import tool
from advice import Shop, covers
from archives import moment
from gateways import TAGS, is_error
from recommended import Recommended, kill, start_without_data
from test_archive_history import WrongClock
from wire import Wire, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


def findings(cluster, node):
    return cluster.info(node)["cluster_findings"].split(",")


def restart_empty(nodes):
    kill(*nodes)
    start_without_data(*nodes)


def replace_all(cluster):
    kill(*cluster.nodes)
    cluster.start_all()


def logs_in(cluster, user, password):
    with Wire(("127.0.0.1", cluster.living[0].gateway_port)) as wire:
        return wire.call("AUTH", user, password) == "OK"


def test_a_loss_is_recorded_although_the_emptied_primary_hands_over_at_once(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1)
    primary, replica = cluster.shard("{b}")
    wait_for_value("OK", lambda: cluster.gateway("SET", "{b}", 1), 30)
    restart_empty([primary, replica])

    wait_for(lambda: b"cluster_state:ok" in cluster.call(primary, "CLUSTER", "INFO"), 30, every=0.001)
    cluster.call(replica, "CLUSTER", "FAILOVER")

    wait_for(lambda: "lost-data" in findings(cluster, replica) + findings(cluster, primary), 30)


@pytest.mark.parametrize("restarts", [True, False])
def test_a_late_appointment_by_a_shutdown_deposes_no_later_primary(start, tmp_path, restarts):
    cluster = Recommended(start, tmp_path, 2, "--cluster-manual-failover-timeout", 300)
    cluster.wait_for_roll()
    cluster.store("old")
    primary, *replicas = cluster.shard("{b}")
    first = int(cluster.call(primary, "ROLE")[2][0][1])
    appointed, elected = sorted(replicas, key=lambda node: node.port != first)
    name = cluster.call(appointed, "CLUSTER", "MYID").decode()
    with Wire(primary.address) as wire:
        login = ("AUTH", "admin", cluster.password("admin"))
        assert wire.pipeline([login, ("SET", "{b}", "old"), ("WAIT", 2, 0)])[2] == 2
    appointed.pause()
    primary.stop()
    assert f"auto failover to replica {name}" in primary.log()
    if restarts:
        appointed.kill()
    cluster.call(elected, "CLUSTER", "FAILOVER", "FORCE")
    wait_for_value(b"master", lambda: cluster.call(elected, "ROLE")[0], 30)

    (appointed.start if restarts else appointed.resume)()

    wait_for_value("OK", lambda: cluster.call(elected, "SET", "{b}", "new"), 30)
    time.sleep(1)
    assert cluster.call(elected, "GET", "{b}") == b"new" and "won the election" not in appointed.log()


def test_two_nodes_that_return_with_their_files_report_no_lost_writes(start, tmp_path):
    cluster = Recommended(start, tmp_path, 2)
    cluster.wait_for_roll()
    cluster.store("old")
    primary, replica, survivor = cluster.shard("{b}")
    kill(primary, replica)

    for node in primary, replica:
        node.start()

    wait_for_value("OK", lambda: cluster.call(survivor, "SET", "{b}", "new"), 30)
    assert "may be lost" not in survivor.log()


def test_an_emptied_shard_gets_its_keys_back_beside_the_new_ones(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1)
    shard = cluster.shard("{b}")
    for values in (["{b}1", "first", "{b}2", "first", "{b}3", "first"], ["{b}2", "second", "{b}3", "second"]):
        wait_for_value("OK", lambda words=values: cluster.gateway("MSET", *words), 30)
        cluster.archive.catch_up()
        restart_empty(shard)
        wait_for_value(0, lambda: cluster.gateway("EXISTS", "{b}2"), 30)
    wait_for_value("OK", lambda: cluster.gateway("SET", "{b}3", "third"), 30)
    assert "restarted without its data" in cluster.run("check", code=2).stdout
    successor = cluster.shard("{b}")[1]
    cluster.call(successor, "CLUSTER", "FAILOVER")
    wait_for(lambda: "lost-data" in findings(cluster, successor), 30)

    assert 'the key "{b}3", which has a newer value' in cluster.run("recover", "--yes").stdout

    assert cluster.gateway("MGET", "{b}1", "{b}2", "{b}3") == [b"first", b"second", b"third"]
    assert not any("lost-data" in findings(cluster, node) for node in cluster.nodes)
    assert "Nothing needs to change" in cluster.run("recover").stdout


@covers("lost-data")
def test_the_remedy_for_a_loss_can_be_pasted(start, tmp_path):
    shop = Shop(start, tmp_path, 0)
    shop.store("old")
    restart_empty(shop.shard("{b}"))

    shop.mend("lost-data")

    assert shop.gateway("MGET", *TAGS) == [b"old"] * 3


def test_another_archive_gives_new_nodes_its_users(start, tmp_path):
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    old = Recommended(start, tmp_path / "old", 0)
    old.store("old")
    kill(*old.nodes)
    new = Recommended(start, tmp_path / "new", 0)

    new.run("recover", "--yes", "--from", old.archive.url)

    assert new.gateway("MGET", *TAGS) == [b"old"] * 3 and logs_in(new, "app", old.password("app"))


def test_an_old_snapshot_and_a_late_time_do_not_hide_a_loss(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    cluster.store("old")
    assert [cluster.call(node, "SAVE") for node in cluster.nodes] == ["OK"] * 3
    cluster.store("new")
    kill(*cluster.nodes)
    for node in cluster.nodes:
        shutil.rmtree(node.folder / "appendonlydir")
        node.start()
    wait_for(lambda: all("lost-data" in findings(cluster, node) for node in cluster.nodes), 30)
    while_empty = f"{moment():.3f}"
    cluster.archive.catch_up()

    cluster.run("recover", "--yes", "--to", while_empty)

    assert cluster.gateway("MGET", *TAGS) == [b"new"] * 3


def test_a_loss_from_before_the_archive_does_not_keep_another_shard_down(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    cluster.store("old")
    restart_empty(emptied := cluster.shard("{b}"))
    wait_for(lambda: "lost-data" in findings(cluster, emptied[0]), 30)
    for node in cluster.nodes:
        node.stop()
        shutil.rmtree(node.folder / "archive-spool")
    shutil.rmtree(cluster.archive.path)
    for node in cluster.nodes:
        node.start()
    cluster.store("new")
    kill(*cluster.shard("{c}"))

    assert "only a later run" in cluster.run("recover", "--yes").stdout

    assert cluster.gateway("MGET", *TAGS) == [b"new"] * 3 and "lost-data" in findings(cluster, emptied[0])
    assert "from before their loss" in cluster.run("recover", "--yes", code=1).stderr


def test_a_node_without_its_manifest_keeps_its_log(start):
    node = start("apus", "--appendonly", "yes", cluster=True)
    node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for_value("OK", lambda: node.call("SET", "key", "value"))
    node.stop()
    (node.folder / "dump.rdb").unlink(missing_ok=True)
    manifest = node.folder / "appendonlydir/appendonly.aof.manifest"
    manifest.unlink()

    assert node.launch().wait() == 1 and "`file NAME seq 1 type b`" in node.log()

    manifest.write_text("file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n")
    node.start()
    wait_for_value(b"value", lambda: node.call("GET", "key"))


def test_a_loss_outlasts_its_cluster_and_can_be_accepted(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    cluster.store("old")
    restart_empty(cluster.shard("{b}"))
    wait_for(lambda: "lost-data" in findings(cluster, cluster.shard("{b}")[0]), 30)
    cluster.archive.catch_up()
    replace_all(cluster)

    cluster.run("recover", "--yes")
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3

    before = f"{moment():.3f}"
    cluster.archive.catch_up()
    restart_empty(cluster.shard("{c}"))
    assert "Give up the keys" in cluster.run("recover", "--yes", "--without-data").stdout
    assert cluster.gateway("EXISTS", *TAGS) == 2 and "lost-data" not in findings(cluster, cluster.shard("{c}")[0])

    cluster.archive.catch_up()
    cluster.run("recover", "--yes", "--to", before)
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3
    assert "Nothing needs to change" in cluster.run("recover", "--yes", "--to", before).stdout


def test_new_nodes_become_the_same_cluster_and_survive_their_own_loss(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"
    changes = [
        ("ACL", "SETROLE", "reader", "+get", "~*"),
        ("ACL", "SETUSER", "app", "resetpass", ">present", "role=reader"),
        ("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu"),
        ("CONFIG", "SET", "single-shard-databases", "3"),
        ("FUNCTION", "LOAD", library),
        ("FT.CREATE", "books", "PREFIX", 1, "book:", "SCHEMA", "title", "TEXT"),
        ("FT.DICTADD", "brands", "apus"),
        ("HSET", "book:1", "title", "swift"),
    ]
    assert not any(is_error(cluster.gateway(*words)) for words in changes)
    cluster.store("old")
    before = f"{moment():.3f}"
    assert cluster.gateway("ACL", "DELUSER", "metrics") == 1
    cluster.archive.catch_up()
    replace_all(cluster)
    while_empty = f"{moment():.3f}"

    plan = cluster.run("recover", "--yes", "--to", before).stdout
    replace_all(cluster)
    cluster.run("recover", "--yes")

    assert all(name in plan for name in ("app", "metrics", "reader", "maxmemory-policy", "single-shard-databases"))
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3
    assert logs_in(cluster, "app", "present")
    assert not any(logs_in(cluster, user, cluster.password(user)) for user in ("app", "metrics"))
    for name, value in (("maxmemory-policy", b"allkeys-lfu"), ("single-shard-databases", b"3")):
        assert [cluster.call(node, "CONFIG", "GET", name)[1] for node in cluster.nodes] == [value] * 3
    assert cluster.gateway("FCALL", "one", 0) == 1 and cluster.gateway("FT.DICTDUMP", "brands") == [b"apus"]
    assert cluster.gateway("FT.SEARCH", "books", "swift", "NOCONTENT") == [1, b"book:1"]
    assert "cannot be restored" in cluster.archive.run("verify", "--to", while_empty, code=1).stderr


@pytest.mark.parametrize("is_lost", [False, True])
def test_new_nodes_can_keep_their_configuration(start, tmp_path, is_lost):
    cluster = Recommended(start, tmp_path, 0)
    assert cluster.gateway("ACL", "SETUSER", "later", "on", ">secret") == "OK"
    assert cluster.gateway("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu") == "OK"
    assert cluster.gateway("FT.CREATE", "books", "PREFIX", 1, "book:", "SCHEMA", "title", "TEXT") == "OK"
    cluster.store("old")
    kill(*cluster.nodes)
    for path in cluster.archive.objects("definitions") if is_lost else []:
        path.unlink()
    cluster.start_all()
    if is_lost:
        assert "Pass --keep-configuration" in cluster.run("recover", "--yes", code=1).stderr

    done = cluster.run("recover", "--yes", "--keep-configuration")

    assert ("indexes may be missing" in done.stdout + done.stderr) == is_lost
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3
    assert is_lost or cluster.gateway("FT._LIST") == ["books"]
    assert logs_in(cluster, "app", cluster.password("app")) and not logs_in(cluster, "later", "secret")
    assert cluster.call(cluster.nodes[0], "CONFIG", "GET", "maxmemory-policy")[1] == b"noeviction"


def test_a_lost_shard_returns_without_the_definitions_of_the_archive(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    assert cluster.gateway("FT.CREATE", "books", "PREFIX", 1, "{b}:", "SCHEMA", "title", "TEXT") == "OK"
    assert cluster.gateway("HSET", "{b}:1", "title", "swift") == 1
    cluster.store("old")
    kill(*cluster.shard("{b}"))
    for path in cluster.archive.objects("definitions"):
        path.write_bytes(b"damaged")

    cluster.run("recover", "--yes")

    assert cluster.gateway("FT.SEARCH", "books", "swift", "NOCONTENT") == [1, b"{b}:1"]


@pytest.mark.parametrize("is_in_inventory", [False, True])
def test_the_plan_warns_of_missing_objects_and_tells_the_age(start, tmp_path, monkeypatch, is_in_inventory):
    clock = WrongClock(tmp_path)
    monkeypatch.setenv("LD_PRELOAD", clock.environment["LD_PRELOAD"])
    cluster = Recommended(start, tmp_path, 0)
    cluster.store("old")
    early, bases = cluster.archive.objects("log"), cluster.archive.objects("base")
    cluster.store("missing")
    missing = set(cluster.archive.objects("log")).difference(early)
    cluster.store("new")
    if is_in_inventory:
        # A new inventory covers all objects that are older than a minute.
        for node in cluster.nodes:
            node.stop()
        for name in ("inventory", "report"):
            (cluster.archive.path / name).unlink(missing_ok=True)
        clock.set(600)
        for node in cluster.nodes:
            node.start()
        wait_for((cluster.archive.path / "inventory").exists, 30)
    kill(*cluster.nodes)
    # A node that has restarted may have uploaded a base, which would bridge the gap.
    for path in missing | set(cluster.archive.objects("base")).difference(bases):
        path.unlink()
    clock.set(3 * 3600)
    cluster.start_all()

    plan = cluster.run("recover", "--yes").stdout

    assert "objects before it are missing. `apus archive verify` names them" in plan and "are 3 hours old" in plan
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3


def test_a_replica_goes_on_with_a_warning_if_the_archive_is_gone(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1)
    cluster.store("old")
    kill(cluster.shard("{b}")[0], cluster.shard("{c}")[0])

    done = cluster.run("recover", "--yes", "--from", f"file://{tmp_path}/elsewhere")

    assert "may have newer data than the nodes, but cannot be read" in done.stdout + done.stderr
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3


def test_new_nodes_without_their_store_do_not_pass_for_a_healthy_cluster(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    cluster.store("old")
    kill(*cluster.nodes)
    away = cluster.archive.path.rename(tmp_path / "away")
    cluster.archive.path.touch()
    cluster.start_all()

    assert "cannot find out whose archive" in cluster.run("recover", "--yes", code=1).stderr

    cluster.archive.path.unlink()
    away.rename(cluster.archive.path)
    cluster.run("recover", "--yes")
    assert cluster.gateway("MGET", *TAGS) == [b"old"] * 3


def test_new_secrets_keep_the_operator_and_the_replicas_in(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1)
    cluster.store("old")
    former = {user: cluster.password(user) for user in ("admin", "app")}
    kill(*cluster.nodes)
    cluster.write_files()
    cluster.start_all()

    assert "also keeps the password" in cluster.run("recover", "--yes").stdout

    assert all(logs_in(cluster, *login) for login in former.items())
    assert not logs_in(cluster, "app", cluster.password("app"))
    for node in cluster.nodes:
        cluster.call(node, "CLIENT", "KILL", "TYPE", "replica")
    wait_for_value(4, lambda: cluster.gateway("SETRANGE", "{b}", 3, "s"), 30)


@covers("lowered-quorum")
def test_a_lowered_quorum_outlasts_a_restart_and_rises_by_itself(start, tmp_path):
    cluster = Shop(start, tmp_path, 1, "--replica-write-quorum", 1)
    cluster.store("old")
    primary, replica = cluster.shard("{b}")
    kill(replica)
    assert "rises by itself" in cluster.run("recover", "--yes").stdout
    assert cluster.gateway("SET", "{b}", "alone") == "OK"

    primary.stop()
    primary.start()
    wait_for_value("OK", lambda: cluster.gateway("SET", "{b}", "again"), 30)
    cluster.remedy("lowered-quorum", "Start new nodes")

    replica = cluster.add()
    wait_for(lambda: "lowered-quorum" not in findings(cluster, primary), 60)
    kill(replica)
    wait_for(lambda: "too-few-replicas" in findings(cluster, primary), 30)


def test_a_later_run_fences_an_earlier_one(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    keys = [f"{{b}}{number}" for number in range(20000)]
    assert cluster.gateway("MSET", *(word for key in keys for word in (key, "old"))) == "OK"
    cluster.archive.catch_up()
    kill(*cluster.shard("{b}"))
    entry = cluster.living[0]
    words = tool.command(["recover", "--node", entry, *cluster.login, "--yes", "--tier-dir", tmp_path])

    with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as first:
        wait_for(lambda: cluster.call(entry, "CONFIG", "GET", "cluster-recovery")[1], 60, 0.002)
        first.send_signal(signal.SIGSTOP)
        try:
            cluster.run("recover", "--yes")
            assert cluster.gateway("SET", keys[0], "new") == "OK"
        finally:
            first.send_signal(signal.SIGCONT)
        assert "has taken the recovery over" in first.communicate()[1]

    assert cluster.gateway("MGET", *keys) == [b"new"] + [b"old"] * (len(keys) - 1)


def test_the_archive_wins_only_against_a_copy_that_lacks_changes(start, tmp_path):
    cluster = Recommended(start, tmp_path, 1, "--replica-write-quorum", 0)
    cluster.store("old")
    (first, behind), (second, current) = cluster.shard("{b}"), cluster.shard("{c}")
    for replica in (behind, current):
        replica.stop()
    assert cluster.call(first, "SET", "{b}", "new") == "OK"
    cluster.archive.catch_up()
    kill(first, second)
    for replica in (behind, current):
        replica.start()

    plan = cluster.run("recover", "--yes").stdout

    assert f"come from {current.host}:{current.port}" in plan and plan.count("come from the archive") == 1
    assert cluster.gateway("MGET", "{b}", "{c}") == [b"new", b"old"]


def test_a_lack_of_room_is_found_before_a_node_is_forgotten(start, tmp_path):
    cluster = Recommended(start, tmp_path, 0)
    for number in range(40):
        assert cluster.gateway("SETRANGE", f"{{b}}{number}", 1 << 20, "x") == (1 << 20) + 1
    cluster.archive.catch_up()
    kill(*cluster.shard("{b}"))
    for node in cluster.living:
        assert cluster.call(node, "CONFIG", "SET", "maxmemory", "30mb", "maxmemory-policy", "allkeys-lru") == "OK"

    refusal = cluster.run("recover", "--yes", code=1).stderr

    assert "--allow-evictions" in refusal and "same command" not in refusal
    assert cluster.info(cluster.living[0])["cluster_known_nodes"] == "3"
