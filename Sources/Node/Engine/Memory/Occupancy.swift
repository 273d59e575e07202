// Tells threads that lock no partition whether the node has any key.

internal import Synchronization

/// Maintenance updates each partition at every tick. Thread: any.
public final class Occupancy: Sendable {
    /// The partitions that have keys, as bits.
    private let bits = Atomic<UInt64>(0)

    public var hasKeys: Bool { bits.load(ordering: .relaxed) != 0 }

    /// Lets all partitions count as occupied until the next tick shows otherwise.
    public func noteWrite(partitionCount: Int) { bits.store(.max >> UInt64(64 - partitionCount), ordering: .relaxed) }

    /// The partition must be locked.
    func note(_ partition: Int, hasKeys: Bool) {
        let bit: UInt64 = 1 << UInt64(partition)
        guard hasKeys != (bits.load(ordering: .relaxed) & bit != 0) else { return }
        if hasKeys { bits.bitwiseOr(bit, ordering: .relaxed) } else { bits.bitwiseAnd(~bit, ordering: .relaxed) }
    }
}
