"""Search in a cluster: each node answers for all shards, and each document counts once while slots move."""

import itertools
import signal
import time

import pytest

import tool
from gateways import Repeater, SharedCluster, is_error, start_member
from nodes import give_out_slots, wait_for_cluster
from search_model import Model, pairs
from search_queries import PATIENCE, VAMANA, found, rectangle, related, run
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, workers=workers)


@pytest.fixture
def cluster(shared, request):
    for cluster in shared.lend(request):
        cluster.primaries[0].gateway.call("FLUSHALL")
        yield cluster


@pytest.fixture
def model(cluster):
    model, wire = Model(5), cluster.connect(cluster.replica(1))
    model.change(wire, 300)
    assert wire.call(*model.creation()) == "OK"
    model.change(wire, 300)
    return model


def test_each_node_answers_on_both_ports(cluster, model):
    writer = cluster.connect(cluster.primaries[0])
    for node in cluster.nodes:
        for port in node, node.gateway:
            model.change(writer, 20)
            with port.wire() as wire:
                model.check(wire)
                assert pairs(wire.call("FT.INFO", "i"))["num_docs"] == len(model.documents)


@pytest.mark.parametrize("kind", ["failover", "atomic move", "move key by key", "crash"])
def test_results_are_exact_while_a_slot_gets_another_primary(cluster, model, kind):
    """One client writes and asks in turn. No write can be lost in a crash, because it then only asks."""
    wire = cluster.connect(cluster.primaries[2])

    def step(_):
        model.change(wire, 0 if kind == "crash" else 3)
        model.check(wire)

    with Repeater(step):
        cluster.change(kind)


def test_a_half_migrated_slot_counts_once(cluster, model):
    wire, moving = cluster.connect(cluster.replica(2)), sorted(key for key in model.documents if "{b}" in key)
    cluster.open_slot("{b}", 1)
    cluster.migrate("{b}", 1, moving[::2])
    # MIGRATE has stored this key, but not yet removed it.
    assert cluster.primaries[0].call("MIGRATE", *cluster.primaries[1].address, moving[1], 0, 10_000, "COPY") == "OK"

    for _ in range(10):
        model.check(wire)

    assert cluster.primaries[0].call("MIGRATE", *cluster.primaries[1].address, moving[1], 0, 10_000, "REPLACE") == "OK"
    cluster.close_slot("{b}", 1)


def test_a_missing_shard_gives_an_error_and_no_partial_result(cluster, model):
    cluster.configure("gateway-timeout", 300)
    cluster.wait_for_replicas()
    cluster.primaries[1].kill()

    assert is_error(cluster.primaries[0].call("FT.SEARCH", "i", "*"))

    cluster.primaries[0].call("CONFIG", "SET", "gateway-timeout", 30_000)
    cluster.fail_over(1, "TAKEOVER")
    model.check(cluster.connect(cluster.primaries[0]))


def test_definitions_reach_a_node_that_was_down(cluster, model):
    absent = cluster.replica(0)
    absent.kill()
    assert cluster.primaries[1].call("FT.CREATE", "j", "SCHEMA", "g", "TAG") == "OK"
    assert cluster.primaries[2].call("FT.DROPINDEX", "i") == "OK"

    absent.start()
    wait_for_value(["j"], lambda: absent.call("FT._LIST"))
    cluster.wait_for_rest()
    cluster.fail_over(0)

    assert absent.call("FT.SEARCH", "j", "@g:{red}", "LIMIT", 0, 0) == [
        cluster.primaries[1].call("FT.AGGREGATE", "j", "@g:{red}", "LIMIT", 0, 0)[0]
    ]
    assert absent.call("FT.SEARCH", "j", "*", "LIMIT", 0, 0) == [absent.gateway.call("DBSIZE")]


def test_only_a_flush_of_all_shards_removes_the_definitions(cluster, model):
    node = cluster.primaries[0]
    node.call("FLUSHALL")
    model.documents = {key: document for key, document in model.documents.items() if "{c}" in key or "{a}" in key}
    model.check(cluster.connect(node))

    assert node.gateway.call("FLUSHALL") == "OK"
    assert [member.call("FT._LIST") for member in cluster.nodes] == [[]] * 6


def test_documents_are_dropped_on_all_shards(cluster, model):
    node = cluster.replica(2)
    others = node.gateway.call("DBSIZE") - len(model.documents)

    assert node.gateway.call("FT.DROPINDEX", "i", "DD") == "OK"

    cluster.wait_for_replicas()
    assert sum(member.call("DBSIZE") for member in cluster.nodes) == 2 * others
    assert node.call("FT.SEARCH", "i", "*") == "i: no such index"


