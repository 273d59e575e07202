// Chooses the nodes that a heartbeat mentions.
//
// A gossip entry can introduce a new node, report a suspected one, make a PING unnecessary because a node was just
// heard from, or repair what the receiver has missed. Redis and Valkey send a random tenth of the nodes and all
// suspected ones for all four purposes: these are the classic rules. The frugal rules have one rule for each purpose,
// and leave out all other entries (docs/internals/gossip.md).

/// Remembers which nodes the last heartbeats have mentioned, and chooses those of the next one.
///
/// `receiver` is always the node that gets the heartbeat, nil if it is not known.
struct GossipSelection: Sendable {
    /// The number of nodes that were suspected at the last tick. Classic gossip adds up to this many entries for them.
    var suspectedCount = 0

    private var heartbeatCount: UInt64 = 0
    /// For each node, by `NodeIndex.rawValue`, the number of the last heartbeat that mentioned it. This prevents
    /// duplicate entries in one heartbeat.
    private var lastMentions: [UInt64] = []
    /// The position of the last node that `addOthers` looked at.
    private var position = 0
    private var suspectPosition = 0
    /// New nodes, and how many more heartbeats must mention each.
    private(set) var newNodes: [(index: NodeIndex, mentions: Int)] = []

    /// Lets the next heartbeats mention a new node, because other members may not know it either.
    ///
    /// - Parameter nodeCount: the size of the cluster.
    mutating func addNew(_ index: NodeIndex, nodeCount: Int) {
        // The number of members that know the node can double in each round, so about log2(nodeCount) rounds reach all
        // members. The node is mentioned twice as often.
        let doublings = Int.bitWidth - nodeCount.leadingZeroBitCount
        newNodes.append((index, 2 * doublings))
    }

    /// Must be called when a node is removed from the table.
    mutating func remove(_ index: NodeIndex) { newNodes.removeAll { $0.index == index } }

    private func isMentioned(_ index: NodeIndex) -> Bool {
        Int(index.rawValue) < lastMentions.count && lastMentions[Int(index.rawValue)] == heartbeatCount
    }

    private mutating func noteMention(of index: NodeIndex) {
        let missing = Int(index.rawValue) + 1 - lastMentions.count
        if missing > 0 { lastMentions.append(contentsOf: repeatElement(0, count: missing)) }
        lastMentions[Int(index.rawValue)] = heartbeatCount
    }

    // MARK: Classic rules

    /// Up to a tenth of the nodes (three in a small cluster), chosen at random, and the suspected ones.
    ///
    /// So each node is likely to receive the reports of a majority about a dead node within twice the node timeout.
    mutating func chooseClassic(
        for receiver: NodeIndex?,
        from nodes: NodeTable,
        using random: inout SeededGenerator
    ) -> [NodeIndex] {
        heartbeatCount += 1
        let candidates = nodes.indices
        var chosen: [NodeIndex] = []
        var fresh = max(0, candidates.count - 2)
        let wanted = min(max(3, candidates.count / 10), fresh)
        var tries = 3 * wanted
        while chosen.count < wanted, fresh > 0, tries > 0 {
            tries -= 1
            guard let index = candidates.randomElement(using: &random), index != .myself, index != receiver,
                !nodes[index].isSuspected, !isMentioned(index)
            else { continue }
            let isUseless = nodes[index].outbound == nil && nodes[index].slots.isEmpty
            guard nodes[index].flags.isDisjoint(with: [.handshake, .withoutAddress]), !isUseless else {
                fresh -= 1
                continue
            }
            noteMention(of: index)
            chosen.append(index)
        }
        guard suspectedCount > 0 else { return chosen }
        var room = suspectedCount
        for index in candidates where room > 0 && nodes[index].isSuspected {
            guard nodes[index].flags.isDisjoint(with: [.handshake, .withoutAddress]) else { continue }
            room -= 1
            chosen.append(index)
        }
        return chosen
    }

    // MARK: Frugal rules

