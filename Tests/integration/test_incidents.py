"""For each incident of docs/incidents.md on the set-up of `apus init`: an alert fires, `check` names the cause, and the
remedy helps."""

import contextlib
import json
import re
import time
from datetime import datetime

import pytest

from advice import Shop, covers, findings, paste
from alerting import firing, scrape
from gateways import TAGS, Repeater, multi
from recommended import kill, start_without_data
from sickness import sick_disk, stalling, with_sick_disks
from wire import Closed, command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]
#: The machine of a test has these without any incident.
OF_THE_MACHINE = {"one-host", "one-zone"}


@pytest.fixture(scope="module")
def shop(lasting, tmp_path_factory):
    folder = tmp_path_factory.mktemp("incidents")
    shop = Shop(with_sick_disks(lasting, folder), folder, 2, "--cluster-autopilot-replace-sick", "no")
    shop.wait_for_roll()
    return shop


def finding(shop, kind, phrase=""):
    def found():
        every = findings("--node", shop.living[0].gateway_port, *shop.login, name="check")
        return [each for each in every if each["kind"] == kind and phrase in each["text"]]

    return wait_for(found, 40, 0.5, kind)[0]


def alerts(shop, folder, *nodes):
    """The alerts of a state that lasts."""
    now = scrape(shop, *nodes)
    return firing(now, now, folder)


@contextlib.contextmanager
def repeating(shop, node, *commands):
    with shop.wire(node, node.gateway_port) as wire, Repeater(lambda _: wire.pipeline(commands)) as load:
        yield load


def top(shop):
    return json.loads(shop.run("top", "--count", 1, "--json").stdout)


def test_on_a_healthy_cluster_nothing_fires_and_no_tool_is_ranked(start, tmp_path):
    # A busy test machine is no incident.
    shop = Shop(start, tmp_path, 2, "--slowlog-log-slower-than", 2_000_000)
    shop.wait_for_roll()
    shop.store("value")
    wait_for(lambda: {each["kind"] for each in findings("--node", shop.nodes[0], *shop.login)} <= OF_THE_MACHINE, 30)
    # A new archive is `starting` for some seconds, which the alert outwaits, but this test would take for lasting.
    wait_for(lambda: all(b"archive_status:ok" in shop.call(node, "INFO", "archive") for node in shop.nodes), 40)

    with (
        Repeater(lambda _: (scrape(shop, shop.nodes[0]), time.sleep(0.1))),
        repeating(shop, shop.nodes[0], ("GET", "a")),
    ):
        picture = top(shop)

    assert alerts(shop, tmp_path) == set()
    assert picture["activity"]["commands"][0]["name"] == "get"
    assert "metrics" not in [each["name"] for each in picture["activity"]["commands"]]
    assert [row["name"] for row in picture["latency"]["clients"]] == ["gateway, spread"]


@covers("slow-replicas")
def test_slow_replicas(shop, tmp_path):
    primary, *replicas = shop.shard("b")
    entry = shop.shard("a")[0]
    before = scrape(shop, primary, entry)

    with repeating(shop, entry, ("SET", "b", 1)):
        with stalling(replicas[0], 0.4), stalling(replicas[1], 0.4):
            found = finding(shop, "slow-replicas", str(primary.port))
            after, rows = scrape(shop, primary, entry), top(shop)["latency"]["shards"]
        shop.lacks("slow-replicas")

    assert any(f"has waited for 127.0.0.1:{node.port}" in found["text"] for node in replicas)
    assert {"ApusSlowRequests", "ApusCauseOfSlowness"} <= firing(before, after, tmp_path)
    [row] = [row for row in rows if row["name"].endswith(str(primary.port))]
    assert row["longestPart"] == "quorum"


def test_a_slow_disk(shop, tmp_path):
    primary = shop.shard("b")[0]
    shop.set("appendfsync", "always")

    def sync_slowly(_):
        with sick_disk(primary, "hang", "sync", ".aof"):
            time.sleep(0.3)
        time.sleep(0.05)

    with repeating(shop, primary, ("SET", "b", 1)), Repeater(sync_slowly):
        found = finding(shop, "slow-disk", "SET of")
        assert "ApusCauseOfSlowness" in alerts(shop, tmp_path, primary)
        paste(found["remedy"])
        shop.lacks("slow-disk")


