// Maps a key to its hash slot. Clients, nodes and partitions must agree on this rule.

internal import Glibc

/// The number of hash slots in a cluster.
public let slotCount = 16384

/// Returns the hash slot of `key`: CRC16 of its hash tag, or of the whole key if it has no tag, modulo 16384.
///
/// The hash tag is the text between the first `{` and the next `}`, unless it is empty.
///
/// - Parameter key: any bytes. The key may be empty.
/// - Returns: `0 ..< slotCount`.
/// - Complexity: O(*n*) in the length of the key.
/// - Source: Redis Cluster specification, “Hash tags”. The cases in `HashSlotTests` were checked against Redis 7.0.
public func hashSlot(of key: Bytes) -> Int { Int(crc16(hashedPart(of: key))) % slotCount }

@inline(__always)
private func hashedPart(of key: Bytes) -> Bytes {
    guard let open = firstOffset(of: UInt8(ascii: "{"), in: key, from: 0),
        let close = firstOffset(of: UInt8(ascii: "}"), in: key, from: open + 1),
        close > open + 1
    else { return key }
    return key[open + 1..<close]
}

private func firstOffset(of byte: UInt8, in bytes: Bytes, from start: Int) -> Int? {
    guard let found = unsafe memchr(bytes.base + start, Int32(byte), bytes.count - start) else { return nil }
    return unsafe UnsafeRawPointer(found) - bytes.base
}

/// Computes CRC-16/XMODEM (polynomial 0x1021, most significant bit first, initial value zero), eight bytes at a time.
///
/// One table lookup per byte would be a chain of dependent loads of about five cycles each. With eight tables, eight
/// lookups run in parallel. Table *k* contains the checksum of each byte followed by *k* zero bytes ("slicing by
/// eight", Kounavis and Berry 2005).
@inline(__always)
func crc16(_ bytes: Bytes) -> UInt16 {
    let tables = CRC16Tables.shared
    var crc: UInt16 = 0
    var offset = 0
    while bytes.count - offset >= 8 {
        let word = unsafe bytes.base.loadUnaligned(fromByteOffset: offset, as: UInt64.self).littleEndian
        let first = UInt16(truncatingIfNeeded: word).byteSwapped ^ crc
        crc = tables.step(first >> 8, past: 7) ^ tables.step(first, past: 6)
        crc ^= tables.step(UInt16(truncatingIfNeeded: word >> 16), past: 5)
        crc ^= tables.step(UInt16(truncatingIfNeeded: word >> 24), past: 4)
        crc ^= tables.step(UInt16(truncatingIfNeeded: word >> 32), past: 3)
        crc ^= tables.step(UInt16(truncatingIfNeeded: word >> 40), past: 2)
        crc ^= tables.step(UInt16(truncatingIfNeeded: word >> 48), past: 1)
        crc ^= tables.step(UInt16(truncatingIfNeeded: word >> 56), past: 0)
        offset += 8
    }
    while offset < bytes.count {
        crc = crc << 8 ^ tables.step(crc >> 8 ^ UInt16(bytes[offset]), past: 0)
        offset += 1
    }
    return crc
}

/// Memory: 4 KiB that are allocated once and never freed. Thread: any; only `init` writes.
@safe
private struct CRC16Tables: @unchecked Sendable {
    static let shared = CRC16Tables()

    private let entries: UnsafeMutablePointer<UInt16>

    private init() {
        unsafe entries = .allocate(capacity: 8 * 256)
        for byte in 0..<256 {
            var crc = UInt16(byte) << 8
            for _ in 0..<8 { crc = crc << 1 ^ (crc >> 15) &* 0x1021 }
            unsafe entries[byte] = crc
        }
        for index in 256..<8 * 256 {
            let shorter = unsafe entries[index - 256]
            unsafe entries[index] = shorter << 8 ^ entries[Int(shorter >> 8)]
        }
    }

    /// The checksum of the low byte of `byte`, followed by `count` zero bytes. `count` is at most 7.
    @inline(__always)
    func step(_ byte: UInt16, past count: Int) -> UInt16 {
        unsafe entries[count * 256 + Int(byte & 0xFF)]
    }
}
