// Finds the records that an entry node has left open, and shows all of them to an operator.

internal import ApusCluster
internal import Synchronization

/// An open transaction, as CLUSTER TRANSACTIONS shows it.
public struct OpenTransaction: Sendable {
    public let id: TransactionID
    /// `reserved`, `held` or `decided`.
    public let state: String
    public let ageMilliseconds: Int64
    public let keyCount: Int
    public let slots: String
    public let waitsFor: String
}

public struct TransactionFigures: Sendable {
    public let preparedCount: Int
    public let decisionCount: Int
    public let waitingCount: Int
    /// The records that `Recovery` has closed.
    public let recoveredCount: Int
    public let oldestMilliseconds: Int64
    /// Whether keys are still locked although `Recovery` has had time to free them.
    public let hasStuckKeys: Bool
}

extension TransactionTable {
    /// The pause before `Recovery` tries a record again.
    private static let retryMilliseconds: Int64 = 200
    private static let findingMilliseconds: Int64 = 2000

    /// Called about ten times per second while the transaction table is active.
    ///
    /// - Returns: the held prepared transactions that have had their time, and the work for `Recovery`.
    public func tick(at now: Int64) -> (overdue: [PreparedTransaction], inDoubt: [Recovery.InDoubt]) {
        change { state in
            state.idleTickCount += 1
            state.lockQueue.dropAbsentWaiters(at: now)
            state.findStuckTransactions(at: now)
            if !state.keptReplies.isEmpty { state.keptReplies.dropOld(at: now) }
            let due = state.prepared.values.filter { $0.dueTime <= now }.sorted { $0.intent.id < $1.intent.id }
            // After the loss of its home, a participant can have the decision itself.
            var inDoubt = due.filter { $0.heldUnder == nil && state.home.decisions[$0.intent.id] == nil }.map {
                Recovery.InDoubt(id: $0.intent.id, homeSlot: $0.intent.homeSlot, isDecidedHere: false)
            }
            for transaction in inDoubt { state.prepared[transaction.id]?.dueTime = now + Self.retryMilliseconds }
            for (id, open) in state.home.decisions.filter({ $0.value.dueTime <= now }).sorted(by: { $0.key < $1.key }) {
                inDoubt.append(Recovery.InDoubt(id: id, homeSlot: open.homeSlot, isDecidedHere: true))
                state.home.postpone(id, until: now + Self.retryMilliseconds)
            }
            return (due.filter { $0.heldUnder != nil }, inDoubt)
        }
    }

    /// Returns the stuck intents whose decision cannot come any more, because an operator has made this node forget all
    /// nodes of their home. The next owner of the home slot would abort them, too.
    func intentsWithForgottenHome(under map: SlotMap) -> [PreparedTransaction] {
        state.withLock { state in
            var found: [PreparedTransaction] = []
            for prepared in state.prepared.values.filter({ $0.heldUnder == nil && ($0.isStuck || $0.homeShard.isEmpty) }
            ) {
                if let owner = map.owner(of: prepared.intent.homeSlot) {
                    state.prepared[prepared.intent.id]?.homeShard = map.members.filter {
                        $0.primary ?? $0.index == owner
                    }.map(\.id)
                } else if !prepared.homeShard.isEmpty, prepared.homeShard.allSatisfy({ map.index(of: $0) == nil }) {
                    found.append(prepared)
                }
            }
            return found.filter { state.home.decisions[$0.intent.id] == nil }.sorted { $0.intent.id < $1.intent.id }
        }
    }

    public func noteRecovery() { state.withLock { $0.recoveredCount += 1 } }

    public func figures(at now: Int64) -> TransactionFigures {
        state.withLock { state in
            let starts = state.prepared.values.map(\.start) + state.home.decisions.values.map(\.start)
            return TransactionFigures(
                preparedCount: state.prepared.count,
                decisionCount: state.home.decisions.count,
                waitingCount: state.lockQueue.waitingCount + state.stuck.waitingCount,
                recoveredCount: state.recoveredCount,
                oldestMilliseconds: max(0, now - (starts.min() ?? now)),
                hasStuckKeys: state.prepared.values.contains {
                    now - $0.start >= Self.findingMilliseconds && $0.looksStuck(at: now)
                }
            )
        }
    }

    /// The oldest comes first.
    public func openTransactions(at now: Int64) -> [OpenTransaction] {
        let (prepared, decisions) = state.withLock { ($0.prepared, $0.home.decisions) }
        let reserved = prepared.map { id, open in
            OpenTransaction(
                id: id,
                state: open.heldUnder == nil ? "reserved" : "held",
                ageMilliseconds: max(0, now - open.start),
                keyCount: max(Set(open.intent.keys).count, Set(open.locks.hashes).count),
                slots: open.locks.hasAllSlots ? "all" : SlotSet(open.locks.slots).description,
                waitsFor: open.heldUnder == nil
                    ? "the decision of the owner of slot \(open.intent.homeSlot)" : "its entry node"
            )
        }
        let decided = decisions.map { id, open in
            let slots = SlotSet(open.decision?.writeSets.map(\.participant.slot) ?? [])
            return OpenTransaction(
                id: id,
                state: "decided",
                ageMilliseconds: max(0, now - open.start),
                keyCount: 0,
                slots: "\(open.homeSlot)",
                waitsFor: slots.isEmpty ? "its own commands" : "the confirmation of the owners of slots \(slots)"
            )
        }
        return (reserved + decided).sorted { $0.ageMilliseconds > $1.ageMilliseconds }
    }
}
