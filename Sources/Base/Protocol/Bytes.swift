// A view of borrowed bytes, which passes keys, arguments and values without copying them.

internal import CApusSystem
internal import Glibc

/// Bytes that are lent for the length of a call, or for as long as their owner states. They must not be kept longer.
///
/// Subscripts and loads check their bounds in release builds, too. They trap, so a parser must compare the lengths in
/// its input with `count` first.
///
/// Memory: owned by the lender (for example an input buffer, an entry, an array in `withBytes`).
/// Invariant: `base` is valid for `count` bytes, which do not change while they are lent.
@safe
public struct Bytes {
    public let base: UnsafeRawPointer
    public let count: Int

    @inlinable
    public init(base: UnsafeRawPointer, count: Int) {
        assert(count >= 0)
        unsafe self.base = base
        self.count = count
    }

    @inlinable public var isEmpty: Bool { count == 0 }

    @inlinable
    public subscript(index: Int) -> UInt8 {
        // One comparison is enough, because a negative index becomes a huge number.
        precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "the index is out of bounds")
        return unsafe uncheckedLoad(at: index, as: UInt8.self)
    }

    /// Returns the bytes from `offset` on as a little-endian number of fixed width.
    @inlinable @inline(__always)
    public func number<Number: FixedWidthInteger & BitwiseCopyable>(at offset: Int, as type: Number.Type) -> Number {
        precondition(offset >= 0 && offset <= count &- MemoryLayout<Number>.size, "the number is out of bounds")
        return Number(littleEndian: unsafe uncheckedLoad(at: offset, as: type))
    }

    /// Returns eight bytes as a little-endian number.
    @inlinable
    public func word64(at offset: Int) -> UInt64 { number(at: offset, as: UInt64.self) }

    /// Returns four bytes as a little-endian number.
    @inlinable
    public func word32(at offset: Int) -> UInt32 { number(at: offset, as: UInt32.self) }

    /// Returns two bytes as a little-endian number.
    @inlinable
    public func word16(at offset: Int) -> UInt16 { number(at: offset, as: UInt16.self) }

    /// The bytes at `range`, which must be within `0 ..< count`.
    @inlinable
    public subscript(range: Range<Int>) -> Bytes {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "the range is out of bounds")
        return unsafe Bytes(base: base + range.lowerBound, count: range.count)
    }

    /// Copies all bytes to `destination`, which must be large enough. Up to 16 bytes are copied with at most three
    /// stores, which may overlap. This avoids a call of `memcpy`.
    @unsafe @inlinable @inline(__always)
    public func copy(to destination: UnsafeMutableRawPointer) {
        if count > 16 {
            unsafe destination.copyMemory(from: base, byteCount: count)
        } else if count >= 8 {
            let (head, tail) = unsafe (
                uncheckedLoad(at: 0, as: UInt64.self), uncheckedLoad(at: count &- 8, as: UInt64.self)
            )
            unsafe destination.storeBytes(of: head, as: UInt64.self)
            unsafe destination.storeBytes(of: tail, toByteOffset: count &- 8, as: UInt64.self)
        } else if count >= 4 {
            let (head, tail) = unsafe (
                uncheckedLoad(at: 0, as: UInt32.self), uncheckedLoad(at: count &- 4, as: UInt32.self)
            )
            unsafe destination.storeBytes(of: head, as: UInt32.self)
            unsafe destination.storeBytes(of: tail, toByteOffset: count &- 4, as: UInt32.self)
        } else if count > 0 {
            let first = unsafe uncheckedLoad(at: 0, as: UInt8.self)
            let middle = unsafe uncheckedLoad(at: count / 2, as: UInt8.self)
            let last = unsafe uncheckedLoad(at: count &- 1, as: UInt8.self)
            unsafe destination.storeBytes(of: first, as: UInt8.self)
            unsafe destination.storeBytes(of: middle, toByteOffset: count / 2, as: UInt8.self)
            unsafe destination.storeBytes(of: last, toByteOffset: count &- 1, as: UInt8.self)
        }
    }

    /// Reads in the byte order of the processor. The caller checks the bounds.
    @unsafe @inlinable @inline(__always)
    func uncheckedLoad<Word: BitwiseCopyable>(at offset: Int, as type: Word.Type) -> Word {
        unsafe base.loadUnaligned(fromByteOffset: offset, as: type)
    }

    /// A copy that the caller owns.
    @inlinable public var array: [UInt8] { unsafe [UInt8](UnsafeRawBufferPointer(start: base, count: count)) }
    /// The bytes as text. Invalid UTF-8 is replaced. The bytes are copied.
    @inlinable public var text: String {
        unsafe String(decoding: UnsafeRawBufferPointer(start: base, count: count), as: UTF8.self)
    }
}

extension Bytes {
    /// Compares byte by byte. Returns a negative number if these bytes come before `other`, zero if they are equal, and
    /// a positive number if they come after it. A prefix comes before the longer text.
    public func order(_ other: Bytes) -> Int {
        let difference = unsafe memcmp(base, other.base, min(count, other.count))
        return difference == 0 ? count - other.count : Int(difference)
    }

    /// Whether `part` occurs in these bytes. Takes linear time.
    public func contains(_ part: Bytes) -> Bool { unsafe apus_contains(base, count, part.base, part.count) }

    /// Like `order(other) < 0`, but faster if both have the same address, or differ within their first eight bytes.
    @inlinable @inline(__always)
    public func precedes(_ other: Bytes) -> Bool {
        if count >= 8, other.count >= 8 {
            let (mine, theirs) = (word64(at: 0).byteSwapped, other.word64(at: 0).byteSwapped)
            if mine != theirs { return mine < theirs }
        }
        return unsafe base == other.base ? count < other.count : order(other) < 0
    }
}

extension Array<UInt8> {
    /// The bytes as UTF-8. Invalid ones are replaced by U+FFFD.
    package var text: String { isEmpty ? "" : String(decoding: self, as: UTF8.self) }

    /// Appends a copy of `bytes`.
    @inlinable
    public mutating func append(_ bytes: Bytes) {
        unsafe append(contentsOf: UnsafeRawBufferPointer(start: bytes.base, count: bytes.count))
    }

    /// Replaces the bytes in `range` by a copy of `bytes`, which must not be lent from this array.
    @inlinable
    public mutating func replaceSubrange(_ range: Range<Int>, with bytes: Bytes) {
        unsafe replaceSubrange(range, with: UnsafeRawBufferPointer(start: bytes.base, count: bytes.count))
    }

    /// Lends the array's bytes to `body`.
    @inlinable
    public func withBytes<Result: ~Copyable, Failure: Error>(
        _ body: (Bytes) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try unsafe span.withUnsafeBytes { (buffer) throws(Failure) -> Result in
            // An empty buffer may have no address. Any address will do, since it is never read.
            let base = unsafe buffer.baseAddress ?? UnsafeRawPointer(bitPattern: 8).unsafelyUnwrapped
            return try unsafe body(Bytes(base: base, count: buffer.count))
        }
    }
}

extension String {
    /// Lends the text's bytes to `body`.
    @inline(__always)
    func withUTF8Bytes(_ body: (Bytes) -> Void) {
        var text = self
        text.withUTF8 { utf8 in
            guard let start = utf8.baseAddress else { return [UInt8]().withBytes(body) }
            unsafe body(Bytes(base: start, count: utf8.count))
        }
    }
}
