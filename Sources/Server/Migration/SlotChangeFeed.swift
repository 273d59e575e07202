// Passes the changes of slots that are being moved to their migrations.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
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
        /// A command with the scope `allValues`, such as FLUSHALL.
        case everything
        /// The command has no keys, or is unknown.
        case nothing
    }

    private let table: CommandTable
    private let requests = RequestBatch()

    init(_ table: CommandTable) { self.table = table }

    /// - Parameter command: a complete command in RESP.
    func subject(of command: Bytes) -> Subject {
        guard let found = parse(command) else { return .nothing }
        if case .allValues = found.scope { return .everything }
        var subject = Subject.nothing
        found.forEachKey(in: requests[0]) { index in
            let slot = Subject.slot(hashSlot(of: requests[0][index]))
            subject = subject == .nothing || subject == slot ? slot : .severalSlots
        }
        return subject
    }

    /// Returns the keys that a command may change, and whether they may be in another database than its own.
    func changedKeys(of command: Bytes) -> (keys: [[UInt8]], isInAnyDatabase: Bool) {
        guard let found = parse(command) else { return ([], false) }
        var keys: Set<[UInt8]> = []
        found.forEachChangedKey(in: requests[0]) { keys.insert(requests[0][$0].array) }
        return (Array(keys), found.usesOtherDatabases)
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

    init(_ table: CommandTable) { state = Mutex(State(commands: CommandSlots(table))) }

    func add(_ export: SlotExport) { state.withLock { $0.exports.append(export) } }
    func remove(_ export: SlotExport) { state.withLock { $0.exports.removeAll { $0 === export } } }

    /// As in `ChangeRecorder`.
    func movingKeys(ofSpanning command: Bytes) -> (keys: [[UInt8]], isInAnyDatabase: Bool)? {
        state.withLock { state in
            guard !state.exports.isEmpty, state.commands.subject(of: command) == .severalSlots else { return nil }
            let (keys, isInAnyDatabase) = state.commands.changedKeys(of: command)
            let moving = keys.filter { key in
                let slot = key.withBytes { hashSlot(of: $0) }
                return state.exports.contains { $0.migration.slots.contains(slot) }
            }
            return (moving, isInAnyDatabase)
        }
    }

    /// Posts each change to the export of its slot. Returns whether a change was a flush such as FLUSHALL.
    func record(_ effects: Effects) -> Bool {
        state.withLock { state in
            var isFlushed = false
            effects.forEach { database, command in
                switch state.commands.subject(of: command) {
                case .slot(let slot):
                    for export in state.exports where export.migration.slots.contains(slot) {
                        export.events.post(.change(command.array, database: database))
                    }
                case .everything: isFlushed = true
                case .nothing, .severalSlots: break
                }
            }
            return isFlushed
        }
    }
}
