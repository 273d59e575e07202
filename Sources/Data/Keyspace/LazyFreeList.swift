// Frees removed values in slices. Freeing millions of keys, or a set with millions of members, takes seconds, and no
// client should wait for it.

internal import ApusProtocol

/// The kinds of removals after which a large value is freed in slices and not at once (`lazyfree-lazy-…`).
public struct LazyFreeing: OptionSet, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// A client deletes keys.
    public static let deletion = LazyFreeing(rawValue: 1 << 0)
    /// A client flushes databases or a slot.
    public static let flush = LazyFreeing(rawValue: 1 << 1)
    /// The key gets another value, or a command no longer needs its value.
    public static let replacement = LazyFreeing(rawValue: 1 << 2)
    public static let expiry = LazyFreeing(rawValue: 1 << 3)
    public static let eviction = LazyFreeing(rawValue: 1 << 4)
}

/// Removed values and whole tables that are freed in slices.
///
/// Memory: owns the tables and values, which are loose.
struct LazyFreeList {
    private var tables: [Table] = []
    private var values: [Aggregate] = []
    /// The number of keys and values that were freed from this list.
    var freedCount = 0
    /// When a command has last found no values in the list, in Unix milliseconds.
    private var idleTime: Int64 = 0

    var isEmpty: Bool { tables.isEmpty && values.isEmpty }

    /// The number of keys and values that are not freed yet.
    var count: Int { values.count + tables.reduce(0) { $0 + $1.count } }

    mutating func freeLater(_ table: Table) {
        if !table.buckets.isEmpty { tables.append(table) }
    }

    mutating func freeLater(_ value: Aggregate) {
        values.append(value)
    }

    /// Frees some values if maintenance has not kept up for a second. That happens if other workers keep the partition
    /// locked nearly all the time. A command calls this before it adds a value.
    mutating func catchUp(at now: Int64, memory: Memory) {
        var left = now - idleTime > 1000 ? 10_000 : 0
        if values.isEmpty { idleTime = now }
        while left > 0, !values.isEmpty { collectFromValue(&left, memory) }
    }

    /// Frees about `budget` blocks of memory.
    mutating func collect(budget: Int, memory: Memory) {
        var left = budget
        while left > 0, !isEmpty {
            if values.isEmpty { collectFromTable(&left, memory) } else { collectFromValue(&left, memory) }
        }
    }

    private mutating func collectFromValue(_ left: inout Int, _ memory: Memory) {
        if values[values.count - 1].freeSlice(budget: &left, memory: memory) {
            values.removeLast()
            freedCount += 1
        }
    }

    /// Frees the next entries of a table. Large values are moved to `values`, which `collect` frees before it continues
    /// with the table.
    private mutating func collectFromTable(_ left: inout Int, _ memory: Memory) {
        var (table, found, freed) = (tables.removeLast(), [Aggregate](), 0)
        let isGone = table.freeSlice(budget: &left, memory: memory) { entry in
            if let value = entry.largeValue {
                found.append(value)
                entry.freeEntryOnly(to: memory)
            } else {
                entry.free(to: memory)
                freed += 1
            }
        }
        if !isGone { tables.append(table) }
        freedCount += freed
        found.forEach { freeLater($0) }
    }
}

extension Entry {
    /// The value, if freeing it takes long enough to use the lazy free list. Otherwise nil.
    fileprivate var largeValue: Aggregate? {
        guard isOutside, type != .string, !isCold, aggregate.freeingEffort > Entry.leastEffortToDefer else {
            return nil
        }
        return aggregate
    }

    /// Values with at most this `freeingEffort` are freed at once. Redis has the same threshold.
    private static let leastEffortToDefer = 64
}

extension Keyspace {
    /// Frees an entry that is no longer in a table. If `lazily` is true, a large value is freed in slices.
    func free(_ entry: Entry, lazily: Bool) {
        freeValue(of: entry, lazily: lazily)
        entry.freeEntryOnly(to: memory)
    }

    /// Frees the memory that the value has outside the entry. The caller must then replace the value or free the entry.
    func freeValue(of entry: Entry, lazily: Bool) {
        if let journal = journal(of: entry) { return journal.setValueAside(in: self, freesLazily: lazily) }
        guard lazily, let value = entry.largeValue else { return entry.freeOutside(to: memory) }
        memory.keepingLoose { lazyFreeList.catchUp(at: now, memory: memory) }
        memory.disown(value.usedBytes)
        lazyFreeList.freeLater(value)
    }

    /// Frees some removed values before one of this size is created. A pipeline that replaces large values would
    /// otherwise need new pages for each, because maintenance only runs between the turns.
    public func makeRoom(forValueOf byteCount: Int) { _ = collectGarbage(budget: min(1000, byteCount / 512)) }
    public func makeRoom(forCopyOf entry: Entry) { if hasGarbage { makeRoom(forValueOf: entry.usedBytes) } }

    public var hasGarbage: Bool { !lazyFreeList.isEmpty }

    /// Whether `usedBytes` includes keys or values that are removed, and will be freed later.
    public var holdsRemovedData: Bool { hasGarbage || hasRetiredKeys }

    /// The number of removed keys and values that wait for `collectGarbage`.
    public var garbageCount: Int { lazyFreeList.count }

    /// The number of removed keys and values that were freed in slices.
    public var lazilyFreedCount: Int { lazyFreeList.freedCount }

    /// Frees about `budget` blocks of removed keys and values.
    ///
    /// - Returns: whether there is more to free.
    public func collectGarbage(budget: Int) -> Bool {
        memory.keepingLoose { lazyFreeList.collect(budget: budget, memory: memory) }
        return !lazyFreeList.isEmpty
    }
}
