// The keys that a tracking client has read. With this list, the entry node names the keys of a lost owner, because some
// clients ignore a null list.

/// Thread: the worker's.
final class CachedKeys {
    /// The memory for the names of all clients of a worker. Only the null list covers the keys beyond it.
    final class Budget {
        private static let byteLimit = 16 << 20

        fileprivate var freeByteCount = Budget.byteLimit

        var usedByteCount: Int { Self.byteLimit - freeByteCount }
    }

    private let budget: Budget
    private var names: Set<[UInt8]> = []

    init(_ budget: Budget) { self.budget = budget }

    deinit { remove(.all) }

    /// Sorted, so that a seed repeats a simulation.
    var all: [[UInt8]] { names.sorted { $0.lexicographicallyPrecedes($1) } }

    func insert(_ name: [UInt8]) {
        let byteCount = InvalidatedKeys.memory(of: name)
        if byteCount <= budget.freeByteCount, names.insert(name).inserted { budget.freeByteCount -= byteCount }
    }

    func remove(_ invalidated: InvalidatedKeys) {
        for name in invalidated.keys ?? Array(names) where names.remove(name) != nil {
            budget.freeByteCount += InvalidatedKeys.memory(of: name)
        }
        if names.isEmpty { names = [] }
    }
}
