// Says which slots a timeline has, and where it comes from.
//
//     note …   2^62   (node, donors) …   provenance …
//
// Version 1.2 writes only the notes, and stops reading at the separator. Version 1.3 stops after the donors.

package import ApusCluster
package import ApusProtocol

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

    /// All slots of which it may have keys that clients see.
    package var slots: SlotSet { [offered, migrating, importing].reduce(into: owned) { $0.formUnion($1) } }

    package var isEmpty: Bool { owned.isEmpty && offered.isEmpty && migrating.isEmpty && importing.isEmpty }
}

/// How a timeline has begun.
package struct TimelineOrigin: Equatable, Sendable {
    package var offset: Int64
    package var time: Int64
    /// Its log continues that of this timeline at `offset`; 0 for none.
    package var parent: TimelineID = 0
    /// The timeline that the shard had before; 0 for none. It is not the parent if the data differ from its log.
    package var predecessor: TimelineID = 0
    /// If the archive has the predecessor up to here, nothing has happened between its end and this beginning.
    package var predecessorEnd: Int64 = 0

    package init(offset: Int64, time: Int64) { (self.offset, self.time) = (offset, time) }
}

/// Describes a timeline from `time` on. Each note is complete, so that the older ones can be deleted.
package struct Note: Equatable, Sendable {
    private static let separator: UInt64 = 1 << 62

    package let serial: Int64
    package let time: Int64
    package let origin: TimelineOrigin
    package let claim: Claim
    package var databaseCount = 16
    /// That of the last `Definitions`, so that their loss is noticed.
    package var definitionsTime: Int64 = 0
    /// Outside a cluster, the name under which the primary owns the archive. A replica inherits it.
    package var owner = ""
    /// The beginning of the primary's node id; 0 if it is unknown.
    package var node: UInt64 = 0
    /// The nodes from which it has got slots since the note before; empty if they are unknown.
    package var donors: [UInt64] = []
    /// Nil in a note of version 1.2 or 1.3. It takes the place of `node` and `donors`, which only `LegacyNotes` reads.
    package var provenance: Provenance?

    package init(serial: Int64, time: Int64, origin: TimelineOrigin, claim: Claim) {
        (self.serial, self.time, self.origin, self.claim) = (serial, time, origin, claim)
    }

    private init(serial: Int64, from reader: inout WireReader) throws(MalformedMessage) {
        (self.serial, time) = (serial, try reader.time())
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
        var reader = WireReader(bytes)
        return all(from: &reader)
    }

    static func all(from reader: inout WireReader) -> [Note] {
        var notes: [Note] = []
        while let serial = try? reader.varint(), serial != separator {
            guard serial < separator, let note = try? Note(serial: Int64(serial), from: &reader) else { return notes }
            notes.append(note)
        }
        for index in notes.indices {
            guard let node = try? reader.varint(), let donors = try? reader.list({ try $0.varint() }) else {
                return notes
            }
            (notes[index].node, notes[index].donors) = (node, donors)
        }
        for index in notes.indices {
            guard let bytes = try? reader.string() else { break }
            notes[index].provenance = try? Provenance(bytes)
        }
        return notes
    }

    package static func encoded(_ notes: [Note]) -> [UInt8] {
        var writer = WireWriter(after: notes.flatMap(\.fields))
        writer.varint(separator)
        for note in notes {
            writer.varint(note.node)
            writer.list(note.donors) { $0.varint($1) }
        }
        for note in notes { writer.string(note.provenance?.encoded ?? []) }
        return writer.bytes
    }

    private var fields: [UInt8] {
        var writer = WireWriter()
        for number in [serial, time, origin.offset, origin.time, origin.predecessorEnd] {
            writer.varint(UInt64(clamping: number))
        }
        for number in [origin.parent, origin.predecessor, claim.epoch] { writer.varint(number) }
        for slots in [claim.owned, claim.offered, claim.migrating, claim.importing] { writer.slots(slots) }
        writer.varint(UInt64(clamping: definitionsTime))
        writer.number(databaseCount)
        writer.text(owner)
        return writer.bytes
    }
}
