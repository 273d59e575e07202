"""The feed goes on when a shard fails over again before its new primary has begun a timeline."""

import pytest

from archives import Archive
from gateways import fields, role
from standbys import commands, form, lines
from test_data_position import FILES, position, replicate
from wire import wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]

OPTIONS = (*FILES["aof"], "--repl-diskless-sync-delay", 0)
NO_PINGS = ("--repl-ping-replica-period", 10**9)


def has_caught_up(replica, primary):
    seen = role(replica)
    is_linked = seen.get("master_link_status") == "up" and seen["master_port"] == str(primary.port)
    return is_linked and position(replica)[2] == position(primary)[2]


@pytest.mark.parametrize("way", ["continues", "copies"])
def test_a_replica_keeps_the_timeline_under_an_heir_that_has_never_served(start, tmp_path, way):
    archive = Archive(tmp_path)
    options = (*archive.options, *OPTIONS, "--repl-ping-replica-period", 1, "--cluster-node-timeout", 60_000)
    primary, *voters, heir, last = form(start, 3, *options, spares=2)
    replicas = [heir, last] if way == "continues" else [heir]
    for replica in replicas:
        replicate(replica, primary)
        replica.wait_for_rewrite()
    # The heir forgets the contacts of its time as a primary.
    heir.restart()
    heir.wait_for_link()
    assert primary.wire().pipeline([("INCR", "{b}"), ("WAITAOF", 1, len(replicas), 20_000)])[1] == [1, len(replicas)]
    last.kill()
    assert primary.wire().pipeline([("INCR", "{b}"), ("WAIT", 1, 20_000)]) == [2, 1]
    archive.catch_up()
    timeline = position(primary)[1]
    primary.kill()

    # The heir gets no lease from these nodes.
    for voter in voters:
        voter.pause()
    assert heir.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
    last.start()
    if way == "copies":
        wait_for(lambda: "master" in last.flags(heir.id))
        replicate(last, heir)
    wait_for(lambda: has_caught_up(last, heir), 30)
    uptime = int(fields(heir.call("INFO", "server"))["uptime_in_seconds"])
    wait_for(lambda: int(fields(heir.call("INFO", "server"))["uptime_in_seconds"]) > uptime + 1, what="a PING is due")
    assert position(last)[1] == position(heir)[1] == timeline
    assert fields(heir.call("INFO", "stats"))["sync_full"] == str(int(way == "copies"))
    heir.kill()
    last.wait_for_rewrite()
    last.restart()
    assert last.call("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
    for voter in voters:
        voter.resume()
    wait_for_value(3, lambda: last.call("INCR", "{b}"), 30)

    assert commands(lines(archive)) == ["INCR {b}"] * 3


def test_two_failovers_without_a_change_need_no_full_copy(start):
    primary, replica = form(start, 1, *OPTIONS, *NO_PINGS, spares=1)
    replicate(replica, primary)
    replica.wait_for_rewrite()
    assert primary.wire().pipeline([("SET", "key", 1), ("WAIT", 1, 10_000)]) == ["OK", 1]

    for node in replica, primary:
        former = primary if node is replica else replica
        assert node.call("CLUSTER", "FAILOVER") == "OK"
        wait_for(lambda node=node, former=former: has_caught_up(former, node), 30)

    assert fields(primary.call("INFO", "stats"))["sync_full"] == "1"


def test_an_heir_that_restarts_without_a_change_goes_on(start):
    options = (*OPTIONS, *NO_PINGS, "--replica-write-quorum", 1)
    primary, heir = form(start, 1, *options, spares=1)
    replicate(heir, primary)
    heir.wait_for_rewrite()
    wait_for_value(1, lambda: primary.call("INCR", "n"), 30)
    assert heir.call("CLUSTER", "FAILOVER") == "OK"
    wait_for(lambda: has_caught_up(primary, heir), 30)
    assert primary.call("CONFIG", "SET", "cluster-replica-no-failover", "yes") == "OK"

    heir.restart()

    wait_for_value(2, lambda: heir.call("INCR", "n"), 30)
