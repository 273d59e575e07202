"""Search on one node: a model, every way in which keys change, rights, limits, files and replicas."""

import math
import random
import struct
import threading
import time

import pytest
from redis.commands.search import aggregation, field, reducers
from redis.commands.search.query import Query

from boxed import packed, random_vector
from gateways import is_error
from search_model import Model, pairs
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
DEBUG = ("--enable-debug-command", "yes")


def run(node, *lines):
    with node.wire() as wire:
        return [wire.call(*line.split()) for line in lines][-1]


def keys(node, query, *options):
    total, *found = node.call("FT.SEARCH", "i", query, "NOCONTENT", "LIMIT", 0, 1000, "DIALECT", 2, *options)
    assert total == len(found)
    return sorted(key.decode() for key in found)


def information(node):
    return pairs(node.call("FT.INFO", "i"))


def fill(node, count):
    script = "for n = 1, ARGV[1] do redis.call('HSET', 'k' .. n, 't', 'word' .. n % 100 .. ' all', 'n', n) end"
    node.call("EVAL", script, 0, count)


@pytest.mark.parametrize("is_json", [False, True], ids=["hashes", "json"])
def test_the_index_agrees_with_the_model(server, is_json):
    model = Model(1, is_json, key_count=1500)
    with server.wire() as wire:
        model.change(wire, 1000)
        assert wire.call(*model.creation()) == "OK"

        for count in [1, 2, 3, 10, 30, 300, 1500] * 6:
            model.change(wire, count)
            model.check(wire)


def test_keys_and_fields_that_expire_are_not_found(server):
    run(server, "FT.CREATE i SCHEMA t TEXT g TAG", "HSET a t x1", "HSET b t x1 g y", "HSET c t x1", "HSET d t x1")
    run(server, "DEBUG SET-ACTIVE-EXPIRE 0", "PEXPIRE a 30", "HPEXPIRE b 30 FIELDS 1 t", "HPEXPIRE c 30 FIELDS 1 t")
    time.sleep(0.06)
    found = keys(server, "x1"), keys(server, "@g:{y}")
    run(server, "DEBUG SET-ACTIVE-EXPIRE 1")

    assert found == (["d"], ["b"])
    wait_for_value(["b", "d"], lambda: keys(server, "*"))


def test_the_index_follows_payloads_and_databases(server):
    run(server, "FT.CREATE i SCHEMA t TEXT", "HSET a t x1", "HSET b t x1", "MOVE b 1")
    server.call("RESTORE", "c", 0, server.call("DUMP", "a"))
    assert keys(server, "x1") == ["a", "c"]

    run(server, "SWAPDB 0 1", "SELECT 1", "FLUSHDB")
    assert keys(server, "x1") == ["b"]
    assert run(server, "MULTI", "HSET d t x1", "FT.SEARCH i x1 LIMIT 0 0", "EXEC") == [1, [2]]
    assert server.call("EVAL", "return redis.call('FT.SEARCH', 'i', 'x1', 'LIMIT', 0, 0)", 0) == [2]
    assert run(server, "FLUSHDB", "FT._LIST") == []


def test_an_index_counts_towards_maxmemory_and_follows_eviction(start, workers):
    node = start("apus", "--maxmemory-policy", "allkeys-random", workers=workers)
    fill(node, 30_000)
    before = node.client().info("memory")["used_memory"]
    run(node, "FT.CREATE i SCHEMA t TEXT n NUMERIC", "FT.SEARCH i all")
    size = float(information(node)["total_index_memory_sz_mb"]) * 2**20

    wait_for(lambda: node.client().info("memory")["used_memory"] > before + size / 2)
    node.call("CONFIG", "SET", "maxmemory", before)
    wait_for(lambda: node.call("DBSIZE") < 30_000)
    node.call("CONFIG", "SET", "maxmemory", 0)
    assert run(node, "FT.SEARCH i all LIMIT 0 0") == [node.call("DBSIZE")]


