// Collects the effects of one wakeup, and puts them in order. A save is always the first, so nodes.conf is on disk
// before a packet leaves that relies on it.

/// Work that several events can request, and that `ClusterState.settle` does once.
package struct DeferredWork: OptionSet, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// nodes.conf must be saved, and the fsync can wait for the next tick.
    static let save = Self(rawValue: 1 << 0)
    /// nodes.conf must be saved with fsync, because other nodes rely on the change: a vote, an epoch, or this node's id
    /// or role.
    package static let durableSave = Self(rawValue: 1 << 1)
    static let healthCheck = Self(rawValue: 1 << 2)
    static let election = Self(rawValue: 1 << 3)
    static let handOver = Self(rawValue: 1 << 4)
    package static let pongBroadcast = Self(rawValue: 1 << 5)
    static let slotMap = Self(rawValue: 1 << 6)
    /// The reply to CLUSTER NODES, SLOTS or SHARDS has changed, although no save or new slot map is needed.
    static let view = Self(rawValue: 1 << 7)
    package static let sharedTable = Self(rawValue: 1 << 8)
    /// A contact has come for a lease that is about to end.
    static let lease = Self(rawValue: 1 << 9)
    /// The roll names other voters, so the votes for this node must not be counted again.
    static let newVoters = Self(rawValue: 1 << 10)

    /// With any of these, the replies to CLUSTER NODES, SLOTS and SHARDS may have changed.
    static let viewChanges: Self = [.save, .durableSave, .slotMap, .view]
}

struct Outbox: Sendable {
    private var effects: [ClusterEffect] = []
    private var due: DeferredWork = []
    /// Whether the last write of nodes.conf still needs an fsync.
    private(set) var isSyncDue = false
    /// The change counters for `ViewVersion`.
    private(set) var structureCount: UInt64 = 0
    private(set) var offsetCount: UInt64 = 0

    // These count and limit the output.
    var statistics = ClusterStatistics()
    var gossip = GossipSelection()
    var heartbeatLimiter = HeartbeatRateLimiter()
    var linkWarnings = LogLimiter()

    /// Whether any part of `work` is due.
    func isDue(_ work: DeferredWork) -> Bool { !due.isDisjoint(with: work) }

    mutating func append(_ effect: ClusterEffect) { effects.append(effect) }
    mutating func schedule(_ work: DeferredWork) { due.formUnion(work) }
    mutating func noteDone(_ work: DeferredWork) { due.subtract(work) }
    mutating func noteNewOffset() { offsetCount += 1 }

    /// Called at every tick.
    mutating func syncIfDue() { if exchange(&isSyncDue, with: false) { append(.syncNodesConfiguration) } }

    /// Moves all effects to `ordered`, in the order in which they must be carried out.
    mutating func drain(changingReplication change: ClusterEffect?, into ordered: inout [ClusterEffect]) {
        if isDue([.save, .durableSave]) {
            ordered.append(.saveNodesConfiguration(durably: isDue(.durableSave)))
            isSyncDue = !isDue(.durableSave)
        }
        if isDue(.sharedTable) { ordered.append(.adoptSharedTable) }
        // Replication must stop before clients may write here, or the former primary could overwrite their data. The
        // slot map must be published before other nodes send clients here, and before the keys of lost slots are
        // deleted.
        if change == .startPromotion { ordered.append(.startPromotion) }
        if isDue(.slotMap) { ordered.append(.publishSlotMap) }
        if let change, change != .startPromotion { ordered.append(change) }
        if isDue(.viewChanges) { structureCount += 1 }
        due = []
        ordered += effects
        effects.removeAll(keepingCapacity: true)
    }
}
