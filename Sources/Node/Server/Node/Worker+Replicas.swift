// Serves the replicas of a worker: registers them, sends them the change log, and handles their ACKs and timeouts.

internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension Worker {
    /// Sends the changes that are due to this worker's online replicas, as far as their sockets take them.
    func feedReplicas() {
        let (end, quorum) = (node.storage.changeLog.endOffset, node.replication.writeQuorum)
        for client in replicaFeeds.clients where !client.isClosed {
            guard let replica = client.replica, let bytes = replica.bytes(before: end), !client.hasOutput, !hasEnded,
                quorum.dueTime(of: client.id, lacking: bytes) <= housekeeping.turnStart
            else { continue }
            feed(replica, on: client)
            if !client.isClosed { quorum.didFeed(client.id, with: bytes.lowerBound..<replica.offset) }
        }
        if node.replication.caches.isPaceDue { node.replication.caches.pace(node.replication, at: executor.now) }
    }

    /// The milliseconds until a replica must get changes; nil if none can take any.
    var timeToNextFeed: Int64? {
        let (end, quorum) = (node.storage.changeLog.endOffset, node.replication.writeQuorum)
        let now = housekeeping.turnStart
        return replicaFeeds.nextTime(upTo: end, dueTime: quorum.dueTime).map { (max($0, now) - now + 999) / 1000 }
    }

    private func feed(_ replica: Replica, on client: Client) {
        while true {
            switch node.storage.changeLog.read(from: replica.offset, by: client.id) {
            case .nothingNew: return
            case .lost: return giveUp(client)
            case .part(let block, let range):
                let bytes = block.bytes(range)
                let count = client.send(bytes)
                guard count > 0 else {
                    if count < 0, errno == EINTR { continue }
                    if count < 0, errno == EAGAIN { return replica.isSocketFull = true }
                    return close(client)
                }
                replica.offset += Int64(count)
                client.sentByteCount += Int64(count)
                traffic.noteWrite(byteCount: count)
                node.replication.sentBytes.add(count, ordering: .relaxed)
            }
        }
    }

    /// Closes the connection to a replica that needs changes which the log does not have any more.
    private func giveUp(_ client: Client) {
        node.log.warning(
            "Replica \(client.address) is too far behind, or has an old replication ID. It is disconnected."
        )
        close(client)
    }

    /// Makes a client a replica that gets all changes from `offset` on. The change log must know it as a reader.
    package func beginFeeding(_ id: Int64, from offset: Int64) {
        guard let client = clients[id], let replica = client.replica else {
            return node.storage.changeLog.removeReader(id)
        }
        (replica.offset, replica.phase) = (offset, .online)
        register(client)
    }

    /// Requests a snapshot for a client.
    package func requestSnapshot(for id: Int64, wantsPosition: Bool) {
        guard let client = clients[id], let replica = client.replica else { return }
        let receiver = SnapshotReceiver(client, client.transport, replica, wantsPosition: wantsPosition)
        (replica.phase, replica.receiver) = (.waitsForSnapshot, receiver)
        replica.confirmsOffsets = wantsPosition
        register(client)
        node.replication.add(receiver, now: executor.now)
    }

    /// Lists a client as a replica. From now on, it must not use keys.
    func register(_ client: Client) {
        guard let replica = client.replica else { return }
        if configuration.delaysReplicationPackets { Socket.joinSmallPackets(client.file) }
        client.replyMode = .forbidden
        client.obstacles.formUnion([.onlyListens, .repliesOff])
        replicaFeeds.add(client)
        node.replication.note(
            ReplicaReport(
                claim: replica.claim(from: client.peer.host),
                phase: replica.phase,
                confirmedAt: executor.now,
                catchUpOffset: replica.catchUpOffset,
                followsOpenSlots: replica.followsOpenSlots,
                isOnOwnHost: client.isLocal || client.peer.host == client.local.host
            ),
            of: client.id
        )
    }

    func unregister(_ client: Client) {
        guard let replica = client.replica else { return }
        replica.receiver?.disconnect()
        replicaFeeds.remove(client)
        node.storage.changeLog.removeReader(client.id)
        node.replication.removeReplica(client.id, now: executor.now)
    }

    /// Continues with a replica after its snapshot was sent.
    func snapshotWasSent(to id: Int64, from offset: Int64, isComplete: Bool) {
        guard let client = clients[id], let replica = client.replica else {
            return node.storage.changeLog.removeReader(id)
        }
        (client.lastInteraction, replica.receiver) = (executor.now, nil)
        guard isComplete, !replica.wantsOnlySnapshot else { return close(client) }
        // A replica that looks for the end mark must confirm it before anything else is sent.
        let phase = replica.understandsEndMark ? Replica.Phase.loads : .online
        (replica.phase, replica.offset) = (phase, offset)
        node.replication.change(id) { $0.phase = phase }
        if let early = replica.earlyConfirmation {
            replicaDidConfirm(client, offset: early.offset, syncedOffset: early.syncedOffset)
        }
        client.isReadable = true
        makeReady(client)
    }

    /// Handles the confirmation of an offset.
    package func replicaDidConfirm(_ client: Client, offset: Int64, syncedOffset: Int64?) {
        // A client that has not received the keys is no copy of them.
        guard let replica = client.replica, replica.wantedContent == .everything else { return }
        guard replica.phase == .loads || replica.phase == .online else {
            return replica.earlyConfirmation = (offset, syncedOffset)
        }
        if replica.phase == .loads { node.log.notice("Synchronization with replica \(client.address) succeeded") }
        replica.phase = .online
        let now = executor.now
        node.replication.change(client.id) { report in
            (report.phase, report.offset, report.syncedOffset, report.confirmedAt) = (
                .online, offset, syncedOffset, now
            )
        }
        // With `min-replicas-to-write` or a write quorum, writes may be possible again.
        if core.conditions.read({ $0.writeRefusal == .tooFewReplicas || $0.awaitsReplicas }) {
            node.replication.updateWriteRefusal()
        }
        node.storage.confirmationWaits.answer(now: now)
        node.replication.writeQuorum.replicaDidConfirm(client.id, offset: offset, node.replication)
    }

    /// Closes the connections of replicas, because the replication ID is new. They connect again, and continue if they
    /// can.
    func disconnectReplicas() { replicaFeeds.clients.forEach(close) }

    /// Keeps the connections of replicas that wait for a snapshot alive, and closes those that are silent or too far behind.
    /// Called once per second.
    func checkReplicas() {
        for client in replicaFeeds.clients {
            guard let replica = client.replica else { continue }
            let silence = (executor.now - client.lastInteraction) / 1000
            switch replica.phase {
            case .waitsForSnapshot, .receivesSnapshot:
                guard let receiver = replica.receiver else { continue }
                receiver.keepAlive()
                // The rest of the snapshot is useless without the changes after it.
                let needsChanges = receiver.hasBegun.load(ordering: .acquiring) && !replica.wantsOnlySnapshot
                if needsChanges, !node.storage.changeLog.hasReader(client.id) { giveUp(client) }
            case .online, .loads:
                guard node.storage.changeLog.hasReader(client.id) else {
                    giveUp(client)
                    continue
                }
                guard replica.confirmsOffsets, silence > Int64(configuration.replicationTimeoutSeconds) else {
                    continue
                }
                node.log.warning("Disconnecting timedout replica (streaming sync): \(client.address)")
                close(client)
            case .introducing: break
            }
        }
    }
}
