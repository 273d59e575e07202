// Tests reads that go to several shards at once. The keys b, c and a are on the shards 0, 1 and 2.

import ApusEngine
import Testing

@testable import ApusGateway
@testable import ApusNodeSimulator

@Suite struct `A read across shards` {
    private let cluster = GatewayCluster()
    private var counters: GatewayCounters { cluster[0].gateway.counters }

    init() {
        cluster.say("MSET a 0 b 0 c 0", "HSET {a}h f 0", "HSET {c}h f 0", "MGET a b c", "MGET a b c")
        cluster.run(milliseconds: 2000)
        cluster[0].gateway.resetStatistics()
    }

    @Test(arguments: [
        (["MGET a b c"], "*3 $1 0 $1 0 $1 0"),
        (["EXISTS a c none"], ":2"),
        (["GET a", "LLEN {b}none", "MGET c a"], "$1 0 :0 *2 $1 0 $1 0"),
        (["MULTI", "GET a", "MGET b c", "EXEC"], "+OK +QUEUED +QUEUED *2 $1 0 *2 $1 0 $1 0"),
    ])
    func `takes one round if its keys are old`(lines: [String], expected: String) {
        let client = cluster[0].connect()
        client.send(lines)
        #expect(cluster.replies(to: client) == expected)
        #expect(counters.transactionCount == 0 && counters.repeatedReadCount == 0)
    }

    /// The shard of c reads at once. Then c changes, then a, and only then does the shard of a read.
    private func race(_ lines: [String], change: (String) -> String) -> String {
        let client = cluster[0].connect()
        client.send(lines)
        cluster.stopped = [2]
        for _ in 0..<5 { cluster.step() }
        _ = cluster[1].node.client().say(change("c"))
        _ = cluster[2].node.client().say(change("a"))
        for _ in 0..<5 { cluster.step() }
        cluster.stopped = []
        return cluster.replies(to: client)
    }

    @Test(arguments: [
        (["MGET a c"], "*2 $1 1 $1 1"),
        (["GET a", "GET c"], "$1 1 $1 1"),
        (["MULTI", "GET c", "GET a", "EXEC"], "+OK +QUEUED +QUEUED *2 $1 1 $1 1"),
    ])
    func `does not see a later write without an earlier one`(lines: [String], expected: String) {
        #expect(race(lines) { "INCR \($0)" } == expected)
    }

    @Test func `would see it without the ages`() {
        cluster[2].node.core.keyAges.mute(true)
        #expect(race(["MGET a c"]) { "INCR \($0)" } == "*2 $1 1 $1 0")
    }

    @Test(arguments: ["DEL %", "PEXPIRE % 1", "FLUSHALL", "RENAME % {%}x", #"EVAL "redis.call('DEL', KEYS[1])" 1 %"#])
    func `notices each kind of removal`(line: String) {
        #expect(race(["EXISTS a c"]) { key in line.map { $0 == "%" ? key : String($0) }.joined() } == ":0")
    }

    @Test(arguments: [("PEXPIRE % 1505", "EXISTS %"), ("HPEXPIRE % 1505 FIELDS 1 f", "HEXISTS % f")])
    func `notices an expiry that no command has caused`(expiry: String, read: String) {
        func line(_ text: String, _ key: String) -> String {
            text.map { $0 == "%" ? "{\(key)}h" : String($0) }.joined()
        }
        _ = cluster[1].node.client().say(line(expiry, "c"))
        _ = cluster[2].node.client().say(line(expiry, "a"))
        cluster.run(milliseconds: 1500)
        #expect(race([line(read, "a"), line(read, "c")]) { _ in "PING" } == ":0 :0")
    }

    @Test func `ends although one key changes all the time`() {
        let client = cluster[0].connect()
        client.send(["GET c", "EXISTS a c", "SET c 1", "EXISTS a", "GET c"])
        let writer = cluster[2].connect()
        for _ in 0..<300 where client.isWaiting {
            writer.send(["INCR a"])
            cluster.step()
        }
        #expect(cluster.replies(to: client, withinMilliseconds: 0) == "$1 0 :2 +OK :1 $1 1")
        #expect(counters.transactionCount == 1)
    }

    @Test(arguments: 1..<5)
    func `is repeated after the loss of its links`(steps: Int) {
        let client = cluster[0].connect()
        client.send(["GET c", "MGET a b c", "GET a"])
        for _ in 0..<steps { cluster.step() }
        cluster.breakLinks()
        #expect(cluster.replies(to: client) == "$1 0 *3 $1 0 $1 0 $1 0 $1 0")
    }

    @Test func `needs no transaction to find that there is nothing to move`() {
        let replies = cluster.say("LMOVE {a}l {c}l LEFT LEFT", "SMOVE {a}s {c}s x", "BLMOVE {a}l {c}l LEFT LEFT 0.1")
        #expect(replies == "$-1 :0 *-1")
        #expect(counters.transactionCount == 0)
    }
}
