// Tests pipelines that travel as runs. The tags `b`, `c` and `a` belong to the nodes 0, 1 and 2.

import ApusCluster
import ApusConfiguration
import ApusEngine
import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusGateway
@testable import ApusNodeSimulator
@testable import ApusTransactions

extension GatewayCluster {
    /// The keys of a pipeline, which change their shard with each command.
    fileprivate static func keys(_ count: Int, _ name: String = "") -> [String] {
        (0..<count).map { "{\(["a", "c", "b"][$0 % 3])}\(name)\($0)" }
    }

    /// Returns a cluster in which each node has open links to all, and knows their terms.
    fileprivate static func forRuns(level: FeatureLevel = .current) -> GatewayCluster {
        let cluster = warm()
        cluster.adopt(maps(level: level))
        for entry in 0..<3 {
            for tag in ["a", "b", "c"] { cluster.say("MSET {\(tag)}warm 1 a 0 b 0 c 0", on: entry) }
            let client = cluster.begin(keys(9).map { "DEL \($0)" }, on: entry)
            cluster.replies(to: client)
            cluster[entry].close(client.session)
            cluster[entry].gateway.resetStatistics()
        }
        return cluster
    }

    /// Returns the replies, and the round trips between the nodes that they have taken.
    fileprivate func timed(_ lines: [String]) -> (replies: String, roundTrips: Int) {
        let (client, start) = (begin(lines), self[0].node.now)
        while client.isWaiting, self[0].node.now - start < 5000 { step() }
        return (TestClient.shown(client.receive()), Int(self[0].node.now - start) / 2)
    }

    /// Reads counters at their owners, without a gateway.
    fileprivate func values(of keys: [String]) -> [Int] {
        keys.map { key in
            let owner = key.hasPrefix("{a}") ? 2 : key.hasPrefix("{c}") ? 1 : 0
            return Int(self[owner].node.client().say("GET \(key)").split(separator: " ").dropFirst().last ?? "0") ?? -1
        }
    }

    fileprivate var isQuiet: Bool { workers.allSatisfy { $0.node.core.transactions.figures(at: 0).preparedCount == 0 } }
}

@Suite struct `A pipeline` {
    private let cluster = GatewayCluster.forRuns()
    private let keys = GatewayCluster.keys(12)

    private var increments: [String] { keys.map { "INCR \($0)" } }
    private func repeated(_ reply: String, _ count: Int) -> String {
        Array(repeating: reply, count: count).joined(separator: " ")
    }

    @Test(arguments: [100, 1000]) func `takes a few round trips, whatever its length`(count: Int) {
        let (replies, roundTrips) = cluster.timed(GatewayCluster.keys(count).map { "SET \($0) 1" })

        #expect(replies == repeated("+OK", count))
        #expect(roundTrips <= 4 && cluster[0].gateway.counters.runCount == 1)
    }

