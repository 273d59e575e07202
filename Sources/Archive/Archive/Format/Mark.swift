// The entries that the archive adds to the replication stream. Each is the argument of a PING, which Redis ignores.

package import ApusProtocol

/// Gives its time to the changes that follow it.
package struct Mark: Equatable, Sendable {
    package static let name = "apus-mark"
    private static let prefix = Array(name.utf8) + [Envelope.format]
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
        guard argument.begins(with: Self.name) else { return nil }
        var reader = WireReader(argument)
        do {
            guard try reader.raw(count: Self.prefix.count)[Self.prefix.count - 1] == Envelope.format else { return nil }
            (timeline, history) = (try reader.varint(), try reader.varint())
            (offset, time, wallTime) = (try reader.offset(), try reader.time(), try reader.time())
            (archivedOffset, serial) = (try reader.offset(), try reader.offset())
            guard !reader.isAtEnd else { return }
            note = Note.all(from: &reader).first
            guard note != nil else { return nil }
        } catch { return nil }
    }

    /// The whole PING.
    package var encoded: [UInt8] {
        var writer = WireWriter(after: Self.prefix)
        for number in [timeline, history]
            + [offset, time, wallTime, archivedOffset, serial].map({ UInt64(clamping: $0) })
        { writer.varint(number) }
        writer.raw(note.map { Note.encoded([$0]) } ?? [])
        return Self.ping(writer.bytes)
    }

    static func ping(_ argument: [UInt8]) -> [UInt8] { command + "\(argument.count)\r\n".utf8 + argument + [13, 10] }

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
