// The interface through which a keyspace packs cold values and keeps them on a disk.

public import ApusProtocol
internal import Synchronization

/// Thread: any.
public protocol ColdStore: AnyObject, Sendable {
    var packs: Bool { get }
    var hasTier: Bool { get }
    /// Whether the live bytes of the tier are below its mark, so that it takes values now or in a moment.
    var hasRoomOnDisk: Bool { get }
    /// Whether values may also fill the part of the tier that keeps its compaction cheap.
    var usesSlack: Bool { get set }
    /// Why the tier takes no values although it is not full.
    var tierFailure: String? { get }
    var tiered: ColdTally { get }
    /// The store's own memory, as far as it grows with the number of values.
    var overheadBytes: Int { get }
    /// The estimated plain bytes that fit besides the present data, if more values become cold.
    func room(withMemoryLimit limit: Int) -> Int

    func pack(_ plain: Bytes) -> Freezing
    func moveToDisk(_ plain: Bytes) -> Freezing
    func moveToDisk(packed value: ColdValue) -> Freezing
    /// Blocks until the disk has taken some of the values that wait for it. Returns false if that does not happen soon.
    func waitForWrites() -> Bool
}

/// The answer of a `ColdStore` to a value.
public enum Freezing {
    /// The caller owns one reference to the body.
    case done(ColdHolder, body: [UInt8])
    /// The value does not become smaller, or the disk is full.
    case refused
    /// The store needs more samples, and can pack this value later.
    case sampled
    /// Another thread must finish its work first.
    case wait
}

/// Knows what the bodies of some cold values mean: a dictionary of the compression, or a segment of the disk.
///
/// Memory: retained by each of these values. Thread: any.
open class ColdHolder: @unchecked Sendable {
    public let isOnDisk: Bool
    let tally: ColdTally

    public init(isOnDisk: Bool, tally: ColdTally) { (self.isOnDisk, self.tally) = (isOnDisk, tally) }

    /// Returns the plain form of a value. It waits for the disk if necessary. If that fails, it ends the node, and
    /// returns nil.
    open func read(_ body: Bytes) -> [UInt8]? { preconditionFailure("a subclass reads its values") }

    /// Reads many values of this holder or of others of its kind, in the cheapest order. `visit` gets the index of each.
    open func read(_ values: [ColdValue], _ visit: (Int, [UInt8]?) -> Void) {
        for (index, value) in values.enumerated() { visit(index, value.holder.read(value.body)) }
    }

    /// Begins to load a value, so that `read` need not wait while the result is kept. Returns nil if it stays in memory.
    ///
    /// Clients take turns. The read is dropped if nobody keeps the result.
    ///
    /// - Parameter isAhead: whether a later request needs it.
    open func fetch(_ body: Bytes, for client: Int64, isAhead: Bool) -> (any ColdFetch)? { nil }

    open func addReferences(_ change: Int, to body: Bytes) {}

    /// Counts the references that belong to snapshots. A value without others does not make the tier full.
    open func noteSnapshotReferences(_ change: Int, to body: Bytes) {}
}

/// A read from the disk. Thread: any.
public protocol ColdFetch: AnyObject, Sendable {
    var hasEnded: Bool { get }
    var failure: String? { get }
    /// Calls `body` on any thread after the read has ended, which may be at once.
    func whenEnded(_ body: @escaping @Sendable () -> Void)
}

/// Counts cold values of one kind, including the copies of a snapshot. Thread: any.
public final class ColdTally: Sendable {
    private let values = Atomic(0)
    private let plain = Atomic(0)
    private let resident = Atomic(0)

    public init() {}

    public var valueCount: Int { values.load(ordering: .relaxed) }
    /// The memory that the values would need if they were hot.
    public var plainBytes: Int { plain.load(ordering: .relaxed) }
    public var residentBytes: Int { resident.load(ordering: .relaxed) }

    func add(_ change: Int, of value: ColdValue) {
        values.add(change, ordering: .relaxed)
        plain.add(change * value.plainBytes, ordering: .relaxed)
        resident.add(change * value.bytes.count, ordering: .relaxed)
    }
}
