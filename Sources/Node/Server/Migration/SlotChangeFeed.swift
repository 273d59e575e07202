// Passes the changes of slots that are being moved to their migrations.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import Synchronization

/// Tells which slot a recorded command changes.
///
/// Thread: one at a time.
final class CommandSlots: @unchecked Sendable {
    enum Subject: Equatable {
        /// MOVE and COPY can name a database besides the selected one.
        case slot(Int, otherDatabase: Int?)
        /// The command names keys of several slots. The executor adds its result for each of them.
        case severalSlots
        /// A flush may remove all keys of these slots.
        case everything(in: Range<Int>)
        /// FLUSHDB in a database that has keys in all slots.
        case spreadDatabase
        case placement
        case standbyRecord
        /// The command has no keys, or is unknown.
        case nothing
    }

    private let table: CommandTable
    private let partitions: Partitions
    private let requests = RequestBatch()

    init(_ core: Core) { (table, partitions) = (core.table, core.partitions) }

    var placement: Placement { partitions.placement }

    /// - Parameter command: a complete command in RESP.
    func subject(of command: Bytes, in database: Int) -> Subject {
        guard let found = parse(command) else { return .nothing }
        if case .allValues = found.scope {
            guard found.coversDatabase else { return .everything(in: 0..<slotCount) }
            return placement.slot(ofDatabase: database).map { .everything(in: $0..<$0 + 1) } ?? .spreadDatabase
        }
        if found.keys.isEmpty, requests[0].count == 2, PlacementRule(record: requests[0][1]) != nil {
            return .placement
        }
        if found.keys.isEmpty, requests[0].count == 2, StandbyRecord.isOne(requests[0][1]) { return .standbyRecord }
        var (subject, otherDatabase) = (Subject.nothing, Int?.none)
        found.forEachKey(in: requests[0], selected: database, databaseCount: partitions.databaseCount) {
            if $1 != database { otherDatabase = $1 }
        }
        placement.forEachSlot(of: found, requests[0], in: database) {
            let slot = Subject.slot($0, otherDatabase: otherDatabase)
            subject = subject == .nothing || subject == slot ? slot : .severalSlots
        }
        return subject
    }

    /// Returns the keys that a command may change.
    func changedKeys(of command: Bytes, in database: Int) -> Set<KeyName> {
        guard let found = parse(command) else { return [] }
        var (positions, keys) = (Set<Int>(), Set<KeyName>())
        found.forEachChangedKey(in: requests[0]) { positions.insert($0) }
        found.forEachKey(in: requests[0], selected: database, databaseCount: partitions.databaseCount) {
            if positions.contains($0) { keys.insert(KeyName(requests[0][$0].array, in: $1)) }
        }
        return keys
    }

    /// Puts the arguments into `requests`.
    private func parse(_ command: Bytes) -> Command? {
        var partial = PartialRequest()
        _ = requests.fill(
            from: command,
            at: 0,
            limits: RequestLimits(bulkByteCount: .max),
            partial: &partial,
            atMost: 1
        )
        return requests.count > 0 ? table.command(recordedAs: requests[0]) : nil
    }
}

/// Thread: any. Its lock is taken while partitions are locked, so the changes of a key keep their order.
final class SlotChangeFeed: Sendable {
    private struct State {
        var exports: [SlotExport] = []
        var imports: [SlotMigration] = []
        let commands: CommandSlots
    }

    private let state: Mutex<State>

    init(_ core: Core) { state = Mutex(State(commands: CommandSlots(core))) }

    func add(_ export: SlotExport) { state.withLock { $0.exports.append(export) } }
    func remove(_ export: SlotExport) { state.withLock { $0.exports.removeAll { $0 === export } } }
    func addImport(_ migration: SlotMigration) { state.withLock { $0.imports.append(migration) } }
    func removeImport(_ migration: SlotMigration) { state.withLock { $0.imports.removeAll { $0 === migration } } }

    /// As in `ChangeRecorder`.
    func movingKeys(ofSpanning command: Bytes, in database: Int) -> [KeyName] {
        state.withLock { state in
            guard !state.exports.isEmpty, state.commands.subject(of: command, in: database) == .severalSlots else {
                return []
            }
            return Array(state.commands.changedKeys(of: command, in: database)).filter { key in
                let slot = state.commands.placement.slot(of: key)
                return state.exports.contains { $0.migration.slots.contains(slot) }
            }
        }
    }

    /// Lists the moving keys that FLUSHDB is about to remove. All partitions are locked.
    func willFlush(_ database: Int, _ call: Call) {
        let (exports, placement) = state.withLock { ($0.exports, $0.commands.placement) }
        guard placement.slot(ofDatabase: database) == nil else { return }
        for export in exports where export.targetKind == .apus && placement.hasDatabase(in: export.migration.slots) {
            let removals = ExportFlushes.removals(of: export.migration.slots, in: database, call)
            export.flushes.withLock { $0.prepare(removals) }
        }
    }

    /// Posts each change to the export of its slot. Returns the changes that may end migrations, and the migrations
    /// that have failed to follow the flush of a spread database.
    func record(_ effects: Effects) -> (others: [CommandSlots.Subject], failed: [SlotMigration]) {
        state.withLock { state in
            var (others, failed) = ([CommandSlots.Subject](), [SlotMigration]())
            effects.forEach { database, command in
                switch state.commands.subject(of: command, in: database) {
                case .slot(let slot, let otherDatabase):
                    for export in state.exports where export.migration.slots.contains(slot) {
                        if otherDatabase != nil { export.flushes.withLock { $0.noteCommandAcrossDatabases() } }
                        export.events.post(.change(command.array, database: database))
                    }
                    for migration in state.imports where migration.slots.contains(slot) {
                        migration.flushes.withLock { flushes in
                            flushes.noteChange(in: database)
                            if let otherDatabase { flushes.noteChange(in: otherDatabase) }
                        }
                    }
                case .spreadDatabase:
                    others.append(.spreadDatabase)
                    failed += Self.passFlush(of: database, state)
                case .standbyRecord:
                    for export in state.exports where export.targetKind == .apus {
                        export.events.post(.change(command.array, database: database))
                    }
                case .nothing, .severalSlots: break
                case let other: others.append(other)
                }
            }
            return (others, failed)
        }
    }

    /// Returns the migrations that cannot go on.
    private static func passFlush(of database: Int, _ state: State) -> [SlotMigration] {
        var failed: [SlotMigration] = []
        for export in state.exports where export.migration.current != .isGranted {
            let removals = export.flushes.withLock { $0.take() }
            if removals == nil { failed.append(export.migration) }
            for command in removals ?? [] { export.events.post(.change(command, database: database)) }
        }
        for migration in state.imports {
            migration.flushes.withLock { $0.noteOwnFlush(of: database) }
            if migration.flushes.withLock({ $0.hasLostKeys }) { failed.append(migration) }
        }
        return failed
    }
}
