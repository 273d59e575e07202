// Keys that must neither expire nor be evicted, because a transaction across shards or MIGRATE has reserved them, and
// slots whose keys are removed only by commands.

public import ApusProtocol
internal import Synchronization

/// The pinned keys of a node, by their hashes. If two keys share a hash, one of them stays a moment longer.
///
/// Memory: owns `filter`. Thread: any. A key is pinned while its partition is locked.
@safe public final class PinnedKeys: Sendable {
    public enum SparingReason: Sendable {
        /// The source of a slot that moves key by key may still serve a key of which this node has a copy.
        case importing
        /// The target of a hand-over may own the keys already.
        case handOver
    }

    private static let filterCellCount = 1 << 14

    private let counts = Mutex(HashCounts())
    /// The number of pinned hashes that end with the index of each cell. A reader needs no lock for it.
    nonisolated(unsafe) private let filter = UnsafeMutablePointer<Atomic<UInt16>>.allocate(
        capacity: filterCellCount
    )
    private let hasKeys = Atomic<Bool>(false)
    private let unlistedCount = Atomic<Int>(0)
    private let sparedSlots = Mutex<[SparingReason: Set<Int>]>([:])
    private let hasSparedSlots = Atomic<Bool>(false)
    fileprivate let firstDelayedExpiry = Atomic<Int64>(.max)
    fileprivate let delayedDatabases = Atomic<UInt64>(0)

    public init() { for index in 0..<Self.filterCellCount { unsafe (filter + index).initialize(to: Atomic(0)) } }

    deinit { unsafe filter.deallocate() }

    /// - Parameter change: 1 to pin the keys, or −1 to release them.
    public func add(_ change: Int, to hashes: [UInt64]) {
        counts.withLock { counts in
            for hash in hashes where counts.add(change, to: hash) {
                let cell = Self.cell(of: hash)
                let count = unsafe filter[cell].load(ordering: .relaxed) &+ UInt16(truncatingIfNeeded: change)
                unsafe filter[cell].store(count, ordering: .releasing)
            }
            hasKeys.store(!counts.isEmpty, ordering: .releasing)
        }
    }

    /// Counts the reasons for which keys are withheld without being pinned, such as the lock of a whole slot.
    public func addUnlisted(_ change: Int) { unlistedCount.add(change, ordering: .releasing) }

    /// Whether a key is certainly neither pinned nor withheld for another reason. Its partition must be locked.
    public func isFree(_ hash: UInt64) -> Bool { unlistedCount.load(ordering: .acquiring) == 0 && !mayContain(hash) }

    /// Keeps the keys of some databases whose expiry is not before `time`, but lets them be evicted. Nil ends this.
    public func delayExpiry(from time: Int64?, in databases: DatabaseMask = .all) {
        delayedDatabases.store(databases.rawValue, ordering: .releasing)
        firstDelayedExpiry.store(time ?? .max, ordering: .releasing)
    }

    /// Keeps eviction, active expiry and scans from removing keys and fields of these slots, in place of the former
    /// ones for this reason. A command still removes an expired key that it names.
    public func spare(slots: Set<Int>, for reason: SparingReason = .importing) {
        sparedSlots.withLock { spared in
            spared[reason] = slots.isEmpty ? nil : slots
            hasSparedSlots.store(!spared.isEmpty, ordering: .releasing)
        }
    }

    fileprivate func spares(slot: Int) -> Bool {
        hasSparedSlots.load(ordering: .acquiring) && sparedSlots.withLock { $0.values.contains { $0.contains(slot) } }
    }

    fileprivate func contains(_ hash: @autoclosure () -> UInt64) -> Bool {
        guard hasKeys.load(ordering: .acquiring) else { return false }
        let hash = hash()
        return mayContain(hash) && counts.withLock { $0.contains(hash) }
    }

    private func mayContain(_ hash: UInt64) -> Bool {
        unsafe filter[Self.cell(of: hash)].load(ordering: .acquiring) != 0
    }

    private static func cell(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash) & (filterCellCount - 1) }
}

extension Keyspace {
    func isPinned(_ entry: Entry) -> Bool { pinnedKeys?.contains(environment.hasher.hash(of: entry.key)) == true }

    func isSpared(slot: Int) -> Bool { pinnedKeys?.spares(slot: slot) == true }

    func outlivesExpiry(_ entry: Entry, in databases: DatabaseMask = .all) -> Bool {
        guard let pinnedKeys else { return false }
        return isPinned(entry)
            || entry.expiryTime >= pinnedKeys.firstDelayedExpiry.load(ordering: .acquiring)
                && pinnedKeys.delayedDatabases.load(ordering: .acquiring) & databases.rawValue != 0
    }
}
