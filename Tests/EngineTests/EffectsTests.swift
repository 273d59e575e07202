// Tests that commands report all their changes: a copy that runs only the reported changes must have the same data.

import ApusCommands
import ApusNodeSimulator
import ApusProtocol
import Testing

@testable import ApusEngine
@testable import ApusKeyspace

/// Command sequences. Each write command of `TestNode` changes something in at least one of them. `2:` starts a line of
/// a second client, which may block. `+5` advances the time by 5 ms. `<a>` stands for the reply to DUMP for the key
/// `a`.
private let conversations: [[String]] = [
    // Pub/sub messages, which are replicated too
    ["PUBLISH channel message", "SPUBLISH channel message"],
    // Strings
    [
        "SET a 1", "SET a 2 EX 10 NX", "SET a 2 EX 10 XX GET", "SET a 3 KEEPTTL", "SET b 1 PXAT 1", "SET c 1 PX 3",
        "+5", "GET c",
    ],
    ["SETNX a 1", "SETEX b 10 1", "PSETEX c 100 1", "GETSET a 2", "GETSET b 2", "GETDEL a", "SET d x", "DELIFEQ d x"],
    ["SET a 1 EX 5", "GETEX a PERSIST", "GETEX a EX 7", "GETEX a PXAT 1000", "SET a 1", "GETEX a EXAT 5000"],
    [
        "APPEND a xy", "SETRANGE a 5 z", "INCR n", "DECR m", "INCRBY n 5", "DECRBY n 2", "INCRBYFLOAT n 0.1",
        "INCRBYFLOAT f 3e5",
    ],
    ["SET n 1.5 PX 50", "+7", "INCRBYFLOAT n 0.25", "SET i 5 PX 20", "+9", "INCR i", "+30", "INCR i", "APPEND n x"],
    [
        "MSET a 1 b 2", "MSETNX c 1 d 2", "MSETNX c 3 e 3", "MSETEX 2 a 3 b 4 EX 10", "MSETEX 1 a 5 KEEPTTL",
        "MSETEX 1 z 5 NX",
    ],
    ["SETBIT a 7 1", "SETBIT b 9 1", "BITOP OR c a b", "BITFIELD a INCRBY u4 2 3 OVERFLOW FAIL SET u4 0 99 GET u8 0"],
    ["SET a ab", "SET b c", "BITOP DIFF c a b", "BITOP ONE a a b", "BITOP ANDOR c none none"],
    ["SET a x", "SET a y IFNE z", "DELEX a IFEQ y", "INCREX n EX 10", "INCREX n BYFLOAT 0.5", "INCREX n PERSIST"],
    ["PFADD a x y z", "PFADD b q", "PFCOUNT a", "PFMERGE c a b", "PFDEBUG TODENSE a", "PFCOUNT a b"],
    // Set members that expire, and blessed keys
    [
        "SADD a x y z", "SEXPIRE a 5 MEMBERS 1 x", "SEXPIREAT a 2000 MEMBERS 1 y", "SPEXPIREAT a 1 MEMBERS 1 z",
        "SPERSIST a MEMBERS 2 x z",
    ],
    ["SADD a w x y z", "SPEXPIRE a 3 MEMBERS 3 x y z", "+5", "SADD a x", "SMOVE a b y", "SUNIONSTORE b a", "SPOP a 2"],
    ["SADDEX a PX 3 MEMBERS 2 x y", "SMOVE a b x", "+5", "SADDEX a MNX KEEPTTL MEMBERS 1 y", "ZUNIONSTORE c 2 a b"],
    ["SADDEX a EX 9 MEMBERS 1 x", "BLESS SET a NO-EVICT", "COPY a b", "SINTERSTORE a a", "BLESS CLEAR b NO-EVICT"],
    ["RPUSH a 1 2", "BLESS SET a NO-EVICT", "LMOVEM a a LEFT RIGHT COUNT 2 OBO"],
    // A score with many digits
    ["ZADD a 1798944596137 x", "ZMOVE a b MIN"],
    // Boxed values
    ["ARSET a 0 x y", "ARMSET a 9 z", "ARSEEK a 5", "ARINSERT a i", "ARRING a 3 r s", "ARDEL a 0", "ARDELRANGE a 0 9"],
    ["VADD a VALUES 2 1 0 x", "VADD a VALUES 2 0 1 y", "VADD a VALUES 2 1 1 x", "VSETATTR a x {}", "VREM a y"],
    [
        "JSON.SET a $ [1,true,[]]", "JSON.MSET a $[0] 2 b $ {}", "JSON.MERGE a $[0] 3", "JSON.NUMINCRBY a $[0] 1",
        "JSON.NUMMULTBY a $[0] 2", "JSON.NUMPOWBY a $[0] 2", "JSON.TOGGLE a $[1]", "JSON.ARRAPPEND a $[2] 1 2",
        "JSON.ARRINSERT a $ 0 null", "JSON.ARRPOP a $[3]", "JSON.ARRTRIM a $ 1 3", #"JSON.SET c $ '"x"'"#,
        #"JSON.STRAPPEND c $ '"y"'"#, "JSON.CLEAR a $[0]", "JSON.FORGET a $[0]", "JSON.DEL a",
    ],
    // Lists
    [
        "RPUSH a 1 2 3 4 5 6 7", "LPUSH a 0", "LPUSHX a -1", "RPUSHX a 8", "LPOP a", "RPOP a 2", "LSET a 1 x",
        "LTRIM a 0 4",
    ],
    [
        "RPUSH a 1 2 3 2 1", "LINSERT a BEFORE 3 x", "LREM a 1 2", "LMPOP 2 none a RIGHT COUNT 2",
        "LMOVE a b LEFT RIGHT",
    ],
    ["RPUSH a 1 2 3 4 5", "RPOPLPUSH a b", "RPOPLPUSH a a", "BLPOP a 0", "BRPOP none a 0", "BLMOVE a b LEFT LEFT 0"],
    ["RPUSH a 1 2 3 4 5", "BRPOPLPUSH a b 0", "BLMPOP 0 2 none a LEFT COUNT 2", "BLMPOP 0 1 a LEFT COUNT 20"],
    [
        "2:BLPOP a 0", "RPUSH a 1", "2:BLMOVE a b RIGHT LEFT 0", "RPUSH a 1 2 3", "2:BLMPOP 0 1 c RIGHT COUNT 2",
        "RPUSH c 1 2 3",
    ],
    [
        "RPUSH a 1 2 3 4 5", "LMOVEM a b LEFT RIGHT COUNT 2 BULK", "BLMOVEM a b RIGHT LEFT 0 COUNT 2 OBO",
        "LMOVEM b b LEFT RIGHT COUNT 3 OBO",
    ],
    // Sets
    [
        "SADD a 1 2 3 4 x y z", "SREM a 1 q", "SMOVE a b 2", "SPOP a", "SPOP a 2", "SADD c 1 2", "SPOP c 2", "SADD c 1",
        "SPOP c",
    ],
    [
        "SADD a 1 2 3", "SADD b 2 3 4", "SINTERSTORE c a b", "SUNIONSTORE d a b", "SDIFFSTORE e a b",
        "SINTERSTORE d a none",
    ],
    // Sorted sets
    ["ZADD a 1 x 2 y 3 z", "ZADD a GT CH 5 x 1 y", "ZINCRBY a 0.1 x", "ZREM a y", "ZPOPMIN a", "ZPOPMAX a"],
    ["ZADD a 1 a 2 b 3 c 4 d 5 e 6 f 7 g", "ZRANGESTORE b a 1 3", "ZREMRANGEBYRANK a 0 0", "ZREMRANGEBYSCORE a 2 2"],
    [
        "ZADD a 0 a 0 b 0 c 0 d", "ZRANGESTORE b a [b (d BYLEX", "ZRANGESTORE b a (d [b BYLEX REV LIMIT 1 1",
        "ZRANGESTORE b a [x + BYLEX", "ZREMRANGEBYLEX a [x +", "ZREMRANGEBYLEX a [a [b", "ZMPOP 2 none a MAX",
        "ZMPOP 1 a MIN COUNT 9",
    ],
    [
        "ZADD a 1 a 2 b 3 c", "ZADD b 1 b 2 c", "ZUNIONSTORE c 2 a b", "ZINTERSTORE d 2 a b WEIGHTS 0.1 3",
        "ZDIFFSTORE e 2 a b",
    ],
    ["ZADD a 1 a 2 b 3 c 4 d", "ZMOVE a b MIN", "BZMOVE a b MAX 0 COUNT 2", "ZMOVEMEMBER a b MEMBERS 1 b"],
    ["ZADD a 1 a 2 b 3 c 4 d 5 e", "BZPOPMIN a 0", "BZPOPMAX none a 0", "BZMPOP 0 1 a MIN COUNT 2"],
    [
        "2:BZPOPMAX a 0", "ZADD a 1 x 2 y", "2:BZMPOP 0 1 b MIN COUNT 5", "ZADD b 1 x 2 y", "2:BZPOPMIN b 0",
        "ZADD b 1 x 2 y",
    ],
    [
        "GEOADD a 13.36 38.11 p 15.08 37.5 c", "GEORADIUS a 15 37 200 km STORE b",
        "GEORADIUSBYMEMBER a p 300 km STOREDIST c",
    ],
    ["GEOADD a 13.36 38.11 p 15.08 37.5 c", "GEOSEARCHSTORE b a FROMLONLAT 15 37 BYRADIUS 100 km"],
    // Hashes
    [
        "HSET a x 1 y 2", "HMSET a z 3", "HSETNX a q 1", "HSETNX a q 2", "HDEL a x none", "HINCRBY a y 5",
        "HINCRBYFLOAT a y 0.1",
    ],
    [
        "HSET a x 1 y 2 z 3", "HEXPIRE a 5 FIELDS 2 x none", "HPEXPIRE a 50 GT FIELDS 2 x y",
        "HEXPIREAT a 2000 FIELDS 1 y",
    ],
    ["HSET a x 1 y 2 z 3", "HPEXPIREAT a 2000000 FIELDS 1 x", "HPERSIST a FIELDS 2 x y", "HPEXPIRE a 0 FIELDS 2 x y"],
    [
        "HSETEX a EX 10 FIELDS 2 x 1 y 2", "HSETEX a FXX KEEPTTL FIELDS 1 x 3", "HSETEX a FIELDS 1 x 4",
        "HSETEX a PXAT 1 FIELDS 1 x 4",
    ],
    [
        "HSET a x 1 y 2 z 3", "HGETEX a EX 10 FIELDS 2 x none", "HGETEX a PERSIST FIELDS 2 x y",
        "HGETEX a PXAT 1 FIELDS 1 x",
    ],
    ["HSET a x 1 y 2", "HGETDEL a FIELDS 2 x none", "HGETDEL a FIELDS 1 y"],
    // A copy still has the fields that have expired but were not removed yet.
    [
        "HSETEX a PX 3 FIELDS 4 p 1 q 1 r 1 s 1", "+9", "HINCRBY a p 5", "HSETNX a q 2", "HINCRBYFLOAT a r 2",
        "HSETEX a KEEPTTL FIELDS 1 s 2",
    ],
    ["HSETEX a PX 3 FIELDS 1 p 1", "HSET a q 1", "+9", "HDEL a q p", "PEXPIRE a 50", "HSET a z 1"],
    ["HSETEX h1 PX 3 FIELDS 1 w 9", "HSET h2 w 5", "RPUSH l 1 2", "+9", "SORT l BY h*->w GET h*->w GET # STORE s"],
    // Streams
    [
        "XADD a * x 1", "XADD a 1000005-* x 2", "XADD a MAXLEN ~ 1 2000000-1 x 3", "XADD a MAXLEN 2 * x 4",
        "XADD a MINID 2000000-1 * x 5",
    ],
    [
        "XADD a 1-1 x 1", "XADD a 2-1 x 1", "XADD a 3-1 x 1", "XDEL a 2-1", "XTRIM a MAXLEN 1",
        "XSETID a 9-9 ENTRIESADDED 20",
    ],
    [
        "XGROUP CREATE a g $ MKSTREAM", "XADD a 1-1 x 1", "XADD a 2-1 x 1", "XREADGROUP GROUP g c COUNT 1 STREAMS a >",
        "+5",
        "XREADGROUP GROUP g c STREAMS a 0", "XREADGROUP GROUP g d NOACK STREAMS a >",
        "XREADGROUP GROUP g e STREAMS a 0", "XACK a g 1-1",
    ],
    [
        "XADD a 1-1 x 1", "XADD a 2-1 x 1", "XADD a 3-1 x 1", "XGROUP CREATE a g 0", "XREADGROUP GROUP g c STREAMS a >",
        "+9",
        "XCLAIM a g d 5 1-1", "XCLAIM a g e 0 2-1 IDLE 3 RETRYCOUNT 7", "XDEL a 3-1", "XAUTOCLAIM a g f 0 0 COUNT 2",
        "XCLAIM a g d 0 3-1 LASTID 5-5", "XAUTOCLAIM a g f 0 2",
    ],
    [
        "XADD a 1-1 x 1", "XADD a 2-1 x 1", "XGROUP CREATE a g 0", "XREADGROUP GROUP g c STREAMS a >", "+9",
        "XADD a 3-1 x 1",
        "XREADGROUP GROUP g d CLAIM 5 STREAMS a >", "XNACK a g FAIL IDS 1 1-1", "XNACK a g FATAL IDS 1 2-1",
        "XCLAIM a g c 0 2-1",
    ],
    [
        "XADD a 1-1 x 1", "XGROUP CREATE a g 0", "XGROUP CREATECONSUMER a g c", "XGROUP SETID a g 1-1 ENTRIESREAD 1",
        "XADD a 2-1 x 2",
        "XREADGROUP GROUP g c STREAMS a >", "XGROUP DELCONSUMER a g c", "XGROUP CREATE a h $", "XGROUP DESTROY a g",
    ],
    [
        "XADD a 1-1 x 1", "XADD a 2-1 x 1", "XADD a 3-1 x 1", "XGROUP CREATE a g 0",
        "XREADGROUP GROUP g c COUNT 2 STREAMS a >",
        "XDELEX a ACKED IDS 1 1-1", "XDELEX a DELREF IDS 1 1-1", "XACKDEL a g IDS 1 2-1", "XDELEX a IDS 1 3-1",
    ],
    [
        "XADD a 1-1 x 1", "XADD a 2-1 x 1", "XADD a 3-1 x 1", "XADD a 4-1 x 1", "XGROUP CREATE a g 0",
        "XREADGROUP GROUP g c COUNT 3 STREAMS a >",
        "XACK a g 2-1", "XTRIM a MAXLEN 1 ACKED", "XADD a DELREF MAXLEN = 2 5-1 x 1",
    ],
    [
        "XADD a 1-1 x 1", "XCFGSET a IDMP-DURATION 100", "XADD a IDMP p m * x 1", "XADD a IDMP p m * x 1",
        "XADD a IDMPAUTO p * x 1",
        "XIDMPRECORD a q n 1-1",
    ],
    ["XADD a IDMP p m MAXLEN = 0 * x 1", "XADD a IDMP p m * x 1", "XADD a IDMP p n MAXLEN = 1 * x 1"],
    ["XGROUP CREATE a g $ MKSTREAM", "2:XREADGROUP GROUP g c BLOCK 0 STREAMS a >", "XADD a 1-1 x 1", "XADD a 2-1 x 1"],
    [
        "XADD a 1-1 x 1", "XADD a 2-1 x 1", "XGROUP CREATE a g 1-1 ENTRIESREAD 9223372036854775807",
        "XREADGROUP GROUP g c STREAMS a >",
    ],
    // Keys
    [
        "SET a 1", "SET b 2", "SET c 3", "DEL a none", "UNLINK b", "RENAME c d", "RENAMENX d e", "COPY e f", "MOVE e 1",
        "COPY f e DB 1 REPLACE",
    ],
    [
        "SET a 1", "EXPIRE a 10", "PEXPIRE a 500 LT", "EXPIREAT a 5000 NX", "EXPIREAT a 6000", "PEXPIREAT a 7000000",
        "PERSIST a", "EXPIRE a -1",
    ],
    [
        "SET a 1 PX 5", "SET b 1 PX 5", "SADD s 1", "PEXPIRE s 5", "+9", "RENAME a c", "SET b 1 NX", "SADD s 2",
        "COPY b a", "MOVE a 1",
    ],
    [
        "SET a 1", "MOVE a 1", "SET b 2", "SWAPDB 0 1", "SET c 3", "FLUSHDB", "SET d 4", "MOVE d 1", "SET e 4",
        "FLUSHALL", "SET f 1",
    ],
    [
        "SET a 1", "RESTORE b 500 <a>", "RESTORE-ASKING c 0 <a>", "RESTORE c 5000000 <a> REPLACE ABSTTL",
        "RESTORE c 5 <a> REPLACE ABSTTL",
    ],
    [
        "RPUSH a 3 1 2", "SORT a STORE b", "SADD s 3 1 2 x 9", "SORT s BY nosort STORE c", "SET w1 3", "SET w2 1",
        "SORT a BY w* STORE d",
    ],
    // The long member makes the set a hash table, whose order can differ between the node and its copy.
    ["SADD s a b c d e f g h \(String(repeating: "i", count: 65))", "SORT s BY w* ALPHA STORE d"],
    // Transactions
    [
        "MULTI", "SET a 1 PX 5", "INCR a", "SPOP none", "EXEC", "+9", "MULTI", "GET a", "SET b 1 PXAT 5", "GET b",
        "SET a 2", "EXEC",
    ],
    ["SET a 1 PX 5", "SET b 1", "MOVE b 1", "+9", "MULTI", "SWAPDB 0 1", "SET a 2", "SWAPDB 0 1", "GET a", "EXEC"],
    ["2:BLPOP a 0", "MULTI", "RPUSH a 1 2", "RPUSH b 1", "EXEC"],
]

