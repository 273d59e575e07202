// Says whose data a node holds, and how far they go. The data carry it in each RDB file, base and full copy.

package struct DataPosition: Equatable, Sendable {
    /// Nil outside a cluster, and for data that belong to no shard.
    package var shard: ShardID?
    /// The timeline of the archive on which the data end; 0 if none is known, as without an archive.
    package var timeline: UInt64
    /// The timelines of one shard continue each other's offsets.
    package var offset: Int64

    package init(shard: ShardID? = nil, timeline: UInt64 = 0, offset: Int64 = 0) {
        (self.shard, self.timeline, self.offset) = (shard, timeline, offset)
    }
}
