// Keys that must neither expire nor be evicted, because a transaction across shards has reserved them.

internal import Synchronization

/// The pinned keys of a node, by their hashes. If two keys share a hash, one of them stays a moment longer.
///
/// Thread: any. A key is pinned while its partition is locked.
public final class PinnedKeys: Sendable {
    private let counts = Mutex<[UInt64: Int]>([:])
    private let hasKeys = Atomic<Bool>(false)
    fileprivate let firstDelayedExpiry = Atomic<Int64>(.max)

    public init() {}

    /// - Parameter change: 1 to pin the keys, or −1 to release them.
    public func add(_ change: Int, to hashes: [UInt64]) {
        counts.withLock { counts in
            for hash in hashes {
                let count = counts[hash, default: 0] + change
                counts[hash] = count > 0 ? count : nil
            }
            hasKeys.store(!counts.isEmpty, ordering: .releasing)
        }
    }

    /// Keeps all keys whose expiry is not before `time`, but lets them be evicted. Nil ends this.
    public func delayExpiry(from time: Int64?) { firstDelayedExpiry.store(time ?? .max, ordering: .releasing) }

    fileprivate func contains(_ hash: @autoclosure () -> UInt64) -> Bool {
        guard hasKeys.load(ordering: .acquiring) else { return false }
        let hash = hash()
        return counts.withLock { $0[hash] != nil }
    }
}

extension Keyspace {
    func isPinned(_ entry: Entry) -> Bool { pinnedKeys?.contains(environment.hasher.hash(of: entry.key)) == true }

    func outlivesExpiry(_ entry: Entry) -> Bool {
        isPinned(entry) || entry.expiryTime >= pinnedKeys?.firstDelayedExpiry.load(ordering: .acquiring) ?? .max
    }
}
