"""The gateway of a cluster at rest: it looks like one stand-alone server, and runs or splits each command.

Unless a test says otherwise, the expected replies are those of a stand-alone Redis.
"""

import pytest

import differential
import test_redis8_mode
from gateways import TAGS, SharedCluster, fields, is_error, multi, shard_of, slot_of
from wire import command, wait_for, wait_for_value

pytestmark = pytest.mark.apus_only
OPTIONS = ("--proto-max-bulk-len", 1 << 20)
KEYS = [f"key:{number}" for number in range(30)]


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 4, *OPTIONS, *test_redis8_mode.MODE, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


@pytest.fixture(scope="module")
def lasting_redis(lasting):
    return lasting("redis8", *OPTIONS)


@pytest.fixture
def redis(lasting_redis):
    lasting_redis.call("FLUSHALL")
    return lasting_redis


@pytest.fixture
def same_as_redis(cluster, redis):
    """Compares the replies to commands at the owner of {b}, at another primary and at a replica, in RESP2 and RESP3."""

    def compare(*calls):
        calls = [part for call in calls for part in (call.split(" | ") if isinstance(call, str) else [call])]
        for node, version in (cluster.primaries[0], 2), (cluster.primaries[1], 3), (cluster.replica(0), 2):
            differential.assert_same_replies((node.gateway, redis), ["FLUSHALL", *calls], version)

    return compare


