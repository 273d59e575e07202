// The primaries that report a node as not reachable. The node is dead when a majority of all voting primaries suspects
// it.

/// The reports about one node.
struct FailureReports: Sendable {
    private var reports: [(reporter: NodeIndex, time: Instant)] = []

    var count: Int { reports.count }
    var isEmpty: Bool { reports.isEmpty }
    var reporters: [NodeIndex] { reports.map(\.reporter) }

    /// Adds a report, or renews it.
    ///
    /// - Returns: whether it is new.
    mutating func add(by reporter: NodeIndex, at now: Instant) -> Bool {
        if let known = reports.firstIndex(where: { $0.reporter == reporter }) {
            reports[known].time = now
            return false
        }
        reports.append((reporter, now))
        return true
    }

    mutating func remove(by reporter: NodeIndex) { reports.removeAll { $0.reporter == reporter } }

    /// Removes the reports that were not repeated for longer than `validity`.
    mutating func removeExpired(after validity: Duration, at now: Instant) {
        let limit = now - validity
        reports.removeAll { $0.time < limit }
    }
}
