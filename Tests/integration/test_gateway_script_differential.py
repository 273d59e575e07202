"""Random scripts with undeclared keys of any shards have the same effects as on a stand-alone server.

The replies and the data are compared with those of Redis. A stand-alone Apus takes its place for keyspace events, and
for the types that this build of Redis lacks. differential.py has the variables that repeat or lengthen a run.
"""

from functools import partial

import pytest

import differential
import test_all_types
import test_gateway_differential as plain
import test_redis8_mode
from gateways import SharedCluster, counter
from open_transactions import wait_for_no_records
from test_gateway_differential import DATABASES, KEYS, OPTIONS, TYPED, YEAR_2100, as_bytes, from_templates
from wire import wait_for_value

pytestmark = pytest.mark.apus_only

#: Runs each argument as a command whose words end with `;`, and returns the replies. It has some commands of its own.
#: GROW repeats a command with the numbers up to a count in place of `@`. A `~` there stands for 70 bytes.
SCRIPT = """local own = {}
function own.FAIL() error('failed') end
function own.CALL(...) return redis.call(...) end
function own.DROP(...) redis.pcall(...) return 0 end
function own.TRY(...) return pcall(function(...) redis.call(...) end, ...) and 1 or 0 end
function own.CAUGHT(...) return pcall(redis.call, ...) and 1 or 0 end
function own.SCANALL(...)
    local cursor, found, keys = '0', {}, {}
    repeat
        local reply = redis.call('SCAN', cursor, ...)
        for _, key in ipairs(reply[2]) do found[key] = true end
        cursor = reply[1]
    until cursor == '0'
    for key in pairs(found) do keys[#keys + 1] = redis.sha1hex(key) end
    table.sort(keys)
    return keys
end
function own.ANYKEY() local key = redis.call('RANDOMKEY') return key and redis.call('EXISTS', key) end
function own.FOLLOW(key) return redis.pcall('RPUSH', 'list:' .. #redis.call('TYPE', key).ok % 4, key) end
function own.GROW(count, name, key, ...)
    local words = {}
    for n = 1, count do
        for _, word in ipairs({...}) do words[#words + 1] = word:gsub('@', n):gsub('~', ('x'):rep(70)) end
    end
    return redis.pcall(name, key, unpack(words))
end
local replies = {}
for i, call in ipairs(ARGV) do
    local w = {}
    for word in call:gmatch('(.-);') do w[#w + 1] = word end
    if own[w[1]] then replies[i] = own[w[1]](unpack(w, 2)) else replies[i] = redis.pcall(unpack(w)) end
end
return replies"""
LIBRARY = f"#!lua name=random\nredis.register_function('run', function(KEYS, ARGV) {SCRIPT} end)"

