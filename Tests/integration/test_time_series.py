"""Time series against a plain list of samples, their rules, and queries by labels on a cluster."""

import itertools
import random
import statistics

import pytest

from gateways import Repeater, SharedCluster, is_error, multi
from replicas import connected_nodes
from search_model import pairs
from test_recorded_changes import OPTIONS, assert_copies_are_equal
from wire import wait_for

pytestmark = pytest.mark.apus_only
FUNCTIONS = {"sum": sum, "min": min, "max": max, "count": len, "avg": statistics.fmean, "var.p": statistics.pvariance}
FUNCTIONS |= {"first": lambda v: v[0], "last": lambda v: v[-1], "range": lambda v: max(v) - min(v)}
POLICIES = {"first": lambda old, _: old, "last": lambda _, new: new, "min": min, "max": max, "sum": float.__add__}


def run(wire, text):
    return wire.pipeline([line.split() for line in text.split(";")])


def samples(reply):
    return [(time, float(value)) for time, value in reply]


def aggregated(ordered, name, duration, alignment=0):
    buckets = itertools.groupby(ordered, lambda sample: sample[0] - (sample[0] - alignment) % duration)
    found = [(max(0, start), FUNCTIONS[name]([value for _, value in members])) for start, members in buckets]
    return [(time, pytest.approx(value, rel=1e-6, abs=1e-6)) for time, value in found]


def change(wire, chance, model, count):
    """Mostly adds later samples, and otherwise earlier ones, or removes some."""
    calls = []
    for _ in range(count):
        last, kind = max(model, default=0), chance.random()
        if kind < 0.03:
            start = chance.randint(0, last)
            calls.append(("TS.DEL", "s", start, start + 200))
            for time in [time for time in model if start <= time <= start + 200]:
                del model[time]
            continue
        time = last + chance.choice([1, 10, 10, 10, 17, 300]) if kind < 0.8 else chance.randint(0, last) // 10 * 10
        value = chance.choice([7.0, float(chance.randint(-5, 5)), round(chance.uniform(-99, 99), 2), chance.random()])
        policy = chance.choice(list(POLICIES))
        model[time] = POLICIES[policy](model[time], value) if time in model else value
        calls.append(("TS.ADD", "s", time, repr(value), "ON_DUPLICATE", policy))
    assert not any(map(is_error, wire.pipeline(calls)))


@pytest.mark.parametrize("encoding", ["COMPRESSED", "UNCOMPRESSED"])
def test_a_series_and_its_rules_agree_with_a_list(server, encoding):
    chance, model = random.Random(1), {}
    with server.wire() as wire:
        run(wire, f"TS.CREATE s ENCODING {encoding} CHUNK_SIZE 128")
        for name in FUNCTIONS:
            assert run(wire, f"TS.CREATE {name}; TS.CREATERULE s {name} AGGREGATION {name} 100 30") == ["OK", "OK"]
        for step in range(60):
            change(wire, chance, model, 25)
            if step % 10 == 0:
                assert wire.call("DEBUG", "RELOAD") == "OK"
            ordered, name = sorted(model.items()), chance.choice(list(FUNCTIONS))
            low, high = sorted(chance.choices(range(ordered[-1][0] + 9), k=2))
            part = [sample for sample in ordered if low <= sample[0] <= high]

            assert samples(wire.call("TS.RANGE", "s", "-", "+")) == ordered
            assert samples(wire.call("TS.REVRANGE", "s", low, high, "COUNT", 50)) == part[::-1][:50]
            found = wire.call("TS.RANGE", "s", low, high, "ALIGN", 5, "AGGREGATION", name, 70)
            assert samples(found) == aggregated(part, name, 70, 5)
            assert samples(wire.call("TS.RANGE", name, "-", "+", "LATEST")) == aggregated(ordered, name, 100, 30)


def test_a_rule_of_weighted_averages_agrees_with_a_range(server):
    chance, model = random.Random(2), {}
    with server.wire() as wire:
        run(wire, "TS.CREATE s; TS.CREATE d; TS.CREATERULE s d AGGREGATION twa 100")
        for _ in range(30):
            change(wire, chance, model, 15)
            run(wire, f"TS.ADD s {max(model) + 150} nan; TS.ADD s {max(model)} 3 ON_DUPLICATE LAST; DEBUG RELOAD")
            wire.call("TS.DEL", "s", max(model) + 150, "+")
            expected = samples(wire.call("TS.RANGE", "s", "-", "+", "AGGREGATION", "twa", 100))

            found = samples(wire.call("TS.RANGE", "d", "-", "+", "LATEST"))
            assert found == [(time, pytest.approx(value)) for time, value in expected]


