// The memory that the process may use (`maxmemory`), and how much of it is left.
//
// Partitions count the memory of keys, and workers count that of clients. The rest comes from the
// allocator's figure. This varies by hundreds of kilobytes with temporary buffers, but such variations must not
// cause evictions. So the rest is only updated when it has changed by more than a megabyte.
//
// The buffers of clients can use all memory that is free, but they displace only a small share of the keys. Otherwise
// one slow subscriber would empty a cache, and evictions would feed on the invalidations that they cause.
//
// Keys that move here from another node displace nothing. They get only `roomForMoves`, and their buffers do not count.
//
// Queries and reads from the tier have budgets of their own, and work on an index makes copies that will be free in a
// moment. None of them counts.

public import ApusCommands
internal import Synchronization

/// Thread: any.
public final class MemoryBudget: Sendable {
    public let queries = QueryMemory()
    let reads = ReadBudget()
    let loan = ColdLoan()
    /// `Int.max` for no limit.
    private let limit = Atomic<Int>(.max)
    /// `maxmemory`, even on a replica that evicts no keys.
    private let configuredLimit = Atomic<Int>(.max)
    private let roomByCooling = Atomic<Int>(0)
    private let coldStoreBytes = Atomic<Int>(0)
    /// The memory of the process without keys, indexes, clients, and changes that wait for replicas or the append-only file.
    private let base = Atomic<Int>(0)
    private let lastMeasured = Atomic<Int>(0)
    /// The memory of all keys. Counted only while there is a limit.
    private let keys = Atomic<Int>(0)
    /// The memory of indexes, and the part of it that belongs to present keys. The rest will be freed without evictions.
    private let indexes = Atomic<Int>(0)
    private let liveIndexes = Atomic<Int>(0)
    /// The threads that work with copies of indexes.
    private let indexJobCount = Atomic<Int>(0)
    /// The memory of the clients, as their workers have reported it.
    private let clients = Atomic<Int>(0)
    /// The query buffers with moving keys, and the buffers of the gateway's sessions. They are not a part of `clients`,
    /// because they must evict no key.
    private let moveBuffers = Atomic<Int>(0)
    private let hasImports = Atomic<Bool>(false)
    /// Clients count with at most this many bytes, because workers are about to close those that use more.
    private let clientLimit = Atomic<Int>(.max)
    /// The most memory that the keys have had since the configuration was applied.
    private let keptKeys = Atomic<Int>(0)
    /// The partitions whose removed values still hold memory, a bit for each. Kept only while there is a limit.
    private let unfreed = Atomic<UInt64>(0)
    /// The time since which the process exceeds its limit, in monotonic nanoseconds; 0 if it does not.
    private let exceededSince = Atomic<Int64>(0)
    private let exceededNanoseconds = Atomic<Int64>(0)

    public init() {}

    public var baseBytes: Int { base.load(ordering: .relaxed) + liveIndexes.load(ordering: .relaxed) + coldOverhead }
    public var clientBytes: Int { clients.load(ordering: .relaxed) + moveBuffers.load(ordering: .relaxed) }

    /// The bytes that are left; negative if the limit is exceeded.
    public var room: Int {
        let limit = limit.load(ordering: .relaxed)
        return limit == .max ? .max : room(below: limit) + loan.byteCount
    }

    private func room(below limit: Int) -> Int {
        guard limit != .max else { return .max }
        let free = max(0, limit - baseBytes - keptKeys.load(ordering: .relaxed))
        let charged = min(clients.load(ordering: .relaxed), clientLimit.load(ordering: .relaxed))
        return limit - baseBytes - keys.load(ordering: .relaxed) - charged + max(0, charged - limit / 50 - free)
    }

    var roomWithoutKeys: Int { limit.load(ordering: .relaxed) - baseBytes }

    /// The bytes that keys from other nodes may take; negative if they have taken too much. Nil without a limit.
    ///
    /// They leave a fiftieth of the limit free, so that the next clients evict nothing either.
    public var roomForMoves: Int? {
        let room = roomAfterCooling
        return room == .max ? nil : room - displaceableBytes
    }

    /// The same without an estimate of the values that can become cold.
    public var presentRoomForMoves: Int? {
        let room = room(below: limit.load(ordering: .relaxed))
        return room == .max ? nil : room - displaceableBytes
    }

    /// Whether hidden keys of a slot import may use memory. No key is evicted then (`ExecutorHost.giveUpImports`).
    public var mayHaveImports: Bool {
        get { hasImports.load(ordering: .acquiring) }
        set { hasImports.store(newValue, ordering: .releasing) }
    }

    /// The memory of keys that is evicted for clients at most.
    private var displaceableBytes: Int { limit.load(ordering: .relaxed) / 50 }

    /// Notes how much memory the keys have, which growing buffers of clients must leave to them. Called at each tick.
    ///
    /// - Parameter isFirst: whether earlier values no longer count.
    public func noteKeys(isFirst: Bool = false) {
        let present = keys.load(ordering: .relaxed)
        if isFirst { keptKeys.store(present, ordering: .relaxed) } else { keptKeys.max(present, ordering: .relaxed) }
    }

    /// - Parameter limit: 0 for none.
    /// - Parameter isBinding: whether keys are evicted or refused at the limit. Values become cold in any case.
    public func setLimit(_ limit: Int, isBinding: Bool = true) {
        self.limit.store(limit <= 0 || !isBinding ? .max : limit, ordering: .relaxed)
        configuredLimit.store(limit <= 0 ? .max : limit, ordering: .relaxed)
    }

