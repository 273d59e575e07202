"""Sounds, shapes, SVS-VAMANA, spelling, explained scores and temporary indexes, on one shard.

The expected replies follow the manual of RediSearch and redis-py's tests. Shapes are checked by their geometry.
"""

import math
import pathlib
import random
import struct
import time

import pytest

from gateways import is_error
from module_files import fields, module_data, rdb_file
from nodes import give_out_slots, wait_for_cluster
from search_model import pairs
from search_queries import PATIENCE, VAMANA, found, rectangle, related, run
from wire import wait_for, wait_for_value

pytestmark = pytest.mark.apus_only


def vector(*numbers):
    return struct.pack(f"<{len(numbers)}f", *numbers)


def store(node, field, **values):
    with node.wire() as wire:
        wire.pipeline([("HSET", key, field, value) for key, value in values.items()])


class TestWords:
    def test_a_phonetic_field_matches_words_that_sound_alike(self, server):
        run(server, "FT.CREATE i SCHEMA t TEXT PHONETIC dm:fr u TEXT", "HSET d u John")
        store(server, "t", a="Jon Smith", b="John Smyth", c="Mary Philips")

        assert found(server, "@t:jon") == ["a", "b"]
        assert sorted(found(server, "jon smith")) == ["a", "b"] and found(server, "filips") == ["c"]
        assert found(server, "(jon smith)=>{$phonetic: false}") == found(server, "jon", "VERBATIM") == ["a"]
        assert found(server, '"jon smith"') == ["a"] and found(server, "@t:jon=>{$phonetic: true}") == ["a", "b"]
        assert run(server, "FT.SEARCH i @u:jon=>{$phonetic:true} DIALECT 2") == "field does not support phonetics"
        assert run(server, "FT.SEARCH i filips HIGHLIGHT")[2] == [b"t", b"Mary <b>Philips</b>"]
        assert b"<JN(expanded)" in run(server, "FT.EXPLAIN i jon")
        assert is_error(run(server, "FT.CREATE j SCHEMA t TEXT PHONETIC dm:xx"))

    def test_a_run_of_chinese_words_is_found_apart_and_ranks_first_as_a_whole(self, server):
        """The query means "wireless earphones"."""
        run(server, "FT.CREATE i LANGUAGE chinese SCHEMA t TEXT")
        store(
            server, "t", apart="耳机无线蓝牙耳机", whole="我们喜欢" * 20 + "无线耳机", half="无线网络", mixed="耳机 usb"
        )

        assert found(server, "无线耳机") == ["whole", "apart"]
        assert found(server, '"无线耳机"') == ["whole"] and found(server, "usb耳机") == ["mixed"]
        assert found(server, "无线降噪耳机") == []

    def test_a_json_index_keeps_the_case_of_sortable_values(self, server):
        run(server, "FT.CREATE i ON JSON SCHEMA $.g AS g TAG SORTABLE", 'JSON.SET a $ {"g":"NorthWind"}')

        assert run(server, "FT.AGGREGATE i @g:{northwind} GROUPBY 1 @g") == [1, [b"g", b"NorthWind"]]
        assert pairs(run(server, "FT.INFO i"))["attributes"][0][-2:] == ["SORTABLE", "UNF"]

    def test_spelling_uses_the_index_and_dictionaries(self, server):
        run(
            server,
            "FT.CREATE i SCHEMA t TEXT u TEXT",
            "HSET c u hello",
            "HSET gone t hall",
            "FT.SEARCH i *",
            "DEL gone",
        )
        store(server, "t", a="help", b="help hell", d="other")
        run(server, "FT.DICTADD offered held hell", "FT.DICTADD allowed HELO")

        assert run(server, "FT.SPELLCHECK i helo|help|-hall TERMS INCLUDE offered") == [
            ["TERM", b"helo", [[b"0.5", b"help"], [b"0.25", b"hell"], [b"0.25", b"hello"], [b"0", b"held"]]],
            ["TERM", b"hall", [[b"0.25", b"hell"]]],
        ]
        assert run(server, "FT.SPELLCHECK i @u:hal DISTANCE 3") == [["TERM", b"hal", [[b"0.25", b"hello"]]]]
        assert run(server, "FT.SPELLCHECK i helo TERMS EXCLUDE allowed") == []
        assert run(server, "FT.SPELLCHECK i helo TERMS INCLUDE none") == "Dict does not exist: none"
        assert is_error(run(server, "FT.SPELLCHECK i helo DISTANCE 5"))


