// The place between two steps of a feed. It outlasts failovers and moves of slots.
//
// Its text is "c1", and then in hexadecimal digits:
//
//     archive id   time   placement   position …   CRC-64 of all that (the last 4 bytes)

internal import ApusArchive
package import ApusProtocol
package import ApusTransactions

/// The timelines of one shard continue each other's offsets.
struct LogPoint: Hashable, Sendable {
    var timeline: TimelineID
    var offset: Int64
}

package struct FeedCursor: Equatable, Sendable, CustomStringConvertible {
    /// The place in the log of one shard.
    struct Position: Equatable, Sendable {
        /// The next bytes there are a mark, unless the shard was passed while a tick was only partly uploaded.
        var next: LogPoint
        /// The end of the last change that the reader has got. The part of a transaction can lie beyond `next`.
        var reach: LogPoint
        /// The selected database. Only a log of 1.2 does not name it at each mark.
        var database: Int?
        /// The reader has not got the changes of these intents.
        var openIntents: Set<TransactionID> = []

        init(at next: LogPoint) { (self.next, reach) = (next, LogPoint(timeline: next.timeline, offset: 0)) }
    }

    private static let prefix = "c1"

    package let archiveID: UInt64
    /// The reader has all changes up to this logical time.
    package internal(set) var time: Int64
    package internal(set) var placement = PlacementRule.initial
    var positions: [Position] = []

    init(archiveID: UInt64, time: Int64) { (self.archiveID, self.time) = (archiveID, time) }

    package var openIntents: Set<TransactionID> { Set(positions.flatMap(\.openIntents)) }

    /// Returns a cursor with the same positions, whose feed lists the logs from an earlier time on. A shard that was passed
    /// may still upload changes of that time.
    package func listing(from earlier: Int64) -> FeedCursor {
        var cursor = self
        cursor.time = min(time, earlier)
        return cursor
    }

    /// Notes the intents that are open in a copy of the data at this time.
    mutating func noteCopy(openIntents: [TimelineID: Set<TransactionID>]) {
        for index in positions.indices {
            positions[index].openIntents = openIntents[positions[index].next.timeline] ?? []
        }
    }

    // MARK: Bytes

    package init(from reader: inout WireReader) throws {
        (archiveID, time, placement) = (try reader.varint(), try reader.time(), try reader.placement())
        positions = try reader.list { reader in
            var position = Position(at: try LogPoint(timeline: reader.varint(), offset: reader.offset()))
            position.reach = try LogPoint(timeline: position.next.timeline ^ reader.varint(), offset: reader.offset())
            position.database = try reader.flag() ? reader.number(below: 1 << 31) : nil
            position.openIntents = Set(try reader.list { try TransactionID(origin: $0.varint(), number: $0.varint()) })
            return position
        }
    }

    package func write(to writer: inout WireWriter) {
        writer.varint(archiveID)
        writer.numbers(time)
        writer.placement(placement)
        writer.list(positions) { writer, position in
            writer.varint(position.next.timeline)
            writer.numbers(position.next.offset)
            writer.varint(position.next.timeline ^ position.reach.timeline)
            writer.numbers(position.reach.offset)
            writer.flag(position.database != nil)
            if let database = position.database { writer.number(database) }
            writer.list(position.openIntents.sorted()) { for number in [$1.origin, $1.number] { $0.varint(number) } }
        }
    }

    // MARK: Text

    package static func isMeant(by text: String) -> Bool { text.hasPrefix(prefix) }

    /// Returns nil unless the text is a whole cursor.
    package init?(_ text: String) {
        let digits = text.dropFirst(Self.prefix.count).compactMap(\.hexDigitValue)
        let bytes = stride(from: 1, to: digits.count, by: 2).map { UInt8(digits[$0 - 1] << 4 | digits[$0]) }
        guard let cursor = try? WireReader.reading(bytes, { try FeedCursor(from: &$0) }), cursor.description == text
        else { return nil }
        self = cursor
    }

    package var description: String {
        var writer = WireWriter()
        write(to: &writer)
        writer.fixed(writer.bytes.withBytes { CRC64.checksum(of: $0) }, .littleEndian)
        var (text, digits) = (Array(Self.prefix.utf8), Array("0123456789abcdef".utf8))
        for byte in writer.bytes.dropLast(4) {
            text.append(digits[Int(byte >> 4)])
            text.append(digits[Int(byte & 15)])
        }
        return text.text
    }
}
