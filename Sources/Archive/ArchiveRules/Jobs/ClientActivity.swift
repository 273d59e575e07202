// Finds out from a log until when its primary has had writing clients.

internal import ApusArchive
internal import ApusProtocol

struct ClientActivity: Sendable {
    /// A primary without clients logs these, too, for its replicas and for Sentinel.
    private static let idleCommands: Set = ["PING", "REPLCONF", "SELECT", "PUBLISH", "MULTI", "EXEC"]
    private static let deletions: Set = ["DEL", "UNLINK", "HDEL", "SREM"]

    /// The logical times just after the last of each; 0 for none.
    private(set) var changeEnd: Int64 = 0
    private var deletionEnd: Int64 = 0

    /// The log has an expiry as a deletion. Keys expire on both copies of the data, so deletions count if only one has any.
    func end(beside other: ClientActivity) -> Int64 { max(changeEnd, other.deletionEnd == 0 ? deletionEnd : 0) }

    /// - Parameter bytes: empty if the piece of the log is lost.
    mutating func scan(_ bytes: Bytes, of name: ObjectName) {
        var (scanner, time) = (ReplyScanner(), name.time)
        repeat {
            // Only a busy primary cuts its log within a command.
            guard let range = try? scanner.next(in: bytes), bytes[range].begins(with: "*"),
                case let words = bytes[range].elements,
                let command = words.first?.string.text.uppercased()
            else { return changeEnd = max(changeEnd, name.time) }
            if command == "PING", words.count == 2, let mark = Mark(words[1].string) {
                time = min(mark.time + 1, name.time)
            }
            if Self.deletions.contains(command) {
                deletionEnd = max(deletionEnd, time)
            } else if !Self.idleCommands.contains(command) {
                changeEnd = max(changeEnd, time)
            }
        } while scanner.start < bytes.count
    }
}
