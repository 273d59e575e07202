// An atomic slot migration. The steps that decide on the owner are the server's; the transport of the keys is a model.

internal import ApusCluster
internal import ApusSimulator
internal import ApusTransactions

/// Moves slots with their lists.
struct SimulatedMigration {
    private enum Step {
        case copy
        /// The target waits until its replicas have the key.
        case confirm
        case grant
        /// The grant is on its way to the target.
        case deliver(offer: SlotTransfer?)
        /// By the rules of Valkey, the source waits for the claim of the target.
        case awaitClaim
        case ended
    }

    /// A process that takes part. A restart ends its part.
    private struct Side {
        let number: Int
        let incarnation: Int
        let id: NodeID
    }

    private let slots: SlotSet
    private let keys: [ListKey]
    private let name: NodeID
    private let source: Side
    private let target: Side
    private var step = Step.copy
    private var deadline: Moment
    private var isPaused = false
    /// Whether the source has closed the slots for transactions.
    private var isClosed = false
    /// The length of its log when they had no record left.
    private var drainedCount: Int?
    /// Whether the target must delete the key if the conversation fails.
    private var isImporting = false
    /// The length of the target's log with the key.
    private var keysEnd = 0

    /// The time for each step. The server has longer limits for some, and the same for the wait for a claim.
    private static let patience = Duration.seconds(2)

    init(_ slots: SlotSet, from source: Int, to target: Int, in cluster: DataCluster) {
        func side(_ number: Int) -> Side {
            Side(
                number: number,
                incarnation: cluster.processes[number].incarnation,
                id: cluster.simulation[number].myself.id
            )
        }
        (self.slots, self.source, self.target) = (slots, side(source), side(target))
        keys = cluster.keys.filter { slots.contains($0.slot) }
        name = .random(using: &cluster.random)
        deadline = cluster.simulation.now + Self.patience
    }

    var hasEnded: Bool { if case .ended = step { !isPaused && !isClosed && !isImporting } else { false } }

    /// Whether the process takes part, and would report so.
    func occupies(_ number: Int, in cluster: DataCluster) -> Bool {
        !hasEnded
            && [source, target].contains {
                $0.number == number && cluster.processes[number].incarnation == $0.incarnation
            }
    }

    /// Takes the next step if it is possible. Returns whether it has taken one.
    mutating func advance(in cluster: DataCluster) -> Bool {
        if cluster.simulation.now > deadline { step = .ended }
        let isConnected =
            isAwake(source, cluster) && isAwake(target, cluster)
            && cluster.canExchangeData(source.number, target.number)
        switch step {
        case .ended: cleanUp(in: cluster)
        case .awaitClaim:
            if isAwake(source, cluster), !cluster.simulation[source.number].myself.slots.overlaps(slots) {
                step = .ended
            }
        case .copy where isConnected && drain(in: cluster): return go(to: copy(in: cluster), cluster)
        case .confirm where isConnected:
            let confirmations = cluster.confirmations(to: target.number)
            guard confirmations.count >= cluster.quorum, confirmations.allSatisfy({ $0 >= keysEnd }) else {
                return false
            }
            return go(to: .grant, cluster)
        case .grant where isConnected: return go(to: grant(in: cluster), cluster)
        // The grant has left the source, so it arrives even if the source has died since.
        case .deliver(let offer)
        where isAwake(target, cluster) && cluster.dataCuts.allSatisfy({ !$0.contains(target.number) }):
            return go(to: deliver(offer, in: cluster), cluster)
        default: break
        }
        return false
    }

    private mutating func go(to next: Step, _ cluster: DataCluster) -> Bool {
        // The target may act on a grant for only half of the time that the source waits.
        let patience = if case .deliver = next { Self.patience / 2 } else { Self.patience }
        (step, deadline) = (next, cluster.simulation.now + patience)
        for side in [source, target] where isAwake(side, cluster) { cluster.carryOutEffects(of: side.number) }
        return true
    }

