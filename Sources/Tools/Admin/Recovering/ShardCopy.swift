// Says how far a copy of a shard reaches, and orders such copies. A node is a copy, and so is the archive.

package import ApusArchive

package struct ShardCopy: Equatable, Sendable {
    /// Orders the timelines of a shard. A primary that was replaced has the lesser rank.
    package struct Rank: Comparable, Sendable {
        let epoch: UInt64
        let startTime: Int64

        package init(epoch: UInt64, startTime: Int64) { (self.epoch, self.startTime) = (epoch, startTime) }

        package static func < (one: Rank, other: Rank) -> Bool {
            (one.epoch, one.startTime) < (other.epoch, other.startTime)
        }
    }

    package typealias Ranks = [TimelineID: Rank]

    /// Nil without an archive.
    package let timeline: TimelineID?
    package let offset: Int64
    /// The replication ID, and the one before it if this copy has changes since then.
    private var history: (own: String, replaced: String?)?

    package init(timeline: TimelineID?, offset: Int64) { (self.timeline, self.offset) = (timeline, offset) }

    package static func == (one: Self, other: Self) -> Bool {
        (one.timeline, one.offset) == (other.timeline, other.offset)
    }

    /// A node before version 1.4 tells only its replication offset.
    init(of node: Survey.Node) {
        timeline = TimelineID(node.info["data_timeline"], radix: 16)
        offset = Int64(node.info.values["data_offset"] == nil ? node.offset : node.info.number("data_offset"))
        let branchOffset = node.info.number("second_repl_offset")
        let hasBranched = branchOffset > 0 && offset >= branchOffset
        history = (node.info["master_replid"], hasBranched ? node.info["master_replid2"] : nil)
    }

    /// Whether the primary of this copy has replaced that of `other`. Then `other` may have a greater offset, but only
    /// with changes that the shard has taken back.
    func supersedes(_ other: ShardCopy, _ ranks: Ranks) -> Bool {
        if let own = timeline.flatMap({ ranks[$0] }), let others = other.timeline.flatMap({ ranks[$0] }) {
            return own > others
        }
        return history?.replaced.map { $0 == other.history?.own } == true
    }

    func isAhead(of other: ShardCopy, _ ranks: Ranks) -> Bool {
        supersedes(other, ranks) || !other.supersedes(self, ranks) && offset > other.offset
    }
}