    /// Suspected nodes, new nodes, and the nodes that `addOthers` chooses.
    ///
    /// - Parameter isLimited: whether `cluster-heartbeat-bandwidth` is reached. At most ten suspected nodes are then
    ///   mentioned.
    mutating func chooseFrugal(
        for receiver: NodeIndex?,
        from nodes: NodeTable,
        nodeTimeout: Duration,
        isLimited: Bool,
        at now: Instant
    ) -> [NodeIndex] {
        heartbeatCount += 1
        // A new member gets more entries, because it must learn of all nodes.
        let isNew = receiver.map { now - nodes[$0].createdAt < nodeTimeout } ?? true
        var room = min(max(3, nodes.count / (isNew ? 10 : 25)), max(0, nodes.count - 2))
        // The bandwidth limit reduces only the entries about suspected nodes. An entry about a live node can save a
        // PING, which is as long as twenty entries.
        let suspectRoom = isLimited ? 10 : max(10, nodes.count / 25)
        var chosen: [NodeIndex] = []
        chosen.reserveCapacity(room + min(suspectRoom, suspectedCount))
        if suspectedCount > 0 { addSuspects(atMost: suspectRoom, for: receiver, from: nodes, to: &chosen) }
        room += chosen.count
        addNewNodes(upTo: room, for: receiver, from: nodes, to: &chosen)
        addOthers(upTo: room, for: receiver, from: nodes, heardSince: now - nodeTimeout / 4, to: &chosen)
        return chosen
    }

    /// Adds suspected nodes, round-robin. Few are needed, because `AuditorReports` sends the failure reports directly.
    private mutating func addSuspects(
        atMost limit: Int,
        for receiver: NodeIndex?,
        from nodes: NodeTable,
        to chosen: inout [NodeIndex]
    ) {
        let candidates = nodes.indices
        for step in candidates.indices where chosen.count < limit {
            let index = candidates[(suspectPosition + step) % candidates.count]
            guard nodes[index].isSuspected, index != receiver else { continue }
            add(index, from: nodes, to: &chosen)
            if chosen.count == limit { suspectPosition = (suspectPosition + step + 1) % candidates.count }
        }
    }

    /// Adds new nodes. Each stays in `newNodes` until its `mentions` are used up.
    private mutating func addNewNodes(
        upTo limit: Int,
        for receiver: NodeIndex?,
        from nodes: NodeTable,
        to chosen: inout [NodeIndex]
    ) {
        guard !newNodes.isEmpty else { return }
        for place in newNodes.indices where chosen.count < limit && newNodes[place].index != receiver {
            newNodes[place].mentions -= 1
            add(newNodes[place].index, from: nodes, to: &chosen)
        }
        newNodes.removeAll { $0.mentions <= 0 }
    }

    /// Adds nodes that are not suspected, round-robin. In a cluster of 30 or more nodes, only dead nodes and nodes that
    /// were heard from after `fresh` are added.
    private mutating func addOthers(
        upTo limit: Int,
        for receiver: NodeIndex?,
        from nodes: NodeTable,
        heardSince fresh: Instant,
        to chosen: inout [NodeIndex]
    ) {
        let candidates = nodes.indices
        for _ in candidates.indices where chosen.count < limit {
            position = (position + 1) % candidates.count
            let index = candidates[position]
            guard index != .myself, index != receiver, !nodes[index].isSuspected, !isMentioned(index) else { continue }
            let isUseful =
                nodes[index].isFailed || candidates.count < 30 || nodes[index].lastHeard.map { $0 > fresh } ?? false
            // Skip a node whose last sign of life came from the receiver's own gossip.
            guard isUseful, receiver == nil || nodes[index].heardThrough != receiver else { continue }
            add(index, from: nodes, to: &chosen)
        }
    }

    private mutating func add(_ index: NodeIndex, from nodes: NodeTable, to chosen: inout [NodeIndex]) {
        guard nodes[index].flags.isDisjoint(with: [.handshake, .withoutAddress]), !isMentioned(index),
            nodes[index].outbound != nil || !nodes[index].slots.isEmpty
        else { return }
        noteMention(of: index)
        chosen.append(index)
    }
}