def test_a_cache_with_a_large_index_keeps_its_size(start, workers):
    """The index takes twice the memory of the keys. Evictions must count what they will free there."""
    node = start("apus", "--maxmemory", "60mb", "--maxmemory-policy", "allkeys-lru", workers=workers)
    run(node, "FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE INT8 DIM 1024 DISTANCE_METRIC L2")
    sizes = []
    with node.wire() as wire:
        for batch in range(60):
            wire.pipeline([("HSET", f"{batch}:{n}", "v", "x" * 1024) for n in range(600)])
            sizes.append(wire.call("DBSIZE"))
            time.sleep(0.02)

    assert min(sizes[30:]) > 7000 and max(sizes) < 22_000, sizes


def test_readers_evict_no_key_from_a_cache(start, workers):
    node = start("apus", "--maxmemory-policy", "allkeys-lru", "--hz", 100, workers=workers)
    with node.wire(timeout=60) as wire:
        wire.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
        wire.pipeline([("HSET", number, "n", number, "t", "x" * 4000) for number in range(8000)])
        wire.call("FT.SEARCH", "i", "*")
        wire.call("CONFIG", "SET", "maxmemory", int(node.client().info("memory")["used_memory"] * 1.15))
        export = ("FT.AGGREGATE", "i", "*", "LOAD", "*")

        assert "query-memory-limit" in wire.call(*export, "SORTBY", 1, "@n", "WITHCURSOR")
        wire.call("CONFIG", "SET", "query-memory-limit", "200mb")
        assert wire.call(*export, "SORTBY", 1, "@n", "WITHCURSOR", "COUNT", 1)[1] > 0
        (_, *rows), cursor = wire.call(*export, "WITHCURSOR", "COUNT", 100)
        while cursor:
            (_, *more), cursor = wire.call("FT.CURSOR", "READ", "i", cursor)
            rows += more
            assert wire.call("SET", "visits", 1) == "OK"
            time.sleep(0.01)

        assert len(rows) == 8000 and wire.call("DBSIZE") == 8001
        assert node.client().info("search")["search_used_memory_queries"] > 32_000_000


def test_a_query_fails_if_its_database_is_replaced(server):
    fill(server, 40_000)
    run(server, "FT.CREATE i SCHEMA t TEXT", "FT.SEARCH i all", "CONFIG RESETSTAT")
    with server.wire(timeout=60) as wire:
        steps = ["APPLY", "upper(@t)", "AS", "x"] * 20
        wire.send(command("FT.AGGREGATE", "i", "*", "LOAD", 1, "@t", *steps, "GROUPBY", 0, "REDUCE", "COUNT", 0))
        wait_for(lambda: "cmdstat_ft.aggregate" in server.client().info("commandstats"), every=0.001)

        server.call("SWAPDB", 0, 1)

        assert is_error(reply := wire.read(), "TRYAGAIN") or reply[1][1] == b"40000"


def test_a_user_finds_only_the_keys_that_the_user_may_read(server):
    model = Model(2)
    with server.wire() as wire, server.wire() as reader:
        wire.pipeline([model.creation(), "ACL SETUSER reader reset on nopass +@search %R~d:{b}* %W~*".split()])
        model.change(wire, 500)
        reader.call("AUTH", "reader", "any")

        for _ in range(10):
            model.check(reader, lambda key: "{b}" in key)
        assert pairs(reader.call("FT.INFO", "i"))["num_docs"] == sum("{b}" in key for key in model.documents)
        _, cursor = wire.call("FT.AGGREGATE", "i", "*", "WITHCURSOR", "COUNT", 1)
        assert reader.call("FT.CURSOR", "READ", "i", cursor) == "Cursor not found"
        wire.call("ACL", "SETUSER", "reader", "resetkeys", "%R~*")
        assert is_error(reader.call("FT.DROPINDEX", "i", "DD"), "NOPERM")
        model.check(wire)


