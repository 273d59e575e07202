// Lets each refusal of a shard begin and end at each step of a transaction.

import ApusConfiguration
import ApusEngine
import ApusGateway
import ApusTransactions
import Testing

@testable import ApusNodeSimulator

enum ShardFault: CaseIterable {
    case fullMemory, fewReplicas, failedSave, pause, loading

    var passes: Bool { self != .fullMemory && self != .failedSave }

    func set(_ isOn: Bool, on worker: SimulatedWorker) {
        let conditions = worker.node.core.conditions
        switch self {
        case .fullMemory: worker.node.configure { $0.maxMemory = isOn ? 1 : 0 }
        case .fewReplicas: conditions.change { $0.writeRefusal = isOn ? .tooFewReplicas : nil }
        case .failedSave: conditions.change { $0.writeRefusal = isOn ? .failedSave : nil }
        case .pause: conditions.change { $0.pauses[.client] = isOn ? Pause(mode: .write, end: .max) : nil }
        case .loading: conditions.change { $0.isLoading = isOn }
        }
    }
}

/// Each adds 1 to the keys `a` and `c`, which belong to the nodes 2 and 1.
enum TransactionForm: CaseIterable {
    case multi, script, scriptInMulti, twoScripts, undeclaredKeys

    static let increment = #"EVAL "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1""#

    var lines: [String] {
        switch self {
        case .multi: ["MULTI", "INCR a", "INCR c", "EXEC"]
        case .script: ["\(Self.increment) 2 a c"]
        case .scriptInMulti: ["MULTI", "INCR c", "\(Self.increment) 1 a", "EXEC"]
        case .undeclaredKeys: [#"EVAL "redis.call('INCR', KEYS[1]) redis.call('INCR', 'c') return 1" 1 a"#]
        case .twoScripts: ["MULTI", "\(Self.increment) 1 a", "\(Self.increment) 1 c", "EXEC"]
        }
    }
}

extension GatewayCluster {
    /// A transaction between three nodes takes fewer steps.
    static let stepCount = 13

    /// Returns a cluster whose links are open, and whose keys `a` and `c` are 0.
    static func warm() -> GatewayCluster {
        let cluster = GatewayCluster()
        for worker in cluster.workers { worker.gateway.settings.timeoutMilliseconds = 2000 }
        cluster.say("MSET a 0 c 0")
        return cluster
    }

    func begin(_ lines: [String], on entry: Int = 0) -> SimulatedClient {
        let client = self[entry].connect()
        client.send(lines)
        return client
    }

    /// Returns the values of `a` and `c` at their owners, and sets them to 0.
    func takeCounters() -> String {
        [self[2].node.client().say("GETSET a 0"), self[1].node.client().say("GETSET c 0")].map { $0.suffix(1) }.joined()
    }
}

@Suite struct `A shard that refuses` {
    private let cluster = GatewayCluster.warm()

    @Test(arguments: ShardFault.allCases, TransactionForm.allCases)
    func `leaves a transaction whole or absent`(fault: ShardFault, form: TransactionForm) throws {
        let steps = 0...GatewayCluster.stepCount
        for (start, end) in steps.flatMap({ start in steps.dropFirst(start + 1).map { (start, $0) } }) {
            for shard in [1, 2] {
                let client = cluster.begin(form.lines)
                for step in 0..<end {
                    if step == start { fault.set(true, on: cluster[shard]) }
                    cluster.step()
                }
                fault.set(false, on: cluster[shard])
                let reply = cluster.replies(to: client)
                cluster[0].close(client.session)
                for _ in 0..<2 { cluster.step() }
                // A script that has begun on one shard ends its streams with its error, so a tick frees its keys.
                if form == .undeclaredKeys, reply.contains("-") { cluster.run(milliseconds: 120) }

                let context: Comment = "node \(shard), steps \(start) to \(end): \(reply)"
                try #require(cluster.takeCounters() == (reply.contains("-") ? "00" : "11"), context)
                try #require(!fault.passes || !reply.contains("-"), context)
            }
        }
    }

    @Test(arguments: [ShardFault.fullMemory, .fewReplicas, .failedSave], TransactionForm.allCases)
    func `gets no write, and gives the error of one server`(fault: ShardFault, form: TransactionForm) {
        for shard in [1, 2] {
            fault.set(true, on: cluster[shard])
            let reply = cluster.replies(to: cluster.begin(form.lines), withinMilliseconds: 3000)
            fault.set(false, on: cluster[shard])
            cluster.run(milliseconds: 100)

            #expect(reply.contains(fault == .fullMemory ? "OOM" : fault == .failedSave ? "MISCONF" : "NOREPLICAS"))
            #expect(cluster.takeCounters() == "00")
        }
    }

    @Test(arguments: [ShardFault.fullMemory, .fewReplicas, .failedSave], ["1 a", "2 a c", "2 c a"])
    func `still runs a script that only reads`(fault: ShardFault, keys: String) {
        fault.set(true, on: cluster[2])

        #expect(cluster.say(#"EVAL "return redis.call('GET', 'a')" \#(keys)"#) == "$1 0")
    }

    @Test(arguments: [0, 2], [false, true])
    func `makes a script wait for replicas, and publish once`(entry: Int, isInMulti: Bool) {
        let subscriber = cluster.begin(["SUBSCRIBE news"], on: 1)
        cluster.replies(to: subscriber)
        let script = #"EVAL "redis.call('PUBLISH', 'news', 'x') return redis.pcall('INCR', KEYS[1])" 1 a"#
        ShardFault.fewReplicas.set(true, on: cluster[2])
        let client = cluster.begin(isInMulti ? ["MULTI", script, "EXEC"] : [script], on: entry)
        cluster.run(milliseconds: 400)

        ShardFault.fewReplicas.set(false, on: cluster[2])
        cluster.run(milliseconds: 400)

        #expect(cluster.replies(to: client).hasSuffix(":1"))
        #expect(cluster.replies(to: subscriber) == "*3 $7 message $4 news $1 x")
    }
}

@Suite struct `A slot that moves key by key` {
    private static let maps = (0...2).map { $0 == 1 ? [] : GatewayCluster.maps(move: (slot: 7365, from: 1, to: $0)) }
    private let cluster = GatewayCluster.warm()

    /// A key that does not exist belongs to the target already.
    @Test(arguments: [0, 2], ["2 a {c}new", "2 {c}new a", "2 c {c}new", "3 {c}new {c}other a", "2 {c}new {c}other"])
    func `lets a script use all its declared keys`(target: Int, keys: String) {
        cluster.adopt(Self.maps[target])

        #expect(cluster.say("\(TransactionForm.increment) \(keys)") == ":1")
        for key in keys.split(separator: " ").dropFirst() { #expect(cluster.say("GET \(key)") == "$1 1") }
    }

    @Test func `lets a script write a key that it has removed`() {
        cluster.adopt(Self.maps[2])

        #expect(
            cluster.say(#"EVAL "redis.call('DEL', 'c') return redis.call('SET', 'c', 5)" 1 c"#, "GET c") == "+OK $1 5"
        )
    }
}
