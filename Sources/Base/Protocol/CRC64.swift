// Computes CRC-64, the checksum of RDB files, DUMP payloads and other data.

internal import CApusKernels

/// CRC-64 with the reflected polynomial of David T. Jones, the initial value zero and no final inversion.
///
/// Call `update` for each piece of the data, and read `value` at the end.
///
/// - Source: the check value of "123456789" is E9C6D914C4B8D9CA.
public struct CRC64 {
    public private(set) var value: UInt64 = 0

    public init() {}

    /// Returns the checksum of `bytes`.
    public static func checksum(of bytes: Bytes) -> UInt64 {
        var crc = CRC64()
        crc.update(with: bytes)
        return crc.value
    }

    /// Adds `bytes` to the checksum, eight at a time, with the same method as `crc16`.
    public mutating func update(with bytes: Bytes) {
        let tables = CRC64Tables.shared
        var crc = value
        let folded = unsafe apus_fold_crc64(crc, bytes.base, bytes.count)
        var offset = folded.count
        if offset > 0 { crc = tables.checksum(of: tables.checksum(of: folded.first) ^ folded.second) }
        while bytes.count - offset >= 8 {
            crc = tables.checksum(of: crc ^ bytes.word64(at: offset))
            offset += 8
        }
        while offset < bytes.count {
            crc = crc >> 8 ^ tables.step(crc ^ UInt64(bytes[offset]), past: 0)
            offset += 1
        }
        value = crc
    }
}

/// Memory: 16 KiB that are allocated once and never freed. Thread: any; only `init` writes.
@safe
private struct CRC64Tables: @unchecked Sendable {
    static let shared = CRC64Tables()

    private let entries: UnsafeMutablePointer<UInt64>

    private init() {
        let polynomial: UInt64 = 0x95AC_9329_AC4B_C9B5
        unsafe entries = .allocate(capacity: 8 * 256)
        for byte in 0..<256 {
            var crc = UInt64(byte)
            for _ in 0..<8 { crc = crc >> 1 ^ (crc & 1) &* polynomial }
            unsafe entries[byte] = crc
        }
        for index in 256..<8 * 256 {
            let shorter = unsafe entries[index - 256]
            unsafe entries[index] = shorter >> 8 ^ entries[Int(shorter & 0xFF)]
        }
    }

    /// The checksum of eight bytes, the lowest first.
    @inline(__always)
    func checksum(of word: UInt64) -> UInt64 {
        var crc: UInt64 = 0
        for index in 0..<8 { crc ^= step(word >> UInt64(8 * index), past: 7 - index) }
        return crc
    }

    /// The checksum of the low byte of `byte`, followed by `count` zero bytes. `count` is at most 7.
    @inline(__always)
    func step(_ byte: UInt64, past count: Int) -> UInt64 {
        unsafe entries[count * 256 + Int(byte & 0xFF)]
    }
}
