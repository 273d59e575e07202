// Chooses the next step for a cluster that has formed. It depends only on the present fleet, so a new coordinator goes on
// where the last one has stopped.
//
// The goal: as many shards as the nodes can fill with a primary and its replicas. Dead nodes alone never take a cluster
// below three shards, which a majority needs to outlast one of them.

internal import ApusCluster
internal import ApusProtocol

struct Policy {
    typealias Member = Fleet.Member
    typealias Shard = Fleet.Shard

    let fleet: Fleet
    let replicaCount: Int
    let writeQuorum: Int
    /// False with `cluster-allow-cross-slot`.
    let mayAddShards: Bool
    /// The shard whose slots go to the others.
    private let dissolving: Shard?
    private let lasting: [Shard]
    /// The lasting shard with the most slots.
    private let largest: Shard?

    /// A move is the work that a fault repeats, and the time that a pause has to wait for.
    static let moveLimits = (slots: 1024, bytes: 256 << 20)

    init(_ fleet: Fleet, replicaCount: Int, writeQuorum: Int, mayAddShards: Bool = true) {
        self.mayAddShards = mayAddShards
        (self.fleet, self.replicaCount, self.writeQuorum) = (fleet, replicaCount, writeQuorum)
        let count = fleet.shards.count
        let nodeCount = fleet.shards.reduce(0) { $0 + $1.stayingCount } + fleet.loose.count(where: \.isAvailable)
        // A shard that has begun to shrink stays the least one.
        func rank(_ shard: Shard) -> (Int, Int, Int) {
            (shard.stayingCount, shard.members.allSatisfy(\.isDraining) ? 0 : 1, shard.slots.count)
        }
        let least = fleet.shards.min { rank($0) < rank($1) }
        // Only an administrator who drains a whole shard asks for fewer than three.
        let fewest = least?.members.allSatisfy(\.isDraining) == true ? 1 : max(1, min(3, nodeCount))
        let isSettled = !fleet.shards.contains(where: \.awaitsCopy)
        let dissolving = isSettled && count > max(nodeCount / (replicaCount + 1), fewest) ? least : nil
        (self.dissolving, lasting) = (dissolving, fleet.shards.filter { $0.primary.id != dissolving?.primary.id })
        largest = lasting.max { $0.slots.count < $1.slots.count }
    }

    /// Returns the first step that is possible, else the first reason to wait; nil if the roles are as they should be.
    func next() -> AutopilotDecision? {
        if let shard = fleet.shards.first(where: { !$0.primary.isUp }) { return .deadOwner(of: shard) }
        var reasonToWait = fleet.shards.first(where: \.awaitsCopy).map {
            AutopilotDecision.awaitedCopy(of: $0.primary.name)
        }
        let rules =
            reasonToWait == nil
            ? [fillShard, handOver, dissolve, dismiss, forgetExpired, grow] : [fillShard, forgetExpired]
        for rule in rules {
            guard let decision = rule() else { continue }
            if decision.step != nil { return decision }
            reasonToWait = reasonToWait ?? decision
        }
        return reasonToWait
    }

    // MARK: Replicas

    private func fillShard() -> AutopilotDecision? {
        let lacking = lasting.filter { $0.stayingCount <= replicaCount && !$0.awaitsCopy }
        guard let fewest = lacking.map(\.stayingCount).min() else { return nil }
        let spares = spares
        let sparesByID = Dictionary(spares.map { ($0.id, $0) }) { first, _ in first }
        for shard in lacking {
            for old in shard.others {
                guard let new = old.successor.flatMap({ sparesByID[$0] }) else { continue }
                return replicate(new, shard.primary, because: "It has the address of the dead node \(old.id).")
            }
        }
        let free = spares.isEmpty ? surplus(keeping: min(replicaCount, fewest) + 1) : spares
        // Few nodes and shards are compared, so that a large cluster plans as fast as a small one.
        let pairs = lacking.filter { $0.stayingCount == fewest }.prefix(32).flatMap { shard in
            free.prefix(32).map { (shard, $0) }
        }
        guard let (shard, member) = pairs.min(by: { closeness($0.1, $0.0.members) < closeness($1.1, $1.0.members) })
        else {
            return .wait("The shard of \(lacking[0].primary.name) lacks a node, and there is no spare one.")
        }
        let gone = shard.members.first { !$0.stays }.map {
            "\($0.name) \($0.isUp ? "is draining" : "has been dead for too long")."
        }
        return replicate(member, shard.primary, because: gone ?? "The shard has fewer than \(replicaCount + 1) nodes.")
    }

