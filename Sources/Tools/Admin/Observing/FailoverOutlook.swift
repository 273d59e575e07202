// Whether the cluster replaces a primary by itself if that primary fails.

internal import ApusCluster

struct FailoverOutlook {
    /// The replicas that answer.
    let replicas: [Survey.Node]
    /// Those of them that may be elected.
    let candidates: [Survey.Node]
    /// The voters that answer, without the primary, and the votes that an election needs.
    let voteCount: Int
    let quorum: Int

    init(for primary: Survey.Node, _ survey: Survey) {
        replicas = survey.replicas(of: primary.id).filter(\.isUp)
        let isOnlyCopy = primary.clusterInfo["cluster_shard_copies"] == "1" && primary.handOverObstacle == nil
        candidates = replicas.filter { replica in
            guard !replica.line.flags.contains(.noFailover), replica.handOverObstacle == nil else { return false }
            guard !primary.isUp else { return replica.isLinked && !isOnlyCopy }
            // Redis elects no replica that has never had a link. Apus names such an obstacle itself.
            return replica.clusterInfo.values["cluster_handover_obstacle"] != nil
                || replica.info["master_link_down_since_seconds"] != "-1"
        }
        guard let witness = replicas.first?.clusterInfo, witness["cluster_voters_rule"] == "all" else {
            voteCount = survey.owners.count { $0.id != primary.id && ($0.isUp || $0.refusal != nil) }
            quorum = survey.owners.count / 2 + 1
            return
        }
        let voterCount = witness.number("cluster_voters_count")
        let silentCount = witness.number("cluster_voting_nodes_pfail") + witness.number("cluster_voting_nodes_fail")
        let isCountedAsSilent = replicas[0].view.contains {
            $0.id == primary.id && !$0.flags.isDisjoint(with: [.suspected, .failed])
        }
        voteCount = max(0, voterCount - silentCount - (isCountedAsSilent ? 0 : 1))
        quorum = voterCount / 2 + 1
    }

    var hasVotes: Bool { voteCount >= quorum }
    var electsReplica: Bool { hasVotes && !candidates.isEmpty }
}

extension Survey.Node {
    /// Why this primary does not serve its slots, or this replica does not replace its primary.
    var handOverObstacle: String? {
        clusterInfo.values["cluster_handover_obstacle"].flatMap { $0 == "none" ? nil : $0 + "." }
    }
}
