// Receives a primary's answer to PSYNC or SYNC.
//
//     +CONTINUE [<id> [<offset>]]         no file follows; or
//     +FULLRESYNC <id> <offset>           only after PSYNC
//     $<size>       the file              or
//     $EOF:<mark>   the file  <mark>      with a mark of 40 bytes
//
// Empty lines may come before each of these lines. After PSYNC, the changes follow the file.

package import ApusProtocol
internal import ApusSystem

/// The first line of the answer to PSYNC.
package enum Resynchronization: Equatable {
    /// The replica has caught up at `catchUpOffset`, and the new history begins at `branchOffset`. Each is 0 if the
    /// primary does not name it.
    case partial(history: String?, catchUpOffset: Int64, branchOffset: Int64 = 0)
    case full(history: String, offset: Int64)

    /// The offsets to which any stream can be added without an overflow.
    package static let validOffsets: ClosedRange<Int64> = 0...Int64.max / 2

    /// Returns nil for an error, and for any other line.
    package init?(_ line: String) {
        let words = line.split(separator: " ").map(String.init)
        let offset = words.count > 2 ? Int64(words[2]) : nil
        if words.first == "+CONTINUE" {
            let branchOffset = words.dropFirst(3).compactMap { Int64($0) }.first(where: Self.validOffsets.contains) ?? 0
            self = .partial(history: words.dropFirst().first, catchUpOffset: offset ?? 0, branchOffset: branchOffset)
        } else if words.count == 3, words[0] == "+FULLRESYNC", let offset, Self.validOffsets.contains(offset) {
            self = .full(history: words[1], offset: offset)
        } else {
            return nil
        }
    }
}

/// The RDB file of a full resynchronization, piece by piece. Thread: that of the connection.
package final class SnapshotDownload {
    /// Nil if the primary does not know the size yet, and sends `endMark` after the file.
    package let byteCount: Int?

    private let connection: BlockingLink
    private let endMark: [UInt8]
    /// The bytes of the file that have not been returned. It stays above 0 until an end mark has arrived.
    private var missingCount: Int
    /// The bytes of the last piece, which stay in the link's buffer while the caller uses them.
    private var lentCount = 0
    private var lastKeepAlive: Int64 = 0

    /// Reads the line before the file.
    package init(on connection: BlockingLink) throws(LinkError) {
        let header = try connection.line()
        self.connection = connection
        byteCount = Int(header.dropFirst())
        endMark = header.hasPrefix("$EOF:") ? Array(header.utf8.dropFirst(5)) : []
        missingCount = byteCount ?? .max
        guard header.hasPrefix("$"), byteCount ?? -1 >= 0 || endMark.count == 40 else { throw .unexpected(header) }
    }

    /// Returns the next piece, which is valid until the next call. Returns nil at the end, and leaves the bytes after
    /// the file in the link.
    package func nextPiece() throws(LinkError) -> Bytes? {
        while true {
            connection.link.take(byteCount: exchange(&lentCount, with: 0))
            guard missingCount > 0 else { return nil }
            let bytes = connection.link.unread
            // The last bytes may be the beginning of the mark.
            let count = min(missingCount, max(0, bytes.count - endMark.count))
            missingCount -= count
            lentCount = count
            // The primary sends nothing after the mark until it gets an acknowledgement.
            if byteCount == nil, bytes[count..<bytes.count].array == endMark {
                missingCount = 0
                lentCount = bytes.count
            }
            if count > 0 { return bytes[0..<count] }
            if missingCount > 0 { try connection.receive() }
        }
    }

    /// Sends an empty line once per second, so that the primary does not close the connection during a long loading.
    package func keepAlive() {
        let now = Clock.coarseMonotonicMilliseconds()
        guard now - lastKeepAlive >= 1000 else { return }
        lastKeepAlive = now
        connection.link.transport.offer("\n")
    }
}
