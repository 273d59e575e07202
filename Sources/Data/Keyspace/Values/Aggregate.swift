// Values with elements: lists, sets, sorted sets, hashes, streams and boxed values. This file defines how an entry
// holds them, and what they have in common.
//
// An entry points to the structure of its aggregate, and the encoding of the entry tells which structure it is.
// `ListValue` and the similar types are views of such an entry. They change it in place, including the pointer and the
// encoding. A structure does not know its entry. The switches in this file contain operations that every structure has.

public import ApusProtocol

/// A pointer to the structure of an aggregate, with its type and encoding.
///
/// Memory: owned by its entry or, after removal, by the lazy free list or a snapshot's copy.
@safe
public struct Aggregate {
    let type: ValueType
    let encoding: Encoding
    let base: UnsafeMutableRawPointer

    @inline(__always)
    init(_ type: ValueType, _ encoding: Encoding, base: UnsafeMutableRawPointer) {
        (self.type, self.encoding) = (type, encoding)
        unsafe self.base = base
    }
}

extension Aggregate {
    /// The bytes of partition memory that the aggregate uses. Takes constant time, except for a stream, which adds up
    /// its groups, consumers and producers.
    var usedBytes: Int {
        switch encoding {
        case .listpack: return unsafe Listpack(base: base).usedBytes
        case .integerSet: return unsafe IntegerSet(base: base).usedBytes
        case .hashTable: return unsafe ElementTable(base: base).usedBytes
        case .skiplist: return unsafe SortedMembers(base: base).usedBytes
        case .quicklist: return unsafe Quicklist(base: base).usedBytes
        case .stream: return unsafe StreamLog(base: base).usedBytes
        case .boxed: return box.bookedBytes
        default: preconditionFailure("\(encoding) is not the encoding of an aggregate")
        }
    }

    func free(to memory: Memory) {
        var budget = Int.max
        _ = freeSlice(budget: &budget, memory: memory)
    }

    /// Frees about `budget` blocks of memory. After the first call, the aggregate must not be used for anything else.
    ///
    /// - Returns: whether the whole aggregate is freed, or belongs to a snapshot now.
    func freeSlice(budget: inout Int, memory: Memory) -> Bool {
        if let gradualCopy, gradualCopy.takeOver() { return true }
        switch encoding {
        case .listpack: unsafe Listpack(base: base).free(to: memory)
        case .integerSet: unsafe IntegerSet(base: base).free(to: memory)
        case .hashTable: return unsafe ElementTable(base: base).freeSlice(budget: &budget, memory: memory)
        case .skiplist: return unsafe SortedMembers(base: base).freeSlice(budget: &budget, memory: memory)
        case .quicklist: return unsafe Quicklist(base: base).freeSlice(budget: &budget, memory: memory)
        case .stream: return unsafe StreamLog(base: base).freeSlice(budget: &budget, memory: memory)
        case .boxed: return freeSliceOfBox(budget: &budget, memory: memory)
        default: preconditionFailure("\(encoding) is not the encoding of an aggregate")
        }
        budget -= 1
        return true
    }

    /// The effort to free the aggregate, as Redis counts it: 1 for a single block, the number of nodes for a list,
    /// `StreamLog.freeingEffort` for a stream, the kilobytes of a boxed value, and otherwise the number of elements.
    var freeingEffort: Int {
        switch encoding {
        case .listpack, .integerSet: return 1
        case .hashTable: return unsafe ElementTable(base: base).count
        case .skiplist: return unsafe SortedMembers(base: base).count
        case .quicklist: return unsafe Quicklist(base: base).nodeCount
        case .stream: return unsafe StreamLog(base: base).freeingEffort
        case .boxed: return box.bookedBytes / 1024
        default: preconditionFailure("\(encoding) is not the encoding of an aggregate")
        }
    }

