"""A change or a file of Redis keeps its meaning, and what Apus records means the same to all versions."""

import json
import random
import struct

import pytest

from module_files import fields, index, module_data, module_value, rdb_file
from test_unusual_primaries import EMPTY_FILE, FakePrimary, primary  # noqa: F401
from wire import Error, command, wait_for

pytestmark = pytest.mark.apus_only
QUICK_SYNC = ("--repl-diskless-sync-delay", 0)
#: A document, a change, its result in Redis 8.8 by the source of RedisJSON, and that in Apus if a client may send it.
JSON_CHANGES = [
    ([[1, 2], [1, 2, 3]], ["JSON.SET", "$[*][-3]", 0], [[0, 2], [0, 2, 3]], [[1, 2], [0, 2, 3]]),
    ([1, 2], ["JSON.NUMINCRBY", "$[-9]", 5], [6, 2], [1, 2]),
    ([{}, {"a": 1, "b": 1}, {"a": 2}], ["JSON.DEL", "$[?(@.a==@.b)]"], [{}, {"a": 2}], [{"a": 2}]),
    ([False, True, 1], ["JSON.DEL", "$[?(@<=true)]"], [1], [False, 1]),
    ({"a": 1}, ["JSON.DEL", "$.a"], None, {}),
    ([[1, 5], [2]], ["JSON.DEL", "$[?(@[*]>4)]"], [[2]], Error),
    ([[1, 5], [2], []], ["JSON.DEL", "$[?(@.*!=5)]"], [[1, 5]], Error),
    ([{"a": 1}, {"a": 2}], ["JSON.DEL", "$[?(@a==1&&true)] "], [{"a": 2}], Error),
    ({"a`": [1, 2]}, ["JSON.DEL", "$.a`[1:99999999999999999999]"], {"a`": [1]}, Error),
    ({"a": 1, "b": 2}, ["JSON.NUMMULTBY", "*", 2], {"a": 2, "b": 4}, Error),
    ([1, 2], ["JSON.MSET", "$[0]", 2, "j10", "$[?(@==2)]", 7], [2, 7], [7, 7]),
]


def json_commands():
    for number, (document, (name, *words), _, _) in enumerate(JSON_CHANGES):
        yield "JSON.SET", f"j{number}", "$", json.dumps(document)
        yield name, f"j{number}", *words


def documents(node):
    return [json.loads(node.call("JSON.GET", f"j{number}") or "null") for number in range(len(JSON_CHANGES))]


def info(node, key):
    reply = node.call("TS.INFO", key)
    return dict(zip(reply[::2], reply[1::2], strict=True))


def pass_on(fake, commands, *replicas):
    fake.connection.sendall(b"".join(command(*words) for words in [*commands, ("SET", "done", 1)]))
    for replica in replicas:
        wait_for(lambda replica=replica: replica.call("EXISTS", "done") == 1)
        assert "CRITICAL" not in replica.log()


@pytest.fixture
def fake(primary):  # noqa: F811
    return primary


@pytest.fixture
def replica(start, fake):
    node = start("apus", *QUICK_SYNC, "--appendonly", "yes", workers=2)
    node.call("REPLICAOF", "127.0.0.1", fake.port)
    node.wait_for_link()
    wait_for(lambda: not any(node.client().info()[f"aof_rewrite_{what}"] for what in ("in_progress", "scheduled")))
    return node


def loaded(start, *items, options=()):
    node = start("apus", *options, start=False)
    (node.folder / "dump.rdb").write_bytes(rdb_file(*items))
    return node


def test_json_paths_of_redis_keep_their_meaning_in_a_chain_and_in_the_log(start, fake, replica):
    last = start("apus", "--replicaof", *replica.address)
    last.wait_for_link()

    pass_on(fake, json_commands(), replica, last)

    assert documents(replica) == documents(last) == [case[2] for case in JSON_CHANGES]
    replica.restart()
    assert documents(replica) == [case[2] for case in JSON_CHANGES]


def test_the_successor_of_redis_passes_on_its_own_meaning(start, replica):
    replica.call("REPLICAOF", "NO", "ONE")
    last = start("apus", "--replicaof", *replica.address)
    last.wait_for_link()

    with replica.wire() as wire:
        wire.pipeline([*json_commands(), ("WAIT", 1, 0)])

    assert documents(replica) == documents(last) == [case[0] if case[3] is Error else case[3] for case in JSON_CHANGES]


class ReleasedPrimary(FakePrimary):
    def answer(self, connection, history, offset):
        file = EMPTY_FILE[:9] + b"\xfa\x08apus-ver\x051.1.0" + EMPTY_FILE[9:]
        connection.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(file), file))


