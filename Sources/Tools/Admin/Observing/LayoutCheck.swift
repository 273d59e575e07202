// Finds what is wrong with the members, the slots and the shards of a cluster. It asks the nodes nothing.

internal import ApusCluster
internal import ApusCoordination

struct LayoutCheck {
    private let survey: Survey
    private let autopilot: AutopilotReport?
    /// Whether a shard stays down until its nodes return, so that neither new nodes nor the autopilot help.
    private let needsRecovery: Bool
    private let lacksWriteQuorum: Bool
    private let hasUncoveredKeys: Bool

    init(_ survey: Survey, _ autopilot: AutopilotReport?, lacksWriteQuorum: Bool, hasUncoveredKeys: Bool) {
        self.survey = survey
        self.autopilot = autopilot
        self.lacksWriteQuorum = lacksWriteQuorum
        self.hasUncoveredKeys = hasUncoveredKeys
        needsRecovery =
            survey.canRecover
            && survey.owners.contains { owner in
                let outlook = FailoverOutlook(for: owner, survey)
                return owner.failure?.cause == .connection && owner.refusal == nil
                    && (outlook.replicas.isEmpty || !outlook.hasVotes)
            }
    }

    var findings: [Finding] {
        memberFindings + slotFindings + survey.owners.filter(\.isUp).compactMap(weakness) + voterFindings
    }

    private var fix: String { "Run \(toolCall("check", "--fix"))." }

    private var recover: String { "run \(toolCall("recover"))." }

    /// The recovery of slots that no living node has.
    private var restore: String {
        survey.witnesses.contains { $0.info["archive_enabled"] == "1" }
            ? "\(recover) It restores the lost slots from the archive."
            : "\(recover) Without an archive, it needs --from with a backup, or --without-data."
    }

    private func remedy(forUncovered slots: SlotSet) -> String {
        if let autopilot, autopilot.state == "forming" { return "Wait for the autopilot. \(autopilot.reason)" }
        guard survey.canRecover, !survey.owners.isEmpty else { return remedyForSilentPrimaries ?? fix }
        if case let silent = survey.nodes.filter({ $0.isPrimary && !$0.isUp }), !silent.isEmpty {
            return
                "A primary that does not answer may own them, so start \(silent.names). If it is lost for good, \(restore)"
        }
        // The members may still name the owner of slots that a living node has only dropped.
        let lost = survey.witnesses.flatMap(\.view).reduce(slots) { $0.subtracting($1.slots) }
        return lost.isEmpty || hasUncoveredKeys ? fix : "If their nodes were lost or forgotten, \(restore)"
    }

    /// For other servers. The repair gives out no slot while a primary is silent.
    /// The replicas of a forgotten node count as primaries.
    private var remedyForSilentPrimaries: String? {
        let calls = survey.nodes.filter { $0.isPrimary && !$0.isUp }.map { "CLUSTER FORGET \($0.id)" }
        guard !calls.isEmpty else { return nil }
        return
            "A primary that does not answer may own them, so start it. If it is lost for good, send \(listed(calls)) "
            + "to each node. Then run \(toolCall("check", "--fix"))."
    }

    /// Returns the remedy that fits the mode of the cluster.
    private func remedy(byHand: String, withAutopilot: String) -> String {
        guard let autopilot else { return byHand }
        guard autopilot.isPaused, let member = survey.witnesses.first?.address else { return withAutopilot }
        return
            "\(withAutopilot) The autopilot is paused, so run \(member.clientCall("CLUSTER", "AUTOPILOT", "RESUME"))."
    }

    // MARK: Members

    private var memberFindings: [Finding] {
        let members = Set(survey.witnesses.map(\.id))
        let absent = survey.nodes.filter { !members.contains($0.id) && $0.refusal == nil }.map { node in
            let text = node.failure?.description ?? "\(node.address) was reset, but the others still list it."
            return Finding(.unreachableNode, text, remedy: remedy(forAbsent: node))
        }
        let unknown = survey.strangers.map {
            Finding(.unknownNode, "\($0.address) does not know the member \($1.address).", remedy: fix)
        }
        let unlinked = survey.witnesses.filter { !$0.isPrimary && !$0.isLinked }.map { replica in
            let hasPrimary = replica.line.primary.flatMap { survey[$0] }?.isUp != false
            return Finding(
                .unlinkedReplica,
                "The replica \(replica.address) has no link to its primary.",
                remedy: hasPrimary
                    ? "Wait if it is synchronizing. Otherwise its log has the reason, such as a missing `masterauth`."
                    : "This ends when the primary returns or is replaced."
            )
        }
        return absent + unknown + unlinked
    }

