"""The cases of `./bench commands`. Each leaves the data as it found them, so that it can be repeated.

A case is a line of commands. A word `@name` is a key that the fixture of this name fills, and `*name` stands for the
words in `WORDS`. A line with `@list`, `@set` and so on runs twice: on a small collection and on a large one.
"""

import dataclasses
import random
import struct
from collections.abc import Callable, Iterable

Word = str | bytes | int | float | tuple[str, ...]
Line = list[Word]
SIZES = {"small": 20, "large": 20_000}


@dataclasses.dataclass(frozen=True)
class Case:
    title: str
    fixtures: list[str]
    #: A tuple among the words is a command whose reply takes its place.
    commands: list[Line]


def filled(verb: str, key: str, groups: Iterable[Iterable[Word]]) -> list[Line]:
    words = [list(group) for group in groups]
    return [[verb, key, *(w for group in words[i : i + 500] for w in group)] for i in range(0, len(words), 500)]


def noise(count: int, seed: int = 0) -> bytes:
    return random.Random(seed).randbytes(count)


def prose(count: int, seed: int) -> str:
    return " ".join(random.Random(seed).choices(["a", "node", "serves", "its", "slots", "well"], k=count))[:count]


def vector(seed: int) -> bytes:
    chance = random.Random(seed)
    return struct.pack("<128f", *(chance.gauss(0, 1) for _ in range(128)))


def shuffled(count: int) -> list[int]:
    return random.Random(1).sample(range(count), count)


def entries(key: str, count: int) -> list[Line]:
    return [["XADD", key, f"{n}-1", "sensor", n % 100, "reading", f"v{n:07}"] for n in range(1, count + 1)]


