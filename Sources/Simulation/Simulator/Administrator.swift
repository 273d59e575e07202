// Sends random CLUSTER commands to the nodes while faults happen, and repairs the cluster afterwards.

import ApusCluster
import ApusProtocol

/// A simulated administrator. Like redis-cli, it abandons a procedure if a node that it needs is down.
///
/// A slot is moved only while both nodes agree on their epochs. Two nodes that cannot reach each other could take the
/// same epoch without a vote, and Redis does not prevent that either.
struct Administrator {
    /// A slot migration in progress. Time passes between its four steps, and anything can fail in the meantime.
    private struct Move {
        let slot: Int
        let source: Int
        let target: Int
        var step = 0
    }

    private var random: SeededGenerator
    private var move: Move?

    init(random: SeededGenerator) { self.random = random }

    mutating func act(on cluster: inout Simulation) {
        if move != nil { return advance(&cluster) }
        let running = cluster.running.filter { !cluster.isPaused($0) }
        guard let one = running.randomElement(using: &random), let other = running.randomElement(using: &random) else {
            return
        }
        switch Int.random(in: 0..<11, using: &random) {
        case 0: try? cluster.meet(one, Int.random(in: 0..<cluster.nodeCount, using: &random))
        case 1: forget(one, on: other, in: &cluster)
        case 2:
            // Mark a slot as MIGRATING, and undo that at once.
            if let slot = cluster[one].myself.slots.map(\.self).randomElement(using: &random) {
                setSlot(slot, .migrating(to: cluster[other].myself.id.description), on: one, of: &cluster)
                // The power may have failed during the first command.
                if cluster.running.contains(one) { setSlot(slot, .stable, on: one, of: &cluster) }
            }
        case 8, 9: follow(other, with: one, in: &cluster)
        case 10:
            let mode: FailoverMode = [.agreed, .force, .force][Int.random(in: 0..<3, using: &random)]
            cluster.note("FAILOVER (\(mode)) on node \(one)")
            cluster.administer(one) { state, now in try? state.failover(mode, at: now) }
        case 3: cluster.administer(one) { state, now in _ = state.bumpEpoch(at: now) }
        default:
            guard one != other, let slot = cluster[one].myself.slots.map(\.self).randomElement(using: &random) else {
                return
            }
            move = Move(slot: slot, source: one, target: other)
        }
    }

    /// Removes a node without slots from the cluster, as `redis-cli --cluster del-node` does: FORGET on another node,
    /// then RESET.
    private mutating func forget(_ number: Int, on other: Int, in cluster: inout Simulation) {
        guard number != other, cluster[number].myself.slots.isEmpty else { return }
        let id = cluster[number].myself.id.description
        let isHard = Bool.random(using: &random)
        cluster.note("node \(number) is taken out of the cluster")
        cluster.administer(other) { state, now in try? state.forget(id, at: now) }
        cluster.administer(number) { state, now in try? state.reset(hard: isHard, hasKeys: false, at: now) }
    }

    /// Makes a node without slots a replica with a random replication offset.
    private mutating func follow(_ primary: Int, with number: Int, in cluster: inout Simulation) {
        guard number != primary, cluster[number].myself.slots.isEmpty else { return }
        let id = cluster[primary].myself.id.description
        cluster.note("node \(number) is to follow node \(primary)")
        cluster.administer(number) { state, now in try? state.replicate(id, hasKeys: false, at: now) }
        cluster.handle(.replicationOffset(UInt64.random(in: 1...1000, using: &random)), on: number)
    }

    private mutating func advance(_ cluster: inout Simulation) {
        guard var move else { return }
        defer { self.move = move.step < 4 ? move : nil }
        let place = [move.target, move.source, move.target, move.source][move.step]
        guard cluster.running.contains(move.source), cluster.running.contains(move.target),
            !cluster.isPaused(move.source), !cluster.isPaused(move.target)
        else { return move.step = 4 }
        guard move.step != 2 || isAgreed(cluster, move.source, move.target) else { return move.step = 4 }
        let (source, target) = (cluster[move.source].myself.id, cluster[move.target].myself.id)
        let action: SlotAction =
            switch move.step {
            case 0: .importing(from: source.description)
            case 1: .migrating(to: target.description)
            default: .node(target.description, holdsKeys: false)
            }
        let isDone = setSlot(move.slot, action, on: place, of: &cluster)
        move.step = isDone ? move.step + 1 : 4
    }

    private func isAgreed(_ cluster: Simulation, _ one: Int, _ other: Int) -> Bool {
        func epoch(of subject: Int, at observer: Int) -> UInt64? {
            let nodes = cluster[observer].nodes
            return nodes.index(of: cluster[subject].myself.id).map { nodes[$0].configEpoch }
        }
        return epoch(of: one, at: one) == epoch(of: one, at: other)
            && epoch(of: other, at: other) == epoch(of: other, at: one)
    }

    @discardableResult private func setSlot(
        _ slot: Int,
        _ action: SlotAction,
        on number: Int,
        of cluster: inout Simulation
    ) -> Bool {
        cluster.note("SETSLOT \(slot) \(action) on node \(number)")
        return cluster.administer(number) { state, now in
            do throws(ClusterError) {
                try state.setSlot(slot, action, at: now)
                return true
            } catch {
                return false
            }
        }
    }

    /// Clears the MIGRATING and IMPORTING states of all slots.
    mutating func finish(on cluster: inout Simulation) {
        move = nil
        for number in cluster.running {
            for slot in cluster[number].openSlots { setSlot(slot, .stable, on: number, of: &cluster) }
        }
    }

    /// Repairs what a cluster cannot repair itself: introduces nodes that do not know each other, removes ids that no
    /// running node has, and assigns slots that have no owner.
    func repair(_ cluster: inout Simulation) {
        guard let first = cluster.running.first(where: { !cluster[$0].myself.slots.isEmpty }) else { return }
        let names = cluster.running.map { cluster[$0].myself.id }
        var claimed = SlotSet()
        for number in cluster.running {
            claimed.formUnion(cluster[number].myself.slots)
            let members = cluster[number].nodes.indices.map { cluster[number].nodes[$0] }.filter { !$0.isInHandshake }
            // The primary may have a new id after a reset. A replica cannot remove the id that it follows, so it first
            // becomes a primary.
            if let primary = cluster[number].myself.replicaOf, !names.contains(cluster[number].nodes[primary].id) {
                cluster.administer(number) { state, now in state.replicateNoOne(at: now) }
            }
            for id in members.map(\.id) where !names.contains(id) {
                cluster.administer(number) { state, now in try? state.forget(id.description, at: now) }
            }
            guard number != first else { continue }
            let isKnown = cluster[first].nodes.index(of: cluster[number].myself.id) != nil
            let knows = cluster[number].nodes.index(of: cluster[first].myself.id) != nil
            if !isKnown || !knows { try? cluster.meet(first, number) }
        }
        let orphans = Array(SlotSet(0..<slotCount).subtracting(claimed))
        guard !orphans.isEmpty else { return }
        cluster.note("slots \(SlotSet(orphans)) have no owner: node \(first) gets them")
        cluster.administer(first) { state, now in
            for slot in orphans { try? state.deleteSlots([slot], at: now) }
            try? state.addSlots(orphans, at: now)
            _ = state.bumpEpoch(at: now)
        }
    }
}
