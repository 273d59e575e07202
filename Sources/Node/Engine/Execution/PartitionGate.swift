// Decides how long a command waits for busy partitions. `Executor+Taking` locks them.

/// Thread: the worker's.
struct PartitionGate {
    /// How long to wait for busy partitions.
    enum WaitMode {
        case none
        /// As long as most commands take.
        case short
        /// Until the partitions are free, unless a script stalls its worker.
        case endless
    }

    /// Whether commands must lock partitions or check the owners of slots.
    let mustTake: Bool
    /// How often in a row the worker has spun for a partition in vain. It then stops spinning until a lock succeeds,
    /// because the other worker runs a slow command or has lost its core.
    private var failedSpinCount = 0

    /// After this many attempts, which take a second or more, a command that needs several partitions keeps the free
    /// ones locked and waits for the busy ones. Otherwise it might never run. Meanwhile, the worker's other clients
    /// also wait.
    private static let mostAttempts = 1000

    init(mustTake: Bool) { self.mustTake = mustTake }

    /// Returns how long the next attempt of a session's command may wait.
    func waitMode(for session: Session, partitionCount: Int, isLoading: Bool, isStalled: Bool) -> WaitMode {
        // While data are loaded, some partition is locked nearly always, but each only for about a millisecond.
        let mostAttempts = isLoading ? 1 : Self.mostAttempts
        return switch session.busyCount {
        case 0 where failedSpinCount < 2: .short
        case mostAttempts... where partitionCount > 1 && !isStalled: .endless
        default: .none
        }
    }

    mutating func noteFailure(of session: Session, partitionCount: Int, after mode: WaitMode) {
        // Attempts for one partition must not add up, because `moveHold` does not reset the count.
        session.busyCount = partitionCount > 1 ? session.busyCount + 1 : 1
        if mode == .short { failedSpinCount += 1 }
    }

    mutating func noteSuccess(of session: Session) { (session.busyCount, failedSpinCount) = (0, 0) }
}
