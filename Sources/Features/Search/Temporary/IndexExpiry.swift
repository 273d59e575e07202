// Removes TEMPORARY indexes that nobody uses, together with the keys of their documents.
//
// Only primaries do this. With shared definitions, they agree first (`IdleVotes`), and one removes the definition.
// Each primary deletes its own keys when that removal arrives, if it can see the decision itself. A client may have
// removed the definition instead, and may want to keep the keys.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// Thread: the first worker.
final class IndexExpiry: Sendable {
    /// This node's part in a vote whose numbers it has all seen.
    private struct Agreement {
        let period: UInt64
        /// In monotonic milliseconds.
        let time: Int64
        let votes: IdleVotes
        /// The names of the entries of the other primaries.
        let otherNames: [[UInt8]]
        let isDecided: Bool
    }

    private struct State {
        /// By the fingerprint of an index.
        var agreements: [UInt64: Agreement] = [:]
        /// In monotonic milliseconds.
        var lastTick = Budget.now
        /// Whether this node has published votes, or is about to.
        var hasVotes = false
        /// Whether a shared change of this node is under way.
        var isSharing = false
    }

    /// Other primaries take their votes back after a removal, which this node may learn first.
    private static let agreementMilliseconds: Int64 = 10_000

    /// After a longer gap between two ticks, the node has not served its clients.
    private static let stallMilliseconds: Int64 = 2000

    private let state = Mutex(State())

    /// - Parameter items: the temporary indexes.
    func tick(_ items: [Catalog.Item], _ shared: SharedDefinitions, _ executor: Executor) {
        let now = Budget.now
        let (hasVotes, hasStalled) = state.withLock {
            ($0.hasVotes, now - exchange(&$0.lastTick, with: now) > Self.stallMilliseconds)
        }
        guard !items.isEmpty || hasVotes else { return }
        let conditions = executor.core.conditions.current
        // Another server may be in use meanwhile. The time begins when this node takes over.
        let isFollowing =
            conditions.isReplica || conditions.isImporting || conditions.standby.isOn || executor.core.isLoadingKeys
        // Clients may want to use an index, but cannot.
        let isUnavailable =
            hasStalled || conditions.lazyExpiry != .remove || conditions.writeRefusal != nil || conditions.hasSlowScript
            || conditions.slotMap?.health == .fail || executor.hasLeaseEnded
        let items = items.filter { item in
            let isInUse = isFollowing || isUnavailable || !item.index.isComplete
            if isInUse { item.index.idleTimer?.renew() }
            return !isInUse
        }
        if let host = executor.featureHost, host.sharesDefinitions, let map = conditions.slotMap {
            return vote(on: items, shared, map, host, mayDecide: Self.mayRemoveKeys(executor))
        }
        guard conditions.slotMap?.ownsAllSlots != false, items.contains(where: { $0.idlePeriod != nil }) else { return }
        executor.withPartitions(executor.core.partitions.all) { removeLocal(items, executor.call) }
    }

    private func removeLocal(_ items: [Catalog.Item], _ call: Call) {
        guard Self.mayRemoveKeys(call.executor) else { return }
        var definitions = call.catalog.definitions
        for item in items where item.idlePeriod != nil && call.catalog.indexes.contains(where: { $0 === item.index }) {
            Self.removeKeys(of: item, call)
            definitions[item.schema.definition.name] = nil
            item.schema.definition.name.withBytes { call.effects?.add("FT.DROPINDEX", $0, in: 0) }
            call.addChanges(1)
        }
        // The remaining definitions are in force already.
        try? call.catalog.replace(with: definitions, call)
    }

    // MARK: With shared definitions

