// The slots of a call, which depend on its database (`Placement`).

public import ApusProtocol

extension Command {
    /// Whether it uses all keys of the selected database and no others, as KEYS and FLUSHDB do.
    public var coversDatabase: Bool {
        needsAllShards && !traits.contains(.usesAllDatabases)
            && (flags.contains(.readonly) || traits.contains(.empties))
    }

    /// Whether it reads and changes nothing but keys of the selected database. For a script and for EXEC, this says
    /// nothing about the commands that they run.
    public var staysInDatabase: Bool {
        guard usesData else { return !flags.contains(.write) && !traits.contains(.selectsDatabase) }
        guard !usesOtherDatabases, !flags.contains(.pubsub), traits.isDisjoint(with: [.migratesKeys, .hasCursorAsKey])
        else { return false }
        switch routing {
        case .watch, .transaction: return true
        case .shards, .cursor: return coversDatabase && !flags.contains(.write)
        default: return !keys.isEmpty || flags.contains(.runsScript)
        }
    }

    /// Visits the position of each key, with the database that decides its slot. That is 0 for a channel or a cursor.
    @inline(__always)
    public func forEachPlacedKey(in arguments: Arguments, selected: Int, _ visit: (Int, _ database: Int) -> Void) {
        let isByName = flags.contains(.pubsub) || traits.contains(.hasCursorAsKey)
        forEachKey(in: arguments, selected: isByName ? 0 : selected, databaseCount: .max, visit)
    }

    /// Returns the database that is selected after a call.
    public func database(after arguments: Arguments, selected: Int, of databaseCount: Int) -> Int {
        guard traits.contains(.selectsDatabase), let number = parseInteger(arguments[1]), number >= 0,
            number < databaseCount
        else { return selected }
        return Int(number)
    }
}

extension Placement {
    /// Visits the slot of each key of a call. The key of MOVE has one in each of its databases.
    @inline(__always)
    public func forEachSlot(of command: Command, _ arguments: Arguments, in database: Int, _ visit: (Int) -> Void) {
        command.forEachPlacedKey(in: arguments, selected: database) { visit(slot(of: arguments[$0], in: $1)) }
    }

    public func slots(of command: Command, _ arguments: Arguments, in database: Int) -> [Int] {
        var slots: [Int] = []
        forEachSlot(of: command, arguments, in: database) { slots.append($0) }
        return slots
    }
}
