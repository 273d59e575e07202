// Computes the checksums of LZ4 frames.

internal import ApusProtocol

/// XXH32 with the seed 0. Call `update` for each piece of the data, and read `value` at the end.
///
/// - Source: the specification of xxHash. The check value of "abc" is 32D153FF.
struct XXHash32 {
    private static let primes: (UInt32, UInt32, UInt32, UInt32, UInt32) = (
        0x9E37_79B1, 0x85EB_CA77, 0xC2B2_AE3D, 0x27D4_EB2F, 0x1656_67B1
    )
    private static let stripeByteCount = 16

    private var lanes = (primes.0 &+ primes.1, primes.1, UInt32(0), 0 &- primes.0)
    /// The bytes that do not fill a stripe yet.
    private var rest: [UInt8] = []
    private var byteCount = 0

    static func checksum(of bytes: Bytes) -> UInt32 {
        var hash = XXHash32()
        hash.update(with: bytes)
        return hash.value
    }

    mutating func update(with bytes: Bytes) {
        byteCount += bytes.count
        var offset = 0
        if !rest.isEmpty {
            offset = min(Self.stripeByteCount - rest.count, bytes.count)
            rest.append(bytes[0..<offset])
            guard rest.count == Self.stripeByteCount else { return }
            let stripe = rest
            stripe.withBytes { addStripe($0, at: 0) }
            rest.removeAll(keepingCapacity: true)
        }
        while bytes.count - offset >= Self.stripeByteCount {
            addStripe(bytes, at: offset)
            offset += Self.stripeByteCount
        }
        rest.append(bytes[offset..<bytes.count])
    }

    var value: UInt32 {
        var hash = byteCount < Self.stripeByteCount ? Self.primes.4 : mergedLanes
        hash = hash &+ UInt32(truncatingIfNeeded: byteCount)
        rest.withBytes { rest in
            var offset = 0
            while rest.count - offset >= 4 {
                hash = (hash &+ rest.word32(at: offset) &* Self.primes.2).rotated(by: 17) &* Self.primes.3
                offset += 4
            }
            while offset < rest.count {
                hash = (hash &+ UInt32(rest[offset]) &* Self.primes.4).rotated(by: 11) &* Self.primes.0
                offset += 1
            }
        }
        hash = (hash ^ hash >> 15) &* Self.primes.1
        hash = (hash ^ hash >> 13) &* Self.primes.2
        return hash ^ hash >> 16
    }

    private var mergedLanes: UInt32 {
        lanes.0.rotated(by: 1) &+ lanes.1.rotated(by: 7) &+ lanes.2.rotated(by: 12) &+ lanes.3.rotated(by: 18)
    }

    private mutating func addStripe(_ bytes: Bytes, at offset: Int) {
        lanes.0 = Self.round(lanes.0, bytes.word32(at: offset))
        lanes.1 = Self.round(lanes.1, bytes.word32(at: offset + 4))
        lanes.2 = Self.round(lanes.2, bytes.word32(at: offset + 8))
        lanes.3 = Self.round(lanes.3, bytes.word32(at: offset + 12))
    }

    private static func round(_ lane: UInt32, _ word: UInt32) -> UInt32 {
        (lane &+ word &* primes.1).rotated(by: 13) &* primes.0
    }
}

extension UInt32 {
    fileprivate func rotated(by count: UInt32) -> UInt32 { self << count | self >> (32 - count) }
}
