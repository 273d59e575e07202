"""Faults of Redis 8.8 and Valkey 9.1 that their later versions have mended. Apus must not have them."""

import random
import ssl
import time

import pytest

from certificates import Authority, openssl
from differential import SEED
from gateways import TAGS, SharedCluster, is_error
from replicas import wait_for_replica
from wire import command

pytestmark = pytest.mark.apus_only
WORKERS = [2]
GREATEST = 2**63 - 1


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 3, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


@pytest.fixture(params=["node", "gateway"])
def entry(request, workers):
    """A single node, or the gateway of a cluster."""
    if request.param == "node":
        return request.getfixturevalue("server")
    return request.getfixturevalue("cluster").nodes[0].gateway


def add_user(entry, name, *rules):
    assert entry.call("ACL", "SETUSER", name, "reset", "on", ">password", "+@all", *rules) == "OK"


def log_in(wire, name):
    return wire.call("HELLO", 3, "AUTH", name, "password")


def run(node, lines):
    """Returns the reply to the last command. No other command may fail."""
    *replies, last = [node.call(*line.split()) for line in lines.split("|")]
    assert not any(map(is_error, replies)), replies
    return last


def fields(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


def invalidated_keys(wire, expected):
    """Returns the keys of all invalidations, once the expected keys have come and no more follow."""
    keys = set()
    while not keys >= expected or not wire.is_quiet():
        keys |= set(wire.read()[1] or [])
    return keys


@pytest.mark.parametrize(
    ("subscribe", "publish"), [("SUBSCRIBE", "PUBLISH"), ("PSUBSCRIBE", "PUBLISH"), ("SSUBSCRIBE", "SPUBLISH")]
)
class TestSubscriberThatChangesItsUser:
    def test_the_new_user_needs_the_channel(self, entry, subscribe, publish):
        add_user(entry, "first", "&news")
        add_user(entry, "second", "&weather")
        with entry.wire() as wire:
            log_in(wire, "first")
            wire.call(subscribe, "news")

            assert is_error(wire.call("AUTH", "second", "password"), "NOPERM")
            assert is_error(log_in(wire, "second"), "NOPERM")
            assert wire.call("ACL", "WHOAMI") == b"first"

            entry.call("ACL", "DELUSER", "first")
            assert wire.is_closed()

    def test_the_subscription_belongs_to_the_new_user(self, entry, subscribe, publish):
        add_user(entry, "first", "&news")
        add_user(entry, "second", "&news")
        with entry.wire() as wire:
            log_in(wire, "first")
            wire.call(subscribe, "news")

            assert wire.call("AUTH", "second", "password") == "OK"
            entry.call("ACL", "DELUSER", "first")
            entry.call(publish, "news", "text")
            assert wire.read()[-1] == b"text"

            entry.call("ACL", "SETUSER", "second", "resetchannels")
            assert wire.is_closed()


def test_a_monitor_can_only_change_to_a_user_that_may_monitor(entry):
    add_user(entry, "first")
    add_user(entry, "second", "-monitor")
    with entry.wire() as wire:

        def reply_to(*words):
            reply = wire.call(*words)
            while reply[0].isdigit():
                reply = wire.read()
            return reply

        assert wire.call("MONITOR") == "OK"

        assert reply_to("AUTH", "first", "password") == "OK"
        assert is_error(reply_to("AUTH", "second", "password"), "NOPERM")


def test_a_blocked_client_changes_its_user_only_after_the_reply(entry):
    add_user(entry, "first", "~*")
    add_user(entry, "second")
    with entry.wire() as wire:
        log_in(wire, "first")
        wire.send(command("BLPOP", "list", 0) + command("AUTH", "second", "password"))
        assert wire.is_quiet()

        entry.call("ACL", "DELUSER", "first")
        entry.call("RPUSH", "list", "private")

        assert b"private" not in wire.until_closed()


class TestBroadcasts:
    @staticmethod
    def write(entry):
        """Changes a private and an open key on each shard, and returns the open ones."""
        for tag in TAGS:
            entry.call("MSET", f"private{tag}", 1, f"open{tag}", 1)
        return {f"open{tag}".encode() for tag in TAGS}

    @pytest.mark.parametrize("change", ["none", "AUTH", "SETUSER"])
    def test_they_name_only_readable_keys(self, entry, change):
        rules = ["%W~private*", "(%R~open* +get)"]
        add_user(entry, "reader", *(rules if change != "SETUSER" else ["~*"]))
        with entry.wire() as wire:
            log_in(wire, "reader") if change != "AUTH" else wire.call("HELLO", 3)
            assert wire.call("CLIENT", "TRACKING", "ON", "BCAST") == "OK"
            if change == "AUTH":
                assert wire.call("AUTH", "reader", "password") == "OK"
            add_user(entry, "reader", *rules)

            readable = self.write(entry)

            assert invalidated_keys(wire, readable) == readable

    def test_a_target_on_another_node_gets_the_same_keys(self, cluster):
        entry = cluster.nodes[0].gateway
        add_user(entry, "reader", "~open*")
        wire, target = cluster.connect(cluster.nodes[0]), cluster.connect(cluster.nodes[1], 3)
        log_in(wire, "reader")
        assert wire.call("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", target.call("CLIENT", "ID")) == "OK"

        readable = self.write(entry)

        assert invalidated_keys(target, readable) == readable


def test_exec_checks_the_rights_again(entry):
    add_user(entry, "writer", "~*")
    with entry.wire() as wire:
        log_in(wire, "writer")
        assert wire.pipeline([["MULTI"], ["SET", "key", 1]]) == ["OK", "QUEUED"]
        entry.call("ACL", "SETUSER", "writer", "resetkeys")

        assert "NOPERM" in str(wire.call("EXEC"))
        assert entry.call("EXISTS", "key") == 0


@pytest.mark.parametrize(
    "line",
    [
        "GEORADIUS open 0 0 1 m STORE open STORE private",
        "GEORADIUS open 0 0 1 m STOREDIST open STOREDIST private",
        "GEORADIUSBYMEMBER open m 1 m STORE open STORE private",
        "SORT open STORE BY STORE private",
        "SORT open STORE LIMIT STORE private",
        "XREADGROUP NOACK GROUP g STREAMS STREAMS private >",
        "XREADGROUP COUNT 1 GROUP STREAMS open STREAMS private >",
        "HGETEX readable PERSIST FIELDS 1 f",
        "COPY open open2 REPLACE DB 1",
        "COPY open open2 DB 0 DB 1",
        "CMS.MERGE open 1 private",
        "TDIGEST.MERGE open 1 private",
    ],
)
def test_rights_apply_to_what_a_command_really_uses(server, line):
    add_user(server, "limited", "~open*", "~BY", "~LIMIT", "~STREAMS", "%R~readable", "db=0")
    with server.wire() as wire:
        log_in(wire, "limited")

        assert is_error(wire.call(*line.split()), "NOPERM")


def test_a_common_name_does_not_end_at_a_zero_byte(start, tmp_path):
    authority = Authority(tmp_path)
    certificate, _ = authority.issue("alice-x")
    # OpenSSL makes no such name. So the test changes the signed part, and signs it again.
    whole = ssl.PEM_cert_to_DER_cert(certificate.read_text())
    end = 8 + int.from_bytes(whole[6:8])
    part, algorithm = whole[4:end].replace(b"alice-x", b"alice\0x"), whole[end : end + 2 + whole[end + 1]]
    (tmp_path / "part").write_bytes(part)
    openssl("dgst", "-sha256", "-sign", authority.key, "-out", tmp_path / "signature", tmp_path / "part")
    signature = (tmp_path / "signature").read_bytes()
    content = part + algorithm + bytes([3, len(signature) + 1, 0]) + signature
    certificate.write_text(ssl.DER_cert_to_PEM_cert(b"\x30\x82" + len(content).to_bytes(2) + content))
    node = authority.start(start, "apus", "--tls-auth-clients-user", "CN")
    add_user(node, "alice")

    with node.wire(authority.context("alice-x")) as wire:
        assert wire.call("ACL", "WHOAMI") == b"default"


@pytest.mark.parametrize(
    "line",
    [
        "XACK s g 1",
        "XREADGROUP GROUP g c STREAMS s >",
        "XCLAIM s g other 0 1",
        "XAUTOCLAIM s g other 0 0",
        "XGROUP CREATE s other 0",
        "XGROUP CREATECONSUMER s g other",
        "XGROUP DELCONSUMER s g c",
        "XGROUP SETID s g 0",
        "XGROUP DESTROY s g",
        "XSETID s 9",
    ],
)
def test_a_change_of_a_group_invalidates_the_stream(entry, line):
    run(entry, "XADD s 1 f v | XADD s 2 f v | XGROUP CREATE s g 0 | XREADGROUP GROUP g c COUNT 1 STREAMS s >")
    with entry.wire() as wire:
        wire.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"], ["XPENDING", "s", "g"]])

        assert not is_error(entry.call(*line.split()))

        assert wire.read() == [b"invalidate", [b"s"]]


def test_xsetid_leaves_no_negative_lag(server):
    run(server, "XADD s 1 f v | XADD s 2 f v | XADD s 3 f v | XGROUP CREATE s all 0 | XGROUP CREATE s one 0")
    run(server, "XREADGROUP GROUP all c STREAMS s > | XREADGROUP GROUP one c COUNT 1 STREAMS s > | XTRIM s MAXLEN 1")

    groups = [fields(group) for group in run(server, "XSETID s 3 ENTRIESADDED 2 | XINFO GROUPS s")]

    assert [group[b"entries-read"] for group in groups] == [2, 1]
    assert groups[0][b"lag"] == 0


class TestRestoreWithATimeThatOverflows:
    def test_a_client_gets_an_error(self, server):
        payload = run(server, "SET key value | DUMP key")

        reply = server.call("RESTORE", "key", GREATEST, payload, "REPLACE")

        assert reply == "ERR invalid expire time in 'restore' command"
        assert (server.call("GET", "key"), server.call("PTTL", "key")) == (b"value", -1)
        assert server.call("RESTORE", "key", GREATEST, payload, "REPLACE", "ABSTTL") == "OK"
        assert server.call("PEXPIRETIME", "key") == GREATEST

    def test_a_moved_key_gets_the_greatest_time(self, cluster):
        tag, source, target = TAGS[0], *cluster.primaries[:2]
        payload = run(source, f"SET {tag} value | DUMP {tag}")
        source.call("DEL", tag)
        cluster.open_slot(tag, 1)
        lifetime = GREATEST - int(time.time() * 1000) + 60_000

        assert target.call("RESTORE-ASKING", tag, lifetime, payload) == "OK"

        cluster.close_slot(tag, 1)
        assert target.call("PEXPIRETIME", tag) == GREATEST


@pytest.mark.parametrize(("aggregate", "score"), [("SUM", b"5"), ("MIN", b"0"), ("MAX", b"5")])
def test_zero_times_infinity_is_zero_for_each_key_of_an_intersection(server, aggregate, score):
    run(server, "ZADD finite 5 m | ZADD infinite inf m")

    for keys in ("finite infinite WEIGHTS 1 0", "infinite finite WEIGHTS 0 1"):
        assert run(server, f"ZINTER 2 {keys} AGGREGATE {aggregate} WITHSCORES") == [b"m", score]


def test_arlastitems_skips_gaps(server):
    chance = random.Random(SEED)
    indexes = [*range(8), 63, 64, 4095, 4096, 2**40, 2**64 - 2]
    for _ in range(100):
        used = sorted(chance.sample(indexes, chance.randint(1, 8)))
        cursor, count = chance.choice([*indexes, 2**64 - 1]), chance.choice([1, 2, 5, GREATEST])
        pairs = " ".join(f"{index} {index}" for index in used)
        run(server, f"DEL a | ARMSET a {pairs} | ARSEEK a {cursor}")
        expected = [b"%d" % index for index in sorted(used, key=lambda index: index < cursor)][-count:]

        assert server.call("ARLASTITEMS", "a", count) == expected, SEED
        assert server.call("ARLASTITEMS", "a", count, "REV") == expected[::-1], SEED


@pytest.mark.parametrize("name", ["ZINCRBY", "ZINTER", "ZINTERSTORE", "ZUNION", "ZUNIONSTORE"])
def test_weights_and_increments_of_scores_are_documented_as_doubles(server, name):
    arguments = map(fields, fields(server.call("COMMAND", "DOCS", name)[1])[b"arguments"])

    assert [one[b"type"] for one in arguments if one[b"name"] in (b"weight", b"increment")] == [b"double"]


@pytest.mark.parametrize(("primary_kind", "replica_kind"), [("apus", "redis8"), ("redis8", "apus"), ("apus", "apus")])
def test_a_replica_stores_the_score_of_its_primary_where_zero_meets_infinity(start, primary_kind, replica_kind):
    primary = start(primary_kind, "--repl-diskless-sync-delay", 0)
    replica = start(replica_kind, "--replicaof", *primary.address)
    wait_for_replica(replica, primary)
    primary.call("ZADD", "small", 5, "m")
    primary.call("ZADD", "large", "inf", "m", 1, "n")

    primary.call("ZINTERSTORE", "both", 2, "small", "large", "WEIGHTS", 1, 0)

    wait_for_replica(replica, primary)
    expected = b"5" if primary_kind == "apus" else b"0"
    assert replica.call("ZSCORE", "both", "m") == primary.call("ZSCORE", "both", "m") == expected
