// Drives the real `SlotJournal`, `TimelineWriter` and `Ownership` through all sequences of events. The notes pass through
// their bytes. The test knows what has happened to the data of each slot, and the reader must find exactly that.

import ApusCluster
import ApusProtocol
import Testing

@testable import ApusArchive
@testable import ApusArchiveRules

/// Two shards. Each has one slot for good, and the slot 1 goes back and forth. An event befalls its present owner.
private struct World {
    enum Event: CaseIterable {
        case failover, restart, restartEmpty, changeOutsideLog, move, moveAndCrash, assignByHand, recovery
    }

    struct Fact: Equatable {
        let slots: SlotSet
        let kind: String
    }

    struct Shard {
        var holdings: Holdings
        var primary: TimelineWriter
        var replica: TimelineWriter
        var offset: Int64 = 0
        /// Stands for the replication ID.
        var history: UInt64 = 1
    }

    private static let slot = SlotSet([1])

    private(set) var notes: [TimelineID: [Note]] = [:]
    private(set) var facts: [Fact] = []
    private(set) var events: [Event] = []
    private var shards: [Shard] = []
    private var owner = 0
    private var counter: UInt64 = 10

    init() {
        for (index, slots) in [SlotSet([0, 1]), SlotSet([2])].enumerated() {
            var holdings = Holdings(shard: NodeID(String(repeating: "\(index + 1)", count: 40)).map(ShardID.init))
            holdings.node = next()
            let writer = TimelineWriter(owner: "", databaseCount: 1, holdings)
            shards.append(Shard(holdings: holdings, primary: writer, replica: writer))
            shards[index].primary.resume(nil, after: nil, hasKeys: false)
            gain(slots, .assigned, by: index)
            write(index)
        }
    }

    mutating func play(_ event: Event) {
        events.append(event)
        let (index, other, owned) = (owner, 1 - owner, shards[owner].holdings.claim.owned)
        switch event {
        case .failover:
            var holdings = shards[index].holdings
            (holdings.isPrimary, holdings.claim) = (false, Claim())
            _ = shards[index].replica.adopt(holdings)
            let node = next()
            shards[index].primary = shards[index].replica
            shards[index].history = next()
            shards[index].holdings.donors = [exchange(&shards[index].holdings.node, with: node), node]
            shards[index].holdings.isPromoted = true
        case .restart: restart(index, hasFiles: true)
        case .restartEmpty:
            restart(index, hasFiles: false)
            facts.append(Fact(slots: owned, kind: "empty"))
        case .changeOutsideLog:
            shards[index].primary.changeOutsideLog(at: shards[index].offset, isPromotion: false)
            facts.append(Fact(slots: owned, kind: "changed"))
        case .move, .moveAndCrash:
            let move = next()
            (shards[index].holdings.claim.owned, shards[index].holdings.claim.offered) = (
                owned.subtracting(Self.slot), Self.slot
            )
            write(index)
            gain(Self.slot, .took(move, from: shards[index].holdings.shard), by: other)
            shards[other].holdings.donors = [shards[index].holdings.node]
            if event == .moveAndCrash { restart(other, hasFiles: true) }
            write(other)
            shards[index].holdings.journal.add(SlotEvent(Self.slot, .gave(move)))
            lose(by: index)
        case .assignByHand:
            gain(Self.slot, .assigned, by: other)
            shards[other].holdings.donors = [shards[index].holdings.node]
            write(other)
            lose(by: index)
            facts.append(Fact(slots: Self.slot, kind: "assigned"))
        case .recovery:
            (shards[index].holdings.claim.owned, shards[index].holdings.recoveringSlots) = (
                owned.subtracting(Self.slot), Self.slot
            )
            write(index)
            (shards[index].holdings.claim.owned, shards[index].holdings.recoveringSlots) = (owned, SlotSet())
            shards[index].holdings.donors = [Note.outsideDonor]
            facts.append(Fact(slots: Self.slot, kind: "recovered"))
        }
        write(index)
    }

    private mutating func next() -> UInt64 {
        counter += 1
        return counter
    }

    private mutating func gain(_ slots: SlotSet, _ cause: SlotEvent.Cause, by index: Int) {
        shards[index].holdings.journal.add(SlotEvent(slots, cause))
        shards[index].holdings.shardSlots.formUnion(slots)
        shards[index].holdings.claim = Claim(owning: shards[index].holdings.shardSlots, epoch: next())
    }

    private mutating func lose(by index: Int) {
        shards[index].holdings.shardSlots.subtract(Self.slot)
        (shards[index].holdings.claim.owned, shards[index].holdings.claim.offered) = (
            shards[index].holdings.shardSlots, SlotSet()
        )
        owner = 1 - index
    }

    /// nodes.conf and the spool outlast the process.
    private mutating func restart(_ index: Int, hasFiles: Bool) {
        let lineage = shards[index].primary.lineage
        shards[index].holdings.donors = []
        shards[index].primary = TimelineWriter(owner: "", databaseCount: 1, shards[index].holdings)
        let own = lineage.map { ($0.timeline, shards[index].offset) }
        shards[index].primary.resume(hasFiles ? lineage : nil, after: own, hasKeys: hasFiles)
        shards[index].history = next()
        if !hasFiles { shards[index].offset = 0 }
    }

