"""METRICS and INFO: their values, their answers beside scripts, and what Prometheus and its tools make of them."""

import contextlib
import json
import re
import select
import subprocess
import urllib.parse
import urllib.request

import pytest

from nodes import ROOT, free_port, join, require
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
WORKERS = [1, 2]
TOOLS = ROOT / ".cache/prometheus/usr/bin"
RULES = ROOT / "deploy/alerts.yml"
RULE_TESTS = ROOT / "Tests/integration/alerts_test.yml"


def tool(name):
    require(name, (TOOLS / name).exists())
    return TOOLS / name


def promtool(*arguments, text=None):
    """Returns the exit code and the output."""
    result = subprocess.run(
        [tool("promtool"), *arguments], input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120
    )
    return result.returncode, result.stdout.decode()


@contextlib.contextmanager
def running(name, *arguments):
    with subprocess.Popen([tool(name), *arguments], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def fetch(port, path):
    """Returns the body, or None while the program does not serve it yet."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            f"http://127.0.0.1:{port}{path}", timeout=10
        ) as reply:
            return reply.read()
    except OSError:
        return None


def parse(text):
    """Returns the values by their series, as in `name{label="value"}`."""
    pairs = [line.rpartition(" ")[::2] for line in text.decode().split("\n") if line and not line.startswith("#")]
    assert len(dict(pairs)) == len(pairs), "a series appears twice"
    return {series: float(value) for series, value in pairs}


def metrics(node):
    return parse(node.call("METRICS"))


@pytest.fixture
def node(start, workers):
    return start("apus", "--busy-reply-threshold", 10, "--appendonly", "yes", workers=workers)


@pytest.fixture
def shard(start, workers):
    """A primary with all slots and some keys, and its replica."""
    options = "--repl-diskless-sync-delay", 0, "--appendonly", "yes"
    primary, replica = (start("apus", *options, cluster=True, workers=workers) for _ in range(2))
    primary.add_slots(0, 16383)
    primary.meet(replica)
    wait_for(lambda: replica.call("CLUSTER", "REPLICATE", primary.id) == "OK")
    replica.wait_for_link()
    wait_for(lambda: primary.call("SET", "a", "text", "EX", 1000) == "OK")
    assert primary.call("INCR", "a").startswith("ERR")
    wait_for(lambda: replica.call("DBSIZE") == 1 and b"state=online" in primary.call("INFO", "replication"))
    return primary, replica


@contextlib.contextmanager
def slow_script(node):
    with node.wire() as wire:
        wire.send(command("EVAL", "while true do end", 0))
        wait_for(lambda: str(node.call("GET", "a")).startswith("BUSY"))
        yield
        assert node.call("SCRIPT", "KILL") == "OK"
        assert wire.read().startswith("ERR Script killed")


class TestValues:
    def test_commands_of_all_connections_are_counted_at_once(self, node):
        for number in range(1, 21):
            node.call("SET", f"key:{number}", "text", *(["EX", 1000] if number % 2 else []))
            found = metrics(node)
            assert found['redis_commands_total{cmd="set"}'] == found['redis_db_keys{db="db0"}'] == number
        node.call("GET", "key:1")
        node.call("GET", "missing")
        node.call("INCR", "key:1")
        node.call("GET")

        found = metrics(node)

        expected = {
            'redis_db_keys_expiring{db="db0"}': 10,
            "redis_keyspace_hits_total": 1,
            "redis_keyspace_misses_total": 1,
            'redis_commands_failed_calls_total{cmd="incr"}': 1,
            'redis_commands_rejected_calls_total{cmd="get"}': 1,
            'redis_errors_total{err="ERR"}': 2,
            "redis_aof_last_write_status": 1,
        }
        assert {series: found[series] for series in expected} == expected
        assert node.call("CONFIG", "RESETSTAT") == "OK"
        assert 'redis_commands_total{cmd="set"}' not in metrics(node)

    def test_a_client_sees_its_own_keys_in_info_while_others_write(self, node):
        with node.wire() as wire, node.wire() as other:
            assert other.call("SELECT", 1) == "OK"
            for number in range(1, 51):
                other.send(b"".join(command("INCR", f"other:{index}") for index in range(200)))
                _, info = wire.pipeline([("SET", f"key:{number}", "v"), ("INFO", "keyspace")])
                assert b"db0:keys=%d," % number in info

    def test_info_in_a_transaction_shows_only_the_commands_before_it(self, node):
        with node.wire() as wire:
            replies = wire.pipeline([("MULTI",), ("SET", "a", 1), ("INFO",), ("SET", "b", 1), ("EXEC",)])

        assert b"db0:keys=1," in replies[-1][1]

    def test_a_histogram_counts_a_call_from_the_bucket_of_its_time_on(self, node):
        spin = "local stop = os.clock() + 0.02 while os.clock() < stop do end"
        node.call("CONFIG", "SET", "busy-reply-threshold", 60_000)
        assert not node.call("EVAL", spin, 0)

        found = metrics(node)

        time = found['redis_commands_latencies_usec_sum{cmd="eval"}']
        assert time >= 10_000 and found['redis_commands_duration_seconds_total{cmd="eval"}'] == pytest.approx(
            time / 1e6
        )
        for bound in (2**power for power in range(24)):
            # The server's own steps are up to 6.25 % wide.
            if not time <= bound <= time * 1.07:
                assert found[f'redis_commands_latencies_usec_bucket{{cmd="eval",le="{bound}"}}'] == (bound > time)
        assert found['redis_commands_latencies_usec_bucket{cmd="eval",le="+Inf"}'] == 1

    def test_a_replica_that_stands_still_lags_by_the_bytes_of_the_writes(self, shard):
        primary, replica = shard
        lag = f'apus_replica_lag_bytes{{slave_ip="127.0.0.1",slave_port="{replica.port}",slave_state="online"}}'
        assert metrics(replica)[f'redis_master_link_up{{master_host="127.0.0.1",master_port="{primary.port}"}}'] == 1

        replica.pause()
        primary.call("SET", "a", "x" * 10_000)
        assert 10_000 < metrics(primary)[lag] < 11_000
        replica.resume()

        wait_for_value(0, lambda: metrics(primary)[lag])

    def test_the_cluster_shows_moved_slots_and_a_failed_node(self, start, workers):
        first, second, third = nodes = [
            start("apus", "--cluster-node-timeout", 1500, cluster=True, workers=workers) for _ in range(3)
        ]
        join(nodes)

        def expect(node, expected):
            wait_for_value(expected, lambda: {series: metrics(node)[series] for series in expected}, 30, 0.1)

        expect(first, {"redis_cluster_state": 1, "redis_cluster_size": 3, "redis_cluster_slots_ok": 16384})
        assert first.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 60, "NODE", second.id) == "OK"
        expect(first, {'apus_slot_migrations{direction="export",state="success"}': 1, "apus_cluster_slots_owned": 5400})
        expect(
            second, {'apus_slot_migrations{direction="import",state="success"}': 1, "apus_cluster_slots_owned": 5522}
        )
        third.kill()
        expect(first, {"redis_cluster_state": 0, "redis_cluster_nodes_fail": 1, "redis_cluster_slots_fail": 5462})

    def test_label_values_are_escaped(self, node):
        for code in (b'A"B\\C', b"\xff", b"\xfe"):
            node.call("EVAL", "return redis.error_reply(ARGV[1] .. ' failed')", 0, code)

        text = node.call("METRICS")

        assert parse(text)['redis_errors_total{err="A\\"B\\\\C"}'] == 1
        assert promtool("check", "metrics", text=text) == (0, "")


class TestAccess:
    def test_info_and_metrics_answer_during_a_slow_script(self, node):
        node.call("SET", "a", 1)
        with slow_script(node):
            for _ in range(4):  # New connections go to the workers in turn.
                found, info = metrics(node), node.call("INFO", "everything")
                assert found["apus_slow_script_running"] == found['redis_db_keys{db="db0"}'] == 1
                assert b"db0:keys=1," in info and b"cmdstat_set:calls=1," in info
        wait_for_value(0, lambda: metrics(node)["apus_slow_script_running"])

    def test_a_scrape_does_not_wait_until_a_script_counts_as_slow(self, start, workers):
        port = free_port()
        node = start("apus", "--busy-reply-threshold", 0, "--http-port", port, workers=workers)
        with node.wire() as script, node.wire() as reader:
            script.send(command("EVAL", "redis.call('SET', KEYS[1], 1) while true do end", 1, "a"))
            wait_for(lambda: b"cmdstat_set:calls=1," in node.call("INFO", "everything"))
            reader.send(command("GET", "a"))

            for _ in range(4):
                with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=20) as response:
                    assert b"\napus_slow_script_running 0\n" in response.read()
            assert select.select([reader.socket], [], [], 0.1)[0] == []

    def test_metrics_needs_the_same_categories_as_info(self, node):
        ((*_, ours, _, _, _), (*_, of_info, _, _, _)) = node.call("COMMAND", "INFO", "metrics", "info")
        assert ours == of_info and "@dangerous" in ours
        assert node.call("ACL", "SETUSER", "app", "on", "nopass", "+@all", "-@dangerous") == "OK"
        with node.wire() as wire:
            assert wire.call("AUTH", "app", "any") == "OK"
            assert wire.call("METRICS").startswith("NOPERM")

    def test_a_stale_replica_answers(self, start, workers):
        port = free_port()
        replica = start("apus", "--replicaof", "127.0.0.1", port, "--replica-serve-stale-data", "no", workers=workers)

        assert replica.call("GET", "a").startswith("MASTERDOWN")
        assert metrics(replica)[f'redis_master_link_up{{master_host="127.0.0.1",master_port="{port}"}}'] == 0


class TestTools:
    #: Series of redis_exporter that Apus omits: those about the exporter and KeyDB, the last entry of the slow log, and
    #: rare fields of CLUSTER INFO, which the exporter passes on without knowing them.
    OMITTED = re.compile(
        r"redis_(exporter_|target_|last_|db_keys_cached|slowlog_last_id|config_io_threads"
        r"|cluster_(forget|handover|heartbeat|id$|meet|news|secret|stats_(bytes_\w+_|messages|module|pubsub)|topology"
        r"|voters|voting|findings|ready_obstacle|shard_copies))"
    )

    def test_promtool_accepts_the_text(self, node, shard):
        for one in (node, *shard):
            assert promtool("check", "metrics", text=one.call("METRICS")) == (0, "")

    def test_series_have_the_names_and_labels_of_redis_exporter(self, shard):
        def shapes(found):
            return {(series.partition("{")[0], *sorted(re.findall(r'(\w+)="', series))) for series in found}

        recorded = set(re.findall(r"record: (\w+)", RULES.read_text()))
        for node in shard:
            port = free_port()
            with running(
                "prometheus-redis-exporter",
                f"-web.listen-address=127.0.0.1:{port}",
                f"-redis.addr=127.0.0.1:{node.port}",
            ):
                theirs = parse(wait_for(lambda port=port: fetch(port, "/metrics"), 30))
            assert theirs["redis_up"] == 1
            missing = {shape for shape in shapes(theirs) - shapes(metrics(node)) if shape[0].startswith("redis_")}
            assert not {shape for shape in missing if shape[0] not in recorded and not self.OMITTED.match(shape[0])}

    def test_each_alert_fires_for_its_cause_only(self):
        code, output = promtool("test", "rules", RULE_TESTS)

        assert code == 0, output
        assert re.findall(r"alert: (\w+)", RULES.read_text()) == re.findall(
            r'alertname="(\w+)"', RULE_TESTS.read_text()
        )

    def test_the_rules_use_only_declared_series(self):
        expressions = re.sub(r"record: \w+|#.*", "", RULES.read_text())
        used = {re.sub("_(bucket|count)$", "", name) for name in re.findall(r"\b(?:redis|apus)_\w+", expressions)}

        assert used and used <= set(re.findall(r"`(\w+)[{`]", (ROOT / "docs/metrics.md").read_text()))

    def test_prometheus_scrapes_a_node_during_a_slow_script(self, start, workers, tmp_path):
        target, port = free_port(), free_port()
        node = start("apus", "--http-port", target, "--busy-reply-threshold", 10, workers=workers)
        assert node.call("ACL", "SETUSER", "prometheus", "on", ">secret", "+metrics") == "OK"
        node.call("MSET", "a", 1, "b", 2)
        job = {
            "job_name": "apus",
            "scrape_interval": "1s",
            "basic_auth": {"username": "prometheus", "password": "secret"},
            "static_configs": [{"targets": [f"127.0.0.1:{target}"]}],
        }
        settings = tmp_path / "prometheus.yml"
        settings.write_text(
            json.dumps({"global": {"evaluation_interval": "1s"}, "rule_files": [str(RULES)], "scrape_configs": [job]})
        )

        def values(query):
            body = fetch(port, "/api/v1/query?query=" + urllib.parse.quote(query))
            return body and [float(series["value"][1]) for series in json.loads(body)["data"]["result"]]

        arguments = (
            f"--config.file={settings}",
            f"--storage.tsdb.path={tmp_path}/data",
            f"--web.listen-address=127.0.0.1:{port}",
        )
        with slow_script(node), running("prometheus", *arguments):
            wait_for_value([2], lambda: values('redis_db_keys{db="db0"}'), 60, 0.2)
            wait_for_value([1], lambda: values('ALERTS{alertname="ApusSlowScript"}'), 30, 0.2)
            wait_for_value([-1], lambda: values("redis_rdb_last_bgsave_duration_sec"), 30, 0.2)
            assert values('histogram_quantile(0.5, redis_commands_latencies_usec_bucket{cmd="mset"})')[0] > 0