def test_rights_and_cursors_hold_across_shards(cluster, model):
    wire = cluster.connect(cluster.primaries[0])
    assert wire.call("ACL", "SETUSER", "reader", "reset", "on", "nopass", "+@search", "%R~d:{[ab]}*") == "OK"
    wire.call("AUTH", "reader", "any")
    model.check(wire, lambda key: key[3] in "ab")

    (_, *rows), cursor = wire.call("FT.AGGREGATE", "i", "*", "LOAD", 1, "@__key", "WITHCURSOR", "COUNT", 7)
    while cursor:
        (_, *more), cursor = wire.call("FT.CURSOR", "READ", "i", cursor)
        rows += more
    assert sorted(key.decode() for _, key in rows) == sorted(key for key in model.documents if key[3] in "ab")


@pytest.mark.parametrize("kind", ["failover", "atomic move"])
def test_a_cursor_reads_each_document_once_after_a_change_of_owner(cluster, model, kind):
    wire = cluster.connect(cluster.primaries[2])
    (_, *rows), cursor = wire.call("FT.AGGREGATE", "i", "*", "LOAD", 1, "@__key", "WITHCURSOR", "COUNT", 7)

    cluster.change(kind)

    while cursor:
        (_, *more), cursor = wire.call("FT.CURSOR", "READ", "i", cursor)
        rows += more
    assert sorted(key.decode() for _, key in rows) == sorted(model.documents)


def test_an_entry_node_gets_no_more_rows_than_its_budget_allows(cluster):
    entry, wire = cluster.primaries[0], cluster.connect(cluster.primaries[0])
    wire.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    wire.pipeline([("HSET", number, "n", number, "t", "x" * 4000) for number in range(600)])
    wire.pipeline([("TS.ADD", f"s{number}", 1, 1, "LABELS", "a", "b", "c", "x" * 4000) for number in range(600)])
    entry.call("CONFIG", "SET", "query-memory-limit", "1mb")

    replies = [
        wire.call("FT.SEARCH", "i", "*", "LIMIT", 0, 600),
        wire.call("TS.MGET", "WITHLABELS", "FILTER", "a=b"),
        wire.call("FT.AGGREGATE", "i", "*", "LOAD", "*", "WITHCURSOR", "COUNT", 20),
    ]
    entry.call("CONFIG", "SET", "query-memory-limit", 0)

    assert ["query-memory-limit" in reply for reply in replies] == [True, True, False]
    assert wire.call("FT.CURSOR", "DEL", "i", replies[2][1]) == "OK"


class TestOptions:
    KEYS = ("{b}1", "{c}1", "{a}1")

    def test_each_node_answers_for_all_shards(self, cluster):
        gateway = cluster.primaries[0].gateway
        assert run(gateway, "FT.CREATE i SCHEMA t TEXT PHONETIC dm:en s GEOSHAPE") == "OK"
        for key, text in zip([*self.KEYS, "{a}2"], ["john", "john", "joan", "mary"], strict=True):
            gateway.call("HSET", key, "t", text, "s", "POINT(1 1)")
        assert [run(cluster.primaries[1], "FT.DICTADD names jo jonx"), run(gateway, "FT.DICTDEL names jonx")] == [2, 1]
        suggestions = [[b"0.5", b"john"], [b"0.25", b"joan"], [b"0", b"jo"]]

        for node in gateway, cluster.primaries[2], cluster.replica(1):
            assert run(node, "FT.SPELLCHECK i jon|mary TERMS INCLUDE names") == [["TERM", b"jon", suggestions]]
            assert run(node, "FT.DICTDUMP names") == [b"jo"]
            assert sorted(found(node, "jon")) == sorted(self.KEYS)
            assert len(related(node, "within", rectangle(0, 0, 2, 2))) == 4
            score, lines = run(node, "FT.SEARCH i mary NOCONTENT WITHSCORES EXPLAINSCORE")[2]
            assert lines[0] == f"Final BM25 : words BM25 {float(score):.2f} * document score 1.00"

    def test_spelling_shows_only_the_words_of_readable_keys(self, cluster):
        gateway = cluster.primaries[0].gateway
        run(gateway, "FT.CREATE i SCHEMA t TEXT", "HSET {b}1 t open", "HSET {a}1 t oven")
        assert run(gateway, "ACL SETUSER reader on nopass ~{b}* +@search") == "OK"

        reply = run(cluster.primaries[1], "AUTH reader x", "FT.SPELLCHECK i oven")

        assert reply == [["TERM", b"oven", [[b"1", b"open"]]]]
        run(gateway, "ACL DELUSER reader")

    def test_a_temporary_index_expires_only_when_all_shards_are_idle(self, cluster):
        """A node in `import-mode` counts as in use. Unlike repeated writes, that does not depend on speed."""
        gateway, busy = cluster.primaries[0].gateway, cluster.primaries[2]
        for key in *self.KEYS, "{b}other":
            gateway.call("HSET", key, "t", "x")
        assert busy.call("CONFIG", "SET", "import-mode", "yes") == "OK"
        assert run(gateway, "FT.CREATE i TEMPORARY 0 PREFIX 3 {a}1 {b}1 {c}1 SCHEMA t TEXT") == "OK"

        def vote_count():
            return (busy.folder / "nodes.conf.shared").read_bytes().count(b"idle:")

        wait_for(lambda: vote_count() >= 2, PATIENCE)
        assert (run(gateway, "FT._LIST"), run(gateway, "DBSIZE")) == (["i"], 4)

        assert busy.call("CONFIG", "SET", "import-mode", "no") == "OK"

        for node in cluster.nodes:
            wait_for_value([], lambda node=node: run(node, "FT._LIST"), PATIENCE)
        wait_for_value([b"{b}other"], lambda: run(gateway, "KEYS *"), PATIENCE)
        wait_for_value([1, 0, 0], lambda: [run(cluster.replica(shard), "DBSIZE") for shard in range(3)], PATIENCE)

    def test_an_import_keeps_a_temporary_index_in_use(self, start, cluster):
        source = start("apus", "--repl-diskless-sync-delay", 0, "--import-mode", "yes")
        run(source, "FT.CREATE i TEMPORARY 5 SCHEMA t TEXT", "HSET a t x1")
        process = tool.launch("import", source, "--node", cluster.primaries[0], "--flush", "--yes")
        try:
            assert any("Press Ctrl-C" in line for line in process.stdout)

            time.sleep(7)

            assert found(cluster.primaries[0], "x1") == ["a"]
        finally:
            process.send_signal(signal.SIGINT)
            process.communicate(timeout=60)

    def test_the_tool_imports_the_options_and_the_dictionaries(self, start, cluster):
        source, gateway = start("apus", "--repl-diskless-sync-delay", 0), cluster.primaries[0].gateway
        run(source, f"FT.CREATE i TEMPORARY 9000 SCHEMA t TEXT PHONETIC dm:en s GEOSHAPE FLAT v {VAMANA}")
        run(source, "HSET a t John", "FT.DICTADD names jo")

        tool.run("import", source, "--node", cluster.primaries[0], "--flush", "--until-idle", "--yes")

        assert run(gateway, "FT._DEFINITION i") == run(source, "FT._DEFINITION i")
        assert (found(gateway, "jon"), run(gateway, "FT.DICTDUMP names")) == (["a"], [b"jo"])


