// Keeps new intents and decisions away from slots that are about to move, and from a backup that begins.

public import ApusCluster
internal import Synchronization

struct Barriers {
    /// By the names of their migrations.
    fileprivate var closedSlots: [NodeID: SlotSet] = [:]
    /// A slot that CLUSTER SETSLOT waits for, and until when.
    fileprivate var vacated: (slot: Int, end: Int64)?
    /// When the hold of each backup ends, by its session.
    fileprivate var holds: [Int64: Int64] = [:]

    func closes(_ locks: LockSet) -> Bool { closedSlots.values.contains { locks.touches($0) } }
    func closes(slot: Int) -> Bool { !closedSlots.isEmpty && closedSlots.values.contains { $0.contains(slot) } }
    func holdsDecisions(at now: Int64) -> Bool { holds.values.contains { now < $0 } }

    func allowsHome(in slot: Int, at now: Int64) -> Bool {
        !closedSlots.values.contains { $0.contains(slot) }
            && !(vacated.map { $0.slot == slot && now < $0.end } ?? false)
    }
}

extension TransactionTable {
    /// Lets slots take no new records until `reopen`. Returns whether they have none left.
    public func close(_ slots: SlotSet, for migration: NodeID) -> Bool {
        state.withLock { state in
            state.barriers.closedSlots[migration] = slots
            return !state.prepared.values.contains {
                $0.locks.touches(slots)
            }
                && !state.home.decisions.values.contains { slots.contains($0.homeSlot) }
        }
    }

    public func reopen(after migration: NodeID) { state.withLock { $0.barriers.closedSlots[migration] = nil } }

    /// Makes another slot the home slot for the next second. Returns whether no decision names `slot`.
    public func vacate(_ slot: Int, at now: Int64) -> Bool {
        state.withLock { state in
            state.barriers.vacated = (slot, now + 1000)
            return !state.home.decisions.values.contains { $0.homeSlot == slot }
        }
    }

    /// Makes no new decision before `end`, or ends the session's hold if that is not in the future.
    ///
    /// - Returns: the number of open decisions, and of all that this run has made.
    public func holdDecisions(until end: Int64, for session: Int64, at now: Int64) -> (open: Int, total: Int) {
        state.withLock { state in
            state.barriers.holds[session] = end
            state.barriers.holds = state.barriers.holds.filter { now < $0.value }
            return (state.home.decisions.count, state.home.decisionCount)
        }
    }
}

extension LockSet {
    fileprivate func touches(_ set: SlotSet) -> Bool { hasAllSlots || slots.contains(where: set.contains) }
}
