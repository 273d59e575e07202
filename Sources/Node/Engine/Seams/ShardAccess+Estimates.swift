// Estimates what a command will need from the present sizes of its keys, so that many can be admitted together.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// The memory that a call needs beyond its own words.
package struct CallEstimate {
    /// The bytes of present values that it thaws or copies to its reply; nil if it does neither.
    package var valueByteCount: Int?
    /// How much its values may grow once, for example because a table doubles. It is 0 without `maxmemory`.
    package var growthByteCount = 0
    /// How much they may grow with each call, because a path can select many places.
    package var repeatedGrowthByteCount = 0
}

extension ShardAccess {
    /// `maxmemory`; 0 for none.
    package var memoryByteLimit: Int { executor.settings.memoryByteLimit }
    /// The bytes below that limit.
    package var memoryRoom: Int { max(0, executor.core.memory.room) }

    /// Whether clients wait for one of the keys of a call. The partitions must be locked.
    package func hasWaitingClients(_ statement: Statement) -> Bool {
        var hasAny = false
        statement.command.forEachKey(in: statement.words.arguments) {
            let key = partitions.key(statement.words.arguments[$0], in: statement.database)
            hasAny = hasAny || executor.observers(of: key).waits.contains(key, database: statement.database)
        }
        return hasAny
    }

    /// The partitions of the keys must be locked.
    package func estimate(_ statement: Statement) -> CallEstimate {
        let (command, arguments) = (statement.command, statement.words.arguments)
        guard command.readsValues(arguments) else { return CallEstimate() }
        let returnsValues = command.keys.contains { $0.access.contains(.access) }
        let mayGrow = command.flags.contains(.denyoom) && memoryByteLimit > 0
        var estimate = CallEstimate(valueByteCount: returnsValues ? 0 : nil)
        guard returnsValues || mayGrow || executor.settings.hasColdValues else { return estimate }
        command.forEachKey(in: arguments) { position in
            let key = partitions.key(arguments[position], in: statement.database)
            let keyspace = executor.call.keyspace(of: key)
            guard let entry = keyspace.storedEntry(of: key, in: statement.database) else { return }
            // The size of a stream takes long to find, and another thread works on a lent value.
            guard !entry.isLent, entry.type != .stream else {
                return estimate.valueByteCount = returnsValues ? 1 << 30 : nil
            }
            let whole = keyspace.memoryUsage(of: entry)
            if returnsValues || entry.isCold {
                let isPartial = command.flags.contains(.fast) && entry.type != .string && !entry.isCold
                let read =
                    isPartial ? Self.byteCount(ofElementsOf: entry, whole, in: keyspace, command, arguments) : whole
                estimate.valueByteCount = (estimate.valueByteCount ?? 0) + read
            }
            guard mayGrow, entry.type != .list else { return }
            estimate.growthByteCount += entry.type == .string || entry.type == .boxed ? whole : whole / 4
            if entry.type == .boxed, !command.flags.contains(.fast) {
                // A place takes at least two bytes, and each can get a copy of the request.
                estimate.repeatedGrowthByteCount += whole / 2 * min(statement.words.byteCount, 1 << 16)
            }
        }
        return estimate
    }

    /// A quick command on a collection returns an element for each argument, or pops as many as its last one says.
    private static func byteCount(
        ofElementsOf entry: Entry,
        _ whole: Int,
        in keyspace: Keyspace,
        _ command: Command,
        _ arguments: Arguments
    ) -> Int {
        // One large field can be read again and again, so its average size is no bound.
        if entry.type == .hash, entry.encoding == .hashTable {
            let hash = HashValue(entry: entry, keyspace: keyspace)
            return (1..<arguments.count).reduce(0) {
                $0 + (hash.findIncludingExpired(arguments[$1])?.value.byteCount ?? 0)
            }
        }
        let pops = command.keys.contains { $0.access.contains(.delete) }
        let wanted = max(arguments.count, pops ? Int(clamping: parseInteger(arguments[arguments.count - 1]) ?? 0) : 0)
        let size = max(1, keyspace.size(of: entry) ?? 1)
        return whole / size * min(size, wanted)
    }
}
