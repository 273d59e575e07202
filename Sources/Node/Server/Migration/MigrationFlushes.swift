// Lets the move of a single-shard database outlast FLUSHDB in a spread database, whose keys share the moving slots.
//
// The source sends its flush as removals, followed by `SourceNote.flushed`. A flush of the target also removes hidden
// keys. That is harmless if the note follows. Otherwise the source may still have these keys, and the move fails.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage

struct ExportFlushes {
    /// The commands for each flush that has run, but is not recorded yet. A transaction can have several.
    private var pending: [[[UInt8]]] = []
    private var hasMixedDatabases = false

    /// A flush of the target may have removed the key that MOVE or COPY reads. No later removal makes up for that.
    mutating func noteCommandAcrossDatabases() { hasMixedDatabases = true }

    /// All partitions must be locked.
    static func removals(of slots: SlotSet, in database: Int, _ call: Call) -> [[UInt8]] {
        var commands: [[UInt8]] = []
        for slot in slots {
            var words = [Array("UNLINK".utf8)]
            let keyspace = call.keyspace(ofSlot: slot)
            // The snapshot has given the target the expired keys, too.
            keyspace.withLazyExpiry(.ignore) {
                keyspace.forEachKey(inSlot: slot, of: database) { entry in
                    words.append(entry.key.array)
                    guard words.count > 256 else { return true }
                    commands.append(ChangeGroup.command(words))
                    words.removeSubrange(1...)
                    return true
                }
            }
            if words.count > 1 { commands.append(ChangeGroup.command(words)) }
        }
        return commands + [SourceNote.command(flushed: database)]
    }

    mutating func prepare(_ removals: [[UInt8]]) { pending.append(removals) }

    /// Returns the commands for the flush that is being recorded; nil if the move cannot go on.
    mutating func take() -> [[UInt8]]? { pending.isEmpty || hasMixedDatabases ? nil : pending.removeFirst() }
}

struct ImportFlushes {
    /// The databases that the source has changed since its last flush of them.
    private var filled: Set<Int> = []
    /// Those of them that this node has flushed.
    private var incomplete: Set<Int> = []
    private var hasAllChanges = false

    var hasLostKeys: Bool { hasAllChanges && !incomplete.isEmpty }

    mutating func noteChange(in database: Int) { filled.insert(database) }
    mutating func noteOwnFlush(of database: Int) { if filled.contains(database) { incomplete.insert(database) } }
    mutating func noteLastChange() { hasAllChanges = true }

    mutating func noteSourceFlush(of database: Int) {
        filled.remove(database)
        incomplete.remove(database)
    }
}

extension Placement {
    /// Whether one of the slots is that of a single-shard database.
    func hasDatabase(in slots: SlotSet) -> Bool {
        databases.numbers.contains { slot(ofDatabase: $0).map(slots.contains) == true }
    }
}
