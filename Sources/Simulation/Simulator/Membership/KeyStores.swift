// The keys of simulated nodes, and their replication. A replica connects to an address, as a real one does, and copies
// whichever node lets it.

import ApusCluster

/// The data of all nodes of a `Simulation`. The keys never change, so any key that no node has is lost.
struct KeyStores {
    struct Key: Hashable, Comparable {
        /// The cluster in which the key was written.
        let cluster: Int
        let slot: Int
        let number: Int

        static func < (left: Key, right: Key) -> Bool {
            (left.cluster, left.slot, left.number) < (right.cluster, right.slot, right.number)
        }
    }

    private struct Store {
        var keys: Set<Key> = []
        var history: UInt64
        var primary: ReplicationSource?
        /// The number of the state machine's effects that were carried out.
        var effectCount = 0
    }

    private var stores: [Store]
    private var nextHistory: UInt64
    /// Whether replicas check the id of their primary.
    private let checksIdentity: Bool
    /// The first time that a node has dropped a key which no other node had.
    private(set) var loss: String?

    init(nodeCount: Int, checksIdentity: Bool) {
        stores = (0..<nodeCount).map { Store(history: UInt64($0 + 1)) }
        (nextHistory, self.checksIdentity) = (UInt64(nodeCount + 1), checksIdentity)
    }

    subscript(number: Int) -> Set<Key> {
        get { stores[number].keys }
        set { stores[number].keys = newValue }
    }

    /// Starts a process again, with its keys or without.
    mutating func restart(_ number: Int, in cluster: inout Simulation, keepsKeys: Bool) {
        let (keys, history) = keepsKeys ? (self[number], stores[number].history) : ([], 0)
        stores[number] = Store(keys: keys, history: takeHistory())
        cluster.start(number)
        cluster.administer(number) { state, now in
            if !state.configuration.usesClassicMembership { state.yieldAfterRestart() }
            state.keysWereLoaded(of: SlotSet(keys.map(\.slot)), savedAt: now, at: now)
        }
        cluster.handle(.loaded(history: history, offset: offset(of: number)), on: number)
        report(number, to: &cluster)
    }

    /// Carries out the effects of all nodes, and lets the replicas copy.
    mutating func step(in cluster: inout Simulation) {
        let awake = cluster.running.filter { !cluster.isPaused($0) }
        for number in awake {
            while stores[number].effectCount < cluster.effects(of: number).count {
                let effect = cluster.effects(of: number)[stores[number].effectCount]
                stores[number].effectCount += 1
                carryOut(effect, of: number, in: &cluster)
            }
        }
        for number in awake {
            if let source = source(of: number, in: cluster), awake.contains(source) {
                replace(number, by: self[source], "copies node \(source)", in: cluster)
                stores[number].history = stores[source].history
                report(number, to: &cluster)
                cluster.handle(.upToDate(cluster.time(of: number)), on: number)
            } else {
                report(number, to: &cluster)
            }
        }
    }

    /// The node from which a replica gets data now.
    func source(of number: Int, in cluster: Simulation) -> Int? {
        guard let primary = stores[number].primary, let source = cluster.number(at: primary.ip), source != number,
            cluster.running.contains(source), cluster[source].myself.isPrimary, !cluster[source].isYielding
        else { return nil }
        guard checksIdentity, stores[source].history != stores[number].history else { return source }
        let isAdmitted = cluster[source].replicaRoster.admits(cluster.claim(of: number))
        return cluster[source].myself.id == primary.id && isAdmitted ? source : nil
    }

    private mutating func carryOut(_ effect: ClusterEffect, of number: Int, in cluster: inout Simulation) {
        switch effect {
        case .becomeReplica(let primary): stores[number].primary = primary
        case .startPromotion: (stores[number].primary, stores[number].history) = (nil, takeHistory())
        case .pauseWrites: cluster.handle(.writesPaused(at: offset(of: number)), on: number)
        case .dropAllKeys: replace(number, by: [], "deletes all keys", in: cluster)
        case .dropKeys(let slots):
            let map = cluster[number].slotMap
            let kept = self[number].filter { !slots.contains($0.slot) || map.holds($0.slot) }
            replace(number, by: kept, "deletes the keys of lost slots", in: cluster)
        default: break
        }
    }

    private mutating func replace(
        _ number: Int,
        by keys: Set<Key>,
        _ action: @autoclosure () -> String,
        in cluster: Simulation
    ) {
        let dropped = self[number].subtracting(keys)
        self[number] = keys
        guard loss == nil,
            let key = dropped.sorted().first(where: { key in !stores.contains { $0.keys.contains(key) } })
        else { return }
        loss = "\(cluster.now): node \(number) \(action()), and drops the last copy of \(key)"
    }

    private func report(_ number: Int, to cluster: inout Simulation) {
        cluster.handle(.holdsKeys(!self[number].isEmpty), on: number)
        cluster.handle(.history(stores[number].history), on: number)
        cluster.handle(.replicationOffset(offset(of: number)), on: number)
    }

    private func offset(of number: Int) -> UInt64 { self[number].isEmpty ? 0 : 100 }

    private mutating func takeHistory() -> UInt64 {
        nextHistory += 1
        return nextHistory
    }
}
