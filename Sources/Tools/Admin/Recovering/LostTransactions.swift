// The transactions across shards that the loss of some slots has interrupted or torn.

package import ApusCluster
internal import ApusEngine
package import ApusTransactions

package struct LostTransactions: Sendable {
    /// All that are known and still needed: those of lost homes for the nodes that are left, and the other way round.
    package private(set) var decisions: [TransactionID: CommitDecision] = [:]
    /// The intents of the nodes that are left, whose home is lost.
    package private(set) var orphans: [TransactionID: Intent] = [:]
    private let slots: SlotSet
    /// The committed ones of which a part is missing, with the known keys of another part.
    private var torn: [TransactionID: [[UInt8]]] = [:]
    /// Whether the log of a shard that is left has a hole at the time of the loss.
    package var lacksLog = false

    /// At first, the source counts as having no part of the open transactions.
    package init(of slots: SlotSet, open: [Record]) {
        self.slots = slots
        for record in open {
            if case .intent(let intent) = record, slots.contains(intent.homeSlot) { orphans[intent.id] = intent }
            if case .decision(let decision) = record { note(decision) }
        }
    }

    /// Notes a decision that stays valid: its home is left, or the source has the home's part.
    ///
    /// - Parameter keys: those that the home has changed.
    package mutating func note(_ decision: CommitDecision, keys: [[UInt8]] = []) {
        let hasLostPart =
            !slots.contains(decision.homeSlot) && decision.writeSets.contains { slots.contains($0.participant.slot) }
        if hasLostPart || orphans[decision.id] != nil { decisions[decision.id] = decision }
        if hasLostPart, torn[decision.id]?.isEmpty != false { torn[decision.id] = keys }
    }

    /// Notes that a shard that is left has committed its part, and that the home of the transaction is lost.
    package mutating func noteCommit(of intent: Intent) { torn[intent.id] = intent.keys.map(\.bytes) }

    /// Gives keys to the torn transactions of which none is known.
    package mutating func addKeys(_ keys: [TransactionID: [[UInt8]]]) {
        for (id, known) in torn where known.isEmpty { torn[id] = keys[id] ?? [] }
    }

    /// Notes that the source has the lost parts of a transaction.
    package mutating func noteWhole(_ id: TransactionID) { torn[id] = nil }

    var plan: [String] {
        let (decided, undecided) = (
            orphans.keys.filter { decisions[$0] != nil }, orphans.keys.filter { decisions[$0] == nil }
        )
        return
            (decided.isEmpty
            ? []
            : ["Commit \(counted(decided.count, "open transaction")) that a lost shard has decided: \(names(decided))."])
            + (undecided.isEmpty
                ? []
                : [
                    "Abort \(counted(undecided.count, "open transaction")) whose decision is lost or was never made: \(names(undecided))."
                ])
    }

    var remarks: [String] {
        var remarks =
            lacksLog
            ? [
                "The list of transactions that lose a part may be incomplete, because the log of another shard has a hole."
            ] : []
        guard !torn.isEmpty else { return remarks }
        remarks.append(
            "The part of a lost shard is missing in \(counted(torn.count, "committed transaction")): \(names(Array(torn.keys)))."
        )
        // The log does not tell a run of a pipeline from a MULTI.
        guard torn.values.contains(where: { $0.count > 1 }) else { return remarks }
        return remarks + [
            "One such transaction can hold many commands of a pipeline, each of which loses its part. So as a list of "
                + "commands, this is incomplete."
        ]
    }

    private func names(_ ids: [TransactionID]) -> String {
        let shown = ids.sorted().prefix(20).map { id in
            let keys = (orphans[id]?.keys.map(\.bytes) ?? torn[id] ?? []).map { "\(Key(database: 0, name: $0))" }
            let list = listed(Array(keys.prefix(3)), total: keys.count)
            return keys.isEmpty ? "\(id)" : "\(id) (with the \(keys.count == 1 ? "key" : "keys") \(list))"
        }
        return listed(shown, total: ids.count)
    }
}
