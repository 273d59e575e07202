// The safety rules, which must hold at every moment of a simulation. With `keepsHistory`, a node is checked after each
// event that it handles. Memory and the age of contests are checked at its ticks.

import ApusCluster

/// Remembers the epochs, slot claims and votes of each node, and reports the first broken rule.
public struct SafetyWatch {
    public enum Rule: String, Sendable {
        case oneOwner = "two nodes that can reach each other do not claim a slot with the same epoch for long"
        case epochsAscend = "epochs never decrease on a node that did not lose its disk"
        case oneVote = "a node never votes twice in one epoch"
        case knownNames = "no node knows an id that never existed"
        case boundedMemory = "the size of the cluster limits what a node keeps"
    }

    public struct Violation: CustomStringConvertible, Sendable {
        public let rule: Rule
        public let node: Int
        public let at: Moment
        let finding: String

        public var description: String { "\(at): node \(node): \(finding) (broken: \(rule.rawValue))" }
    }

    /// One node as of its last step.
    private struct Record {
        var id: NodeID?
        var currentEpoch: UInt64 = 0
        var lastVoteEpoch: UInt64 = 0
        /// The greatest epoch with which the node has claimed slots.
        var claimedEpoch: UInt64 = 0
        /// The greatest epoch with which the node has sent a claim.
        var promisedEpoch: UInt64 = 0
        var claim: Claim?
        var tableRevision: UInt64?
        /// Whether the node runs on a copy of another node's disk, and so repeats its claim.
        var isClone = false
    }

    private struct Claim: Equatable {
        let epoch: UInt64
        let slots: SlotSet
    }

    /// Two nodes that claim a slot with the same epoch.
    struct Contest {
        let one: Int
        let other: Int
        let slots: SlotSet
        /// The number of consecutive ticks of the node `one` during which the two nodes could reach each other.
        var ticks = 0
    }

    public private(set) var violation: Violation?
    private(set) var contests: [Contest] = []
    private var records: [Record]
    /// Every id that a node ever had. Do not iterate over it: its random order would make runs unrepeatable.
    private var names: Set<NodeID> = []
    /// The epoch of the last vote of each node.
    private var votes: [NodeID: UInt64] = [:]

    init(nodeCount: Int) { records = Array(repeating: Record(), count: nodeCount) }

    /// Lowers the recorded epochs of a node after a power failure, in which it may have lost unsynced changes. Epochs
    /// that the node has sent in a claim or a vote are kept, because the node must have synced them before.
    mutating func forgetUnsynced(_ number: Int) {
        records[number].claimedEpoch = records[number].promisedEpoch
        records[number].lastVoteEpoch = records[number].id.flatMap { votes[$0] } ?? 0
        records[number].currentEpoch = max(records[number].claimedEpoch, records[number].lastVoteEpoch)
    }

    /// Forgets the epochs and the claim of a node whose disk is replaced. Its votes are kept.
    mutating func forgetDisk(of number: Int, isClone: Bool) {
        records[number] = Record(isClone: isClone)
        contests.removeAll { $0.one == number || $0.other == number }
    }

    /// Checks a node after one of its steps, before its effects are carried out.
    /// `state` is `inout` only because a copy is slow.
    mutating func check(_ state: inout ClusterState, _ number: Int, at now: Moment) {
        guard !records[number].isClone else { return }
        checkEpochs(of: state, number, at: now)
        checkClaim(of: state, number, at: now)
        checkNames(of: state, number, at: now)
    }

    private mutating func checkEpochs(of state: ClusterState, _ number: Int, at now: Moment) {
        let id = state.nodes[.myself].id
        if records[number].id != id {
            // The first step, or RESET HARD: a new node.
            records[number] = Record(id: id)
            contests.removeAll { $0.one == number || $0.other == number }
            names.insert(id)
        }
        let record = records[number]
        // A node without slots claims nothing, and a replica has the epoch of its primary.
        let configEpoch = state.myself.isVotingPrimary ? state.myself.configEpoch : record.claimedEpoch
        func check(_ name: String, _ before: UInt64, _ after: UInt64) {
            guard after < before else { return }
            report(.epochsAscend, number, "\(name) decreased from \(before) to \(after)", at: now)
        }
        check("currentEpoch", record.currentEpoch, state.currentEpoch)
        check("lastVoteEpoch", record.lastVoteEpoch, state.lastVoteEpoch)
        check("configEpoch", record.claimedEpoch, configEpoch)
        records[number].currentEpoch = state.currentEpoch
        records[number].lastVoteEpoch = state.lastVoteEpoch
        records[number].claimedEpoch = max(record.claimedEpoch, configEpoch)
    }

