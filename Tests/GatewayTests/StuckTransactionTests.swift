// Tests that a transaction whose home is silent harms only its own keys.

import ApusConfiguration
import ApusEngine
import ApusGateway
import ApusTransactions
import Testing

@testable import ApusNodeSimulator

@Suite struct `A stuck transaction` {
    private let cluster = GatewayCluster.warm()

    /// Leaves the key `c` of node 1 locked.
    init() {
        cluster[1].node.configure { $0.gateway.timeoutMilliseconds = 2000 }
        _ = cluster.begin(TransactionForm.script.lines)
        for _ in 0..<GatewayCluster.stepCount where cluster[1].node.core.transactions.records.isEmpty { cluster.step() }
        cluster.stopped = [2]
        cluster.run(milliseconds: 200)
    }

    @Test(arguments: [("DBSIZE", ":1"), ("KEYS *", "*1 $1 c"), ("SCAN 0 COUNT 100000", "*2 $1 0 *1 $1 c")])
    func `delays no command that lists keys`(line: String, expected: String) {
        #expect(cluster[1].node.client().say(line) == expected)
    }

    @Test(arguments: ["MGET c {c}free", "MSET b 2 c 2 {c}free 2", "MGET b c {c}free", #"EVAL "return 1" 0"#])
    func `spreads through no command that waits for it`(line: String) {
        _ = cluster.begin([line], on: 1)
        cluster.run(milliseconds: 200)

        #expect(cluster.say("MSET b 1 {c}free 1") == "+OK")
    }

    @Test(
        arguments: [["GET c"], ["GET c", "GET c"], ["MSET b 1 c 1"], ["MGET b c"], ["MULTI", "INCR c", "EXEC"]],
        [0, 1]
    )
    func `gives an error with its home after the timeout`(lines: [String], entry: Int) {
        let client = cluster.begin(lines, on: entry)
        cluster.run(milliseconds: 1800)
        #expect(client.isWaiting)

        let reply = cluster.replies(to: client, withinMilliseconds: 700)

        #expect(!client.isWaiting && reply.contains("CLUSTERDOWN") && reply.contains("10.0.0.3:7000"), "\(reply)")
    }

    @Test func `lets the waiting commands run when its home returns`() {
        let client = cluster.begin(["GET c"])
        // After a second, the home would give up the calls of the script.
        cluster.run(milliseconds: 500)

        cluster.stopped = []

        #expect(cluster.replies(to: client) == "$1 1")
    }
}
