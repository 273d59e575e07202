// The replies of transactions that `Recovery` has committed. Their entry node may only be slow.

struct KeptReplies {
    struct Entry {
        let participant: ParticipantID
        let bytes: [UInt8]
        /// The keys that the commands have read. No node tracks them for the client.
        let readKeys: [[UInt8]]
        let time: Int64

        fileprivate var cost: Int { readKeys.reduce(bytes.count + 128) { $0 + $1.count + 48 } }
    }

    private static let keptMilliseconds: Int64 = 30_000
    private static let byteLimit = 4 << 20

    private var entries: [TransactionID: Entry] = [:]
    private var byteCount = 0

    var isEmpty: Bool { entries.isEmpty }

    mutating func keep(_ entry: Entry, of id: TransactionID) {
        guard entries[id] == nil, byteCount + entry.cost <= Self.byteLimit else { return }
        entries[id] = entry
        byteCount += entry.cost
    }

    func entry(of id: TransactionID, _ participant: ParticipantID) -> Entry? {
        entries[id].flatMap { $0.participant == participant ? $0 : nil }
    }

    mutating func dropOld(at now: Int64) {
        entries = entries.filter { now - $0.value.time < Self.keptMilliseconds }
        byteCount = entries.values.reduce(0) { $0 + $1.cost }
    }
}
