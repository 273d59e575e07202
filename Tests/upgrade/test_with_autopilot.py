"""Upgrades a cluster with an autopilot, while a client writes. The earlier version must have the autopilot."""

import pytest

import nodes
import stored
import tool
from fleets import Fleet
from test_upgrade import EARLIER, LISTS, Appender, Member, versions
from wire import Wire, wait_for, wait_for_value

OPTIONS = ("--replica-write-quorum", 1, "--cluster-voters", "all", "--cluster-node-timeout", 5000)


class Cluster:
    """Six nodes of the earlier version with shared entries, arrays and vector sets, and a client that writes."""

    def __init__(self, folder, append_only, workers):
        self.folder = folder
        self.started = []
        #: The command for the next node that starts.
        self.command = EARLIER
        files = ("--appendonly", append_only, "--save", "3600 1")
        self.fleet = Fleet(self.start, 6, *OPTIONS, *files, workers=workers)
        self.appender = None

    def start(self, kind, *options, cluster, **keywords):
        member = Member(kind, self.folder / str(len(self.started)), *options, **keywords)
        self.started.append(member)
        return member.start_as(self.command)

    def form(self):
        first = self.fleet.add(6)[0]
        self.settle(3)
        for words in stored.SHARED:
            assert len(first.call("CLUSTER", "EVERYWHERE", *words)[1]) == 6
        for words in stored.ARRAYS_AND_VECTORS:
            stored.call_owner(self.members, *words)
        self.appender = Appender(self.members)
        self.appender.wait_for_progress()

    def end(self):
        if self.appender:
            self.appender.is_done.set()
        for member in self.started:
            member.kill()

    @property
    def members(self):
        return self.fleet.nodes

    def primaries(self):
        return [member for member in self.members if tool.is_primary(member)]

    def replicas(self):
        return [member for member in self.members if not tool.is_primary(member)]

    def settle(self, shard_count):
        """Waits until each shard has a linked replica, all nodes vote, and the client writes."""
        self.fleet.wait_for_shape(*[2] * shard_count)
        for replica in self.replicas():
            replica.wait_for_link(60)
        nodes.wait_for_cluster(self.members)
        count = str(len(self.members))
        wait_for(lambda: all(one.info()["cluster_voters_count"] == count for one in self.members), 60, what="all vote")
        if self.appender:
            self.appender.wait_for_progress()

    def restart(self, members, command):
        for member in members:
            assert member.stop() == 0
            member.start_as(command)
            self.settle(len(self.members) // 2)

    def swap_roles(self):
        for replica in self.replicas():
            tool.run("failover", replica, "--yes")
            self.settle(len(self.members) // 2)

    def replace_all(self, command):
        """Takes the steps of docs/operations.md#upgrade."""
        self.restart(self.replicas(), command)
        self.swap_roles()
        self.restart(self.replicas(), command)

    def lose_a_primary(self, spare_command):
        """Kills a primary that is not the coordinator. Its replica must take over, and get a new node as its own."""
        self.command = spare_command
        victim = max(self.primaries(), key=lambda member: member.id)
        (spare,) = self.fleet.add(1)
        wait_for(lambda: all(len(member.nodes()) == len(self.members) for member in self.members), 60, what="it joins")
        setting = ("CLUSTER", "EVERYWHERE", "CONFIG", "SET", "cluster-autopilot-replace-after")
        assert spare.call(*setting, 2)[5] == []

        victim.kill()
        self.members.remove(victim)

        self.settle(len(self.members) // 2)
        assert not tool.is_primary(spare)
        assert spare.call(*setting, 60)[5] == []

    def grow(self, command):
        self.command = command
        self.fleet.add(2)
        self.settle(len(self.members) // 2)

    def check(self):
        """Stops the client, and requires all of its acknowledged writes, and all that `form` has stored."""
        self.appender.is_done.set()
        self.appender.join()
        lists = [[int(number) for number in stored.call_owner(self.members, "LRANGE", key, 0, -1)] for key in LISTS]
        assert set(self.appender.acknowledged).difference(*lists) == set()
        assert all(numbers == sorted(numbers) for numbers in lists)
        stored.check_arrays_and_vectors(self.members)
        for member in self.members:
            assert member.call("CONFIG", "GET", "maxmemory-samples")[1] == b"7"
            assert member.call("AUTH", "reader", "secret") == "OK"
        assert {member.call("FCALL", "answer", 0) for member in self.primaries()} == {42}


@pytest.fixture
def cluster(request, tmp_path):
    cluster = Cluster(tmp_path, *getattr(request, "param", ("no", 1)))
    try:
        cluster.form()
        yield cluster
    finally:
        cluster.end()


def identities(members):
    return [(member.id, member.call("CLUSTER", "MYSHARDID")) for member in members]


@pytest.mark.parametrize("cluster", [("no", 1), ("yes", 2)], ids=["rdb, one worker", "aof, two workers"], indirect=True)
def test_an_upgraded_cluster_heals_and_can_go_back(cluster):
    earlier, before = versions(cluster.members), identities(cluster.members)

    cluster.replace_all(nodes.APUS)
    assert not versions(cluster.members) & earlier and identities(cluster.members) == before
    cluster.lose_a_primary(nodes.APUS)
    cluster.replace_all(EARLIER)

    assert versions(cluster.members) == earlier
    cluster.check()


def test_a_rolling_update_needs_only_readiness_and_opens_the_gateway(cluster):
    """Takes the steps of deploy/kubernetes.yaml: each node hands over, and the next one stops when it is ready."""
    for member in cluster.members:
        gateway_port = nodes.free_port()
        member.options += ["--gateway-port", str(gateway_port)]
        assert member.call("CONFIG", "SET", "shutdown-on-sigterm", "failover") == "OK"
        assert member.stop() == 0
        member.start_as(nodes.APUS)
        wait_for_value("none", lambda member=member: member.info()["cluster_ready_obstacle"], 60)

    cluster.settle(3)
    with Wire(("127.0.0.1", gateway_port), timeout=40) as gateway:
        assert gateway.call("MSET", "a", 1, "b", 2, "c", 3) == "OK"
        assert gateway.call("MGET", "a", "b", "c") == [b"1", b"2", b"3"]
    cluster.check()


def test_an_earlier_coordinator_heals_and_grows_a_mixed_cluster(cluster):
    cluster.restart(cluster.replicas(), nodes.APUS)
    assert not versions(cluster.primaries()) & versions(cluster.replicas())

    cluster.lose_a_primary(EARLIER)
    cluster.grow(nodes.APUS)

    cluster.check()


def test_an_upgraded_coordinator_heals_and_grows_a_mixed_cluster(cluster):
    earlier = versions(cluster.members)
    cluster.restart(cluster.replicas(), nodes.APUS)
    cluster.swap_roles()
    assert versions(cluster.replicas()) == earlier and not versions(cluster.primaries()) & earlier

    cluster.lose_a_primary(nodes.APUS)
    cluster.grow(EARLIER)

    cluster.check()


@pytest.mark.parametrize("cluster", [("no", 1), ("yes", 2)], ids=["rdb, one worker", "aof, two workers"], indirect=True)
def test_a_stopped_cluster_starts_whole_with_the_new_version(cluster):
    earlier, before = versions(cluster.members), identities(cluster.members)

    for member in cluster.primaries() + cluster.replicas():
        assert member.stop() == 0
    for member in cluster.members:
        member.start_as(nodes.APUS)

    cluster.settle(3)
    assert not versions(cluster.members) & earlier and identities(cluster.members) == before
    cluster.check()
