// The order of a feed, in the cases that real nodes meet only by chance.

import ApusArchive
import ApusCluster
import ApusLogFormat
import ApusProtocol
import ApusTransactions
import Testing

@testable import ApusFeed

@Suite struct `A feed` {
    private let source: WrittenArchive
    private let (first, second): (WrittenLog, WrittenLog)
    private let id = TransactionID(origin: 1, number: 1)
    /// That of the key `a`.
    private let slot = SlotSet([15495])

    init() throws {
        source = try WrittenArchive()
        (first, second) = (source.first, source.second)
        try source.upload(through: 1000)
    }

    @Test(arguments: [false, true])
    func `puts a transaction between the changes of its keys in the same step`(resumes: Bool) throws {
        second.write("SET a 1")
        second.write(record: try id.intent)
        first.write("SET b 2", record: id.decision)
        second.write("SET a 2", record: .release(id))
        second.write("SET a 3")
        first.write(record: .forget(id))
        try source.upload(through: 1100)

        #expect(try source.read(resumes: resumes) == ["SET a 1", "SET b 2, SET a 2", "SET a 3"])
    }

    @Test(arguments: [false, true], [100, 1 << 20] as [Int64])
    func `waits for a late participant, also beyond its buffers`(resumes: Bool, bufferByteLimit: Int64) throws {
        source.options.bufferByteLimit = bufferByteLimit
        second.write(record: try id.intent)
        first.write("SET b 0", record: id.decision)
        for number in 1...8 {
            first.write("SET b \(number)")
            try source.upload(through: first.time + 90)
        }
        #expect(try source.read(resumes: resumes) == [])

        second.write("SET a 0", record: .release(id))
        first.write(record: .forget(id))
        try source.upload(through: 3000)

        #expect(try source.read(resumes: resumes) == ["SET b 0, SET a 0"] + (1...8).map { "SET b \($0)" })
    }

    @Test(arguments: [false, true])
    func `hides a move, and puts the former owner first`(resumes: Bool) throws {
        second.write("SET a 1")
        first.write("SET a 1")
        second.claim.owned.subtract(slot)
        second.claim.offered = slot
        second.write("DEL {a}evicted")
        first.claim.owned.formUnion(slot)
        first.claim.epoch = 3
        first.write("SET a 2")
        second.claim.offered = SlotSet()
        second.write("DEL a")
        try source.upload(through: 1100)

        #expect(try source.read(resumes: resumes) == ["SET a 1", "SET a 2"])
    }

    @Test func `keeps an eviction during an offer that fails`() throws {
        let before = second.claim
        second.claim.owned.subtract(slot)
        second.claim.offered = slot
        second.write("DEL a")
        try source.upload(through: 1100)
        #expect(try source.read(resumes: false) == [])

        second.claim = before
        try source.upload(through: 1200)

        #expect(try source.read(resumes: false) == ["DEL a"])
    }

    @Test(arguments: [false, true])
    func `puts the source of an open slot first although its clock is ahead`(resumes: Bool) throws {
        second.claim.owned.subtract(slot)
        (second.claim.migrating, first.claim.importing) = (slot, slot)
        try source.upload(through: 1100)
        second.time += 30
        second.write("DEL a")
        first.write("SET a new")
        first.write("PING apus-moved", "RESTORE {a}2 0 payload")
        second.write("PING apus-moved", "DEL {a}2")
        try source.upload(through: 1500)

        #expect(try source.read(resumes: resumes) == ["DEL a", "SET a new"])
    }

    @Test func `waits for the log of a new shard`() throws {
        let third = WrittenLog(3, owning: 15495..<15496, in: source.archive)
        second.claim.owned.subtract(slot)
        second.write("DEL a")
        (third.time, first.time) = (1050, 1060)
        third.write("SET a 1")
        first.write("SET b 1")
        try source.upload(through: 1100)
        #expect(try source.read(resumes: false) == [])

        try third.upload(through: 1100)

        #expect(try source.read(resumes: true) == ["SET a 1", "SET b 1"])
    }

    @Test func `knows a donor that has got a new id since its last move`() throws {
        (first.time, second.time, first.donors) = (1050, 1050, [second.id])
        (first.claim.owned, second.claim) = (SlotSet(0..<slotCount), Claim())
        first.write("SET a 1")
        try source.upload(through: 1050)
        second.node = 77
        try source.upload(through: 1100)

        #expect(try source.read(resumes: false) == ["SET a 1"])
    }