LONG = "x" * 70
#: The templates are those of test_gateway_differential.py. Values above 8 KB have undo records of another kind.
GROWING = f"""
    GROW 150/600 RPUSH list @~ | GROW 150/600 SADD set @~ | GROW 600 SADD set @ | GROW 150/600 ZADD zset @ @~
    GROW 150/600 HSET hash f@ @~ | GROW 3000 PFADD hll #@ | SETRANGE string 9### # | XADD stream 9-* f {LONG * 130}
"""
CHANGING = f"""
    LSET list #/-#/## # | LINSERT list BEFORE/AFTER ##{LONG} # | LREM list 0 #/##{LONG} | LTRIM list # -#
    LPOP/RPOP list #/## | LPUSH list # | LINDEX list #/-# | LLEN list | SREM set ## ##{LONG} | SCARD set
    SMOVE set set ##{LONG} | ZINCRBY zset ## ##{LONG} | ZREM zset ##{LONG} | ZPOPMIN/ZPOPMAX zset #/##
    ZREMRANGEBYRANK/ZREMRANGEBYSCORE zset # ## | ZRANK zset ##{LONG} | HDEL hash f# f## | HINCRBY hash n# #
    HLEN hash | HPERSIST/HEXPIRETIME/HGETDEL hash FIELDS 1 f# | HEXPIREAT hash 1/{YEAR_2100} FIELDS 2 f# f##
    SETRANGE string ### # | BITFIELD string INCRBY u8 #### # | STRLEN string | GETDEL string | PEXPIREAT any 1
    XDEL stream 9-# | XTRIM stream MAXLEN # | XACK stream group 9-0 9-# | XPENDING stream group | XLEN stream
    XREADGROUP GROUP group c# COUNT 2 STREAMS stream > | XCLAIM stream group c# 0 9-0 9-# JUSTID
    XGROUP DELCONSUMER stream group c# | XGROUP SETID stream group 0 | XGROUP DESTROY stream group
"""
SORTING = """
    RPUSH ids 3 0 2 1 | LTRIM ids 1 6 | MSET weight:0 #1 weight:1 #2 weight:2 #3 weight:3 #4
    SORT/SORT_RO ids BY weight:*/nosort GET weight:* GET hash:*->f# | SORT ids BY weight:* DESC LIMIT 0 #
    SORT ids BY weight:* GET weight:* STORE list/any
"""
SPECIAL = """
    SELECT 0/3 | MOVE any 0/3 | DBSIZE | KEYS s*/* | SCANALL COUNT #/## | SCANALL MATCH s* | SCANALL TYPE LIST | ANYKEY
    PUBLISH news # | FAIL | CALL INCR/LLEN any | CAUGHT INCR/LPOP any | FOLLOW any | NOSUCH any | GET | PING
"""
OTHER_TYPES = f"""
    JSON.SET json# $ {{"n":#,"a":[]}} | JSON.NUMINCRBY json# $.n # | JSON.ARRAPPEND json# $.a #/"{LONG * 130}"
    JSON.MGET json# json# $.n | JSON.MSET json# $ [#] json# $ {{"n":#}} | JSON.DEL json# $.a[0] | BF.ADD bloom# ##
    CF.ADD/CF.DEL cuckoo# # | CMS.INITBYDIM cms# 2000 2 | CMS.INCRBY cms# # # | CMS.MERGE cms# 1 cms#
    TDIGEST.CREATE digest# | TDIGEST.ADD digest# ## | TS.ADD series# ### # | TS.MADD series# ### # series# ### #
    TS.DEL series# # ### | TS.RANGE series# - + | VADD vectors# VALUES 2 # # e# | VREM vectors# e# | VCARD vectors#
    ARSET array# ## # # | ARDEL/ARGET array# ## | RENAME json# json# | COPY bloom# bloom# REPLACE
"""


@pytest.fixture(scope="module")
def shared(lasting, workers):
    return SharedCluster(lasting, 6, *OPTIONS, *test_redis8_mode.MODE, workers=workers)


@pytest.fixture
def cluster(shared, request):
    yield from shared.lend(request)


class Program(plain.Program):
    """Creates scripts, alone and in transactions. `finder` is a connection to the stand-alone server."""

    def __init__(self, finder, has_other_types):
        super().__init__(finder)
        self.digest = finder.call("SCRIPT", "LOAD", SCRIPT).decode()
        weights = {plain.FILLING: 20, GROWING: 8, CHANGING: 30, SORTING: 5, SPECIAL: 8, "FLUSHDB | FLUSHALL": 0.2}
        weights[OTHER_TYPES] = 20 * has_other_types
        self.weights = {from_templates(text): weight for text, weight in weights.items()} | {Program.command: 40}

    def script(self):
        makers = self.random.choices(list(self.weights), self.weights.values(), k=self.random.randint(1, 8))
        calls = [make(self) for make in makers]
        # A script that begins on the shard of its first call has something to undo there.
        keys = self.one_of([], self.random.sample(KEYS, 2), *[calls[0][1:2]] * 3)
        # Statements travel in batches.
        prefixes = self.one_of([[]], [[], ["DROP"], ["DROP"], ["TRY"]])
        calls = [words if f"own.{words[0]}(" in SCRIPT else [*self.one_of(*prefixes), *words] for words in calls]
        arguments = [b"".join(as_bytes(word) + b";" for word in words) for words in calls]
        # A node cannot know of a new source that it needs several shards.
        new = ("EVAL", f"{SCRIPT} -- {self.random.random()}")
        start = self.one_of(new, new, ("EVALSHA", self.digest), ("FCALL", "run"))
        return [*start, str(len(keys)), *keys, *arguments]

    def step(self):
        if self.random.random() < 0.7:
            return self.script()
        return from_templates(self.one_of(plain.FILLING, CHANGING, SORTING, "SELECT 0/0/0/3"))(self)

    def unit(self):
        if self.random.random() < 0.8:
            return [self.step()]
        watching = self.one_of([], [["WATCH", *self.random.sample(KEYS, 4)], self.script()])
        if "HSETEX" in repr(watching).upper():
            watching = []  # With a past time, it ends a WATCH in Redis even if nothing changes (differences.md).
        return [*watching, ["MULTI"], *(self.step() for _ in range(self.random.randint(1, 4))), ["EXEC"]]


