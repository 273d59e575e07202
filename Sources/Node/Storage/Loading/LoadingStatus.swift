// How far the current loading is, for INFO and the log.

package import ApusCluster
package import ApusEngine
internal import ApusLogFormat
internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem
package import ApusTransactions
internal import Synchronization

/// The state of the current loading, or of the last one.
package struct LoadingStatus: Sendable {
    /// In steady milliseconds.
    package let startTime: Int64
    /// The size of all files that are loaded.
    package var totalBytes = 0
    /// The number of bytes that were read.
    package var loadedBytes = 0
    /// The memory that the data had used when the file was written; 0 if the file does not tell.
    package var usedMemory = 0
    /// The replication ID in the file, and its offset; nil if it has none.
    package var history: String?
    package var historyOffset: Int64 = 0
    /// The numbers of the replication IDs from which a file of version 1.3 has reached its last offset without a change.
    /// Its last ID may be that of a new primary which had not begun a timeline yet.
    package private(set) var earlierHistories: Set<UInt64> = []
    private var positionRecord = PositionRecord()
    /// The database that the replication stream had selected.
    package var streamDatabase = 0
    /// The slots that the primary is importing (`SlotMigration.fact`).
    package var slotImports: [String] = []
    /// The slots that the primary is moving with CLUSTER SETSLOT, as `OpenSlots` reads them.
    package var openSlots = ""
    /// The open transactions of data that are loaded beside the present ones.
    package var stagedRecords: [Record] = []
    package var stagedStandbyRecord = StandbyRecord()
    /// Whether a command of the append-only file has failed.
    package var hasFailedChange = false
    /// Whether the loaded data differ from those that their history gives.
    var hasUnloggedChanges = false
    /// Commands for the replicas that continue the history: they remove the keys that have expired meanwhile.
    private var removals = ChangeGroup()
    /// The numbers of keys from RDB files.
    package var keys = LoadingTally()
    /// The time of the last line in the log.
    var lastReport: Int64 = 0

    package var percent: Double { totalBytes > 0 ? min(100, Double(loadedBytes) * 100 / Double(totalBytes)) : 0 }

    /// The position that the files carry.
    package var position: DataPosition {
        DataPosition(
            shard: positionRecord.shard,
            timeline: positionRecord.timeline(endingIn: history),
            offset: historyOffset
        )
    }

    /// Notes where the data end in the replication history.
    mutating func note(_ position: AOFPosition) {
        (history, historyOffset, streamDatabase) = (position.history, position.offset, position.database)
    }

    /// Notes the next position of the append-only file. `former` is nil if a command lies between the two.
    mutating func noteStep(from former: AOFPosition?, to position: AOFPosition) {
        if former?.offset != position.offset { earlierHistories = [] }
        // In a file of this version, bytes under a new ID without a new record come from a primary without an archive.
        guard let former, former.offset == position.offset || positionRecord.timeline(endingIn: former.history) == 0
        else { return }
        earlierHistories.insert(ReplicationHistory.number(of: former.history))
    }

    mutating func note(positionRecord bytes: Bytes) { positionRecord = PositionRecord(bytes) ?? PositionRecord() }

    /// Counts a key that is not stored because it has expired.
    ///
    /// - Parameter limit: the size of the backlog. If the removals do not fit, replicas need a snapshot.
    mutating func noteExpired(_ key: RDBKey, limit: Int) {
        keys.expiredCount += 1
        guard history != nil else { return }
        key.withName { removals.addRemoval(of: $0, in: key.database) }
        if removals.bytes.count > limit { (history, removals) = (nil, ChangeGroup()) }
    }

    /// Returns the removals, and frees their memory.
    mutating func takeRemovals() -> ChangeGroup {
        defer { removals = ChangeGroup() }
        return removals
    }

    init(startTime: Int64 = 0) { self.startTime = startTime }

    /// The estimated number of seconds until the end.
    package func secondsLeft(at now: Int64) -> Int {
        guard loadedBytes > 0 else { return 1 }
        let elapsed = Double(max(0, now - startTime)) / 1000
        return Int(elapsed * Double(max(0, totalBytes - loadedBytes)) / Double(loadedBytes))
    }
}

/// The numbers of keys that were read from a file.
package struct LoadingTally: Sendable {
    package var keyCount = 0
    package var expiredCount = 0
    var emptyCount = 0
    /// Keys that existed already.
    var duplicateCount = 0

    mutating func add(_ other: LoadingTally) {
        keyCount += other.keyCount
        expiredCount += other.expiredCount
        emptyCount += other.emptyCount
        duplicateCount += other.duplicateCount
    }
}

extension Storage {
    /// The time between two lines in the log, in milliseconds.
    private static let reportInterval: Int64 = 5000

    /// Records that `byteCount` more bytes were read. Writes a line to the log every few seconds.
    func noteLoaded(byteCount: Int) {
        let now = Clock.steadyMilliseconds()
        let due = loading.withLock { status -> LoadingStatus? in
            status.loadedBytes += byteCount
            guard now - max(status.lastReport, status.startTime) >= Self.reportInterval else { return nil }
            status.lastReport = now
            return status
        }
        guard let due else { return }
        // A primary that sends its snapshot without a file cannot tell the size.
        guard due.totalBytes > 0 else {
            return log.notice("Loading: \(human(due.loadedBytes)) and \(due.keys.keyCount) keys so far")
        }
        log.notice(
            "Loading: \(Int(due.percent)) % of \(human(due.totalBytes)), \(due.keys.keyCount) keys, about "
                + "\(due.secondsLeft(at: now)) seconds left"
        )
    }
}