    private func remedy(forAbsent node: Survey.Node) -> String {
        guard node.failure?.cause != .access else { return "Give all nodes the same user and password." }
        let lines = survey.witnesses.flatMap(\.view).filter { $0.id == node.id }
        let isHeard =
            !node.isUp && lines.allSatisfy { $0.isConnected && $0.flags.isDisjoint(with: [.suspected, .failed]) }
        let note =
            isHeard ? "No member misses it yet, so CLIENT PAUSE or a firewall may hold up its clients. If not: " : ""
        let start = "Start the node again with its files"
        guard !node.line.slots.isEmpty else {
            if needsRecovery || lacksWriteQuorum { return "\(note)\(start). If it is gone for good, \(recover)" }
            return note
                + remedy(
                    byHand: "\(start), or run \(toolCall("remove", node.id)).",
                    withAutopilot: "\(start), or start a new one. The autopilot then replaces it."
                )
        }
        let outlook = FailoverOutlook(for: node, survey)
        guard let heir = outlook.replicas.max(by: { $0.offset < $1.offset }) else {
            let loss = survey.canRecover ? " If its shard is gone for good, \(restore)" : ""
            return "\(note)\(start). No node that answers has a copy of its slots.\(loss)"
        }
        if outlook.electsReplica {
            return
                "\(note)An election is coming: a replica (\(outlook.candidates.names)) takes over soon after the node "
                + "timeout. Wait for it, and then start the node again with its files."
        }
        guard outlook.hasVotes else {
            return "\(note)\(start): too few voters are left for an election. If it is gone for good, "
                + (survey.canRecover ? recover : "run \(heir.address.clientCall("CLUSTER", "FAILOVER", "TAKEOVER")).")
        }
        let reason = heir.handOverObstacle.map { "\(heir.address) says: \($0)" } ?? "No replica may be elected."
        if survey.canRecover, let obstacle = heir.handOverObstacle, !heir.line.flags.contains(.noFailover) {
            return "\(note)\(start). "
                + (obstacle.pieces(around: toolCall("recover")).count > 1
                    ? reason : "If it is gone for good, \(recover) \(reason)")
        }
        return "\(note)\(start), or run \(toolCall("failover", heir.address)). \(reason)"
    }

    // MARK: Slots

    private var slotFindings: [Finding] {
        var findings = survey.openSlots.map {
            Finding(
                .openSlot,
                "A move of slot \($0.slot) was begun and not ended.",
                remedy: survey.remedy(forStuck: $0) ?? fix
            )
        }
        for node in survey.owners {
            guard let obstacle = node.handOverObstacle else { continue }
            let text = "\(node.address) does not serve all of its slots until a hand-over is decided."
            findings.append(Finding(.undecidedHandOver, text, remedy: obstacle))
        }
        if case let slots = survey.uncoveredSlots, !slots.isEmpty {
            let remedy = remedy(forUncovered: slots)
            findings.append(Finding(.uncoveredSlots, "No node owns \(slots.summary).", remedy: remedy))
        } else if case let down = survey.witnesses.filter({ $0.clusterInfo["cluster_state"] != "ok" }), !down.isEmpty {
            let silent = survey.owners.filter { !$0.isUp }
            let remedy =
                !silent.isEmpty && silent.allSatisfy { FailoverOutlook(for: $0, survey).electsReplica }
                ? "Wait for the election."
                : "Bring back the primaries that have failed, or the network to a majority of them."
                    + (needsRecovery ? " If they are gone for good, \(recover)" : "")
            findings.append(Finding(.clusterDown, "The cluster is down for \(down.names).", remedy: remedy))
        }
        if case let dissenters = survey.dissenters, !dissenters.isEmpty {
            let text = "The slot map of \(dissenters.names) differs from what the owners say."
            let remedy = "Check that all nodes reach each other on their bus ports, and have the same `cluster-secret`."
            findings.append(Finding(.disagreement, text, remedy: remedy))
        }
        return findings
    }

