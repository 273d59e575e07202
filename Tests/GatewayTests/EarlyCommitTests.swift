// Tests that a participant answers `commit` before its write quorum only if it could make the same changes again, and
// that the home keeps its decision until the commit is safe.

import ApusCluster
import ApusCommands
import ApusConfiguration
import ApusEngine
import ApusGateway
import ApusTransactions
import Testing

@testable import ApusNodeSimulator

private final class Recorder: ChangeRecorder {
    func record(_ effects: Effects) {}
}

@Suite struct `An early commit` {
    private let cluster = GatewayCluster.warm()

    init() {
        for worker in cluster.workers {
            worker.node.configure { $0.replicaWriteQuorum = 1 }
            worker.executor.setRecorder(Recorder())
        }
    }

    private func figures(of shard: Int) -> TransactionFigures { cluster[shard].node.core.transactions.figures(at: 0) }
    private var decisionCount: Int { (0..<3).reduce(0) { $0 + figures(of: $1).decisionCount } }
    private var recoveredCount: Int { (0..<3).reduce(0) { $0 + figures(of: $1).recoveredCount } }

    /// The same commands for the keys `a` and `c`, which belong to the nodes 2 and 1.
    private func both(_ commands: [String]) -> [String] {
        ["a", "c"].flatMap { key in
            commands.map { $0.split(separator: "#", omittingEmptySubsequences: false).joined(separator: key) }
        }
    }

    /// Lets the home decide, and then withholds the participant's quorum. Returns whether the client gets its reply.
    private func isAnswered(_ lines: [String], beforeCommit: (Int) -> Void = { _ in }) throws -> Bool {
        cluster.run(milliseconds: 100)
        let client = cluster.begin(lines)
        for _ in 0..<100 where decisionCount == 0 { cluster.step() }
        let participant = try #require([1, 2].first { figures(of: $0).preparedCount == 1 })
        cluster.unconfirmed = [participant]
        beforeCommit(participant)
        let reply = cluster.replies(to: client, withinMilliseconds: 200)
        try #require(figures(of: participant).preparedCount == 0 && !reply.contains("-ERR"))
        return !client.isWaiting
    }

    private func multi(_ commands: String...) -> [String] { ["MULTI"] + both(commands) + ["EXEC"] }

    @Test(arguments: [
        ("INCR #", true), ("SET # 1 EX 100", true), ("EXPIRE # 100", true), ("HSET {#}hash f v", true),
        ("SRANDMEMBER {#}set", true), ("SPOP {#}set", false), ("XADD {#}stream * f v", false),
        ("SPUBLISH # hello", false), ("SETRANGE # 1000 x", true), ("SETRANGE # 2000000 x", false),
        ("SETBIT # 16000000 1", false), ("PEXPIREAT {#}set 1", false),
    ])
    func `needs commands that would make the same changes again`(command: String, isEarly: Bool) throws {
        for line in both(["SADD {#}set 1 2 3"]) { cluster.say(line) }

        #expect(try isAnswered(multi("APPEND {#}text x", command)) == isEarly)
    }

    @Test(arguments: [
        ["MSET a 1 c 1"], (0..<8).flatMap { _ in ["INCR a", "INCR c"] },
        [#"EVAL "redis.call('INCR', 'a') redis.call('INCR', 'c') return 1" 2 a c"#],
    ])
    func `serves commands, runs and scripts`(lines: [String]) throws {
        for worker in cluster.workers { worker.gateway.settings.runs = .always }

        #expect(try isAnswered(lines))
    }

    @Test func `is not used after a key has expired`() throws {
        for line in both(["SET # 5 PX 20"]) { cluster.say(line) }

        #expect(try !isAnswered(multi("INCR #")))
    }

    @Test func `is not used if the clock of the participant is behind the decision`() throws {
        let isEarly = try isAnswered(multi("INCR #")) { cluster[$0].node.advance(milliseconds: -50) }

        #expect(!isEarly)
    }

    @Test func `is not used if the quorum has changed since the vote`() throws {
        let isEarly = try isAnswered(multi("INCR #")) { cluster[$0].node.configure { $0.replicaWriteQuorum = 2 } }

        #expect(!isEarly)
    }

    @Test func `is not used with key events`() throws {
        for worker in cluster.workers {
            worker.node.configure { ($0.replicaWriteQuorum, $0.keyspaceEvents) = (1, [.string, .keyspaceChannel]) }
        }
        cluster.replies(to: cluster.begin(["SUBSCRIBE __keyspace@0__:a __keyspace@0__:c"]))

        #expect(try !isAnswered(multi("INCR #")))
    }

    @Test func `is not used beside a member of an older version`() throws {
        cluster.adopt(GatewayCluster.maps(level: .apus13))
        cluster.say("MSET a 0 c 0")

        #expect(try !isAnswered(multi("INCR #")))
    }

    @Test func `keeps the decision until the participant has its quorum`() throws {
        try #require(try isAnswered(multi("INCR #")))
        cluster.run(milliseconds: 300)
        let countWithoutQuorum = decisionCount

        cluster.unconfirmed = []
        cluster.run(milliseconds: 200)

        #expect(countWithoutQuorum == 1)
        #expect(decisionCount == 0 && recoveredCount == 0)
    }

    @Test(arguments: [true, false])
    func `is left to the home if its confirmation gets lost`(entryEnds: Bool) throws {
        try #require(try isAnswered(multi("INCR #")))
        cluster.run(milliseconds: 100)

        if entryEnds { cluster.stopped = [0] } else { cluster.breakLinks() }
        cluster.unconfirmed = []
        cluster.run(milliseconds: 2000)

        #expect(decisionCount == 0 && recoveredCount == 1)
        #expect(cluster.takeCounters() == "11")
    }

    @Test func `ends its remote sessions when no transaction follows`() {
        cluster.say("MSET a 1 c 1")
        cluster.run(milliseconds: 200)
        let sessionCount = cluster.workers.reduce(0) { $0 + $1.clients.count }

        cluster.run(milliseconds: 1200)

        #expect(sessionCount == 2)
        #expect(cluster.workers.allSatisfy { $0.clients.isEmpty })
    }
}
