// The replies of transactions that `Recovery` has committed. Their entry node may only be slow.

struct KeptReplies {
    private static let keptMilliseconds: Int64 = 30_000
    private static let byteLimit = 4 << 20

    private var replies: [TransactionID: (participant: ParticipantID, bytes: [UInt8], time: Int64)] = [:]
    private var byteCount = 0

    var isEmpty: Bool { replies.isEmpty }

    mutating func keep(_ bytes: [UInt8], of id: TransactionID, _ participant: ParticipantID, at now: Int64) {
        guard replies[id] == nil, byteCount + Self.cost(of: bytes) <= Self.byteLimit else { return }
        replies[id] = (participant, bytes, now)
        byteCount += Self.cost(of: bytes)
    }

    func replies(of id: TransactionID, _ participant: ParticipantID) -> [UInt8]? {
        replies[id].flatMap { $0.participant == participant ? $0.bytes : nil }
    }

    mutating func dropOld(at now: Int64) {
        replies = replies.filter { now - $0.value.time < Self.keptMilliseconds }
        byteCount = replies.values.reduce(0) { $0 + Self.cost(of: $1.bytes) }
    }

    private static func cost(of bytes: [UInt8]) -> Int { bytes.count + 128 }
}
