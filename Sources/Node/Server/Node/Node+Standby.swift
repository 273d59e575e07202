// Serves the applier of a standby, which is a floor above this one.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
package import ApusSystem
internal import Synchronization

/// Thread: any. No call waits.
package protocol StandbyService: Sendable {
    /// Nil on a node that takes writes.
    var status: StandbyStatus? { get }
    /// False after a detachment, and while writes wait for the terms of the archive. A standby is told by `status`.
    var leads: Bool { get }
    /// Called at each tick of a node that has an archive or is a standby.
    func tick()
    /// Begins an order of `apus cluster`, unless it has begun already. Returns nil while it is under way.
    func outcome(ofOrder words: [String]) throws -> [String: String]?
    /// The users and roles that the leader lacks, each as the first two words of its line in an ACL file. Nil if no
    /// user of this side follows the leader.
    var ownAccessNames: Set<[UInt8]>? { get }
}

package struct StandbyStatus: Sendable {
    package let role: String
    package var source = ""
    /// By the clocks of the source, in Unix milliseconds.
    package var appliedTime: Int64?
    package var lagMilliseconds: Int64?
    package var copyCount = 0
    package var failure: String?

    package init(role: String) { self.role = role }
}

extension Node {
    package var standbyStatus: StandbyStatus? {
        if let service = standby.withLock({ $0 }) { return service.status }
        guard core.conditions.current.standby.isOn else { return nil }
        var status = StandbyStatus(role: "waiting")
        status.failure = "A node of the library cannot follow an archive. Run the standby with `apus server`."
        return status
    }

    /// Whether only a promotion lets this side take writes. A side that waits for its first copy needs none.
    package var needsPromotion: Bool {
        let conditions = core.conditions.current
        guard conditions.standby.isOn else { return false }
        guard [.absent, .joining, .leading].contains(conditions.standby.role) else { return true }
        // A primary without slots has no record.
        return conditions.slotMap.map { $0.isPrimary && !$0.hasSlots && $0.health == .ok } == true
    }

    /// Returns a connection that may run batches. In a cluster, it is a client of the gateway. Thread: any.
    package func connectApplier() throws(SystemError) -> Transport {
        let (near, far) = try Transport.pair()
        core.post(
            .performWithoutKeys { executor in
                guard let client = executor.worker.adoptInProcess(far).flatMap({ executor.worker.clients[$0] }) else {
                    return
                }
                (client.name, client.version) = (Array("standby-applier".utf8), 2)
                client.becomeApplier()
                if executor.core.isClusterEnabled { executor.worker.enterGateway(client) }
            },
            to: nextWorker()
        )
        return near
    }
}

extension Worker {
    /// Ends the waits that this side can no longer serve. A batch must not serve a client that waits to take an element,
    /// and no message of the leader arrives here. So subscribers are disconnected, and so are clients that cache keys.
    package func sendClientsToLeader() {
        let getsNoChanges = core.conditions.current.standby.role == .superseded
        for client in Array(clients.all) where !client.isClosed {
            executor.endWrite(of: client)
            let listens =
                (client.isSubscriber || client.tracking != nil || client.isTrackingTarget) && !client.isRemote
                && client.peer != .inProcess
            if listens || getsNoChanges { _ = unblock(client, error: Executor.roleChangeText) }
            guard listens, !client.isClosed else { continue }
            if case .postponed = client.suspension { close(client) } else { closeAfterReplies(client) }
        }
    }

    /// Called at each tick of the first worker.
    func tendStandby() {
        guard executor.standbyMode.isOn || executor.standbyMode.role != .absent || !configuration.archive.url.isEmpty
        else { return }
        node.standby.withLock { $0 }?.tick()
    }
}