def test_the_stream_of_version_1_1_keeps_its_meaning(start):
    released = ReleasedPrimary()
    node = start("apus", "--replicaof", "127.0.0.1", released.port)
    node.wait_for_link()
    lines = [
        "TS.CREATE s RETENTION 0 ENCODING COMPRESSED CHUNK_SIZE 4096 DUPLICATE_POLICY block IGNORE 0 0.0"
        " LABELS retention 7",
        "TS.ALTER s CHUNK_SIZE 48 CHUNK_SIZE 64 LABELS retention 5",
        "BF.RESERVE b 0.8 100 NONSCALING",
        'JSON.SET j $ ["a"]',
        'JSON.DEL j $[?!match(@,"a{1,2000}")]',
    ]

    pass_on(released, [line.split() for line in lines], node)

    series = info(node, "s")
    assert (series["retentionTime"], series["chunkSize"], series["labels"]) == (0, 64, [[b"retention", b"5"]])
    assert node.call("BF.DEBUG", "b")[1].endswith(b"ratio:0.8") and node.call("JSON.GET", "j") == b"[]"
    released.close()


def test_limits_and_checks_for_clients_do_not_apply_to_a_replay(start, fake, replica):
    lines = [
        "CMS.INITBYDIM counts 2 3000",
        "TOPK.RESERVE top 200000 2 3000 0.9",
        "TDIGEST.CREATE digest COMPRESSION 200000",
        "BF.RESERVE loose 0.01 10 WHATEVER",
        "BF.INSERT short CAP 7 ERR 0.1 NONSC IT a",
        "CF.RESERVE cuckoo 8 WHAT EVER",
        "TS.ADD series 99999999999999 1 WHATEVER LABELS " + "a b " * 5000 + "odd",
        "TS.INCRBY series inf RETENTION none",
        f"FT._CREATEIFNX {'n' * 300} SCHEMA heavy TEXT WEIGHT 100000",
        "FT._CREATEIFNX wide SCHEMA " + " ".join(f"f{number} TEXT" for number in range(40)),
    ]
    alone = start()
    assert all(isinstance(alone.call(*line.split()), Error) for line in lines)

    pass_on(fake, [line.split() for line in [*lines, "HSET h heavy word"]], replica)

    last = start("apus", "--replicaof", *replica.address)
    last.wait_for_link()
    replica.restart()
    for node in replica, last:
        assert node.call("DBSIZE") == 9 and len(node.call("FT._LIST")) == 2
        assert node.call("BF.INFO", "short", "CAPACITY") == [7] and node.call("TS.GET", "series")[1] == "inf"


@pytest.mark.parametrize("line", ["GRAPH.QUERY g q", "TS.MADD missing 1 1", "TS.ADD few"])
def test_the_log_names_a_command_that_fails(fake, replica, line):
    fake.connection.sendall(command(*line.split()))

    replica.wait_for_log(f"The command '{line.split()[0].lower()}' of the primary has failed")


def test_the_definitions_of_a_slot_migration_are_kept(start, fake, replica):
    restoring = ("_FT._RESTOREIFNX", "SCHEMA", 26, index(b"words"))
    commands = [restoring, restoring, ("_FT.DICTADD", "birds", "tern", "swift", "x"), ("FT.DICTDEL", "birds", "x")]

    pass_on(fake, commands, replica)

    last = start("apus", "--replicaof", *replica.address)
    last.wait_for_link()
    replica.restart()
    for node in replica, last:
        assert len(node.call("FT._LIST")) == 1 and node.call("FT.DICTDUMP", "birds") == [b"swift", b"tern"]


def test_a_damaged_definition_gets_a_reply(start):
    node, source, whole = start(), random.Random(1), index(b"words")
    with node.wire() as wire:
        for _ in range(1000):
            place = source.randrange(len(whole))
            data = whole[:place] + source.randbytes(source.randrange(3)) + whole[place + 1 :]
            reply, _ = wire.pipeline([("FT._RESTOREIFNX", "SCHEMA", source.randrange(22, 29), data), ("FLUSHALL",)])
            assert reply == "OK" or isinstance(reply, Error)


def test_a_series_of_redis_stack_follows_the_directive(start):
    chunk = fields(1, 1, 64, struct.pack("<Qd", 1, 1.0) + bytes(48))
    series = module_value(b"s", "TSDB-TYPE", 7, fields(b"s", 0, 64, 1, 1, 1.0, 1, 0, 0, 0, 0, 1) + chunk)
    node = loaded(start, module_data("GearsType", 1, fields(0)), series, options=QUICK_SYNC)
    node.start()
    last = start("apus", "--replicaof", *node.address)
    last.wait_for_link()
    assert "BLOCK" in node.call("TS.ADD", "s", 1, 2)

    node.call("CONFIG", "SET", "ts-duplicate-policy", "sum")
    node.call("TS.MADD", "s", 1, 2)

    wait_for(lambda: last.call("TS.GET", "s") == [1, "3"])
    assert not info(last, "s")["duplicatePolicy"] and "CRITICAL" not in last.log()


