"""`apus cluster delete` removes all keys with a pattern and no others, also while the cluster changes."""

import contextlib
import signal

import pytest

import tool
from gateways import TAGS, SharedCluster, fields
from wire import wait_for

pytestmark = pytest.mark.apus_only

DELETE = ("delete", "--match", "old:*", "--node")
KEPT = sorted(f"new:{tag}".encode() for tag in TAGS)


@pytest.fixture(scope="module")
def shared(lasting):
    return SharedCluster(lasting, 6, "--single-shard-databases", 8, workers=2)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def fill(wire, database=0):
    keys = [*KEPT, b"old:\xff\n", *(f"old:{tag}{number}" for tag in TAGS for number in range(333))]
    assert wire.pipeline([("SELECT", database), ("MSET", *(word for key in keys for word in (key, 1)))]) == ["OK"] * 2
    return wire


def names(wire):
    return sorted(wire.call("KEYS", "*"))


@contextlib.contextmanager
def held_deletion(cluster):
    """Runs the tool, and holds it at its first write to the first shard. The other shards are done by then."""
    held, *others = cluster.primaries
    held.call("CLIENT", "PAUSE", 60_000, "WRITE")
    process = tool.launch(*DELETE, held, "--yes")
    try:
        wait_for(lambda: fields(held.call("INFO", "clients"))["blocked_clients"] == "1", 60)
        wait_for(lambda: not any(node.call("KEYS", "old:*") for node in others), 60)
        yield held, process
        output, _ = process.communicate(timeout=100)
        assert process.returncode == 0, output
    finally:
        process.kill()


@pytest.mark.parametrize("database", [0, 3, 8])
def test_it_counts_asks_and_deletes_in_one_database(cluster, database):
    wire, other = (fill(cluster.connect(cluster.nodes[0]), number) for number in (database, 1))
    words = (*DELETE, cluster.nodes[4].gateway.port, "--database", database)

    assert "Delete 1000 keys" in tool.result(*words, "--dry-run")["plan"][0]
    assert 'Examples: "old:' in tool.run(*words, answer="n\n", code=1).stdout
    assert wire.call("DBSIZE") == 1003
    assert "Deleted 1000 keys" in tool.run(*words, answer="y\n").stdout
    assert (names(wire), other.call("DBSIZE")) == (KEPT, 1003)
    assert "There is no key" in tool.run(*words).stdout


def test_it_finds_the_keys_on_both_nodes_of_an_open_slot(cluster):
    wire = fill(cluster.connect(cluster.nodes[0]))
    cluster.open_slot("{b}", 1)
    cluster.migrate("{b}", 1, ["old:{b}1", "new:{b}"])

    output = tool.run(*DELETE, cluster.nodes[0], "--yes").stdout

    cluster.close_slot("{b}", 1)
    assert names(wire) == KEPT and "Delete 1000 keys" in output and "Deleted 1000 keys" in output


def test_it_follows_keys_to_a_shard_that_it_has_scanned(cluster):
    wire = fill(cluster.connect(cluster.primaries[2]))

    with held_deletion(cluster) as (held, process):
        tool.pause(process)
        # The held commands run now. They delete the keys of one SCAN, and the shard has more.
        held.call("CLIENT", "UNPAUSE")
        cluster.change("atomic move")
        assert cluster.primaries[1].call("KEYS", "old:*")
        process.send_signal(signal.SIGCONT)

    assert names(wire) == KEPT


def test_it_outlasts_the_primary_that_is_its_entry(cluster):
    wire = fill(cluster.connect(cluster.primaries[2]))

    with held_deletion(cluster):
        cluster.crash(0)

    assert names(wire) == KEPT


@pytest.mark.parametrize("kind", ["apus", "redis"])
def test_it_works_on_a_single_server_and_reports_refusals(start, kind):
    node = start(kind)
    node.call("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+@all", "-unlink")
    with node.wire() as wire:
        fill(wire)

        assert "out of range" in tool.run(*DELETE, node, "--database", 99, code=1).stderr
        assert "NOPERM" in tool.run(*DELETE, node, "--user", "reader", "--yes", code=1).stderr
        tool.run(*DELETE, node, "--yes")

        assert names(wire) == KEPT
