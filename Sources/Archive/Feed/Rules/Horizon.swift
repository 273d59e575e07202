// The time before which the logs that were read have all changes of all slots.

internal import ApusArchive
internal import ApusCluster
internal import ApusProtocol

struct Horizon {
    private(set) var time = Int64.max
    /// The slots of which nothing later is known.
    private(set) var slots = SlotSet(0..<slotCount)

    /// - Parameter start: the time of the cursor.
    init(of logs: [ShardLog], _ ownership: Ownership, after start: Int64) {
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
        var (missing, migrating, importing) = (SlotSet(0..<slotCount), SlotSet(), SlotSet())
        for (claim, end) in claims.sorted(by: { $0.end > $1.end }) {
            migrating.formUnion(claim.migrating)
            importing.formUnion(claim.importing)
            let rest = missing.subtracting(claim.owned).subtracting(migrating.intersection(importing))
            guard !rest.isEmpty else {
                limit(to: end, for: missing)
                return
            }
            missing = rest
        }
        limit(to: start, for: missing)
    }

    mutating func limit(to end: Int64, for slots: SlotSet) { if end < time { (time, self.slots) = (end, slots) } }
}
