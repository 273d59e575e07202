// Lets replicas and administrators in when applications have used up `maxclients`.
//
// A connection shows its purpose only by its commands. So one beyond the limit gets a spare place, on which it can log in,
// look at the node and administer it, but not use data. A flood of connections only pushes out older ones of its own kind.

internal import ApusEngine

/// Thread: the worker's.
struct SparePlaces {
    /// The places of each worker for connections that have shown no purpose, and those for administrators.
    static let count = (strangers: 32, administrators: 16)
    /// The time for the first command, and for each later one.
    private static let patienceMilliseconds: (first: Int64, later: Int64) = (500, 10_000)

    /// Oldest first.
    private var clients: [Client] = []

    var isEmpty: Bool { clients.isEmpty }

    mutating func add(_ client: Client) {
        client.obstacles.insert(.onSparePlace)
        clients.append(client)
    }

    /// Returns the clients that must leave now. Other nodes need no place any more, and stay.
    mutating func takeSurplus(at now: Int64) -> [Client] {
        func isNode(_ client: Client) -> Bool { client.isSynchronized || client.sendsChanges }
        for client in clients where isNode(client) { client.obstacles.remove(.onSparePlace) }
        clients.removeAll { $0.isClosed || isNode($0) }
        let (administrators, strangers) = (clients.filter(\.hasAdministered), clients.filter { !$0.hasAdministered })
        let silent = strangers.suffix(Self.count.strangers).filter {
            let patience = $0.receivedByteCount == 0 ? Self.patienceMilliseconds.first : Self.patienceMilliseconds.later
            return now - $0.lastInteraction >= patience
        }
        let surplus =
            silent + strangers.dropLast(Self.count.strangers) + administrators.dropLast(Self.count.administrators)
        clients.removeAll { client in surplus.contains { $0 === client } }
        return surplus
    }
}
