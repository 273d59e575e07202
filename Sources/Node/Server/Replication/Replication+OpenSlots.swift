// Tells replicas which slots are being moved with CLUSTER SETSLOT, so that the move survives a failover.
//
// The command travels in the replication stream, as in Valkey. So a replica knows that a slot is open before it sees a
// key leave or arrive.

internal import ApusCluster
internal import ApusEngine
internal import ApusStorage
internal import ApusSystem

extension Replication {
    /// A replica that has been silent for longer is not waited for.
    private static let longestLagSeconds: Int64 = 2
    /// The id of the wait. It is no client's, because the rest of a transaction must run even if its client has left.
    private static let openSlotsWait: Int64 = -2

    /// Sends `CLUSTER SETSLOT` with these arguments. A partition must be locked, so that no snapshot begins meanwhile.
    package func announceSetSlot(_ arguments: [String]) {
        let replicas = replicas
        // A replica of Redis would log an error. One that is not connected now may read the command later.
        guard replicas.isEmpty || replicas.contains(where: \.followsOpenSlots) else { return }
        storage.changeLog.append(words: ["CLUSTER", "SETSLOT"] + arguments)
    }

    /// Repeats all open slots for the replicas that get a snapshot. All partitions must be locked.
    func announceOpenSlots() {
        core.conditions.current.slotMap?.openSlots.setSlotArguments.forEach(announceSetSlot)
    }

    /// Calls `next` when the replicas that follow open slots have all that was sent, or at `deadline`.
    package func afterOpenSlotsArrive(until deadline: Int64, now: Int64, then next: @escaping @Sendable () -> Void) {
        let offset = storage.changeLog.endOffset
        let haveArrived: @Sendable () -> Bool = { [self] in
            let now = Clock.steadyMilliseconds()
            return replicas.allSatisfy {
                !$0.followsOpenSlots || $0.phase != .online || $0.offset >= offset
                    || $0.lag(at: now) > Self.longestLagSeconds
            }
        }
        guard !haveArrived() else { return next() }
        askForOffsets()
        storage.confirmationWaits.add(Self.openSlotsWait, until: deadline, now: now) { isLate in
            guard isLate || haveArrived() else { return false }
            next()
            return true
        }
    }
}
