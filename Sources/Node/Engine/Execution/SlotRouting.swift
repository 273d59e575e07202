// Decides by the slot map whether this node serves the keys of a command.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

struct RoutedKey {
    let key: Key
    let database: Int
    /// Whether this is a cursor of CLUSTERSCAN, which only names a slot.
    let isCursor: Bool
    /// Whether this is a shard channel, which is served in more states than a key.
    let isChannel: Bool
    /// Whether the command moves or copies the key to another database.
    let changesDatabase: Bool
}

/// The reason why this node does not serve the keys of a command.
struct RoutingRefusal {
    /// Nil if the keys are in different slots.
    let route: Route?
    let text: String

    /// Whether the client learns that a key is not here, as with ASK.
    var showsMissingKeys: Bool {
        switch route {
        case .ask, .tryAgain: true
        default: false
        }
    }
}

struct SlotRouting {
    let executor: Executor

    /// Returns the redirection or error for a command whose keys this node does not serve. Returns nil if it serves
    /// them, or if the command has no keys.
    func redirection(
        of command: Command,
        _ arguments: Arguments,
        _ session: Session,
        by map: SlotMap
    ) -> RoutingRefusal? {
        if map.singleShard.servesAllKeys { return nil }
        let keys = routedKeys(of: command, arguments, session)
        guard let slot = keys.first?.key.slot else { return nil }
        if keys.allSatisfy({ $0.key.slot == slot }) { return redirection(of: command, on: keys, session, by: map) }
        guard map.singleShard.allowsCrossSlot || session.isRouted else {
            return RoutingRefusal(route: nil, text: SlotMap.crossSlotError)
        }
        for key in keys {
            if let redirection = redirection(of: command, on: [key], session, by: map) { return redirection }
        }
        return nil
    }

    /// - Parameter keys: at least one, all in the same slot.
    func redirection(of command: Command, on keys: [RoutedKey], _ session: Session, by map: SlotMap)
        -> RoutingRefusal?
    {
        let slot = keys[0].key.slot
        var traits: RequestTraits = []
        if session.flags(of: command).contains(.write) { traits.insert(.write) }
        if session.isReadOnly { traits.insert(.readOnlyClient) }
        if keys.allSatisfy(\.isChannel) { traits.insert(.shardPubSub) }
        if session.obstacles.contains(.asking) || session.router?.isAsking == true || command.flags.contains(.asking) {
            traits.insert(.asking)
        }
        if command.traits.contains(.migratesKeys) { traits.insert(.migrate) }
        // Queued commands may create and delete keys before EXEC, which checks all of them.
        let isQueued = session.transaction != nil && !command.flags.contains(.transactional)
        let route = map.route(slot, traits) {
            isQueued
                ? KeyPresence(distinctCount: keys.count, missingCount: 0)
                : presence(of: keys, isImporting: map.importSource(of: slot) != nil)
        }
        if route == .handOver, isQueued { return nil }
        // While a slot moves, the key in the other database may be on either node.
        let isSplit = route == .here && !map.servesHere(slot) && !isQueued && keys.contains(where: \.changesDatabase)
        let final = isSplit ? .tryAgain : route
        return map.errorText(final, slot: slot, for: session.view).map { RoutingRefusal(route: final, text: $0) }
    }

    /// Returns the keys of a command. For EXEC, these are the keys of all conditions and queued commands.
    func routedKeys(of command: Command, _ arguments: Arguments, _ session: Session) -> [RoutedKey] {
        var (keys, database) = ([RoutedKey](), session.database)
        guard command.runsTransaction else { return routedKeys(of: command, arguments, in: database) }
        for queued in session.transaction?.conditionsAndQueued ?? [] {
            let arguments = queued.arguments.arguments
            if queued.command.traits.contains(.selectsDatabase) {
                database = self.database(named: arguments[1]) ?? database
            }
            keys += routedKeys(of: queued.command, arguments, in: database)
        }
        return keys
    }

    /// - Parameter isImporting: the source may still serve the keys, so expired copies must stay.
    private func presence(of keys: [RoutedKey], isImporting: Bool) -> KeyPresence {
        func exists(_ key: Key, in database: Int) -> Bool {
            let keyspace = executor.call.keyspace(of: key)
            return isImporting ? keyspace.hasLivingEntry(key, in: database) : keyspace.contains(key, in: database)
        }
        var seen: Set<KeyName> = []
        var missing = 0
        for routed in keys
        where !routed.isChannel && seen.insert(KeyName(routed.key.bytes.array, in: routed.database)).inserted {
            if !routed.isCursor, !exists(routed.key, in: routed.database) { missing += 1 }
        }
        return KeyPresence(distinctCount: seen.count, missingCount: missing)
    }

    private func routedKeys(of command: Command, _ arguments: Arguments, in database: Int) -> [RoutedKey] {
        let (isCursor, isChannel) = (command.traits.contains(.hasCursorAsKey), command.flags.contains(.pubsub))
        // In Redis, DEBUG has no keys, so that each node shows its own copy.
        if command.flags.contains(.protected) { return [] }
        // The only numbers after the keys of MOVE and COPY are databases.
        let changesDatabase =
            command.usesOtherDatabases
            && (command.keyRange.last + 1..<arguments.count).contains {
                self.database(named: arguments[$0]) ?? database != database
            }
        var keys: [RoutedKey] = []
        executor.core.partitions.forEachKey(of: command, arguments, in: database) { key, own in
            // The target of MOVE or COPY counts in the selected database, unless it has another slot in its own.
            let database =
                own == database || key.slot == executor.placement.slot(of: key.bytes, in: database) ? database : own
            keys.append(
                RoutedKey(
                    key: key,
                    database: database,
                    isCursor: isCursor,
                    isChannel: isChannel,
                    changesDatabase: changesDatabase
                )
            )
        }
        return keys
    }

    private func database(named number: Bytes) -> Int? {
        parseInteger(number).flatMap { $0 >= 0 && $0 < executor.call.selectableDatabaseCount ? Int($0) : nil }
    }
}
