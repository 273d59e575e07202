"""Keyspace notifications have the names and order of Redis, or of Valkey for commands that Redis 7.0 lacks."""

import pytest

from wire import command

WORKERS = [1, 4]

STRINGS = """
    SET a 1 | SET a 2 | SET a 3 KEEPTTL | SET a 4 EX 100 | SET a 5 XX | SET a 6 NX | SETNX a 1 | SETNX b 1 | SETEX b 100 1 | PSETEX b 100000 1
    GETSET a 1 | GETSET new 1 | GETEX a EX 100 | GETEX a PERSIST | GETEX a PERSIST | GETEX a | GETDEL a | GETDEL a | MSET a 1 c 2 | MSETNX a 1 d 2
    MSETNX d 1 e 2 | INCR a | INCR f | DECR a | INCRBY a 5 | DECRBY a 5 | INCRBYFLOAT a 1.5 | INCRBYFLOAT g 1.5 | APPEND a x | APPEND h x | SETRANGE a 0 y
    SETRANGE i 0 y | SETRANGE j 0 | SETBIT k 1 1 | SETBIT k 1 1 | SETBIT k 1 0 | BITFIELD k SET u8 0 1 | BITFIELD l INCRBY u8 0 1 | BITFIELD k GET u8 0
    BITOP NOT k a | BITOP NOT none2 none | BITOP NOT k none | BITOP AND k a a | PFADD p | PFADD p a | PFADD p a | PFMERGE q p | PFCOUNT p | PFCOUNT none
    GET none | MGET a none none2 | STRLEN none | GETRANGE none 0 1 | BITCOUNT none | GETBIT none 1 | BITPOS none 1 | LCS none none2
"""
KEYS = """
    SET a 1 | RENAME a b | SET a 1 | RENAME a b | RENAMENX b a | RENAMENX a a | COPY a b | COPY a b | COPY a b REPLACE | COPY none b | MOVE a 1 | MOVE a 1
    SET a 1 | EXPIRE a 100 | EXPIRE a 100 NX | PERSIST a | PERSIST a | EXPIRE a -1 | SET a 1 | PEXPIREAT a 1 | SET a 1 | DEL a b none | SET a 1 | UNLINK a none
    EXISTS none | TYPE none | TTL none | TOUCH none | OBJECT ENCODING none | DUMP none | EXPIRE none 1 | SORT none | RPUSH l 2 1 | SORT l STORE m | SORT l STORE m
    SORT none STORE m | SCAN 0 COUNT 1000 | FLUSHDB | SET a 1 | SWAPDB 0 1 | SWAPDB 0 1 | WATCH none | FLUSHALL
"""
LISTS = """
    LPUSH l a b c | RPUSH l d | LPUSHX l e | RPUSHX l f | LPUSHX none a | LPOP l | RPOP l 2 | LPOP l 0 | LPOP none | LSET l 0 x | LINSERT l AFTER x y
    LINSERT l BEFORE none y | LREM l 0 none | LREM l 0 y | LTRIM l 0 1 | LMOVE l l LEFT RIGHT | LMOVE l l LEFT LEFT | LMOVE l m LEFT RIGHT | RPOPLPUSH l m
    RPOPLPUSH l m | LMPOP 2 l m LEFT COUNT 1 | BLPOP m 0 | RPUSH l a b c d e f | BRPOP l 0 | BLMOVE l m LEFT LEFT 0 | BRPOPLPUSH l m 0 | BLMPOP 0 1 l LEFT COUNT 9
    LTRIM m 5 6 | RPUSH l a | LREM l 0 a | LRANGE none 0 1 | LLEN none | LINDEX none 0 | LPOS none a
"""
SETS = """
    SADD s a b c | SADD s a | SREM s x | SREM s a | SMOVE s t b | SMOVE s t x | SMOVE s t c | SADD s a b c d | SPOP s 4 | SADD s a b | SUNIONSTORE u s t
    SUNIONSTORE u s t | SINTERSTORE u s s | SINTERSTORE u s none | SINTERSTORE u s none | SDIFFSTORE u s t | SDIFFSTORE u none s | SREM s a b | SCARD none
    SMEMBERS none | SINTER t none | SUNION none none2 | SRANDMEMBER none | SSCAN none 0 | SISMEMBER none a | SINTERCARD 1 none
    ZADD z 1 a 2 b 3 c | ZADD z 1 a | ZADD z XX 5 a | ZADD z XX 5 x | ZADD z INCR 1 a | ZINCRBY z 1 a | ZREM z x | ZREM z a | ZRANGESTORE y z 0 -1
    ZRANGESTORE y z 9 9 | ZUNIONSTORE y 1 z | ZINTERSTORE y 2 z z | ZDIFFSTORE y 2 z z | ZUNIONSTORE y 2 none none2 | ZPOPMIN z | ZPOPMAX z | ZADD z 1 a 2 b 3 c 4 d
    ZMPOP 1 z MIN | BZPOPMIN z 0 | BZPOPMAX z 0 | BZMPOP 0 1 z MAX | ZADD z 1 a 2 b 3 c 4 d | ZREMRANGEBYRANK z 0 0 | ZREMRANGEBYSCORE z 2 2 | ZREMRANGEBYLEX z - +
    ZREMRANGEBYRANK none 0 0 | ZSCORE none a | ZRANGE none 0 1 | ZCOUNT none 0 1 | GEOADD g 1 1 a | GEOADD g 1 1 a | GEOADD g CH 2 2 a
    GEOSEARCHSTORE y g FROMLONLAT 2 2 BYRADIUS 1 km | GEORADIUS g 2 2 1 km STORE y | GEORADIUS g 50 50 1 km STORE y | GEOPOS none a | GEODIST none a b
"""
HASHES = """
    HSET h a 1 b 2 | HSET h a 1 | HMSET h a 1 | HSETNX h a 1 | HSETNX h c 1 | HINCRBY h a 1 | HINCRBYFLOAT h a 1 | HINCRBY i a 1 | HDEL h x | HDEL h a | HDEL h b c
    HGET none a | HMGET none a | HGETALL none | HLEN none | HSCAN none 0 | HRANDFIELD none | HEXISTS none a
"""
STREAMS = """
    XADD s 1 a b | XADD s NOMKSTREAM 2 a b | XADD none NOMKSTREAM 2 a b | XADD s MAXLEN 2 3 a b | XADD s MAXLEN 100 4 a b | XTRIM s MAXLEN 100 | XTRIM s MAXLEN 2
    XDEL s 1 | XDEL s 4 | XGROUP CREATE s g 0 | XGROUP CREATE t g $ MKSTREAM | XGROUP CREATECONSUMER s g c | XGROUP CREATECONSUMER s g c
    XREADGROUP GROUP g d STREAMS s > | XACK s g 3 | XGROUP SETID s g 0 | XGROUP DELCONSUMER s g c | XGROUP DELCONSUMER s g x | XGROUP DESTROY s g
    XGROUP DESTROY s g | XSETID s 9 | XLEN none | XRANGE none - + | XREAD STREAMS none 0 | XINFO STREAM none
"""
#: Commands that are compared with Valkey, because Redis 7.0 lacks some of them, and differs in creating consumers.
NEWER = """
    HSET h a 1 b 2 c 3 d 4 | HEXPIRE h 100 FIELDS 2 a b | HEXPIRE h 100 NX FIELDS 1 a | HPERSIST h FIELDS 1 a | HPERSIST h FIELDS 1 a | HGETEX h EX 50 FIELDS 1 a
    HGETEX h PERSIST FIELDS 1 a | HGETEX h FIELDS 1 a | HGETDEL h FIELDS 1 a | HSETEX h EX 100 FIELDS 1 x 1 | HSETEX h FIELDS 1 x 2 | HEXPIRE h 0 FIELDS 1 x
    HGETDEL h FIELDS 3 b c d | HSET h a 1 | HEXPIRE h 0 FIELDS 1 a | SET a 1 | DELIFEQ a 2 | DELIFEQ a 1 | MSETEX 2 a 1 b 2 EX 100
    XADD s 1 a b | XGROUP CREATE s g $ | XCLAIM s g c 0 1 | XAUTOCLAIM s g d 0 0 | XREADGROUP GROUP g e STREAMS s >
"""


