// Decides when the append-only file needs a new `PositionRecord`.

internal import ApusCluster
internal import ApusLogFormat

struct PositionFiling {
    /// The shard whose data the node holds.
    var shard: ShardID?
    /// Whether a replica must check the record when it next knows its position.
    var mayOweRecord = false
    /// The last record that the file has.
    private var filed = PositionRecord()

    var hasNewShard: Bool { shard != filed.shard }

    /// Returns the present record unless the file has it. It then counts as filed.
    mutating func takeRecord(timeline: UInt64, history: String) -> PositionRecord? {
        let record = PositionRecord(shard: shard, timeline: timeline, history: history)
        defer { filed = record }
        return record == filed ? nil : record
    }
}