    private func vote(
        on items: [Catalog.Item],
        _ shared: SharedDefinitions,
        _ map: SlotMap,
        _ host: any FeatureHost,
        mayDecide: Bool
    ) {
        guard let ownID = map.ownID else { return }
        func name(of node: NodeID) -> [UInt8] { IdleVotes.namePrefix + Array("\(node)") }
        var periods: [UInt64: UInt64] = [:]
        for item in items { periods[item.schema.fingerprint] = item.idlePeriod }
        if !periods.isEmpty, !map.isPrimary || !map.hasSlots { periods = [:] }
        let owners = periods.isEmpty ? [] : Set((0..<slotCount).lazy.compactMap(map.owner(of:))).subtracting([.myself])
        // An unknown owner gets a name that no entry has.
        let otherNames = owners.map { map.member($0).map { name(of: $0.id) } ?? IdleVotes.namePrefix }
        let others = otherNames.map { IdleVotes(encoded: shared[$0] ?? nil) }
        let (votes, ownName) = (IdleVotes(idle: periods, others: others), name(of: ownID))
        let expired = items.map(\.schema).filter { mayDecide && votes.isDecided($0.fingerprint, others: others) }
        let isDue = state.withLock { state in
            state.agreements = state.agreements.filter { Budget.now - $0.value.time < Self.agreementMilliseconds }
            for (index, period) in periods where votes.isReady(index) {
                let wasDecided = state.agreements[index].map { $0.period == period && $0.isDecided } ?? false
                let isDecided = wasDecided || votes.isDecided(index, others: others)
                state.agreements[index] = Agreement(
                    period: period,
                    time: Budget.now,
                    votes: votes,
                    otherNames: otherNames,
                    isDecided: isDecided
                )
            }
            state.hasVotes = !periods.isEmpty || state.isSharing || shared[ownName] ?? nil != nil
            let hasNews = !expired.isEmpty || shared[ownName] ?? nil != votes.encoded
            return hasNews && !exchange(&state.isSharing, with: true)
        }
        guard isDue else { return }
        host.share { shared in
            var changes: SharedDefinitions = shared[ownName] ?? nil == votes.encoded ? [:] : [ownName: votes.encoded]
            for definition in expired.map(\.definition) {
                // A client may have changed the index since.
                guard let encoded = shared[definition.name] ?? nil, (try? Definition(encoded: encoded)) == definition
                else { continue }
                changes[definition.name] = .some(nil)
            }
            return changes
        } then: { [self] _ in
            state.withLock { $0.isSharing = false }
        }
    }

    /// Deletes the keys of the indexes that have expired. Their definitions must still be in force on this node.
    ///
    /// - Parameter shared: the new definitions.
    func removeKeys(ofExpired items: [Catalog.Item], in shared: SharedDefinitions, _ call: Call) {
        for item in items where shared[item.schema.definition.name] == .some(nil) {
            guard let agreement = state.withLock({ $0.agreements[item.schema.fingerprint] }),
                agreement.period == item.idlePeriod, Self.mayRemoveKeys(call.executor)
            else { continue }
            let others = agreement.otherNames.map { IdleVotes(encoded: shared[$0] ?? nil) }
            guard agreement.isDecided || agreement.votes.isDecided(item.schema.fingerprint, others: others) else {
                continue
            }
            Self.removeKeys(of: item, call)
        }
    }

    // MARK: Keys

    private static func mayRemoveKeys(_ executor: Executor) -> Bool {
        let conditions = executor.core.conditions.current
        return conditions.lazyExpiry == .remove && !conditions.isStaging && conditions.decisionCount == 0
            && conditions.slotMap?.health ?? .ok == .ok && !executor.hasLeaseEnded
            && conditions.keysInTransit == 0 && !conditions.hasSlowScript
    }

    /// Leaves out the keys that a transaction or a long command uses at this moment.
    private static func removeKeys(of item: Catalog.Item, _ call: Call) {
        _ = item.index.expireFields(call, for: call.now, mayWait: false)
        let (executor, snapshot) = (call.executor, item.index.snapshot(call, as: item.schema))
        // Without a deadline, the budget ends only with the node.
        let names = (try? snapshot.keys(inSlots: { _ in true }, Budget(isQuick: false))) ?? []
        let (shard, map) = (ShardAccess(executor), executor.core.conditions.current.slotMap)
        for name in names {
            name.withBytes { bytes in
                let key = call.key(of: bytes, in: 0)
                guard map?.isMine(key.slot) != false,
                    call.keyspace(of: key).storedEntry(of: key, in: 0)?.isLent == false,
                    map == nil || !isWithheld(name, shard, executor.core)
                else { return }
                call.removeDocument(key)
            }
        }
    }

    private static func isWithheld(_ key: [UInt8], _ shard: ShardAccess, _ core: Core) -> Bool {
        let words = OwnedArguments([Array("FT.DEL"), [], key])
        defer { extendLifetime(words) }
        return core.keyGuards.contains { $0.withholdsKeys(of: DocumentCommands.delete, words.arguments, in: 0, shard) }
    }
}

extension Catalog.Item {
    fileprivate var idlePeriod: UInt64? { index.idleTimer?.idlePeriod }
}
