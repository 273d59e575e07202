// The requests of `apus cluster` to the applier, as the words after CLUSTER STANDBY and a token. Each may be repeated.

internal import ApusConfiguration

enum Order: Sendable {
    struct Promotion: Sendable {
        var limit = ApplyLimit(isFinal: true)
        /// Whether the source goes on writing.
        var detaches = false
        /// Whether the standby leads even if it cannot apply all that the archive has.
        var isForced = false
        /// Whether each shard of the source counts up to the end of its own log.
        var takesEachShard = false
    }

    case describe
    /// Suspends `standby-delay` for some seconds, for a switch.
    case hurry
    /// Stops the batches for some seconds, for a comparison.
    case hold
    case release
    case yield(url: String, archiveID: UInt64, successor: UInt64)
    case promote(Promotion)
    /// Finds out what a promotion would lose, and whom it cannot tell.
    case foresee
    /// Lets new nodes lead with the term of their archive, before a recovery.
    case resume
    case copy(url: String)

    init?(_ words: [String]) {
        switch (words.first?.lowercased(), words.count) {
        case ("describe", 1): self = .describe
        case ("hurry", 1): self = .hurry
        case ("hold", 1): self = .hold
        case ("release", 1): self = .release
        case ("foresee", 1): self = .foresee
        case ("resume", 1): self = .resume
        case ("copy", 2) where ArchiveLocation(words[1]) != nil: self = .copy(url: words[1])
        case ("yield", 4) where ArchiveLocation(words[1]) != nil:
            guard let archiveID = UInt64(words[2]), let successor = UInt64(words[3]), successor != 0 else { return nil }
            self = .yield(url: words[1], archiveID: archiveID, successor: successor)
        case ("promote", 5), ("promote", 6):
            guard let wall = Int64(words[1]), let logical = Int64(words[2]), min(wall, logical) >= 0,
                let detaches = Bool(words[3]), let isForced = Bool(words[4]),
                let takesEachShard = Bool(words.dropFirst(5).first ?? "false")
            else { return nil }
            self = .promote(
                Promotion(
                    limit: ApplyLimit(wallTime: wall, logicalTime: logical, isFinal: true),
                    detaches: detaches,
                    isForced: isForced,
                    takesEachShard: takesEachShard
                )
            )
        default: return nil
        }
    }
}