    /// Updates `contests` if the node's slots or epoch have changed. A contest is not yet a violation: Redis Cluster
    /// lets two nodes take the same epoch without a vote (after a collision, by BUMPEPOCH or by an import) while they
    /// cannot reach each other.
    private mutating func checkClaim(of state: ClusterState, _ number: Int, at now: Moment) {
        let claim =
            state.myself.isVotingPrimary ? Claim(epoch: state.myself.configEpoch, slots: state.myself.slots) : nil
        guard claim != records[number].claim else { return }
        records[number].claim = claim
        let former = contests.filter { $0.one == number || $0.other == number }
        contests.removeAll { $0.one == number || $0.other == number }
        guard let claim else { return }
        for other in records.indices where other != number {
            guard let rival = records[other].claim, rival.epoch == claim.epoch else { continue }
            let slots = claim.slots.intersection(rival.slots)
            guard !slots.isEmpty else { continue }
            let ticks = former.first { $0.one == other || $0.other == other }?.ticks
            contests.append(Contest(one: number, other: other, slots: slots, ticks: ticks ?? 0))
        }
    }

    /// Called at every tick of a node. Reports a contest that has lasted for more than `tickLimit` ticks in which both
    /// nodes could reach each other.
    mutating func checkContests(of number: Int, tickLimit: Int, at now: Moment, canReachEachOther: (Int, Int) -> Bool) {
        for index in contests.indices where contests[index].one == number {
            let (one, other) = (contests[index].one, contests[index].other)
            contests[index].ticks = canReachEachOther(one, other) ? contests[index].ticks + 1 : 0
            guard contests[index].ticks > tickLimit else { continue }
            report(.oneOwner, one, "node \(other) claims slots \(contests[index].slots) with the same epoch", at: now)
        }
    }

    /// Checks that the node knows only ids that some node has had. The temporary ids of handshakes are exempt.
    private mutating func checkNames(of state: ClusterState, _ number: Int, at now: Moment) {
        guard records[number].tableRevision != state.nodes.membershipCount else { return }
        records[number].tableRevision = state.nodes.membershipCount
        for index in state.nodes.indices {
            let node = state.nodes[index]
            guard !node.isInHandshake, !names.contains(node.id) else { continue }
            report(.knownNames, number, "knows \(node.id), an id that no node ever had", at: now)
        }
    }

    /// Records the epoch of a claim or vote that a node sends, and checks that the node does not vote twice in an
    /// epoch.
    mutating func checkDeparture(_ packet: [UInt8], of number: Int, claimingSlots: Bool, at now: Moment) {
        if claimingSlots, let epoch = BusMessage.claimedEpoch(in: packet) {
            records[number].promisedEpoch = max(records[number].promisedEpoch, epoch)
        }
        checkVote(packet, of: number, at: now)
    }

    private mutating func checkVote(_ packet: [UInt8], of number: Int, at now: Moment) {
        guard packet.count > 13, packet[12] == 0, packet[13] == UInt8(BusMessageType.authAck.rawValue),
            case .full(let header, .authAck)? = try? BusMessage(decoding: packet[...])
        else { return }
        if let last = votes[header.sender], last >= header.currentEpoch {
            report(.oneVote, number, "votes in epoch \(header.currentEpoch) after a vote in epoch \(last)", at: now)
        }
        votes[header.sender] = header.currentEpoch
    }

    mutating func checkFootprint(of state: inout ClusterState, _ number: Int, at now: Moment) {
        let footprint = state.footprint
        let known = names.count
        // The limit allows four links per peer: one in each direction, and two that are being closed.
        let handshakes = footprint.handshakes
        // Nodes that start together with an autopilot may ask a seed, join it and answer it at the same time.
        let handshakesPerPeer = state.configuration.autopilot.isOn ? 3 : 1
        let limits: [(String, Int, Int)] = [
            ("nodes in handshake", handshakes, handshakesPerPeer * records.count),
            ("nodes", footprint.nodes, known + handshakes),
            ("links", footprint.links, 4 * (known + records.count + handshakes)),
            ("failure reports", footprint.failureReports, (known + handshakes) * known),
            ("forgotten nodes", footprint.forgotten, known),
            ("bytes not yet understood", footprint.unreadBytes, footprint.links * BusMessage.longestHeartbeat(known)),
        ]
        for (what, count, limit) in limits where count > limit {
            report(.boundedMemory, number, "keeps \(count) \(what), more than \(limit)", at: now)
        }
    }

    private mutating func report(_ rule: Rule, _ number: Int, _ finding: String, at now: Moment) {
        guard violation == nil else { return }
        violation = Violation(rule: rule, node: number, at: now, finding: finding)
    }
}
