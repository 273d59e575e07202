// The maximum sizes of compact collections, and the limits of streams. The defaults are those of Redis.

/// The values of `hash-max-listpack-entries` and similar directives: numbers of elements, and bytes.
public struct ValueLimits: Sendable, Equatable {
    public var hashListpackCount = 512
    public var hashListpackByteCount = 64
    public var setIntegerCount = 512
    public var setListpackCount = 128
    public var setListpackByteCount = 64
    public var sortedSetListpackCount = 128
    public var sortedSetListpackByteCount = 64
    /// The maximum size of a list node. A positive value is a number of elements; −1 … −5 mean 4, 8, 16, 32 or 64 kB.
    public var listNodeSize = -2
    /// The number of nodes at each end of a list that are never compressed. 0: no node is compressed.
    public var listCompressDepth = 0
    /// A list element of at least this many bytes gets its own node, even if nodes may be larger. No directive sets
    /// this, only DEBUG QUICKLIST-PACKED-THRESHOLD.
    public var listAloneByteCount = Int.max
    public var streamNodeByteCount = 4096
    public var streamNodeCount = 100
    public var streamMessages = MessageLimits(seconds: 100, count: 100)
    public var sparseHyperLogLogByteCount = 3000

    public init() {}
}