    /// Logs a mark, which the replica and the archive get.
    private mutating func write(_ index: Int) {
        var shard = shards[index]
        let time = Int64(next())
        if shard.primary.adopt(shard.holdings) { shard.primary.requireNote(at: time) }
        if shard.primary.ownTimeline(in: shard.history) == nil {
            shard.primary.begin(next(), at: shard.offset, time: time, history: shard.history, isOnLineage: true)
        }
        let mark = shard.primary.mark(at: shard.offset, time: time)
        shard.replica.follow(mark)
        if let note = mark.note { notes[mark.timeline, default: []] += Note.encoded([note]).withBytes(Note.all(in:)) }
        (shard.offset, shard.holdings.donors, shard.holdings.isPromoted) = (shard.offset + 100, [], false)
        shards[index] = shard
    }

    func check(_ ownership: Ownership) throws {
        let (found, isWaiting) = (ownership.facts, ownership.isWaiting)
        try #require(found == facts && !isWaiting, "\(events)")
    }

    func forEachSequence(of count: Int, _ check: (World) throws -> Void) rethrows {
        guard count > 0 else { return try check(self) }
        for event in Event.allCases {
            var world = self
            world.play(event)
            try world.forEachSequence(of: count - 1, check)
        }
    }
}

extension Ownership {
    fileprivate var facts: [World.Fact] {
        breaks.map { found in
            let kind =
                switch found.cause {
                case .began(.empty): "empty"
                case .began(.changedOutsideLog), .began(.unrecorded): "changed"
                default: "\(found.cause)"
                }
            return World.Fact(slots: found.slots, kind: kind)
        }
    }

    fileprivate var isWaiting: Bool { notes.values.joined().contains(where: awaitsSource) }
}

@Suite struct `The lineage of an archive` {
    @Test(arguments: 0..<World.Event.allCases.count)
    func `has exactly the breaks of each sequence of five events`(first: Int) throws {
        var world = World()
        world.play(World.Event.allCases[first])
        try world.forEachSequence(of: 4) { world in
            try world.check(Ownership(world.notes))
        }
    }

    /// The notes of 1.3 cannot tell an assignment by hand from a move.
    @Test(arguments: ["all", "first shard", "second shard", "earlier", "later"])
    func `has the same breaks if notes are those of 1.3`(stripped: String) throws {
        try World().forEachSequence(of: 3) { world in
            guard !world.events.contains(.assignByHand) else { return }
            let times = world.notes.values.joined().map(\.time).sorted()
            let notes = world.notes.mapValues { notes in
                notes.map { note in
                    var note = note
                    let kinds = [
                        "all", note.claim.owned.contains(0) ? "first shard" : "second shard",
                        note.time < times[times.count / 2] ? "earlier" : "later",
                    ]
                    if kinds.contains(stripped) { note.provenance = nil }
                    return note
                }
            }
            try world.check(Ownership(notes))
        }
    }

    @Test(arguments: [true, false])
    func `tells a recovery of 1.3 from a move after one`(isMove: Bool) throws {
        var world = World()
        world.play(isMove ? .move : .assignByHand)
        let notes = world.notes.mapValues { notes in
            // In a recovery, the former owner is dead and has written only its first note.
            notes.filter { isMove || $0.serial == 1 || !$0.donors.isEmpty }.map { note in
                var note = note
                note.provenance = nil
                if !note.donors.isEmpty { note.donors.append(Note.outsideDonor) }
                return note
            }
        }

        #expect(Ownership(notes).breaks.map(\.cause) == (isMove ? [] : [.recovered]))
    }

    @Test func `waits for the source of a move until it has its notes`() throws {
        var world = World()
        world.play(.move)
        let source = try #require(world.notes.first { $0.value[0].claim.owned.contains(0) })

        var ownership = Ownership(world.notes.filter { $0.key != source.key })
        #expect(ownership.isWaiting)

        ownership.add(source.value.map { ($0, source.key) })
        #expect(!ownership.isWaiting)
    }

    @Test func `does not continue the log of another shard`() {
        let (own, other) = (NodeID(String(repeating: "1", count: 40)), NodeID(String(repeating: "2", count: 40)))
        var writer = TimelineWriter(
            owner: "",
            databaseCount: 1,
            Holdings(isPrimary: false, shard: own.map(ShardID.init))
        )
        writer.follow(DataPosition(shard: other.map(ShardID.init), timeline: 7, offset: 100), history: 1)

        writer.begin(8, at: 100, time: 10, history: 2, isOnLineage: true)

        let note = writer.mark(at: 100, time: 10).note
        #expect(note?.provenance?.beginning == .otherData && note?.origin.parent == 0)
    }

    @Test func `leaves the bytes of a note of 1.3 as they were`() throws {
        var note = try #require(World().notes.values.first?.first)
        let new = Note.encoded([note])
        note.provenance = nil
        let old = Array(Note.encoded([note]).dropLast())

        #expect(new.starts(with: old) && old.withBytes(Note.all(in:)) == [note])
    }
}
