// The steps in which the source of an atomic migration gives up its slots. The server and the simulator both take them.

/// The caller must carry out the effects of each step before it goes on, because they save nodes.conf.
public struct SlotRelease: Sendable {
    public enum Permission: Sendable {
        /// A majority decides, and the effect `offerDidEnd` tells the result. The slot map holds commands back.
        case offer(SlotTransfer)
        /// The target may take the slots by the rules of Valkey. Writes must stay paused until `end`.
        case grant

        public var offer: SlotTransfer? { if case .offer(let transfer) = self { transfer } else { nil } }
    }

    private let slots: SlotSet
    private let name: NodeID
    private let target: NodeID

    /// - Parameter name: the name of the migration.
    public init(of slots: SlotSet, name: NodeID, to target: NodeID) {
        self.slots = slots
        self.name = name
        self.target = target
    }

    /// Call this before writes are paused, so that clients do not wait for the disk.
    public func prepare(_ state: inout ClusterState) {
        guard state.handOver.canOffer(to: target, state.core), !state.core.hasFailingNodesFile else { return }
        state.handOver.prepareOffer(of: slots, name: name, &state.core)
    }

    /// Lets the target take the slots, when it has all their keys. Returns nil if this node can no longer offer them.
    public func permit(_ state: inout ClusterState, at now: Instant) -> Permission? {
        state.core.now = now
        guard !state.core.hasFailingNodesFile else { return nil }
        guard state.handOver.canOffer(to: target, state.core) else {
            Grants.grant(slots, to: target, &state.core)
            return .grant
        }
        return try? .offer(state.handOver.offer(slots, name: name, &state.core))
    }

    /// Call this after success or failure, before writes go on. An offer stays open until a majority has decided.
    public func end(_ state: inout ClusterState, at now: Instant) {
        state.core.now = now
        state.handOver.discardPreparedOffer(name, &state.core)
        Grants.endGrant(of: slots, to: target, &state.core)
    }
}
