// Finds the keys that decide which node of a cluster runs a command.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

struct RoutedKey {
    let key: Key
    let database: Int
    /// Whether this is a cursor of CLUSTERSCAN, which only names a slot.
    let isCursor: Bool
    /// Whether the command moves or copies the key to another database.
    let changesDatabase: Bool
}

extension Executor {
    /// Returns the keys of a command. For EXEC, these are the keys of all queued commands.
    func routedKeys(of command: Command, _ arguments: Arguments, _ session: Session) -> [RoutedKey] {
        var (keys, database) = ([RoutedKey](), session.database)
        guard command.runsTransaction else { return routedKeys(of: command, arguments, in: database) }
        for queued in session.transaction?.queued ?? [] {
            let arguments = queued.arguments.arguments
            if queued.command.traits.contains(.selectsDatabase) {
                database = self.database(named: arguments[1]) ?? database
            }
            keys += routedKeys(of: queued.command, arguments, in: database)
        }
        return keys
    }

    func presence(of keys: [RoutedKey]) -> KeyPresence {
        var seen: Set<LocalKey> = []
        var missing = 0
        for routed in keys
        where seen.insert(LocalKey(database: routed.database, bytes: routed.key.bytes.array)).inserted {
            if !routed.isCursor, !call.keyspace(of: routed.key).contains(routed.key, in: routed.database) {
                missing += 1
            }
        }
        return KeyPresence(distinctCount: seen.count, missingCount: missing)
    }

    private func routedKeys(of command: Command, _ arguments: Arguments, in database: Int) -> [RoutedKey] {
        let isCursor = command.traits.contains(.hasCursorAsKey)
        // In Redis, DEBUG has no keys, so that each node shows its own copy.
        if command.flags.contains(.protected) { return [] }
        // The only numbers after the keys of MOVE and COPY are databases.
        let changesDatabase =
            command.usesOtherDatabases
            && (command.keyRange.last + 1..<arguments.count).contains {
                self.database(named: arguments[$0]) ?? database != database
            }
        var keys: [RoutedKey] = []
        command.forEachKey(in: arguments) { index in
            let key = core.partitions.key(arguments[index])
            keys.append(RoutedKey(key: key, database: database, isCursor: isCursor, changesDatabase: changesDatabase))
        }
        return keys
    }

    private func database(named number: Bytes) -> Int? {
        parseInteger(number).flatMap { $0 >= 0 && $0 < call.databaseCount ? Int($0) : nil }
    }
}
