// The object `successor`, by which a promoted standby tells its former source to stop writing.

internal import ApusArchive
internal import ApusEngine
internal import ApusFeed
internal import ApusProtocol

struct Fence: Equatable {
    static let name = "successor"

    /// The newest logical time of the fenced archive. A side that has begun to lead later is not meant.
    let time: Int64
    /// It also stops the standby with this identity, because the yield to it was taken back.
    let identity: UInt64
    /// The archive of the promoted side; empty if it has none.
    let url: String
    /// The changes after it are lost.
    let cursor: String

    init(after progress: StandbyProgress, time: Int64, url: String) {
        (self.time, identity, self.url) = (max(time, progress.cursor?.time ?? 0), progress.successor, url)
        cursor = progress.cursor?.description ?? ""
    }

    init(_ bytes: Bytes) throws {
        var reader = WireReader(bytes)
        (time, identity, url, cursor) = (
            try reader.time(), try reader.varint(), try reader.string().text, try reader.string().text
        )
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.numbers(time)
        writer.varint(identity)
        writer.text(url)
        writer.text(cursor)
        return writer.bytes
    }

    func cancels(_ progress: StandbyProgress) -> Bool { identity != 0 && identity == progress.identity }

    /// Whether a shard with this state must become superseded.
    func stops(_ role: StandbyRecord.Role, _ progress: StandbyProgress) -> Bool {
        [.absent, .joining, .leading, .yielding, .yielded].contains(role)
            && (time >= progress.leadTime || cancels(progress))
    }
}
