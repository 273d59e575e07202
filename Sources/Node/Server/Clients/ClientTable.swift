// The clients of one worker: finds them by their id, counts them, and keeps them alive.

internal import ApusEngine

/// Thread: the worker's.
package struct ClientTable {
    private var byID: [Int64: Client] = [:]
    /// Closed clients. They are kept until the turn ends, because its events may still refer to them.
    private var closed: [Client] = []
    private var topologySubscriberIDs: Set<Int64> = []
    /// Read it only after `updateCensus`.
    private(set) var census = ClientCensus()

    /// The open clients, in no order. The caller may close clients while it iterates.
    package var all: Dictionary<Int64, Client>.Values { byID.values }

    /// The open client with this id.
    package subscript(id: Int64) -> Client? { byID[id] }

    /// Lists a new client. The census counts it after its first `noteActivity`.
    mutating func add(_ client: Client) { byID[client.id] = client }

    /// Removes a closed client. Its object lives until `releaseClosed`.
    mutating func remove(_ client: Client) {
        assert(client.isClosed)
        byID[client.id] = nil
        topologySubscriberIDs.remove(client.id)
        census.noteActivity(of: client)
        closed.append(client)
    }

    /// - Precondition: all events of the turn were handled.
    @inline(__always)
    mutating func releaseClosed() { if !closed.isEmpty { closed.removeAll(keepingCapacity: true) } }

    // MARK: Census

    /// Notes that the state of a client may change before the next `updateCensus`.
    @inline(__always)
    mutating func noteActivity(of client: Client) { census.noteActivity(of: client) }

    /// - Parameter running: the id of the client whose command is running. The worker notes it only after the run.
    mutating func updateCensus(running: Int64?) {
        if let running, let client = byID[running] { census.noteActivity(of: client) }
        census.update()
    }

    mutating func renewBufferPeaks() { census.renewPeaks() }

    // MARK: Topology

    /// The clients that get a notice when slots move, the oldest first.
    var topologySubscribers: [Client] { topologySubscriberIDs.sorted().compactMap { byID[$0] } }

    mutating func subscribeToTopology(_ client: Client) { topologySubscriberIDs.insert(client.id) }
    mutating func unsubscribeFromTopology(_ client: Client) { topologySubscriberIDs.remove(client.id) }
}
