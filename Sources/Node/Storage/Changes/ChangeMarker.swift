// Lets a floor above add marks to the change log, and keep its bytes. The archive does both.

package import ApusCluster
package import ApusProtocol

/// Thread: any. The log is locked during all calls but the last five.
package protocol ChangeMarker: AnyObject, Sendable {
    /// Whether the next bytes of a primary need a mark before them. Each change asks this.
    var isDue: Bool { get }
    /// Returns commands for replicas.
    ///
    /// - Parameter database: the one that the log has selected.
    func mark(at offset: Int64, in history: ReplicationHistory, database: Int) -> [UInt8]
    /// Returns the timeline on which the log ends at `offset`; 0 if none is known.
    func timeline(at offset: Int64, in history: ReplicationHistory) -> UInt64
    /// The next bytes go into this block.
    func didAdd(_ block: ChangeBlock)
    /// The log has lost its bytes, and goes on at another offset or with other data.
    func didJump(from end: Int64, to start: Int64)
    /// After `didJump`: the data are a full copy of a primary's, which had this position.
    func didCopy(_ position: DataPosition, in history: ReplicationHistory)
    /// The data have changes that the log up to `end` lacks.
    ///
    /// - Parameter isPromotion: whether a replica becomes the primary with them.
    func didChangeOutsideLog(at end: Int64, isPromotion: Bool)
    /// The next bytes come from another primary, which may write no marks.
    func didBranch(at offset: Int64)
    /// The log goes on with the same data under another replication ID.
    func didRename(_ former: ReplicationHistory, to history: ReplicationHistory)
    /// A snapshot begins here, so a reader may lack all that came before.
    func didBeginSnapshot()

    /// As in `ChangeRecorder`.
    func follow(record: Bytes)
    func willRecordFlush()
    func advanceTime()
    /// Returns when the bytes so far would survive the end of the process. The append-only file gets them next.
    func save(_ wait: ArchiveWait)
    /// Returns when the saved bytes would also survive a loss of power. A bounded call saves the bytes, too.
    func sync(_ wait: ArchiveWait)
}

/// How long a caller waits for the disk of the archive.
package enum ArchiveWait: Sendable {
    /// About two seconds, and not at all for a sync that has already taken so long.
    case bounded
    case unbounded
}