class Contest(plain.Contest):
    def mismatch(self, commands):
        ours, theirs = (stream.exchange(commands) for stream in self.streams)
        queued = []
        for place, ((name, *arguments), our, their) in enumerate(zip(commands, ours, theirs, strict=True)):
            words = ["EVAL" if name in ("EVALSHA", "FCALL") else name, *arguments]
            if not plain.same(words, our, their, queued):
                return place, our, their
            queued = [*queued, words] if their == b"+QUEUED\r\n" else []
        return None


def digests(nodes):
    """Returns the digest of each key in each database."""
    found = {}
    for node in nodes:
        with node.wire() as wire:
            for database in DATABASES:
                wire.call("SELECT", database)
                found |= {(database, key): wire.call("DEBUG", "DIGEST-VALUE", key) for key in wire.call("KEYS", "*")}
    return found


@pytest.mark.slow
@pytest.mark.parametrize("kind, version", [("redis8", 2), ("apus", 3)])
def test_random_scripts_have_the_same_effects_as_on_one_server(cluster, start, kind, version):
    is_apus = kind == "apus"
    options = (*test_redis8_mode.MODE, "--notify-keyspace-events", "KA") if is_apus else ()
    single = start(kind, *OPTIONS, "--enable-debug-command", "yes", *options)
    cluster.configure("notify-keyspace-events", "KA" if is_apus else "")
    entry = cluster.replica(1) if is_apus else cluster.primaries[0]
    finder, theirs = (cluster.connections.enter_context(single.wire()) for _ in range(2))
    ours = cluster.connect(cluster.primaries[2])
    for subscriber in ours, theirs:
        subscriber.call("PSUBSCRIBE", "*")
    program, contest, history = Program(finder, is_apus), Contest((entry.gateway, single), version), []
    cluster.connections.callback(contest.close)
    contest.check([["SCRIPT", "LOAD", SCRIPT], ["FUNCTION", "LOAD", "REPLACE", LIBRARY]], [])
    senders = [node.gateway for node in {entry, *cluster.primaries}]

    for _ in range(differential.ROUNDS):
        contest.check([words for _ in range(8) for words in program.unit()], history)
        assert plain.messages(ours, senders) == plain.messages(theirs, [single]), f"seed {differential.SEED}"
        if is_apus:
            assert digests(cluster.primaries) == digests([single]), f"seed {differential.SEED}"

    reads = [["KEYS", "*"], *(words for key in KEYS for words in test_all_types.reads_of(key))]
    reads += [["XPENDING", key, "group"] for key in TYPED["stream"]]
    contest.check([words for database in DATABASES for words in (["SELECT", str(database)], *reads)], history)
    assert counter(entry, "transactions") > differential.ROUNDS
    wait_for_no_records(cluster)
    for shard, primary in enumerate(cluster.primaries):
        digest = ("DEBUG", "DIGEST", "WITHTIMES")
        wait_for_value(primary.call(*digest), partial(cluster.replica(shard).call, *digest))
