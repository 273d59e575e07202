// The clients of a worker that get a snapshot or the change log.

internal import ApusEngine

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

    /// Returns when the first replica must get changes before `endOffset`; nil if none can take any.
    ///
    /// - Parameter dueTime: returns the time for the client with an id, which lacks these bytes.
    func nextTime(upTo endOffset: Int64, dueTime: (Int64, Range<Int64>) -> Int64) -> Int64? {
        var first: Int64?
        for client in clients {
            guard let bytes = client.replica?.bytes(before: endOffset) else { continue }
            first = min(first ?? .max, dueTime(client.id, bytes))
        }
        return first
    }
}
