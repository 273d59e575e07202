"""A node with a full or hung disk, or with a process that stalls, is named, and gives its role to a fit replica."""

import contextlib
import itertools
import os
import subprocess

import pytest

from gateways import Repeater
from nodes import wait_for_cluster
from recommended import Recommended
from sickness import sick_disk, stalling, with_sick_disks
from wire import Wire, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


class Ward(Recommended):
    def findings(self, node):
        return self.info(node)["cluster_findings"].split(",")

    def is_primary(self, node):
        return self.call(node, "ROLE")[0] == b"master"

    def events(self, node):
        return str(self.call(node, "CLUSTER", "EVENTS"))

    @contextlib.contextmanager
    def counting(self, entry):
        """Increments the key `b` through a gateway, and checks at the end that no acknowledged write is lost."""
        counts = [0]

        def step(_):
            if isinstance(reply := self.call(entry, "INCR", "b", port=entry.gateway_port), int):
                assert reply > counts[-1]
                counts.append(reply)

        with Repeater(step):
            wait_for(lambda: len(counts) > 1)
            yield
            seen = len(counts)
            wait_for(lambda: len(counts) > seen, 30, what="writes resume")


@pytest.fixture
def ward(start, tmp_path):
    def form(*options, replicas=2):
        cluster = Ward(with_sick_disks(start, tmp_path), tmp_path, replicas, *options)
        cluster.wait_for_roll()
        return cluster

    return form


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "call", "path"),
    [
        ("hang", "any", "/"),
        ("hang", "write", "appendonly"),
        ("hang", "sync", "archive-spool"),
        ("hang", "open", "nodes.conf"),
        ("hang", "rename", "nodes.conf"),
        ("full", "write", "nodes.conf"),
        ("full", "write", "archive-spool"),
    ],
)
def test_a_primary_with_a_sick_disk_is_named_and_replaced(ward, kind, call, path):
    cluster = ward()
    primary, *replicas = cluster.shard("b")

    with cluster.counting(replicas[0]), sick_disk(primary, kind, call, path):
        wait_for(lambda: "sick-disk" in cluster.findings(primary), 30, 0.2)
        wait_for(lambda: any(map(cluster.is_primary, replicas)), 30, 0.2)
        wait_for(lambda: not cluster.is_primary(primary))
        assert "resigns, because" in cluster.events(cluster.shard("a")[0])

    wait_for(lambda: "sick-disk" not in cluster.findings(primary), 30, 0.2)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["hang", "full"])
def test_a_primary_with_a_sick_tier_is_named_and_replaced(ward, kind):
    cluster = ward("--maxmemory", "16mb", "--tier-dir", "tier")
    primary, *replicas = cluster.shard("b")
    numbers = itertools.count()

    def is_named():
        """The tier shows its fault only when values go there. These writes may hang or fail."""
        with contextlib.suppress(OSError), Wire((primary.host, primary.port), 0.5) as wire:
            writes = [("SET", f"{{b}}{next(numbers)}", os.urandom(10_000)) for _ in range(100)]
            wire.pipeline([("AUTH", "app", cluster.password("app")), *writes])
        return "is sick" in cluster.events(replicas[0])

    with sick_disk(primary, kind, "write", ".tier"):
        wait_for(is_named, 40, 0.1)
        wait_for(lambda: any(map(cluster.is_primary, replicas)), 30, 0.2)
        assert "resigns, because" in cluster.events(replicas[0])


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")
def test_a_primary_on_a_disk_that_is_really_full_is_replaced(start, tmp_path):
    def start_on_small_disk(*options, **keywords):
        node = start(*options, **keywords)
        mount = 'mount -t tmpfs -o size=256m tmpfs "$PWD" && cd "$PWD" && exec "$@"'
        node.prefix = ["unshare", "--mount", "sh", "-c", mount, "-"]
        return node

    if subprocess.run(["unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", tmp_path], check=False).returncode:
        pytest.skip("this machine allows no mounts")
    cluster = Ward(start_on_small_disk, tmp_path)
    cluster.wait_for_roll()
    primary, *replicas = cluster.shard("b")

    with cluster.counting(replicas[0]):
        filler = f"/proc/{primary.process.pid}/cwd/filler"
        subprocess.run(["dd", "if=/dev/zero", f"of={filler}", "bs=4096"], check=False, capture_output=True)
        wait_for(lambda: any(map(cluster.is_primary, replicas)), 30, 0.2)

    assert "resigns, because it cannot write to its disk" in cluster.events(replicas[0])


