// Tests that the messages and key events of a transaction across shards leave only when their commit is safe.

import ApusConfiguration
import ApusEngine
import ApusGateway
import Testing

@testable import ApusNodeSimulator

/// Each changes the keys `a` and `c`, which belong to the nodes 2 and 1.
enum AnnouncingForm: CaseIterable {
    case multi, script, run

    static let calls = ["INCR a", "INCR c", "SPUBLISH a hello", "SPUBLISH c hello", "PUBLISH news hello"]

    var lines: [String] {
        let source = Self.calls.map { "redis.call('\($0.split(separator: " ").joined(separator: "', '"))')" }
        return switch self {
        case .multi: ["MULTI"] + Self.calls + ["EXEC"]
        case .script: [#"EVAL "\#(source.joined(separator: " ")) return 1" 2 a c"#]
        case .run: (0..<8).flatMap { _ in ["INCR a", "INCR c"] }
        }
    }

    /// The channel of each message, sorted.
    var channels: [String] {
        let events = ["__keyspace@0__:a", "__keyspace@0__:c"]
        return self == .run ? events.flatMap { Array(repeating: $0, count: 8) } : events + ["a", "c", "news"]
    }
}

@Suite struct `The messages of a commit` {
    private let cluster = GatewayCluster.warm()
    private let subscriber: SimulatedClient

    init() {
        for worker in cluster.workers { worker.node.configure { $0.keyspaceEvents = [.string, .keyspaceChannel] } }
        subscriber = cluster.begin(["SUBSCRIBE news other __keyspace@0__:a __keyspace@0__:c", "SSUBSCRIBE a"])
        subscriber.send(["SSUBSCRIBE c"])
        cluster.replies(to: subscriber)
        cluster.run(milliseconds: 100)
        _ = subscriber.receive()
    }

    /// Lets a moment pass, and returns the channel and the text of each new message.
    private func messages() -> [(channel: String, text: String)] {
        for _ in 0..<20 { cluster.step() }
        let words = cluster.replies(to: subscriber).split(separator: " ").map(String.init)
        return words.indices.filter { words[$0].hasSuffix("message") }.map { (words[$0 + 2], words[$0 + 4]) }
    }

    /// Begins a transaction whose changes on one shard are applied, but not safe. Returns its client, and the channels
    /// of the messages so far.
    private func commitUnconfirmed(_ form: AnnouncingForm, on shard: Int) throws -> (SimulatedClient, [String]) {
        // The votes must be confirmed, so the shard falls behind later and later until its changes are applied.
        for delay in 0..<100 {
            let (client, before) = (cluster.begin(form.lines), cluster[shard].node.core.changeCount)
            for _ in 0..<delay { cluster.step() }
            try #require(cluster[shard].node.core.changeCount == before)
            cluster.unconfirmed = [shard]
            let early = messages().map(\.channel)
            if cluster[shard].node.core.changeCount != before { return (client, early) }
            cluster.unconfirmed = []
            cluster.replies(to: client)
            try #require((early + messages().map(\.channel)).sorted() == form.channels)
        }
        throw NeverApplied()
    }

    private struct NeverApplied: Error {}

    private func isOf(_ shard: Int, _ channel: String) -> Bool { channel.hasSuffix(shard == 1 ? "c" : "a") }

    @Test(arguments: AnnouncingForm.allCases, [1, 2])
    func `wait until it is safe, and then arrive once`(form: AnnouncingForm, shard: Int) throws {
        let (client, early) = try commitUnconfirmed(form, on: shard)

        cluster.unconfirmed = []
        let reply = cluster.replies(to: client)

        #expect(!early.contains { isOf(shard, $0) })
        #expect((early + messages().map(\.channel)).sorted() == form.channels)
        #expect(!reply.contains("-"))
    }

    @Test(arguments: AnnouncingForm.allCases, [1, 2])
    func `are dropped if it is lost, and the client gets an error`(form: AnnouncingForm, shard: Int) throws {
        let (client, early) = try commitUnconfirmed(form, on: shard)

        cluster.replaced = [shard]
        cluster.step()
        (cluster.replaced, cluster.unconfirmed) = ([], [])
        let reply = cluster.replies(to: client, withinMilliseconds: 5000)

        #expect(!(early + messages().map(\.channel)).contains { isOf(shard, $0) })
        #expect(reply.contains("-ERR"))
        let isClosed = cluster[shard].node.core.messageGate.isClosed
        #expect(!isClosed)
    }

    @Test(arguments: [AnnouncingForm.multi, .script])
    func `include PUBLISH, which waits for the shard that has run it`(form: AnnouncingForm) throws {
        var earlyCounts: [Int] = []
        for shard in [1, 2] {
            let (client, early) = try commitUnconfirmed(form, on: shard)
            earlyCounts.append(early.count)
            cluster.unconfirmed = []
            cluster.replies(to: client)
            _ = messages()
        }

        // Nothing leaves while the home waits. While the participant waits, the three messages of the home have left.
        #expect(earlyCounts.sorted() == [0, 3])
    }

    @Test(arguments: [1, 2])
    func `come before later messages of their shard`(shard: Int) throws {
        let (key, other) = (shard == 1 ? "c" : "a", cluster[shard].node.client())
        _ = try commitUnconfirmed(.multi, on: shard)

        let replies = ["APPEND \(key) 0", "SPUBLISH \(key) later", "PUBLISH other last"].map { other.say($0) }
        let early = messages()
        cluster.unconfirmed = []
        let texts = messages().filter { isOf(shard, $0.channel) || $0.channel == "other" }.map(\.text)

        #expect(early.isEmpty && replies.dropFirst() == [":1", ":1"])
        #expect(texts == ["incrby", "hello", "append", "later", "last"])
    }

    @Test(arguments: [AnnouncingForm.multi, .script], [1, 2])
    func `arrive once if the client leaves while they wait`(form: AnnouncingForm, shard: Int) throws {
        let (client, early) = try commitUnconfirmed(form, on: shard)

        cluster[0].close(client.session)
        let waiting = messages().map(\.channel)
        cluster.unconfirmed = []
        cluster.run(milliseconds: 3000)

        #expect(waiting.isEmpty)
        #expect((early + messages().map(\.channel)).sorted() == form.channels)
    }
}
