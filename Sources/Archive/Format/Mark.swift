// The entries that the archive adds to the replication stream. Each is the argument of a PING, which Redis ignores.

package import ApusCluster
package import ApusProtocol
internal import ApusSystem

/// Gives its time to the changes that follow it.
package struct Mark: Equatable, Sendable {
    private static let prefix = Array("apus-mark".utf8) + [Envelope.format]
    private static let command = Array("*2\r\n$4\r\nPING\r\n$".utf8)

    /// 0 if the primary writes no archive any more.
    package var timeline: TimelineID
    /// The beginning of the replication ID.
    package var history: UInt64 = 0
    /// Where its PING begins.
    package var offset: Int64
    package var time: Int64
    package var wallTime: Int64 = 0
    /// The archive has the timeline up to this offset, so replicas need not keep that part.
    package var archivedOffset: Int64 = 0
    /// That of the last note.
    package var serial: Int64 = 0
    package var note: Note?

    package init(of timeline: TimelineID, offset: Int64, time: Int64) {
        (self.timeline, self.offset, self.time) = (timeline, offset, time)
    }

    /// Returns nil for other bytes.
    package init?(_ argument: Bytes) {
        var reader = WireReader(argument)
        do {
            guard try reader.raw(count: Self.prefix.count).array == Self.prefix else { return nil }
            (timeline, history) = (try reader.varint(), try reader.varint())
            (offset, time, wallTime) = (try reader.offset(), try reader.time(), try reader.time())
            (archivedOffset, serial) = (try reader.offset(), try reader.offset())
            note = reader.isAtEnd ? nil : try Note(from: &reader)
        } catch { return nil }
    }

    /// The whole PING.
    package var encoded: [UInt8] {
        var writer = WireWriter(after: Self.prefix)
        for number in [timeline, history]
            + [offset, time, wallTime, archivedOffset, serial].map({ UInt64(clamping: $0) })
        { writer.varint(number) }
        writer.raw(note?.encoded ?? [])
        return Self.command + "\(writer.bytes.count)\r\n".utf8 + writer.bytes + [13, 10]
    }

    /// Finds the marks in a piece of the log that may begin within a command. A mark names its own offset, so a value that
    /// contains one does not count.
    package static func all(in bytes: Bytes, at start: Int64) -> some Sequence<Mark> {
        (0..<max(0, bytes.count - command.count)).lazy.compactMap { position in
            guard command.indices.allSatisfy({ bytes[position + $0] == command[$0] }) else { return nil }
            var scanner = ReplyScanner(at: position)
            guard let range = try? scanner.next(in: bytes), let mark = Mark(bytes[range].elements[1].string) else {
                return nil
            }
            return mark.offset == start + Int64(position) ? mark : nil
        }
    }
}

/// The slots whose keys a primary has.
package struct Claim: Equatable, Sendable {
    package var epoch: UInt64 = 0
    /// It has all their keys.
    package var owned = SlotSet()
    /// It has offered these to another shard, and does not know the decision.
    package var offered = SlotSet()
    /// These move key by key.
    package var (migrating, importing) = (SlotSet(), SlotSet())

    package init(owning owned: SlotSet = SlotSet(), epoch: UInt64 = 0) { (self.owned, self.epoch) = (owned, epoch) }

    package var isEmpty: Bool { owned.isEmpty && offered.isEmpty && migrating.isEmpty && importing.isEmpty }
}

/// How a timeline has begun.
package struct TimelineOrigin: Equatable, Sendable {
    package var offset: Int64
    package var time: Int64
    /// Its log continues that of this timeline at `offset`; 0 for none.
    package var parent: TimelineID = 0
    /// The timeline that the shard had before; 0 for none. It is not the parent if a restart has lost data.
    package var predecessor: TimelineID = 0
    /// If the archive has the predecessor up to here, nothing has happened between its end and this beginning.
    package var predecessorEnd: Int64 = 0

    package init(offset: Int64, time: Int64) { (self.offset, self.time) = (offset, time) }
}

/// Describes a timeline from `time` on. Each note is complete, so that the older ones can be deleted.
package struct Note: Equatable, Sendable {
    package let serial: Int64
    package let time: Int64
    package let origin: TimelineOrigin
    package let claim: Claim
    package var databaseCount = 16
    /// That of the last `Definitions`, so that their loss is noticed.
    package var definitionsTime: Int64 = 0
    /// Outside a cluster, the name under which the primary owns the archive. A replica inherits it.
    package var owner = ""

    package init(serial: Int64, time: Int64, origin: TimelineOrigin, claim: Claim) {
        (self.serial, self.time, self.origin, self.claim) = (serial, time, origin, claim)
    }

    init(from reader: inout WireReader) throws(MalformedMessage) {
        (serial, time) = (try reader.offset(), try reader.time())
        var (origin, claim) = (TimelineOrigin(offset: try reader.offset(), time: try reader.time()), Claim())
        (origin.predecessorEnd, origin.parent, origin.predecessor) = (
            try reader.offset(), try reader.varint(), try reader.varint()
        )
        claim.epoch = try reader.varint()
        (claim.owned, claim.offered, claim.migrating, claim.importing) = (
            try reader.slots(), try reader.slots(), try reader.slots(), try reader.slots()
        )
        (self.origin, self.claim) = (origin, claim)
        definitionsTime = try reader.time()
        (databaseCount, owner) = (try reader.number(below: 1 << 31), try reader.string().text)
    }

    /// A crash may have cut the last one.
    package static func all(in bytes: Bytes) -> [Note] {
        var (reader, notes) = (WireReader(bytes), [Note]())
        while !reader.isAtEnd, let note = try? Note(from: &reader) { notes.append(note) }
        return notes
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        for number in [serial, time, origin.offset, origin.time, origin.predecessorEnd] {
            writer.varint(UInt64(clamping: number))
        }
        for number in [origin.parent, origin.predecessor, claim.epoch] { writer.varint(number) }
        for ranges in [claim.owned, claim.offered, claim.migrating, claim.importing].map(\.ranges) {
            writer.number(ranges.count)
            for number in ranges.flatMap({ [$0.lowerBound, $0.count] }) { writer.number(number) }
        }
        writer.varint(UInt64(clamping: definitionsTime))
        writer.number(databaseCount)
        writer.text(owner)
        return writer.bytes
    }
}

/// The state of a node that is not in its log.
package struct Definitions: Equatable, Sendable {
    /// As an ACL file.
    package let users: [UInt8]
    /// As in nodes.conf.shared, with the indexes and libraries of a cluster.
    package let sharedTable: [UInt8]

    package init(users: [UInt8], sharedTable: [UInt8]) { (self.users, self.sharedTable) = (users, sharedTable) }

    package init(_ bytes: Bytes) throws(MalformedMessage) {
        var reader = WireReader(bytes)
        (users, sharedTable) = (try reader.string().array, try reader.string().array)
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.string(users)
        writer.string(sharedTable)
        return writer.bytes
    }
}

extension WireReader {
    fileprivate mutating func offset() throws(MalformedMessage) -> Int64 { Int64(try number(below: 1 << 62)) }

    fileprivate mutating func time() throws(MalformedMessage) -> Int64 {
        Int64(try number(below: Int(LogicalClock.limit)))
    }

    fileprivate mutating func slots() throws(MalformedMessage) -> SlotSet {
        var slots = SlotSet()
        for _ in 0..<(try number(below: slotCount)) {
            let first = try number(below: slotCount)
            for slot in first..<first + (try number(below: slotCount - first + 1)) { slots.insert(slot) }
        }
        return slots
    }
}