def test_a_heavy_query_lets_others_run_and_is_never_partial(server):
    fill(server, 40_000)
    server.call("CONFIG", "RESETSTAT")
    steps = ["APPLY", "sqrt(@n) + log(@n)", "AS", "x"] * 20
    heavy = ("FT.AGGREGATE", "i", "all", *steps, "GROUPBY", 0, "REDUCE", "COUNT", 0, "AS", "c")
    with server.wire(timeout=60) as wire:
        assert run(server, "FT.CREATE i SCHEMA t TEXT n NUMERIC", "FT.SEARCH i all LIMIT 0 0") == [40_000]

        wire.send(command(*heavy))
        wait_for(lambda: "cmdstat_ft.aggregate" in server.client().info("commandstats"))
        assert server.call("HSET", "late", "t", "all") == 1 and wire.is_quiet(0.001)

        assert wire.read() == [1, [b"c", b"40000"]]
        assert wire.call(*heavy, "TIMEOUT", 1) == "ERR Timeout limit was reached"
        assert len(wire.call("FT.SEARCH", "i", "all", "LIMIT", 0, 20_000)) == 40_001


def test_input_beyond_a_limit_is_refused(server):
    fill(server, 300)
    run(server, "FT.CREATE i SCHEMA t TEXT n NUMERIC", "FT.CONFIG SET MAXEXPANSIONS 10")
    replies = [
        server.call("FT.SEARCH", "i", "word*"),
        server.call("FT.SEARCH", "i", "(" * 100_000 + "x" + ")" * 100_000),
        server.call("FT.SEARCH", "i", "x|" * 100_000 + "x"),
        server.call("FT.AGGREGATE", "i", "*", "FILTER", "!" * 100_000 + "1"),
        server.call("FT.AGGREGATE", "i", "*", "FILTER", "1+" * 100_000 + "1"),
        run(server, "FT.SEARCH i * LIMIT 1000000 1"),
    ]
    run(server, "FT.CONFIG SET MAXEXPANSIONS 100000")

    assert all(map(is_error, replies)), replies
    for option in "EXPLAINSCORE", "FORMAT":
        assert run(server, f"FT.AGGREGATE i * {option}") == f"ERR {option} is not supported"


def test_random_commands_get_a_reply(server):
    model, chance = Model(3, key_count=40), random.Random(3)
    pieces = (
        r"""( ) | - ~ * % " ' \ @t: @g:{ } @n:[ ] @v:[ VECTOR_RANGE =>[KNN 3 @v $q] =>{ $weight: $slop: ; $q inf -1
        1e308 9223372036854775807 kabo red ismissing( w' é 東 @n @g + / ^ , == && ! substr( format( timefmt( split(
        case( "%s" """.split()
        + [" "]
    )
    options = """LIMIT SORTBY RETURN GROUPBY REDUCE APPLY FILTER LOAD AS MAX HIGHLIGHT SUMMARIZE LEN FRAGS SLOP INORDER
        WITHSCORES SCORER TFIDF QUANTILE TOLIST RANDOM_SAMPLE FIRST_VALUE WITHCURSOR COUNT @n @g t 0 1 1 2 2147483647
        * VSIM @v $q""".split()

    def text():
        return "".join(chance.choices(pieces, k=chance.randrange(1, 7)))

    def request():
        rest = chance.choice([chance.choices(options, k=chance.randrange(5)), ["APPLY", text()], []])
        name, *start = chance.choice([["FT.SEARCH"], ["FT.AGGREGATE"], ["FT.EXPLAIN"], ["FT.HYBRID", "SEARCH"]])
        query = "*" if rest and chance.random() < 0.8 else text()
        return (name, "i", *start, query, *rest, "PARAMS", 2, "q", packed([1, 2, 3]), "DIALECT", chance.randint(1, 4))

    with server.wire() as wire:
        wire.call(*model.creation())
        model.change(wire, 100)
        replies = [reply for _ in range(40) for reply in wire.pipeline([request() for _ in range(500)])]

        assert 1000 < sum(map(is_error, replies)) < 19_000
        model.check(wire)


def test_redis_py_reads_the_replies(server):
    client = server.client(protocol=2)
    index = client.ft("i")
    index.create_index([field.TextField("t"), field.NumericField("n", sortable=True), field.TagField("g")])
    for number, text in enumerate(["Running shoes", "She runs", "A hat"]):
        client.hset(f"k{number}", mapping={"t": text, "n": number, "g": "all"})

    found = index.search(Query("run").highlight().sort_by("n", asc=False))
    groups = index.aggregate(aggregation.AggregateRequest().group_by("@g", reducers.sum("@n").alias("s")))

    assert [(each.id, each.t) for each in found.docs] == [("k1", "She <b>runs</b>"), ("k0", "<b>Running</b> shoes")]
    assert groups.rows == [["g", "all", "s", "3"]] and index.info()["num_docs"] == 3


