// The time before which the logs that were read have all changes of all slots.

internal import ApusArchive
internal import ApusCluster
internal import ApusProtocol

struct Horizon {
    private(set) var time = Int64.max
    /// The slots of which nothing later is known.
    private(set) var slots = SlotSet(0..<slotCount)
    /// Whether the log of their next owner is missing, and not only behind.
    private(set) var lacksOwner = false

    /// - Parameter start: the time of the cursor.
    init(of logs: [ShardLog], _ ownership: Ownership, after start: Int64, ignoring passed: SlotSet) {
        var claims: [(claim: Claim, end: Int64)] = []
        for log in logs {
            let all = log.history.entries.map(\.note)
            let notes = all.dropFirst(max(0, all.countOfFirst { $0.time <= start } - 1))
            let ends = notes.dropFirst().map(\.time) + [max(log.readTime, notes.last?.time ?? 0)]
            claims += zip(notes.prefix { $0.time <= start || !ownership.awaitsSource(of: $0) }, ends).map {
                ($0.claim, $1)
            }
            if !log.isDormant(after: start) {
                limit(to: log.readTime, for: log.history.lastClaim?.claim.slots ?? slots)
            }
        }
        // Between two owners, a slot has no changes. So its next owner vouches for that time, too.
        var (missing, migrating, importing) = (SlotSet(0..<slotCount).subtracting(passed), SlotSet(), SlotSet())
        let oldestNeeded = claims.sorted { $0.end > $1.end }.first { claim, _ in
            migrating.formUnion(claim.migrating)
            importing.formUnion(claim.importing)
            let rest = missing.subtracting(claim.owned).subtracting(migrating.intersection(importing))
            if !rest.isEmpty { missing = rest }
            return rest.isEmpty
        }
        limit(to: oldestNeeded?.end ?? start, for: missing, lacksOwner: true)
    }

    mutating func limit(to end: Int64, for slots: SlotSet, lacksOwner: Bool = false) {
        if end < time, !lacksOwner || !slots.isEmpty { (time, self.slots, self.lacksOwner) = (end, slots, lacksOwner) }
    }
}