class TestExplainedScores:
    @pytest.mark.parametrize(
        "scorer", "BM25STD BM25STD.NORM BM25STD.TANH BM25 TFIDF TFIDF.DOCNORM DISMAX DOCSCORE HAMMING".split()
    )
    def test_they_equal_the_plain_ones(self, server, scorer):
        run(server, "FT.CREATE i SCHEMA t TEXT g TAG")
        store(server, "t", a="red red boats", b="red fast boat", c="blue")

        for query in "red boat", "(red|blue)=>{$weight:2} ~fast -@g:{x}", "*", "bo*", "-red":
            words = ("FT.SEARCH", "i", query, "NOCONTENT", "WITHSCORES", "SCORER", scorer, "DIALECT", 2)
            plain, explained = server.call(*words), server.call(*words, "EXPLAINSCORE")
            assert [score for score, _ in explained[2::2]] == plain[2::2] != []
            if scorer == "BM25STD":
                assert all(f"words BM25 {float(score):.2f} " in lines[0] for score, lines in explained[2::2])

    def test_they_have_the_form_of_redis(self, server):
        run(server, "FT.CREATE i SCHEMA t TEXT NOSTEM")
        store(server, "t", a="red boat", b="red")
        words = ("FT.SEARCH", "i", "red boat", "NOCONTENT", "SCORER", "TFIDF", "EXPLAINSCORE")
        word = "(TFIDF {0} = Weight 1.00 * TF 1 * IDF {0})".format

        assert server.call(*words) == "EXPLAINSCORE must be accompanied with WITHSCORES"
        assert server.call(*words, "WITHSCORES")[2] == [
            b"3",
            [
                "Final TFIDF : words TFIDF 3.00 * document score 1.00 / norm 1 / slop 1",
                [["(Weight 1.00 * total children TFIDF 3.00)", [word("1.00"), word("2.00")]]],
            ],
        ]


