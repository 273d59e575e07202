// Tests long scripts, and scripts that meet a slow shard. The tags `b`, `c` and `a` belong to the nodes 0, 1 and 2.

import ApusCluster
import ApusConfiguration
import ApusEngine
import ApusGateway
import ApusTransactions
import Testing

@testable import ApusNodeSimulator

private func evaluation(_ source: String) -> String { "EVAL \"\(source)\" 2 a c" }

@Suite struct `A long script` {
    /// It takes about 1.6 s, because each call waits.
    private static let batch = evaluation(
        "local n = redis.call('INCR', 'a') for i = 1, 40 do n = redis.call('GET', '{c}other') end return 1"
    )
    private let cluster = GatewayCluster.warm()

    @Test(arguments: [(FeatureLevel.current, 0...5), (.apus12, 20...25)])
    func `does not wait for its statements if all members can batch them`(
        level: FeatureLevel,
        expected: ClosedRange<Int>
    ) {
        cluster.adopt(GatewayCluster.maps(level: level))
        let client = cluster.begin([evaluation("for i = 1, 20 do redis.call('INCR', KEYS[1 + i % 2]) end return 1")])
        var stepCount = 0

        while client.isWaiting, stepCount < 200 {
            cluster.step()
            stepCount += 1
        }

        #expect(expected.contains(stepCount / 2))
        #expect(cluster.say("MGET a c") == "*2 $2 10 $2 10")
    }

    @Test func `completes when its client leaves`() {
        cluster.begin([Self.batch]).hangUp()

        cluster.run(milliseconds: 2400)

        #expect(cluster.takeCounters() == "10")
    }

    @Test(arguments: TransactionForm.allCases)
    func `starves no transaction, although its client repeats it`(form: TransactionForm) {
        for worker in cluster.workers { worker.gateway.settings.timeoutMilliseconds = 8000 }
        let repeating = cluster.begin(Array(repeating: Self.batch, count: 10))
        cluster.run(milliseconds: 200)

        let reply = cluster.replies(to: cluster.begin(form.lines, on: 1), withinMilliseconds: 6000)

        #expect(reply.hasSuffix(":1") && repeating.isWaiting, "\(reply)")
    }

    @Test func `returns to its shard although its source has crossed shards before`() {
        let script = #"EVAL "local n for i = 1, ARGV[2] do n = redis.call('INCR', ARGV[1]) end return n" 1 a"#

        #expect(cluster.say("\(script) c 1") == ":1")
        #expect(cluster.say("\(script) a 5000") == ":5000")
    }
}

@Suite struct `A script that waits for a shard` {
    private let cluster = GatewayCluster.warm()

    init() { for worker in cluster.workers { worker.gateway.settings.timeoutMilliseconds = 8000 } }

    @Test(arguments: [false, true])
    func `delays no script of other shards, and frees its keys there`(isPaused: Bool) {
        if isPaused { ShardFault.pause.set(true, on: cluster[2]) } else { cluster.stopped = [2] }
        let clients = (0..<100).map { cluster.begin(["\(TransactionForm.increment) 2 {c}\($0) {a}\($0)"]) }
        cluster.run(milliseconds: 400)

        #expect(cluster.say("\(TransactionForm.increment) 2 b c") == ":1")
        cluster.run(milliseconds: 1200)
        #expect(cluster[1].node.core.transactions.figures(at: 0).preparedCount == 0)

        cluster.stopped = []
        ShardFault.pause.set(false, on: cluster[2])
        #expect(clients.allSatisfy { cluster.replies(to: $0, withinMilliseconds: 3000) == ":1" })
    }

    @Test(arguments: [ShardFault.fewReplicas, .loading])
    func `locks nothing until the refusal has ended`(fault: ShardFault) {
        fault.set(true, on: cluster[2])
        let client = cluster.begin(["\(TransactionForm.increment) 2 c a"])
        cluster.run(milliseconds: 200)

        for _ in 0..<200 {
            cluster.step()
            #expect(cluster[1].node.core.transactions.figures(at: 0).preparedCount == 0)
        }

        fault.set(false, on: cluster[2])
        #expect(cluster.replies(to: client) == ":1")
    }

    @Test(arguments: [1, 2], [600, 3000] as [Int64])
    func `sets an expiry from the time after its wait`(shard: Int, milliseconds: Int64) {
        ShardFault.pause.set(true, on: cluster[shard])
        let client = cluster.begin([
            evaluation("local ok = redis.call('SET', 'a', 1, 'PX', 500) return redis.call('INCR', 'c')")
        ])
        cluster.run(milliseconds: milliseconds)

        ShardFault.pause.set(false, on: cluster[shard])

        #expect(cluster.replies(to: client) == ":1")
        #expect(Int(cluster.say("PTTL a").dropFirst()) ?? 0 > 400)
    }
}
