// Finds out from a log until when its primary has had writing clients.

internal import ApusArchive
internal import ApusLogFormat
internal import ApusProtocol

struct ClientActivity: Sendable {
    private static let deletions: Set = ["DEL", "UNLINK", "HDEL", "SREM"]

    /// The logical times just after the last change and the last deletion; 0 for none.
    private(set) var changeEnd: Int64 = 0
    private var deletionEnd: Int64 = 0

    /// The log has an expiry as a deletion. Keys expire on both copies of the data, so deletions count if only one copy has any.
    func end(beside other: ClientActivity) -> Int64 { max(changeEnd, other.deletionEnd == 0 ? deletionEnd : 0) }

    /// - Parameter bytes: empty if the piece of the log is lost.
    mutating func scan(_ bytes: Bytes, of name: ObjectName) {
        let decoder = LogDecoder()
        decoder.append(bytes)
        var time = name.time
        while let unit = try? decoder.next() {
            switch unit {
            case .record(.mark(let mark), _): time = min(mark.time + 1, name.time)
            case .change(let change) where Self.deletions.contains(change.words[0].text.uppercased()):
                deletionEnd = max(deletionEnd, time)
            case .change: changeEnd = max(changeEnd, time)
            // A primary without clients logs these entries, too.
            case .record, .control: break
            }
        }
        // Only a busy primary cuts its log within a command.
        if bytes.isEmpty || decoder.offset < bytes.count { changeEnd = max(changeEnd, name.time) }
    }
}
