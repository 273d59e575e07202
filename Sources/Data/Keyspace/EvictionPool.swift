// The best candidates for the next evictions.

internal import ApusProtocol

/// The best candidates that eviction has sampled but not evicted yet. The pool keeps them for later evictions.
///
/// The entry of a candidate may be freed before its turn comes. So eviction first checks that its bucket still contains
/// the address, and only then reads the entry.
///
/// Source of the idea: the eviction pool of Redis since 3.0.
struct EvictionPool {
    struct Candidate {
        let entry: Entry
        let hash: UInt64
        let database: Int
        let slot: Int
        /// The candidate with the highest value is evicted first.
        let priority: UInt64
    }

    static let capacity = 16

    /// Sorted by `priority`, the highest last.
    private var candidates: [Candidate] = []

    var isEmpty: Bool { candidates.isEmpty }

    /// Whether the pool would accept a candidate of this priority.
    @inline(__always)
    func admits(_ priority: UInt64) -> Bool { candidates.count < Self.capacity || priority > candidates[0].priority }

    mutating func offer(_ candidate: Candidate) {
        guard admits(candidate.priority) else { return }
        if candidates.contains(where: { unsafe $0.entry.base == candidate.entry.base }) { return }
        if candidates.count == Self.capacity { candidates.removeFirst() }
        let index = candidates.firstIndex { $0.priority > candidate.priority } ?? candidates.count
        candidates.insert(candidate, at: index)
    }

    mutating func popBest() -> Candidate? { candidates.popLast() }
}