def events(node, commands, classes="KEAnm"):
    """Runs the commands, and returns each with its notifications as pairs (channel, message)."""
    found = []
    assert node.call("CONFIG", "SET", "notify-keyspace-events", classes) == "OK"
    with node.wire() as listener, node.wire() as client:
        listener.call("HELLO", "3")
        listener.call("PSUBSCRIBE", "__*key*")
        for line in commands.replace("\n", "|").split("|"):
            if not line.strip():
                continue
            client.call(*line.split())
            # The reply to ECHO arrives after all notifications of the command.
            listener.send(command("ECHO", "end"))
            mine = []
            while (message := listener.read()) != b"end":
                mine.append((message[2].decode(), message[3].decode()))
            found.append((line.strip(), mine))
    node.call("CONFIG", "SET", "notify-keyspace-events", "")
    return found


@pytest.mark.parametrize("name", ["STRINGS", "KEYS", "LISTS", "SETS", "HASHES", "STREAMS"])
def test_events_are_those_of_redis(server, peer, name):
    assert events(server, globals()[name]) == events(peer, globals()[name])


@pytest.fixture(scope="module")
def valkey(lasting):
    return lasting("valkey")


def test_events_of_newer_commands_are_those_of_valkey(server, valkey):
    valkey.call("FLUSHALL")
    assert events(server, NEWER) == events(valkey, NEWER)


