// The object `successor`, by which a promoted standby of version 1.3 tells its former source to stop writing. Later
// versions write it beside their term, for a source of version 1.3, and to take a yield back.

internal import ApusArchive
internal import ApusEngine
internal import ApusFeed
internal import ApusProtocol

struct Fence: Equatable {
    static let name = "successor"

    /// The newest logical time of the fenced archive. A side that has begun to lead later is not meant.
    let time: Int64
    /// The fence also stops the standby with this identity, because the yield to it was taken back.
    let identity: UInt64
    /// The archive of the promoted side; empty if it has none.
    let url: String
    /// The changes after it are lost.
    let cursor: String
    /// Whether a term tells of the same promotion. The term then decides, because it needs no clock.
    let hasTerm: Bool

    init(after progress: StandbyProgress, time: Int64, url: String) {
        (self.time, identity, self.url) = (max(time, progress.cursor?.time ?? 0), progress.successor, url)
        (cursor, hasTerm) = (progress.cursor?.description ?? "", progress.term != nil)
    }

    init(_ bytes: Bytes) throws {
        var reader = WireReader(bytes)
        (time, identity, url, cursor) = (
            try reader.time(), try reader.varint(), try reader.string().text, try reader.string().text
        )
        hasTerm = try !reader.isAtEnd && reader.flag()
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.numbers(time)
        writer.varint(identity)
        writer.text(url)
        writer.text(cursor)
        writer.flag(hasTerm)
        return writer.bytes
    }

    func cancels(_ progress: StandbyProgress) -> Bool { identity != 0 && identity == progress.identity }

    /// Whether a shard with this state must become superseded.
    func stops(_ role: StandbyRecord.Role, _ progress: StandbyProgress) -> Bool {
        !hasTerm && [.absent, .joining, .leading, .yielding, .yielded].contains(role)
            && (time >= progress.leadTime || cancels(progress))
    }
}