/// A node, its copy, and two clients of the node.
private struct Run {
    let node: TestNode
    let copy: Copy
    private var clients: [TestClient]
    /// The names of the commands that have changed something.
    private(set) var changing: Set<String> = []

    init(workers: Int) {
        node = TestNode(workers: workers)
        copy = Copy(of: node)
        clients = [node.client(on: 0), node.client(on: workers - 1)]
    }

    mutating func say(_ line: String) {
        if line.hasPrefix("+") { return advance(milliseconds: Int64(line.dropFirst()) ?? 0) }
        let isSecond = line.hasPrefix("2:")
        let command = isSecond ? String(line.dropFirst(2)) : line
        // A waiting client cannot send commands, so a new one replaces it.
        let index = isSecond ? 1 : 0
        if clients[index].session.suspension != nil { clients[index] = node.client(on: clients[index].session.worker) }
        let count = copy.groups.count
        clients[index].say(withPayload(command))
        let words = command.split(separator: " ").map { Array($0.utf8) }
        if copy.groups.count > count, let name = node.core.table.command(for: OwnedArguments(words).arguments)?.name {
            changing.insert(name)
        }
        advance(milliseconds: 1)
    }

    func advance(milliseconds: Int64) {
        node.advance(milliseconds: milliseconds)
        copy.node.advance(milliseconds: milliseconds)
    }