    /// Keeps the memory of clients above `limit` from evicting keys.
    ///
    /// - Parameter limit: `maxmemory-clients`; `Int.max` if there is none, or if no more clients can be closed.
    public func setClientLimit(_ limit: Int) {
        if clientLimit.load(ordering: .relaxed) != limit { clientLimit.store(limit, ordering: .relaxed) }
    }

    func keysDidGrow(by byteCount: Int) { keys.add(byteCount, ordering: .relaxed) }

    public var indexBytes: Int { indexes.load(ordering: .relaxed) }

    /// An index must report the removal of a key at once. Otherwise, more keys would be evicted for its memory.
    public func indexesDidGrow(by byteCount: Int, live liveByteCount: Int) {
        indexes.add(byteCount, ordering: .relaxed)
        liveIndexes.add(liveByteCount, ordering: .relaxed)
    }

    /// Runs work that copies parts of indexes, or keeps former parts alive.
    public func withCopiesOfIndexes(_ body: () -> Void) {
        indexJobCount.add(1, ordering: .relaxed)
        body()
        indexJobCount.subtract(1, ordering: .relaxed)
    }

    /// An upper bound for the memory of queries, reads and copies of indexes, which are only known roughly.
    private var temporaryBytes: Int {
        3 * (queries.usedBytes + reads.usedBytes + (indexJobCount.load(ordering: .relaxed) > 0 ? indexBytes : 0))
    }

    public func clientsDidGrow(by byteCount: Int) {
        // Otherwise, the keys that were written since the last tick would count as free memory.
        if byteCount > 0, keys.load(ordering: .relaxed) > keptKeys.load(ordering: .relaxed) { noteKeys() }
        clients.add(byteCount, ordering: .relaxed)
    }

    public func moveBuffersDidGrow(by byteCount: Int) { moveBuffers.add(byteCount, ordering: .relaxed) }

    /// Updates the memory without keys, clients and waiting changes. The lower of the last two measurements counts, so
    /// that a large temporary reply is ignored.
    public func noteBase(_ measured: Int, isFirst: Bool = false) {
        // The pages of a filter count before they are allocated.
        let all = max(0, measured - indexBytes)
        let measured = min(all, max(base.load(ordering: .relaxed), all - temporaryBytes))
        let lasting = isFirst ? measured : min(measured, lastMeasured.load(ordering: .relaxed))
        lastMeasured.store(measured, ordering: .relaxed)
        if isFirst || abs(lasting - base.load(ordering: .relaxed)) > 1 << 20 { base.store(lasting, ordering: .relaxed) }
    }

    // MARK: Cold values

    var coolingLimit: Int? {
        if case let limit = configuredLimit.load(ordering: .relaxed), limit != .max { limit } else { nil }
    }
    var roomBeforeCooling: Int { room(below: configuredLimit.load(ordering: .relaxed)) }
    /// The room that the `Cooler` tries to keep.
    var coolingReserve: Int { (coolingLimit ?? 0) / 25 }

    /// The estimated bytes of further values that fit besides `room`, because values can become cold.
    public internal(set) var coldRoom: Int {
        get { roomByCooling.load(ordering: .relaxed) }
        set { roomByCooling.store(newValue, ordering: .relaxed) }
    }

    /// `ColdStore.overheadBytes`. It is no part of the measured base, which stands still while data are loaded.
    public internal(set) var coldOverhead: Int {
        get { coldStoreBytes.load(ordering: .relaxed) }
        set { coldStoreBytes.store(newValue, ordering: .relaxed) }
    }

    public var roomAfterCooling: Int {
        let (sum, isEndless) = room(below: limit.load(ordering: .relaxed)).addingReportingOverflow(coldRoom)
        return isEndless ? .max : sum
    }

    // MARK: Removed values

    /// Whether removed values still hold memory, so that there will be more room in a moment.
    public var isFreeing: Bool { partitionToFree != nil }

    /// A partition whose removed values still hold memory.
    var partitionToFree: Int? {
        let bits = unfreed.load(ordering: .relaxed)
        return bits == 0 ? nil : bits.trailingZeroBitCount
    }

    func setHasGarbage(_ hasGarbage: Bool, partition: Int) {
        let bit = UInt64(1) << UInt64(partition)
        if hasGarbage {
            unfreed.bitwiseOr(bit, ordering: .relaxed)
        } else {
            unfreed.bitwiseAnd(~bit, ordering: .relaxed)
        }
    }

    // MARK: How long the limit was exceeded

    /// - Parameter now: monotonic nanoseconds.
    public func noteExceeded(_ isExceeded: Bool, at now: Int64) {
        if isExceeded {
            _ = exceededSince.compareExchange(expected: 0, desired: now, ordering: .relaxed)
        } else if exceededSince.load(ordering: .relaxed) != 0 {
            let since = exceededSince.exchange(0, ordering: .relaxed)
            if since != 0 { exceededNanoseconds.add(max(0, now - since), ordering: .relaxed) }
        }
    }

    /// How long the limit has been exceeded now, in milliseconds.
    public func currentTimeExceeded(at now: Int64) -> Int64 {
        let since = exceededSince.load(ordering: .relaxed)
        return since == 0 ? 0 : max(0, now - since) / 1_000_000
    }

    /// How long the limit was exceeded in total, in milliseconds.
    public func totalTimeExceeded(at now: Int64) -> Int64 {
        exceededNanoseconds.load(ordering: .relaxed) / 1_000_000 + currentTimeExceeded(at: now)
    }

    public func resetStatistics() {
        exceededNanoseconds.store(0, ordering: .relaxed)
        exceededSince.store(0, ordering: .relaxed)
    }
}
