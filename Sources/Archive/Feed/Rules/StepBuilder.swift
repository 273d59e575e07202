// Chooses the ticks of the next step, and takes out what only moves of slots have logged.

internal import ApusArchive
internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

struct StepBuilder {
    enum Obstacle {
        case horizon
        /// A shard has yet to log its part of a decided transaction.
        case transaction
        case confirmation(ShardLog)
        /// The buffers must be filled again from the cursor on.
        case overflow
    }

    enum Readiness {
        case ready(end: Int64)
        case blocked(Obstacle)
    }

    /// The logical clocks of two shards differ by less. A client that follows an ASK does not carry the time.
    static let skewMilliseconds = Catalog.toleranceMilliseconds

    let logs: [ShardLog]
    /// See `Horizon`.
    let horizon: Int64

    /// Examines the step that has the ticks up to a time, and those that must come before them.
    func readiness(through time: Int64) throws -> Readiness {
        guard time < horizon else { return .blocked(.horizon) }
        guard logs.allSatisfy({ time < $0.overflow?.time ?? .max }) else { return .blocked(.overflow) }
        var imported: Set<KeyName> = []
        for log in logs {
            for tick in log.ticks.prefix(while: { $0.time <= time }) {
                for group in tick.groups {
                    if let id = group.decision,
                        log.forgetTime(of: id) >= horizon || logs.contains(where: { $0.awaitsRelease(of: id) })
                    {
                        return .blocked(.transaction)
                    }
                    if !log.isConfirmed(group), try Self.part(of: group, in: log).group.hasEffect {
                        return .blocked(.confirmation(log))
                    }
                    guard case let importing = try log.claim(of: group).claim.importing, !importing.isEmpty else {
                        continue
                    }
                    imported.formUnion(group.changes.filter { $0.slot.map(importing.contains) == true }.flatMap(\.keys))
                    guard tick.placement != nil || imported.isEmpty else {
                        throw FeedBreak(
                            kind: .unloggedChange,
                            time: time,
                            description:
                                "Apus 1.2 has moved a slot key by key, and its log does not tell these moves from changes."
                        )
                    }
                }
            }
        }
        guard !imported.isEmpty else { return .ready(end: time) }
        guard time + Self.skewMilliseconds < horizon else { return .blocked(.horizon) }
        let end = try lastChange(of: imported, after: time)
        return end > time ? try readiness(through: end) : .ready(end: time)
    }

    /// The changes of a key at the source of its move come before its changes at the target, whatever their times.
    private func lastChange(of keys: Set<KeyName>, after time: Int64) throws -> Int64 {
        var end = time
        for log in logs {
            for tick in log.ticks.prefix(while: { $0.time <= time + Self.skewMilliseconds }) where tick.time > end {
                for group in tick.groups {
                    let migrating = try log.claim(of: group).claim.migrating
                    if group.changes.contains(where: {
                        $0.slot.map(migrating.contains) == true && !keys.isDisjoint(with: $0.keys)
                    }) {
                        end = tick.time
                    }
                }
            }
        }
        return end
    }

    /// Removes the ticks of a step that is ready from the logs.
    func take(through time: Int64, placement: inout PlacementRule) throws -> [FeedEntry] {
        let ticks = logs.map { $0.takeTicks(through: time) }
        placement = ticks.joined().compactMap(\.placement).reduce(placement, max)
        var queues = try zip(logs, ticks).map { log, ticks in
            try ticks.flatMap(\.groups).map { StepOrder.Unit(own: try Self.part(of: $0, in: log)) }
        }
        for (log, queue) in zip(logs, queues) {
            log.position.openIntents.formUnion(queue.compactMap(\.own.group.intent))
        }
        for shard in queues.indices {
            for index in queues[shard].indices {
                guard let id = queues[shard][index].own.group.decision else { continue }
                queues[shard][index].others = try logs.compactMap { log in
                    guard let release = log.takeRelease(of: id) else { return nil }
                    log.position.openIntents.remove(id)
                    return try Self.part(of: release, in: log)
                }
            }
        }
        for (shard, log) in logs.enumerated() {
            for index in queues[shard].indices {
                guard case let group = queues[shard][index].own.group, let id = group.release
                else { continue }
                // An open intent has no decision in the feed: the reader has begun with a copy, or a failover has lost it.
                _ = log.takeRelease(of: id)
                guard log.position.openIntents.remove(id) == nil, group.decision == nil else { continue }
                (queues[shard][index].own.group.changes, queues[shard][index].own.group.standbyRecord) = ([], nil)
            }
        }
        return try StepOrder.merge(queues, placement.placement).compactMap { try entry(of: $0, at: time) }
    }

    private static func part(of group: LogGroup, in log: ShardLog) throws -> StepOrder.Part {
        var group = group
        let (claim, slots) = try log.claim(of: group)
        // Each shard logs the changes of functions and dictionaries.
        func counts(_ change: FeedChange) -> Bool {
            change.slot.map(slots.contains)
                ?? (change.isFlush ? !slots.isEmpty : slots.contains(0) && !claim.importing.contains(0))
        }
        if !group.changes.allSatisfy(counts) { group.changes = group.changes.filter(counts) }
        if slots.isEmpty { group.standbyRecord = nil }
        return StepOrder.Part(group: group, log: log)
    }

    private func entry(of unit: StepOrder.Unit, at time: Int64) throws -> FeedEntry? {
        let own = unit.own.group
        if unit.others.isEmpty, !own.changes.contains(where: \.isFlush) {
            guard own.hasEffect else { return nil }
            unit.own.log.noteDelivery(of: own)
            return FeedEntry(changes: own.changes, end: own.end, standbyRecord: own.standbyRecord, release: own.release)
        }
        for part in unit.parts { part.log.noteDelivery(of: part.group) }
        return FeedEntry(
            changes: try changes(of: unit.parts, at: time),
            end: own.end,
            standbyRecord: unit.parts.compactMap(\.group.standbyRecord).first,
            release: own.release
        )
    }

    /// Joins the parts of a transaction. A flush that several shards have logged appears once, between their other changes.
    private func changes(of parts: [StepOrder.Part], at time: Int64) throws -> [FeedChange] {
        var (rests, changes) = (parts.map { $0.group.changes[...] }, [FeedChange]())
        while true {
            for index in rests.indices {
                let before = rests[index].prefix { !$0.isFlush || $0.slot != nil }
                changes += before
                rests[index].removeFirst(before.count)
            }
            guard var flush = rests.lazy.compactMap(\.first).first else { return changes }
            var (slots, migrating, importing) = (SlotSet(), SlotSet(), SlotSet())
            for (index, part) in parts.enumerated() where rests[index].first?.command === flush.command {
                rests[index].removeFirst()
                let claim = try part.log.claim(of: part.group)
                slots.formUnion(claim.slots)
                migrating.formUnion(claim.claim.migrating)
                importing.formUnion(claim.claim.importing)
            }
            guard migrating == importing || migrating.isEmpty && slots.count == slotCount else {
                throw FeedBreak(
                    kind: .unloggedChange,
                    time: time,
                    description: "A flush has removed only some keys of a slot that was moving key by key."
                )
            }
            flush.flushedSlots = slots.count == slotCount ? nil : slots
            changes.append(flush)
        }
    }
}
