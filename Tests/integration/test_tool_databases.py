"""The tools follow `single-shard-databases`, copy single databases, and show where each one is."""

import contextlib

import pytest

import test_console
import tool
from archives import Archive, apus, moment
from browser import ENTER
from gateways import Cluster, Repeater, SharedCluster, multi, start_member
from nodes import free_port
from test_placement import KEYS, NAME, TAG
from web import Web
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
chromium, browser = test_console.chromium, test_console.browser
PROMPT = ("--repl-diskless-sync-delay", 0)


@pytest.fixture(scope="module")
def shared(lasting):
    return SharedCluster(lasting, 3, *PROMPT, f"--{NAME}", "8-9", "--noeviction-databases", "1,8", workers=2)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


def call(server, database, *words):
    with server.wire() as wire:
        assert wire.call("SELECT", database) == "OK"
        return wire.call(*words)


def fill(server, *databases):
    for database in databases:
        assert call(server, database, "MSET", *(word for key in KEYS for word in (key, database))) == "OK"


def filled(value):
    return dict.fromkeys(KEYS, value)


def contents(server):
    """Returns the numbers that the keys have, by database."""
    return {
        database: {
            key.decode(): int(value) if isinstance(value, bytes) else value  # An import may just have deleted it.
            for key, value in zip(keys, call(server, database, "MGET", *keys), strict=True)
        }
        for database in range(16)
        if (keys := call(server, database, "KEYS", "*"))
    }


def library(name, result=1):
    return f"#!lua name={name}\nredis.register_function('{name}', function() return {result} end)"


@contextlib.contextmanager
def following(source, node, *options):
    """Runs an import that repairs nothing, so that the block sees the effect of the stream."""
    with tool.launch("import", source, "--node", node, "--yes", "--no-verify", *options) as process:
        try:
            seen = ""
            while "changes are followed" not in seen:
                assert (line := process.stdout.readline()), seen
                seen += line
            yield process
        finally:
            process.kill()


def test_a_backup_and_an_import_reach_a_cluster_with_another_rule(cluster, start, tmp_path):
    source, other = cluster.nodes[0], Cluster([start_member(start, f"--{NAME}", "1,9") for _ in range(3)]).nodes[0]
    fill(source.gateway, 0, 1, 8, 9)
    expected = contents(source.gateway)
    tool.run("backup", tmp_path / "backup", "--node", source)
    assert "160 keys" in apus("check", "backup", tmp_path / "backup").stdout

    for target in (other, source):
        assert "Left out" not in tool.run("restore", tmp_path / "backup", "--node", target, "--flush", "--yes").stdout
        assert contents(target.gateway) == expected
    with following(source, other, "--flush"):
        call(source.gateway, 8, "MSET", *(word for key in KEYS for word in (key, 5)))
        wait_for_value(expected | {8: filled(5)}, lambda: contents(other.gateway))


def test_the_archive_follows_changes_of_the_rule_and_moves(cluster, start, tmp_path):
    archive = Archive(tmp_path)
    source = Cluster([start_member(start, *archive.options, f"--{NAME}", 3) for _ in range(3)])
    gateway, moments = source.nodes[0].gateway, {}
    archive.catch_up()

    def note():
        moments[moment()] = contents(gateway)

    fill(gateway, 0, 3, 8)
    note()
    assert call(gateway, 3, "FLUSHDB") == call(gateway, 8, "FLUSHDB") == gateway.call("CONFIG", "SET", NAME, 8) == "OK"
    fill(gateway, 3, 8)
    note()
    source.move_atomically(TAG, 1)
    note()
    source.open_slot(TAG, 2)
    assert call(source.nodes[1], 8, "MIGRATE", *source.nodes[2].address, "", 8, 10_000, "KEYS", *KEYS[:9]) == "OK"
    moments[moment()] = {number: filled(number) for number in (0, 3, 8)}
    tool.run("check", source.nodes[0], "--fix", "--yes", code=3)
    note()
    archive.catch_up()

    for time, expected in moments.items():
        assert contents(archive.restore(cluster.nodes[0], time).gateway) == expected and expected[8] == filled(8)


