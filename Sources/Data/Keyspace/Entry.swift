// An entry: one allocation with a key and its value, or a pointer to the value. Describes the layout and reads it.
//
//     offset        bytes
//     0             8     header: bits 0–3 type, 4–7 encoding, 8–15 flags, 16–39 access clock,
//                         40–47 key length (255: a long key), 48–63 bytes of the value part
//     8             8     expiry in Unix milliseconds, with the flag `hasExpiry`
//     8 or 16       8     key length, with the flag `hasLongKey`
//     …             n     key
//     …             m     value part: the bytes of a short string, a 64-bit integer, or a pointer to the value
//
// A key of 16 bytes with a value of 8 and no expiry takes 32 bytes. There is no padding, since unaligned loads are
// cheap.

public import ApusProtocol

/// A key with its value, lent by the keyspace. It is valid until the next change of the keyspace.
///
/// Memory: owned by its table or, outside a table, by a holder such as `DetachedEntry`. Invariant: the header describes
/// the allocation. Its byte count, and so its size class, follows from the header and the length of the key.
@safe
public struct Entry {
    @usableFromInline let base: UnsafeMutableRawPointer

    @usableFromInline
    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    // The type of the value. The bit cast is safe, because the cases are numbered from 0 without gaps and the header
    // stores only valid numbers.
    @inlinable @inline(__always)
    public var type: ValueType { unsafe unsafeBitCast(UInt8(truncatingIfNeeded: header & 0xF), to: ValueType.self) }
    @inlinable @inline(__always)
    public var encoding: Encoding {
        unsafe unsafeBitCast(UInt8(truncatingIfNeeded: header >> 4 & 0xF), to: Encoding.self)
    }
    /// Whether `type` is `.string`. Strings have the number 0, which makes this check fast.
    @inlinable @inline(__always) public var isString: Bool { header & 0xF == 0 }
    /// Whether `encoding` is `.integer`.
    @inlinable public var isInteger: Bool { header & Header.encodingMask == Header.integer }
    @inlinable public var hasExpiry: Bool { header & Header.hasExpiry != 0 }

    /// The time at which the key expires, in Unix milliseconds.
    @inlinable public var expiry: Int64? { hasExpiry ? expiryTime : nil }

    @inlinable public var key: Bytes {
        let header = header
        return unsafe Bytes(base: base + Header.keyOffset(header), count: keyCount(header))
    }

    /// The value of a string.
    @inlinable @inline(__always)
    public var string: StringValue {
        let header = header
        assert(type == .string && !isCold)
        if header & Header.encodingMask == Header.integer { return .integer(integer) }
        // Usually none of these flags is set. Then the key follows the header, and the text follows the key.
        let unusual = Header.isOutside | Header.hasExpiry | Header.hasLongKey
        guard header & unusual == 0 else { return unusualText(header) }
        let offset = 8 &+ Header.shortKeyCount(header)
        return unsafe .bytes(Bytes(base: base + offset, count: Header.valueCount(header)))
    }
}

/// The contents of a string. Integers are a separate case, so that INCR need not parse text and OBJECT ENCODING can
/// report them.
@frozen
public enum StringValue {
    case bytes(Bytes)
    case integer(Int64)

    /// The length of the string as text, in bytes.
    public var byteCount: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .integer(let number): integerTextByteCount(number)
        }
    }

    /// Lends the string's bytes to `body`.
    @inlinable
    public func withBytes<Result>(_ body: (Bytes) -> Result) -> Result {
        switch self {
        case .bytes(let bytes): body(bytes)
        case .integer(let number): withIntegerText(number, body)
        }
    }
}

/// The fields of an entry's header word.
@usableFromInline
enum Header {
    // These constants are computed properties, because other modules would need a call to read a stored one.
    @inlinable static var encodingMask: UInt64 { 0xF0 }
    @inlinable static var integer: UInt64 { UInt64(Encoding.integer.rawValue) << 4 }
    @inlinable static var hasExpiry: UInt64 { 1 << 8 }
    @inlinable static var hasLongKey: UInt64 { 1 << 9 }
    /// Whether the value part refers to something that must be freed with it.
    @inlinable static var isOutside: UInt64 { 1 << 10 }
    /// Whether the entry is a placeholder for a value that a long command has borrowed (`Keyspace.lend`).
    static var isLent: UInt64 { 1 << 11 }
    /// Whether the value part is a `ColdValue`.
    @inlinable static var isCold: UInt64 { 1 << 12 }
    /// Whether compression has not made the value smaller.
    static var resistsPacking: UInt64 { 1 << 13 }
    /// Whether a write has made the value hot. Another one is likely, so it becomes cold later than others.
    static var wasRewritten: UInt64 { 1 << 14 }
    /// Whether BLESS protects the key from eviction.
    static var isBlessed: UInt64 { 1 << 15 }
    /// The length of the key, and the flags that exclude the fast path of a lookup.
    static var beforeKeyMask: UInt64 { 0xFF << 40 | hasLongKey | hasExpiry | isCold }
    static var accessShift: UInt64 { 16 }
    static var accessMask: UInt64 { 0xFF_FFFF << accessShift }
    @inlinable static var longKeyMark: Int { 255 }
    /// The bits that depend on the value.
    static var payloadMask: UInt64 { 0xFFFF << 48 | isOutside | isCold | resistsPacking | 0xFF }