    @Test(arguments: [false, true])
    func `waits for the lost note of a move only while the restarted source has other slots`(isDrained: Bool) throws {
        (first.time, first.donors, first.claim.epoch) = (1050, [second.id], 3)
        first.claim.owned.formUnion(isDrained ? second.claim.owned : slot)
        first.write("SET a 1")
        try first.upload(through: 1100)
        #expect(try source.read(resumes: false) == [])

        let next = second.successor(at: 1200)
        (next.node, next.claim) = (second.id, Claim())
        for log in [next, first] { try log.upload(through: 1300) }

        guard isDrained else { return #expect(try source.read(resumes: false) == []) }
        let end = #expect(throws: FeedBreak.self) { try source.read(resumes: false) }
        #expect(end?.kind == .unloggedChange)
    }

    @Test func `stops at a timeline that begins in the same step of the clock as the one before`() throws {
        let next = first.restarted()
        next.write("SET b 1")
        for log in [next, second] { try log.upload(through: 1100) }

        #expect(throws: FeedBreak.self) { try source.read(resumes: false) }
    }

    /// The upload ends after the transaction, before its EXEC, within that, and before its last change.
    @Test(arguments: [false, true], [0, 14, 5, 41])
    func `goes on within the last step of a shard that was passed`(resumes: Bool, keptCount: Int) throws {
        first.write("SET b 1")
        try first.uploadPart()
        first.write("SET b 2")
        first.write("SET b 3", "SET b 4")
        try first.uploadPart(keeping: keptCount)
        second.time = 1050
        second.write("SET a 1")
        try second.upload(through: 1100)
        let applied = try source.promoteEachShard(through: 1100)

        first.write("SET b 5")
        try source.upload(through: 1200)

        let (kept, lost) = keptCount == 0 ? (["SET b 3, SET b 4"], []) : ([], ["SET b 3, SET b 4"])
        #expect(applied == ["SET b 1", "SET b 2"] + kept + ["SET a 1"])
        #expect(try source.read(resumes: resumes) == lost + ["SET b 5"])
    }

    /// The offsets of the objects grow by a digit, so that later ones are listed first.
    @Test func `finds the mark of a passed step among many objects`() throws {
        for _ in 0..<5 {
            first.write("SET b \(String(repeating: "x", count: 100))")
            try first.uploadPart()
        }
        try second.upload(through: 1100)
        #expect(try source.promoteEachShard(through: 1100).count == 5)

        for _ in 0..<20 {
            first.write("SET b \(String(repeating: "y", count: 100))")
            try first.uploadPart()
        }
        try source.upload(through: 1200)

        #expect(try source.read(resumes: false).map(\.last) == Array(repeating: "y", count: 20))
    }

    @Test(arguments: [false, true])
    func `repeats no change of a shard that was drained beside a silent one`(resumes: Bool) throws {
        let third = WrittenLog(3, owning: 15495..<15496, in: source.archive)
        second.claim.owned.subtract(slot)
        third.write("SET a 1")
        for log in [first, second, third] { try log.upload(through: 1100) }
        third.write("SET a 2")
        (third.time, third.claim) = (1150, Claim())
        (second.time, second.donors, second.claim.epoch) = (1150, [third.id], 4)
        second.claim.owned.formUnion(slot)
        second.write("SET a 3")
        try third.upload()
        try second.upload(through: 1200)
        #expect(try source.promoteEachShard(through: 1200) == ["SET a 1", "SET a 2", "SET a 3"])

        first.write("SET b 1")
        try source.upload(through: 1300)

        #expect(try source.read(resumes: resumes) == ["SET b 1"])
    }

    /// The target is a known shard, a new one without an upload, or a new one that has uploaded only its note.
    @Test(arguments: [false, true], ["known", "new", "noted"])
    func `passes the target of a move that has died before its upload`(resumes: Bool, kind: String) throws {
        let target = kind == "known" ? first : WrittenLog(3, owning: 0..<0, in: source.archive)
        (second.time, target.time) = (1050, 1050)
        second.claim.owned.subtract(slot)
        second.write("DEL a")
        target.claim.owned.formUnion(slot)
        (target.claim.epoch, target.donors) = (3, [second.id])
        target.write("SET a 1")
        if kind == "noted" { try target.uploadNotes() }
        second.time = 1100
        second.write("SET d 2")
        for log in [first, second] where log !== target { try log.upload(through: 1200) }
        #expect(try source.promoteEachShard(through: 1200).contains("SET d 2"))

        try source.upload(through: 1300)
        try target.upload(through: 1400)

        #expect(try source.read(resumes: resumes) == ["SET a 1"])
    }

    @Test func `knows the renamed commands of a passed step`() throws {
        first.settings = ReplaySettings(renamings: [("set", "put")])
        first.write("PUT b 1")
        try first.uploadPart()
        try second.upload(through: 1100)
        #expect(try source.promoteEachShard(through: 1100) == ["set b 1"])

        first.write("PUT b 2")
        try source.upload(through: 1200)

        #expect(try source.read(resumes: false) == ["set b 2"])
    }

    @Test(arguments: [false, true])
    func `has a write that a failover takes back only without a quorum, and then says so`(hasQuorum: Bool) throws {
        first.confirmedOffset = hasQuorum ? 0 : nil
        first.write("SET b kept")
        let successor = first.successor(at: 1500)
        first.time += 10
        first.write("SET b lost")
        try source.upload(through: 1100)
        let before = try source.read(resumes: false)

        successor.write("SET b new")
        successor.confirmedOffset? = successor.offset
        for log in [successor, second] { try log.upload(through: 1600) }

        let taken = hasQuorum ? [] : ["SET b lost", "rollback 0-8191"]
        #expect(try before + source.read(resumes: true) == ["SET b kept"] + taken + ["SET b new"])
    }
}
