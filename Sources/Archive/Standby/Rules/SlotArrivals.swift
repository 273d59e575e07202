// Notices slots that a shard of a standby gets without a move, as by a recovery or CLUSTER ADDSLOTS. No batch has their keys.

internal import ApusCluster
internal import ApusEngine

struct SlotArrivals {
    /// A record with this fault causes a new copy.
    static let fault = "Slots have come to a shard of the standby without their keys."

    private var assigned = SlotSet()
    /// Whether the data were a copy of the source at the last call. The slots of a new cluster arrive before that.
    private var hadCopy = false
    /// The number of the copy that lacks keys. A batch that was under way may replace the fault, so it is repeated.
    private var spoiltCopy: Int?

    /// Returns whether the record must get the fault.
    mutating func lacksKeys(after journal: SlotJournal, _ record: StandbyRecord) -> Bool {
        let present = journal.events.first { $0.cause == .assigned }?.slots ?? SlotSet()
        let hasCopy = [.copying, .following, .yielded, .promoting].contains(record.role)
        let hasArrival = hadCopy && !present.subtracting(assigned).isEmpty
        (assigned, hadCopy) = (present, hasCopy)
        guard hasArrival || spoiltCopy != nil, let progress = try? StandbyProgress(of: record) else { return false }
        if hasArrival { spoiltCopy = progress.copyCount }
        if !hasCopy || progress.needsCopy || progress.copyCount != spoiltCopy { spoiltCopy = nil }
        return spoiltCopy != nil && record.fault.isEmpty
    }
}