    private func isAwake(_ side: Side, _ cluster: DataCluster) -> Bool {
        cluster.processes[side.number].incarnation == side.incarnation && cluster.awake.contains(side.number)
    }

    // MARK: Steps

    private var release: SlotRelease { SlotRelease(of: slots, name: name, to: target.id) }

    /// Returns whether the slots may move, by the rules of `TransactionDrain`.
    private mutating func drain(in cluster: DataCluster) -> Bool {
        let data = cluster[source.number]
        isClosed = cluster.transactions != nil
        guard isClosed else { return true }
        guard data.transactions.close(slots, for: name) else { return false }
        drainedCount = drainedCount ?? data.log.count
        return cluster.isConfirmed(drainedCount ?? 0, on: source.number)
    }

    private mutating func copy(in cluster: DataCluster) -> Step {
        let range = ["SLOTSRANGE"] + slots.ranges.flatMap { ["\($0.lowerBound)", "\($0.upperBound - 1)"] }
        let beginning = ["SOURCE", "\(source.id)", "NAME", "\(name)"] + range
        guard
            (try? cluster.simulation[source.number].exportRequests(range + ["NODE", "\(target.id)"], moving: SlotSet()))
                != nil,
            (try? cluster.simulation[target.number].importRequest(beginning, moving: SlotSet())) != nil
        else { return .ended }
        (isPaused, isImporting) = (true, true)
        cluster.simulation.administer(source.number) { state, _ in release.prepare(&state) }
        cluster[source.number].setPause(true, for: name)
        for key in keys { cluster[target.number].beginImport(of: key, cluster[source.number].list(key)) }
        keysEnd = cluster[target.number].log.count
        return .confirm
    }

    private mutating func grant(in cluster: DataCluster) -> Step {
        let permission = cluster.simulation.administer(source.number) { release.permit(&$0, at: $1) }
        guard let permission else { return .ended }
        // The grant follows the note TIME.
        if cluster.archive?.carriesClock == true { cluster[target.number].observe(cluster[source.number].logicalTime) }
        guard let offer = permission.offer else { return .deliver(offer: nil) }
        cluster.carryOutEffects(of: source.number)
        resume(in: cluster)
        return .deliver(offer: offer)
    }

    private mutating func deliver(_ offer: SlotTransfer?, in cluster: DataCluster) -> Step {
        let (slots, source) = (slots, source.id)
        let offer = offer.map {
            SlotTransfer(name: name, slots: slots, sourceEpoch: $0.sourceEpoch, keysEnd: UInt64(keysEnd))
        }
        let isAccepted: Void? = cluster.simulation.administer(target.number) { state, now in
            if let offer {
                try? state.accept(offer, readsUntil: nil, at: now)
            } else {
                try? state.take(slots, from: source, at: now)
            }
        }
        guard isAccepted != nil else { return .ended }
        isImporting = false
        guard offer == nil else { return .ended }
        cluster.carryOutEffects(of: target.number)
        keys.forEach(cluster[target.number].endImport)
        return .awaitClaim
    }

    /// Ends the pause and the import, as soon as their processes run.
    private mutating func cleanUp(in cluster: DataCluster) {
        if cluster.processes[source.number].incarnation != source.incarnation { isPaused = false }
        if cluster.processes[target.number].incarnation != target.incarnation { isImporting = false }
        if isPaused, isAwake(source, cluster) {
            cluster.simulation.administer(source.number) { release.end(&$0, at: $1) }
            cluster.carryOutEffects(of: source.number)
            resume(in: cluster)
        }
        if exchange(&isClosed, with: false) { cluster[source.number].transactions.reopen(after: name) }
        if isImporting, isAwake(target, cluster) {
            keys.forEach(cluster[target.number].endImport)
            isImporting = false
        }
    }

    private mutating func resume(in cluster: DataCluster) {
        cluster[source.number].setPause(false, for: name)
        isPaused = false
    }
}
