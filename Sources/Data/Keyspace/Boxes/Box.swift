// The object through which an entry holds a `BoxedValue`, and the memory that the value counts for its partition.

public import ApusProtocol
internal import Synchronization

/// A box of any type. An instance of this class itself has no value: it stands in for one that is lent.
///
/// Memory: retained by its entry, or by the lazy free list. Thread: that of its keyspace.
public class AnyBox {
    public let type: any BoxedValue.Type
    /// The bytes that a partition counts for the box.
    var bookedBytes = 0

    init(_ type: any BoxedValue.Type) { self.type = type }

    /// A copy of the value.
    public var anyValue: (any BoxedValue)? { nil }

    func copy() -> AnyBox { AnyBox(type) }
    func freeSlice(budget: inout Int) -> Bool { true }
}

public final class Box<Value: BoxedValue>: AnyBox {
    public fileprivate(set) var value: Value
    private let census: BoxCensus

    fileprivate init(_ value: consuming Value, _ census: BoxCensus) {
        (self.value, self.census) = (value, census)
        super.init(Value.self)
        bookedBytes = usedBytes
        census.add(1, of: Value.self)
        if self.value.hasCompanions { census.noteCompanions() }
    }

    deinit { census.add(-1, of: Value.self) }

    fileprivate var usedBytes: Int { allocatedBytes(for: 48 + MemoryLayout<Value>.size) + value.usedBytes }

    public override var anyValue: (any BoxedValue)? { value }

    override func copy() -> AnyBox { Box(value, census) }
    override func freeSlice(budget: inout Int) -> Bool { value.freeSlice(budget: &budget) }
}

/// Counts the boxes of a node by their type, including copies and removed ones that are not freed yet. Thread: any.
final class BoxCensus: Sendable {
    private let counts = Mutex<[(type: any BoxedValue.Type, count: Int)]>([])
    private let hasSeenCompanions = Atomic(false)

    var types: [any BoxedValue.Type] { counts.withLock { $0.filter { $0.count > 0 }.map { $0.type } } }
    var mayHaveCompanions: Bool { hasSeenCompanions.load(ordering: .relaxed) }

    /// A cold value has no box, so its type counts for good.
    func noteColdValue(of type: any BoxedValue.Type) { add(1, of: type) }

    /// Writes only once, so that the workers do not contend for the cache line.
    fileprivate func noteCompanions() { if !mayHaveCompanions { hasSeenCompanions.store(true, ordering: .relaxed) } }

    fileprivate func add(_ change: Int, of type: any BoxedValue.Type) {
        counts.withLock { counts in
            guard let index = counts.firstIndex(where: { $0.type == type }) else {
                return counts.append((type, change))
            }
            counts[index].count += change
        }
    }
}

extension Aggregate {
    /// Retains the box, and counts its memory.
    init(_ box: AnyBox, in memory: Memory) {
        memory.countAllocatorBytes(box.bookedBytes)
        unsafe self.init(.boxed, .boxed, base: Unmanaged.passRetained(box).toOpaque())
    }

    /// The aggregate must have the type `boxed`.
    var box: AnyBox { unsafe Unmanaged<AnyBox>.fromOpaque(base).takeUnretainedValue() }

    func freeSliceOfBox(budget: inout Int, memory: Memory) -> Bool {
        guard budget == .max || box.freeSlice(budget: &budget) else { return false }
        memory.countAllocatorBytes(-box.bookedBytes)
        unsafe Unmanaged<AnyBox>.fromOpaque(base).release()
        return true
    }
}

extension Entry {
    /// The box of the value; nil for a built-in type, and for a cold value.
    public var box: AnyBox? { encoding == .boxed ? aggregate.box : nil }

    /// The box of the value; nil if the value has another type.
    @inlinable
    public func box<Value>(of _: Value.Type) -> Box<Value>? {
        guard let box, Swift.type(of: box) == Box<Value>.self else { return nil }
        return unsafe unsafeDowncast(box, to: Box<Value>.self)
    }
}

extension Keyspace {
    /// The types of boxed values that the node has, has had a moment ago, or has ever made cold.
    public var boxedTypes: [any BoxedValue.Type] { census.types }

    /// Stores `value` under `key`, which must not exist.
    public func make<Value>(boxing value: consuming Value, under key: Key, in database: Int) -> Box<Value> {
        let box = Box(value, census)
        charge(database)
        _ = make(Aggregate(box, in: memory), under: key, in: database)
        return box
    }

    /// Creates an entry with `value` that is not in the keyspace yet.
    public func makeDetached(boxing value: consuming some BoxedValue, key: Bytes, expiry: Int64?) -> DetachedEntry {
        detached(.aggregate(boxed(value)), key: key, expiry: expiry)
    }

    func boxed(_ value: consuming some BoxedValue) -> Aggregate { Aggregate(Box(value, census), in: memory) }

    /// Lets `body` change the value in a box of this keyspace, and counts the memory that it uses afterwards.
    @inline(__always)
    public func change<Value>(_ box: Box<Value>, _ body: (inout Value) -> Void) {
        body(&box.value)
        if box.value.hasCompanions { census.noteCompanions() }
        let usedBytes = box.usedBytes
        memory.countAllocatorBytes(usedBytes - exchange(&box.bookedBytes, with: usedBytes))
    }

    /// Gives `borrower` a copy of the value of `key`, which must be boxed. The original stays here.
    public func share(_ key: Key, in database: Int, with borrower: Keyspace) {
        guard let box = find(key, in: database)?.entry.box else { return }
        borrower.charge(database)
        _ = borrower.make(Aggregate(box.copy(), in: borrower.memory), under: key, in: database)
    }
}
