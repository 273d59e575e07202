// Keeps the `RecoveryRecord`s of one node: it notices a shard that goes on without its data, and raises a lowered write
// quorum. It has no clock, thread or file.

package import ApusCluster

package struct RecoveryWatch: Sendable {
    package typealias Changes = [SharedKey: [UInt8]?]

    package struct Facts: Sendable {
        package enum Role: Sendable {
            case replica(hasCopiedPrimary: Bool)
            /// A primary with slots that refuses clients, such as one that waits for its replicas after a restart.
            case waiting
            case serving(SlotSet)
            case spare
        }

        package var role: Role
        /// A recovery restores all keys of these.
        package var recoveringSlots = SlotSet()
        /// False if the node may never have had a change that its files could lack.
        package var expectsFiles = true
        /// Whether a silent replica may still bring the data, and would then take over.
        package var hasLateCopies = false
        package var configuredQuorum = 0
        /// The replicas that have caught up.
        package var followerCount = 0
        package var (logicalTime, unixMilliseconds) = (Int64(1), Int64(1))

        package init(_ role: Role) { self.role = role }
    }

    private let node: NodeID
    private let (blankKey, quorumKey): (SharedKey, SharedKey)
    /// The last logical time at which this node did not serve. Later times of the archive may have the empty shard.
    private var idleTime: Int64
    /// The loss that a late replica would undo.
    private var doubtfulLoss: SharedKey?

    package init(of node: NodeID, logicalTime: Int64) {
        (self.node, idleTime) = (node, logicalTime)
        (blankKey, quorumKey) = (RecoveryRecord.blankKey(of: node), RecoveryRecord.quorumKey(of: node))
    }

    /// To be saved before the node creates new data files, which would hide the loss at its next start.
    package var blankStart: Changes { [blankKey: []] }

    package func isFor(_ id: NodeID) -> Bool { id == node }

    /// Whether the node has started without its data, and has neither served nor copied a primary since.
    package func isBlank(in table: SharedTable) -> Bool { table[blankKey]?.value != nil }

    package func hasWork(in table: SharedTable) -> Bool {
        doubtfulLoss != nil || isBlank(in: table) || table[quorumKey]?.value != nil
    }

    /// Called at each tick while it has work.
    package mutating func changes(to table: SharedTable, _ facts: Facts) -> Changes {
        var changes = Changes()
        if let key = doubtfulLoss, !facts.hasLateCopies {
            if case .replica = facts.role { changes[key] = .some(nil) }
            if case .waiting = facts.role {} else { doubtfulLoss = nil }
        }
        if isBlank(in: table) { followBlankStart(facts, &changes) }
        if let lowered = table.loweredQuorum(of: node) { raise(lowered, facts, &changes) }
        assert(changes.keys.allSatisfy { $0.kind == .recovery }, "no other entry changes")
        return changes
    }

    private mutating func followBlankStart(_ facts: Facts, _ changes: inout Changes) {
        switch facts.role {
        case .waiting, .replica(hasCopiedPrimary: false): return idleTime = facts.logicalTime
        case .spare, .replica: break
        case .serving(let slots):
            guard facts.expectsFiles, case let lost = slots.subtracting(facts.recoveringSlots), !lost.isEmpty else {
                break
            }
            let loss = DataLoss(of: lost, on: node, logicalTime: idleTime, unixMilliseconds: facts.unixMilliseconds)
            changes[loss.key] = loss.value
            doubtfulLoss = facts.hasLateCopies ? loss.key : nil
        }
        changes[blankKey] = .some(nil)
    }

    /// The quorum never falls again by itself, because that would end its promise in silence.
    private func raise(_ lowered: Int, _ facts: Facts, _ changes: inout Changes) {
        if case .replica(hasCopiedPrimary: true) = facts.role { return changes[quorumKey] = .some(nil) }
        if max(lowered, facts.followerCount) >= facts.configuredQuorum {
            changes[quorumKey] = .some(nil)
        } else if facts.followerCount > lowered {
            changes[quorumKey] = Array("\(facts.followerCount)".utf8)
        }
    }
}