    func copy(in environment: TableEnvironment) -> Aggregate {
        let copy: UnsafeMutableRawPointer
        switch encoding {
        case .listpack: unsafe copy = Listpack(base: base).copy(to: environment.memory).base
        case .integerSet: unsafe copy = IntegerSet(base: base).copy(to: environment.memory).base
        case .hashTable: unsafe copy = ElementTable(base: base).copy(to: environment.memory).base
        case .skiplist: unsafe copy = SortedMembers(base: base).copy(in: environment).base
        case .quicklist: unsafe copy = Quicklist(base: base).copy(to: environment.memory).base
        case .stream: unsafe copy = StreamLog(base: base).copy(to: environment.memory).base
        case .boxed: return Aggregate(box.copy(), in: environment.memory)
        default: preconditionFailure("\(encoding) is not the encoding of an aggregate")
        }
        return unsafe Aggregate(type, encoding, base: copy)
    }
}

extension Payload {
    /// Returns a copy for another entry. Memory outside the entry is copied, too.
    func copy(in environment: TableEnvironment) -> Payload {
        switch self {
        case .integer, .short: self
        case .cold(let value): .cold(value.retained())
        case .outside(let block): .outside(StringBlock(copying: block.bytes, memory: environment.memory))
        case .aggregate(let aggregate): .aggregate(aggregate.copy(in: environment))
        }
    }
}

extension Entry {
    /// The value of an entry that does not hold a string.
    var aggregate: Aggregate {
        get { unsafe Aggregate(type, encoding, base: structure) }
        nonmutating set {
            let payload = Payload.aggregate(newValue)
            header = header & ~Header.payloadMask | payload.headerBits
            unsafe payload.write(to: base + valueOffset(header))
        }
    }
}

extension Entry {
    /// The address of the structure that contains the value. The value must not be a string.
    @unsafe
    var structure: UnsafeMutableRawPointer {
        @inline(__always) get {
            assert(isOutside && type != .string && !isCold)
            let address = unsafe base.loadUnaligned(fromByteOffset: valueOffset(header), as: UInt.self)
            return unsafe UnsafeMutableRawPointer(bitPattern: address).unsafelyUnwrapped
        }
    }

    /// Whether the value is a listpack.
    var isListpack: Bool {
        @inline(__always) get { header & Header.encodingMask == UInt64(Encoding.listpack.rawValue) << 4 }
    }
}

// MARK: - Views

/// A view of an aggregate through the entry that holds it.
///
/// A view is valid until its entry is replaced, moved or removed. It may be copied, and changes through one copy are
/// visible through all. Except for streams, an aggregate without elements must not stay: the caller that removes the
/// last element also removes the key. Thread: that of the keyspace.
public protocol AggregateValue {
    static var type: ValueType { get }
    /// Creates an empty aggregate in its most compact encoding.
    static func makeEmpty(in keyspace: Keyspace) -> Aggregate

    /// - Parameter entry: holds a value of this type. It is in `keyspace`, or detached from it.
    init(entry: Entry, keyspace: Keyspace)

    /// The number of elements.
    var count: Int { get }
}

extension Keyspace {
    /// Stores an aggregate without elements under `key`, which must not exist.
    public func make<Value: AggregateValue>(_: Value.Type, under key: Key, in database: Int) -> Value {
        charge(database)
        return Value(entry: make(Value.makeEmpty(in: self), under: key, in: database), keyspace: self)
    }

    @inline(__always)
    func make(_ aggregate: Aggregate, under key: Key, in database: Int) -> Entry {
        // A lookup may have hidden an expired entry. It must be removed, or the key would exist twice.
        if lazyExpiry == .hide { _ = find(key, in: database, writing: true) }
        return put(.aggregate(aggregate), expiry: nil, under: key, at: nil, in: database)
    }

    /// Creates an aggregate that is not in the keyspace yet. `body` adds the elements.
    public func makeDetached<Value: AggregateValue, Failure: Error>(
        _: Value.Type,
        key: Bytes,
        expiry: Int64? = nil,
        _ body: (Value) throws(Failure) -> Void
    ) throws(Failure) -> DetachedEntry {
        let detached = detached(.aggregate(Value.makeEmpty(in: self)), key: key, expiry: expiry)
        try detached.fill { (entry) throws(Failure) in try body(Value(entry: entry, keyspace: self)) }
        return detached
    }
}