def test_without_a_write_quorum_a_resignation_loses_no_write(ward):
    cluster = ward(replicas=1)
    primary, replica = cluster.shard("b")

    with cluster.counting(replica), sick_disk(primary, "hang", "sync"):
        wait_for(lambda: cluster.is_primary(replica), 40, 0.2)


def test_a_primary_stays_if_its_replicas_have_the_same_fault(ward):
    cluster = ward()
    shard = cluster.shard("b")

    with cluster.counting(shard[1]), contextlib.ExitStack() as stack:
        for node in shard:
            stack.enter_context(sick_disk(node, "hang", "sync"))
        wait_for(lambda: "because no replica is fit" in cluster.events(shard[0]), 30, 0.2)
        assert cluster.is_primary(shard[0])


def test_a_voter_with_a_hung_disk_keeps_the_leases_of_the_others(ward):
    cluster = ward("--cluster-autopilot-replace-sick", "no", replicas=1)
    (hung, _), (dead, successor), (healthy, _) = (cluster.shard(key) for key in "abc")

    with sick_disk(hung, "hang"):
        dead.kill()
        wait_for(lambda: cluster.info(healthy)["cluster_slots_fail"] != "0", 30, 0.2)
        wait_for(lambda: "sick-disk" in cluster.findings(hung), 30, 0.2)
        assert cluster.call(healthy, "SET", "c", 1) == "OK"
        assert not cluster.is_primary(successor), "a vote that is not saved must not count"
        assert "Cluster state changed: fail" not in healthy.log().rpartition("Cluster state changed: ok")[2]

    wait_for(lambda: cluster.is_primary(successor), 40, 0.2)


def test_two_primaries_that_die_together_are_replaced(ward):
    cluster = ward()

    for primary in [cluster.shard(key)[0] for key in "ab"]:
        primary.kill()

    for key in "abc":
        wait_for_value("OK", lambda key=key: cluster.gateway("SET", key, 1), 40, 0.2)


def test_a_replica_that_stalls_is_not_waited_for(ward):
    cluster = ward()
    primary, replica, _ = cluster.shard("b")

    with stalling(replica, 0.4):
        wait_for(lambda: "its process runs only now and then" in cluster.events(primary), 30, 0.2)
        for _ in range(10):
            assert b"missing_nodes:1" in cluster.call(primary, "INFO", port=primary.gateway_port)
        digest = cluster.call(primary, "SCRIPT", "LOAD", "return 7", port=primary.gateway_port)

    assert cluster.call(replica, "EVALSHA", digest, 0, port=replica.gateway_port) == 7


def test_the_metrics_name_the_files_that_hang(start, tmp_path):
    node = with_sick_disks(start, tmp_path)("apus", "--appendonly", "yes")

    def seconds(part):
        [line] = [line for line in node.call("METRICS").decode().splitlines() if f'wait_seconds{{part="{part}"' in line]
        return float(line.split()[-1])

    with sick_disk(node, "hang", "write"):
        node.call("SET", "a", 1)
        wait_for(lambda: seconds("append-only-file") > 0.5)
        assert seconds("tier") == 0

    wait_for_value(0, lambda: seconds("append-only-file"))


def test_no_read_waits_for_the_save_by_which_a_node_tries_its_hung_disk(start, tmp_path):
    node = with_sick_disks(start, tmp_path)("apus", "--appendonly", "yes", "--cluster-node-timeout", 1000, cluster=True)
    node.add_slots(0, 16383)
    wait_for_cluster([node])

    def read(wire):
        # A read is nearly always waiting when the tick begins in which the node finds itself sick.
        return Repeater(lambda _: replies.update(wire.pipeline([("CLUSTER", "MYID")] * 3000)))

    replies = set()
    with Wire(node.address, 30) as first, Wire(node.address, 30) as second, read(first), read(second):
        with sick_disk(node, "hang"):
            node.call("SET", "a", 1)
            node.wait_for_log("This node is sick", 30)
            assert node.call("CLUSTER", "SAVECONFIG").startswith("MISCONF")

    assert replies == {node.id.encode()}


