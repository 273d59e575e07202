// The incidents of a `MembershipRun`. None of them destroys the last copy of a key by itself.

import ApusCluster

extension MembershipRun {
    mutating func play(_ incident: Incident) {
        pause(upTo: 3)
        switch incident {
        case .emptyRestart: restartEmpty()
        case .replicaRestart: loseAPrimaryAndRestartItsReplica()
        case .addressReusedByMember: reuseAddress(by: pick(2, 2, 4))
        case .addressReusedByStranger: reuseAddress(by: Self.stranger)
        case .addressReusedByOtherCluster: reuseAddress(by: pick(6, 7))
        case .reset: reset()
        case .forget: forget()
        case .failoverWithOpenSlot: failOverWithOpenSlot()
        }
    }

    private mutating func pick<Value>(_ choices: Value...) -> Value {
        choices[Int.random(in: choices.indices, using: &random)]
    }

    /// Lets a random time pass, of at most this many node timeouts.
    private mutating func pause(upTo count: Int) {
        run(for: nodeTimeout * Int.random(in: 0...count * 4, using: &random) / 4)
    }

    private mutating func crash(_ number: Int) { cluster.crash(number, silently: pick(false, false, true)) }

    private mutating func restart(_ number: Int, keepsKeys: Bool = true) {
        stores.restart(number, in: &cluster, keepsKeys: keepsKeys)
    }

    /// A primary returns without data. One replica keeps its data, but may be away for long. Another may lose them.
    private mutating func restartEmpty() {
        let (primary, replica) = pick((0, 3), (1, 5))
        let (isReplicaAway, isOtherEmpty) = (pick(false, true), primary == 0 && pick(false, true))
        for number in [primary] + (isReplicaAway ? [replica] : []) + (isOtherEmpty ? [4] : []) { crash(number) }
        if isOtherEmpty { restart(4, keepsKeys: false) }
        pause(upTo: pick(0, 1))
        restart(primary, keepsKeys: false)
        guard isReplicaAway else { return pause(upTo: 2) }
        pause(upTo: 8)
        restart(replica)
    }

    private mutating func loseAPrimaryAndRestartItsReplica() {
        crash(5)
        crash(1)
        pause(upTo: 3)
        restart(5)
        members[0].removeAll { $0 == 1 }
    }

    /// A member dies, perhaps after it has hung, and `taker` restarts with its address. The member returns later.
    private mutating func reuseAddress(by taker: Int) {
        let victim = pick(0, 1, 3)
        let address = cluster.address(of: victim)
        if pick(false, true) { setSeeds(address, cluster.address(of: 5)) }
        if pick(false, false, true) {
            cluster.pause(victim)
            pause(upTo: 4)
        }
        crash(victim)
        crash(taker)
        cluster.move(victim, to: "10.1.0.1")
        cluster.move(taker, to: address)
        restart(taker)
        // A node that is cut off asks its seeds.
        if pick(false, false, true) { cluster.partition([2, taker]) }
        pause(upTo: 5)
        cluster.heal()
        restart(victim)
    }

    private mutating func setSeeds(_ addresses: String...) {
        let seeds = addresses.compactMap { SeedNode("\($0):7000") }
        for number in members[0] { cluster.configure(number) { $0.seeds = seeds } }
    }

    /// A replica is reset, or a primary that has lost its data. It may join the other cluster, or its own again.
    private mutating func reset() {
        let (victim, isHard) = (pick(0, 1, 3), pick(false, false, true))
        if victim != 3 {
            crash(victim)
            restart(victim, keepsKeys: false)
        }
        cluster.note("node \(victim) is reset")
        cluster.administer(victim) { state, now in try? state.reset(hard: isHard, hasKeys: false, at: now) }
        members[0].removeAll { $0 == victim }
        loners.append(victim)
        pause(upTo: 3)
        guard let home = pick(nil, 0, 1, 1) else { return pause(upTo: 5) }
        // The slots of a primary need their new owner first.
        if home == 0 { run(for: nodeTimeout * 4) }
        cluster.note("node \(victim) joins cluster \(home)")
        loners.removeLast()
        allowedIDs[home].insert(cluster[victim].myself.id)
        let (one, other) = pick((victim, home == 0 ? 2 : 6), (home == 0 ? 2 : 6, victim))
        members[home].append(victim)
        try? cluster.meet(one, other)
        pause(upTo: 5)
    }

    /// All members forget a replica that keeps running.
    private mutating func forget() {
        let id = cluster[4].myself.id
        members[0].removeAll { $0 == 4 }
        if pick(false, true) {
            cluster.configure(4) { $0.seeds = [SeedNode("\(Simulation.ip(of: 0)):7000")].compactMap(\.self) }
        }
        for number in members[0] { cluster.administer(number) { state, now in try? state.forget("\(id)", at: now) } }
        allowedIDs[0].remove(id)
        if pick(false, true) {
            crash(4)
            restart(4)
        }
        run(for: .seconds(5) + nodeTimeout * 3)
    }

    /// One of two keys has moved to another shard when the source or the target is replaced.
    private mutating func failOverWithOpenSlot() {
        let (source, target) = pick((0, 1), (1, 0))
        let slot = Self.usedSlots[source]
        setSlot(slot, .importing(from: "\(cluster[source].myself.id)"), on: target)
        setSlot(slot, .migrating(to: "\(cluster[target].myself.id)"), on: source)
        let key = KeyStores.Key(cluster: 0, slot: slot, number: 0)
        stores[target].insert(key)
        stores[source].remove(key)
        stores.step(in: &cluster)
        let (primary, replica) = pick((0, 3), (1, 5))
        if pick(false, true) {
            cluster.administer(replica) { state, now in try? state.failover(.agreed, at: now) }
            return run(for: .seconds(10)) { $0.cluster[replica].myself.isPrimary }
        }
        crash(primary)
        run(for: nodeTimeout * 4)
        restart(primary)
    }

    private mutating func setSlot(_ slot: Int, _ action: SlotAction, on number: Int) {
        cluster.administer(number) { state, now in try? state.setSlot(slot, action, at: now) }
        for replica in members[0] where !isClassic && stores.source(of: replica, in: cluster) == number {
            cluster.administer(replica) { state, now in state.followSetSlot(slot, action, at: now) }
        }
    }
}
