// Hashes and compares keys. Also contains the random number generator for seeds and samples.

public import ApusProtocol

/// Hashes bytes by folded multiplication: the two halves of a 128-bit product are combined with XOR.
///
/// All partitions of a node share one seed, so that a hash is valid in each of them. The seed should be secret: a
/// client that knows it can send many keys into one bucket.
///
/// - Source: the idea of wyhash (Wang Yi) and similar functions: one wide multiplication mixes 128 bits better than
///   many shifts.
struct KeyHasher {
    private let first: UInt64
    private let second: UInt64

    init(seed: UInt64) {
        var generator = SplitMix(state: seed)
        first = generator.next()
        second = generator.next() | 1
    }

    @inline(__always)
    func hash(of key: Bytes) -> UInt64 {
        let count = key.count
        var state = first
        var low: UInt64 = 0
        var high: UInt64 = 0
        if count > 16 {
            var offset = 0
            repeat {
                state = fold(unsafe key.word(at: offset) ^ second, unsafe key.word(at: offset + 8) ^ state)
                offset += 16
            } while count - offset > 16
            unsafe low = key.word(at: count - 16)
            unsafe high = key.word(at: count - 8)
        } else if count >= 8 {
            unsafe low = key.word(at: 0)
            unsafe high = key.word(at: count - 8)  // Overlaps `low` if `count` < 16.
        } else if count >= 4 {
            unsafe low = key.halfWord(at: 0)
            unsafe high = key.halfWord(at: count - 4)
        } else if count > 0 {
            low = UInt64(key[0]) | UInt64(key[count / 2]) << 8 | UInt64(key[count - 1]) << 16
        }
        return fold(fold(low ^ second, high ^ state) ^ UInt64(truncatingIfNeeded: count), second)
    }

    @inline(__always)
    private func fold(_ a: UInt64, _ b: UInt64) -> UInt64 {
        let product = a.multipliedFullWidth(by: b)
        return product.high ^ product.low
    }
}

/// A small generator of random numbers for seeds and samples: SplitMix64 (Steele, Lea, Flood 2014).
public struct SplitMix: RandomNumberGenerator, Sendable {
    var state: UInt64

    public init(state: UInt64) { self.state = state }

    public mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ mixed >> 30) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
        return mixed ^ mixed >> 31
    }
}

extension Bytes {
    /// The eight bytes from `offset`, which must be in bounds.
    @unsafe @inline(__always)
    func word(at offset: Int) -> UInt64 {
        assert(offset >= 0 && offset + 8 <= count)
        return unsafe base.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
    }

    /// The four bytes from `offset`, which must be in bounds.
    @unsafe @inline(__always)
    func halfWord(at offset: Int) -> UInt64 {
        assert(offset >= 0 && offset + 4 <= count)
        return UInt64(unsafe base.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
    }

    /// Whether `self` and `other` contain the same bytes. Avoids a call of `memcmp`, which is costly for short keys.
    @inline(__always)
    public func isEqual(to other: Bytes) -> Bool {
        guard count == other.count else { return false }
        if count > 16 {
            var offset = 0
            while offset < count &- 8 {
                guard unsafe word(at: offset) == other.word(at: offset) else { return false }
                offset &+= 8
            }
            return unsafe word(at: count &- 8) == other.word(at: count &- 8)
        }
        if count >= 8 {
            guard unsafe word(at: 0) == other.word(at: 0) else { return false }
            return unsafe word(at: count &- 8) == other.word(at: count &- 8)
        }
        if count >= 4 {
            guard unsafe halfWord(at: 0) == other.halfWord(at: 0) else { return false }
            return unsafe halfWord(at: count - 4) == other.halfWord(at: count - 4)
        }
        var offset = 0
        while offset < count {
            guard self[offset] == other[offset] else { return false }
            offset += 1
        }
        return true
    }
}
