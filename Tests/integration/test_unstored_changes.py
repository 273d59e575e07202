"""A replica differs from its primary if a command that has stored something there stores nothing here."""

import pytest

import test_unusual_primaries
from test_foreign_changes import fake, pass_on, primary, replica  # noqa: F401
from wire import command

pytestmark = pytest.mark.apus_only
DATA = ["JSON.SET doc $ {}", "SET text 1", "RPUSH list a", "SADD set a", "ZADD zset 1 a", "HSET hash f v"]
UNSTORED = """JSON.SET doc $.a.b 1, JSON.SET none $ 1 XX, JSON.MERGE doc $.a.b 1, VSETATTR none a {},
    HPEXPIREAT hash 4000000000000 FIELDS 1 g, SPEXPIREAT none 4000000000000 MEMBERS 1 a, ZADD zset XX 2 b 1 a,
    LMOVEM none list LEFT LEFT, ZMOVE none zset MIN, GEOADD zset XX 1 1 b,
    JSON.ARRAPPEND doc $.a 1, JSON.NUMINCRBY doc $.a 1, SET none 1 XX, SETNX text 2, MSETNX text 2, LPUSHX none a,
    LINSERT list BEFORE b c, LMOVE none list LEFT LEFT, SMOVE set other b, ZADD zset XX 1 b, HSETNX hash f w,
    XADD none NOMKSTREAM 1-1 f v, RENAMENX text list, COPY none other, MOVE none 1, PEXPIREAT none 4000000000000"""
HARMLESS = """DEL none, JSON.DEL doc $.a.b, JSON.ARRPOP doc $.a, LPOP none, SREM set b, ZREM zset b, HDEL hash g,
    PERSIST text, SADD set a, ZADD zset 1 a, SET text 1, JSON.MSET doc $.c 1 doc $.a.b 1,
    MSETEX 2 none 1 none 2 XX PXAT 1"""


def calls(text):
    return [line.split() for line in text.split(",")]


@pytest.mark.parametrize("words", calls(UNSTORED), ids=" ".join)
def test_a_command_that_stores_nothing_is_a_divergence(fake, replica, words):  # noqa: F811
    pass_on(fake, map(str.split, DATA), replica)

    fake.connection.sendall(command("MULTI") + command(*words) + command("EXEC"))

    replica.wait_for_log("This replica differs from its primary")
    assert f"The command '{words[0].lower()}' of the primary has failed" in replica.log()


def test_deletions_and_scripts_may_find_nothing(fake, replica):  # noqa: F811
    script = ("EVAL", "redis.call('SETNX', 'text', 2) redis.call('INCR', 'count')", 0)
    pass_on(fake, [*map(str.split, DATA), *calls(HARMLESS), script], replica)

    assert (replica.client().info()["replica_diverged"], replica.call("GET", "count")) == (0, b"1")


def test_a_log_with_such_commands_replays(start):
    node = start("apus", "--appendonly", "yes", "--propagation-error-behavior", "panic", start=False)
    lines = [*map(str.split, DATA), *calls(UNSTORED)]
    (node.folder / "appendonly.aof").write_bytes(b"".join(command(*words) for words in lines))

    assert node.start().call("JSON.GET", "doc") == b"{}" and "CRITICAL" not in node.log()


def test_redis_8_12_may_have_created_the_path_of_one_triplet(start, fake, monkeypatch):  # noqa: F811
    monkeypatch.setattr(test_unusual_primaries, "EMPTY_FILE", b"REDIS0017\xff" + bytes(8))
    node = start("apus", "--replicaof", "127.0.0.1", fake.port)
    node.wait_for_link()
    pass_on(fake, map(str.split, DATA), node)

    fake.connection.sendall(command("JSON.MSET", "doc", "$.c", 1, "doc", "$.a.b", 1))

    node.wait_for_log("This replica differs from its primary")


def test_a_replica_that_evicts_by_itself_may_lack_keys(fake, replica):  # noqa: F811
    replica.call(
        "CONFIG", "SET", "replica-ignore-maxmemory", "no", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru"
    )

    pass_on(fake, [("PEXPIREAT", "none", 4_000_000_000_000)], replica)

    assert replica.client().info()["replica_diverged"] == 0
