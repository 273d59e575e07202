"""The commands on vector sets reply as those of Redis 8.8, and searches find the nearest vectors."""

import json
import random

import pytest

from boxed import packed, random_vector
from differential import SEED, assert_same_replies
from wire import Error

pytestmark = pytest.mark.apus_only
QUANTIZATIONS = ["NOQUANT", "Q8", "BIN"]
DIMENSION = 32


@pytest.fixture(scope="module")
def redis8(lasting):
    return lasting("redis8", "--enable-debug-command", "yes")


@pytest.fixture
def pair(server, redis8):
    redis8.call("FLUSHALL")
    return server, redis8


def clustered(number):
    center, offset = random_vector(-1 - number % 40, DIMENSION), random_vector(number, DIMENSION)
    return packed([one + 0.6 * other for one, other in zip(center, offset, strict=True)])


def fill(node, count, *options):
    with node.wire(timeout=120) as wire:
        for first in range(0, count, 500):
            numbers = range(first, min(count, first + 500))
            attributes = {n: json.dumps({"n": n, "group": n % 101}) for n in numbers}
            wire.pipeline([("VADD", "k", "FP32", clustered(n), n, "SETATTR", attributes[n], *options) for n in numbers])


def recall(node, *options):
    found = 0
    with node.wire() as wire:
        for number in range(10**6, 10**6 + 60):
            query = ("VSIM", "k", "FP32", clustered(number), *options)
            found += len(set(wire.call(*query)) & set(wire.call(*query, "TRUTH")))
    return found / 600


CALLS = """
VADD v VALUES 2 3 4 a SETATTR {"x":1} | VADD v VALUES 2 1 0 b | VADD v VALUES 2 0 0 z CAS EF 5 Q8 M 16
VADD v VALUES 2 -1 0.5 c | VADD v VALUES 2 6 8 a | VGETATTR v a | VEMB v a | VADD v VALUES 2 3 4.5 a | VGETATTR v a
VADD v VALUES 0 a b | VADD v VALUES 3 1 2 | VADD v VALUES 2 1 x e | VADD v VALUES 2 1 nan e | VADD v FP32 abc e
VADD v FOO abcd e | VADD v VALUES 2 1 0 e FOO | VADD v VALUES 2 1 0 e EF | VADD v VALUES 2 1 0 e EF 0
VADD v VALUES 2 1 0 e EF 1000001 | VADD v VALUES 2 1 0 e M 3 | VADD v VALUES 2 1 0 e M 4097 | VADD v VALUES 3 1 0 1 e
VADD v VALUES 2 1 0 e M 8 BIN | VADD v VALUES 3 1 0 1 e M 8 | VADD v REDUCE 2 VALUES 3 1 0 1 e
VADD v REDUCE 0 VALUES 2 1 0 e | VADD v REDUCE 3 VALUES 2 1 0 e | VADD r REDUCE 2 VALUES 5 1 2 3 4 5 a NOQUANT
VEMB r a | VEMB r a RAW | VDIM r | VADD r VALUES 5 1 2 3 4 6 b NOQUANT | VADD r VALUES 2 1 2 b NOQUANT
VADD r REDUCE 2 VALUES 4 1 2 3 4 b NOQUANT | VSIM r VALUES 2 1 2 | VSIM r VALUES 5 1 2 3 4 5 | VSIM r VALUES 3 1 2 3
VSIM v ELE a | VSIM v ELE a WITHATTRIBS COUNT 2 | VSIM v VALUES 2 1 0 WITHSCORES WITHATTRIBS COUNT 1 NOTHREAD
VSIM v VALUES 2 1 0 WITHSCORES COUNT 1 TRUTH | VSIM none ELE a FOO | VSIM v FOO a | VSIM v ELE a FOO
VSIM v ELE a COUNT 0 | VSIM v ELE a COUNT 9223372036854775807 | VSIM v ELE a EF 0 | VSIM v ELE a EPSILON 0
VSIM v ELE a EPSILON 0.3 | VSIM v ELE a FILTER-EF 0 | VSIM v VALUES 3 1 2 3 | VSIM v ELE nope | VEMB v a RAW
VEMB v z RAW | VSIM v ELE a COUNT | VRANGE v (a [c
VEMB v a FOO | VEMB v nope | VEMB none a | VADD b VALUES 3 1 -2 0 a BIN | VADD b VALUES 3 1 2 0 c BIN | VEMB b a
VEMB b a RAW | VSIM b ELE a WITHSCORES | VLINKS v nope | VLINKS none a | VINFO none | VRANDMEMBER v 0 | VRANDMEMBER v x
VRANDMEMBER none 1 | VRANDMEMBER none | VRANDMEMBER r | VRANDMEMBER r 5 | VRANDMEMBER r -3 | VRANGE v - +
VRANGE v [b (z | VRANGE v - + 0 | VRANGE v - + 2 | VRANGE v - + x | VRANGE v + - | VRANGE v a b | VRANGE v - (
VRANGE none - + | VSETATTR v nope x | VSETATTR v b x | VGETATTR v b | VGETATTR v z | VISMEMBER v a | VISMEMBER v q
VREM v q | VREM v a | VCARD v | VCARD none | VDIM none | VREM r a | EXISTS r | SET s 1 | VCARD s | VSIM s ELE a
VADD s VALUES 1 1 a | TYPE v | OBJECT ENCODING v | COPY v w | DEBUG DIGEST
"""