def test_the_queries_of_a_client_that_has_gone_stop(start):
    node = start("apus")
    fill(node, 40_000)
    run(node, "FT.CREATE i SCHEMA t TEXT n NUMERIC", "FT.SEARCH i all")
    heavy = ("FT.AGGREGATE", "i", "*", *["APPLY", "+".join(["@n"] * 20), "AS", "x"] * 250, "GROUPBY", 1, "@x")
    for number in range(1, 21):
        with node.wire() as wire:
            wire.send(command(*heavy))
            wait_for_value(number, lambda: node.client().info("all").get("cmdstat_ft.aggregate", {}).get("calls"))

    with node.wire() as wire:
        assert len(wire.call("FT.SEARCH", "i", "all", "LIMIT", 0, 5000)) == 10_001


def test_the_best_are_the_first_of_all_scored_documents(server):
    """The best few are found by bounds, while a long list has the score of each match."""
    chance, words = random.Random(1), [f"walk{n}" for n in range(20)] + ["walking", "walked", "walk"]
    run(server, "FT.CREATE i SCHEMA t TEXT u TEXT WEIGHT 3 g TAG")
    forms = ["{0}", "{0} {1}", "{0}|{1}|{2}", '"{0} {1}"', "@u:{0}|({1} {2})", "{0} ~{1} -{2}", "@g:{{1}}|{0}"]
    forms += ["({0})=>{{$weight: 5}}|{1}", "@g:{{0}} {0}"]

    def text():
        return " ".join(chance.choices(words, [1 / (1 + n % 20) for n in range(23)], k=chance.randint(1, 9)))

    with server.wire() as wire:
        for _ in range(3):
            wire.pipeline([("HSET", chance.randrange(4000), "t", text(), "u", text(), "g", n % 3) for n in range(2000)])
            for form in forms * 2:
                query, count = form.format(*chance.choices(words, k=3)), chance.choice([1, 10, 50])
                best = wire.call("FT.SEARCH", "i", query, "NOCONTENT", "WITHSCORES", "LIMIT", 0, count, "DIALECT", 2)
                rows = wire.call("FT.AGGREGATE", "i", query, "ADDSCORES", "LOAD", 1, "@__key", "DIALECT", 2)[1:]
                scores = {row["__key"]: float(row["__score"]) for row in map(pairs, rows)}

                assert best[0] == len(scores), query
                assert [float(score) for score in best[2::2]] == pytest.approx(sorted(scores.values())[::-1][:count])
                assert [float(score) for score in best[2::2]] == pytest.approx([scores[key] for key in best[1::2]])


@pytest.mark.parametrize("metric", ["L2", "IP", "COSINE"])
@pytest.mark.parametrize("offset", [0, 3000])
def test_long_vectors_have_exact_distances(server, metric, offset):
    """With the offset, the rounded copies in the index differ too little to tell the order."""
    vectors = [[offset + number for number in random_vector(n, 70)] for n in range(201)]
    query = vectors.pop()
    run(server, f"FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE FLOAT64 DIM 70 DISTANCE_METRIC {metric}")
    with server.wire() as wire:
        wire.pipeline([("HSET", n, "v", struct.pack("<70d", *vector)) for n, vector in enumerate(vectors)])

    def distance(vector):
        product = sum(map(float.__mul__, query, vector))
        cosine = product / math.hypot(*query) / math.hypot(*vector)
        return {"L2": math.dist(query, vector) ** 2, "IP": 1 - product, "COSINE": 1 - cosine}[metric]

    expected = sorted((distance(vector), n) for n, vector in enumerate(vectors))[:10]
    options = ("PARAMS", 2, "q", struct.pack("<70d", *query))
    reply = server.call("FT.SEARCH", "i", "*=>[KNN 10 @v $q AS d]", "RETURN", 1, "d", "DIALECT", 2, *options)

    assert [int(key) for key in reply[1::2]] == [n for _, n in expected]
    assert [float(row[1]) for row in reply[2::2]] == pytest.approx([least for least, _ in expected])
    if metric != "IP":
        radius = (expected[8][0] + expected[9][0]) / 2
        assert keys(server, f"@v:[VECTOR_RANGE {radius:.20f} $q]", *options) == sorted(str(n) for _, n in expected[:9])


