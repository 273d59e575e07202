// The state of CLUSTER EVERYWHERE on one node. docs/internals/shared-state.md explains the protocol.

struct Sharing: Sendable {
    /// A change of this node that waits for the answers of the members.
    struct Round: Sendable {
        let number: UInt64
        let entries: [SharedEntry]
        let deadline: Instant
        /// The members that have not answered, with the link on which the change was sent last.
        var pending: [NodeID: LinkID?]
        var report = SharingReport()
    }

    /// A change that this node answers when it has applied the entries.
    struct Debt: Sendable {
        let number: UInt64
        let entries: [(key: SharedKey, version: SharedVersion)]
        /// Nil for a change of this node.
        let link: LinkID?
        let deadline: Instant
    }

    /// The time for which a node waits for answers, and for requested entries.
    static let patience = Duration.seconds(5)
    /// The answer to a request ends with the entry that exceeds this size.
    static let batchByteCount = 256 << 10

    var table = SharedTable()
    /// Whether the caller has not got the present table yet.
    var hasChanged = false
    /// The last outcome of each entry on this node.
    var outcomes: [SharedKey: SharedOutcome] = [:]

    var rounds: [Round] = []
    var lastRoundNumber: UInt64 = 0
    var debts: [Debt] = []

    /// The members that have told a digest other than this node's, in the order in which they will be asked.
    var sources: [(node: NodeID, digest: UInt64)] = []
    /// The open request. There is only one, so that a new node does not get the table from every member.
    var request: (link: LinkID, deadline: Instant)?

    /// Returns the answer to a change; nil while one of its entries waits to be applied.
    func answer(to debt: Debt) -> (number: UInt64, failure: String?)? {
        var failure: String?
        for (key, version) in debt.entries {
            if let outcome = outcomes[key], outcome.version == version {
                failure = failure ?? outcome.failure
            } else if table[key]?.version != version {
                failure = failure ?? "A newer change has replaced this one."
            } else {
                return nil
            }
        }
        return (debt.number, failure)
    }
}

/// The reply to CLUSTER EVERYWHERE. The lists are sorted.
public struct SharingReport: Equatable, Sendable {
    /// The members that have saved and applied the change.
    public internal(set) var confirmed: [NodeID] = []
    /// The members that have not answered in time. They get the change later.
    public internal(set) var pending: [NodeID] = []
    public internal(set) var failures: [NodeID: String] = [:]
}

/// The reason why a change is not shared.
public struct SharingRefusal: Error, Equatable {
    public let reason: String
}
