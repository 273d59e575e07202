// Decides from where a replica can continue, without a snapshot.

internal import ApusSystem

/// The replication IDs of a history, which is a sequence of changes. Nodes with the same id have the same bytes at the
/// same offsets.
package struct ReplicationHistory: Equatable, Sendable {
    /// 40 hexadecimal digits.
    package var id = randomID()
    /// The replication ID from which this history has branched, for example at a promotion; nil if there is none.
    package var previousID: String?
    /// Both histories are equal up to this offset. The log of a replica that catches up can end before it.
    package var previousEnd: Int64 = 0
    /// The ID that the primary has accepted for `previousEnd`; nil if this node has branched by itself. The primary may
    /// not know `previousID`, because this node makes up an ID at each start and promotion.
    var acceptedID: String?
    /// The IDs before `previousID` that have ended at `previousEnd`, too, as in failovers without a write between them.
    private(set) var earlierIDs: [String] = []

    private static let earlierIDLimit = 16

    private var formerIDs: [String] { previousID.map { earlierIDs + [$0] } ?? [] }

    /// Whether the history with this `number(of:)` has all that came before `previousEnd`.
    package func descends(from number: UInt64) -> Bool { formerIDs.contains { Self.number(of: $0) == number } }

    /// The ID with which a node at `offset` asks a primary to continue. If nothing has changed since the branch, this
    /// is an older ID, because more nodes know it.
    func resumeID(at offset: Int64) -> String { offset <= previousEnd ? acceptedID ?? previousID ?? id : id }

    /// Whether a node with the first `offset` bytes of the history `id` can continue with `self`. The caller checks
    /// that the log has at least `offset` bytes.
    func continues(_ id: String, from offset: Int64) -> Bool {
        id.lowercased() == self.id || formerIDs.contains(id.lowercased()) && offset <= previousEnd
    }

    /// The beginning of a replication ID, as the cluster compares it.
    package static func number(of id: String) -> UInt64 { UInt64(id.prefix(16), radix: 16) ?? 0 }

    /// The history after a promotion at `offset`.
    func branched(at offset: Int64) -> ReplicationHistory {
        ReplicationHistory(previousID: id, previousEnd: offset, earlierIDs: ids(endedAt: offset))
    }

    /// The history after a primary with the ID `newID` has agreed to continue at `offset`.
    ///
    /// - Parameter branchOffset: where that primary has left the accepted ID. The other IDs may have ended earlier.
    func continued(as newID: String, at offset: Int64, branchOffset: Int64 = 0) -> ReplicationHistory {
        guard branchOffset <= offset else {
            return ReplicationHistory(id: newID, previousID: resumeID(at: offset), previousEnd: branchOffset)
        }
        return ReplicationHistory(
            id: newID,
            previousID: id,
            previousEnd: offset,
            acceptedID: resumeID(at: offset),
            earlierIDs: ids(endedAt: offset)
        )
    }

    private func ids(endedAt offset: Int64) -> [String] {
        offset <= previousEnd ? formerIDs.suffix(Self.earlierIDLimit) : []
    }
}