class TestStandAloneLook:
    def test_info_hello_and_role_agree_on_every_node(self, cluster):
        for node in cluster.nodes:
            wire = cluster.connect(node)
            info = fields(wire.call("INFO"))

            assert (info["redis_mode"], info["cluster_enabled"], info["role"]) == ("standalone", "0", "master")
            assert info["tcp_port"] == str(node.gateway.port) and "master_host" not in info
            assert wire.call("ROLE")[0] == b"master"
            hello = dict(wire.call("HELLO", 3))
            assert (hello[b"mode"], hello[b"role"], hello[b"proto"]) == (b"standalone", b"master", 3)
            assert "redis_mode:standalone" in wire.call("INFO", "server")

    def test_the_ordinary_port_does_not_change(self, cluster):
        node = cluster.primaries[0]

        assert fields(node.call("INFO"))["redis_mode"] == "cluster"
        assert is_error(node.call("GET", "{a}"), "MOVED ")
        assert is_error(node.call("MGET", "{b}", "{f}"), "CROSSSLOT ")

    def test_cluster_support_is_disabled(self, same_as_redis):
        same_as_redis("CLUSTER INFO | CLUSTER SLOTS | CLUSTER KEYSLOT a | CLUSTER | ASKING | READONLY | READWRITE")

    def test_databases(self, same_as_redis):
        same_as_redis(
            "SET {a} 0 | SELECT 15 | GET {a} | MSET {a} 15 {b} 15 | DBSIZE | SELECT 16",
            "MOVE {b} 3 | COPY {a} {e} DB 3",
            "SELECT 3 | MGET {a} {b} {e} | FLUSHDB | DBSIZE | MULTI | SELECT 15 | GET {a} | EXEC | MGET {a} {b}",
            "RESET | GET {a}",
        )

    def test_replies_can_be_turned_off(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        calls = "CLIENT REPLY SKIP | INCR {a} | INCR {a} | CLIENT REPLY OFF | INCR {a} | DEL {b} {c} | CLIENT REPLY ON"
        wire.send(b"".join(command(*call.split()) for call in calls.split(" | ")) + b"GET {a}\r\n")

        assert [wire.read() for _ in range(3)] == [2, "OK", b"3"]

    def test_a_client_that_has_stopped_sending_gets_its_replies(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        wire.send(b"INCR {a}\r\nINCR {c}\r\nMGET {a} {b}\r\n")
        wire.finish()

        assert wire.until_closed() == b":1\r\n:1\r\n*2\r\n$1\r\n1\r\n$-1\r\n"

    def test_a_protocol_error_comes_after_the_earlier_replies(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        wire.send(command("INCR", "{a}") + command("INCR", "{c}") + b"*1\r\n$x\r\n")

        assert wire.until_closed() == b":1\r\n:1\r\n-ERR Protocol error: invalid bulk length\r\n"

    def test_a_subscriber_with_resp2_may_run_no_other_command(self, cluster):
        wire = cluster.connect(cluster.primaries[0])

        replies = wire.pipeline([("SUBSCRIBE", "news"), *(("INCR", tag) for tag in TAGS), ("DBSIZE",), ("MGET", *TAGS)])

        assert all(is_error(reply, "ERR Can't execute") for reply in replies[1:]), replies

    def test_commands_for_one_node_are_refused_with_the_reason(self, cluster):
        wire = cluster.connect(cluster.primaries[0], 3)

        for words in ("REPLICAOF", "NO", "ONE"), ("PSYNC", "?", -1), ("FAILOVER",):
            assert "`apus cluster " in wire.call(*words)


class TestOneShard:
    def test_commands_may_use_several_slots(self, same_as_redis):
        same_as_redis(
            "SET {b} 1 | RENAME {b} {f} | COPY {f} {b} | MSETNX {b} 1 {f}1 2 | BITOP OR {f}2 {b} {f} | LCS {b} {f}",
            "RPUSH {c} x y | LMOVE {c} {g} LEFT LEFT | BLMOVE {c} {g} LEFT LEFT 0 | SORT {g} ALPHA STORE {c}",
            "SADD {a} 1 2 | SMOVE {a} {e} 1 | SUNIONSTORE {e}1 {a} {e} | ZUNION 2 {a} {e} WITHSCORES",
        )

    def test_transactions_may_use_several_slots(self, same_as_redis):
        same_as_redis(
            "MULTI | SET {b} 1 | INCR {f} | LPOP {f} | PING | PUBLISH news 1 | BLPOP {b}list 0 | EXEC",
            "MULTI | SET {a} 1 | GET | EXEC | GET {a} | MULTI | SET {a} 1 | DISCARD | GET {a} | MULTI | EXEC | EXEC",
            "WATCH {b} {f} | MULTI | WATCH {b} | INCR {b} | EXEC | WATCH {f} | INCR {f} | MULTI | INCR {b} | EXEC",
            "WATCH {b} | INCR {b} | UNWATCH | MULTI | INCR {b} | EXEC | WATCH {a} | FLUSHALL | MULTI | PING | EXEC",
            "WATCH {b} | MULTI | DISCARD | INCR {b} | WATCH {f} | MULTI | INCR {b} | EXEC",
        )

    def test_a_watch_sees_the_change_of_a_cluster_client(self, cluster):
        for node in cluster.nodes:
            wire = cluster.connect(node)
            assert wire.call("WATCH", "{b}", "{f}") == "OK"

            cluster.primaries[0].call("SET", "{f}", "theirs")

            assert not wire.pipeline([("MULTI",), ("SET", "{b}", "ours"), ("EXEC",)])[2]
            assert wire.call("EXISTS", "{b}") == 0

    def test_scripts_may_use_several_slots(self, same_as_redis):
        swap = (
            "local a = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[2], a) return {a, redis.call('INCR', '{f}n')}"
        )
        same_as_redis(
            "SET {b} value",
            ["EVAL", swap, 2, "{b}", "{f}"],
            ["EVAL", "redis.setresp(3) return {map={a={double=1.5}, }}", 1, "{a}"],
            ["EVAL", "return {ok='one\\r\\n@R'}", 1, "{a}"],
            ["EVAL", "return {big_number='1\\r\\n@R'}", 1, "{a}"],
            ["EVAL", "return 7", 0],
            "GET {f}",
        )

    def test_a_loaded_script_runs_on_any_shard(self, cluster):
        wire = cluster.connect(cluster.replica(0))
        digest = wire.call("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
        assert [cluster.primaries[1].gateway.call("EVALSHA", digest, 1, tag) for tag in TAGS] == [1, 1, 1]

        for calls in [("EVALSHA", digest, 1, "{e}")], [("MULTI",), ("EVALSHA", digest, 1, "{e}"), ("EXEC",)]:
            cluster.primaries[2].call("SCRIPT", "FLUSH")
            wire.pipeline(calls)
        assert wire.call("GET", "{e}") == b"2"

        assert wire.call("SCRIPT", "FLUSH") == "OK"
        assert all(is_error(node.gateway.call("EVALSHA", digest, 1, "{a}"), "NOSCRIPT") for node in cluster.nodes)

    def test_eval_and_a_transaction_load_a_script_for_all_shards(self, same_as_redis):
        same_as_redis(
            "SCRIPT FLUSH",
            ["EVAL", "return 1", 1, "{a}"],
            *(f"EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 {tag}" for tag in TAGS),
            "SCRIPT FLUSH | MULTI",
            ["SCRIPT", "LOAD", "return 1"],
            "GET {a} | EXEC",
            *(f"EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 {tag}" for tag in TAGS),
        )


class TestSeveralShards:
    def test_commands_are_split_and_merged(self, same_as_redis):
        same_as_redis(
            "MSET {a} 1 {b} 2 {c} 3 {e} 4 {a} 5 | RPUSH {g} x | MGET {c} {a} none {g} {b} {e} {a}",
            "EXISTS {a} {b} {a} none | TOUCH {a} {b} none | DEL {a} {b} {a} none | UNLINK {c} {e} {a}",
            "MSET {a} 1 {b} 2 {c} | MGET {a} {b} {c} | MSETEX 2 {a} 1 {b} 2 EXAT 4102444800 | EXPIRETIME {b}",
            "MSETEX 2 {a} 3 {b} 4 EX 0 | MGET {a} {b} | LMPOP 3 {f} {e} {g} LEFT | ZMPOP 2 {e} {b} MIN",
        )

    def test_streams_are_read_in_the_order_of_their_keys(self, same_as_redis):
        same_as_redis(
            *(f"XADD {key} 1-1 f {key} | XGROUP CREATE {key} group 0" for key in ("{a}", "{b}", "{c}", "{e}")),
            "XREAD STREAMS {a} {b} none {e} {c} 0 0 0 0 1-1 | XREAD STREAMS {a} {b} $ $ | XREAD STREAMS {a} {b} 0",
            "XREAD BLOCK 0 STREAMS {a} {b} $ 0 | XREAD BLOCK 1 STREAMS {a} {b} $ $ | XREAD STREAMS {a} {b} 0 x",
            "XREADGROUP GROUP group me STREAMS {c} {a} {b} > > > | XREADGROUP GROUP group me STREAMS {e} {b} 0 0",
        )

    @pytest.mark.parametrize("streams", ["{a} {b} {c} > > >", "{a} {e} {b} > > >", "{a} {b} > $", "{a} {b} 0 x"])
    def test_no_shard_delivers_entries_if_a_stream_has_an_error(self, same_as_redis, streams):
        read = f"XREADGROUP GROUP group me STREAMS {streams}"
        same_as_redis(
            *(f"XADD {key} 1-1 f v | XGROUP CREATE {key} group 0" for key in ("{a}", "{b}")),
            f"SET {{e}} text | {read} | {read.replace('me', 'me BLOCK 0')} | MULTI | {read} | EXEC",
            ("EVAL", "return redis.pcall(unpack(ARGV))", 0, *read.split()),
            "XREADGROUP GROUP group me BLOCK 0 STREAMS {a} {b} > >",
            "XREADGROUP GROUP group me BLOCK 1 STREAMS {a} {b} > >",
        )

    def test_commands_may_need_them_at_once(self, same_as_redis):
        same_as_redis(
            "SET {b} 1 PXAT 4102444800000 | RENAME {b} {a} | PEXPIRETIME {a} | RENAME {b} {a} | COPY {a} {c} DB 3",
            "MSETNX {a} 2 {c} 2 | MSETNX {b} 2 {c} 2 | MSETEX 2 {a} 3 {e}1 3 XX | MSETEX 2 {f} 3 {g} 3 NX",
            "LCS {a} {c} | EXISTS {e}1",
            "RENAMENX {a} {b} | BITOP XOR {e} {a} {b} {c} | MGET {a} {b} {c} {e} {f} {g} | SELECT 3 | PEXPIRETIME {c}",
            "RPUSH {a} 3 1 2 | LMOVE {a} {c} LEFT LEFT | BLMOVE {a} {b} LEFT LEFT 0 | SORT {a} STORE {c} | RPOP {c} 9",
        )

    def test_transactions_may_use_them(self, same_as_redis):
        same_as_redis(
            "MULTI | SET {a} 1 | INCR {b} | LPOP {b} | RENAME {a} {c} | INCR {c} | MGET {a} {b} {c} | PING | EXEC",
            "MULTI | SET {a} 1 | DBSIZE | KEYS {a} | FLUSHDB | DBSIZE | INCR {b} | SELECT 3 | INCR {c} | EXEC",
            "MULTI | SET {a} 1 | SET {b} | EXEC | WATCH {a} {b} | MULTI | INCR {c} | EXEC | WATCH {a} {b} | INCR {b}",
            "MULTI | INCR {c} | EXEC | WATCH {a} {b} | MULTI | EXEC | MGET {a} {b} {c}",
        )

    def test_a_command_can_use_keys_of_other_shards_that_it_does_not_name(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        wire.call("RPUSH", "{b}", 1)

        assert wire.call("SORT", "{b}", "BY", "weight:*", "STORE", "{a}") == 1
        assert wire.pipeline(multi("DEL {b}", "SCAN 0"))[-1] == [1, [b"0", [b"{a}"]]]
        assert wire.pipeline(multi("RENAME {a} {b}", "DBSIZE"))[-1] == ["OK", 1]
        assert wire.call("EVAL", "return redis.call('KEYS', '*')", 0) == [b"{b}"]
        assert wire.call("EVAL", "return redis.call('DEL', '{b}')", 1, "{a}") == 1

        assert wire.call("KEYS", "*") == []

    def test_commands_on_all_keys_cover_the_cluster(self, cluster):
        wire = cluster.connect(cluster.replica(0))
        wire.pipeline([("SET", key, 1) for key in KEYS] + [("EXPIRE", key, 1000) for key in KEYS[:10]])

        assert wire.call("DBSIZE") == 30
        assert sorted(wire.call("KEYS", "key:2*")) == sorted(key.encode() for key in KEYS if key.startswith("key:2"))
        assert {shard_of(wire.call("RANDOMKEY")) for _ in range(60)} == {0, 1, 2}
        assert fields(wire.call("INFO", "keyspace"))["db0"].startswith("keys=30,expires=10,")
        cursor, keys = wire.call("SCAN", 0, "COUNT", 1000)
        assert (cursor, len(keys)) == (b"0", 30)
        assert wire.call("FLUSHALL") == "OK"
        assert [primary.call("DBSIZE") for primary in cluster.primaries] == [0, 0, 0]
        assert not wire.call("RANDOMKEY")

    def test_scan_accepts_any_cursor(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        wire.pipeline([("SET", key, 1) for key in KEYS] + [("HSET", "{a}", "field", 1)])

        for cursor in 1, 16383, 1 << 38, (1 << 38) - 1, (1 << 53) - 1, (1 << 63) - 1, (1 << 64) - 1:
            for words in ("SCAN", cursor), ("SCAN", cursor, "COUNT", (1 << 63) - 1), ("HSCAN", "{a}", cursor):
                assert int(wire.call(*words)[0]) < 1 << 53
        assert wire.call("SCAN", "x") == "ERR invalid cursor"

    def test_white_space_before_a_cursor_leads_to_the_same_shard(self, cluster):
        wire = cluster.connect(cluster.primaries[0])
        wire.pipeline([("SET", key, 1) for key in KEYS])
        script = "return redis.call('SCAN', ARGV[1], 'COUNT', 1000)"

        for key in KEYS:
            slot = slot_of(key)
            assert key.encode() in wire.call("SCAN", f" {slot}", "COUNT", 1000)[1]
            assert key.encode() in wire.call("EVAL", script, 0, f"\t{slot}")[1]


class TestOrder:
    def test_strict_runs_a_pipeline_in_its_order_across_shards(self, cluster):
        entry, slow, other = cluster.primaries
        wire = cluster.connect(entry)
        wire.call("MGET", *TAGS)
        slow.call("CLIENT", "PAUSE", 30_000, "WRITE")

        wire.send(command("SET", "{c}", 1) + command("SET", "{a}", 1) + command("SET", "{b}", 1))

        wait_for(lambda: b" flags=gb " in slow.call("CLIENT", "LIST"), what="the first write waits")
        assert wire.is_quiet(0.1) and other.call("EXISTS", "{a}") == entry.call("EXISTS", "{b}") == 0
        slow.call("CLIENT", "UNPAUSE")
        assert [wire.read() for _ in range(3)] == ["OK"] * 3

    def test_per_key_goes_on_with_other_shards_and_keeps_the_order_of_replies(self, cluster):
        entry, slow, other = cluster.primaries
        cluster.configure("gateway-consistency", "per-key")
        wire = cluster.connect(entry)
        wire.call("MGET", *TAGS)
        slow.call("CLIENT", "PAUSE", 30_000, "WRITE")

        wire.send(command("INCRBY", "{c}", 1) + command("INCRBY", "{a}", 2))

        wait_for_value(b"2", lambda: other.call("GET", "{a}"))
        slow.call("CLIENT", "UNPAUSE")
        assert [wire.read(), wire.read()] == [1, 2]
