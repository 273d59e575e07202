// Finds the keys with the greatest sums of weights in bounded memory.

/// - Source: the summary of Misra and Gries (1982), reduced in batches. A key stays if it has more than a thousandth of
///   all weights.
struct HeaviestKeys: Sendable {
    private static let capacity = 2048

    /// `sum` is the weight since the key was last inserted. `credit` is that sum less all reductions.
    private var counters: [[UInt8]: (sum: UInt64, credit: UInt64)] = [:]
    private(set) var total: UInt64 = 0

    mutating func add(_ weight: UInt64, to key: [UInt8]) {
        total &+= weight
        let former = counters[key] ?? (0, 0)
        counters[key] = (former.sum &+ weight, former.credit &+ weight)
        if counters.count == Self.capacity { reduce() }
    }

    /// Returns at most `count` keys, the heaviest first.
    func first(_ count: Int) -> [(key: [UInt8], weight: UInt64)] {
        counters.sorted { $0.value.sum > $1.value.sum }.prefix(count).map { ($0.key, $0.value.sum) }
    }

    /// Subtracts the median from all credits, which removes at least half of the keys.
    private mutating func reduce() {
        let median = counters.values.map { $0.credit }.sorted()[counters.count / 2]
        counters = counters.compactMapValues { $0.credit > median ? ($0.sum, $0.credit - median) : nil }
    }
}
