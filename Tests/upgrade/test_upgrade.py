"""Replaces the program of each node of a running cluster as docs/operations.md says, while a client writes.

APUS_EARLIER is the command that starts the earlier version.
"""

import os
import shlex
import threading
import time

import pytest
import redis

import nodes
from wire import wait_for

EARLIER = shlex.split(os.environ["APUS_EARLIER"])
LISTS = [f"list:{number}" for number in range(30)]


class Member(nodes.ClusterNode):
    """A node whose program can be chosen for each start."""

    def start_as(self, command):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(nodes, "APUS", command)
            return self.start()

    def stop(self, *arguments):
        self.wait_for_rewrite()
        return super().stop(*arguments)

    def replication(self):
        return self.client().info("replication")


class Appender(threading.Thread):
    """Appends increasing numbers to lists, and notes those that were acknowledged."""

    def __init__(self, members):
        super().__init__(daemon=True)
        addresses = [redis.cluster.ClusterNode(*member.address) for member in members]
        self.client = redis.RedisCluster(startup_nodes=addresses, socket_timeout=10, dynamic_startup_nodes=False)
        self.acknowledged = []
        self.is_done = threading.Event()
        self.start()

    def run(self):
        number = 0
        while not self.is_done.is_set():
            number += 1
            try:
                self.client.rpush(LISTS[number % len(LISTS)], number)
                self.acknowledged.append(number)
            except (redis.RedisError, redis.exceptions.RedisClusterException):
                time.sleep(0.01)

    def wait_for_progress(self):
        count = len(self.acknowledged)
        wait_for(lambda: len(self.acknowledged) > count + 300, 60, what="the client writes")


@pytest.fixture(params=[("no", 1), ("yes", 2)], ids=["rdb, one worker", "aof, two workers"])
def members(request, tmp_path):
    append_only, workers = request.param
    options = ["--appendonly", append_only, "--save", "3600 1", "--cluster-node-timeout", 5000]
    members = [Member("apus", tmp_path / str(index), *options, workers=workers) for index in range(6)]
    try:
        for member in members:
            member.start_as(EARLIER)
        nodes.join(members[:3])
        for replica in members[3:]:
            members[0].meet(replica)
        nodes.wait_for_cluster(members)
        for primary, replica in zip(members[:3], members[3:], strict=True):
            assert replica.call("CLUSTER", "REPLICATE", primary.id) == "OK"
        settle(members)
        yield members
    finally:
        for member in members:
            member.kill()


def settle(members):
    def has_all_replicas():
        linked = sum(member.replication().get("master_link_status") == "up" for member in members)
        known = {sum("slave" in line[2] for line in member.nodes().values()) for member in members}
        return {linked, *known} == {len(members) - 3}

    wait_for(has_all_replicas, 60, what="all but the three primaries are replicas")
    nodes.wait_for_cluster(members)


def takes_over(replica):
    """Makes one attempt. It ends after five seconds if too many voters have only just started."""
    assert replica.call("CLUSTER", "FAILOVER") == "OK"
    deadline = time.monotonic() + 6
    while replica.replication()["role"] != "master" and time.monotonic() < deadline:
        time.sleep(0.02)
    return replica.replication()["role"] == "master"


def replace_all(members, command, appender):
    """Restarts the replicas, lets each take over, and restarts the former primaries."""
    replicas = [member for member in members if member.replication()["role"] == "slave"]
    primaries = [member for member in members if member not in replicas]

    def restart(member):
        assert member.stop() == 0
        member.start_as(command)
        settle(members)
        appender.wait_for_progress()

    for replica in replicas:
        restart(replica)
    for replica in replicas:
        wait_for(lambda replica=replica: takes_over(replica), 30, what="the replica takes over")
        settle(members)
    for primary in primaries:
        restart(primary)


def versions(members):
    """The programs that the members run. Between two releases, both report the same number."""
    return {member.client().info()["executable"] for member in members}


def test_an_upgrade_and_the_way_back_lose_no_write(members):
    earlier = versions(members)
    appender = Appender(members)
    try:
        appender.wait_for_progress()
        replace_all(members, nodes.APUS, appender)
        assert not versions(members) & earlier
        replace_all(members, EARLIER, appender)
        assert versions(members) == earlier
    finally:
        appender.is_done.set()
        appender.join()

    stored = {int(number) for key in LISTS for number in appender.client.lrange(key, 0, -1)}
    assert set(appender.acknowledged) - stored == set()
