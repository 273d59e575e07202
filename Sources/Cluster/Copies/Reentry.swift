// The doubts of a process about its files, which may be an old copy or those of a node that the cluster has forgotten.

struct Reentry: Sendable {
    /// The facts of a start from nodes.conf.
    struct Start: Sendable {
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

    let run: RunID
    /// Whether the process has started without members or slots, or has got a new id since.
    var isNew = true
    /// Nil if the process has started without nodes.conf.
    var start: Start?
    /// Whether the shared users here may be older than those of the members.
    var lacksSharedState = false
    /// Whether most members that answer have removed this node.
    var isForgotten = false

    /// Whether this node asks each member what it remembers.
    var asksMembers: Bool { start != nil || lacksSharedState }

    /// Whether files that should have all changes end before one that a member knows of, so they are an old copy.
    var lacksChanges: Bool {
        guard let start, start.trustsFiles, !start.hasServed, let loaded = start.loaded else { return false }
        return start.recollectedOffset > loaded.offset
    }

    /// Whether nothing has shown yet that the loaded data are the newest of their shard.
    var isUnproven: Bool { start.map { !$0.hasServed && !$0.hasCompared } ?? false }
}