@pytest.mark.parametrize("version", [2, 3])
def test_replies(pair, version):
    assert_same_replies(
        pair, [call.strip() for line in CALLS.strip().splitlines() for call in line.split("|")], version
    )


@pytest.mark.parametrize("reduction", [(), ("REDUCE", 37)], ids=["whole", "reduced"])
@pytest.mark.parametrize("quantization", QUANTIZATIONS)
def test_vectors_and_scores_are_those_of_redis(pair, quantization, reduction):
    vectors = [packed([10.0 ** (n % 7 - 3) * x for x in random_vector(SEED + n, 100)]) for n in range(200)]
    found = []
    for node in pair:
        with node.wire() as wire:
            wire.pipeline(
                [("VADD", "k", *reduction, "FP32", vector, n, quantization) for n, vector in enumerate(vectors)]
            )
            stored = wire.pipeline([("VEMB", "k", n, *raw) for n in range(200) for raw in ((), ("RAW",))])
            scores = wire.call("VSIM", "k", "FP32", vectors[0], "WITHSCORES", "COUNT", 200, "TRUTH")
            info = wire.call("VINFO", "k")
        found.append((stored, info[:10], info[::2], dict(zip(scores[::2], map(float, scores[1::2]), strict=True))))

    assert found[0][:3] == found[1][:3], SEED
    assert found[0][3] == pytest.approx(found[1][3], abs=1e-6), SEED


FILTERS = r"""
.x ; .x+ ; 0 ; "" ; [] ; null ; .n ; .n == null ; !.n ; .o ; !.o ; .l ; 1 in .l ; "q" in .l ; "b" in .s ; "1" in .l
.s in ["abc",1] ; .s == 'abc' ; .s > "abb" ; .s == 0 ; .x == "2" ; .x == "2x" ; .t == 1 ; .x ** 3 ** 2 == 512
-.x == -2 ; .x -1 == 1 ; .x - -1 == 3 ; .x-1 == 1 ; .x % 0 ; .x / 0 > 1 ; not .x == 0 ; not .x == 1 ; (.x ; .x) ; .x .x
.x = 2 ; .x & 2 ; foo ; .x in 2 ; .x in [1,2 ; .x in [1 2] ; .x in [.x] ; .x in [[2]] ; .x in [2,] ; 1e3 == 1000 ; .5
1.2.3 ; "abc ; .o.a ; 1 < 2 == 1 ; 2 * 3 % 4 == 2 ; .l + 1 == 3 ; 1 or 0 and 0 ; 1 + 1 in [2] ; "" in .s ; .n == 0 ; ()
.x >= 2 && .x <= 2 || 0 ; 2 ** -1 == 0.5 ; -2 ** 2 == 4 ; "2" == "2.0" ; 2 in "123" ; null in .l ; 1 || .none ; 1and1
3 - 1 - 1 == 1 ; !2 ** 0 ; .e == 'a"b' ; .deep == 5 ; .after-deep == 6
"""