@covers("slow-requests")
def test_a_long_command(shop, tmp_path):
    primary = shop.shard("b")[0]
    script, count = "for i = 1, tonumber(ARGV[1]) do end", 1_000_000

    def microseconds():
        shop.call(primary, "SLOWLOG", "RESET")
        shop.call(primary, "EVAL", script, 1, "b", count)
        return max([entry[2] for entry in shop.call(primary, "SLOWLOG", "GET") if entry[3][0] == b"EVAL"], default=0)

    while min(microseconds(), microseconds()) < 150_000:
        count *= 2

    with repeating(shop, primary, ("EVAL", script, 1, "b", count)):
        found = finding(shop, "slow-requests", "commands take long")
        assert "ApusCauseOfSlowness" in alerts(shop, tmp_path, primary)

    assert "EVAL of" in found["text"]
    paste(found["remedy"])
    shop.lacks("slow-requests")


def test_a_contended_key(shop, tmp_path):
    """test_advice.py runs the remedy."""
    changes = [("SELECT", 2), *multi(*(("INCR", f"{{{tag}}}stock") for tag in "abc"))]
    with contextlib.ExitStack() as stack:
        for node in shop.nodes:
            stack.enter_context(repeating(shop, node, *changes))
        finding(shop, "contended-keys", 'stock" in database 2')

    assert "ApusCauseOfSlowness" in alerts(shop, tmp_path)


@covers("large-key")
def test_a_large_key_in_any_database(shop, tmp_path):
    with shop.wire(shop.nodes[0], shop.nodes[0].gateway_port) as wire:
        wire.pipeline([("SELECT", 5), ("SETRANGE", b"report\xff`", 33 << 20, "x")])
        found = finding(shop, "large-key", r'the string "report\xff\x60" in database 5')
        assert "ApusLargeKey" in alerts(shop, tmp_path)

        paste(found["remedy"])
        shop.lacks("large-key")
        wire.call("UNLINK", b"report\xff`")
    shop.set("large-key-size", "32mb")


def test_a_growing_queue(shop, tmp_path):
    shop.set("large-key-size", "2mb")
    with shop.wire(shop.nodes[0], shop.nodes[0].gateway_port) as wire:
        wire.pipeline([("SELECT", 9), *[("RPUSH", "jobs", *[bytes(1000)] * 100)] * 30])
        found = finding(shop, "large-key", 'the list "jobs" in database 9')
        assert "consumers" in found["remedy"] and "ApusLargeKey" in alerts(shop, tmp_path)

        wire.call("LPOP", "jobs", 2900)
        shop.lacks("large-key")
    shop.set("large-key-size", "32mb")


@covers("slow-reader")
def test_a_subscriber_that_does_not_read(shop, tmp_path):
    node = shop.nodes[0]
    with shop.wire(node, node.gateway_port) as subscriber, shop.wire(node, node.gateway_port) as publisher:
        subscriber.pipeline([("CLIENT", "SETNAME", "mailer"), ("SUBSCRIBE", "news")])

        def falls_behind():
            publisher.call("PUBLISH", "news", bytes(256 << 10))
            return int(shop.call(node, "CLIENT", "LIST", "NAME", "mailer").split(b" obl=")[1].split()[0]) > 2 << 20

        wait_for(falls_behind, 40, 0.01)
        found = finding(shop, "slow-reader", 'name "mailer"')
        assert "ApusSlowReader" in alerts(shop, tmp_path, node)

        paste(found["remedy"])
        shop.lacks("slow-reader")


