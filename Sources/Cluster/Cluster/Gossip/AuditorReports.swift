// Sends failure reports directly to three nodes, the auditors, so that one of them soon has reports from a majority.
//
// With random gossip alone, collecting a majority takes longer the more nodes there are. When many nodes die at the
// same time, reports expire before a majority is collected. The auditors are the voting primaries with the smallest ids
// that seem to be alive, so nodes mostly choose the same ones. An auditor needs no extra code: it receives a PONG with
// gossip, counts the reports like any node, and sends FAIL to all nodes when it has a majority.

/// The suspected nodes that the auditors must still be told of.
struct AuditorReports: Sendable {
    private static let auditorCount = 3
    /// The maximum number of suspected nodes in one report. 100 entries are 10 kB, as much as the gossip in a heartbeat
    /// of Redis in a cluster of a thousand nodes.
    private static let entryLimit = 100

    /// Suspected nodes that were not reported to the auditors yet.
    private var unreported: [NodeIndex] = []
    private var auditors: [NodeIndex] = []
    /// When all suspected nodes were last put into `unreported`.
    private var repeatedAt: Instant?

    var isEmpty: Bool { unreported.isEmpty }

    mutating func add(_ suspect: NodeIndex) { unreported.append(suspect) }

    /// Must be called when a node is removed from the table.
    mutating func remove(_ index: NodeIndex) {
        unreported.removeAll { $0 == index }
        auditors.removeAll { $0 == index }
    }

    /// The next suspected nodes to report, and the nodes that must get the report. Nil if nothing is to be sent now.
    ///
    /// - Parameter isLimited: whether `cluster-heartbeat-bandwidth` is reached. Reports must then wait.
    mutating func next(
        from nodes: NodeTable,
        nodeTimeout: Duration,
        isLimited: Bool,
        at now: Instant
    ) -> (suspects: [NodeIndex], auditors: [NodeIndex])? {
        let chosen = AuditorReports.chooseAuditors(from: nodes)
        let isStale = repeatedAt.map { now - $0 > nodeTimeout } ?? true
        if chosen != auditors || isStale {
            // Report all suspected nodes again: reports expire after twice the node timeout, and a new auditor has none
            // yet.
            auditors = chosen
            repeatedAt = now
            unreported = nodes.indices.filter { nodes[$0].isSuspected }
        }
        unreported.removeAll { !nodes.contains($0) || !nodes[$0].isSuspected }
        guard !unreported.isEmpty, !isLimited else { return nil }
        let suspects = Array(unreported.prefix(AuditorReports.entryLimit))
        unreported.removeFirst(suspects.count)
        return (suspects, auditors)
    }

    private static func chooseAuditors(from nodes: NodeTable) -> [NodeIndex] {
        var chosen: [NodeIndex] = []
        for index in nodes.indices where index != .myself && nodes.isVoter(index) {
            guard nodes[index].flags.isDisjoint(with: [.suspected, .failed]), nodes[index].outbound != nil else {
                continue
            }
            let place = chosen.firstIndex { nodes[index].id < nodes[$0].id } ?? chosen.count
            guard place < auditorCount else { continue }
            chosen.insert(index, at: place)
            if chosen.count > auditorCount { chosen.removeLast() }
        }
        return chosen
    }
}
