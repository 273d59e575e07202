// Tests the parts that tell true copies from others. `CopyRunTests` lets whole clusters run.

import Testing

@testable import ApusCluster

@Suite struct `The parts of a proof of a copy` {
    private var random = SeededGenerator(seed: 43)
    private let start = Instant(milliseconds: 0)

    @Test func `A run is a clone if another one answers a later PING`() throws {
        let (original, other) = (try #require(RunID(rawValue: 1)), try #require(RunID(rawValue: 2)))
        var presence = Presence()
        presence.noteContender(other, at: start)

        presence.noteAnswer(of: original, toPingAt: start - .seconds(1))
        #expect(!presence.isClone(other))

        presence.noteAnswer(of: original, toPingAt: start + .seconds(1))
        #expect(presence.isClone(other) && !presence.isClone(original))

        presence.noteAnswer(of: other, toPingAt: start + .seconds(2))
        #expect(!presence.isClone(other))
    }

    @Test func `Each replica counts once, and only if it is a member`() throws {
        var subject = Subject { $0.replicaWriteQuorum = 1 }
        var (apus, redis) = (Peer("b"), Peer("c", ip: "10.0.0.3"))
        let run = RunID(rawValue: 7)
        (apus.header.replicaOf, redis.header.replicaOf) = (subject.state.myself.id, subject.state.myself.id)
        (apus.header.flags, redis.header.flags) = ([.myself, .replica], [.myself, .replica])
        apus.header.membership = MembershipMark(addressee: subject.state.myself.id.prefix, run: run)
        for peer in [apus, redis] { _ = try subject.join(peer) }

        let offsets = subject.state.replicaRoster.offsets(among: [
            (ReplicaClaim(id: apus.id, run: run, host: "", port: 0), 1),
            (ReplicaClaim(id: apus.id, run: run, host: "", port: 0), 2),
            (ReplicaClaim(id: nil, run: nil, host: redis.ip, port: 7000), 3),
            (ReplicaClaim(id: apus.id, run: RunID(rawValue: 8), host: apus.ip, port: 7000), 4),  // A clone.
            (ReplicaClaim(id: nil, run: nil, host: apus.ip, port: 7000), 5),  // A program.
            (ReplicaClaim(id: Peer("d").id, run: run, host: redis.ip, port: 7000), 6),  // A forgotten node.
        ])

        #expect(offsets == [3, 2])
    }

    @Test mutating func `A recollection is read back, and a damaged one does no harm`() throws {
        var recollection = Recollection(digest: .max, epoch: 9, offset: 100, shard: .random(using: &random))
        (recollection.slots, recollection.replicas) = (SlotSet([1, 2, 16383]), [.random(using: &random)])
        guard case .unknown(let type, let content) = recollection.pingExtension else { throw Subject.NothingOpened() }
        func read(_ content: [UInt8]) -> Recollection? {
            Recollection(in: Heartbeat(extensions: [.unknown(type: type, content: content)]))
        }
        #expect(read(content + [0, 0]) == recollection)

        let pieces = ["", " ", "-", ",", "\0", "18446744073709551616", "16384"].map { Array($0.utf8) }
        for _ in 0..<2000 {
            var damaged = content
            let start = Int.random(in: 0...damaged.count, using: &random)
            damaged[start..<min(start + 2, damaged.count)] = (pieces.randomElement(using: &random) ?? [])[...]
            guard let found = read(damaged), case .unknown(_, let again) = found.pingExtension else { continue }
            #expect(read(again) == found)
        }
    }

    @Test mutating func `The record of copies outlasts a restart`() throws {
        let (old, new) = (NodeID.random(using: &random), NodeID.random(using: &random))
        var saved = try NodesConfiguration(parsing: Array(Subject().state.nodesConfiguration.utf8), busUsesTLS: false)
        saved.copies = CopyRecord(lateCopies: [old, new], hasGoneBack: true, successors: [old: new])

        #expect(try NodesConfiguration(parsing: Array(saved.text(busUsesTLS: false).utf8), busUsesTLS: false) == saved)
        var record = CopyRecord()
        #expect([record.read("replaced", "\(old)"), record.read("lateCopy", "1")] == [false, false])
    }
}
