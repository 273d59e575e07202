"""The JSON commands. The expected replies are those of RedisJSON 2.8, without its faults.

test_boxed_values.py saves, replicates, moves and evicts documents.
"""

import json
import random
import sys
import threading

import pytest

from differential import SEED
from gateways import SharedCluster, is_error, multi
from nodes import ROOT
from wire import Null

sys.path.append(str(ROOT / "Tests/fuzz"))
from payloads import sealed  # noqa: E402

pytestmark = pytest.mark.apus_only
SAMPLE = '{"i":7,"f":2.5,"s":"text","t":true,"n":null,"a":[1,2,3],"o":{"i":1,"y":"two"}}'
NO_KEY = "ERR could not perform this operation on a key that doesn't exist"


def plain(reply):
    if isinstance(reply, list):
        return [plain(element) for element in reply]
    return None if isinstance(reply, Null) else reply.decode() if isinstance(reply, bytes) else reply


def document(node, key="d"):
    return json.loads(node.call("JSON.GET", key))


@pytest.mark.parametrize(
    ("line", "reply", "changes"),
    [
        ("GET d $..i", "[7,1]", {}),
        ("GET d .a[-1]", "3", {}),
        ("GET d .zz", "ERR Path '$.zz' does not exist", {}),
        ("GET d .i $.zz", '{".i":[7],"$.zz":[]}', {}),
        ("GET d INDENT > NEWLINE | SPACE _ .o", '{|>"i":_1,|>"y":_"two"|}', {}),
        ("GET d FORMAT EXPAND $", "ERR the option FORMAT is not supported", {}),
        ("MGET d none plain $.i", ["[7]", None, None], {}),
        ("GET plain", "Existing key has wrong Redis type", {}),
        ("SET d $.z [1] NX", "OK", {"z": [1]}),
        ("SET d $.i 8 NX", None, {}),
        ("SET d $.z 8 XX", None, {}),
        ("SET d $.no.x 1", None, {}),
        ("SET d $..i 0", "OK", {"i": 0, "o": {"i": 0, "y": "two"}}),
        ("SET d $.a[3] 4", "ERR array index out of range", {}),
        ("SET d $..no 1", "Err wrong static path", {}),
        ("SET d $.i [1,]", "ERR invalid JSON at offset 3: expected a value", {}),
        ("SET none $.a 1", "ERR new objects must be created at the root", {}),
        ("MSET d $.i 1 d $.z 2", "OK", {"i": 1, "z": 2}),
        ("MSET d $.i 1 plain $ 2", "Existing key has wrong Redis type", {}),
        ('MERGE d $ {"o":{"i":null,"z":{"n":null}},"a":0}', "OK", {"o": {"y": "two", "z": {}}, "a": 0}),
        ("DEL d $.a[0,2,0]", 2, {"a": [2]}),
        ("CLEAR d $['i','a','s']", 2, {"i": 0, "a": []}),
        ("TYPE d $['i','f','n']", ["integer", "number", "null"], {}),
        ("NUMINCRBY d $['i','f','s'] 1", "[8,3.5,null]", {"i": 8, "f": 3.5}),
        ("NUMINCRBY d $..i 9223372036854775801", "ERR numeric overflow", {}),
        ("NUMMULTBY d .f 1e308", "ERR result is not a number", {}),
        ("NUMPOWBY d .i 2", "49", {"i": 49}),
        ("NUMINCRBY none $ 1", NO_KEY, {}),
        ("TOGGLE d .t", "false", {"t": False}),
        ('STRAPPEND d $.s "\\né"', [7], {"s": "text\né"}),
        ("STRLEN d .i", "WRONGTYPE wrong type of path value - expected string but found integer", {}),
        ("ARRAPPEND d $['a','i'] 4 []", [5, None], {"a": [1, 2, 3, 4, []]}),
        ("ARRINSERT d .a -1 0", 4, {"a": [1, 2, 0, 3]}),
        ("ARRINSERT d .a 4 0", "ERR index out of bounds", {}),
        ("ARRINDEX d $.a 2.0", [-1], {}),
        ("ARRINDEX d .a 3 -2 0", 2, {}),
        ("ARRPOP d $.a -99", ["1"], {"a": [2, 3]}),
        ("ARRTRIM d $.a 1 99", [2], {"a": [2, 3]}),
        ("ARRLEN d $['a','o']", [3, None], {}),
        ("OBJKEYS d $.o", [["i", "y"]], {}),
        ("OBJLEN d", 7, {}),
        ("RESP d $['o','t','f']", [["{", "i", 1, "y", "two"], "true", "2.5"], {}),
    ],
)
def test_a_command_has_the_reply_and_the_effect_of_redis(server, line, reply, changes):
    server.call("JSON.SET", "d", "$", SAMPLE)
    server.call("SET", "plain", 1)

    assert plain(server.call(*f"JSON.{line}".split())) == reply
    assert list(document(server).items()) == list((json.loads(SAMPLE) | changes).items())


