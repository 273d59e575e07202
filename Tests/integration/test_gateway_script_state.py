"""Scripts on the gateway can keep cursors in numbers, and their commits keep the state that no log has."""

import time

import pytest

from gateways import TAGS, SharedCluster, fields
from test_gateway_scripts import evaluation, script
from wire import wait_for_value

pytestmark = pytest.mark.apus_only

SCAN = """local cursor, seen, count = 0, {}, 0
    for _ = 1, 200 do
        local words = {unpack(ARGV)}
        for _, word in ipairs({tostring(cursor), 'COUNT', 50}) do table.insert(words, word) end
        local page = redis.call(unpack(words))
        for _, name in ipairs(page[2]) do
            if name:find('name') and not seen[name] then seen[name], count = true, count + 1 end
        end
        cursor = tonumber(page[1])
        if cursor == 0 then return count end
    end"""


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(
        lasting, 3, "--compatible-version", "8.8", "--lfu-log-factor", 0, "--lfu-decay-time", 0, workers=workers
    )


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


@pytest.fixture
def wire(cluster):
    return cluster.connect(cluster.primaries[2])


def named(pairs, name):
    return pairs[pairs.index(name) + 1]


class TestCursors:
    @pytest.mark.parametrize(
        ("add", "scan"),
        [("SET # 1", "SCAN"), ("SADD b #", "SSCAN b"), ("HSET c # 1", "HSCAN c"), ("ZADD a 1 #", "ZSCAN a")],
    )
    def test_a_scan_survives_tostring(self, wire, add, scan):
        wire.pipeline([add.replace("#", f"name{number}").split() for number in range(600)])

        assert wire.call(*evaluation(SCAN, *scan.split())) == 600

    def test_a_query_survives_fourteen_digits(self, wire):
        assert wire.call("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC") == "OK"
        wire.pipeline([("HSET", tag, "n", 1) for tag in TAGS])

        for _ in range(5):
            _, cursor = wire.call("FT.AGGREGATE", "index", "*", "LOAD", 1, "n", "WITHCURSOR", "COUNT", 1)
            assert wire.call("FT.CURSOR", "DEL", "index", f"{cursor:.14g}") == "OK"


class TestCommit:
    @pytest.mark.parametrize(("policy", "option"), [("allkeys-lru", "IDLETIME"), ("allkeys-lfu", "FREQ")])
    def test_it_keeps_the_options_of_restore(self, cluster, wire, policy, option):
        cluster.configure("maxmemory-policy", policy)
        payload = wire.pipeline([("SET", "model", 1), ("DUMP", "model")])[1]
        source = "for i = 3, 5 do redis.call('RESTORE', ARGV[i], 0, ARGV[1], ARGV[2], 200) end"

        wire.call(*evaluation(source, payload, option, *TAGS))

        assert [200 <= wire.call("OBJECT", option, tag) < 230 for tag in TAGS] == [True] * 3

    @pytest.mark.parametrize("member", ["short", "long" * 50], ids=["copied", "journaled"])
    @pytest.mark.parametrize("write", ["SADD # new", "SREM # absent"])
    def test_it_counts_each_access(self, cluster, wire, member, write):
        cluster.configure("maxmemory-policy", "allkeys-lfu")
        keys, calls = ("plain", "{c}", "{a}"), (write, "SCARD #", "SCARD #", "SCARD #")
        wire.pipeline([("SADD", key, member) for key in keys])

        wire.pipeline([call.replace("#", "plain").split() for call in calls])
        wire.call(*script(*(call.replace("#", key) for key in keys[1:] for call in calls)))

        plain, *scripted = wire.pipeline([("OBJECT", "FREQ", key) for key in keys])
        assert scripted == [plain] * 2

    def test_it_counts_duplicates(self, wire):
        wire.call(*script(*(f"XADD {tag} IDMP producer one * f v" for tag in TAGS * 3)))

        reports = wire.pipeline([("XINFO", "STREAM", tag) for tag in TAGS])
        assert [(named(each, b"length"), named(each, b"iids-duplicates")) for each in reports] == [(1, 2)] * 3

    def test_a_read_of_pending_entries_leaves_its_consumer_inactive(self, wire):
        calls = ("XADD {c} 1-1 f v", "XGROUP CREATE {c} g 0", "XREADGROUP GROUP g me STREAMS {c} >")
        wire.pipeline([call.split() for call in calls])
        time.sleep(0.2)

        wire.call(*script("XREADGROUP GROUP g me STREAMS {c} 0"))

        [consumer] = wire.call("XINFO", "CONSUMERS", "{c}", "g")
        assert named(consumer, b"inactive") - named(consumer, b"idle") >= 100


def test_expiry_and_eviction_go_on_beside_a_locked_key(cluster, wire):
    owner = cluster.primaries[1]

    def key_count():
        return fields(owner.call("INFO", "keyspace"))["db0"].split(",")[0]

    with cluster.undecided(wire), owner.wire() as direct:
        direct.pipeline([("SET", f"{{c}}{n}", 1, "PX", 20 if n % 2 else 600_000) for n in range(100)])
        wait_for_value("keys=51", key_count)
        direct.pipeline([("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1), ("SET", "{c}0", 1)])
        wait_for_value("keys=1", key_count)
        direct.call("CONFIG", "SET", "maxmemory", 0)

    assert (wire.read(), wire.call("GET", "{c}")) == ([2, 2], b"2")