def test_filters(pair):
    attributes = (
        '{"x":2,"s":"abc","l":[1,"q",null],"t":true,"n":null,"o":{"deep":5,"s":"}"},"after-deep":6,"e":"a\\"b"}'
    )
    calls = [["VADD", "k", "VALUES", "1", "1", "with", "SETATTR", attributes], "VADD k VALUES 1 1 without"]
    filters = [text.strip() for line in FILTERS.strip().splitlines() for text in line.split(";")]

    assert_same_replies(pair, calls + [["VSIM", "k", "ELE", "with", "FILTER", text] for text in filters])


@pytest.mark.parametrize("text", ['.s == "é"', r'.s == "\u00e9"', ".t == true", "!!.t", ".f < 1e-2", r'"😀" in .u'])
def test_filters_that_redis_misreads(server, text):
    server.call("VADD", "k", "VALUES", 1, 1, "a", "SETATTR", json.dumps({"s": "é", "t": True, "f": 0.001, "u": "a😀"}))

    assert server.call("VSIM", "k", "ELE", "a", "FILTER", text) == [b"a"]


def test_random_filters_and_attributes(server):
    chance = random.Random(SEED)
    words = [*"()[]{},:.\"'\\!-+*%<=a1e ", " in ", " or ", ".a", '"a"', "\\u00", "\\ud83d", "null", "1e999", '{"a":']

    def text(start=""):
        return start + "".join(chance.choices(words, k=chance.randint(0, 9)))

    with server.wire() as wire:
        wire.pipeline([("VADD", "k", "VALUES", 1, 1, n, "SETATTR", text('{"a":')) for n in range(300)])
        replies = wire.pipeline(
            [("VSIM", "k", "ELE", 0, "FILTER", text(chance.choice(["", ".a"]))) for _ in range(3000)]
        )

    assert all(reply.startswith("ERR syntax error") for reply in replies if isinstance(reply, Error)), SEED
    assert any(isinstance(reply, list) and reply for reply in replies), SEED


@pytest.mark.parametrize(
    "words, error",
    [
        (("VADD", "k", "FP32", packed([float("nan"), 1]), "b"), "invalid vector"),
        (("VADD", "k", "VALUES", 2, 1, "1e300", "b"), "invalid vector"),
        (("VADD", "new", "VALUES", 2**63 - 1, 1, "b"), "invalid vector"),
        (("VADD", "new", "FP32", bytes(4 * 65537), "b"), "invalid vector"),
        (("VADD", "new", "REDUCE", 60000, "FP32", bytes(4 * 65536), "b"), "matrix"),
        (("VSIM", "k", "VALUES", 2, "inf", 1), "invalid vector"),
        (("VSIM", "k", "ELE", "a", "FILTER", "(" * 100_000), "nested deeper"),
        (("VSIM", "k", "ELE", "a", "FILTER", "!" * 100_000), "nested deeper"),
        (("VSIM", "k", "ELE", "a", "FILTER", "2**" * 100_000), "nested deeper"),
        (("VRANDMEMBER", "k", -(2**62)), "out of range"),
    ],
    ids=lambda value: value if isinstance(value, str) else value[0],
)
def test_bad_input_is_refused(server, words, error):
    server.call("VADD", "k", "VALUES", 2, 1, 1, "a")

    assert error in server.call(*words)
    assert server.call("DBSIZE") == server.call("VCARD", "k") == 1


