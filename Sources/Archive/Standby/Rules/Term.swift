// Says which side of a group of regions leads. Each archive of the group keeps the terms that it was told of.
//
//     group   number   id   cause   leader   sides   time   cursor   shown time   archive id
//
// Later versions may add fields.

internal import ApusArchive
internal import ApusProtocol

struct Term: Equatable, Sendable {
    enum Cause: Int, Sendable {
        /// A side notes in its own archive that another side leads. This note claims nothing.
        case following
        case switchover
        case promotion
        /// A side has left its group, and leads a new group.
        case detachment
    }

    /// A term names only so many former sides, the newest first.
    static let sideLimit = 8

    /// The id of the first source's archive, or a random number after a detachment.
    var group: UInt64
    /// The greatest number wins.
    var number: Int
    /// A random number. Two sides that claim the same `number` write two objects, so no conditional write is needed.
    var id: UInt64
    var cause: Cause
    /// The URL of the leader's archive; empty if it has none.
    var leader: String
    /// The URLs of the archives of the other sides that may still take writes.
    var sides: [String] = []
    /// When the term has begun, in Unix milliseconds. Only a record of version 1.3, which has no term, is compared with it.
    var time: Int64 = 0
    /// After a promotion, the changes of the source after this cursor are lost.
    var cursor = ""
    /// The moment of the former leader at that cursor, in Unix milliseconds.
    var shownTime: Int64 = 0
    /// The id of the archive in which the term was begun; 0 if that could not be read.
    var archiveID: UInt64 = 0

    var isClaim: Bool { cause != .following }

    /// Names sort in the order of the numbers of their terms.
    var name: String {
        let digits = String(number)
        return "terms/\(String(repeating: "0", count: max(0, 15 - digits.count)))\(digits)-\(id.hexText)"
    }

    /// A claim outranks a note with the same number.
    func outranks(_ other: Term) -> Bool { (number, isClaim ? 1 : 0) > (other.number, other.isClaim ? 1 : 0) }

    /// Whether both terms claim the lead with the same number.
    func collides(with other: Term) -> Bool { number == other.number && id != other.id && isClaim && other.isClaim }
}

extension Term {
    /// A reader takes a cause that it does not know for a promotion, which stops it.
    init(from reader: inout WireReader) throws {
        (group, number, id) = (try reader.varint(), try reader.number(below: 1 << 47), try reader.varint())
        (cause, leader) = (Cause(rawValue: try reader.number()) ?? .promotion, try reader.string().text)
        (sides, time) = (try reader.list { try $0.string().text }, try reader.time())
        (cursor, shownTime, archiveID) = (try reader.string().text, try reader.time(), try reader.varint())
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.varint(group)
        writer.number(number)
        writer.varint(id)
        writer.number(cause.rawValue)
        writer.text(leader)
        writer.list(sides) { $0.text($1) }
        writer.numbers(time)
        writer.text(cursor)
        writer.numbers(shownTime)
        writer.varint(archiveID)
        return writer.bytes
    }
}
