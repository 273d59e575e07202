// The placement of a node's data, which all its partitions share.

public import ApusProtocol
public import Synchronization

/// Thread: any may read. The rule changes only while all partitions are locked.
public final class PlacementCell: Sendable {
    private let databaseCount: Int
    private let rules = Mutex((live: PlacementRule.initial, staged: PlacementRule.initial))
    /// That of the live rule, for readers without a lock.
    @usableFromInline let mask = Atomic<UInt64>(0)

    init(databaseCount: Int) { self.databaseCount = databaseCount }

    @inlinable @inline(__always)
    public var placement: Placement { Placement(DatabaseMask(rawValue: mask.load(ordering: .relaxed))) }

    public var rule: PlacementRule {
        get { rules.withLock { $0.live } }
        set {
            rules.withLock { $0.live = newValue }
            mask.store(newValue.placement.databases.rawValue, ordering: .relaxed)
        }
    }

    /// That of the data that a replica loads beside its present ones.
    public var stagedRule: PlacementRule {
        get { rules.withLock { $0.staged } }
        set { rules.withLock { $0.staged = newValue } }
    }

    /// - Parameter database: may also be a staged or a retired one.
    @inline(never)
    func slot(of key: Bytes, in database: Int) -> Int {
        guard database >= databaseCount else { return placement.slot(of: key, in: database) }
        let isStaged = database < 2 * databaseCount
        return (isStaged ? stagedRule.placement : placement).slot(of: key, in: database % databaseCount)
    }
}