    // MARK: Shards

    private func weakness(ofShardOf primary: Survey.Node) -> Finding? {
        let outlook = FailoverOutlook(for: primary, survey)
        let (shard, replicas) = ("The shard of \(primary.address)", outlook.replicas)
        guard let first = replicas.first else {
            return Finding(.noReplica, "\(shard) has no working replica.", remedy: remedy(addingTo: primary, ""))
        }
        if outlook.candidates.isEmpty {
            let barred = replicas.first { $0.line.flags.contains(.noFailover) }?.address
            return Finding(
                .noElectableReplica,
                "\(shard) cannot fail over, because none of its replicas may be elected.",
                remedy: barred.map { "Run \($0.clientCall("CONFIG", "SET", "cluster-replica-no-failover", "no"))." }
                    ?? "Wait until \(first.address) has a complete copy. If that takes long, read its log."
            )
        }
        if !primary.zone.isEmpty, replicas.allSatisfy({ $0.zone == primary.zone }) {
            let text = "\(shard) lies within the zone \(primary.zone)."
            return Finding(.oneZone, text, remedy: remedy(addingTo: primary, " in another zone", replacing: first))
        }
        // A cluster on one machine is an experiment, for which this warning is only noise.
        guard replicas.allSatisfy({ $0.ip == primary.ip }),
            survey.nodes.contains(where: { $0.isUp && $0.ip != primary.ip })
        else { return nil }
        let remedy = remedy(addingTo: primary, " on another host", replacing: first)
        return Finding(.oneHost, "\(shard) lies on one host.", remedy: remedy)
    }

    private func remedy(addingTo primary: Survey.Node, _ place: String, replacing old: Survey.Node? = nil) -> String {
        let spare = survey.witnesses.first { old == nil && $0.isPrimary && $0.line.slots.isEmpty }
        let add = toolCall("add", "--replica-of", primary.address, spare?.address.description ?? "ADDRESS")
        let removal = old.map { ", and run \(toolCall("remove", $0.address))" } ?? ""
        return remedy(
            byHand: spare == nil ? "Start a node\(place), and run \(add) with its address." : "Run \(add).",
            withAutopilot: "Start a node\(place) with the same configuration\(removal). "
                + "The autopilot gives each shard `cluster-autopilot-replicas` replicas."
        )
    }

    /// A shard without a replica cannot fail over anyway, and has its own finding.
    private var voterFindings: [Finding] {
        // An election that is coming brings a voter back.
        guard !survey.owners.contains(where: { !$0.isUp && FailoverOutlook(for: $0, survey).electsReplica }) else {
            return []
        }
        let outlooks = survey.owners.filter(\.isUp).map { FailoverOutlook(for: $0, survey) }
        guard let outlook = outlooks.first(where: { !$0.replicas.isEmpty && !$0.hasVotes }) else { return [] }
        let rule = outlook.replicas[0].clusterInfo["cluster_voters_rule"]
        let remedy =
            if survey.nodes.contains(where: { !$0.isUp && (rule == "all" || !$0.line.slots.isEmpty) }) {
                "Bring back the nodes that do not answer."
            } else if rule == "all" { "Add nodes until three of them vote." } else if rule.isEmpty {
                "Grow the cluster to three shards."
            } else {
                "Grow the cluster to three shards. With three nodes and `cluster-secret` or `tls-cluster`, "
                    + "you can also let replicas vote: "
                    + "\(settingCall("cluster-voters", "all"))."
            }
        let possible = outlook.voteCount == 0 ? "none" : "only \(outlook.voteCount)"
        let text =
            "The cluster cannot fail over, because too few nodes would be left to elect a new primary. "
            + "A replica needs \(counted(outlook.quorum, "vote")), and could get \(possible)."
        return [Finding(.tooFewVoters, text, remedy: remedy)]
    }
}

extension Survey {
    /// Pairs of working members of which the first does not know the second.
    var strangers: [(Node, Node)] { Self.strangers(among: witnesses) }

    static func strangers(among nodes: [Node]) -> [(Node, Node)] {
        nodes.flatMap { node in
            let known = Set(node.view.map(\.id))
            return nodes.filter { !known.contains($0.id) }.map { (node, $0) }
        }
    }
}
