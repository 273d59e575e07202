"""For clients and operators, a standby behaves as a replica, and a load balancer finds the side that leads."""

import re
import subprocess
from functools import partial

import pytest

import tool
from gateways import TAGS, Entry, fields, is_error
from nodes import ROOT, free_port
from standbys import catch_up, fails, form, wait_until
from test_standby_roles import Side, pair
from web import start_with_web
from wire import Closed, command, wait_for, wait_for_value

pytestmark = [pytest.mark.apus_only, pytest.mark.not_in_sample]


def with_web(start):
    return lambda _, *options, **keywords: start_with_web(start, *options, **keywords)


def await_probes(nodes, status):
    wait_for_value([status] * len(nodes), lambda: [node.web.get("/writable").status for node in nodes], 30)


def waiter(entry, line):
    wire = entry.wire()
    wire.send(command(*line.split()))
    return wire


def blocked_count(entry):
    return int(fields(entry.call("INFO", "clients"))["blocked_clients"])


def test_the_gateway_of_a_standby_gives_each_event_and_invalidation_once(start, tmp_path):
    east, west = pair(start, tmp_path, (0, 2), "--notify-keyspace-events", "KA")
    with west.entry.wire() as subscriber, west.entry.wire() as cache:
        subscriber.call("PSUBSCRIBE", "__keyspace@0__:*")
        cache.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), *(("GET", tag) for tag in TAGS)])

        for tag in TAGS:
            east.entry.call("SET", tag, 1)

        assert sorted(subscriber.read()[2] for _ in TAGS) == sorted(f"__keyspace@0__:{tag}".encode() for tag in TAGS)
        invalidated = []
        while len(invalidated) < len(TAGS):
            invalidated += cache.read()[1]
        assert sorted(invalidated) == sorted(tag.encode() for tag in TAGS)
        catch_up(west.node)
        assert subscriber.is_quiet() and cache.is_quiet()


