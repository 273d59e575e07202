// Passes the changes of slots that are being moved to their migrations.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// Tells which slot a recorded command changes.
///
/// Thread: one at a time.
final class CommandSlots: @unchecked Sendable {
    enum Subject: Equatable {
        case slot(Int)
        /// The command names keys of several slots. The executor adds its result for each of them.
        case severalSlots
        /// A flush may remove all keys of these slots.
        case everything(in: Range<Int>)
        case placement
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
            let slot = found.coversDatabase ? placement.slot(ofDatabase: database) : nil
            return .everything(in: slot.map { $0..<$0 + 1 } ?? 0..<slotCount)
        }
        if found.keys.isEmpty, requests[0].count == 2, PlacementRule(record: requests[0][1]) != nil {
            return .placement
        }
        var subject = Subject.nothing
        placement.forEachSlot(of: found, requests[0], in: database) {
            let slot = Subject.slot($0)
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
        let commands: CommandSlots
    }

    private let state: Mutex<State>

    init(_ core: Core) { state = Mutex(State(commands: CommandSlots(core))) }

    func add(_ export: SlotExport) { state.withLock { $0.exports.append(export) } }
    func remove(_ export: SlotExport) { state.withLock { $0.exports.removeAll { $0 === export } } }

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

    /// Posts each change to the export of its slot. Returns the changes that a migration cannot pass on.
    func record(_ effects: Effects) -> [CommandSlots.Subject] {
        state.withLock { state in
            var others: [CommandSlots.Subject] = []
            effects.forEach { database, command in
                switch state.commands.subject(of: command, in: database) {
                case .slot(let slot):
                    for export in state.exports where export.migration.slots.contains(slot) {
                        export.events.post(.change(command.array, database: database))
                    }
                case .nothing, .severalSlots: break
                case let other: others.append(other)
                }
            }
            return others
        }
    }
}
