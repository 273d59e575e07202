// Helpers for the persistence tests: hexadecimal text, DUMP payloads, a stand-in for a file, and random damage.

import ApusKeyspace
import ApusProtocol

@testable import ApusPersistence

func bytes(hex: String) -> [UInt8] {
    let digits = hex.utf8.compactMap { hexDigit($0) }
    return stride(from: 0, to: digits.count, by: 2).map { digits[$0] << 4 | digits[$0 + 1] }
}

/// Returns a payload with `content` and a correct footer for `version`.
func sealed(_ content: [UInt8], version: UInt16 = 10) -> [UInt8] {
    var encoder = RDBEncoder()
    content.withBytes { encoder.write(raw: $0) }
    encoder.write(fixed: version)
    encoder.write(fixed: encoder.bytes.withBytes { CRC64.checksum(of: $0) })
    return encoder.bytes
}

/// Decodes `payload`, and returns the result of `body` for its value.
func decode<Result>(_ payload: [UInt8], _ body: (Entry, Keyspace) -> Result) throws(DumpError) -> Result {
    let keyspace = Keyspace(databaseCount: 1, seed: 1)
    return try payload.withBytes { (payload) throws(DumpError) in
        let entry = try DumpPayload.decode(payload, key: payload[0..<0], expiry: nil, in: keyspace)
        return entry.withEntry { body($0, keyspace) }
    }
}

/// Returns the reply to DUMP for a value that `fill` has filled.
func dump<Value: AggregateValue>(
    _: Value.Type,
    configure: (Keyspace) -> Void = { _ in },
    _ fill: (Value) -> Void
) -> [UInt8] {
    let keyspace = Keyspace(databaseCount: 1, seed: 1)
    configure(keyspace)
    return Array("k".utf8).withBytes { key in
        keyspace.makeDetached(Value.self, key: key, fill).withEntry { DumpPayload.encode($0, in: keyspace) }
    }
}

/// A stand-in for a file, whose bytes can be read in pieces.
struct Source {
    private var rest: ArraySlice<UInt8>

    init(_ bytes: [UInt8]) { rest = bytes[...] }

    var isEmpty: Bool { rest.isEmpty }

    /// Copies up to `limit` of the next bytes to `destination`, and returns their number.
    mutating func read(to destination: UnsafeMutableRawPointer, atMost limit: Int) -> Int {
        let next = Array(rest.prefix(limit))
        next.withBytes { unsafe $0.copy(to: destination) }
        rest = rest.dropFirst(limit)
        return next.count
    }
}

extension [UInt8] {
    /// Returns this DUMP payload without its footer, and with up to four bytes changed. The type byte is kept.
    func damaged(using random: inout some RandomNumberGenerator) -> [UInt8] {
        var content = Array(dropLast(10))
        for _ in 0...Int.random(in: 0..<4, using: &random) {
            content[Int.random(in: 1..<content.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
        }
        return content
    }
}

/// The generator SplitMix64. The same seed repeats a test.
struct SeededGenerator: RandomNumberGenerator {
    private var state: UInt64

    init(seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var word = (state ^ state >> 30) &* 0xBF58_476D_1CE4_E5B9
        word = (word ^ word >> 27) &* 0x94D0_49BB_1331_11EB
        return word ^ word >> 31
    }
}
