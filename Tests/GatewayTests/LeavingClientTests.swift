// Lets a client leave at each step of its command.

import ApusEngine
import ApusTransactions
import Testing

@testable import ApusNodeSimulator

@Suite struct `A client that leaves` {
    private static let delays: [ShardFault] = [.pause, .loading, .fewReplicas]
    private let cluster = GatewayCluster.warm()

    @Test(arguments: TransactionForm.allCases)
    func `still gets its transaction run`(form: TransactionForm) {
        for stepCount in 0...GatewayCluster.stepCount {
            let client = cluster.begin(form.lines)
            for _ in 0..<stepCount { cluster.step() }

            client.hangUp()
            cluster.run(milliseconds: 400)

            #expect(cluster.takeCounters() == "11")
        }
    }

    @Test(arguments: TransactionForm.allCases, delays)
    func `leaves a delayed transaction whole or absent, and no session`(form: TransactionForm, fault: ShardFault) {
        for shard in [1, 2] {
            let outcomes = (0...GatewayCluster.stepCount).map { stepCount in
                let client = cluster.begin(form.lines)
                for _ in 0..<stepCount { cluster.step() }
                fault.set(true, on: cluster[shard])

                client.hangUp()
                cluster.run(milliseconds: 1400)
                #expect(client.isClosed)
                fault.set(false, on: cluster[shard])
                cluster.run(milliseconds: 1000)

                #expect(cluster.workers.allSatisfy { $0.clients.isEmpty && $0.node.core.transactions.records.isEmpty })
                return cluster.takeCounters()
            }
            // The later the client leaves, the sooner its transaction is decided.
            #expect(Set(outcomes) == ["00", "11"] && outcomes == outcomes.sorted())
        }
    }

    @Test(
        arguments: [("BLPOP {a}jobs 0", 200), ("BLMOVE {a}jobs {c}taken LEFT LEFT 0", 200), ("LPOP {a}jobs", 1200)],
        delays
    )
    func `pops nothing afterwards`(call: (line: String, milliseconds: Int), fault: ShardFault) {
        cluster.say("RPUSH {a}jobs x")
        for entry in [0, 2] {
            fault.set(true, on: cluster[2])
            let client = cluster.begin([call.line], on: entry)
            cluster.run(milliseconds: Int64(call.milliseconds))

            client.hangUp()
            for _ in 0..<2 { cluster.step() }
            fault.set(false, on: cluster[2])
            cluster.run(milliseconds: 400)

            #expect(cluster.say("LLEN {a}jobs") == ":1")
        }
    }

    @Test(arguments: delays, [0, 2])
    func `gets a write run that waits less than a second`(fault: ShardFault, entry: Int) {
        fault.set(true, on: cluster[2])
        cluster.begin(["INCR a", "INCR c"], on: entry).hangUp()
        cluster.run(milliseconds: 500)

        fault.set(false, on: cluster[2])
        cluster.run(milliseconds: 600)

        #expect(cluster.takeCounters() == "11")
    }

    @Test(arguments: delays)
    func `gets the replies of the commands that have run`(fault: ShardFault) {
        fault.set(true, on: cluster[1])
        let client = cluster.begin(["INCR a", "INCR c"])

        client.hangUp()

        #expect(cluster.replies(to: client, withinMilliseconds: 2000) == ":1")
        #expect(client.isClosed)
    }
}