    /// The offset of the key. Each of the two optional fields before it has eight bytes, so this needs no branch.
    @inlinable @inline(__always)
    static func keyOffset(_ header: UInt64) -> Int { 8 + Int((header & hasExpiry) >> 5 + (header & hasLongKey) >> 6) }

    @inlinable @inline(__always)
    static func shortKeyCount(_ header: UInt64) -> Int { Int(header >> 40 & 0xFF) }

    @inlinable @inline(__always)
    static func valueCount(_ header: UInt64) -> Int { Int(header >> 48) }
}

extension Entry {
    @usableFromInline @inline(never)
    func unusualText(_ header: UInt64) -> StringValue {
        if header & Header.isOutside != 0 { return .bytes(block.bytes) }
        return unsafe .bytes(Bytes(base: base + valueOffset(header), count: Header.valueCount(header)))
    }

    @usableFromInline var header: UInt64 {
        @inlinable get { unsafe base.load(as: UInt64.self) }
        nonmutating set { unsafe base.storeBytes(of: newValue, as: UInt64.self) }
    }

    /// The time at which the key expires, in Unix milliseconds. The entry must have an expiry.
    @usableFromInline var expiryTime: Int64 {
        @inlinable get {
            assert(hasExpiry)
            return unsafe base.load(fromByteOffset: 8, as: Int64.self)
        }
        nonmutating set {
            assert(hasExpiry)
            unsafe base.storeBytes(of: newValue, toByteOffset: 8, as: Int64.self)
        }
    }

    @inlinable @inline(__always)
    func keyCount(_ header: UInt64) -> Int {
        let count = Header.shortKeyCount(header)
        guard count == Header.longKeyMark else { return count }
        return unsafe base.load(fromByteOffset: Header.keyOffset(header) - 8, as: Int.self)
    }

    @inlinable @inline(__always)
    func valueOffset(_ header: UInt64) -> Int { Header.keyOffset(header) + keyCount(header) }

    /// The number in the value part of a string that is encoded as an integer.
    @usableFromInline var integer: Int64 {
        @inlinable @inline(__always) get {
            unsafe base.loadUnaligned(fromByteOffset: valueOffset(header), as: Int64.self)
        }
        @inline(__always) nonmutating set {
            unsafe base.storeBytes(of: newValue, toByteOffset: valueOffset(header), as: Int64.self)
        }
    }

    @usableFromInline var isOutside: Bool { @inlinable get { header & Header.isOutside != 0 } }

    /// The block of a string that is stored outside the entry.
    @usableFromInline var block: StringBlock {
        @inlinable get {
            let address = unsafe base.loadUnaligned(fromByteOffset: valueOffset(header), as: UInt.self)
            return unsafe StringBlock(base: UnsafeMutableRawPointer(bitPattern: address).unsafelyUnwrapped)
        }
        nonmutating set {
            unsafe base.storeBytes(
                of: UInt(bitPattern: newValue.base),
                toByteOffset: valueOffset(header),
                as: UInt.self
            )
        }
    }

    /// The time of the last access or the access frequency, in 24 bits (`AccessRecord`).
    var access: UInt64 {
        get { (header & Header.accessMask) >> Header.accessShift }
        nonmutating set { header = header & ~Header.accessMask | newValue << Header.accessShift }
    }

    /// All that eviction knows of the key. An entry that replaces or copies another one gets these bits.
    var evictionBits: UInt64 {
        get { header & (Header.accessMask | Header.isBlessed) }
        nonmutating set { header = header & ~(Header.accessMask | Header.isBlessed) | newValue }
    }

    /// The value of the access bits, for DEBUG OBJECT.
    public var accessField: Int { Int(access) }

    /// The size of the entry in bytes, as passed to `Memory.allocate` and `Memory.free`.
    var byteCount: Int {
        let header = header
        return valueOffset(header) + Header.valueCount(header)
    }

    @inline(__always)
    func hasKey(_ key: Bytes) -> Bool {
        key.count < Header.longKeyMark ? hasShortKey(key) : hasLongKey(key)
    }

    /// Whether the entry has the key `key`, no expiry, no long key, and a hot value.
    @inline(__always)
    func isPlain(withKey key: Bytes) -> Bool {
        guard key.count < Header.longKeyMark else { return false }
        // One comparison checks the flags and the length of the key.
        guard header & Header.beforeKeyMask == UInt64(truncatingIfNeeded: key.count) << 40 else { return false }
        return unsafe Bytes(base: base + 8, count: key.count).isEqual(to: key)
    }

    @inline(__always)
    func hasShortKey(_ key: Bytes) -> Bool {
        assert(key.count < Header.longKeyMark)
        let header = header
        guard Header.shortKeyCount(header) == key.count else { return false }
        return unsafe Bytes(base: base + Header.keyOffset(header), count: key.count).isEqual(to: key)
    }

    @inline(never)
    private func hasLongKey(_ key: Bytes) -> Bool { self.key.isEqual(to: key) }
}