@pytest.mark.parametrize(
    ("item", "reason"),
    [
        (module_value(b"odd", "TSDB-TYPE", 99, fields(1)), "'TSDB-TYPE in encoding 99'"),
        (module_value(b"odd", "CMSk-TYPE", 0, fields(0, 1, 0, b"")), "the number 0 is not from 1"),
        (module_data("ft_index0", 26, fields(2) + index(b"odd", language=999) + index(b"words")), "language 999"),
    ],
    ids=["encoding", "value", "index"],
)
def test_a_loader_names_what_it_lacks_and_skips_only_that(start, item, reason):
    digest = module_value(b"one", "TDIS-TYPE", 0, fields(100.0, 42.0, 42.0, 610, 0, 1, 0, 0.0, 1.0))
    node = loaded(start, item, digest)
    assert node.launch().wait() == 1 and reason in node.log() and "'odd'" in node.log()

    node = loaded(start, item, digest, options=("--rdb-skip-module-data", "yes"))
    node.start()

    assert reason in node.log() and node.call("KEYS", "*") == [b"one"]
    assert node.call("TDIGEST.QUANTILE", "one", 0.5) == [b"42"]
    assert len(node.call("FT._LIST")) == item.count(b"words")


def test_a_large_filter_is_not_in_memory_twice_while_it_loads(start):
    size = 130 << 20
    bits = random.Random(1).randbytes(1 << 20) * (size >> 20)
    node = loaded(start, module_value(b"f", "MBbloom--", 4, fields(1, 1, 13, 2, 9, 0.01, 7, 9.6, 8 * size, 0, bits, 1)))

    node.start()

    assert node.peak_megabytes() < start().peak_megabytes() + 170
    assert node.call("BF.SCANDUMP", "f", size - 4999)[1] == bits[-5000:]


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (("JSON.SET", "j", "$", "{}".encode("utf-8-sig")), "byte order mark"),
        *[(("JSON.SET", "j", "$", "[1]".encode(name)), "UTF-16") for name in ("utf-16", "utf-16-le", "utf-16-be")],
        *[
            (("JSON.DEL", "j", f'$[?!match(@, "{pattern}")]'), "too large")
            for pattern in (r"[\\p{L} ]{1,64}", "a{1,2000}", "(a{1,100}){1,100}", "a{1,99999999999}")
        ],
        (("TS.RANGE", "s", "-", "+", "AGGREGATION", ",".join(["avg"] * 17), 10), "16"),
        (("TOPK.RESERVE", "top", 200_000), "100,000"),
        (("CMS.INITBYDIM", "counts", 10, 3000), "2,048"),
    ],
)
def test_a_refusal_names_its_cause(server, words, cause):
    server.call("TS.ADD", "s", 1, 1)
    server.call("JSON.SET", "j", "$", '["a"]')

    assert cause in server.call(*words) and server.call("JSON.GET", "j") == b'["a"]'


def test_a_label_that_is_no_valid_option_stays_a_label(server):
    assert server.call("TS.CREATE", "s", "LABELS", "retention", "30d", "encoding", "utf8") == "OK"
    assert server.call("TS.ALTER", "s", "LABELS", "retention", "30d", "state", "uncompressed") == "OK"

    assert info(server, "s")["retentionTime"] == 0 and len(info(server, "s")["labels"]) == 2


@pytest.mark.parametrize("first", [[], [0]], ids=["before all", "into a gap"])
def test_samples_that_arrive_newest_first_end_in_few_chunks(server, first):
    times = [*first, *range(20_000, 0, -1)]
    for key, order in ("late", times), ("ordered", sorted(times)):
        server.call("TS.CREATE", key)
        server.call("TS.MADD", *[word for time in order for word in (key, time, time % 97)])

    assert server.call("TS.RANGE", "late", "-", "+") == server.call("TS.RANGE", "ordered", "-", "+")
    assert info(server, "late")["memoryUsage"] < 1.5 * info(server, "ordered")["memoryUsage"]


def test_the_ranks_of_quantiles_are_within_one_percent(server):
    source, shares = random.Random(7), [0.1, 0.25, 0.5, 0.75, 0.9, 0.99]
    for key in range(8):
        delays = [source.lognormvariate(3, 1) for _ in range(5000)]
        with server.wire() as wire:
            wire.pipeline([("TDIGEST.CREATE", key), *[("TDIGEST.ADD", key, *delays[n::500]) for n in range(500)]])
        values = server.call("TDIGEST.QUANTILE", key, *shares)
        ranks = [sum(delay < float(value) for delay in delays) / 5000 for value in values]
        assert ranks == pytest.approx(shares, abs=0.01)
