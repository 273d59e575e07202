"""Open transactions across shards in append-only files, RDB files and backups."""

import shutil
import time

import pytest

import tool
from gateways import TAGS, Repeater, SharedCluster, fields
from open_transactions import KEYS, NEW, OLD, Bank, OpenTransaction, states
from wire import wait_for

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 3, "--appendonly", "yes", "--appendfsync", "always", workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def rewrite(node, preamble):
    def is_done():
        state = fields(node.call("INFO", "persistence"))
        return state["aof_rewrite_in_progress"] == state["aof_rewrite_scheduled"] == "0"

    assert node.call("CONFIG", "SET", "aof-use-rdb-preamble", preamble) == "OK"
    assert "rewriting" in node.call("BGREWRITEAOF")
    wait_for(is_done, 20, what="the rewrite has ended")
    assert fields(node.call("INFO", "persistence"))["aof_last_bgrewrite_status"] == "ok"


def wait_for_disk(cluster, shard):
    """CLUSTER TRANSACTIONS can show a record that another worker has not logged yet.

    A write to the same slot waits for that worker, and its reply for the disk.
    """
    key = f"{TAGS[shard]}later"
    with cluster.primaries[shard].wire() as wire:
        assert wire.pipeline([("SET", key, 1), ("DEL", key)]) == ["OK", 1]


@pytest.mark.parametrize(
    "step, form, preamble",
    [
        ("reserved", "script", None),
        ("decided", "MULTI", None),
        ("decided", "script", "yes"),
        ("decided", "script", "no"),
    ],
)
def test_all_nodes_lose_power(cluster, step, form, preamble):
    """With `preamble`, the files are rewritten while the records are open."""
    transaction = OpenTransaction(cluster, form).stop(step)
    wait_for_disk(cluster, 1 if step == "reserved" else 0)
    for node in cluster.nodes if preamble else ():
        rewrite(node, preamble)

    for node in cluster.nodes:
        node.kill()
    transaction.participant.start()
    assert states(transaction.participant) == ["reserved"]
    for node in (cluster.nodes[0], cluster.nodes[2]):
        node.start()

    transaction.assert_whole_or_absent()


def test_redis_and_valkey_load_files_with_open_records(cluster, start):
    transaction = OpenTransaction(cluster, "script").stop_after_decision()
    copies = []

    def copy_files(*options):
        for node, key, value in [(transaction.home, KEYS[0], NEW), (transaction.participant, KEYS[1], OLD)]:
            for kind in ("redis8", "valkey"):
                peer = start(kind, *options, start=False)
                shutil.copytree(node.folder / "appendonlydir", peer.folder / "appendonlydir")
                shutil.copy(node.folder / "dump.rdb", peer.folder)
                copies.append((peer, key, value))

    for node in (transaction.home, transaction.participant):
        assert node.call("SAVE") == "OK"
        assert b"apus-transaction" in (node.folder / "dump.rdb").read_bytes()
    copy_files()
    copy_files("--appendonly", "yes")
    for node in (transaction.home, transaction.participant):
        rewrite(node, "no")
    copy_files("--appendonly", "yes")
    transaction.assert_success()

    for peer, key, value in copies:
        assert (peer.start().call("KEYS", "*"), peer.call("LRANGE", key, 0, -1)) == ([key.encode()], value)
        peer.kill()


def test_a_backup_waits_for_a_decided_transaction(cluster, tmp_path):
    transaction = OpenTransaction(cluster, "MULTI").stop_after_decision()

    with tool.launch("backup", tmp_path / "backup", "--node", cluster.nodes[2]) as backup:
        time.sleep(1)
        transaction.assert_success()
        output = backup.communicate(timeout=60)[0]

    assert backup.returncode == 0, output
    tool.run("restore", tmp_path / "backup", "--node", cluster.nodes[2], "--flush", "--yes")
    assert transaction.lists() == [NEW] * 3


def test_a_backup_of_a_running_bank_has_its_sum(cluster, tmp_path):
    bank, folders = Bank(cluster), [tmp_path / str(number) for number in range(3)]
    clients = [Repeater(bank.client(node)) for node in cluster.nodes]

    with clients[0], clients[1], clients[2]:
        for folder in folders:
            tool.run("backup", folder, "--node", cluster.nodes[0])

    for folder in folders:
        tool.run("restore", folder, "--node", cluster.nodes[0], "--flush", "--yes")
        balances = bank.balances(cluster.connect(cluster.nodes[0]))
        assert sum(balances) == 0 and any(balances), balances
        assert not any(map(states, cluster.nodes))
