// Holds replies back until the disk (`appendfsync always`) or enough replicas (`replica-write-quorum`) have all changes
// that the replies may depend on. The messages of a commit across shards wait for the same (`MessageQueue`).

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
package import ApusEngine
internal import ApusGateway
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension Node {
    /// The age of the oldest open call for the append-only file, or for the spool, which gets each change first. Thread: any.
    var appendOnlyWaitMilliseconds: Int64 {
        max(lifecycle.diskWaits.milliseconds(for: .appendOnlyFile), lifecycle.diskWaits.milliseconds(for: .spool))
    }

    var isAppendOnlyFileStalling: Bool { appendOnlyWaitMilliseconds >= 1000 }
}

extension Worker {
    /// Whether replies must wait now.
    ///
    /// - Parameter content: replies without any, such as MOVED or that of PING, do not wait for replicas. A replica could
    ///   not connect otherwise.
    @inline(__always)
    func mustHoldReplies(with content: @autoclosure () -> ReplyContent) -> Bool {
        replyGate.isOn && isUnsafe(content())
    }

    /// The changes of a replica are safe on its primary.
    package var hasUnsavedChanges: Bool {
        replyGate.isDiskFailing && configuration.savesEachChange && !core.conditions.current.isReplica
    }

    private func isUnsafe(_ content: ReplyContent) -> Bool {
        // An administrator must be able to look at a node whose disk hangs.
        let waitsForDisk =
            !replyGate.isDiskFailing && node.storage.appendOnlyFile.holdsReplies
            && (!content.isEmpty || !node.isAppendOnlyFileStalling)
        return waitsForDisk || unconfirmedOffset(for: content) != nil
    }

    /// The offset that the replicas must confirm before replies leave; nil if these need not wait for them.
    ///
    /// Replies about caches alone never wait, and replies about data alone do not wait for the changes of caches.
    private func unconfirmedOffset(for content: ReplyContent) -> Int64? {
        guard content.contains(.data) else { return nil }
        let log = node.storage.changeLog
        let offset = content.contains(.caches) ? log.lastChangeOffset : log.lastDataChangeOffset
        return node.replication.writeQuorum.isMissing(upTo: offset) ? offset : nil
    }

    /// Whether the late reply of a command only says that this node has lost the slot or cannot serve it, or answers an
    /// administrator on a node without slots, as after CLUSTER RESET.
    func showsNoData(_ reply: ReplyBuffer, to client: Client) -> Bool {
        if [.moved, .clusterDown].contains(reply.unsent.errorKind) { return true }
        if reply.count == RemoteSession.readyNotice.count, reply.unsent.array == RemoteSession.readyNotice {
            return true
        }
        return client.lastCommand?.flags.contains(.admin) == true && core.conditions.current.slotMap?.hasSlots == false
    }

    /// Keeps the pending replies of a client until the changes before them are safe.
    ///
    /// - Parameter followsOthers: whether older replies were pending before.
    func hold(_ client: Client, with content: ReplyContent, followsOthers: Bool) {
        // A replica holds replies only for its disk.
        let log = unconfirmedOffset(for: content)
        let file = node.storage.appendOnlyFile.holdsReplies ? node.storage.appendOnlyFile.endOffset : nil
        let deadline = executor.now + Int64(configuration.replicaWriteQuorumMilliseconds)
        replyGate.hold(client, fileOffset: file, logOffset: log, deadline: deadline, followsOthers: followsOthers)
        if !content.isEmpty { client.held?.usesKeys = true }
        node.replication.writeQuorum.askReplicas(node.replication, upTo: log ?? 0)
    }

    /// Whether the replies of a waiting client may leave.
    var canReleaseReplies: Bool { @inline(__always) get { !replyGate.isEmpty && mayReleaseAny() } }

    private func mayReleaseAny() -> Bool {
        replyGate.canRelease(
            syncedOffset: node.storage.appendOnlyFile.syncedOffset,
            hasQuorum: node.replication.writeQuorum.isOn,
            isConfirmed: { node.replication.writeQuorum.hasConfirmed($0) },
            awaitsOnlyQuorum: { if $0.timer.isOpen, $0.timer.part == .disk { time($0, as: .quorum) } }
        )
    }

    /// Sends the replies that need not wait any more.
    func releaseReplies() {
        // Another node may have replaced this one, without the last changes.
        if node.replication.writeQuorum.isOn, executor.hasLeaseEnded { abandonReplies(of: replyGate.clientsUsingKeys) }
        let released = replyGate.takeReleased(syncedOffset: node.storage.appendOnlyFile.syncedOffset) {
            node.replication.writeQuorum.hasConfirmed($0)
        }
        for client in released where !client.isClosed {
            client.held = nil
            if client.timer.isOpen { timeWait(of: client) }
            continueServing(client)
        }
    }