@pytest.mark.slow
@pytest.mark.parametrize("quantization", ["Q8", "NOQUANT"])
def test_searches_find_the_nearest_also_with_filters_and_after_removals(server, quantization):
    fill(server, 12_000, quantization, "EF", 60)

    assert recall(server, "EF", 40) > 0.95
    for text in ".n % 2", ".group == 7", ".n < 12":
        assert recall(server, "FILTER", text) > 0.95, text
    assert len(server.call("VSIM", "k", "ELE", 0, "FILTER", ".n < 12", "FILTER-EF", 20)) < 10

    with server.wire(timeout=60) as wire:
        assert set(wire.pipeline([("VREM", "k", n) for n in random.Random(1).sample(range(12_000), 11_000)])) == {1}
    assert recall(server, "EF", 40) > 0.95


def test_many_equal_vectors_do_not_hide_the_others(server):
    with server.wire(timeout=60) as wire:
        wire.pipeline([("VADD", "k", "FP32", clustered(0), f"same{n}") for n in range(600)])
    fill(server, 1500)

    assert recall(server, "EF", 40) > 0.9


@pytest.mark.parametrize("options", [(), ("M", 4), ("M", 100)], ids=["M16", "M4", "M100"])
def test_each_server_can_search_and_change_the_graph_of_the_other(pair, options):
    for source, target in pair, pair[::-1]:
        source.call("DEL", "k")
        fill(source, 1500, "EF", 40, *options)
        assert target.call("RESTORE", "k", 0, source.call("DUMP", "k"), "REPLACE") == "OK"
        with target.wire(timeout=120) as wire:
            wire.pipeline([("VREM", "k", n) for n in range(300)])
        fill(target, 200, *options)

        assert target.call("VCARD", "k") == 1400 and recall(target, "EF", 100) > 0.93


@pytest.mark.parametrize("quantization", QUANTIZATIONS)
def test_all_kernels_build_the_same_graph(start, monkeypatch, quantization):
    payloads = set()
    for kernels in "portable", "avx2", "fastest":
        monkeypatch.setenv("APUS_KERNELS", kernels)
        node = start("apus")
        fill(node, 600, quantization, "EF", 30)
        payloads.add(node.call("DUMP", "k"))

    assert len(payloads) == 1


def test_links_have_their_reverses_and_scores(server):
    fill(server, 100)
    lowest = server.call("VLINKS", "k", 5, "WITHSCORES")[-1]

    assert all(b"5" in server.call("VLINKS", "k", other)[-1] for other in lowest[::2])
    assert len(lowest) >= 16 and all(0 < float(score) < 1 for score in lowest[1::2])
    assert len(set(server.call("VRANDMEMBER", "k", 60))) == 60


@pytest.mark.parametrize("quantization", QUANTIZATIONS)
def test_every_element_is_found_among_many_equal_vectors_with_few_links(server, quantization):
    chance = random.Random(1)
    with server.wire(timeout=60) as wire:
        for number in range(2000):
            vector = packed([chance.choice([-1, 1, 2]) for _ in range(2)])
            wire.call(
                "VADD", "k", "FP32", vector, number, quantization, "M", 4, "EF", 40, "SETATTR", f'{{"n":{number}}}'
            )
        wire.pipeline([("VREM", "k", number) for number in range(900)])

        for number in range(1000, 1040):
            assert wire.call("VSIM", "k", "ELE", 1999, "FILTER", f".n == {number}") == [b"%d" % number]
            assert len(wire.call("VSIM", "k", "ELE", number, "COUNT", 50)) == 50


def test_filter_ef_also_limits_a_search_in_a_small_set(server):
    with server.wire() as wire:
        wire.call("DEL", "k")
        for number in range(200):
            wire.call("VADD", "k", "VALUES", 2, 100, number, number, "NOQUANT", "SETATTR", f'{{"n": {number}}}', "M", 4)
        search = ("VSIM", "k", "ELE", 0, "FILTER", ".n == 150")

        assert wire.call(*search, "FILTER-EF", 1) == []
        assert wire.call(*search, "FILTER-EF", 200) == wire.call(*search) == [b"150"]
        assert wire.call(*search, "FILTER-EF", 1, "TRUTH") == [b"150"]
