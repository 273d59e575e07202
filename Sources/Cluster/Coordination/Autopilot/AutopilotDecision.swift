// The result of a round of the autopilot, and the decisions that several of its rules make.

internal import ApusCluster

/// The next step of the autopilot with its reason, or the reason why there is none.
struct AutopilotDecision {
    enum Step: Equatable {
        case order(Order, to: NodeID)
        case forget(NodeID)
    }

    var step: Step?
    var sentence = ""
    let reason: String
    /// Whether the step only evens out the shards. Such steps are taken at a limited rate.
    var isBalancing = false

    static func wait(_ reason: String) -> AutopilotDecision { AutopilotDecision(reason: reason) }

    static func order(_ order: Order, _ member: Fleet.Member, _ sentence: String, because reason: String)
        -> AutopilotDecision
    {
        AutopilotDecision(step: .order(order, to: member.id), sentence: sentence, reason: reason)
    }
}

extension AutopilotDecision {
    static func failOver(to replica: Fleet.Member, from primary: Fleet.Member, because reason: String)
        -> AutopilotDecision
    {
        .order(.takeOver, replica, "Make \(replica.name) the primary in place of \(primary.name).", because: reason)
    }

    /// Moves up to `count` of the last slots of `source`. If the target has a limit, the source measures them first.
    ///
    /// - Parameter mayFill: whether the move may use all the room of the target, and not only half of it.
    static func move(
        _ count: Int,
        from source: Fleet.Member,
        to target: Fleet.Member,
        mayFill: Bool = false,
        because reason: String
    ) -> AutopilotDecision {
        guard !source.isSick else { return sickSource(source) }
        let bytesPerSlot = source.usage.dataBytes / source.place.slots.count + 1
        let count = max(1, min(count, Policy.moveLimits.slots, Policy.moveLimits.bytes / bytesPerSlot))
        let slots = SlotSet(Array(source.place.slots).suffix(count))
        let least = max(source.report?.leastRoom ?? 0, Self.leastRoom)
        let needed = mayFill ? (least + 1) / 2 : max(least, slots.count * bytesPerSlot)
        if let obstacle = obstacle(on: target, for: needed) { return obstacle }
        return .order(
            .move(slots, to: target.id, room: target.usage.freeBytes.map { mayFill ? $0 : $0 / 2 }),
            source,
            "Move \(slots.summary) from \(source.name) to \(target.name).",
            because: reason
        )
    }

    static func sickSource(_ source: Fleet.Member) -> AutopilotDecision {
        .wait("\(source.name) should give slots away, but is sick.")
    }

    /// A node with less free memory gets no slots, however small they are.
    private static let leastRoom = 256 << 10

    /// Why a node cannot get slots of this size now. It needs twice the room, so that it can go on taking writes.
    static func obstacle(on target: Fleet.Member, for byteCount: Int) -> AutopilotDecision? {
        if target.has(.cannotServe) { return .wait("\(target.name) should get slots, but cannot serve them yet.") }
        if target.isSick { return .wait("\(target.name) should get slots, but is sick.") }
        guard let free = target.usage.freeBytes, free < 2 * byteCount else { return nil }
        return .wait("\(target.name) should get slots, but has too little memory below its maxmemory.")
    }

    // MARK: Shards without their data

    static func deadOwner(of shard: Fleet.Shard) -> AutopilotDecision {
        let fact = "\(shard.primary.name) owns slots and is dead"
        let replicas = shard.others.filter(\.isUp)
        guard replicas.allSatisfy({ $0.has(.lacksCopy) }) else {
            return .wait("\(fact). If no failover replaces it, run `apus cluster recover`.")
        }
        let shortcut = replicas.first.map { " To go on without its keys, send CLUSTER FAILOVER FORCE to \($0.name)." }
        return .wait(
            "\(fact), and no living node has a copy. Start it again with its files. "
                + "If they are lost, run `apus cluster recover`.\(shortcut ?? "")"
        )
    }

    static func awaitedCopy(of primary: String) -> AutopilotDecision {
        .wait(
            "\(primary) has restarted without all data, and a replica may have the only copy. Start that replica. "
                + "If it is gone for good, run `apus cluster recover`."
        )
    }
}
