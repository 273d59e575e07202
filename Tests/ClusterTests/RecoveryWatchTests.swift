import ApusCluster
import Testing

@testable import ApusCoordination

@Suite struct `The records of a recovery` {
    static let id = NodeID(String(repeating: "a", count: 40))!
    static let slots = SlotSet(100..<200)

    var watch = RecoveryWatch(of: id, logicalTime: 10)
    var table = SharedTable()
    var time: Int64 = 10

    mutating func record(_ changes: RecoveryWatch.Changes) {
        time += 10
        table.merge(changes.map { SharedEntry($0.key, value: $0.value, counter: UInt64(time), node: Self.id) })
    }

    mutating func tick(_ role: RecoveryWatch.Facts.Role, _ change: (inout RecoveryWatch.Facts) -> Void = { _ in }) {
        var facts = RecoveryWatch.Facts(role)
        (facts.logicalTime, facts.configuredQuorum) = (time, 2)
        change(&facts)
        record(watch.changes(to: table, facts))
    }

    @Test mutating func `a loss has the last time before the empty shard has served`() {
        record(watch.blankStart)
        tick(.replica(hasCopiedPrimary: false))
        tick(.waiting)
        tick(.serving(Self.slots))
        tick(.serving(Self.slots))

        #expect(table.dataLosses.map(\.logicalTime) == [30] && table.dataLosses[0].slots == Self.slots)
        #expect(!watch.hasWork(in: table))
    }

    @Test mutating func `a node that has copied a primary has lost nothing`() {
        record(watch.blankStart)
        tick(.replica(hasCopiedPrimary: true))
        tick(.serving(Self.slots))

        #expect(table.dataLosses.isEmpty)
    }

    @Test mutating func `slots that a recovery restores are no further loss`() {
        record(watch.blankStart)
        tick(.serving(Self.slots)) { $0.recoveringSlots = Self.slots }

        #expect(table.dataLosses.isEmpty && !watch.hasWork(in: table))
    }

    @Test mutating func `a late replica that takes over ends the loss`() {
        record(watch.blankStart)
        tick(.serving(Self.slots)) { $0.hasLateCopies = true }
        #expect(table.dataLosses.count == 1)
        tick(.waiting)
        tick(.replica(hasCopiedPrimary: false))

        #expect(table.dataLosses.isEmpty)
    }

    @Test mutating func `a lowered quorum rises with the replicas, and never falls`() {
        record([RecoveryRecord.quorumKey(of: Self.id): Array("0".utf8)])
        var quorums: [Int?] = []
        for count in [0, 1, 0, 2, 0] {
            tick(.serving(Self.slots)) { $0.followerCount = count }
            quorums.append(table.loweredQuorum(of: Self.id))
        }

        #expect(quorums == [0, 1, 1, nil, nil])
    }

    @Test func `a damaged record is no loss, or reads back as it is`() {
        var random = SeededGenerator(seed: 98)
        let loss = DataLoss(of: Self.slots, on: Self.id, logicalTime: (1 << 48) - 1, unixMilliseconds: 7)
        #expect(DataLoss(name: loss.key.name, value: loss.value) == loss)
        for _ in 0..<3000 {
            var parts = [loss.key.name, loss.value]
            for _ in 0..<3 {
                let part = Int.random(in: 0...1, using: &random)
                let place = Int.random(in: 0...parts[part].count, using: &random)
                parts[part].insert(Array("99 -x".utf8).randomElement(using: &random)!, at: place)
            }
            guard let read = DataLoss(name: parts[0], value: parts[1]) else { continue }
            #expect(read.slots.isEmpty || DataLoss(name: read.key.name, value: read.value) == read)
        }
    }
}
