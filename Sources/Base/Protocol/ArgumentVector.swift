// The arguments of parsed requests: views into an input buffer, a growing array of such views, and owned copies.

/// A borrowed view of the arguments of one request, beginning with its name, or of a part of them.
///
/// Memory: owned by an `ArgumentVector` or by the creator of the block. Invariant: `count` elements are initialized.
@safe
public struct Arguments {
    @usableFromInline let base: UnsafePointer<Bytes>
    public let count: Int

    @inlinable
    public init(base: UnsafePointer<Bytes>, count: Int) {
        unsafe self.base = base
        self.count = count
    }

    @inlinable
    public subscript(index: Int) -> Bytes {
        precondition(index >= 0 && index < count, "the index of the argument is out of bounds")
        return unsafe base[index]
    }

    /// The arguments from `index` on.
    @inlinable
    public func from(_ index: Int) -> Arguments {
        precondition(index >= 0 && index <= count, "the index of the argument is out of bounds")
        return unsafe Arguments(base: base + index, count: count - index)
    }

    /// Owned copies of all arguments.
    public var arrays: [[UInt8]] { (0..<count).map { self[$0].array } }
}

/// A growing block for the arguments of many requests.
///
/// Memory: owns its block. The block moves when it grows, so requests store positions and get their `Arguments` when
/// they run. Invariant: elements `0 ..< count` are initialized. Thread: one at a time.
@safe
public final class ArgumentVector {
    @usableFromInline var base: UnsafeMutablePointer<Bytes>
    private(set) var capacity: Int
    public private(set) var count = 0

    public init(capacity: Int = 256) {
        unsafe base = UnsafeMutablePointer<Bytes>.allocate(capacity: capacity)
        self.capacity = capacity
    }

    deinit { unsafe base.deallocate() }

    public func append(_ bytes: Bytes) {
        if count == capacity { grow() }
        unsafe (base + count).initialize(to: bytes)
        count &+= 1
    }

    /// Sets the number of elements after new ones were written directly to `base`, up to `capacity`.
    func didFill(_ count: Int) {
        precondition(self.count <= count && count <= capacity, "the number of arguments is invalid")
        self.count = count
    }

    /// Removes the elements from `count` on.
    public func truncate(to count: Int) {
        precondition(count >= 0 && count <= self.count, "truncating must not increase the number of arguments")
        self.count = count
    }

    /// Returns `count` elements from `first` on, which are valid until the next change.
    @inlinable
    public func slice(from first: Int, count: Int) -> Arguments {
        precondition(
            UInt(bitPattern: first) <= UInt(bitPattern: self.count)
                && UInt(bitPattern: count) <= UInt(bitPattern: self.count &- first),
            "the range of arguments is out of bounds"
        )
        return unsafe Arguments(base: base + first, count: count)
    }

    @inline(never)
    private func grow() {
        let larger = UnsafeMutablePointer<Bytes>.allocate(capacity: capacity * 2)
        unsafe larger.moveInitialize(from: base, count: count)
        unsafe base.deallocate()
        unsafe base = larger
        capacity *= 2
    }
}

/// A copy of arguments that outlives their input buffer, for example of a queued or blocked command.
///
/// Memory: owns one block for the views and one for their bytes. Thread: one at a time.
@safe
public final class OwnedArguments {
    private let views: UnsafeMutablePointer<Bytes>
    private let storage: UnsafeMutableRawPointer
    private let count: Int
    /// The total length of all arguments in bytes.
    public let byteCount: Int

    public init(copying arguments: Arguments) {
        count = arguments.count
        byteCount = (0..<count).reduce(0) { $0 + arguments[$1].count }
        unsafe views = UnsafeMutablePointer<Bytes>.allocate(capacity: max(1, count))
        unsafe storage = UnsafeMutableRawPointer.allocate(byteCount: max(1, byteCount), alignment: 1)
        var offset = 0
        for index in 0..<count {
            let argument = arguments[index]
            unsafe (storage + offset).copyMemory(from: argument.base, byteCount: argument.count)
            unsafe (views + index).initialize(to: Bytes(base: storage + offset, count: argument.count))
            offset += argument.count
        }
    }

    public init(_ arguments: [[UInt8]]) {
        count = arguments.count
        byteCount = arguments.reduce(0) { $0 + $1.count }
        unsafe views = UnsafeMutablePointer<Bytes>.allocate(capacity: max(1, count))
        unsafe storage = UnsafeMutableRawPointer.allocate(byteCount: max(1, byteCount), alignment: 1)
        var offset = 0
        for (index, argument) in arguments.enumerated() {
            argument.withBytes { unsafe (storage + offset).copyMemory(from: $0.base, byteCount: $0.count) }
            unsafe (views + index).initialize(to: Bytes(base: storage + offset, count: argument.count))
            offset += argument.count
        }
    }

    deinit {
        unsafe views.deallocate()
        unsafe storage.deallocate()
    }

    /// The arguments, which are valid while this object exists.
    public var arguments: Arguments { unsafe Arguments(base: views, count: count) }
}
