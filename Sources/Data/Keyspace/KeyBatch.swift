// Keys that the next commands will look up, and the elements that they will look up in the values.

public import ApusProtocol

/// Keys that will soon be looked up. `Partitions.prepare` hashes them and prefetches their entries together.
///
/// Memory: owns its blocks; the bytes of keys and elements belong to the caller. Thread: one at a time.
@safe
public final class KeyBatch {
    @inlinable public static var capacity: Int { 32 }

    /// The position of a key in a batch, or none.
    public struct Index {
        @usableFromInline let index: Int

        @inlinable @inline(__always)
        init(_ index: Int) { self.index = index }

        public static var none: Index { @inline(__always) get { Index(-1) } }
    }

    /// An element that a command will look up in the value of a key.
    struct Element {
        /// The index of the key in the batch.
        let keyIndex: Int
        let bytes: Bytes
        /// The hash of `bytes`. It is computed when it is needed.
        var hash: UInt64 = 0
    }

    @usableFromInline let base: UnsafeMutablePointer<Key>
    @usableFromInline var keyCount = 0
    @inlinable public var count: Int { keyCount }
    let elements: UnsafeMutablePointer<Element>
    private(set) var elementCount = 0

    public init() {
        unsafe base = .allocate(capacity: KeyBatch.capacity)
        unsafe elements = .allocate(capacity: KeyBatch.capacity)
    }

    deinit {
        unsafe base.deallocate()
        unsafe elements.deallocate()
    }

    @inlinable
    public subscript(index: Int) -> Key {
        precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "the index of the key is out of bounds")
        return unsafe base[index]
    }

    /// The key at `place`, if there is one.
    @inline(__always)
    public subscript(place: Index) -> Key? {
        UInt(bitPattern: place.index) < UInt(bitPattern: count) ? unsafe base[place.index] : nil
    }

    /// Adds a key. Its hash and slot are not computed yet.
    @inlinable @inline(__always)
    public func append(_ key: Bytes) -> Index {
        let index = count
        precondition(index < KeyBatch.capacity, "the batch of keys is full")
        unsafe (base + index).initialize(to: Key(bytes: key, hash: 0, slot: 0))
        keyCount = index &+ 1
        return Index(index)
    }

    /// Adds an element that will be looked up in the value of the last key. There may be at most as many elements as
    /// keys.
    @inline(__always)
    public func appendElement(_ element: Bytes) {
        let index = elementCount
        precondition(index < count, "there are more elements than keys")
        unsafe (elements + index).initialize(to: Element(keyIndex: count &- 1, bytes: element))
        elementCount = index &+ 1
    }

    /// Whether the keys have the same addresses as the arguments at these positions.
    public func consists(of arguments: Arguments, at positions: StrideTo<Int>) -> Bool {
        var index = 0
        for position in positions {
            guard index < count, unsafe base[index].bytes.base == arguments[position].base else { return false }
            index += 1
        }
        return index == count
    }

    public func removeAll() { (keyCount, elementCount) = (0, 0) }
}
