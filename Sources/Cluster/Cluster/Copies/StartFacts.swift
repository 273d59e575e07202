// The facts of a start from nodes.conf. The files may be an old copy.

struct StartFacts: Sendable {
    /// The current epoch in the file. The node had made no claim with a greater one when the file was written.
    let epoch: UInt64
    /// Whether the data files should have all changes.
    var trustsFiles = false
    var hasLoadedKeys = false
    /// The end of the loaded data.
    var loaded: (history: UInt64, offset: UInt64)?
    /// Whether the node has served clients as a primary, or has compared its data with those of its shard.
    var hasServed = false
    var hasCompared = false
    /// The end of the last change that a member has heard of.
    private(set) var recollectedOffset: UInt64 = 0

    mutating func noteRecollectedOffset(_ offset: UInt64) { recollectedOffset = max(recollectedOffset, offset) }
}
