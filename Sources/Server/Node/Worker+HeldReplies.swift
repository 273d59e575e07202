// Holds replies back until the disk (`appendfsync always`) or enough replicas (`replica-write-quorum`) have all changes
// that the replies may depend on.

internal import Configuration
internal import Engine
internal import Protocol
internal import Synchronization

extension Worker {
    /// Whether replies must wait now.
    ///
    /// - Parameter usesData: whether any of the replies answers a command with `Command.usesData`. Other replies, such
    ///   as that of PING,
    ///   do not wait for replicas: a replica could not connect otherwise.
    func mustHoldReplies(usesData: Bool) -> Bool {
        guard mayHoldReplies else { return false }
        let waitsForDisk = !isDiskFailing && node.storage.appendOnlyFile.holdsReplies
        return waitsForDisk || usesData && node.replication.writeQuorum.isMissing(node.storage.changeLog)
    }

    /// Keeps the pending replies of a client until the changes before them are safe.
    ///
    /// - Parameters:
    ///   - usesData: as for `mustHoldReplies`. If it is false, the replies wait only for the disk.
    ///   - followsOthers: whether older replies were pending before.
    func hold(_ client: Client, usesData: Bool, followsOthers: Bool) {
        // A replica holds replies only for its disk.
        let waitsForReplicas = usesData && node.replication.writeQuorum.isMissing(node.storage.changeLog)
        let log = waitsForReplicas ? node.storage.changeLog.lastChangeOffset : client.held?.logOffset ?? 0
        let file =
            node.storage.appendOnlyFile.holdsReplies
            ? node.storage.appendOnlyFile.endOffset : client.held?.fileOffset ?? 0
        if client.held == nil {
            heldClients.append(client)
            client.held = HeldReplies(
                fileOffset: file,
                logOffset: log,
                deadline: executor.now + Int64(configuration.replicaWriteQuorumMilliseconds),
                followsOthers: followsOthers
            )
        } else {
            client.held?.fileOffset = file
            client.held?.logOffset = log
        }
        node.replication.writeQuorum.askReplicas(node.replication)
    }

    /// Whether the replies of a waiting client may leave.
    var canReleaseReplies: Bool { @inline(__always) get { !heldClients.isEmpty && mayReleaseAny() } }

    private func mayReleaseAny() -> Bool {
        // The disk confirms the changes in their order. Replies that wait only for the disk may overtake others.
        node.replication.writeQuorum.isOn ? heldClients.contains(where: mayRelease) : mayRelease(heldClients[0])
    }

    private func mayRelease(_ client: Client) -> Bool {
        guard let held = client.held else { return true }
        let isOnDisk = isDiskFailing || held.fileOffset <= node.storage.appendOnlyFile.syncedOffset
        return isOnDisk && node.replication.writeQuorum.hasConfirmed(held.logOffset)
    }

    /// Sends the replies that need not wait any more.
    func releaseReplies() {
        // Another node may have replaced this one, without the last changes.
        guard !node.replication.writeQuorum.isOn || !executor.hasLeaseEnded else {
            return abandonReplies(of: heldClients)
        }
        // Each client is examined only once, because other threads may confirm more changes meanwhile.
        var released: [Client] = []
        heldClients.removeAll { client in
            guard client.isClosed || mayRelease(client) else { return false }
            released.append(client)
            return true
        }
        for client in released where !client.isClosed {
            client.held = nil
            continueServing(client)
        }
    }

    /// Disconnects the clients that have waited too long for replicas, or whose changes may be lost because another node
    /// has replaced this one. Called at every tick.
    func checkHeldReplies() {
        guard !heldClients.isEmpty else { return }
        node.replication.writeQuorum.askReplicas(node.replication, isRepeated: true)
        let isReplaced = core.conditions.current.isReplica || executor.hasLeaseEnded
        abandonReplies(
            of: heldClients.filter { client in
                guard let held = client.held, !node.replication.writeQuorum.hasConfirmed(held.logOffset) else {
                    return false
                }
                return isReplaced || held.deadline <= executor.now
            }
        )
    }

    /// Learns whether the append-only file can be written. If not, all clients with held replies are disconnected,
    /// since nobody knows whether their changes will be saved.
    func diskStateDidChange() {
        isDiskFailing = node.storage.appendOnlyFile.status.withLock { $0.writeError != nil }
        guard isDiskFailing, !heldClients.isEmpty else { return }
        node.log.warning("\(heldClients.count) clients are disconnected, because their changes cannot be saved")
        heldClients.forEach(close)
        heldClients = []
    }

    /// Drops the held replies and closes the connections. Sends an error first, unless older replies were pending.
    private func abandonReplies(of clients: [Client]) {
        // The descriptors of clients that were closed meanwhile may belong to new connections.
        let clients = clients.filter { !$0.isClosed }
        heldClients.removeAll(where: \.isClosed)
        guard !clients.isEmpty else { return }
        node.log.warning("\(clients.count) clients are disconnected, because too few replicas have their changes")
        for client in clients {
            if client.held?.followsOthers == false {
                client.discardOutput()
                Self.unconfirmed.withBytes { client.keep($0) }
                client.held = nil
                flush(client)
            }
            close(client)
        }
        heldClients.removeAll(where: \.isClosed)
    }

    private static let unconfirmed = Array(
        "-NOQUORUM Too few replicas have confirmed the last changes. They may or may not be lost.\r\n".utf8
    )
}
