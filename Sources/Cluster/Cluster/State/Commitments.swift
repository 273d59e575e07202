// The part of nodes.conf that must be saved before anyone learns of it (docs/internals/sick-nodes.md).
//
// The rest of the file is what the node has heard, or has given up. After a crash, the members tell it that again.

package struct Commitments: Sendable {
    private let names: (node: NodeID, shard: ShardID)
    /// Nil on a replica.
    private let configEpoch: UInt64?
    private let slots: SlotSet
    private let openSlots: Set<Int>
    /// The names of the offers and of the imports.
    private let transfers: Set<NodeID>
    private let offersRole: Bool
    private let doubtsData: Bool
    private let timeouts: TimeoutRecord
    private let authoredRoll: VoterRoll?
    private let promise: Promise?

    package init(_ state: ClusterState) {
        let (own, record, copies) = (state.myself, state.handOverRecord, state.restart.record(state.core))
        names = (own.id, own.shard)
        (configEpoch, slots) = (own.isPrimary ? own.configEpoch : nil, own.slots)
        openSlots = own.isPrimary ? Set(state.core.slots.migrating.keys).union(state.core.slots.importing.keys) : []
        transfers = Set((record.offers + record.imports).map(\.name))
        offersRole = record.offersRole
        doubtsData = record.lacksChanges || copies.hasGoneBack || !copies.lateCopies.isEmpty
        timeouts = state.core.timeoutRecord
        authoredRoll = state.core.epochs.lastWon == state.nodes.roll.epoch ? state.nodes.roll : nil
        promise = state.core.autopilotRecord.promise
    }

    /// Whether a node that crashed and went back to `saved` would break its word.
    package func exceed(_ saved: Commitments) -> Bool {
        let claimsMore =
            configEpoch != nil && configEpoch != saved.configEpoch || !slots.subtracting(saved.slots).isEmpty
        let movesMore = !openSlots.isSubset(of: saved.openSlots) || !transfers.isSubset(of: saved.transfers)
        let waitsLonger =
            timeouts.lease ?? .zero > saved.timeouts.lease ?? .zero
            || timeouts.longest ?? .zero > saved.timeouts.longest ?? .zero
        return names != saved.names || claimsMore || movesMore || waitsLonger || offersRole && !saved.offersRole
            || doubtsData && !saved.doubtsData || authoredRoll != nil && authoredRoll != saved.authoredRoll
            || promise != nil && promise != saved.promise
    }
}

extension ClusterEffect {
    /// Whether this effect must wait for an earlier save even without new `Commitments`: a request for votes, a vote, or
    /// the confirmation of a roll.
    package var reliesOnSave: Bool {
        guard case .send(let bytes, _) = self, let message = try? BusMessage(decoding: bytes[...]) else { return false }
        return switch message.body {
        case .authRequest, .authAck: true
        case .module(let content): RollMessage(content)?.results != nil
        default: false
        }
    }
}