    /// The nodes outside the shards that can become a replica at once.
    private var spares: [Member] {
        let followed = Set(fleet.loose.filter(\.isAvailable).compactMap(\.place.primary))
        return fleet.loose.filter {
            $0.isAvailable && !$0.isSick && ($0.place.primary != nil || $0.isEmptyPrimary && !followed.contains($0.id))
        }
    }

    /// The replicas that can leave, because their shard keeps `count` nodes with the data, and its write quorum.
    private func surplus(keeping count: Int) -> [Member] {
        lasting.filter { !$0.awaitsCopy }.flatMap { shard -> [Member] in
            let copies = shard.copies
            let excess = copies.count + (shard.primary.stays ? 1 : 0) - max(count, writeQuorum + 1)
            guard excess > 0 else { return [] }
            return Array(copies.sorted { closeness($0, shard.members) > closeness($1, shard.members) }.prefix(excess))
        }
    }

    private func closeness(_ member: Member, _ others: [Member]) -> Int {
        ReplicaPlacement.closeness(of: member.place, to: others.filter { $0.stays && $0.id != member.id }.map(\.place))
    }

    private func replicate(_ member: Member, _ primary: Member, because reason: String) -> AutopilotDecision {
        .order(.follow(primary.id), member, "Make \(member.name) a replica of \(primary.name).", because: reason)
    }

    private func release(_ member: Member, because reason: String) -> AutopilotDecision {
        .order(.follow(nil), member, "Make \(member.name) an empty node.", because: reason)
    }

    // MARK: Shrinking

    private func handOver() -> AutopilotDecision? {
        let shards = lasting.filter(\.primary.isDraining)
        guard let shard = shards.first(where: { !$0.successors.isEmpty }) else {
            return shards.first.map {
                let lack = $0.copies.isEmpty ? "no replica that stays has its data yet" : "its replicas are sick"
                return .wait("\($0.primary.name) is draining, and \(lack).")
            }
        }
        return .failOver(to: shard.successors[0], from: shard.primary, because: "\(shard.primary.name) is draining.")
    }

    private func dissolve() -> AutopilotDecision? {
        guard let source = dissolving else { return nil }
        if source.others.count(where: \.isUp) < writeQuorum, let spare = spares.first {
            return replicate(spare, source.primary, because: "The shard needs its write quorum to give up its slots.")
        }
        let targets = lasting.filter { $0.copies.count >= writeQuorum }.sorted { $0.slots.count < $1.slots.count }
        guard !targets.isEmpty else {
            return .wait("No shard has its write quorum, so none can take the slots of \(source.primary.name).")
        }
        let reason = "The nodes that stay are too few for \(fleet.shards.count) shards."
        func move(to target: Shard, mayFill: Bool) -> AutopilotDecision {
            let lack = (slotCount + lasting.count - 1) / lasting.count - target.slots.count
            let count = lack > 0 ? lack : slotCount
            return .move(count, from: source.primary, to: target.primary, mayFill: mayFill, because: reason)
        }
        // A target is filled up to its limit only if no other one has room for a whole move, and the drain can end.
        let roomiest = targets.sorted { $0.primary.usage.freeBytes ?? .max > $1.primary.usage.freeBytes ?? .max }
        let room = targets.reduce(0) { $0 + ($1.primary.usage.freeBytes ?? 1 << 46) }
        return targets.lazy.map { move(to: $0, mayFill: false) }.first { $0.step != nil }
            ?? move(to: roomiest[0], mayFill: room >= SlotCosts.room(for: Double(source.primary.usage.dataBytes)))
    }