@covers("many-clients")
def test_leaked_connections(shop, tmp_path):
    node = shop.nodes[0]
    shop.set("maxclients", 200)
    with contextlib.ExitStack() as stack:
        wire = stack.enter_context(shop.wire(node, node.gateway_port))
        wire.call("CLIENT", "SETNAME", "billing")
        while int(shop.call(node, "INFO", "clients").split(b"connected_clients:")[1].split()[0]) < 184:
            stack.enter_context(shop.wire(node, node.gateway_port)).call("CLIENT", "SETNAME", "billing")
        finding(shop, "many-clients", 'come from 127.0.0.1 (name "billing", user "admin")')
        assert "ApusNearClientLimit" in alerts(shop, tmp_path, node)
        group = top(shop)["activity"]["connections"][0]
        assert (group["name"], group["count"] > 150, group["memoryBytes"] > 150_000) == ("billing", True, True)

        consumer = stack.enter_context(shop.wire(node, node.gateway_port))
        consumer.call("CLIENT", "SETNAME", "billing")
        consumer.send(command("BLPOP", "invoices", 0))
        time.sleep(5)
        paste(shop.remedy("many-clients", "closes its idle ones").split("leaks")[1])
        shop.lacks("many-clients")
        assert shop.gateway("RPUSH", "invoices", "first") == 1 and consumer.read() == [b"invoices", b"first"]
        with pytest.raises((ConnectionError, Closed)):
            wire.send(command("PING"))
            wire.read()
    shop.set("maxclients", 10_000)


def test_a_lowered_quorum(start, tmp_path):
    """test_second_events.py runs the remedy."""
    shop = Shop(start, tmp_path, 1, "--replica-write-quorum", 1)
    shop.store("old")
    kill(shop.shard("{b}")[1])
    shop.run("recover", "--yes")

    finding(shop, "lowered-quorum")
    assert "ApusQuorumLowered" in alerts(shop, tmp_path)


@covers("lost-writes")
def test_an_election_beyond_the_write_quorum(start, tmp_path):
    shop = Shop(start, tmp_path, 2)
    shop.wait_for_roll()
    shop.store("old")
    (primary, replica, survivor), covered = shop.shard("{b}"), shop.shard("{c}")[0]
    before = time.time()
    kill(primary, replica, covered)
    after = time.time()
    for node in primary, replica, covered:
        shop.add(node.port)

    text = finding(shop, "lost-writes")["text"]
    wait_for_value([b"old"] * 3, lambda: shop.gateway("MGET", *TAGS), 60)

    assert [node for node in shop.living if "cluster_writes_lost_after" in shop.info(node)] == [survivor]
    assert before - 12 < datetime.fromisoformat(re.findall(r"after about (\S+Z)", text)[0]).timestamp() < after
    assert "may be lost" in survivor.log() and "ApusLostWrites" in alerts(shop, tmp_path, survivor)
    wait_for(lambda: all(len(shop.shard(tag)) == 3 for tag in TAGS), 60)
    wait_for(lambda: all(shop.info(node)["cluster_known_nodes"] == "9" for node in shop.living), 60)
    assert text in shop.run("recover", "--yes").stdout
    shop.mend("lost-writes")


def test_the_lost_writes_begin_where_a_lagging_replica_ends(start, tmp_path):
    shop = Shop(start, tmp_path, 2)
    shop.wait_for_roll()
    shop.store("old")
    primary, replica, survivor = shop.shard("{b}")
    time.sleep(2)  # The replica compares its offset at each heartbeat.
    survivor.pause()
    for _ in range(24):
        assert shop.call(primary, "SET", "{b}large", "x" * 2**20) == "OK"
    assert shop.call(primary, "SET", "{b}lost", 1) == "OK"
    acknowledged = time.time()
    time.sleep(2)
    kill(primary, replica)
    survivor.resume()
    start_without_data(primary, replica)

    reported = wait_for(lambda: shop.info(survivor).get("cluster_writes_lost_after"), 40, 0.2)

    assert acknowledged - 60 < int(reported) / 1000 < acknowledged
    wait_for_value(0, lambda: shop.call(survivor, "EXISTS", "{b}lost"), 30)


def test_a_half_changed_secret(start, tmp_path):
    shop = Shop(start, tmp_path, 0)
    file, node = shop.folder / "cluster-secret", shop.nodes[-1]
    file.write_text("a new secret, which only one node reads\n")
    assert shop.call(node, "CONFIG", "SET", "cluster-secret-file", str(file)) == "OK"

    remedy = shop.remedy("different-secret")
    wait_for(lambda: "ApusDifferentSecret" in alerts(shop, tmp_path), 30, 0.5)

    paste(remedy)
    shop.lacks("different-secret")
