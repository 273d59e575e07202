// Stores the `DataPosition` in the files of the data: as an AUX field of an RDB file, and as the argument of a PING in
// the append-only file. Other servers and earlier versions ignore both.
//
//     apus-position <shard> <timeline> <replication ID>
//
// A dash stands for a missing part. The offset is that of the file: `repl-offset`, or the last `AOFPosition`.

package import ApusCluster
package import ApusProtocol

package struct PositionRecord: Equatable, Sendable {
    package static let name = "apus-position"

    package let shard: ShardID?
    private let timeline: UInt64
    /// An earlier version may have appended to the file. It has then changed the replication ID, and not this record.
    private let history: String?

    package init(shard: ShardID? = nil, timeline: UInt64 = 0, history: String? = nil) {
        self.shard = shard
        (self.timeline, self.history) = timeline == 0 || history == nil ? (0, nil) : (timeline, history)
    }

    /// Returns nil for other bytes.
    package init?(_ argument: Bytes) {
        guard argument.begins(with: Self.name), case let words = argument.text.split(separator: " "), words.count >= 4
        else { return nil }
        let shard = NodeID(words[1]).map(ShardID.init)
        self.init(shard: shard, timeline: UInt64(words[2], radix: 16) ?? 0, history: String(words[3]))
    }

    package var isEmpty: Bool { self == PositionRecord() }

    package var encoded: [UInt8] {
        Array(
            "\(Self.name) \(shard?.description ?? "-") \(timeline == 0 ? "-" : timeline.hexText) \(history ?? "-")".utf8
        )
    }

    /// Returns the timeline of a file whose data end in the history with this replication ID; 0 if it is not known.
    package func timeline(endingIn history: String?) -> UInt64 { history == self.history ? timeline : 0 }
}
