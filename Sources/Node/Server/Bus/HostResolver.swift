// Looks up the host names that nodes announce. A lookup can take seconds, so it runs on another thread.

internal import ApusCluster
internal import ApusSystem

/// Thread: the cluster's.
final class HostResolver: @unchecked Sendable {
    private struct Entry {
        var addresses: [String] = []
        var foundAt: Int64?
        var useCount = 0
        /// Not nil while a lookup is running or queued.
        var waiting: [(String?) -> Void]?
    }

    /// How long a result is used. Links to a dead node are opened ten times per second.
    private static let lifetimeMilliseconds: Int64 = 1000
    /// Anyone who reaches the bus can send names, so the number of threads is limited.
    private static let threadLimit = 4

    private let port: ClusterPort
    private let lifecycle: Lifecycle
    private var entries: [String: Entry] = [:]
    private var queue: [String] = []
    private var threadCount = 0

    init(_ port: ClusterPort, _ lifecycle: Lifecycle) { (self.port, self.lifecycle) = (port, lifecycle) }

    /// Calls `next` with an address of `host`, now or later; with nil if it has none. Calls for a name with several
    /// addresses get them in turn.
    func resolve(_ host: String, then next: @escaping (String?) -> Void) {
        guard IPAddress.canonical(host) == nil else { return next(host) }
        let now = Clock.coarseMonotonicMilliseconds()
        if let found = entries[host]?.foundAt, now - found < Self.lifetimeMilliseconds { return next(take(host)) }
        if entries[host]?.waiting == nil {
            entries[host, default: Entry()].waiting = []
            queue.append(host)
        }
        entries[host]?.waiting?.append(next)
        startLookups()
    }

    /// Forgets all names, and the calls that wait for them.
    func removeAll() { (entries, queue) = ([:], []) }

    /// Forgets the names that were not needed for a minute.
    func removeUnused() {
        let oldest = Clock.coarseMonotonicMilliseconds() - 60_000
        entries = entries.filter { $0.value.waiting != nil || $0.value.foundAt ?? 0 > oldest }
    }

    private func take(_ host: String) -> String? {
        guard let entry = entries[host], !entry.addresses.isEmpty else { return nil }
        entries[host]?.useCount += 1
        return entry.addresses[entry.useCount % entry.addresses.count]
    }

    private func startLookups() {
        while threadCount < Self.threadLimit, !queue.isEmpty {
            let host = queue.removeFirst()
            threadCount += 1
            let isStarted = lifecycle.start("resolver") { [self] in
                let addresses = Socket.addresses(of: host)
                port.tell { [self] _ in finish(host, with: addresses) }
            }
            if !isStarted { port.tell { [self] _ in finish(host, with: []) } }
        }
    }

    private func finish(_ host: String, with addresses: [String]) {
        threadCount -= 1
        entries[host]?.addresses = addresses
        entries[host]?.foundAt = Clock.coarseMonotonicMilliseconds()
        for next in entries[host]?.waiting.take() ?? [] { next(take(host)) }
        startLookups()
    }
}