@pytest.mark.parametrize(("shards", "change"), [(2, "switch"), (2, "promote"), (0, "switch"), (0, "promote")])
def test_the_waiting_clients_of_a_former_leader_are_sent_away(start, tmp_path, shards, change):
    east, west = pair(start, tmp_path, (shards, 0))
    for stream in ("{a}s", "{b}s"):
        east.entry.call("XGROUP", "CREATE", stream, "g", "$", "MKSTREAM")
    lines = ["BLPOP {a} {b} 0", "BLMOVE {a} {b} LEFT LEFT 0", "BZPOPMIN {b}z 0"]
    lines += ["XREADGROUP GROUP g c BLOCK 0 STREAMS {a}s {b}s > >"]
    writers = [waiter(east.entry, line) for line in lines]
    reader = waiter(east.entry, "XREAD BLOCK 0 STREAMS {a}s $")
    wait_for(lambda: blocked_count(east.entry) >= len(lines) + 1)
    subscriber, cache, plain = (east.entry.wire() for _ in range(3))
    subscriber.call("SUBSCRIBE", "news")
    cache.pipeline([("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("GET", "a")])

    tool.run(change, *([east.node] if change == "switch" else []), west.node, "--yes")

    wait_until(east.nodes[-1], lambda seen: seen["role"] != "none")
    for line, wire in zip(lines, writers, strict=True):
        assert str(wire.read()).startswith(("UNBLOCKED", "READONLY")), line
    assert subscriber.is_closed(30) and cache.is_closed(30) and plain.call("PING") == "PONG"
    if change == "switch":
        west.entry.call("XADD", "{a}s", "1-1", "a", 1)
        assert reader.read()[0][0] == b"{a}s"
    else:
        assert is_error(reader.read(), "UNBLOCKED")


@pytest.mark.parametrize("shards", [0, 2])
def test_a_standby_changes_only_its_own_users(start, tmp_path, shards):
    east = Side(start, tmp_path / "east", 0)
    for line in ("ACL SETROLE readers +get", "ACL SETUSER leaver on role=readers"):
        assert east.entry.call(*line.split()) == "OK"
    users = tmp_path / "users.acl"
    users.write_text("user operator on >word +@all\nuser copier on >word +@all\n")
    options = ("--aclfile", users, "--masteruser", "copier", "--standby-of", east.archive.url)
    west = Side(start, tmp_path / "west", shards, *options)
    wait_for(lambda: b"leaver" in west.entry.call("ACL", "USERS"), 30)
    ways = [(west.entry, ""), *([(west.node, ""), (west.node, "CLUSTER EVERYWHERE ")] if shards else [])]

    for entry, prefix in ways:
        for line in ("DELUSER leaver", "SETUSER leaver off", "SETUSER new", "SETROLE readers +set", "DELROLE readers"):
            assert is_error(entry.call(*f"{prefix}ACL {line}".split()), "READONLY"), line
        assert is_error(entry.call(*f"{prefix}FUNCTION DELETE any".split()), "READONLY")
        assert "apus cluster promote" in entry.call(*f"{prefix}CONFIG SET standby-of".split(), "")
    for name in ("default", "copier", "operator"):
        wait_for_value("OK", partial(west.entry.call, "ACL", "SETUSER", name, "-lolwut"), 30)

    east.entry.call("ACL", "SETUSER", "later")
    wait_for(lambda: b"later" in west.entry.call("ACL", "USERS"), 30)
    assert sum(b"-lolwut" in line for line in west.entry.call("ACL", "LIST")) == 3
    if not shards:
        assert "apus cluster promote" in west.node.call("REPLICAOF", "NO", "ONE")
        wait_for(lambda: "later" in users.read_text())
        saved = users.read_text()
        users.write_text(saved.replace("user leaver on", "user leaver off"))
        assert "user leaver" in west.node.call("ACL", "LOAD")
        users.write_text(saved.replace("user operator on", "user operator off"))
        assert west.node.call("ACL", "LOAD") == "OK"
    tool.run("promote", west.node, "--yes")
    wait_for_value(1, partial(west.entry.call, "ACL", "DELUSER", "leaver"), 30)


def test_a_standby_waits_for_the_databases_of_a_swap(start, tmp_path):
    east = Side(start, tmp_path / "east", 0)
    west = start("apus", "--standby-of", east.archive.url, "--appendonly", "yes", "--databases", 2)
    east.entry.call("SET", "a", 1)
    catch_up(west)

    east.entry.call("SWAPDB", 0, 5)

    fails(west, "uses database 5")
    west.options[west.options.index("--databases") + 1] = "16"
    assert catch_up(west.restart())["copies"] == "1"
    assert west.wire().pipeline([("DBSIZE",), ("SELECT", 5), ("GET", "a")]) == [0, "OK", b"1"]


@pytest.mark.parametrize("shards", [(0, 0), (0, 2), (2, 2), (2, 0)])
def test_an_index_without_an_initial_scan_lacks_no_document(start, tmp_path, shards):
    east, west = pair(start, tmp_path, shards)
    lines = ["HSET old t word", "FT.CREATE i SKIPINITIALSCAN SCHEMA t TEXT", "HSET new t word"]

    east.entry.wire().pipeline([line.split() for line in lines])

    def found(side):
        return sorted(side.entry.call("FT.SEARCH", "i", "word", "NOCONTENT")[1:])

    assert found(east) == [b"new"]
    # Only between single servers does an index have its exact place among the changes.
    wait_for_value([b"new"] if shards == (0, 0) else [b"new", b"old"], partial(found, west), 30)


def test_a_change_of_roles_that_would_evict_needs_force(start, tmp_path):
    east = Side(start, tmp_path / "east", 0, "--appendonly", "yes")
    limits = ("--maxmemory-policy", "allkeys-lru", "--database-maxmemory", "0 100kb", "--databases", 4)
    west = Side(start, tmp_path / "west", 0, "--standby-of", east.archive.url, *limits)
    east.entry.wire().pipeline([("SET", number, "x" * 10_000) for number in range(100)])
    catch_up(west.node)

    for words in (["switch", east.node, west.node], ["promote", west.node]):
        refusal = tool.run(*words, "--yes", code=1).stderr
        assert "evict keys" in refusal and "--force" in refusal
    plan = tool.result("switch", east.node, west.node, "--force", "--dry-run")
    for phrase in ("Warning: ", "has 4 databases", "A crash can lose more"):
        assert phrase in " ".join(plan["remarks"])
    assert east.entry.call("SET", "a", 1) == "OK"

    west.node.call("CONFIG", "SET", "database-maxmemory", "")
    tool.run("switch", east.node, west.node, "--yes")

    assert west.entry.call("DBSIZE") == east.entry.call("DBSIZE") == 101


def test_each_node_of_the_leading_cluster_is_writable(start, tmp_path):
    start = with_web(start)
    east = Side(start, tmp_path / "east", 0)
    options = ("--archive-url", f"file://{tmp_path}/west", "--archive-interval", "200ms")
    west = form(start, 1, *options, "--repl-diskless-sync-delay", 0, "--standby-of", east.archive.url, spares=2)
    assert west[1].call("CLUSTER", "REPLICATE", west[0].id) == "OK"
    catch_up(west[1])
    await_probes(east.nodes, 200)
    await_probes(west, 503)
    assert is_error(west[2].gateway.call("ACL", "SETUSER", "new"), "READONLY")

    tool.run("switch", east.node, west[0], "--yes")

    await_probes(west, 200)
    await_probes(east.nodes, 503)
    subscriber = west[2].gateway.wire()
    subscriber.call("SUBSCRIBE", "news")

    tool.run("promote", east.node, "--yes")

    await_probes(east.nodes, 200)
    await_probes(west, 503)
    assert subscriber.is_closed(30)


def test_a_detached_standby_a_replica_and_a_new_node_are_not_writable(start, tmp_path):
    start = with_web(start)
    east, west = pair(start, tmp_path, (0, 2))
    others = [start("apus", "--replicaof", *east.node.address), start("apus", cluster=True)]

    tool.run("promote", west.node, "--detach", "--yes")

    wait_for_value("OK", partial(west.entry.call, "SET", "a", 1), 30)
    assert [node.web.get("/writable").status for node in (east.node, *west.nodes, *others)] == [200] + [503] * 4


def test_haproxy_follows_a_switch_with_the_recipe_of_the_manual(start, tmp_path):
    east, west = pair(with_web(start), tmp_path, (3, 3))
    recipe = re.search(r"```haproxy\n(.*?)```", (ROOT / "docs/standby.md").read_text(), re.DOTALL)[1]
    proxy = Entry(port := free_port())
    recipe = recipe.replace(":6379", f":{port}")
    for name, side in (("east", east), ("west", west)):
        for number, node in enumerate(side.nodes):
            place = f"127.0.0.1:{node.gateway.address[1]} port {node.web.port}"
            recipe = re.sub(rf"(server {name}{number}) .*", rf"\1 {place}", recipe)
    (tmp_path / "haproxy.cfg").write_text(recipe)

    def attempt(*words):
        try:
            return proxy.call(*words)
        except (OSError, Closed) as error:
            return error

    with subprocess.Popen(["/usr/sbin/haproxy", "-db", "-f", tmp_path / "haproxy.cfg"]) as process:
        try:
            for count, (source, standby) in enumerate([(east, west), (west, east)]):
                wait_for(lambda count=count: all(attempt("SET", "a", count) == "OK" for _ in range(12)), 30)
                idle = proxy.wire()
                assert idle.call("PING") == "PONG"

                tool.run("switch", source.node, standby.node, "--yes")

                assert idle.is_closed(30)
                wait_for_value("OK", partial(attempt, "SET", "b", count), 30)
                assert standby.entry.call("MGET", "a", "b") == [b"%d" % count] * 2
        finally:
            process.terminate()