    private func dismiss() -> AutopilotDecision? {
        var reasonToWait: AutopilotDecision?
        for shard in lasting {
            guard let member = shard.others.first(where: \.isDraining) else { continue }
            let needed = max(writeQuorum, min(replicaCount, shard.others.count(where: \.isAvailable)))
            if shard.copies.count >= needed, shard.primary.stays { return release(member, because: "It is draining.") }
            reasonToWait = .wait("\(member.name) is draining, and its shard has too few other replicas with the data.")
        }
        for member in fleet.loose where member.isDraining {
            if member.place.primary != nil { return release(member, because: "It is draining.") }
            if let follower = fleet.followers(of: member).first(where: \.isUp) {
                return release(follower, because: "Its primary \(member.name) is draining.")
            }
            guard member.isEmptyPrimary else {
                reasonToWait = .wait("\(member.name) is draining, and still has keys, although it has no slot.")
                continue
            }
            return .order(.leave, member, "Reset \(member.name), and forget it.", because: "It is drained.")
        }
        return reasonToWait
    }

    /// A dead node is kept until its shard is complete without it, because it may still return with the data.
    private func forgetExpired() -> AutopilotDecision? {
        if let orphan = fleet.loose.first(where: { $0.isUp && $0.place.primary == $0.id }) {
            return release(orphan, because: "Its primary was forgotten.")
        }
        let replaced = lasting.filter { $0.copies.count >= replicaCount }.flatMap(\.others)
        guard let member = (replaced + fleet.loose).first(where: \.isExpired) else { return nil }
        if let follower = fleet.followers(of: member).first(where: \.isUp) {
            return release(follower, because: "Its primary \(member.name) is dead.")
        }
        let reason = "It has been dead for too long, and no shard needs it."
        return AutopilotDecision(step: .forget(member.id), sentence: "Forget \(member.name).", reason: reason)
    }

    // MARK: Growing

    private func grow() -> AutopilotDecision? {
        guard mayAddShards, dissolving == nil else { return nil }
        let fair = slotCount / fleet.shards.count
        var reasonToWait: AutopilotDecision?
        for shard in lasting where shard.primary.has(.isGrowing) && shard.slots.count < fair {
            guard shard.copies.count >= writeQuorum else {
                return .wait("\(shard.primary.name) should get slots, but lacks its write quorum.")
            }
            let decision = feed(shard.primary, upTo: fair)
            // A full shard does not hold up the others.
            guard decision?.step == nil, !shard.primary.has(.cannotServe) else { return decision }
            reasonToWait = reasonToWait ?? decision
        }
        return addShard() ?? reasonToWait
    }

    private func addShard() -> AutopilotDecision? {
        let free = fleet.loose.filter(\.isAvailable) + surplus(keeping: replicaCount + 1)
        guard free.count > replicaCount, lasting.allSatisfy({ $0.stayingCount > replicaCount }),
            lasting.count < slotCount
        else {
            return nil
        }
        let reason = "\(replicaCount + 1) spare nodes make a new shard."
        let followers = Dictionary(grouping: fleet.loose.filter(\.isAvailable)) { $0.place.primary }
        let primaryCounts = Dictionary(lasting.map { ($0.primary.site, 1) }, uniquingKeysWith: +)
        func rank(_ member: Member) -> (Int, Int) {
            (-(followers[member.id]?.count ?? 0), primaryCounts[member.site] ?? 0)
        }
        guard let primary = free.filter(\.isEmptyPrimary).min(by: { rank($0) < rank($1) }) else {
            return free.first { $0.place.primary != nil }.map { release($0, because: reason) }
        }
        let replicas = followers[primary.id] ?? []
        guard replicas.count >= replicaCount else {
            let others = (spares + surplus(keeping: replicaCount + 1)).filter {
                $0.id != primary.id && $0.place.primary != primary.id
            }
            let next = others.min { closeness($0, [primary] + replicas) < closeness($1, [primary] + replicas) }
            return next.map { replicate($0, primary, because: reason) }
        }
        guard replicas.allSatisfy({ $0.has(.isInStep) }) else {
            return .wait("The replicas of \(primary.name) are connecting.")
        }
        return feed(primary, upTo: slotCount / (lasting.count + 1))
    }

    private func feed(_ target: Member, upTo fair: Int) -> AutopilotDecision? {
        guard let source = largest else { return nil }
        let count = min(fair - target.place.slots.count, source.slots.count - fair)
        return .move(count, from: source.primary, to: target, because: "The shard has fewer than its \(fair) slots.")
    }
}