@pytest.mark.parametrize("scale", [1, 1e-25, 1e25])
def test_the_cosine_of_long_floats_does_not_depend_on_their_length(server, scale):
    query, *vectors = (random_vector(n, 70) for n in range(30))
    run(server, "FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 70 DISTANCE_METRIC COSINE")
    for number, vector in enumerate(vectors):
        server.call("HSET", number, "v", packed([scale * each for each in vector]))
    cosines = (sum(map(float.__mul__, query, each)) / math.hypot(*query) / math.hypot(*each) for each in vectors)

    options = ("RETURN", 1, "d", "DIALECT", 2, "PARAMS", 2, "q", packed(query))
    reply = server.call("FT.SEARCH", "i", "*=>[KNN 5 @v $q AS d]", *options)

    assert [float(row[1]) for row in reply[2::2]] == pytest.approx(sorted(1 - each for each in cosines)[:5], abs=1e-6)


def test_the_old_commands_reach_only_documents(server):
    run(server, "FT.CREATE i PREFIX 1 d SCHEMA t TEXT", "HSET d1 t x1", "HSET other t x1", "SET d2 text")

    assert run(server, "FT.MGET i d1 other d2") == [[b"t", b"x1"], *run(server, "MGET none none")]
    assert [run(server, f"FT.DEL i {key}") for key in ("other", "d2", "d1")] == [0, 0, 1] and keys(server, "x1") == []
    assert server.client().info("search")["search_number_of_indexes"] == 1


def test_a_snapshot_has_the_documents_that_are_dropped_meanwhile(start):
    node = start("apus", "--rdb-key-save-delay", 2000, "--save", "")
    run(node, "FT.CREATE i SCHEMA t TEXT")
    fill(node, 500)
    node.call("BGSAVE")
    wait_for(lambda: node.client().info("persistence")["current_save_keys_total"])
    assert run(node, "FT.DROPINDEX i DD", "DBSIZE") == 0
    node.wait_for_log("Background saving terminated with success")
    node.kill()

    assert node.start().call("DBSIZE") == 500


def test_chinese_text_is_found_by_pairs_of_characters(server):
    run(server, "FT.CREATE i LANGUAGE chinese SCHEMA t TEXT", "HSET a t 我们喜欢数据库。", "HSET b t 据说数学很难")

    assert [keys(server, query) for query in ("数据库", "数学", "数据 喜欢", "数说")] == [["a"], ["b"], ["a"], []]


