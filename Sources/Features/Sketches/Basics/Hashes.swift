// The 32-bit hash function of Redis's sketches, and a fast remainder.

internal import ApusProtocol

extension Bytes {
    /// MurmurHash2.
    func murmur32(seed: UInt32) -> UInt32 {
        let factor: UInt32 = 0x5BD1_E995
        var (hash, offset) = (seed ^ UInt32(truncatingIfNeeded: count), 0)
        while count - offset >= 4 {
            let word = word32(at: offset) &* factor
            hash = hash &* factor ^ (word ^ word >> 24) &* factor
            offset += 4
        }
        if offset < count {
            for index in offset..<count { hash ^= UInt32(self[index]) << UInt32(8 * (index - offset)) }
            hash = hash &* factor
        }
        hash = (hash ^ hash >> 13) &* factor
        return hash ^ hash >> 15
    }
}

/// A divisor with its reciprocal, because two products are faster than a division.
struct Modulus {
    private let divisor: UInt64
    private let reciprocal: UInt64

    init(_ divisor: Int) {
        self.divisor = UInt64(divisor)
        reciprocal = .max / UInt64(divisor)
    }

    @inline(__always)
    func remainder(of number: UInt64) -> Int {
        // The quotient is right, or too small by one.
        let rest = number &- number.multipliedFullWidth(by: reciprocal).high &* divisor
        return Int(truncatingIfNeeded: rest >= divisor ? rest &- divisor : rest)
    }
}