def test_extreme_times_and_values_are_kept(server):
    chance = random.Random(1)
    times = sorted({0, 2**63 - 1, *(chance.getrandbits(chance.randint(1, 63)) for _ in range(2000))})
    values = [chance.choice([0.0, 5e-324, -1.7e308, 0.1, 1e21, 123456789.125, chance.gauss(0, 1e9)]) for _ in times]
    with server.wire() as wire:
        wire.pipeline([("TS.ADD", "s", time, repr(value)) for time, value in zip(times, values, strict=True)])
        wire.call("RESTORE", "copy", 0, wire.call("DUMP", "s"))

        assert samples(wire.call("TS.RANGE", "copy", "-", "+")) == list(zip(times, values, strict=True))
        assert len(wire.call("TS.RANGE", "s", "-", "+", "ALIGN", 7, "AGGREGATION", "twa,max", 2**63 - 1)) == 2
        assert is_error(wire.call("TS.RANGE", "s", "-", "+", "AGGREGATION", "sum", 1, "EMPTY"), "ERR TSDB: EMPTY")


def test_a_rule_outlasts_the_retention_of_its_source(server):
    with server.wire() as wire:
        run(wire, "TS.CREATE s RETENTION 10 CHUNK_SIZE 48; TS.CREATE d; TS.CREATERULE s d AGGREGATION sum 1000")
        wire.pipeline([("TS.ADD", "s", time, time) for time in range(2001)])
        facts = pairs([word.encode() if isinstance(word, str) else word for word in wire.call("TS.INFO", "s")])

        assert samples(wire.call("TS.RANGE", "d", "-", "+")) == [(0, sum(range(1000))), (1000, sum(range(1000, 2000)))]
        assert facts["totalSamples"] == 11 and facts["chunkCount"] < 5


@pytest.mark.parametrize("name", ["sum", "count", "avg", "max", "first", "last"])
def test_late_samples_keep_the_part_of_a_bucket_that_the_source_has_lost(server, name):
    model = {time: float(time) for time in range(0, 1000, 2)} | {995: 2000.0, 998: 1001.0}
    with server.wire() as wire:
        run(wire, f"TS.CREATE s RETENTION 10 CHUNK_SIZE 48; TS.CREATE d; TS.CREATERULE s d AGGREGATION {name} 5000")
        wire.pipeline([("TS.ADD", "s", time, time) for time in range(0, 1000, 2)])
        run(wire, "TS.ADD s 995 2000; TS.INCRBY s 3 TIMESTAMP 998")

        assert samples([wire.call("TS.GET", "d", "LATEST")]) == aggregated(sorted(model.items()), name, 5000)


def test_rules_follow_renamed_series_that_have_had_the_same_names(server):
    with server.wire() as wire:
        for n in 1, 2:
            run(wire, f"TS.CREATE t; TS.CREATE d; TS.CREATERULE t d AGGREGATION sum 10; RENAME t t{n}; RENAME d d{n}")
        run(wire, "COPY t2 backup; DEBUG RELOAD; TS.MADD t1 1 1 t1 11 0 t2 1 2 t2 11 0")

        assert run(wire, "TS.GET d1; TS.GET d2") == [[0, "1"], [0, "2"]]
        assert run(wire, "DEL d1; TS.DELETERULE t1 d") == [1, "OK"]


def test_the_spread_of_large_numbers_is_exact(server):
    with server.wire() as wire:
        run(wire, "TS.ADD s 1 1000000000.25; TS.ADD s 2 1000000000.75")

        assert samples(wire.call("TS.RANGE", "s", "-", "+", "AGGREGATION", "std.p", 10)) == [(0, 0.25)]


def test_a_snapshot_has_the_destination_of_its_moment(start, workers):
    node = start("apus", *OPTIONS, "--appendonly", "no", "--rdb-key-save-delay", 50_000, workers=workers)
    with node.wire() as wire:
        for n in range(8):
            run(wire, f"TS.CREATE s{n}; TS.CREATE d{n}; TS.CREATERULE s{n} d{n} AGGREGATION max 10; TS.ADD s{n} 1 1")
        before = wire.call("DEBUG", "DIGEST")
        wire.call("BGSAVE")
        wait_for(lambda: node.client().info("persistence")["current_save_keys_total"])
        wire.pipeline([("TS.ADD", f"s{n}", 11, 2) for n in range(8)])
        assert [wire.call("TS.GET", f"d{n}") for n in range(8)] == [[0, "1"]] * 8
    node.wait_for_log("Background saving terminated with success")
    node.kill()

    assert node.start().call("DEBUG", "DIGEST") == before


