// The terms of an election, which a candidate sends before its request for votes (docs/internals/hand-over.md).

/// Slots that the winner of an election takes from another shard.
public struct SlotTransfer: Equatable, Sendable {
    /// The name of the migration.
    public let name: NodeID
    public let slots: SlotSet
    /// The config epoch in which the owner has offered the slots.
    public internal(set) var sourceEpoch: UInt64
    /// The replication offset from which the nodes of the target's shard have all keys of the slots.
    public let keysEnd: UInt64

    public init(name: NodeID, slots: SlotSet, sourceEpoch: UInt64, keysEnd: UInt64 = 0) {
        (self.name, self.slots, self.sourceEpoch, self.keysEnd) = (name, slots, sourceEpoch, keysEnd)
    }
}

struct ElectionTerms: Equatable, Sendable {
    enum Reason: String, Sendable {
        /// The candidate's primary is dead.
        case failure
        /// Its primary has paused for CLUSTER FAILOVER.
        case offer
        /// Its primary has restarted, and may lack changes.
        case lostData
        /// CLUSTER FAILOVER FORCE.
        case force
        /// The candidate is a primary, and wants a new epoch.
        case renewal
    }

    let epoch: UInt64
    let reason: Reason
    let shard: ShardID
    let transfers: [SlotTransfer]
    /// The newest config epochs of slot owners that the candidate knows, so that voters can send the claims it lacks.
    let knownEpochs: [UInt64]
    /// The transfers to this shard that the candidate leaves to their source, because it lacks their keys.
    var declined: [NodeID] = []

    /// The greatest length of `knownEpochs`.
    static let knownEpochLimit = 32

    /// Whether the candidate's primary may still serve clients under a lease that the voter must respect.
    var waitsForLeaseOfPrimary: Bool { reason == .failure }
}

/// The flags of a packet header that only Apus uses.
package struct HandOverFlags: OptionSet, Equatable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The sender decides hand-overs by a majority.
    static let isCapable = HandOverFlags(rawValue: 0x01)
    /// The sender has asked for votes, and may still win.
    static let isCandidate = HandOverFlags(rawValue: 0x02)
    /// This AUTH_REQUEST counts only together with its `ElectionTerms`.
    static let hasTerms = HandOverFlags(rawValue: 0x04)
    /// This PONG is no contact for the receiver's `Lease`.
    static let withholdsLease = HandOverFlags(rawValue: 0x08)
    /// The sender is a primary that may have lost changes, and offers its role to its replicas.
    static let yields = HandOverFlags(rawValue: 0x10)
    /// The receiver of this PONG has a rival, and must renew its epoch.
    static let knowsRival = HandOverFlags(rawValue: 0x20)
    /// The sender has a `VoterRoll` that names the voters.
    static let hasRoll = HandOverFlags(rawValue: 0x40)
    /// The sender has `cluster-voters all`, and is not leaving.
    static let wantsToVote = HandOverFlags(rawValue: 0x80)
}