class TestShapes:
    def test_rectangles_agree_with_their_bounds(self, server):
        chance = random.Random(68)

        def bounds():
            x, y, size = chance.randint(-20, 20), chance.randint(-20, 20), chance.choice([0, 0, 2, 9, 40])
            return (x, y, x + chance.randint(1, size), y + chance.randint(1, size)) if size else (x, y, x, y)

        def is_point(box):
            return box[0] == box[2]

        def text(box):
            return f"POINT({box[0]} {box[1]})" if is_point(box) else rectangle(*box)

        def is_within(inner, outer):
            gaps = [inner[0] - outer[0], inner[1] - outer[1], outer[2] - inner[2], outer[3] - inner[3]]
            return min(gaps) >= (1 if is_point(inner) else 0)

        def meet(one, other):
            return all(one[axis] <= other[axis + 2] and other[axis] <= one[axis + 2] for axis in (0, 1))

        relations = {"WITHIN": is_within, "CONTAINS": lambda one, other: is_within(other, one), "INTERSECTS": meet}
        relations["DISJOINT"] = lambda one, other: not meet(one, other)
        run(server, "FT.CREATE i SCHEMA s GEOSHAPE FLAT t TEXT", "HSET without t x")
        boxes = {}
        for _ in range(25):
            changed = {f"k{chance.randrange(150)}": bounds() for _ in range(12)}
            store(server, "s", **{key: text(box) for key, box in changed.items()})
            boxes |= changed
            wanted = bounds()
            for name, holds in relations.items():
                assert related(server, name, text(wanted)) == sorted(
                    k for k, box in boxes.items() if holds(box, wanted)
                )

    def test_a_hole_is_outside(self, server):
        run(server, "FT.CREATE i ON JSON SCHEMA $.s AS s GEOSHAPE FLAT INDEXMISSING", "JSON.SET none $ {}")
        server.call("JSON.SET", "a", "$", '{"s":"POLYGON((0 0, 9 0, 9 9, 0 9), (3 3, 6 3, 6 6, 3 6, 3 3))"}')

        assert [related(server, "contains", f"POINT({x} 4)") for x in (1, 4)] == [["a"], []]
        assert related(server, "disjoint", rectangle(4, 4, 5, 5)) == ["a"]
        assert found(server, "ismissing(@s)") == ["none"]

    def test_edges_on_the_sphere_are_great_circles(self, server):
        # The highest latitude of the arc between two points at 50 degrees north that are 80 degrees apart.
        top = math.degrees(math.atan(math.tan(math.radians(50)) / math.cos(math.radians(40))))
        run(server, "FT.CREATE i SCHEMA s GEOSHAPE")
        store(server, "s", below=f"POINT(0 {top - 1e-4})", above=f"POINT(0 {top + 1e-4})", south="POINT(0 11)")
        store(server, "s", west="POINT(179 0)", east="POINT(-179 0)", across=rectangle(175, -1, -175, 1))
        store(server, "s", polar="POINT(10 89)")

        assert related(server, "WITHIN", rectangle(-40, 10, 40, 50)) == ["below"]
        assert related(server, "WITHIN", rectangle(-170, -5, 170, 5)) == ["across", "east", "west"]
        assert related(server, "CONTAINS", "POINT(-180 0)") == ["across"]
        assert related(server, "INTERSECTS", rectangle(-178, 0, -100, 5)) == ["across"]
        assert related(server, "WITHIN", "POLYGON((0 90, 5 80, 60 80, 0 90))") == ["polar"]

    @pytest.mark.parametrize(
        "shape",
        [
            "LINESTRING(0 0, 1 1)",
            "POINT(1 nan)",
            "POINT(0 91)",
            "POLYGON((0 0, 1 1, 0 0))",
            "POLYGON((0 0, 2 2, 2 0, 0 2, 0 0))",
            "POLYGON((0 80, 120 80, -120 80, 0 80))",
        ],
    )
    def test_an_invalid_shape_is_refused(self, server, shape):
        run(server, "FT.CREATE i SCHEMA s GEOSHAPE SPHERICAL")
        store(server, "s", a=shape)

        reply = server.call("FT.SEARCH", "i", "@s:[within $s]", "PARAMS", 2, "s", shape, "DIALECT", 2)

        assert is_error(reply, "Invalid geoshape") and found(server, "*") == []
        assert pairs(pairs(run(server, "FT.INFO i"))["Index Errors"])["last indexing error"] == reply

    def test_a_polygon_whose_check_takes_quadratic_time_is_refused(self, server):
        comb = [f"{n} 0, {n + 10**6} {10**6}" for n in range(2000)]
        circle = [f"{math.cos(n / 1000 * math.pi)} {math.sin(n / 1000 * math.pi)}" for n in range(2000)]
        run(server, "FT.CREATE i SCHEMA s GEOSHAPE FLAT")

        server.call("HSET", "comb", "s", f"POLYGON(({', '.join(comb)}, 2000 0, 2000 -1, 0 -1, 0 0))")
        server.call("HSET", "circle", "s", f"POLYGON(({', '.join(circle)}, {circle[0]}))")

        assert found(server, "*") == ["circle"]
        assert b"overlapping" in pairs(pairs(run(server, "FT.INFO i"))["failed_documents"][0])["reason"]

    def test_random_shapes_get_a_reply(self, server):
        chance = random.Random(4)
        numbers = "0 -0 1 2 -3 45 89.9999999 90 -90 179.9999999 180 -180 120 -120 1e-320 1e-17 1e100 -1e100".split()

        def ring():
            pool = numbers if chance.random() < 0.3 else numbers[:13]
            return "(" + ",".join(" ".join(chance.choices(pool, k=2)) for _ in range(chance.choice([1, 3, 3, 4]))) + ")"

        def shape():
            text = chance.choice(["POINT" + ring(), f"POLYGON({ring()})", f"POLYGON({ring()},{ring()})"])
            place, damage = chance.randrange(len(text)), chance.choice(["", "(", ",", "\0", "e999", "inf", "9" * 400])
            return text[:place] + damage + text[place + 1 :] if chance.random() < 0.2 else text

        run(server, "FT.CREATE i SCHEMA s GEOSHAPE FLAT", "FT.CREATE j SCHEMA s GEOSHAPE SPHERICAL")
        with server.wire() as wire:
            for number in range(300):
                query = f"@s:[{chance.choice(['within', 'contains', 'intersects', 'disjoint'])} $s]"
                wire.call("HSET", number % 20, "s", shape())
                wire.call("FT.SEARCH", chance.choice("ij"), query, "PARAMS", 2, "s", shape(), "DIALECT", 2)
            assert wire.call("PING") == "PONG"

    def test_only_a_shape_field_loads_the_library(self, start):
        node = start("apus")

        def is_loaded():
            return "libgeos" in pathlib.Path(f"/proc/{node.process.pid}/maps").read_text()

        assert run(node, "FT.CREATE i SCHEMA t TEXT") == "OK" and not is_loaded()
        assert run(node, "FT.ALTER i SCHEMA ADD s GEOSHAPE") == "OK" and is_loaded()