    package var openCommitPoint: CommitPoint? {
        let (log, file) = (node.storage.changeLog, node.storage.appendOnlyFile)
        guard file.holdsReplies || node.replication.writeQuorum.isMissing(upTo: log.lastDataChangeOffset) else {
            return nil
        }
        let deadline = executor.now + Int64(configuration.replicaWriteQuorumMilliseconds)
        return CommitPoint(logOffset: log.lastDataChangeOffset, fileOffset: file.endOffset, deadline: deadline)
    }

    /// Unlike a reply, a message goes on waiting for a disk that has failed, and for replicas that are late.
    package func safety(of point: CommitPoint) -> CommitSafety {
        let (file, quorum) = (node.storage.appendOnlyFile, node.replication.writeQuorum)
        let isSaved = !file.holdsReplies || file.syncedOffset >= point.fileOffset
        // Without its lease, this node may have a successor that lacks the commit.
        let isConfirmed = quorum.hasConfirmed(point.logOffset) && !(quorum.isOn && executor.hasLeaseEnded)
        // The role is read last, because the offsets of a replica prove nothing.
        let conditions = core.conditions.current
        guard !conditions.isReplica, conditions.slotMap?.isPrimary == true else { return .lost }
        return isSaved && isConfirmed ? .safe : .open
    }

    var canReleaseMessages: Bool {
        @inline(__always) get { core.messageGate.isClosed && executor.broker.canReleaseMessages }
    }

    /// Disconnects the clients that have waited too long for replicas, or whose changes may be lost because another node
    /// has replaced this one. Called at every tick.
    func checkHeldReplies() {
        guard !replyGate.isEmpty else { return }
        node.replication.writeQuorum.askReplicas(node.replication, isRepeated: true)
        let isReplaced = core.conditions.current.isReplica || executor.hasLeaseEnded
        let overdue = replyGate.overdueClients(at: isReplaced ? .max : executor.now) {
            node.replication.writeQuorum.hasConfirmed($0)
        }
        abandonReplies(of: overdue)
        if node.isAppendOnlyFileStalling { abandonUnsavedReplies(isReplaced: isReplaced) }
    }

    /// As in Redis, a client of a primary waits for a disk without a limit. A client of the gateway must not, because its
    /// connection also serves the other shards.
    private func abandonUnsavedReplies(isReplaced: Bool) {
        let waiting = replyGate.clients(waitingBeyond: node.storage.appendOnlyFile.syncedOffset)
        for client in waiting where !client.isClosed && !client.sendsChanges && !client.isReplica {
            guard isReplaced || client.isRemote && client.held?.deadline ?? .max <= executor.now else { continue }
            closeUnconfirmed(client, because: Self.unsavedText)
        }
        replyGate.removeClosed()
    }

    /// Learns whether the append-only file can be written. If not, all clients with held replies are disconnected,
    /// since nobody knows whether their changes will be saved.
    func diskStateDidChange() {
        replyGate.noteDisk(isFailing: node.storage.appendOnlyFile.status.withLock { $0.writeError != nil })
        guard replyGate.isDiskFailing, !replyGate.isEmpty else { return }
        let held = replyGate.takeAll()
        node.log.warning("\(held.count) clients are disconnected, because their changes cannot be saved")
        for client in held { closeUnconfirmed(client, because: Self.unsavedText) }
    }

    /// Drops the held replies and closes the connections. Sends an error first, unless older replies were pending.
    private func abandonReplies(of clients: [Client]) {
        // The descriptors of clients that were closed meanwhile may belong to new connections.
        let clients = clients.filter { !$0.isClosed }
        replyGate.removeClosed()
        guard !clients.isEmpty else { return }
        node.log.warning("\(clients.count) clients are disconnected, because too few replicas have their changes")
        for client in clients {
            if client.held?.followsOthers == false, client.remote == nil {
                client.discardOutput()
                Self.unconfirmed.withBytes { client.keep($0) }
                client.held = nil
                flush(client)
            }
            closeUnconfirmed(client, because: "too few replicas have confirmed the last changes (NOQUORUM)")
        }
        replyGate.removeClosed()
    }

    static let unsavedText = "the append-only file cannot be written"

    private static let unconfirmed = Array(
        "-NOQUORUM Too few replicas have confirmed the last changes. They may or may not be lost.\r\n".utf8
    )
}