def test_resp3_has_numbers_and_nested_types(server):
    with server.wire() as wire:
        wire.pipeline([("HELLO", 3), ("JSON.SET", "d", "$", SAMPLE)])

        assert plain(wire.call("JSON.NUMINCRBY", "d", "$['i','f','s']", 1)) == [8, 3.5, None]
        assert plain(wire.call("JSON.TYPE", "d", "$.a")) == [["array"]]


def test_clients_find_the_module_its_category_and_its_events(server):
    assert server.call("MODULE", "LIST")[0][:4] == [b"name", b"ReJSON", b"ver", 80800]
    modules = server.client().info("modules")["modules"]
    assert [module["name"] for module in modules] == ["ReJSON", "search", "bf", "timeseries"]
    assert server.call("COMMAND", "GETKEYS", "JSON.MGET", "a", "b", "$") == [b"a", b"b"]
    with server.wire() as listener:
        server.call("CONFIG", "SET", "notify-keyspace-events", "Kd")
        listener.call("SUBSCRIBE", "__keyspace@0__:d")
        for line in "SET d $ [1]", "TOGGLE d $[0]", "DEL d $.no", "ARRPOP d", "DEL d":
            server.call(*f"JSON.{line}".split())
        server.call("CONFIG", "SET", "notify-keyspace-events", "")

        assert [listener.read()[2] for _ in range(3)] == [b"json.set", b"json.arrpop", b"json.del"]


def test_input_beyond_a_limit_is_refused_and_changes_nothing(start, workers):
    node = start("apus", "--proto-max-bulk-len", "1mb", workers=workers)
    deep = "[" * 127 + "]" * 127
    node.call("JSON.MSET", "deep", "$", deep, "wide", "$", json.dumps([[]] * 2000))
    refusals = {
        "ERR invalid JSON at offset 127": ("SET", "deep", "$", f"[{deep}]"),
        "ERR the document would be nested": ("SET", "deep", "$[0]", deep),
        "ERR the path needs too much work": ("DEL", "deep", "$..*..*..*..*..*"),
        "ERR the document would be larger": ("ARRAPPEND", "wide", "$[*]", json.dumps("x" * 1000)),
        "ERR the reply would be larger": ("GET", "deep", "INDENT", "x" * 1000),
    }

    for error, (name, *words) in refusals.items():
        assert is_error(node.call(f"JSON.{name}", *words), error)
    assert node.call("JSON.GET", "deep").decode() == deep and document(node, "wide") == [[]] * 2000
    assert [node.call("JSON.SET", "large", "$", json.dumps("x" * 600_000)) for _ in range(2)] == ["OK", "OK"]


@pytest.mark.parametrize(
    ("value", "words", "error"),
    [
        ({"x" * 100_000: 1}, ("TOGGLE", "d", "$[" + "*," * 5000 + "*]"), "ERR the path needs too much work"),
        ([0] * 3000, ("GET", "d", f"$[?@.{'x' * 100_000}]"), "ERR the path needs too much work"),
        (["x" * 100_000, [0] * 3000], ("GET", "d", "$[1][?$[0] < 'a']"), "ERR the path needs too much work"),
        (["a"], ("GET", "d", "$[?@ =~ '" + r"\\pL" * 1200 + "']"), "ERR the path needs too much work"),
        (["a"], ("GET", "d", f"$[?@ =~ '{'a' * 5000}']"), "ERR a regular expression has at most"),
        ({}, ("GET", "d", *["$." + "a" * 400_000] * 3), "ERR paths have at most"),
    ],
    ids=["names in a document", "names in a path", "compared strings", "classes", "pattern", "paths"],
)
def test_long_names_strings_and_patterns_count_as_work(server, value, words, error):
    server.call("JSON.SET", "d", "$", json.dumps(value))

    assert is_error(server.call(f"JSON.{words[0]}", *words[1:]), error)


