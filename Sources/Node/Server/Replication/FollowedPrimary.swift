// The primary of this node, as its connection shows it.

internal import ApusLogFormat
internal import ApusProtocol

/// Thread: the first worker's.
package final class FollowedPrimary {
    let link: PrimaryLink
    var scanner = StreamScanner()
    /// Changes that have run, and are not in the change log yet.
    var unloggedChanges: [UInt8] = []
    var syncProgress = SyncProgress()
    private let request = ReplyBuffer(capacity: 128)

    init(_ link: PrimaryLink) { self.link = link }

    /// Returns REPLCONF ACK. The bytes are valid until the next call.
    func confirmation(of offset: Int64) -> Bytes {
        request.clear()
        request.array(syncProgress.offset == nil ? 3 : 5)
        request.append("$8\r\nREPLCONF\r\n$3\r\nACK\r\n")
        request.bulk(offset)
        if let synced = syncProgress.offset {
            request.append("$4\r\nFACK\r\n")
            request.bulk(synced)
        }
        return request.unsent
    }
}