def test_a_hybrid_query_joins_both_ranks(server):
    run(server, "FT.CREATE i SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
    for key, text, place in ("a", "fox fox", 3), ("b", "fox dog", 0), ("c", "cat", 1):
        server.call("HSET", key, "t", text, "v", packed([place]))

    reply = pairs(server.call(*"FT.HYBRID i SEARCH fox VSIM @v $q PARAMS 2 q".split(), packed([0])))

    scores = [(row["__key"], float(row["__score"])) for row in map(pairs, reply["results"])]
    expected = [(b"b", 1 / 62 + 1 / 61), (b"a", 1 / 61 + 1 / 63), (b"c", 1 / 62)]
    assert scores == [(key, pytest.approx(score)) for key, score in expected]


@pytest.mark.parametrize("storage", ["save", "log", "log without preamble", "replica", "staging replica"])
def test_definitions_outlive_the_process(start, storage):
    preamble = "no" if "without" in storage else "yes"
    log = ("--appendonly", "yes", "--aof-use-rdb-preamble", preamble) if "log" in storage else ()
    node, model = start("apus", *log, "--repl-diskless-sync-delay", 0), Model(4)
    with node.wire() as wire:
        wire.pipeline([model.creation(), "FT.ALIASADD alias i".split(), "FT.SYNUPDATE i group one two".split()])
        model.change(wire, 500)
        if "replica" in storage:
            loading = "swapdb" if "staging" in storage else "disabled"
            other = start("apus", "--repl-diskless-load", loading)
            run(other, "FT.CREATE old SCHEMA t TEXT", "REPLICAOF {} {}".format(*node.address))
            other.wait_for_link()
        else:
            wire.call("BGREWRITEAOF" if log else "SAVE")
            wait_for(
                lambda: not any(node.client().info()[f"aof_rewrite_{name}"] for name in ("in_progress", "scheduled"))
            )
        wire.call("FT.ALTER", "i", "SCHEMA", "ADD", "place", "GEO")
        model.change(wire, 200)
        expected = information(node)["attributes"]
        assert wire.call("WAIT", 1, 10_000) == 1 if "replica" in storage else log or wire.call("SAVE") == "OK"

    if "replica" not in storage:
        other = node
        node.restart()
    with other.wire() as wire:
        model.check(wire)
        assert wire.call("FT._LIST") == ["i"] and pairs(wire.call("FT.INFO", "alias"))["attributes"] == expected
        assert wire.call("FT.SYNDUMP", "i") == [b"one", [b"group"], b"two", [b"group"]]


class TestGraphs:
    COUNT = 3000

    def nearest(self, node, number, condition="*"):
        options = ("PARAMS", 2, "q", packed(random_vector(number, 8)))
        return keys(node, f"({condition})=>[KNN 1 @v $q EF_RUNTIME 30]", *options)

    def wait_and_check(self, node):
        # The thread that links vectors has a low priority, so frequent questions would take its CPU.
        wait_for(lambda: information(node)["indexing"] == information(node)["unlinked_vectors"] == 0, 120, 0.2)
        assert sum(self.nearest(node, number) == [f"k{number}"] for number in range(100)) >= 97

    @pytest.fixture
    def node(self, start):
        node = start("apus", "--rdbchecksum", "no", "--rdbcompression", "no")
        run(node, "FT.CREATE i SCHEMA n NUMERIC v VECTOR HNSW 8 TYPE FLOAT32 DIM 8 DISTANCE_METRIC COSINE M 8")
        with node.wire() as wire:
            wire.pipeline([("HSET", f"k{n}", "n", n, "v", packed(random_vector(n, 8))) for n in range(self.COUNT)])
        assert self.nearest(node, self.COUNT - 1) == [f"k{self.COUNT - 1}"]
        self.wait_and_check(node)
        return node

    def test_a_damaged_graph_is_built_again(self, node):
        node.call("SAVE")
        node.restart()
        self.wait_and_check(node)
        assert "is built again" not in node.log()

        node.kill()
        content = bytearray((node.folder / "dump.rdb").read_bytes())
        content[content.index(b"graph 1") + 500] ^= 1
        (node.folder / "dump.rdb").write_bytes(content)
        self.wait_and_check(node.start())
        node.wait_for_log("is built again")

    def test_queries_stay_right_while_vectors_come_and_go(self, node):
        is_done, chance = threading.Event(), random.Random(1)

        def write():
            with node.wire() as wire:
                while not is_done.is_set():
                    number = chance.randrange(100, self.COUNT)
                    wire.pipeline(
                        [("DEL", f"k{number}"), ("HSET", f"k{number}", "v", packed(random_vector(f"{number}x", 8)))]
                    )

        writer = threading.Thread(target=write)
        writer.start()
        try:
            assert all(self.nearest(node, n % 30, "@n:[0 29]") == [f"k{n % 30}"] for n in range(300))
        finally:
            is_done.set()
            writer.join()
        self.wait_and_check(node)


def test_a_user_without_database_0_changes_no_index(start):
    node = start("apus")
    assert node.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT") == "OK"
    node.call("ACL", "SETUSER", "jobs", "on", "nopass", "~*", "+@all", "db=8")
    with node.wire() as wire:
        wire.pipeline([("AUTH", "jobs", "any"), ("SELECT", 8)])
        replies = wire.pipeline([("FT.DROPINDEX", "i"), ("FT.DROP", "i"), ("FT.ALIASADD", "other", "i")])

    assert all(is_error(reply, "NOPERM") for reply in replies) and node.call("FT._LIST") == ["i"]
