// Counts a worker's clients by their state, and finds those of a user, without visiting the idle ones.
//
// The state of a client changes only when the worker serves it. The worker notes these clients, and the census counts
// them again before it is read.

internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol

/// Thread: the worker's.
package struct ClientCensus {
    package struct Counts: Sendable {
        package var ordinary = 0
        package var blocked = 0
        package var subscribers = 0
        package var watchers = 0
        /// The remote sessions that wait for keys. No other count includes remote sessions, because their entry nodes
        /// count the clients.
        var waitingRemoteSessions = 0

        fileprivate mutating func add(_ entry: Entry, times factor: Int) {
            if entry.isOrdinary { ordinary += factor }
            if entry.isBlocked { blocked += factor }
            if entry.isSubscriber { subscribers += factor }
            if entry.isWatching { watchers += factor }
            if entry.isWaitingRemote { waitingRemoteSessions += factor }
        }
    }

    /// How a client was counted last.
    struct Entry {
        fileprivate var isOutdated = false
        fileprivate var (isOrdinary, isBlocked, isSubscriber, isWatching) = (false, false, false, false)
        fileprivate var isWaitingRemote = false
        fileprivate var hasBuffers = false
        fileprivate var user: [UInt8]?
    }

    package private(set) var counts = Counts()
    /// The largest buffers that were counted since `renewPeaks`, in bytes.
    package private(set) var (largestInput, largestOutput) = (0, 0)
    private var outdated: [Client] = []
    private var withBuffers: [Int64: Client] = [:]
    private var byUser: [[UInt8]: Set<Int64>] = [:]

    var clientsWithBuffers: [Client] { Array(withBuffers.values) }

    func clients(of user: [UInt8]) -> Set<Int64> { byUser[user] ?? [] }

    /// Notes that the state of a client may change before the next `update`.
    @inline(__always)
    mutating func noteActivity(of client: Client) { if !client.censusEntry.isOutdated { list(client) } }

    @inline(never)
    private mutating func list(_ client: Client) {
        client.censusEntry.isOutdated = true
        outdated.append(client)
    }

    mutating func update() {
        for client in outdated { recount(client) }
        outdated.removeAll(keepingCapacity: outdated.count <= 1024)
    }

    /// Forgets the sizes of buffers that have shrunk or are gone.
    mutating func renewPeaks() {
        (largestInput, largestOutput) = (0, 0)
        for client in withBuffers.values { notePeaks(of: client) }
    }

    private mutating func notePeaks(of client: Client) {
        largestInput = max(largestInput, client.input.allocatedByteCount)
        largestOutput = max(largestOutput, client.outputMemoryByteCount)
    }

    private mutating func recount(_ client: Client) {
        let former = client.censusEntry
        var entry = Entry()
        if !client.isClosed {
            if client.isRemote {
                entry.isWaitingRemote = client.waitsForKeys
            } else {
                (entry.isOrdinary, entry.isBlocked) = (!client.isReplica, client.isBlocked)
                entry.isSubscriber = client.isSubscriber
                entry.isWatching =
                    !client.watches.isEmpty || client.isRouted && client.forwarder?.watchesElsewhere == true
            }
            entry.hasBuffers = client.input.allocatedByteCount + client.outputMemoryByteCount > 0
            entry.user = client.user?.name
            notePeaks(of: client)
        }
        client.censusEntry = entry
        counts.add(former, times: -1)
        counts.add(entry, times: 1)
        if entry.hasBuffers != former.hasBuffers { withBuffers[client.id] = entry.hasBuffers ? client : nil }
        guard entry.user != former.user else { return }
        if let user = entry.user { byUser[user, default: []].insert(client.id) }
        guard let user = former.user else { return }
        byUser[user]?.remove(client.id)
        if byUser[user]?.isEmpty == true { byUser[user] = nil }
    }
}
