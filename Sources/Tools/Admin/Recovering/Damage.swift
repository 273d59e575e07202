// Says what is left of each shard, and whether the cluster needs an operator. It looks only at one survey.

internal import ApusCluster

struct Damage {
    struct Shard {
        let owner: Survey.Node
        /// The nodes that answer and have data of this shard, the newest first.
        let copies: [Survey.Node]
        /// The members that answer, and have no data or those of another shard.
        let emptyMembers: [Survey.Node]
        /// A former primary names no shard while it is down, so it counts for all.
        let hasDeadMembers: Bool
        let outlook: FailoverOutlook

        var slots: SlotSet { owner.line.slots }
        var survivors: [Survey.Node] { copies + emptyMembers }
        /// Whether its primary serves, or would with a majority and a write quorum.
        var hasPrimary: Bool { owner.isUp && (owner.handOverObstacle == nil || !hasDeadMembers) }
        /// The node that goes on as the primary; nil if none answers.
        var leader: Survey.Node? { hasPrimary ? owner : survivors.first }
        /// Whether no node that answers has its data.
        var isLost: Bool { !hasPrimary && copies.isEmpty }
        /// Whether its primary answers, but has less than a replica that does not follow it, as after a restart.
        var awaitsSuccessor: Bool { owner.isUp && copies.first.map { $0.id != owner.id && !$0.isLinked } == true }
    }

    let survey: Survey
    let shards: [Shard]
    var writeQuorum: Int
    let ranks: ShardCopy.Ranks

    /// - Parameters:
    ///   - shardIDs: see `RecoveryFacts.shards`.
    ///   - ranks: those of the archive's timelines.
    init(_ survey: Survey, writeQuorum: Int, shardIDs: [NodeID: String] = [:], ranks: ShardCopy.Ranks = [:]) {
        (self.survey, self.writeQuorum, self.ranks) = (survey, writeQuorum, ranks)
        // The last view of a replaced primary may still have its slots.
        let served = survey.owners.filter(\.isUp).reduce(into: SlotSet()) { $0.formUnion($1.line.slots) }
        let owners = survey.owners.filter { $0.isUp || !$0.line.slots.subtracting(served).isEmpty }
        // A replica that has changed its shard keeps the former data for as long as its new primary is down.
        func owner(of node: Survey.Node) -> NodeID {
            guard let primary = node.line.primary else { return node.id }
            let former = owners.first { !$0.isUp && shardIDs[$0.id] == node.info["data_shard"] }
            return survey[primary]?.isUp == true || shardIDs[primary] == node.info["data_shard"]
                ? primary : former?.id ?? primary
        }
        let members = Dictionary(grouping: survey.nodes.filter(\.isUp), by: owner(of:))
        shards = owners.map { owner in
            let living = members[owner.id] ?? []
            let (copies, others) = (
                living.filter { $0.hasData(of: shardIDs[owner.id]) },
                living.filter { !$0.hasData(of: shardIDs[owner.id]) }
            )
            return Shard(
                owner: owner,
                copies: Self.ordered(copies, ranks),
                emptyMembers: others.filter(\.isPrimary) + others.filter { !$0.isPrimary },
                hasDeadMembers: survey.nodes.contains {
                    !$0.isUp && ($0.line.slots.isEmpty && $0.isPrimary || $0.line.primary == owner.id)
                },
                outlook: FailoverOutlook(for: owner, survey)
            )
        }
        let survivors = shards.flatMap(\.survivors).map(\.id)
        assert(Set(survivors).count == survivors.count, "no node counts for two shards")
    }

    /// The newest first. Among equals, the primary stays.
    private static func ordered(_ copies: [Survey.Node], _ ranks: ShardCopy.Ranks) -> [Survey.Node] {
        let positions = copies.map(ShardCopy.init(of:))
        let keys = zip(copies, positions).map { node, own in
            (-positions.count { $0.supersedes(own, ranks) }, own.offset, node.isPrimary ? 1 : 0)
        }
        return zip(copies, keys).sorted { $0.1 > $1.1 }.map(\.0)
    }

    var dead: [Survey.Node] { survey.nodes.filter { !$0.isUp } }

    /// Whether most voters answer.
    var hasMajority: Bool { shards.allSatisfy { $0.outlook.voteCount + ($0.owner.isUp ? 1 : 0) >= $0.outlook.quorum } }

    /// Whether the cluster stays down, or refuses writes, until dead nodes return.
    var needsOperator: Bool {
        !survey.uncoveredSlots.isEmpty || !hasMajority
            || shards.contains {
                $0.survivors.count <= writeQuorum && (!dead.isEmpty || $0.owner.reports(.tooFewReplicas))
                    || !$0.hasPrimary && !isElecting($0)
            }
    }

    /// Whether a failover may end in a moment.
    var isElecting: Bool { shards.contains(where: isElecting) }

    /// Why a node must not be given up, or its data cannot be judged yet; nil if nothing speaks against it.
    var signOfLife: String? {
        if let node = survey.nodes.first(where: { $0.info["loading"] == "1" }) {
            return "\(node.address) is still loading its data."
        }
        for node in dead {
            if let failure = node.failure, failure.cause != .connection || failure.refusal != nil {
                return "\(node.title) still answers. \(failure)"
            }
            let witness = survey.witnesses.first { witness in
                witness.view.contains {
                    $0.id == node.id && $0.flags.isDisjoint(with: [.suspected, .failed, .withoutAddress])
                }
            }
            if let witness {
                return "This program cannot reach \(node.title), but it still answers \(witness.address)."
            }
        }
        return nil
    }

    /// Returns the slots that move key by key between a shard that is left and one that is lost.
    func halfMovedSlots(among lost: SlotSet) -> SlotSet {
        let gone = Set(
            shards.filter { $0.slots.subtracting(lost).isEmpty }.map(\.owner.id)
                + dead.filter(\.line.slots.isEmpty).map(\.id)
        )
        let lines = survey.witnesses.filter(\.isPrimary).map(\.line)
        return SlotSet(
            lines.flatMap { line in
                line.migrating.filter { gone.contains($1) }.map(\.key) + line.importing.keys.filter(lost.contains)
            }
        )
    }

    private func isElecting(_ shard: Shard) -> Bool { !shard.owner.isUp && shard.outlook.electsReplica }
}

extension Survey.Node {
    /// False for a node that has restarted without files, or has not got the first copy from its present shard.
    fileprivate func hasData(of shard: String?) -> Bool {
        if let shard, let held = info.values["data_shard"], !held.isEmpty || info.keyCount == 0 { return held == shard }
        // Nodes and files before version 1.4 do not tell whose keys they have.
        return info.keyCount > 0 || !isPrimary && (isLinked || info["master_link_down_since_seconds"] != "-1")
    }
}
