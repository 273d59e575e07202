// Counts the memory of clients, and closes the largest ones when it exceeds `maxmemory-clients`.

internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol
internal import ApusSystem
internal import CApusSystem
internal import Synchronization

extension Client {
    /// The estimated memory of the object and of its entries in lists.
    private static let ownByteCount = 1024
    /// The further memory of a remote session.
    private static let remoteByteCount = 640

    /// The estimated memory of the client with its buffers and its state, such as subscriptions and queued commands.
    var memoryByteCount: Int {
        var sum = Self.ownByteCount + inputByteCount + outputMemoryByteCount + fieldsets.byteCount
        if isEncrypted, !isReplica { sum += TLSConnection.ownByteCount }
        if isRouted { sum += gatewayByteCount }
        if isSubscriber { sum += subscriptionByteCount }
        if let tracking { sum += tracking.byteCount }
        if hasOutput { sum += pushes.overheadByteCount + (transport.tls?.bufferByteCount ?? 0) }
        if let transaction { sum += transaction.byteCount }
        for watch in watches { sum += watch.byteCount }
        return sum
    }

    private var gatewayByteCount: Int {
        @inline(never) get { remote.map { Self.remoteByteCount + $0.inputByteCount } ?? forwarder?.byteCount ?? 0 }
    }

    fileprivate var inputByteCount: Int {
        @inline(__always) get { input.allocatedByteCount == 0 ? 0 : apus_size_class(input.allocatedByteCount) }
    }

    /// Whether the query buffer has keys that another node moves here, atomically or with MIGRATE.
    fileprivate var receivesMovedKeys: Bool {
        if slotImport != nil || lastCommand?.flags.contains(.asking) == true { return true }
        let name = 9..<23  // The request begins with "*4\r\n$14\r\n".
        return input.count >= name.upperBound && input.bytes[name].isWord("RESTORE-ASKING")
    }

    /// Clients are closed by size classes, each twice as large as the one before. The first and the last class are
    /// open-ended.
    fileprivate var sizeClass: Int { Int.bitWidth - min(max(memoryByteCount, 1 << 15), 1 << 33).leadingZeroBitCount }

    /// Whether the client may be closed because clients use too much memory.
    fileprivate var isEvictable: Bool {
        !isNoEvict && !isReplica && !sendsChanges && obstacles.isDisjoint(with: [.closing, .killed])
    }
}

extension Worker {
    /// Recounts the memory of a client, and may evict clients. Call this wherever the memory may have changed.
    @inline(__always)
    func noteMemory(of client: Client) {
        clients.noteActivity(of: client)
        if client.memoryByteCount != client.countedByteCount, !client.isClosed { recountMemory(of: client) }
    }

    @inline(never)
    private func recountMemory(of client: Client) {
        let change = client.memoryByteCount - client.countedByteCount
        client.countedByteCount += change
        let inputByteCount = client.inputByteCount
        let moveByteCount =
            if client.isRouted {
                inputByteCount + client.outputMemoryByteCount + (client.remote?.inputByteCount ?? 0)
            } else { inputByteCount > 0 && client.receivesMovedKeys ? inputByteCount : 0 }
        let moveChange = moveByteCount - exchange(&client.countedMoveByteCount, with: moveByteCount)
        if moveChange != 0 { core.memory.moveBuffersDidGrow(by: moveChange) }
        core.memory.clientsDidGrow(by: change - moveChange)
        guard change > 0 else { return }
        if client.isEvictable, client.sizeClass > largestClass {
            largestClientClass.store(client.sizeClass, ordering: .relaxed)
        }
        checkClientMemory()
    }

    /// Closes clients, the largest first, while all together use too much memory. Each worker closes its own clients.
    /// The worker with the largest client begins.
    func checkClientMemory() {
        let limit = executor.settings.clientByteCount
        guard core.memory.clientBytes >= limit else { return core.memory.setClientLimit(limit) }
        var candidates = clients.all.filter(\.isEvictable).sorted { $0.sizeClass < $1.sizeClass }
        while core.memory.clientBytes >= limit {
            largestClientClass.store(candidates.last?.sizeClass ?? 0, ordering: .relaxed)
            if let other = node.workers.first(where: { $0.largestClass > largestClass }) {
                return core.post(.perform { $0.worker.checkClientMemory() }, to: other.index)
            }
            guard let client = candidates.popLast() else { return core.memory.setClientLimit(.max) }
            noteEviction(of: client)
            kill(client)
        }
    }

    func noteEviction(of client: Client) {
        node.log.notice("Evicting client: \(client.description(for: node.log))")
        traffic.noteDisconnection(for: .memory)
    }

    private var largestClass: Int { largestClientClass.load(ordering: .relaxed) }
}
