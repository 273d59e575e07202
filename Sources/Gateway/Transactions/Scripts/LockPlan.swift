// Remembers the keys of earlier attempts of a script, and locks them before the next attempt begins.
//
// A call never waits for a lock, because the calls come in any order. After a conflict, the next attempt waits for all known
// keys in the order of their nodes, as other transactions do. If it keeps finding new keys, it waits for whole shards.
// After a refusal, it first asks the shards whether they take its writes, so that the script does not run in vain.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Thread: the worker's.
final class LockPlan {
    private static let wholeShardConflictCount = 8

    /// The keys that have left their MIGRATING slot, with its target.
    private(set) var departures: [KeyName: NodeID] = [:]
    private var openSlots: Set<Int> = []
    /// One write of the script for each node, with the slot of a key.
    private var writes: [(node: NodeID, slot: Int, command: ShardCommand)] = []
    private var hasMetConflict = false
    private var hasMetObstacle = false
    private var needsWholeShards = false
    /// The databases of which a call has needed all keys.
    var wholeDatabases = DatabaseMask()
    private(set) var keys: [KeyName] = []

    func learn(_ key: KeyName) {
        guard !wholeDatabases.contains(DatabaseMask(key.database)) else { return }
        keys.append(key)
        // A loop over a few keys must not fill the memory.
        if keys.count >= 1024, keys.count == keys.capacity { removeDuplicates() }
    }

    func note(_ statement: Statement, in slot: Int, on node: NodeID) {
        guard statement.command.flags.contains(.write), !writes.contains(where: { $0.node == node }) else { return }
        // A waiting script must keep no large value, and a probe needs no value.
        var words = statement.words
        if words.byteCount > 1024 {
            words = OwnedArguments(statement.words.arguments.arrays.prefix(15).map { Array($0.prefix(128)) })
        }
        writes.append((node, slot, ShardCommand(index: 0, database: statement.database, words: words)))
    }

    func noteDeparture(of keys: [KeyName], to target: NodeID, _ placement: Placement) {
        for key in keys { departures[key] = target }
        openSlots.formUnion(keys.map(placement.slot(of:)))
    }

    func hasDepartures(in slot: Int) -> Bool { !openSlots.isEmpty && openSlots.contains(slot) }

    /// Prepares the next attempt. A long script has no time for many, so its lost time counts, too.
    func adopt(_ hints: RetryHints, _ placement: Placement, patienceMilliseconds: Int64) {
        departures = hints.departures
        openSlots.formUnion(departures.keys.map(placement.slot(of:)))
        (hasMetConflict, hasMetObstacle) = (hints.conflictCount > 0, hints.pauseCount > 0)
        needsWholeShards =
            hints.conflictCount >= Self.wholeShardConflictCount
            || hints.conflictCount > 1 && hints.lostMilliseconds > patienceMilliseconds / 10
    }

    /// Returns the node of a key, and whether a move has brought the key there before its slot.
    func place(of key: KeyName, _ channel: StepChannel) throws(AttemptFailure) -> (node: NodeID, isImport: Bool) {
        if !departures.isEmpty, let target = departures[key] { return (target, true) }
        return (try channel.owner(of: channel.slot(of: key)), false)
    }

    /// Waits or throws while a shard would not take a write of the earlier attempts. It locks nothing.
    func probeShards(_ channel: StepChannel) throws(AttemptFailure) {
        for write in hasMetObstacle ? writes : [] {
            let probe = TentativeCall(subtransaction: Subtransaction(checks: [write.command]))
            do throws(AttemptFailure) {
                _ = try channel.ask(.run(probe), of: channel.owner(of: write.slot), as: .obstacle)
            } catch {
                // A lasting refusal counts only if the script makes the call again.
                guard case .answer(.refused, _) = error else { throw error }
            }
        }
    }

    /// Locks the watched keys, after a refusal also the learnt keys, and after a conflict also the declared keys.
    func takeLocks(for request: TransactionRequest, _ channel: StepChannel) throws(AttemptFailure) {
        guard let watches = channel.transport.watches else { throw .final(.brokenWatch) }
        let locksKnownKeys = hasMetConflict || hasMetObstacle
        guard locksKnownKeys || !watches.isEmpty else { return }
        var calls: [NodeID: (slot: Int?, call: TentativeCall)] = [:]
        for (slot, node) in watches.sorted(by: { $0.key < $1.key }) {
            calls[node, default: (slot, TentativeCall())].call.subtransaction.isWatched = true
        }
        if locksKnownKeys {
            if hasMetConflict { keys += request.declaredKeys }
            removeDuplicates()
            for key in keys {
                let (node, isImport) = try place(of: key, channel)
                calls[node, default: (channel.slot(of: key), TentativeCall())].call.keys.append(key)
                if isImport { calls[node]?.call.subtransaction.imports.append(key) }
            }
            let databases =
                needsWholeShards ? keys.reduce(wholeDatabases) { $0.union(DatabaseMask($1.database)) } : wholeDatabases
            for shard in databases.isEmpty ? [] : channel.topology.shards(with: databases, departures) {
                guard case let node = try channel.primary(of: shard), !wholeDatabases.isEmpty || calls[node] != nil
                else { continue }
                calls[node, default: (nil, TentativeCall())].call.lock(databases, of: shard, channel.topology)
            }
        }
        for node in calls.keys.sorted() { try channel.transport.requireLink(to: node) }
        for (node, var part) in calls.sorted(by: { $0.key < $1.key }) {
            part.call.options = .waits
            _ = try channel.call([(node, part.slot, part.call)])
        }
    }

    private func removeDuplicates() {
        var seen: Set<KeyName> = []
        keys.removeAll { !seen.insert($0).inserted }
        keys.reserveCapacity(2 * keys.count)
    }
}

extension TentativeCall {
    mutating func lock(_ databases: DatabaseMask, of shard: Topology.Shard, _ topology: Topology) {
        subtransaction.expectedSlots = shard.slots
        // A member of 1.2 locks all databases. No owner has that version while a database is on one shard.
        if topology.map.supports(.placement) || topology.placement != .spread { wholeDatabases = databases }
    }
}

extension TransactionRequest {
    var declaredKeys: [KeyName] {
        commands.flatMap { command, words in
            command.allKeyPositions(in: words.arguments).map { KeyName(words.arguments[$0].array, in: database) }
        }
    }
}
