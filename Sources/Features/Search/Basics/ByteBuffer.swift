// Bytes that only grow, and varints in them: seven bits in each byte, the lowest first.

internal import ApusKeyspace
internal import ApusProtocol

/// Memory: owns its block. Lent bytes are valid until the next change. Thread: one at a time while it changes.
@safe
final class ByteBuffer: @unchecked Sendable {
    private var base: UnsafeMutableRawPointer
    private(set) var capacity = 48
    private(set) var count = 0

    init() { unsafe base = .allocate(byteCount: capacity, alignment: 8) }
    deinit { unsafe base.deallocate() }

    var bytes: Bytes { unsafe Bytes(base: base, count: count) }

    func removeAll() { count = 0 }

    /// Frees the unused room.
    func fit() { if capacity - count > 64 { resize(to: count) } }

    /// - Parameter bytes: must not be lent from this buffer.
    func append(_ bytes: Bytes) {
        reserve(bytes.count)
        unsafe bytes.copy(to: base + count)
        count += bytes.count
    }

    /// Appends the bytes of another buffer, and empties that.
    func take(_ other: ByteBuffer) {
        append(other.bytes)
        other.removeAll()
    }

    @inline(__always)
    func append(byte: UInt8) {
        reserve(1)
        unsafe base.storeBytes(of: byte, toByteOffset: count, as: UInt8.self)
        count &+= 1
    }

    @inline(__always)
    func append<Number: FixedWidthInteger>(varint number: Number) {
        var rest = number.magnitude
        while rest >= 0x80 {
            append(byte: UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(byte: UInt8(truncatingIfNeeded: rest))
    }

    func append<Number: FixedWidthInteger>(fixed number: Number) {
        for shift in stride(from: 0, to: Number.bitWidth, by: 8) {
            append(byte: UInt8(truncatingIfNeeded: number >> shift))
        }
    }

    @inline(__always)
    private func reserve(_ byteCount: Int) {
        if count &+ byteCount > capacity { resize(to: max(2 * capacity, count + byteCount)) }
    }

    @inline(never)
    private func resize(to byteCount: Int) {
        let block = UnsafeMutableRawPointer.allocate(byteCount: max(1, byteCount), alignment: 8)
        unsafe block.copyMemory(from: base, byteCount: count)
        unsafe base.deallocate()
        unsafe base = block
        capacity = byteCount
    }
}

extension Bytes {
    /// Reads a varint that this process has written.
    @inline(__always)
    func varint<Number: FixedWidthInteger>(at offset: inout Int, as _: Number.Type = Int.self) -> Number {
        var byte = self[offset]
        offset &+= 1
        var (number, shift) = (Number(truncatingIfNeeded: byte & 0x7F), 7)
        while byte >= 0x80 {
            byte = self[offset]
            number |= Number(truncatingIfNeeded: byte & 0x7F) &<< shift
            offset &+= 1
            shift &+= 7
        }
        return number
    }

    /// The order of documents with equal ranks. Shorter keys come first, so that numbers in keys ascend.
    @inline(__always)
    func precedes(key other: Bytes) -> Bool { count == other.count ? precedes(other) : count < other.count }

    func starts(with prefix: Bytes) -> Bool { count >= prefix.count && self[0..<prefix.count].isEqual(to: prefix) }
}
