// Changes the placement of this node's data. That moves no key, so the databases concerned must be empty.

internal import ApusCluster
package import ApusCommands
internal import ApusConfiguration
package import ApusKeyspace
package import ApusProtocol

extension Executor {
    package var placement: Placement { @inline(__always) get { core.partitions.placement } }
    package var placementRule: PlacementRule { core.partitions.placementCell.rule }

    /// Returns a database whose keys would be hidden under another placement. All partitions must be locked.
    package func occupiedDatabase(against other: Placement) -> Int? {
        guard isClusterEnabled else { return nil }
        return placement.difference(from: other).numbers.first { database in
            var isUsed = false
            for keyspace in call.keyspaces where database < call.databaseCount {
                keyspace.forEachUsedSlot(in: database) { _ in isUsed = true }
            }
            return isUsed
        }
    }

    /// Adopts and logs a rule. All partitions must be locked.
    package func place(by rule: PlacementRule) throws(CommandError) {
        guard occupiedDatabase(against: rule.placement) == nil else {
            throw .text("ERR The placement of a database with keys cannot change")
        }
        // A mere version needs no record, so that data without single-shard databases stay readable for 1.2.
        if rule.placement != .spread || placement != .spread { rule.record.withBytes { call.propagate("PING", $0) } }
        adopt(rule)
    }

    /// Adopts the rule of data that replace the present ones. All partitions must be locked.
    package func adopt(_ rule: PlacementRule) {
        assert(call.hold.set == core.partitions.all)
        guard rule != placementRule else { return }
        let changed = placement.difference(from: rule.placement)
        core.partitions.placementCell.rule = rule
        (frame.placement, frame.preparedDatabase) = (rule.placement, -1)
        call.locatedKeys.removeAll()
        if !changed.isEmpty {
            // These are kept in the partitions of the former slots. `redirectWait` ends the waits.
            for observers in core.observers { observers.watches.breakWatches(in: changed) }
            for keyspace in call.keyspaces { keyspace.cancelDefragmentation() }
            if core.trackingTotals.keyCount > 0 { tracker.invalidateEverything() }
        }
        core.conditions.change { $0.placement = rule.placement }
        confirmConditions()
    }

    /// Applies a rule of the primary, of a file, or of the source of a slot migration.
    func follow(_ rule: PlacementRule) throws(CommandError) {
        guard origin.importMap != nil else { return try place(by: rule) }
        guard rule != placementRule else { return }
        guard rule > placementRule || adopted.publishedSlotMap?.hasSlots == false else {
            throw .text("ERR The source has an older placement of the databases")
        }
        try place(by: rule)
    }

    /// Returns why the rule in a command with the trait `changesPlacement` cannot follow the present one.
    package func refusal(ofPlacement arguments: Arguments) -> String? {
        guard let rule = PlacementRule(arguments), let map = slotMap else { return "ERR syntax error" }
        let start = "ERR single-shard-databases cannot change"
        guard map.supports(.placement) else { return "\(start) until all members run Apus 1.3 or later" }
        guard rule.placement.databases.numbers.allSatisfy({ $0 < settings.databaseCounts.usable }) else {
            return "\(start), because a node has only \(settings.databaseCounts.usable) databases"
        }
        guard rule.version > placementRule.version, placement == map.placement else {
            return "\(start) while another change of it spreads. Try again"
        }
        guard map.openSlots == OpenSlots() else { return "\(start) while a slot moves key by key. Finish that first" }
        return occupiedDatabase(against: rule.placement).map {
            "\(start), because database \($0) is not empty. Empty it with FLUSHDB, or copy it into an empty one with "
                + "`apus cluster import --database \($0):TO`"
        }
    }
}

extension PlacementRule {
    /// Reads the arguments of a command with the trait `changesPlacement`.
    package init?(_ arguments: Arguments) {
        guard let version = parseInteger(arguments[arguments.count - 2]).flatMap({ UInt32(exactly: $0) }),
            let mask = DatabaseRanges(parsing: arguments[arguments.count - 1].array)?.mask,
            Placement(mask).databases == mask
        else { return nil }
        self.init(Placement(mask), version: version)
    }
}

extension Partitions {
    /// Visits each key of a call with its database. The key of MOVE is visited for both of its databases.
    @inline(__always)
    package func forEachKey(of command: Command, _ arguments: Arguments, in database: Int, _ visit: (Key, Int) -> Void)
    {
        command.forEachPlacedKey(in: arguments, selected: database) { position, named in
            let database = named < databaseCount ? named : database
            visit(key(arguments[position], in: database), database)
        }
    }
}
