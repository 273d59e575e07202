// The memory above `maxmemory` of values that were cold a moment ago, or have just arrived from another node.
//
// They are no new data of this node's clients, so they evict no key and fail no write. The `Cooler` repays the loan by
// making other values cold. While it is large, no further values stay hot.

internal import Synchronization

/// Thread: any.
final class ColdLoan: Sendable {
    private let bytes = Atomic(0)

    var byteCount: Int { bytes.load(ordering: .relaxed) }

    func borrow(_ byteCount: Int) { if byteCount > 0 { bytes.add(byteCount, ordering: .relaxed) } }

    func repay(_ repaid: Int) {
        var owed = byteCount
        while owed > 0, repaid > 0 {
            let (isDone, present) = bytes.compareExchange(
                expected: owed,
                desired: max(0, owed - repaid),
                ordering: .relaxed
            )
            owed = isDone ? 0 : present
        }
    }
}