#: Each returns the commands that fill a key with a number of elements. A name with 2 overlaps the other by half.
COLLECTIONS: dict[str, Callable[[str, int], list[Line]]] = {
    "list": lambda key, n: filled("RPUSH", key, ([f"member:{i}"] for i in range(n))),
    "numbers": lambda key, n: filled("RPUSH", key, ([i] for i in shuffled(n))),
    "set": lambda key, n: filled("SADD", key, ([f"member:{i}"] for i in range(n))),
    "set2": lambda key, n: filled("SADD", key, ([f"member:{i + n // 2}"] for i in range(n))),
    "integers": lambda key, n: filled("SADD", key, ([i] for i in range(min(n, 500)))),
    "hash": lambda key, n: filled("HSET", key, ([f"member:{i}", i] for i in range(n))),
    "zset": lambda key, n: filled("ZADD", key, ([i, f"member:{i}"] for i in shuffled(n))),
    "zset2": lambda key, n: filled("ZADD", key, ([i / 3, f"member:{i + n // 2}"] for i in range(n))),
    "words": lambda key, n: filled("ZADD", key, ([0, f"member:{i}"] for i in range(n))),
    "places": lambda key, n: filled("GEOADD", key, ([13 + i % 141 / 99, 38 + i / n, f"member:{i}"] for i in range(n))),
    "stream": entries,
    "group": lambda key, n: [
        *entries(key, n),
        ["XGROUP", "CREATE", key, "g", 0],
        ["XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">"],
    ],
    "array": lambda key, n: filled("ARINSERT", key, ([f"member:{i}"] for i in range(n))),
    "counts": lambda key, n: filled("ARINSERT", key, ([i] for i in range(n))),
    "vectors": lambda key, n: [["VADD", key, "FP32", vector(i), f"member:{i}", "EF", 40] for i in range(n // 4 + 15)],
    "log": lambda key, n: filled("PFADD", key, ([f"{key}{i}"] for i in range(n))),
    "log2": lambda key, n: filled("PFADD", key, ([f"{key}{i}"] for i in range(n))),
    "log3": lambda key, n: filled("PFADD", key, ([f"{key}{i}"] for i in range(n))),
    "keys": lambda _, n: [["SET", f"key:{i}", i] for i in range(n)],
    "text": lambda key, n: [["SET", key, prose(100 if n < 100 else 512 << 10, 1)]],
    "essay": lambda key, n: [["SET", key, prose(min(n, 1000), 1)]],
    "essay2": lambda key, n: [["SET", key, prose(min(n, 1000), 2)]],
    "bits": lambda key, n: [["SET", key, noise(128 if n < 100 else 8 << 20, 1)]],
    "bits2": lambda key, n: [["SET", key, noise(128 if n < 100 else 8 << 20, 2)]],
    "zeros": lambda key, n: [["SET", key, bytes(127 if n < 100 else 8 << 20) + b"1"]],
}
LIBRARY = "#!lua name=bench\nredis.register_function('get', function(keys) return redis.call('GET', keys[1]) end)"


def fixture(name: str, size: str) -> Callable[[], list[Line]]:
    return lambda: COLLECTIONS[name](f"{name}:{size}", SIZES[size])


FIXTURES = {f"{name}:{size}": fixture(name, size) for name in COLLECTIONS for size in SIZES}
FIXTURES["library"] = lambda: [["FUNCTION", "LOAD", "REPLACE", LIBRARY]]

WORDS: dict[str, Line] = {
    "ten": [f"member:{i}" for i in range(10)],
    "new": [f"new:{i}" for i in range(10)],
    "pairs": [word for i in range(10) for word in (f"new:{i}", "value")],
    "scores": [word for i in range(10) for word in (i + 0.5, f"new:{i}")],
    "vector": [vector(-1)],
    "512KiB": [noise(512 << 10)],
    "get": ["return redis.call('GET', KEYS[1])"],
    "range": ["return redis.call('LRANGE', KEYS[1], 0, -1)"],
    "loop": ["local sum = 0 for i = 1, 10000 do sum = sum + i % 7 end return sum"],
    "calls": ["for i = 1, 100 do redis.call('INCR', KEYS[1]) end"],
    "json": ["return cjson.encode(cjson.decode(cjson.encode(redis.call('HGETALL', KEYS[1]))))"],
    "msgpack": ["return #cmsgpack.unpack(cmsgpack.pack(redis.call('LRANGE', KEYS[1], 0, -1)))"],
    "sha1": ["return redis.sha1hex(redis.call('GET', KEYS[1]))"],
}

LINES = """
GET @text | SET k value | SET k *512KiB | SET k value EX 1000 GET | SETNX @text v | SETEX k 100 v | GETSET k value
SET k v; GETDEL k | GETEX @text PERSIST | APPEND k text; DEL k | STRLEN @text | SETRANGE @text 50 text
GETRANGE @text 5 -5 | INCR n | DECRBY n 5 | INCRBYFLOAT n 0.25 | MSET *pairs | MSET *pairs; MGET *new
MSETNX *pairs; DEL *new | LCS @essay @essay2 | LCS @essay @essay2 IDX
SETBIT @bits 77 1 | GETBIT @bits 77 | BITCOUNT @bits | BITPOS @zeros 1 | BITOP AND k @bits @bits2
BITOP XOR k @bits @bits2; DEL k | BITOP NOT k @bits | BITFIELD @bits INCRBY u8 100 1 GET i16 7
PFADD @log *ten | PFADD k *ten; DEL k | PFCOUNT @log | PFCOUNT @log @log2 @log3 | PFMERGE k @log @log2 @log3
COPY @log k REPLACE; PFADD k *ten *new; PFCOUNT k
EXISTS @text | TYPE @text | EXPIRE @text 1000; PERSIST @text | TTL @text | RENAME @text k; RENAME k @text
TOUCH @text | OBJECT ENCODING @hash | MEMORY USAGE @hash | KEYS missing* #@keys | KEYS * #@keys
SCAN 0 COUNT 100 #@keys | RANDOMKEY #@keys | DBSIZE #@keys
COPY @text k REPLACE | COPY @list k REPLACE | COPY @hash k REPLACE
COPY @set k REPLACE | COPY @zset k REPLACE | COPY @stream k REPLACE
DUMP @text | DUMP @bits | DUMP @list | DUMP @set | DUMP @hash | DUMP @zset | DUMP @stream
RESTORE k 0 <text REPLACE | RESTORE k 0 <list REPLACE | RESTORE k 0 <set REPLACE | RESTORE k 0 <hash REPLACE
RESTORE k 0 <zset REPLACE | RESTORE k 0 <stream REPLACE
SORT @numbers | SORT @numbers DESC LIMIT 0 10 | SORT @set ALPHA | SORT @numbers BY key:* GET key:* #@keys
LPUSH @list e; LPOP @list | RPUSH @list *ten; RPOP @list 10 | LLEN @list | LINDEX @list 15 | LSET @list 15 member:15
LRANGE @list 0 -1 | LINSERT @list BEFORE member:19 e; LREM @list 1 e | LREM @list 0 missing | LPOS @list missing
LPUSH @list e; LTRIM @list 1 -1 | LMOVE @list @list LEFT RIGHT | RPUSH @list e; LMPOP 1 @list RIGHT
RPUSH @list e; BRPOP @list 0
SADD @set *new; SREM @set *new | SADD @integers -5; SREM @integers -5 | SISMEMBER @set member:5 | SMISMEMBER @set *ten
SCARD @set | SMEMBERS @set | SMEMBERS @integers | SRANDMEMBER @set | SRANDMEMBER @set 10 | SADD k *ten; SPOP k 10
SMOVE @set k member:1; SMOVE k @set member:1 | SSCAN @set 0 COUNT 100 | SINTER @set @set2 | SINTERCARD 2 @set @set2
SUNION @set @set2 | SDIFF @set @set2 | SINTERSTORE k @set @set2 | SUNIONSTORE k @set @set2 | SDIFFSTORE k @set @set2
HSET @hash *pairs; HDEL @hash *new | HSET @hash member:5 5 | HSETNX @hash member:5 5 | HGET @hash member:15
HMGET @hash *ten | HGETALL @hash | HKEYS @hash | HVALS @hash | HEXISTS @hash missing | HSTRLEN @hash member:5
HINCRBY @hash member:5 1 | HINCRBYFLOAT @hash member:5 0.25 | HRANDFIELD @hash 10 WITHVALUES | HSCAN @hash 0 COUNT 100
HEXPIRE @hash 1000 FIELDS 10 *ten | HEXPIRE @hash 1000 FIELDS 1 member:5; HPERSIST @hash FIELDS 1 member:5
HTTL @hash FIELDS 10 *ten | HSETEX @hash EX 1000 FIELDS 10 *pairs | HGETEX @hash EX 1000 FIELDS 10 *ten
HSET @hash *pairs; HGETDEL @hash FIELDS 10 *new
ZADD @zset *scores; ZREM @zset *new | ZINCRBY @zset 7 member:5; ZINCRBY @zset -7 member:5 | ZSCORE @zset2 member:15
ZMSCORE @zset *ten | ZRANK @zset member:15 | ZCOUNT @zset 5 15000 | ZLEXCOUNT @words [member:1 [member:5
ZRANGE @zset 0 -1 | ZRANGE @zset2 0 -1 WITHSCORES | ZRANGE @zset 15000 5 BYSCORE REV LIMIT 5 10
ZRANGE @words [member:1 [member:5 BYLEX | ZRANGESTORE k @zset 0 -1 | ZADD @zset -1 e; ZPOPMIN @zset
ZADD @zset -1 e; ZMPOP 1 @zset MIN | ZADD @zset -1 e; ZREMRANGEBYSCORE @zset -1 -1 | ZRANDMEMBER @zset 10 WITHSCORES
ZADD @zset -1 e; ZREMRANGEBYRANK @zset 0 0 | ZSCAN @zset2 0 COUNT 100 | ZUNION 2 @zset @zset2 WITHSCORES
ZINTER 2 @zset @zset2 | ZDIFF 2 @zset @zset2 | ZINTERCARD 2 @zset @zset2 | ZUNIONSTORE k 2 @zset @zset2
ZINTERSTORE k 2 @zset @zset2 | ZDIFFSTORE k 2 @zset @zset2
GEOADD @places 13.5 38.5 e; ZREM @places e | GEOPOS @places *ten | GEODIST @places member:1 member:9 km
GEOHASH @places *ten | GEOSEARCH @places FROMLONLAT 13.1 38.5 BYRADIUS 30 km ASC WITHDIST
GEOSEARCH @places FROMLONLAT 13.1 38.5 BYBOX 60 60 km COUNT 10
GEOSEARCHSTORE k @places FROMMEMBER member:9 BYRADIUS 30 km
XADD @stream MAXLEN ~ 20000 * sensor 1 reading v | XADD k MAXLEN 100 * sensor 1 | XLEN @stream | XRANGE @stream - +
XREVRANGE @stream + - COUNT 10 | XREAD COUNT 10 STREAMS @stream 5 | XADD k 1-1 f v; XDEL k 1-1; DEL k
XADD @group MAXLEN ~ 20000 * f v; XREADGROUP GROUP g d NOACK STREAMS @group > | XPENDING @group g
XPENDING @group g - + 10 | XCLAIM @group g d 0 5-1 6-1 | XAUTOCLAIM @group g d 0 0 COUNT 10
XCLAIM @group g d 0 5-1 FORCE JUSTID; XACK @group g 5-1 | XINFO STREAM @group | XINFO GROUPS @group
EVAL *get 1 @text | EVAL *range 1 @list | EVAL *loop 0 | EVAL *calls 1 n | EVAL *json 1 @hash | EVAL *msgpack 1 @list
EVAL *sha1 1 @text | FCALL get 1 @text #library | MULTI; INCR n; GET n; EXEC | WATCH n; UNWATCH | PUBLISH channel text
PING | TIME | INFO | CLIENT LIST | CONFIG GET maxmemory | COMMAND INFO get | COMMAND DOCS | ACL WHOAMI | HELLO 2
"""

#: Valkey lacks these commands.
LINES_OF_REDIS = """
ARGET @array 15 | ARSET @array 15 member:15 | ARMGET @array 1 5 15 | ARMSET @array 1 a 15 b | ARGETRANGE @array 0 19999
ARRING k 100 *ten | ARINSERT k *ten; DEL k | ARDEL @array 5; ARSET @array 5 a | ARSCAN @array 0 19999 | ARLEN @array
ARLASTITEMS @array 10 | AROP @counts 0 19999 SUM | ARGREP @array - + MATCH 77 | ARGREP @array - + RE 7[0-5]$
DUMP @array | RESTORE k 0 <array REPLACE | COPY @array k REPLACE
VSIM @vectors FP32 *vector NOTHREAD | VADD @vectors FP32 *vector e; VREM @vectors e | VEMB @vectors member:5
VISMEMBER @vectors member:5 | VSETATTR @vectors member:5 {} | VRANGE @vectors - + 100 | VRANDMEMBER @vectors 10
VLINKS @vectors member:5 | DUMP @vectors | RESTORE k 0 <vectors REPLACE
DIGEST @text | INCREX n UBOUND 1000 EX 100 | SET k v; DELEX k IFEQ v
"""


def case(text: str, size: str) -> Case:
    """A word `<name` is the DUMP of that fixture, and `#` adds a fixture that no word names."""
    fixtures: list[str] = []

    def words(word: str) -> Line:
        if word.startswith("*") and word[1:] in WORDS:
            return WORDS[word[1:]]
        if word[0] not in "@<#":
            return [word]
        fixtures.append(name := word[1:] if word == "#library" else f"{word.lstrip('@<#')}:{size}")
        return [] if word[0] == "#" else [("DUMP", name)] if word[0] == "<" else [name]

    commands = [[w for word in line.split() for w in words(word)] for line in text.split(";")]
    return Case(f"`{text}`" + (f", {size}" if fixtures else ""), list(dict.fromkeys(fixtures)), commands)


def cases(lines: str) -> list[Case]:
    texts = [text.strip() for line in lines.strip().splitlines() for text in line.split("|")]
    return list({(one := case(text, size)).title: one for text in texts for size in SIZES}.values())


CASES, CASES_OF_REDIS = cases(LINES), cases(LINES_OF_REDIS)