    /// Replaces `<key>` by the reply to DUMP.
    private func withPayload(_ command: String) -> String {
        let parts = command.split(whereSeparator: { $0 == "<" || $0 == ">" })
        guard command.contains("RESTORE"), parts.count > 1 else { return command }
        let reply = Array("DUMP \(parts[1])\r\n".utf8).withBytes { node.client().send($0) }
        guard !reply.starts(with: Array("$-1".utf8)) else { return command }
        let payload = reply.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2)
        let digits = payload.map { "\\x" + ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        return parts[0] + "\"\(digits)\"" + parts.dropFirst(2).joined()
    }

    /// Returns the differences between the node and its copy, and the changes that the copy has refused.
    func differences() -> [String] {
        node.expireEverything()
        let (original, copied) = (Set(node.contents), Set(copy.node.contents))
        return copy.refusals + original.subtracting(copied).map { "missing \($0)" }.sorted()
            + copied.subtracting(original).map { "too much \($0)" }.sorted()
    }
}

@Suite struct `The reported changes of commands` {
    @Test(arguments: [1, 4], conversations)
    func `give a copy the same data`(workers: Int, conversation: [String]) {
        // A comparison removes expired keys, which could hide a bug. So the second run compares only at the end.
        for comparesEachLine in [true, false] {
            var run = Run(workers: workers)
            for line in conversation {
                run.say(line)
                if comparesEachLine { #expect(run.differences() == [], "after \(line)") }
            }
            #expect(run.differences() == [])
            run.advance(milliseconds: 10_000_000)
            #expect(run.differences() == [])
        }
    }

    @Test func `are tested for every command that may write`() {
        var changing: Set<String> = []
        for conversation in conversations {
            var run = Run(workers: 1)
            for line in conversation { run.say(line) }
            changing.formUnion(run.changing)
        }
        let mayWrite = TestNode().core.table.all.filter { !$0.flags.isDisjoint(with: [.write, .mayReplicate]) }
        // Clients cannot send these two, so test_newest_formats.py plays a primary.
        #expect(Set(mayWrite.map(\.name)).subtracting(changing).sorted() == ["bitconvert", "bitroarop"])
    }

    @Test func `form one group for each command, and for each transaction`() {
        var run = Run(workers: 1)
        for line in ["SET a 1", "GET a", "DEL none", "2:BLPOP l 0", "MULTI", "SET a 2", "RPUSH l 1", "GET a", "EXEC"] {
            run.say(line)
        }
        #expect(run.copy.groups == [["SET"], ["SET", "RPUSH"], ["LPOP"]])
    }

    @Test func `begin with the deletion of expired keys`() {
        var run = Run(workers: 1)
        for line in ["SET a 1 PX 5", "+9", "APPEND a x"] { run.say(line) }
        #expect(run.copy.groups == [["SET"], ["DEL", "APPEND"]])
    }

    @Test func `use no lexicographical ranges, which are undefined if scores differ`() {
        var run = Run(workers: 1)
        for line in ["ZADD a 1 x 2 b", "ZRANGESTORE b a [b [x BYLEX REV", "ZREMRANGEBYLEX a [b [x"] { run.say(line) }
        #expect(run.copy.groups == [["ZADD"], ["ZRANGESTORE"], ["ZREMRANGEBYRANK"]])
        #expect(run.differences() == [])
    }

    @Test func `include the deletion of evicted keys`() {
        var run = Run(workers: 4)
        run.say("SET a 1")
        let executor = run.node.executors[0]
        executor.withPartitions(run.node.core.partitions.all) {
            for keyspace in executor.call.keyspaces {
                keyspace.evictionPolicy = EvictionPolicy(order: .random, isVolatileOnly: false, sampleCount: 5)
                _ = keyspace.evict()
            }
        }
        #expect(run.copy.groups == [["SET"], ["DEL"]])
        #expect(run.differences() == [])
    }

    @Test func `include the deletion of a slot's keys`() {
        var run = Run(workers: 4)
        for line in ["SET {a}1 1", "SET {a}2 1"] { run.say(line) }
        let executor = run.node.executors[0]
        let slot = run.node.core.partitions.key(of: "{a}1").slot
        executor.withPartitions(run.node.core.partitions.all) { executor.flush(slot: slot, lazily: false) }
        #expect(run.copy.groups.last?.allSatisfy { $0 == "DEL" } == true)
        #expect(run.differences() == [])
    }

    @Test func `end when recording is switched off`() {
        var run = Run(workers: 4)
        run.say("SET a 1")
        run.node.executors[2].setRecorder(nil)
        run.say("SET a 2")
        #expect(run.copy.groups == [["SET"]])
    }
}

/// Calls of commands by the type of their keys. `k` stands for one of a few keys, usually of that type; `f` for a
/// field, a member or a name; `n` for a small number; `i` for an id.
private let templates: [(type: String, calls: String)] = [
    (
        "string",
        """
        SET k n|SET k n PX n|SET k n KEEPTTL|SET k n XX GET|SETNX k n|SETEX k n f|GETSET k f|GETDEL k|GETEX k PX n|GETEX k PERSIST
        APPEND k n|SETRANGE k n f|INCR k|DECRBY k n|INCRBYFLOAT k 0.n|MSET k n k f|MSETNX k n k n|MSETEX 2 k n k f PX n|SETBIT k n 1
        SET k n IFNE n|DELEX k|DELEX k IFNE n|INCREX k BYINT n UBOUND n SATURATE PX n|INCREX k BYFLOAT 0.n PERSIST
        GET k|DELIFEQ k n|BITFIELD k INCRBY u8 n n|BITOP XOR k k k|PFADD k f f|PFMERGE k k|PFCOUNT k
        """
    ),
    (
        "list",
        """
        RPUSH k f n f|LPUSH k f f|LPUSHX k n|LPOP k|RPOP k n|LMPOP 2 k k LEFT COUNT n|LREM k 0 f|LSET k 1 f|LTRIM k 1 -2
        RPUSH k f n f|LMOVE k k LEFT RIGHT|LINSERT k BEFORE f n|BLPOP k k 0|BRPOP k 0|BLMOVE k k RIGHT LEFT 0
        LMOVEM k k LEFT LEFT COUNT n OBO|LMOVEM k k RIGHT LEFT EXACTLY n BULK
        BRPOPLPUSH k k 0|BLMPOP 0 2 k k RIGHT COUNT n|SORT k ALPHA STORE k|SORT k BY k* GET k*->f GET # ALPHA STORE k
        """
    ),
    (
        "set",
        """
        SADD k f f n|SADD k f f n|SREM k f n|SPOP k|SPOP k n|SMOVE k k f|SINTERSTORE k k k|SUNIONSTORE k k k|SDIFFSTORE k k k
        """
    ),
    (
        "sorted",
        """
        ZADD k n f n f|ZADD k NX n f|ZINCRBY k 0.n f|ZREM k f|ZPOPMIN k|ZPOPMAX k n|ZMPOP 2 k k MAX COUNT n|BZPOPMIN k k 0
        BZMPOP 0 2 k k MIN COUNT n|ZUNIONSTORE k 2 k k|ZINTERSTORE k 2 k k|ZDIFFSTORE k 2 k k|ZRANGESTORE k k 0 n
        ZMOVE k k MAX COUNT n|ZMOVE k k BYSCORE 0 n|BZMOVE k k MIN 0|ZMOVEMEMBER k k NX MEMBERS 2 f f
        ZADD k n f n f|ZREMRANGEBYRANK k 0 0|ZREMRANGEBYSCORE k n n|ZUNIONSTORE k 2 k k AGGREGATE COUNT
        """
    ),
    (
        "hash",
        """
        HSET k f n f n|HSETNX k f n|HDEL k f f|HINCRBY k f n|HINCRBYFLOAT k f 0.n|HSETEX k PX n FIELDS 2 f n f n
        HSETEX k KEEPTTL FIELDS 1 f n|HSETEX k FNX FIELDS 1 f n|HGETEX k PX n FIELDS 2 f f|HGETEX k PERSIST FIELDS 1 f
        HGETDEL k FIELDS 2 f f|HPEXPIRE k n FIELDS 2 f f|HPEXPIRE k n GT FIELDS 2 f f|HPERSIST k FIELDS 2 f f
        """
    ),
    (
        "x",
        """
        XADD k * f n|XADD k * f n|XADD k * f n|XADD k MAXLEN ~ n * f n|XADD k MAXLEN n ACKED * f n|XADD k IDMP f n * f n
        XADD k MAXLEN 3 DELREF * f n|XDEL k i|XTRIM k MAXLEN n|XTRIM k MINID i ACKED|XGROUP CREATE k f 0 MKSTREAM
        XGROUP CREATE k f $|XGROUP CREATE k f 0|XGROUP DESTROY k f|XGROUP SETID k f i|XGROUP DELCONSUMER k f f
        """
    ),
    (
        "x",
        """
        XREADGROUP GROUP f f COUNT n STREAMS k >|XREADGROUP GROUP f f STREAMS k >|XREADGROUP GROUP f f STREAMS k 0
        XREADGROUP GROUP f f NOACK STREAMS k >|XREADGROUP GROUP f f CLAIM n STREAMS k >|XACK k f i|XNACK k f FAIL IDS 1 i
        XREADGROUP GROUP f f BLOCK 50 STREAMS k >|XCLAIM k f f n i i|XCLAIM k f f 0 i FORCE JUSTID|XADD k * f n
        XAUTOCLAIM k f f n 0 COUNT n|XDELEX k DELREF IDS 1 i|XDELEX k ACKED IDS 1 i|XACKDEL k f IDS 1 i
        """
    ),
    (
        "",
        """
        DEL k|UNLINK k|RENAME k k|RENAMENX k k|COPY k k|COPY k k REPLACE|COPY k k DB 1 REPLACE|MOVE k 1|MOVE k 1 REPLACE|PEXPIRE k n|PEXPIRE k n GT
        PERSIST k|EXPIRE k 1|PEXPIREAT k 5|SWAPDB 0 1|MULTI|EXEC|EXEC|EXEC|RESTORE k n <k> REPLACE|+n|+n
        """
    ),
]

extension `The reported changes of commands` {
    @Test(arguments: [1, 4], [1, 2, 3, freshSeed])
    func `give a copy the same data after random commands`(workers: Int, seed: UInt64) {
        var run = Run(workers: workers)
        var random = SplitMix(state: seed)
        var lines: [String] = []
        for count in 1...3000 {
            guard let (type, calls) = templates.randomElement(using: &random),
                let call = calls.split(whereSeparator: { $0 == "|" || $0 == "\n" }).randomElement(using: &random)
            else { return }
            let line = call.map { character in
                switch character {
                case "k" where type.isEmpty || random.next() % 20 == 0:
                    "k\(templates.randomElement(using: &random)?.type ?? "")\(random.next() % 3)"
                case "k": "k\(type)\(random.next() % 3)"
                case "f": "f\(random.next() % 5)"
                case "n": "\(random.next() % 12)"
                case "i": "\(run.node.executors[0].now - Int64(random.next() % 40))-0"
                default: String(character)
                }
            }.joined()
            lines.append(line)
            run.say(line)
            guard count % 50 == 0 else { continue }
            let differences = run.differences()
            #expect(differences == [], "seed \(seed), after \(lines.joined(separator: "; "))")
            guard differences.isEmpty else { return }
            lines = []
        }
    }
}
