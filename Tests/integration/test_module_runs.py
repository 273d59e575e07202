"""Apus gives the replies of RedisBloom and RedisTimeSeries 8.8.0, follows their streams, and loads their files.

The runs are recorded. If APUS_TEST_MODULES names the two libraries, the tests make more runs, and try the way back.
"""

import gzip
import json
import os

import pytest

from module_runs import RECORDED_SEEDS, RECORDINGS, loading, record, replies, state
from test_unusual_primaries import primary  # noqa: F401
from wire import command, wait_for

pytestmark = pytest.mark.apus_only
MODULES = os.environ.get("APUS_TEST_MODULES", "").split()


@pytest.fixture(scope="module", params=range(40) if MODULES else RECORDED_SEEDS)
def run(request):
    if MODULES:
        return record(request.param, MODULES)
    return json.loads(gzip.decompress(RECORDINGS.read_bytes()))[request.param]


def test_commands_have_the_same_replies_and_results(start, run):
    node = start("apus", "--appendonly", "yes")

    found = zip(run["commands"], replies(node, run["commands"]), run["replies"], strict=True)

    assert [(words, own, wanted) for words, own, wanted in found if own != wanted] == []
    assert state(node) == run["state"]
    node.restart()
    assert state(node) == run["state"]


def test_a_replica_follows_the_stream(start, run, primary):  # noqa: F811
    node = start("apus", "--replicaof", "127.0.0.1", primary.port, workers=2)
    node.wait_for_link()

    primary.connection.sendall(run["stream"].encode("latin1") + command("SET", "done", 1))

    wait_for(lambda: node.call("EXISTS", "done"))
    assert "CRITICAL" not in node.log() and state(node) == run["state"]


def test_the_file_loads(start, run):
    node = start("apus", start=False)
    (node.folder / "dump.rdb").write_bytes(run["file"].encode("latin1"))

    node.start()

    assert state(node) == run["state"]


if MODULES:

    def test_the_modules_load_the_snapshot_and_follow_the_stream_of_apus(start, run):
        node = start("apus", "--repl-diskless-sync-delay", 0)
        replies(node, run["commands"][:500])
        replica = start("redis8", *loading(MODULES), "--replicaof", *node.address)
        replica.wait_for_link()

        replies(node, [*run["commands"][500:], ["SET", "done", "1"]])

        wait_for(lambda: replica.call("EXISTS", "done"))
        assert state(replica) == run["state"]
        # The module also logs a counter that is full, whoever its primary is.
        assert all("INCRBY overflow" in line for line in replica.log().splitlines() if "CRITICAL" in line)
