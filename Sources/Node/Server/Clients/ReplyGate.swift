// Decides when held replies may leave: after the disk and enough replicas have the changes before them.

internal import ApusConfiguration

/// Thread: the worker's.
struct ReplyGate {
    /// Whether replies may have to wait for the disk (`appendfsync always`) or for replicas (`replica-write-quorum`).
    private(set) var isOn = false
    /// Whether the append-only file cannot be written. New writes are refused then, so no reply waits for the disk.
    private(set) var isDiskFailing = false
    /// The clients whose replies wait, the oldest first. Some of them may be closed.
    private var clients: [Client] = []

    var isEmpty: Bool { @inline(__always) get { clients.isEmpty } }

    mutating func adopt(_ configuration: Configuration) {
        isOn = configuration.savesEachChange || configuration.replicaWriteQuorum > 0
    }

    mutating func noteDisk(isFailing: Bool) { isDiskFailing = isFailing }

    /// Holds the pending replies of a client until both offsets are reached. If replies are held already, a nil offset
    /// keeps its former value, and `deadline` and `followsOthers` are ignored.
    mutating func hold(_ client: Client, fileOffset: Int64?, logOffset: Int64?, deadline: Int64, followsOthers: Bool) {
        if client.held == nil {
            clients.append(client)
            client.held = HeldReplies(fileOffset: 0, logOffset: 0, deadline: deadline, followsOthers: followsOthers)
        }
        if let fileOffset { client.held?.fileOffset = fileOffset }
        if let logOffset, logOffset > client.held?.logOffset ?? 0 { client.held?.logOffset = logOffset }
    }

    /// Whether the replies of a waiting client may leave.
    ///
    /// - Parameters:
    ///   - syncedOffset: the disk has the append-only file up to this offset.
    ///   - hasQuorum: whether replies may wait for replicas, too.
    ///   - isConfirmed: whether enough replicas have the change log up to an offset.
    ///   - awaitsOnlyQuorum: gets the clients that have waited for the disk, and now lack only confirmations.
    func canRelease(
        syncedOffset: Int64,
        hasQuorum: Bool,
        isConfirmed: (Int64) -> Bool,
        awaitsOnlyQuorum: (Client) -> Void = { _ in }
    ) -> Bool {
        // The disk confirms the changes in their order. Replies that wait only for the disk may overtake others.
        let (candidates, synced) = (clients.prefix(hasQuorum ? .max : 1), isDiskFailing ? .max : syncedOffset)
        return candidates.contains { client in
            guard !Self.mayRelease(client, synced, isConfirmed) else { return true }
            if let offset = client.held?.fileOffset, offset > 0, offset <= synced { awaitsOnlyQuorum(client) }
            return false
        }
    }

    /// Removes and returns the clients that are closed or need not wait any more. The caller resets their `held`.
    mutating func takeReleased(syncedOffset: Int64, isConfirmed: (Int64) -> Bool) -> [Client] {
        // Each client is examined only once, because other threads may confirm more changes meanwhile.
        var released: [Client] = []
        let synced = isDiskFailing ? .max : syncedOffset
        clients.removeAll { client in
            guard client.isClosed || Self.mayRelease(client, synced, isConfirmed) else { return false }
            released.append(client)
            return true
        }
        return released
    }

    /// The clients that still wait for replicas, and whose deadline is not after `time`.
    func overdueClients(at time: Int64, isConfirmed: (Int64) -> Bool) -> [Client] {
        clients.filter { client in
            guard let held = client.held else { return false }
            return !isConfirmed(held.logOffset) && held.deadline <= time
        }
    }

    /// The clients that wait for more of the append-only file than the disk has.
    func clients(waitingBeyond syncedOffset: Int64) -> [Client] {
        clients.filter { $0.held?.fileOffset ?? 0 > syncedOffset }
    }

    var clientsUsingKeys: [Client] { clients.filter { $0.held?.usesKeys == true } }

    /// Removes and returns all clients. Their replies stay held, so the caller must close them.
    mutating func takeAll() -> [Client] { exchange(&clients, with: []) }

    mutating func removeClosed() { clients.removeAll(where: \.isClosed) }

    private static func mayRelease(_ client: Client, _ syncedOffset: Int64, _ isConfirmed: (Int64) -> Bool) -> Bool {
        guard let held = client.held else { return true }
        return held.fileOffset <= syncedOffset && isConfirmed(held.logOffset)
    }
}
