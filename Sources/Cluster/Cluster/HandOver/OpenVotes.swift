// The votes whose result this node does not know. Time never closes a vote: the candidate may have won, and lost its
// connection in the same moment.

struct OpenVote: Equatable, Sendable {
    let epoch: UInt64
    let candidate: NodeID
    let shard: ShardID
    var transfers: [SlotTransfer]
}

/// The votes of this node, and those that voters have told it of.
struct OpenVotes: Equatable, Sendable {
    private(set) var all: [OpenVote] = []

    var isEmpty: Bool { all.isEmpty }
    var transfers: [SlotTransfer] { all.flatMap(\.transfers) }

    /// A candidate has several open votes only if it has won, was replaced, and asks again. This limits a faulty peer.
    private static let limitPerCandidate = 8

    /// Adds a vote, unless it is known already.
    mutating func add(_ vote: OpenVote) {
        let epochs = all.filter { $0.candidate == vote.candidate }.map(\.epoch)
        guard !epochs.contains(vote.epoch) else { return }
        if epochs.count >= Self.limitPerCandidate {
            close { $0.candidate == vote.candidate && $0.epoch == epochs.min() }
        }
        all.append(vote)
    }

    mutating func close(where isDecided: (OpenVote) -> Bool) { all.removeAll(where: isDecided) }

    mutating func closeTransfers(where isDecided: (SlotTransfer, _ epoch: UInt64) -> Bool) {
        for index in all.indices {
            let epoch = all[index].epoch
            all[index].transfers.removeAll { isDecided($0, epoch) }
        }
    }

    /// Records that the source of a transfer has repeated its offer in `epoch`.
    mutating func noteOffer(_ name: NodeID, in epoch: UInt64) {
        for vote in all.indices {
            for index in all[vote].transfers.indices where all[vote].transfers[index].name == name {
                all[vote].transfers[index].sourceEpoch = max(all[vote].transfers[index].sourceEpoch, epoch)
            }
        }
    }

    /// The votes that may have made another node than `primary` the primary of its shard.
    func rivals(of primary: ClusterNode) -> [OpenVote] {
        all.filter { $0.shard == primary.shard && $0.candidate != primary.id && $0.epoch > primary.configEpoch }
    }

    /// The transfers that a node of `shard` may have won, each once.
    func transfers(to shard: ShardID) -> [SlotTransfer] {
        all.filter { $0.shard == shard }.flatMap(\.transfers).distinct
    }
}

extension [SlotTransfer] {
    /// The first transfer of each name.
    var distinct: [SlotTransfer] {
        var names: Set<NodeID> = []
        return filter { names.insert($0.name).inserted }
    }
}