class TestDefinitions:
    @pytest.mark.parametrize("storage", ["save", "log", "log without preamble", "replica"])
    def test_all_options_outlive_the_process(self, start, storage):
        preamble = "no" if "without" in storage else "yes"
        log = ("--appendonly", "yes", "--aof-use-rdb-preamble", preamble) if "log" in storage else ()
        node = start("apus", *log, "--repl-diskless-sync-delay", 0)
        others = "f VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC IP h VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2"
        run(node, f"FT.CREATE i TEMPORARY 9000 SCHEMA t TEXT PHONETIC dm:en s GEOSHAPE FLAT v {VAMANA} {others}")
        node.call("HSET", "a", "t", "John", "s", "POINT(500 500)", "v", vector(1, 2))
        expected = run(node, "FT._DEFINITION i")

        if storage == "replica":
            node = start("apus", "--replicaof", *node.address)
            node.wait_for_link()
        else:
            node.call("BGREWRITEAOF" if log else "SAVE")
            states = "aof_rewrite_in_progress", "aof_rewrite_scheduled"
            wait_for(lambda: not any(map(node.client().info().get, states)), PATIENCE)
            node.restart()

        assert run(node, "FT._DEFINITION i") == expected and {b"9000", b"PHONETIC", b"LeanVec4x8"} < set(expected[0])
        assert found(node, "jon") == related(node, "within", rectangle(0, 0, 999, 999)) == ["a"]
        assert found(node, "*=>[KNN 1 @v $v SEARCH_WINDOW_SIZE 20]", "PARAMS", 2, "v", vector(0, 0)) == ["a"]

    def test_a_file_of_redis_8_has_them(self, start):
        text = fields(b"t\0", 0, 1, 8, -1, 0, 1.0)
        shape = fields(b"s\0", 0, 32, 0, -1, 1)
        vamana = fields(b"v\0", 0, 16, 0, -1, 32, 2, 3, 2048, 0, 8, 2, 0, 0x804, 64, 100, 0, 20, 0.5)
        rest = fields(b"HASH\0", 1, b"\0", 0, 0, 0, 0, 1.0, 0, 0, 7_200_000, 0)
        content = fields(1, b"i\0", 0xC8653, 3) + text + shape + vamana + rest
        node = start("apus", start=False)
        (node.folder / "dump.rdb").write_bytes(rdb_file(module_data("ft_index0", 27, content)))
        node.start()

        creation = b" ".join(run(node, "FT._DEFINITION i")[0]).decode()
        attributes = [pairs(attribute) for attribute in pairs(run(node, "FT.INFO i"))["attributes"]]

        assert all(
            part in creation for part in ("TEMPORARY 7200", "PHONETIC dm:en", "SEARCH_WINDOW_SIZE 20 EPSILON 0.5")
        )
        assert attributes[1]["coord_system"] == "SPHERICAL"
        assert list(attributes[2].items())[3:] == [
            *[("algorithm", "SVS-VAMANA"), ("data_type", "FLOAT32"), ("dim", 8), ("distance_metric", "COSINE")],
            *[("graph_max_degree", 64), ("construction_window_size", 100)],
            *[("compression", "LVQ4x8"), ("training_threshold", 2048)],
        ]

    @pytest.mark.parametrize(
        ("option", "removal", "keeps"),
        [
            ("", "FT.DROP i", False),
            ("", "FT.DROP i KEEPDOCS", True),
            ("", "_FT._DROPIFX i _FORCEKEEPDOCS", True),
            ("TEMPORARY 9000", "FT.DROPINDEX i", False),
            ("TEMPORARY 9000", "FT._DROPINDEXIFX i", True),
        ],
    )
    def test_a_removal_may_delete_the_documents(self, server, option, removal, keeps):
        run(server, f"FT.CREATE i PREFIX 1 a {option} SCHEMA t TEXT", "HSET a t x", "HSET b t x")

        assert run(server, removal) == "OK"

        assert (run(server, "FT._LIST"), run(server, "EXISTS a"), run(server, "EXISTS b")) == ([], keeps, 1)

    def test_an_idle_temporary_index_goes_with_its_documents(self, start):
        node = start("apus", "--appendonly", "yes", "--repl-diskless-sync-delay", 0)
        replica = start("apus", "--replicaof", *node.address)
        replica.wait_for_link()
        run(node, "HSET a t x", "HSET b t x", "HSET c t x", "FT.CREATE kept TEMPORARY 9000 PREFIX 1 b SCHEMA t TEXT")
        run(node, "FT.CREATE old TEMPORARY 9000 PREFIX 1 c SCHEMA t TEXT", "FT.DROP old KEEPDOCS")

        run(node, "FT.CREATE i TEMPORARY 1 PREFIX 1 a SCHEMA t TEXT")

        def state(node):
            return run(node, "FT._LIST"), sorted(run(node, "KEYS *"))

        for each in node, replica:
            wait_for_value((["kept"], [b"b", b"c"]), lambda each=each: state(each), PATIENCE)
        node.restart()
        assert state(node) == (["kept"], [b"b", b"c"])

    def test_the_time_of_a_temporary_index_does_not_run_during_a_pause(self, start):
        node = start("apus")
        run(node, "HSET a t x", "FT.CREATE i TEMPORARY 4 SCHEMA t TEXT", "CLIENT PAUSE 60000 WRITE")

        time.sleep(4.5)
        run(node, "CLIENT UNPAUSE")
        time.sleep(0.4)

        assert found(node, "*") == ["a"]

    def test_a_temporary_index_cannot_skip_keys_that_it_would_delete_later(self, server):
        reply = run(server, "FT.CREATE i TEMPORARY 1 SKIPINITIALSCAN SCHEMA t TEXT")

        assert reply.startswith("ERR TEMPORARY cannot be combined") and run(server, "FT._LIST") == []

    def test_a_temporary_index_needs_the_right_to_write_its_keys(self, server):
        run(server, "ACL SETUSER writer on nopass ~own:* ~exact %R~* +@search")

        replies = [
            run(server, "AUTH writer x", f"FT.CREATE i TEMPORARY 9000 {prefixes} SCHEMA t TEXT")
            for prefixes in ("", "PREFIX 1 exact", "PREFIX 2 own: other:", "PREFIX 1 own:a")
        ]

        run(server, "ACL DELUSER writer")
        assert [reply.split()[0] for reply in replies] == ["NOPERM", "NOPERM", "NOPERM", "OK"]

    @pytest.mark.parametrize("use", ["HSET a t x", "FT.SEARCH i x"])
    def test_a_use_renews_a_temporary_index(self, server, use):
        """A slow machine may leave the index unused for a second. Only then may it expire."""
        times = [time.monotonic()]
        run(server, "FT.CREATE i TEMPORARY 1 SCHEMA t TEXT")
        while times[-1] < times[0] + 1.6:
            times.append(time.monotonic())
            run(server, use)
            time.sleep(0.05)

        names = run(server, "FT._LIST")

        times.append(time.monotonic())
        assert names == ["i"] or max(later - earlier for earlier, later in zip(times, times[2:], strict=False)) > 1


def test_a_shard_without_a_secret_has_the_options(start):
    primary, other = nodes = [start("apus", cluster=True) for _ in range(2)]
    give_out_slots([primary])
    primary.meet(other)
    wait_for_cluster(nodes)

    assert run(primary, "HSET a t x", "FT.CREATE i TEMPORARY 0 SCHEMA t TEXT PHONETIC dm:en") == "OK"

    wait_for_value(([], 0), lambda: (run(primary, "FT._LIST"), run(primary, "DBSIZE")), PATIENCE)
