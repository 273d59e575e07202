// Remembers the replication role that `ClusterState` last reported to the server, and how current this node's data is.

/// The primary that a replica copies.
public struct ReplicationSource: Equatable, Sendable {
    public let id: NodeID
    public let ip: String
    public let port: UInt16
    public let tlsPort: UInt16
}

/// The state of replication, as far as the cluster logic needs it.
struct ReplicationState: Sendable {
    enum Role: Equatable, Sendable {
        case primary
        /// Nil: the id or the address of the primary is unknown.
        case replica(of: ReplicationSource?)
    }

    /// The role that was last reported to the server in a `ClusterEffect`, or the role at the start.
    private(set) var role: Role
    /// When the data here was last equal to that of the primary. Nil on a primary, and on a replica without the data of
    /// its shard.
    private(set) var upToDateAt: Instant?
    /// This replica has all changes before this time. Unlike `upToDateAt`, it stays behind while the replica lags.
    private(set) var completeAt: Instant?
    /// The answer of the primary that this replica has to reach next.
    private var goal: (offset: UInt64, askedAt: Instant)?
    /// Whether this replica has got another primary, and has not synchronized with it. Its offset may belong to another
    /// history.
    private(set) var hasForeignOffset = false
    /// The beginning of the replication ID that the server has reported last.
    var history: UInt64 = 0
    /// The position when this node last had the data of a primary, or had loaded its files.
    private var last = CopyPosition(standing: .empty)
    /// Whether the node has started, and has not yet loaded its files.
    private(set) var isLoadingFiles = false
    /// The slots that the primary has lost, until its deletion of their keys must have arrived.
    private var lostSlots: (slots: SlotSet, deletedBy: Instant?)?

    init(role: Role) { self.role = role }

    /// Whether this replica has synchronized with its present primary.
    var isSynchronized: Bool { last.standing == .intact && !hasForeignOffset }

    /// The position of a replica. Until it has synchronized with a new primary, its offset continues the former
    /// history.
    func position(at offset: UInt64) -> CopyPosition {
        var position = last
        if position.standing == .intact { position.offset = offset }
        return position
    }

    /// Records that this replica had all data of its primary at `time`.
    mutating func noteUpToDate(at time: Instant, offset: UInt64, primaryEpoch: UInt64) {
        // The server repeats its report while the link is down. The primary may get a new epoch meanwhile, with changes
        // that this node lacks.
        if !isSynchronized || last.history != history || last.offset != offset {
            last = CopyPosition(standing: .intact, history: history, epoch: primaryEpoch, offset: offset)
        }
        (upToDateAt, hasForeignOffset, completeAt) = (time, false, completeAt ?? time)
        if offset >= goal?.offset ?? .max { completeAt = goal.take()?.askedAt }
        if let end = lostSlots?.deletedBy, time > end { lostSlots = nil }
    }

    mutating func noteOffsetOfPrimary(_ offset: UInt64, askedAt: Instant) { goal = goal ?? (offset, askedAt) }

    mutating func noteLoss(of slots: SlotSet) {
        var lost = lostSlots?.slots ?? SlotSet()
        lost.formUnion(slots)
        lostSlots = (lost, nil)
    }

    /// Records a claim of the primary. If it shows that the primary knows its loss, the keys are deleted by `time`.
    mutating func noteClaim(of slots: SlotSet, deletedBy time: Instant) {
        guard let lost = lostSlots, lost.deletedBy == nil, !lost.slots.overlaps(slots) else { return }
        lostSlots?.deletedBy = time
    }

    /// The slots of other shards in which this node may still have keys.
    mutating func takeLostSlots() -> SlotSet { lostSlots.take()?.slots ?? SlotSet() }

    /// Records that the node has started, and loads its files.
    mutating func noteStart() { (last, isLoadingFiles) = (CopyPosition(standing: .loading), true) }

    /// Records that the data are deleted for a snapshot.
    mutating func noteRemoval() {
        upToDateAt = nil
        if last.standing != .empty { last = CopyPosition(standing: .loading) }
    }

    /// Records that the loaded files have data of this shard, which were complete at `time`.
    mutating func noteFiles(savedAt time: Instant?) { if last.standing == .loading { upToDateAt = time } }

    mutating func noteLoaded(history: UInt64, offset: UInt64) {
        isLoadingFiles = false
        if last.standing == .loading { last = CopyPosition(standing: .restarted, history: history, offset: offset) }
    }

    /// Records that the loaded files are an old copy, which any other data of the shard outrank.
    mutating func noteOutdatedFiles() {
        last = CopyPosition(standing: .restarted)
        upToDateAt = nil
    }

    /// Records that this node has got another primary.
    ///
    /// - Parameter position: its position in the data of that primary's shard.
    mutating func noteNewPrimary(at position: CopyPosition, upToDateAt time: Instant?) {
        (last, upToDateAt, hasForeignOffset, goal) = (position, time, true, nil)
    }

    /// Changes the role.
    ///
    /// - Returns: whether the role has changed and must be reported to the server.
    mutating func change(to new: Role) -> Bool {
        // While the address of the primary is unknown, replication continues as before.
        guard new != role, new != .replica(of: nil) else { return false }
        role = new
        if new == .primary { upToDateAt = nil }
        return true
    }
}
