// The fields that the lock of the change log guards.

internal import ApusPersistence
internal import ApusProtocol

extension ChangeLog {
    struct State {
        var history = ReplicationHistory()
        /// All blocks but the last are full. Their capacities may differ after a change of `backlogByteCount`.
        var blocks: [ChangeBlock] = []
        /// The offset after the last byte.
        var end: Int64 = 0
        /// The database that the stream has selected.
        var database = 0
        /// Whether the next change begins with SELECT, because a replica may have selected another database.
        var mustSelect = true
        /// Whether changes are kept for replicas.
        var isKept = false
        /// Whether the changes come from a primary. They are then appended as they were received.
        var followsPrimary = false
        /// Whether the append-only file is on.
        var isFileOn = false
        /// The number of running slot migrations.
        var migrationCount = 0
        /// The offset that each replica needs next, by the number of its client.
        var readers: [Int64: Int64] = [:]
        var backlogByteCount = 1 << 20
        /// When more bytes than this are kept for a slow replica, the replica is disconnected.
        var limit = 256 << 20

        var marker: (any ChangeMarker)?
        /// The record of the `ReplaySettings`.
        var settingsRecord: [UInt8]?
        var unlogged = UnloggedChanges()
        /// No replica may continue the history before this offset.
        var reloadOffset: Int64 = 0
        var caches: DatabaseMask = []
        var filing = PositionFiling()

        var timeline: UInt64 { isKept ? marker?.timeline(at: end, in: history) ?? 0 : 0 }

        /// The replication ID for the append-only file. Version 1.3 finds a timeline only by an ID that its spool knows,
        /// so a replica with an archive keeps the former ID until its new primary has logged something.
        var filedID: String { followsPrimary && marker != nil ? history.resumeID(at: end) : history.id }

        /// Whether anything needs the changes.
        var isNeeded: Bool { isKept || isFileOn || migrationCount > 0 }

        /// The position after the last change, for the append-only file; nil if it is not known. On a replica, the file gets
        /// a change before the log does.
        var position: AOFPosition? {
            guard isKept, !followsPrimary else { return nil }
            return AOFPosition(history: history.id, offset: end, database: database)
        }

        /// The log must have the byte at `offset`.
        func block(containing offset: Int64) -> ChangeBlock {
            var (low, high) = (0, blocks.count - 1)
            while low < high {
                let middle = (low + high) / 2
                if blocks[middle].end <= offset { low = middle + 1 } else { high = middle }
            }
            return blocks[low]
        }

        /// Removes the readers, too. Until their workers disconnect them, they would store new bytes under the old id.
        mutating func branch(to new: ReplicationHistory) { (history, readers) = (new, [:]) }
    }
}
