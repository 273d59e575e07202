// Finds the few chains of a large table that have entries with an expiry, without reading all the others.

/// A set of chains, by their numbers: a bit for each chain, followed by a summary with a bit for each word of these that
/// is not 0. All bytes are zero in an empty set.
///
/// Memory: lies in the pages of its `BucketArray`, after the buckets.
@safe
struct VolatileIndex {
    private let words: UnsafeMutablePointer<UInt64>
    /// The number of words before the summary.
    private let wordCount: Int

    /// - Parameter chainCount: a multiple of 64.
    init(at words: UnsafeMutablePointer<UInt64>, chainCount: Int) {
        unsafe self.words = words
        wordCount = chainCount / 64
    }

    static func byteCount(chainCount: Int) -> Int { 8 * (chainCount / 64 + (chainCount / 64 + 63) / 64) }

    private var summary: UnsafeMutablePointer<UInt64> { unsafe words + wordCount }

    func insert(_ chain: Int) {
        unsafe words[chain >> 6] |= Self.bit(chain)
        unsafe summary[chain >> 12] |= Self.bit(chain >> 6)
    }

    func remove(_ chain: Int) {
        guard unsafe words[chain >> 6] & Self.bit(chain) != 0 else { return }  // A write would make the page resident.
        unsafe words[chain >> 6] &= ~Self.bit(chain)
        if unsafe words[chain >> 6] == 0 { unsafe summary[chain >> 12] &= ~Self.bit(chain >> 6) }
    }

    /// Returns the first member after `chain`.
    func first(after chain: Int) -> Int? {
        let near = unsafe words[chain >> 6] & Self.bits(after: chain)
        guard near == 0 else { return chain & ~63 + near.trailingZeroBitCount }
        var (place, far) = unsafe (chain >> 12, summary[chain >> 12] & Self.bits(after: chain >> 6))
        while far == 0 {
            place += 1
            guard place << 6 < wordCount else { return nil }
            far = unsafe summary[place]
        }
        let word = place << 6 + far.trailingZeroBitCount
        return unsafe word << 6 + words[word].trailingZeroBitCount
    }

    private static func bit(_ number: Int) -> UInt64 { 1 &<< UInt64(number & 63) }
    private static func bits(after number: Int) -> UInt64 { ~1 &<< UInt64(number & 63) }
}

extension BucketArray {
    /// Marks the chain that begins with `head`, and adds it to `volatileIndex` if it belongs to this array.
    @inline(never)
    func markVolatile(_ head: Bucket) {
        head.mayContainVolatile = true
        let index = unsafe (Int(bitPattern: head.words) - Int(bitPattern: self[0].words)) / Bucket.byteCount
        if (0...mask).contains(index), unsafe self[index].words == head.words { volatileIndex?.insert(index) }
    }
}

extension Table {
    /// Returns the number of the next chain after `index` that may be marked as volatile, or `chainCount`.
    func volatileChain(after index: Int) -> Int {
        guard index < buckets.count, let volatileIndex = buckets.volatileIndex else { return index + 1 }
        return volatileIndex.first(after: index) ?? buckets.count
    }

    /// Lets `volatileChain` skip the chain `index`, which must have no mark.
    func noteUnmarked(chain index: Int) {
        assert(!chain(index).mayContainVolatile)
        if index < buckets.count { buckets.volatileIndex?.remove(index) }
    }
}