def test_other_clients_are_served_during_a_long_path(start):
    node = start("apus", workers=1)
    node.call("JSON.SET", "d", "$", json.dumps([[[list(range(30))] * 10] * 10] * 25))
    served = []
    reader = threading.Thread(target=lambda: served.append(node.call("JSON.GET", "d", "$..*..*..[?@ < 0]")))

    reader.start()
    while reader.is_alive():
        served.append(node.call("INCR", "n"))

    assert served.index(b"[]") > 20


def test_random_changes_of_a_large_document_agree_with_python(server):
    chance = random.Random(SEED)

    def value(depth):
        size = chance.choice([0, 2, 60, 300][: 4 - depth])
        return chance.choice(
            [
                lambda: chance.choice([None, True, 7, -0.5, chance.random(), 'é"\n' * size]),
                lambda: [chance.random() for _ in range(size)],
                lambda: [value(depth + 2) for _ in range(size)] if depth < 2 else [],
                lambda: {f'k"{n}': value(depth + 2) for n in range(size)} if depth < 2 else {},
            ]
        )()

    model = {"list": [value(1) for _ in range(200)], **{str(n): value(0) for n in range(20)}}
    server.call("JSON.SET", "d", "$", json.dumps(model))
    for _ in range(1500):
        parent, path = model, "$"
        while True:
            step = chance.choice(list(parent)) if isinstance(parent, dict) else chance.randrange(len(parent))
            if not isinstance(parent[step], dict | list) or not parent[step] or chance.random() < 0.05:
                break
            parent, path = parent[step], f"{path}[{json.dumps(step)}]"
        child, new, action = f"{path}[{json.dumps(step)}]", value(chance.randrange(4)), chance.randrange(4)
        assert json.loads(server.call("JSON.GET", "d", child)) == [parent[step]], SEED
        if action == 0 and len(parent) > 1:
            assert server.call("JSON.DEL", "d", child) == 1
            del parent[step]
        elif action == 1 and isinstance(parent, list):
            parent.insert(step, new)
            assert server.call("JSON.ARRINSERT", "d", path, step, json.dumps(new)) == [len(parent)]
        else:
            step = f"new{chance.randrange(500)}" if action == 2 and isinstance(parent, dict) else step
            parent[step] = new
            assert server.call("JSON.SET", "d", f"{path}[{json.dumps(step)}]", json.dumps(new)) == "OK"

    assert json.dumps(document(server)) == json.dumps(model), SEED


@pytest.mark.parametrize(
    ("encoding", "fields"),
    [
        (2, b'\x05\x0b{"a":[1.5]}\x02\x00'),
        (3, b'\x05\x0b{"a":[1.5]}'),
        (4, b"\x05\x0a" + bytes.fromhex("a16161d855440000c03f")),
    ],
)
def test_payloads_of_each_version_of_redis_are_read_and_version_3_is_written(server, encoding, fields):
    def content(encoding, fields):
        return b"\x07\x81" + (0x45E25238DF912C00 + encoding).to_bytes(8, "big") + fields + b"\x00"

    assert server.call("RESTORE", "d", 0, sealed(content(encoding, fields), 11)) == "OK"
    assert server.call("DUMP", "d")[:-10] == content(3, b'\x05\x0b{"a":[1.5]}')
    assert is_error(server.call("RESTORE", "e", 0, sealed(content(5, fields), 11)))


def test_documents_of_several_shards_change_together_on_the_gateway(lasting, workers, request):
    for cluster in SharedCluster(lasting, 3, workers=workers).lend(request):
        wire = cluster.connect(cluster.nodes[0])

        assert wire.call("JSON.MSET", "{a}", "$", '{"n":1}', "{b}", "$", '{"n":2}', "{c}", "$", "[]") == "OK"
        assert is_error(wire.call("JSON.MSET", "{a}", "$.n", 9, "{b}", "$.n", 9, "{c}", "$[0]", 9))
        assert wire.call("JSON.MSET", "{a}", "$.m", 3, "{c}", "$", '{"n":4}') == "OK"
        assert wire.pipeline(multi("JSON.NUMINCRBY {a} .n 1", "RENAME {b} {c}2"))[-1] == [b"2", "OK"]
        assert plain(wire.call("JSON.MGET", "{c}", "{b}", "{a}", "{c}2", "$.*")) == ["[4]", None, "[2,3]", "[2]"]