@pytest.mark.parametrize("classes", ["Kg$", "El", "KEz", "K", "g$lshzt", "Kh", "EAm", "Kn"])
def test_classes_select_events(server, peer, classes):
    commands = "SET a 1 | EXPIRE a 100 | LPUSH l a | ZADD z 1 a | HSET h a 1 | SADD s a | GET none | LPOP l | XADD t * a b"

    assert events(server, commands, classes) == events(peer, commands, classes)


def test_expired_keys_and_fields_publish_events(server):
    server.call("CONFIG", "SET", "notify-keyspace-events", "KEAnm")
    with server.wire() as listener:
        listener.call("PSUBSCRIBE", "__keyevent@0__:*expired")
        server.call("SET", "found-by-a-client", "1", "PX", "1")
        server.call("SET", "found-by-the-server", "1", "PX", "1")
        server.call("GET", "found-by-a-client")
        server.call("HSET", "hash", "a", "1", "b", "2")
        server.call("HPEXPIRE", "hash", "1", "FIELDS", "1", "a")
        seen = sorted(tuple(part.decode() for part in listener.read()[2:]) for _ in range(3))
    server.call("CONFIG", "SET", "notify-keyspace-events", "")

    assert seen == [
        ("__keyevent@0__:expired", "found-by-a-client"), ("__keyevent@0__:expired", "found-by-the-server"), ("__keyevent@0__:hexpired", "hash"),
    ]


def test_an_evicted_key_publishes_an_event(start, workers):
    node = start("apus", "--notify-keyspace-events", "Ee", workers=workers)
    with node.wire() as listener:
        listener.call("PSUBSCRIBE", "*")
        node.call("SET", "key", "value")
        node.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        node.call("CONFIG", "SET", "maxmemory", "1")

        assert listener.read() == [b"pmessage", b"*", b"__keyevent@0__:evicted", b"key"]


def test_events_of_one_key_have_the_order_of_its_changes(server):
    """Clients of all workers change one key at the same time."""
    server.call("CONFIG", "SET", "notify-keyspace-events", "K$g")
    clients = [server.wire() for _ in range(8)]
    with server.wire() as listener:
        listener.call("SUBSCRIBE", "__keyspace@0__:key")
        for _ in range(100):
            for client in clients:
                client.send(command("SETNX", "key", "1") + command("DEL", "key"))
            changes = sum(client.read() + client.read() for client in clients)
            seen = [listener.read()[2] for _ in range(changes)]
            # SETNX only succeeds while the key does not exist, and DEL while it exists.
            assert seen == [b"set", b"del"] * (changes // 2)
    for client in clients:
        client.close()
    server.call("CONFIG", "SET", "notify-keyspace-events", "")


def test_a_long_command_publishes_its_event(server):
    """The command continues on a thread of its own, and its events follow at its end."""
    server.call("CONFIG", "SET", "notify-keyspace-events", "Ks")
    members = [str(number) for number in range(40_000)]
    server.call("SADD", "source", *members)
    with server.wire() as listener:
        listener.call("PSUBSCRIBE", "*")
        assert server.call("SUNIONSTORE", "target", "source", "source") == len(members)
        assert listener.read() == [b"pmessage", b"*", b"__keyspace@0__:target", b"sunionstore"]
    server.call("CONFIG", "SET", "notify-keyspace-events", "")


def test_a_hash_is_deleted_after_its_last_field_has_expired(start, workers):
    node = start("apus", "--notify-keyspace-events", "KA", workers=workers)
    with node.wire() as listener:
        node.call("HSET", "hash", "a", "1")
        listener.call("SUBSCRIBE", "__keyspace@0__:hash")

        node.call("HPEXPIRE", "hash", "50", "FIELDS", "1", "a")

        assert [listener.read()[2] for _ in range(3)] == [b"hexpire", b"hexpired", b"del"]
