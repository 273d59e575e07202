// The clients of a worker that get a snapshot or the change log.

/// Thread: the worker's.
struct ReplicaFeeds {
    /// In the order in which they were added. The caller may close clients while it iterates.
    private(set) var clients: [Client] = []

    var isEmpty: Bool { @inline(__always) get { clients.isEmpty } }

    /// Adds a replica, unless it is listed.
    mutating func add(_ client: Client) {
        assert(client.isReplica)
        if !clients.contains(where: { $0 === client }) { clients.append(client) }
    }

    mutating func remove(_ client: Client) { clients.removeAll { $0 === client } }

    /// Whether an online replica lacks changes before `endOffset`, and its socket may take more.
    func canFeed(upTo endOffset: Int64) -> Bool {
        clients.contains { client in
            guard let replica = client.replica else { return false }
            return replica.isOnline && !replica.isSocketFull && replica.offset < endOffset
        }
    }
}