def test_a_restore_of_some_databases_leaves_the_others_alone(cluster, start, tmp_path):
    source, node = start("apus", "--dir", tmp_path), cluster.nodes[0]
    fill(source, 0, 1, 2)
    source.call("RPUSH", "{a}list", "job")
    assert source.call("FT.CREATE", "theirs", "SCHEMA", "a", "TEXT") == source.call("SAVE") == "OK"
    fill(node.gateway, 0, 9)
    assert call(node.gateway, 8, "SET", "old", 1) == node.gateway.call("FT.CREATE", "ours", "SCHEMA", "a", "TEXT")

    pairs = ("--database", "0:8", "--database", "1:4")
    output = tool.run("restore", tmp_path / "dump.rdb", "--node", node, *pairs, "--flush", "--yes").stdout

    assert "Delete all keys of databases 4, 8 (1)" in output and "Left out: the search indexes" in output
    assert call(node.gateway, 8, "LPOP", "{a}list") == b"job"
    assert contents(node.gateway) == {0: filled(0), 4: filled(1), 8: filled(0), 9: filled(9)}
    assert node.gateway.call("FT.DROPINDEX", "ours") == "OK" and node.gateway.call("FT._LIST") == []


def test_a_full_cache_gives_way_to_a_protected_database(start, tmp_path):
    source = start("apus", "--dir", tmp_path)
    limits = ("--maxmemory", "30mb", "--maxmemory-policy", "allkeys-lru", "--noeviction-databases", 8)
    (node,) = tool.form(start, 1, "--cluster-databases", 16, *limits)
    for server, count in ((source, 50), (node, 400)):
        for number in range(count):
            server.call("SETRANGE", number, 100_000, "x")
    source.call("SAVE")
    words = ("restore", tmp_path / "dump.rdb", "--node", node, "--database", "0:8", "--flush", "--yes")

    assert "--allow-evictions" in tool.run(*words, code=1).stderr
    assert "Restored 50 keys, and compared" in tool.run(*words, "--allow-evictions").stdout


def test_an_import_follows_only_its_databases(cluster, start):
    source, node = start("redis", *PROMPT), cluster.nodes[0]
    fill(source, 0, 1, 2)
    fill(node.gateway, 0, 2)
    node.call("FUNCTION", "LOAD", library("ours"))
    steps = [
        (0, "INCR key0"),
        (2, "INCR key0"),
        (0, "MOVE key1 3"),
        (2, "MOVE key1 0"),
        (2, "COPY key2 new DB 1"),
        (0, "COPY key0 key3 DB 1 REPLACE"),
        (0, "SWAPDB 2 3"),
        (0, "FUNCTION FLUSH"),
        (2, "FLUSHDB"),
        (0, "FLUSHDB"),
        (5, "FLUSHALL"),
    ]

    with following(source, node, "--database", "0:8", "--database", "1:3") as process:
        for database, step in steps:
            assert call(source, database, *step.split())
            copied = {{0: 8, 1: 3}[number]: keys for number, keys in contents(source).items() if number < 2}
            wait_for_value({0: filled(0), 2: filled(2)} | copied, lambda: contents(node.gateway))
        source.call("SWAPDB", 0, 5)
        assert process.wait(30) == 1 and "SWAPDB" in process.stdout.read()

    source.call("FUNCTION", "LOAD", library("ours", 2))
    assert "another version" in tool.run("import", source, "--node", node, "--database", "0:8", code=1).stderr
    assert node.call("FCALL", "ours", 0) == 1 and node.call("FUNCTION", "FLUSH") == "OK"


def test_a_database_is_copied_within_its_cluster(cluster):
    node = cluster.nodes[0]
    fill(node.gateway, 0)
    with following(node, node, "--database", "0:8"):
        node.gateway.call("MSET", *(word for key in KEYS for word in (key, 5)))
        wait_for_value({0: filled(5), 8: filled(5)}, lambda: contents(node.gateway))

    with Repeater(lambda _: call(node.gateway, 1, "SET", "busy", 1)):
        done = tool.run("import", node, "--node", node, "--database", "8:9", "--flush", "--until-idle", "--yes")

    assert "Compared 40 keys" in done.stdout and "Copying again" not in done.stdout
    assert contents(node.gateway) == {0: filled(5), 1: {"busy": 1}, 8: filled(5), 9: filled(5)}


