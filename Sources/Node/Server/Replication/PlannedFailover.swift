// A planned failover: this primary waits until a replica has all changes, and then exchanges the roles with it.

internal import ApusEngine
internal import ApusStorage
package import ApusSystem

package struct PlannedFailover: Sendable {
    package enum Step: String, Sendable {
        case waitsForReplica = "waiting-for-sync"
        /// The replica was asked to become the primary.
        case asksReplica = "failover-in-progress"
    }

    /// The replica that becomes the primary; nil for the first one that has all changes.
    package var target: SocketAddress?
    /// In steady milliseconds; nil for none.
    let deadline: Int64?
    /// Whether the replica becomes the primary at the deadline, even if it lacks changes.
    let isForced: Bool
    package var step = Step.waitsForReplica

    package init(to target: SocketAddress?, deadline: Int64?, isForced: Bool) {
        self.target = target
        self.deadline = deadline
        self.isForced = isForced
    }
}

extension Replication {
    /// Continues a failover when a replica has all changes, or when its time is over. Called several times per second.
    func continueFailover(_ executor: Executor) {
        guard let failover, failover.step == .waitsForReplica else { return }
        let now = executor.now
        // Long commands that began before writes were paused may still change data. Only after them is the offset final.
        var offset = Int64.max
        _ = executor.withAllValues { offset = storage.changeLog.endOffset }
        let ready = replicas.first { replica in
            replica.phase == .online && replica.offset >= offset
                && failover.target ?? replica.address == replica.address
        }
        let isLate = failover.deadline.map { $0 <= now } ?? false
        guard let target = ready?.address ?? (isLate && failover.isForced ? failover.target : nil) else {
            guard isLate else { return }
            log.warning("Replica never caught up before timeout. FAILOVER is aborted.")
            return endFailover(returnsToPrimary: false)
        }
        let reason =
            ready == nil
            ? "FAILOVER to \(target.description) time out exceeded" : "Failover target \(target.description) is synced"
        log.notice("\(reason), failing over.")
        setFailoverStep(.asksReplica)
        follow(target, asksForPromotion: true)
    }

    /// Ends the failover and its pause of writes.
    ///
    /// - Parameter returnsToPrimary: whether this node becomes a primary again if the replica was asked already.
    package func endFailover(returnsToPrimary: Bool) {
        guard let ended = takeFailover() else { return }
        if returnsToPrimary, ended.step == .asksReplica { follow(nil) }
        core.endPause(for: .failover)
    }
}