def test_a_node_that_joins_gets_the_definitions(start):
    first, second = start_member(start), start_member(start)
    give_out_slots([first])
    wait_for_cluster([first])
    assert first.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT") == "OK" and first.call("HSET", "k", "t", "word") == 1

    second.meet(first)

    wait_for_value([1, b"k"], lambda: second.call("FT.SEARCH", "i", "word", "NOCONTENT"))


def test_dictionaries_outlast_the_shards_that_got_them(start, workers):
    first, second = (start_member(start, "--appendonly", "yes", workers=workers) for _ in range(2))
    give_out_slots([first])
    second.meet(first)
    wait_for_cluster([first, second])
    assert run(first.gateway, "FT.DICTADD names jo ann") == 2

    tool.run("move", "0-99", "--to", second, "--node", first, "--yes")
    assert run(second, "MULTI", "FT.DICTDUMP names", "EXEC") == [[b"ann", b"jo"]]
    run(first, "MULTI", "FT.DICTADD names max", "EXEC")
    tool.run("move", "100-16383", "--to", second, "--node", first, "--yes")
    second.restart()

    wait_for_value([b"ann", b"jo", b"max"], lambda: run(second, "FT.DICTDUMP names"))


@pytest.mark.parametrize("shard_count", [1, 2])
def test_without_a_secret_only_one_shard_can_search(start, shard_count):
    nodes = [start("apus", cluster=True) for _ in range(shard_count)]
    give_out_slots(nodes)
    for one, other in itertools.combinations(nodes, 2):
        one.meet(other)
    wait_for_cluster(nodes)

    replies = [nodes[0].call("FT.CREATE", "i", "SCHEMA", "t", "TEXT"), nodes[0].call("FT.SEARCH", "i", "*")]

    assert replies == ["OK", [0]] if shard_count == 1 else all("needs cluster-secret" in reply for reply in replies)


def test_the_tool_restores_and_imports_definitions(start, cluster, model, tmp_path):
    node, access = cluster.primaries[0], cluster.connect(cluster.primaries[1])
    tool.run("backup", tmp_path / "backup", "--node", node)
    access.pipeline([("FT.DROPINDEX", "i"), "FT.CREATE i SCHEMA other TAG".split()])

    tool.run("restore", tmp_path / "backup", "--node", node, "--flush", "--yes")
    model.check(access)

    old, model = start("apus"), Model(6)
    with old.wire() as wire:
        wire.call(*model.creation())
        model.change(wire, 100)
    tool.run("import", old, "--node", node, "--flush", "--until-idle", "--yes")
    model.check(access)