    @Test func `gets the replies and errors of one server`() {
        let lines = [
            "SET {a}x 1", "LPUSH {a}x 2", "INCR {c}y", "GET {a}x", "MSET {a}p 1 {c}q 2 {b}r 3",
            "MGET {b}r {a}p {c}none {c}q",
            "DEL {a}p {c}q {c}none", "INCRBY {c}y x", "HSET {b}h f v", "HGETALL {b}h",
        ]

        let replies = cluster.timed(lines).replies

        #expect(
            replies == "+OK -WRONGTYPE Operation against a key holding the wrong kind of value :1 $1 1 +OK "
                + "*4 $1 3 $1 1 $-1 $1 2 :2 -ERR value is not an integer or out of range :1 *2 $1 f $1 v"
        )
        #expect(cluster[0].gateway.counters.runCount == 1 && cluster[0].gateway.counters.forwardedCount == lines.count)
    }

    @Test(arguments: [2, 3]) func `of a few commands needs no run`(count: Int) {
        _ = cluster.timed(Array(increments.prefix(count)))

        #expect(cluster[0].gateway.counters.runCount == 0)
    }

    @Test func `needs no run for reads, or for writes on one shard`() {
        _ = cluster.timed(GatewayCluster.keys(100).map { "GET \($0)" } + (0..<100).map { "SET {a}\($0) 1" })

        #expect(cluster[0].gateway.counters.runCount == 0)
    }

    @Test(arguments: [
        "PING", "SELECT 0", "BLPOP {a}none 0.001", "EVAL return 0", "SETRANGE {a}long 100 x", "RENAME a c",
    ])
    func `goes on in a new run after a command that fits none`(line: String) {
        _ = cluster.timed(increments + [line] + increments)

        #expect(cluster.values(of: keys) == keys.map { _ in 2 } && cluster[0].gateway.counters.runCount == 2)
    }

    /// A simulated ping takes no time, so the links are fast, and no worker is busy.
    @Test(arguments: [(0, 8), (1, 20)])
    func `of many clients on fast links is a run only with a write quorum`(quorum: Int, runCount: Int) {
        cluster[0].node.configure { $0.replicaWriteQuorum = quorum }
        cluster.run(milliseconds: 1400)
        let clients = (0..<20).map { number in cluster.begin(GatewayCluster.keys(12, "\(number):").map { "INCR \($0)" })
        }

        for client in clients { #expect(cluster.replies(to: client) == repeated(":1", 12)) }

        #expect(cluster[0].gateway.counters.runCount == runCount)
    }

    @Test(
        arguments: [
            ([100, 100, 100], true, false), ([100, 900, 900], true, true), ([1000, 1100, 900], false, false),
        ] as [([Int64], Bool, Bool)]
    )
    func `learns from pings whether the network or the workers delay it`(
        microseconds: [Int64],
        isFast: Bool,
        isQueueing: Bool
    ) {
        var meter = RoundTripMeter()

        for sample in microseconds {
            meter.notePing(at: 0)
            meter.notePong(at: sample * 1000)
        }

        #expect(meter.isFast == isFast && meter.isQueueing == isQueueing)
    }

    @Test func `shows its earlier keys to KEYS as soon as a later one can be read`() {
        let keys = GatewayCluster.keys(12, "new")
        let client = cluster.begin(keys.map { "SET \($0) 1" } + ["SET {a}job \(String(repeating: "x", count: 500))"])
        while cluster[2].node.client().say("EXISTS {a}job") != ":1", client.isWaiting { cluster.step() }
        let reader = cluster[1].node.client()

        #expect(client.isWaiting && reader.say("KEYS {c}new*").isEmpty)
    }

    @Test func `lets a blocked client take an element before its own later pop`() {
        let waiter = cluster[2].node.client()
        _ = waiter.say("BLPOP {a}queue 0")

        let replies = cluster.timed(increments + ["RPUSH {a}queue x", "INCR c", "LPOP {a}queue"]).replies

        #expect(replies.hasSuffix(":1 :1 $-1"))
    }

    @Test func `has no runs beside an older member`() {
        let cluster = GatewayCluster.forRuns(level: .apus12)

        #expect(cluster.timed(increments).replies == repeated(":1", 12) && cluster[0].gateway.counters.runCount == 0)
    }

    @Test(arguments: 0..<12) func `never shows a later write while one of its keys is locked`(locked: Int) {
        let owner = [2, 1, 0][locked % 3]
        let holder = HeldKey(keys[locked], on: cluster[owner])

        let client = cluster.begin(increments)
        for _ in 0..<100 { cluster.step() }
        let before = cluster.values(of: keys.filter { $0 != keys[locked] })
        holder.release()

        #expect(before == Array(repeating: 1, count: locked) + Array(repeating: 0, count: 11 - locked))
        #expect(cluster.replies(to: client) == repeated(":1", 12) && cluster.isQuiet)
    }

    @Test(arguments: [false, true]) func `leaves a prefix if its entry node stops at any step`(meetsLock: Bool) {
        var counts: Set<Int> = []
        for stepCount in 0..<24 {
            let cluster = GatewayCluster.forRuns()
            let holder = meetsLock ? HeldKey(keys[7], on: cluster[1]) : nil
            let client = cluster.begin(increments)
            for _ in 0..<stepCount { cluster.step() }

            cluster[0].close(client.session)
            cluster.breakLinks()
            holder?.release()
            cluster.run(milliseconds: 3000)

            let values = cluster.values(of: keys)
            #expect(values == values.sorted(by: >) && values[0] <= 1 && cluster.isQuiet, "after \(stepCount) steps")
            counts.insert(values.reduce(0, +))
        }
        #expect(counts == [0, meetsLock ? 7 : 12])
    }

    @Test func `gives the error of a write before it waits for a later one`() {
        let holder = HeldKey(keys[7], on: cluster[1])
        cluster[0].gateway.settings.runs = .never
        let client = cluster.begin(["SET \(keys[0]) text", "INCR \(keys[0])", "INCR \(keys[7])"])

        cluster.run(milliseconds: 100)
        #expect(client.receive().withBytes(\.text) == "+OK\r\n-ERR value is not an integer or out of range\r\n")

        holder.release()
        cluster.run(milliseconds: 100)
        #expect(client.receive().withBytes(\.text) == ":1\r\n")
    }

    @Test func `runs no command twice if a crash takes a shortened intent back`() throws {
        let (holder, table) = (HeldKey(keys[7], on: cluster[1]), cluster[0].node.core.transactions)
        let client = cluster.begin(increments)
        func intent() -> Record? { table.records.first }
        while intent() == nil { cluster.step() }
        let long = try #require(intent())
        while intent()?.encoded == long.encoded { cluster.step() }

        table.apply(long, at: cluster[0].node.now)
        holder.release()
        cluster.replies(to: client, withinMilliseconds: 5000)

        #expect(cluster.values(of: keys) == [1, 1, 0, 1, 1, 0, 1, 1, 1, 1, 1, 1] && cluster.isQuiet)
    }

    @Test func `runs each command once, or says that it does not know, if the links break at any step`() {
        for stepCount in 0..<10 {
            let cluster = GatewayCluster.forRuns()
            let client = cluster.begin(increments)
            for _ in 0..<stepCount { cluster.step() }

            cluster.breakLinks()
            cluster.run(milliseconds: 3000)

            let replies = client.receive().split(separator: 10).map { String(decoding: $0, as: UTF8.self) }
            #expect(replies.count == 12 && cluster.isQuiet)
            for (reply, value) in zip(replies, cluster.values(of: keys)) {
                #expect(
                    reply == ":1\r" && value == 1
                        || reply.hasPrefix("-ERR The outcome of the write is unknown") && value <= 1
                )
            }
        }
    }

    @Test(arguments: ShardFault.allCases.filter(\.passes), [1, 2])
    func `waits out a refusal that begins and ends at any step`(fault: ShardFault, shard: Int) throws {
        for (start, length) in (0..<8).flatMap({ start in [1, 3, 8].map { (start, $0) } }) {
            let keys = GatewayCluster.keys(12, "\(start)-\(length):")
            let client = cluster.begin(keys.map { "INCR \($0)" })
            for step in 0..<start + length {
                if step == start { fault.set(true, on: cluster[shard]) }
                cluster.step()
            }
            fault.set(false, on: cluster[shard])

            try #require(cluster.replies(to: client) == repeated(":1", 12), "steps \(start) + \(length)")
            cluster.run(milliseconds: 1400)
            try #require(cluster.values(of: keys) == keys.map { _ in 1 } && cluster.isQuiet)
        }
    }

    @Test func `fails only the commands that need memory on a full shard`() {
        ShardFault.fullMemory.set(true, on: cluster[2])

        let replies = cluster.timed(["DEL a"] + increments).replies

        let round = "-OOM command not allowed when used memory > 'maxmemory'. :1 :1"
        #expect(replies == ":1 " + repeated(round, 4))
    }

    @Test(arguments: [1, 2]) func `holds no key of another shard when it meets one that hangs`(shard: Int) {
        cluster.stopped = [shard]

        let client = cluster.begin(increments)
        cluster.run(milliseconds: 500)

        #expect(client.isWaiting && cluster.isQuiet)
        cluster.stopped = []
        #expect(cluster.replies(to: client, withinMilliseconds: 3000) == repeated(":1", 12))
    }

    @Test(arguments: [1, 2]) func `frees its keys if its client is killed while a shard hangs`(shard: Int) {
        cluster.stopped = [shard]
        let client = cluster.begin(increments)
        for _ in 0..<10 { cluster.step() }

        cluster[0].close(client.session)
        cluster.run(milliseconds: 300)

        #expect(cluster.isQuiet && [0, 3 - shard].allSatisfy { cluster[$0].clients.isEmpty })
    }

    @Test func `leaves a key that others keep using out of its runs`() {
        let counter = cluster[2].connect()
        var waitCounts: [Int] = []
        for round in 0..<8 {
            let client = cluster.begin(["INCR {a}hot"] + GatewayCluster.keys(12, "\(round):").map { "INCR \($0)" })
            var waitCount = 0
            while client.isWaiting {
                if !counter.isWaiting { counter.send(["INCR {a}hot"]) }
                cluster.step()
                if counter.isWaiting { waitCount += 1 }
            }
            waitCounts.append(waitCount)
        }

        #expect(waitCounts[0] > 0 && waitCounts.suffix(4) == [0, 0, 0, 0], "\(waitCounts)")
        #expect(cluster[0].gateway.counters.runCount == 8)
    }

    @Test func `does not hold all large replies at once`() {
        cluster.say("SETRANGE {a}large 300000 x")
        let client = cluster.begin(keys.flatMap { ["INCR \($0)", "GET {a}large"] })

        while cluster[0].gateway.counters.runCount == 0 { cluster.step() }

        #expect((300_000..<1 << 20).contains(client.receive().count))
    }

    @Test func `counts a large field of a hash with its own size`() {
        cluster.say("HSET {a}hash " + (0..<2000).map { "f\($0) 1" }.joined(separator: " "))
        cluster.say(#"EVAL "redis.call('HSET', KEYS[1], 'large', string.rep('x', 300000))" 1 {a}hash"#)
        let client = cluster.begin(keys.flatMap { ["INCR \($0)", "HGET {a}hash large"] })

        while cluster[0].gateway.counters.runCount == 0 { cluster.step() }

        #expect((300_000..<1 << 20).contains(client.receive().count))
    }

    @Test func `stops growing its values near maxmemory`() {
        let large = (0..<40).map { "{a}large\($0)" }
        for key in large { cluster.say("SETRANGE \(key) 100000 x") }
        cluster[2].node.configure { $0.maxMemory = 6 << 20 }

        let replies = cluster.timed(
            large.flatMap { ["APPEND \($0) \(String(repeating: "y", count: 30_000))", "INCR c"] }
        ).replies

        #expect(replies.contains("-OOM") && cluster[2].node.core.memory.room > -(1 << 19))
    }

    @Test func `makes a script wait for its keys, instead of starting again`() {
        let script = #"EVAL "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])" 2 {c}other \#(keys[0])"#
        for stepCount in 0..<6 {
            let client = cluster.begin(increments)
            for _ in 0..<stepCount { cluster.step() }

            cluster.say(script, on: 1)
            cluster.replies(to: client)
            cluster.run(milliseconds: 2200)
        }

        #expect(cluster.values(of: [keys[0]]) == [12] && cluster[1].gateway.figures.transactionRetryCount == 0)
    }
}

/// The lock of a transaction whose entry node is slow.
private struct HeldKey {
    private let worker: SimulatedWorker
    private let id = CoordinatorContext(origin: 99).nextID()

    init(_ key: String, on worker: SimulatedWorker) {
        self.worker = worker
        let request = Step.Prepare(
            id: id,
            mode: .volatile,
            participant: ParticipantID(part: 1, slot: 0),
            homeSlot: 0,
            isHome: false,
            waits: false,
            timeoutMilliseconds: 60_000,
            copyByteLimit: 0,
            subtransaction: Subtransaction()
        )
        var locks = LockSet()
        key.bytes.withBytes { locks.add(worker.node.core.partitions.key($0, in: 0)) }
        let prepared = PreparedTransaction(
            Intent(request, keys: [], time: 0, version: 2),
            locks,
            heldUnder: worker.node.core.conditions.current.slotMap,
            at: worker.node.now,
            timeoutMilliseconds: request.timeoutMilliseconds
        )
        _ = worker.node.core.transactions.prepare(prepared, for: worker.connect().session.sessionAddress, waits: false)
    }

    func release() { worker.node.core.transactions.release(id, at: worker.node.now) }
}
