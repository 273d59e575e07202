// One atomic slot migration as both nodes record it, for CLUSTER GETSLOTMIGRATIONS.
//
// The steps of a migration:
//
// 1. `SlotExport`, a thread of the source, connects to the target (`SlotImport`) and sends the slot ranges,
//    and their size. The target refuses slots that do not fit (`SlotMigrations+Memory`).
// 2. A snapshot of the slots is sent as commands, and then each later change (`SlotChangeFeed`).
// 3. The target runs these commands like those of clients, but hides the keys in the migrating slots
//    (`Keyspace+Hiding`).
// 4. When the target has caught up or its time is over, the source pauses all writes and sends the rest.
// 5. The source offers the slots. The target wins them in an election (docs/internals/hand-over.md), tells all nodes,
//    and makes the keys visible. If a member lacks these rules, the target takes a new epoch alone, during the pause.
// 6. The source sees the claim, and deletes its keys. Clients are redirected.
//
// If the migration fails before step 5, the source keeps the slots, and the target deletes the keys that it has got.
// After a restart it deletes them too, like all keys of slots that it does not own. Its replicas get the keys at once,
// and hide them as well (`SlotMigrations+Tracking`).
//
// CLUSTER MIGRATION has the same steps, but its target opens the connection (`MigrationTask`).

package import ApusCluster
package import ApusProtocol
internal import ApusSystem
internal import Synchronization

/// Thread: any.
package final class SlotMigration: Sendable {
    /// The present state of a migration. Times are steady milliseconds.
    package struct Progress: Sendable {
        var state: SlotMigrationState
        /// The reason of a failure.
        var message = ""
        var updatedAt: Int64
        /// When the other node was last heard from.
        var heardAt: Int64
        /// The worker that has the connection to the source; nil before the import has begun.
        var importer: Int?
        /// The peak memory of the copies for the snapshot, in bytes.
        var copiedByteCount = 0
        /// The size of the changes that were not sent yet.
        package var unsentByteCount = 0
        /// When the source has paused writes.
        var pausedAt: Int64?
        /// Until when a source of Redis is sure to wait for the target's claim, in milliseconds since boot.
        var takingDeadline = Int64.max
        var memory = ImportMemory()
    }

    let name: NodeID
    package let isExport: Bool
    let ranges: SlotRanges
    /// `source` and `target` are nil on a replica of the target.
    let source: NodeID?
    let target: NodeID?
    let createdAt = Clock.steadyMilliseconds()
    private let state: Mutex<Progress>
    let flushes = Mutex(ImportFlushes())

    package init(
        name: NodeID,
        isExport: Bool,
        _ ranges: SlotRanges,
        from source: NodeID?,
        to target: NodeID?,
        _ first: SlotMigrationState
    ) {
        (self.name, self.isExport, self.ranges, self.source, self.target) = (name, isExport, ranges, source, target)
        state = Mutex(Progress(state: first, updatedAt: createdAt, heardAt: createdAt))
    }

    package var slots: SlotSet { ranges.slots }

    /// The command with which the source begins the migration. The target passes it on to its replicas.
    var beginning: [String] {
        ["CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", source?.description ?? "", "NAME", "\(name)", "SLOTSRANGE"]
            + ranges.words
    }

    package var progress: Progress { state.withLock { $0 } }
    package var current: SlotMigrationState { progress.state }

    func update(_ body: (inout Progress) -> Void) { state.withLock { body(&$0) } }

    /// Changes the state, unless the migration has ended.
    ///
    /// - Returns: whether it was changed.
    @discardableResult
    func move(to next: SlotMigrationState, _ message: String = "") -> Bool {
        let now = Clock.steadyMilliseconds()
        return state.withLock { progress in
            guard !progress.state.isFinal, progress.state != next else { return false }
            (progress.state, progress.message, progress.updatedAt) = (next, message, now)
            return true
        }
    }

    /// Notes a failure on the target, unless the import has not begun or has ended, or the source has granted the slots
    /// and `evenIfGranted` is false.
    ///
    /// - Returns: the worker that must clean up; nil if nothing was changed.
    func abandon(_ message: String, evenIfGranted: Bool) -> Int? {
        let now = Clock.steadyMilliseconds()
        return state.withLock { progress in
            guard !progress.state.isFinal, progress.state != .cleansUp, evenIfGranted || progress.state != .isGranted,
                let importer = progress.importer
            else { return nil }
            (progress.state, progress.message, progress.updatedAt) = (.cleansUp, message, now)
            return importer
        }
    }

    func noteSignOfLife() {
        let now = Clock.steadyMilliseconds()
        state.withLock { $0.heardAt = now }
    }

    /// For log lines.
    var description: String { "Slot migration \(name) (\(isExport ? "export" : "import") of \(slots))" }

    package func write(to reply: ReplyBuffer) {
        let progress = progress
        let nodes = [("target_node", target), ("source_node", source)].compactMap { name, id in id.map { (name, $0) } }
        reply.map(10 + nodes.count)
        func write(_ name: String, _ text: String) {
            reply.bulk(name)
            reply.bulk(text)
        }
        func write(_ name: String, _ number: Int64) {
            reply.bulk(name)
            reply.integer(number)
        }
        write("name", name.description)
        write("operation", isExport ? "EXPORT" : "IMPORT")
        write("slot_ranges", ranges.description)
        for (name, id) in nodes { write(name, id.description) }
        write("create_time", Clock.unixMilliseconds(ofSteady: createdAt) / 1000)
        write("last_update_time", Clock.unixMilliseconds(ofSteady: progress.updatedAt) / 1000)
        write("last_ack_time", Clock.unixMilliseconds(ofSteady: progress.heardAt) / 1000)
        write("state", progress.state.rawValue)
        write("message", progress.message)
        write("cow_size", Int64(progress.copiedByteCount))
        write("remaining_repl_size", Int64(progress.unsentByteCount))
    }
}
