// The 64-bit hash function of Redis's HyperLogLogs and filters.

extension Bytes {
    /// MurmurHash64A.
    @inlinable
    public func murmur64(seed: UInt64) -> UInt64 {
        let factor: UInt64 = 0xC6A4_A793_5BD1_E995
        var hash = seed ^ (UInt64(count) &* factor)
        var offset = 0
        while count - offset >= 8 {
            var word = word64(at: offset) &* factor
            word = (word ^ word >> 47) &* factor
            hash = (hash ^ word) &* factor
            offset += 8
        }
        if offset < count {
            for index in offset..<count { hash ^= UInt64(self[index]) << UInt64(8 * (index - offset)) }
            hash = hash &* factor
        }
        hash = (hash ^ hash >> 47) &* factor
        return hash ^ hash >> 47
    }
}