def test_copies_are_equal_although_clocks_and_directives_differ(start, workers):
    primary, replica = connected_nodes(start, workers, *OPTIONS)
    primary.call("CONFIG", "SET", "ts-duplicate-policy", "sum", "ts-retention-policy", 10**9, "ts-chunk-size-bytes", 64)
    forms = (
        "TS.ADD {a} {n} {m}; TS.MADD {a} {n} 1 {b} {m} nan; TS.ADD now * {n}; TS.INCRBY sum {n}; "
        "TS.DEL {a} {n} {m}; TS.DECRBY {a} 1 TIMESTAMP {n}; TS.CREATERULE {a} {b} AGGREGATION {f} 20; "
        "TS.ADD {a} {n} 5; TS.ADD {a} {m} 6; TS.CREATE {a} LABELS l {n}; TS.ALTER {a} LABELS l {m}; "
        "TS.DELETERULE {a} {b}; RENAME {a} {b}; COPY {a} {b}"
    ).split(";")
    chance = random.Random(1)
    with primary.wire() as wire:
        for step in range(3000):
            a, b, n, m = *chance.sample("abcdefgh", 2), *chance.choices(range(step // 2, step + 9), k=2)
            function = chance.choice([*FUNCTIONS, "twa", "countnan", "countall"])
            wire.call(*chance.choice(forms).format(a=a, b=b, n=n, m=m, f=function).split())
            if step == 2900:
                wire.call("BGREWRITEAOF")

    assert_copies_are_equal(primary, replica)


def test_a_user_finds_only_the_series_that_the_user_may_read(server):
    with server.wire() as wire:
        run(
            wire,
            "TS.ADD own 1 1 LABELS l v; TS.ADD other 1 2 LABELS l v; ACL SETUSER reader on nopass ~own +@timeseries",
        )
        found = run(wire, "AUTH reader any; TS.QUERYINDEX l=v; TS.MRANGE - + FILTER l=v GROUPBY l REDUCE sum")
    server.call("ACL", "DELUSER", "reader")

    assert found[1:] == [[b"own"], [[b"l=v", [], [[1, "1"]]]]]


class TestCluster:
    KEYS = sorted(f"{{{tag}}}{number}".encode() for tag in "abc" for number in range(10))

    @pytest.fixture(scope="class")
    def shared(self, lasting):
        return SharedCluster(lasting, 6, workers=2)

    @pytest.fixture
    def cluster(self, shared, request):
        for cluster in shared.lend(request):
            wire = cluster.connect(cluster.primaries[0])
            wire.pipeline([("FLUSHALL",), *(("TS.ADD", key, 1, 2, "LABELS", "l", "v") for key in self.KEYS)])
            cluster.wait_for_replicas()
            yield cluster

    def check(self, wire):
        assert wire.call("TS.QUERYINDEX", "l=v") == self.KEYS
        assert run(wire, "TS.MRANGE - + FILTER l=v GROUPBY l REDUCE sum") == [[[b"l=v", [], [[1, "60"]]]]]

    def test_each_node_answers_on_both_ports(self, cluster):
        for node in cluster.nodes:
            for port in node, node.gateway:
                with port.wire() as wire:
                    self.check(wire)

    @pytest.mark.parametrize("kind", ["failover", "atomic move", "move key by key"])
    def test_each_series_counts_once_during_a_change(self, cluster, kind):
        wire = cluster.connect(cluster.primaries[2])
        with Repeater(lambda _: self.check(wire)):
            cluster.change(kind)

    def test_a_rule_needs_one_slot_and_waits_while_that_is_split(self, cluster):
        wire = cluster.connect(cluster.primaries[2])
        assert is_error(run(wire, "TS.CREATERULE {a}0 {b}0 AGGREGATION sum 10")[0], "CROSSSLOT")
        run(wire, "TS.CREATERULE {a}0 {a}1 AGGREGATION sum 10; TS.CREATERULE {b}0 {b}1 AGGREGATION sum 10")
        assert run(wire, "TS.MADD {a}0 11 3 {b}0 11 4 {c}0 11 5") == [[11, 11, 11]]
        assert wire.pipeline(multi("TS.ADD {a}0 21 5", "TS.ADD {b}0 21 6"))[-1] == [21, 21]
        assert run(wire, "TS.GET {a}1; TS.GET {b}1") == [[10, "3"], [10, "4"]]

        cluster.open_slot("{b}", 1)
        cluster.migrate("{b}", 1, ["{b}1"])
        assert is_error(wire.call("TS.ADD", "{b}0", 31, 7), "TRYAGAIN")
        cluster.close_slot("{b}", 1)
        assert run(wire, "TS.ADD {b}0 31 7; TS.GET {b}1") == [31, [20, "6"]]

    def test_a_series_cannot_leave_the_slot_of_its_rule(self, cluster):
        wire = cluster.connect(cluster.primaries[2])
        run(wire, "TS.CREATERULE {a}0 {a}1 AGGREGATION sum 10")

        for call in "RENAME {a}0", "RENAMENX {a}1":
            for tag in "bcdef":
                assert is_error(run(wire, f"{call} {{{tag}}}new")[0], "CROSSSLOT TSDB")

        assert run(wire, "RENAME {a}0 {a}new; TS.ADD {a}new 11 3; TS.ADD {a}new 21 4") == ["OK", 11, 21]
        assert run(wire, "TS.GET {a}1; TS.DELETERULE {a}new {a}1") == [[10, "3"], "OK"]
        assert run(wire, "RENAME {a}new {b}new; RENAME {a}1 {c}new") == ["OK", "OK"]