def test_bad_databases_change_nothing(cluster):
    node = cluster.nodes[0]
    fill(node.gateway, 0, 8)
    refusals = dict.fromkeys(["8", "0:", "a:8", "-1:8", "0:8:9", f"0:{2**64}"], "FROM:TO")
    refusals |= {"0:8 0:9": "twice", "0:8 1:8": "twice", "0:8 1:16": "database 16"}
    refusals |= dict.fromkeys(["0:0", "0:8 8:9"], "a source and a target")

    for pairs, text in refusals.items():
        options = [f"--database={pair}" for pair in pairs.split()]
        done = apus("cluster", "import", node.port, "--node", node.port, *options, "--flush", "--yes", code=None)
        assert done.returncode > 0 and text in done.stderr

    assert contents(node.gateway) == {0: filled(0), 8: filled(8)}


def test_status_shows_each_database(cluster):
    node, (first, second, _) = cluster.nodes[2], map(tool.address, cluster.nodes)
    fill(node.gateway, 1, 8)

    rows = [line.split() for line in tool.run("status", node).stdout.splitlines()]
    databases = tool.status(node)["databases"]

    assert ["0", "0", "all", "all", "no", "no", "0", "B", "none"] in rows
    assert ["8", "40", "1032", first, "yes", "no"] in [row[:6] for row in rows]
    assert [(each.pop("bytes") > 0, each.pop("isCache")) for each in databases] == [
        (has_keys, False) for has_keys in (False, True, True, False)
    ]
    assert databases == [
        {"number": 0, "keys": 0, "isProtected": False},
        {"number": 1, "keys": 40, "isProtected": True},
        {"number": 8, "keys": 40, "isProtected": True, "slot": 1032, "shard": first},
        {"number": 9, "keys": 0, "isProtected": False, "slot": 9225, "shard": second},
    ]


def test_the_console_shows_a_database_and_its_keys(start, browser):
    ports = [free_port() for _ in range(3)]
    nodes = Cluster([start_member(start, "--http-port", port, f"--{NAME}", 8) for port in ports]).nodes
    assert call(nodes[0].gateway, 8, "SET", "{a}job", "payload") == "OK"

    browser.open(Web(ports[1]).url)
    browser.wait_for(".databases td", tool.address(nodes[0]))
    for node in nodes:
        assert node.call("CONFIG", "SET", "database-maxmemory", "8 3mb") == "OK"
    assert call(nodes[0].gateway, 8, "SETRANGE", "{a}large", 1 << 20, "x") == (1 << 20) + 1
    browser.wait_for(".databases td", "3 MiB")
    browser.wait_for(".databases td", "1.3 MiB")  # The allocator rounds the block up to 1.25 MiB.
    assert call(nodes[0].gateway, 8, "DEL", "{a}large") == 1
    browser.open(Web(ports[2]).url + "/#/keys")
    browser.type("[name=database]", "8" + ENTER)
    browser.click(".keys button")

    browser.wait_for(".value", "payload")


def test_a_finding_names_contended_keys(cluster):
    def contend(node):
        wire = cluster.connect(node)
        wire.call("SELECT", 2)
        return Repeater(lambda _: wire.pipeline(multi(*(("INCR", f"{{{tag}}}`x`\n") for tag in "abc"))))

    with contextlib.ExitStack() as stack:
        for node in cluster.nodes * 3:
            stack.enter_context(contend(node))
        wait_for(lambda: any(node.call("CLUSTER", "CONTENTION") for node in cluster.nodes), 40)

    finding = next(each for each in tool.status(cluster.nodes[0])["findings"] if each["kind"] == "contended-keys")
    assert r'}\x60x\x60\n" in database 2' in finding["text"] and '--database "2:${TO:?}"' in finding["remedy"]
