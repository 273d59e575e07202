// The end of a script across shards. Each shard has an open attempt with its locks and effects, and votes on that.

internal import ApusCluster

struct ScriptProposal: Proposal {
    let roles: CommitRoles
    /// Whether a shard has changed a key.
    let writes: Bool
    private let channel: StepChannel

    init(_ channel: StepChannel, publisher: NodeID?) {
        self.channel = channel
        let shards = channel.shards.filter { $0.callCount > 0 }
        let affected = shards.filter { $0.hasChanges || $0.hasMessages }.map(\.node)
        // The entry node's own shard saves a round trip as a participant, which gets two steps. Another publisher must be
        // the home, because `Recovery` can commit a participant, whose messages then do not begin on the entry node.
        let primaries = affected.filter(channel.topology.isPrimary)
        let others = primaries.filter { $0 != channel.topology.map.ownID }
        let home = others.first { $0 == publisher } ?? others.first ?? primaries.first ?? affected.first
        writes = shards.contains(where: \.hasChanges)
        roles = CommitRoles(
            home: home,
            voters: shards.map(\.node).filter { $0 != home },
            participants: affected.filter { $0 != home },
            holders: channel.shards.map(\.node),
            logsIntents: writes && affected.count > 1
        )
    }

    var id: TransactionID { channel.id }

    func voteRequest(for voter: Int, in term: HomeTerm?) -> Step {
        let node = roles.voters[voter]
        return channel.step(.vote(name(of: node), homeSlot: term?.homeSlot), for: node)
    }

    func count(_ answer: StepAnswer, of voter: Int) throws(AttemptFailure) {
        guard case .done = answer else { throw .answer(answer, from: roles.voters[voter]) }
    }

    func decisionRequest(in term: HomeTerm?, _ transport: any TransactionTransport) -> Step {
        guard let home = roles.home else { preconditionFailure("only a home is asked to decide") }
        return channel.step(.decide(term, participants: roles.participants.map(name)), for: home)
    }

    private func name(of node: NodeID) -> ParticipantID {
        let (topology, part) = (channel.topology, channel.shards.firstIndex { $0.node == node } ?? 0)
        let slot =
            channel.shards[part].slot ?? topology.shards.first { topology.owner(of: $0.firstSlot) == node }?.firstSlot
        return ParticipantID(part: part, slot: slot ?? 0)
    }
}