def test_a_change_that_needs_a_full_disk_is_refused(start, tmp_path):
    node = with_sick_disks(start, tmp_path)("apus", cluster=True)
    node.add_slots(0, 100)

    with sick_disk(node, "full", "write", "nodes.conf"):
        assert node.call("CLUSTER", "SAVECONFIG").startswith("MISCONF")
        assert node.call("CLUSTER", "ADDSLOTS", 200).startswith("MISCONF This change needs nodes.conf")
        assert node.info()["cluster_slots_assigned"] == "101"

    node.wait_for_log("nodes.conf can be saved again")
    node.add_slots(101, 16383)
    node.restart()
    wait_for_cluster([node])


@pytest.mark.parametrize("way", ["drain", "SIGTERM"])
@pytest.mark.parametrize("place", [0, 1])
def test_a_primary_that_leaves_gives_its_role_to_the_fit_replica(ward, way, place):
    cluster = ward()
    primary, *replicas = cluster.shard("b")
    sick, fit = replicas[place], replicas[1 - place]

    with sick_disk(sick, "hang"):
        wait_for(lambda: all("is sick" in cluster.events(node) for node in cluster.nodes), 30, 0.2)
        assert cluster.call(sick, "CLUSTER", "FAILOVER").endswith("nodes.conf, which cannot be saved now")
        if way == "drain":
            assert cluster.call(primary, "CLUSTER", "DRAIN") == "OK"
        else:
            assert primary.stop() == 0
        wait_for(lambda: cluster.is_primary(fit), 30, 0.2)

    assert "No replica has taken over" not in primary.log() and "starts a failover" not in sick.log()


def test_a_primary_whose_disk_hangs_hands_over_at_sigterm(ward):
    cluster = ward("--cluster-autopilot-replace-sick", "no")
    primary, *replicas = cluster.shard("b")

    with cluster.counting(replicas[0]), sick_disk(primary, "hang"):
        wait_for(lambda: "sick-disk" in cluster.findings(primary), 30, 0.2)
        primary.process.terminate()
        wait_for(lambda: any(map(cluster.is_primary, replicas)), 30, 0.2)
        assert "Perform auto failover" in primary.log()

    assert primary.wait(60) == 0


def test_a_write_that_waits_for_a_hung_disk_gets_an_answer(ward):
    cluster = ward("--appendfsync", "always")
    primary, entry = cluster.shard("b")[0], cluster.shard("a")[1]

    with Wire((entry.host, entry.gateway_port), 40) as wire:
        wire.call("AUTH", "app", cluster.password("app"))
        with sick_disk(primary, "hang", "sync"):
            assert wire.call("INCR", "b").startswith("ERR The outcome of the write is unknown")
            wait_for(lambda: "sick-disk" in cluster.findings(primary), 30, 0.2)


def test_a_log_that_hangs_stops_nothing(start, tmp_path):
    node = with_sick_disks(start, tmp_path)("apus", cluster=True)
    log = tmp_path / "hanging.log"
    node.kill()
    node.options += ["--logfile", str(log), "--loglevel", "verbose"]
    node.launch()
    wait_for(lambda: log.exists() and "Ready to accept" in log.read_text())

    with sick_disk(node, "hang", "any", log.name):
        node.add_slots(0, 16383)
        wait_for_cluster([node])
        assert node.call("SAVE") == "OK"
        assert "Cluster state changed: ok" not in log.read_text()

    wait_for(lambda: "Cluster state changed: ok" in log.read_text())


def test_a_node_that_cannot_save_outlasts_moves_and_a_longer_timeout(ward):
    cluster = ward("--cluster-autopilot-replace-sick", "no", replicas=1)
    sick, other = cluster.shard("b")[0], cluster.shard("a")[0]
    sick_id, other_id = (cluster.call(node, "CLUSTER", "MYID") for node in (sick, other))

    with sick_disk(sick, "full", "write", "nodes.conf"):
        wait_for(lambda: all("is sick" in cluster.events(node) for node in cluster.nodes), 30, 0.2)
        refusal = cluster.call(sick, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", other_id)
        assert refusal.endswith("nodes.conf, which cannot be saved now")
        assert cluster.call(other, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 15495, 15495, "NODE", sick_id) == "OK"
        wait_for(lambda: "cannot be saved now" in str(cluster.call(other, "CLUSTER", "GETSLOTMIGRATIONS")))
        for node in cluster.nodes:
            assert cluster.call(node, "CONFIG", "SET", "cluster-node-timeout", 5000) == "OK"
        with cluster.counting(other):
            assert cluster.is_primary(sick)

    wait_for(lambda: "leaseTimeout 5000" in (sick.folder / "nodes.conf").read_text(), 30, 0.2)
