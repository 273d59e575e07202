// The replication ID and offset that the commands of an append-only file have reached.

internal import ApusProtocol

/// A position in the replication stream. After a restart, it allows a partial resynchronization instead of a full one.
///
/// It is stored as a comment after the last command of an `AOFBlock`: "#AT ", the replication ID, the offset and the
/// database that the stream has selected. Redis and Valkey skip it like any comment.
public struct AOFPosition: Equatable, Sendable {
    /// The replication ID: 40 hexadecimal digits.
    public var history: String
    public var offset: Int64
    public var database: Int

    private static let prefix = Array("#AT ".utf8)

    public init(history: String, offset: Int64, database: Int) {
        (self.history, self.offset, self.database) = (history, offset, database)
    }

    /// Parses a comment; nil if it does not contain a position.
    init?(_ comment: Bytes) {
        guard comment.hasPrefix(Self.prefix) else { return nil }
        let words = comment[Self.prefix.count..<comment.count].text.split(whereSeparator: \.isWhitespace)
        guard words.count == 3, words[0].utf8.count == 40, let offset = Int64(words[1]), let database = Int(words[2])
        else { return nil }
        self.init(history: String(words[0]), offset: offset, database: database)
    }

    /// Each block has one, so it is made without a long string.
    var line: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(96)
        bytes += Self.prefix
        bytes += history.utf8
        for number in [offset, Int64(database)] {
            bytes.append(UInt8(ascii: " "))
            bytes += String(number).utf8
        }
        bytes += "\r\n".utf8
        return bytes
    }
}
