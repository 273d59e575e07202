// Remembers the recent handshakes that have failed or were refused.

/// The reason why two nodes do not shake hands.
enum MeetRefusal: Equatable, Sendable {
    /// The MEET is automatic, and an administrator has separated the nodes by FORGET or RESET.
    case wasRemoved
    /// The MEET is automatic, and would join two clusters.
    case otherCluster
    case endangersKeys(SlotSet)
    /// The other node has refused.
    case byOtherNode

    /// The text has no colon, because clients split the lines of CLUSTER INFO there.
    var text: String {
        switch self {
        case .wasRemoved: "an administrator has separated the two nodes. CLUSTER MEET joins them again"
        case .otherCluster: "only an administrator's CLUSTER MEET joins two clusters"
        case .endangersKeys(let slots):
            "both clusters own \(slots.count) slots that may hold keys, and joining would delete keys. "
                + "CLUSTER MEET with FORCE joins them anyway"
        case .byOtherNode: "the other node refuses, and its log has the reason"
        }
    }
}

struct Admissions: Sendable {
    private static let silencedLimit = 64

    private(set) var refusalCount: UInt64 = 0
    private(set) var lastRefusal: (node: NodeID, reason: MeetRefusal)?
    var logLimiter = LogLimiter()
    private var lastTimeout: Instant?
    /// Nodes that must get no answer, because they would take any for the acceptance of their MEET.
    private var silenced: [(node: NodeID, until: Instant)] = []

    mutating func noteRefusal(of node: NodeID, _ reason: MeetRefusal) {
        refusalCount += 1
        lastRefusal = (node, reason)
    }

    /// Records that a handshake has timed out here. The other node may have finished its half, and repeat the MEET.
    mutating func noteTimeout(at now: Instant) { lastTimeout = now }

    func expectsRepeatedMeet(after timeout: Duration, at now: Instant) -> Bool {
        lastTimeout.map { now - $0 <= timeout * HandshakeRetry.longestWait } ?? false
    }

    mutating func silence(_ node: NodeID, until end: Instant) {
        silenced = silenced.filter { $0.node != node }.suffix(Self.silencedLimit - 1) + [(node, end)]
    }

    mutating func endSilence(_ node: NodeID) { silenced.removeAll { $0.node == node } }

    func isSilenced(_ node: NodeID, at now: Instant) -> Bool { silenced.contains { $0.node == node && $0.until > now } }
}
