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
        var partial = PartialRequest()
        _ = requests.fill(
            from: command,
            at: 0,
            limits: RequestLimits(bulkByteCount: .max),
            partial: &partial,
            atMost: 1
        )
        guard requests.count > 0, let found = table.command(recordedAs: requests[0]) else { return .nothing }
        if case .allValues = found.scope { return .everything }
        // While slots move, all keys of a command are in one slot.
        var slot: Int?
        found.forEachKey(in: requests[0]) { if slot == nil { slot = hashSlot(of: requests[0][$0]) } }
        return slot.map { .slot($0) } ?? .nothing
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
                case .nothing: break
                }
            }
            return isFlushed
        }
    }
}
