// Finds what is wrong with a cluster, and names the remedy for each finding.

internal import ApusCluster
internal import ApusProtocol

package struct Finding: Sendable, Encodable {
    package enum Kind: String, Sendable, Encodable {
        case unreachableNode = "unreachable-node"
        case uncoveredSlots = "uncovered-slots"
        case openSlot = "open-slot"
        case disagreement
        case unknownNode = "unknown-node"
        case clusterDown = "cluster-down"
        case unlinkedReplica = "unlinked-replica"
        case noReplica = "no-replica"
        case oneZone = "one-zone"
        case oneHost = "one-host"
        case differentSetting = "different-setting"
        case differentUser = "different-user"
        case differentLibrary = "different-library"
        case unchecked
    }

    package enum Severity: String, Sendable, Encodable {
        /// Clients or changes of the cluster may fail now.
        case error
        /// The cluster works, but a failure or a failover would hurt.
        case warning
    }

    package let kind: Kind
    package let severity: Severity
    package let text: String
    package let remedy: String

    init(_ kind: Kind, _ severity: Severity, _ text: String, remedy: String) {
        (self.kind, self.severity, self.text, self.remedy) = (kind, severity, text, remedy)
    }
}

extension RemoteCluster {
    /// Returns the findings, errors first.
    package func check() throws -> [Finding] {
        var survey = try survey()
        // News needs a moment to reach all nodes.
        _ = try poll(forSeconds: 3) {
            guard !survey.dissenters.isEmpty || !survey.strangers.isEmpty else { return true }
            survey = try self.survey()
            return false
        }
        let findings = survey.findings + DifferenceCheck(self, survey).findings
        return findings.filter { $0.severity == .error } + findings.filter { $0.severity == .warning }
    }
}

extension Survey {
    private static let fix = "Run `apus cluster check --fix`."

    /// The findings that need no further question to the nodes.
    package var findings: [Finding] { nodeFindings + slotFindings + owners.flatMap(findings(aboutShardOf:)) }

    /// Pairs of working members of which the first does not know the second.
    var strangers: [(Node, Node)] { Self.strangers(among: witnesses) }

    static func strangers(among nodes: [Node]) -> [(Node, Node)] {
        nodes.flatMap { node in
            let known = Set(node.view.map(\.id))
            return nodes.filter { !known.contains($0.id) }.map { (node, $0) }
        }
    }

    private var nodeFindings: [Finding] {
        let members = Set(witnesses.map(\.id))
        let absent = nodes.filter { !members.contains($0.id) }.map { node in
            let text = node.failure?.description ?? "\(node.address) was reset, but the others still list it."
            let heir = replicas(of: node.id).first(where: \.isUp).map { "`apus cluster failover \($0.address)`" }
            let other = node.line.slots.isEmpty ? "`apus cluster remove \(node.id)`" : heir
            let remedy =
                node.failure?.cause == .access
                ? "Give all nodes the same user and password."
                : "Start the node again with its files"
                    + (other.map { ", or run \($0)." } ?? ". It has the only copy of its slots.")
            return Finding(.unreachableNode, .error, text, remedy: remedy)
        }
        let unknown = strangers.map {
            Finding(.unknownNode, .error, "\($0.address) does not know the member \($1.address).", remedy: Self.fix)
        }
        let unlinked = witnesses.filter { !$0.isPrimary && !$0.isLinked }.map {
            Finding(
                .unlinkedReplica,
                .warning,
                "The replica \($0.address) has no link to its primary.",
                remedy: "Wait if it is synchronizing. Otherwise its log has the reason, such as a missing `masterauth`."
            )
        }
        return absent + unknown + unlinked
    }

    private var slotFindings: [Finding] {
        var findings = openSlots.map {
            Finding(
                .openSlot,
                .error,
                "A move of slot \($0.slot) was begun and not ended.",
                remedy: remedy(forStuck: $0) ?? Self.fix
            )
        }
        if case let slots = uncoveredSlots, !slots.isEmpty {
            findings.append(Finding(.uncoveredSlots, .error, "No node owns \(slots.summary).", remedy: Self.fix))
        } else if case let down = witnesses.filter({ $0.clusterInfo["cluster_state"] != "ok" }), !down.isEmpty {
            let remedy = "Bring back the primaries that have failed, or the network to a majority of them."
            findings.append(Finding(.clusterDown, .error, "The cluster is down for \(down.names).", remedy: remedy))
        }
        if case let dissenters = dissenters, !dissenters.isEmpty {
            let remedy = "Check that all nodes reach each other on their bus ports, and have the same `cluster-secret`."
            findings.append(
                Finding(
                    .disagreement,
                    .error,
                    "The slot map of \(dissenters.names) differs from what the owners say.",
                    remedy: remedy
                )
            )
        }
        return findings
    }

    private func findings(aboutShardOf primary: Node) -> [Finding] {
        let replicas = replicas(of: primary.id).filter(\.isUp)
        let (shard, add) = (
            "The shard of \(primary.address)", "`apus cluster add ADDRESS --replica-of \(primary.address)`"
        )
        guard primary.isUp else { return [] }
        if replicas.isEmpty {
            return [
                Finding(
                    .noReplica,
                    .warning,
                    "\(shard) has no working replica.",
                    remedy: "Start a node, and run \(add)."
                )
            ]
        }
        if !primary.zone.isEmpty, replicas.allSatisfy({ $0.zone == primary.zone }) {
            return [
                Finding(
                    .oneZone,
                    .warning,
                    "\(shard) lies within the zone \(primary.zone).",
                    remedy: "Run \(add) with a node of another zone."
                )
            ]
        }
        // A cluster on one machine is an experiment, for which this warning is only noise.
        guard replicas.allSatisfy({ $0.ip == primary.ip }), nodes.contains(where: { $0.isUp && $0.ip != primary.ip })
        else { return [] }
        return [
            Finding(.oneHost, .warning, "\(shard) lies on one host.", remedy: "Run \(add) with a node of another host.")
        ]
    }
}

extension [Survey.Node] {
    /// The addresses as a list in a sentence. A long one is shortened.
    var names: String {
        prefix(5).map(\.address.description).joined(separator: ", ") + (count > 5 ? " and \(count - 5) more" : "")
    }
}
