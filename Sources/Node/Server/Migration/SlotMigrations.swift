// All atomic slot migrations of a node: those that are running, and the log of those that have ended.

package import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// Thread: any.
package final class SlotMigrations: Sendable {
    private struct State {
        /// Newest first.
        var log: [SlotMigration] = []
        /// The exports whose threads are running.
        var exports: [SlotExport] = []
        /// The exports that begin when others have ended, oldest first.
        var waiting: [(migration: SlotMigration, request: SlotExportRequest)] = []
        /// The slots of the last export that a primary of Redis has announced to this replica.
        var primaryExport = SlotSet()
    }

    let replication: Replication
    /// Passes the changes of slots that are being moved to their exports.
    let changes: SlotChangeFeed
    package let tasks = MigrationTasks()
    /// Begins an import on a connection that this node has opened. Runs on a worker.
    let adoptSource: @Sendable (ImportConnection, SlotMigration, Executor) -> Void
    /// Closes the connection to the source of an import. Runs on the worker that has this connection.
    let closeSource: @Sendable (SlotMigration, Executor) -> Void
    private let state = Mutex(State())
    /// The limit for concurrent exports. Each export needs a thread and several descriptors.
    private static let greatestExportCount = 8

    init(
        _ replication: Replication,
        adoptSource: @escaping @Sendable (ImportConnection, SlotMigration, Executor) -> Void,
        closeSource: @escaping @Sendable (SlotMigration, Executor) -> Void
    ) {
        (self.replication, self.adoptSource, self.closeSource) = (replication, adoptSource, closeSource)
        changes = SlotChangeFeed(replication.core)
    }

    var storage: Storage { replication.storage }
    var core: Core { replication.core }
    var log: Log { replication.log }
    var cluster: ClusterPort? { replication.cluster }

    var isClusterUp: Bool { core.conditions.current.slotMap?.health == .ok }

    /// All migrations, newest first.
    package var all: [SlotMigration] { state.withLock { $0.log } }

    var isAnyRunning: Bool { state.withLock { $0.log.contains { !$0.current.isFinal } } }

    /// Returns the imports whose keys use memory, newest first, and tells the engine whether there are any.
    @discardableResult
    func publishImportsWithKeys() -> [SlotMigration] {
        state.withLock { state in
            let imports = state.log.filter(\.hasRevocableKeys)
            core.memory.mayHaveImports = !imports.isEmpty
            core.setIncomingBytes(
                byDatabase: imports.reduce([:]) { $0.merging($1.progress.memory.shares, uniquingKeysWith: +) }
            )
            return imports
        }
    }

    /// The slots that are being moved from this node, or to it.
    package func slots(isExport: Bool) -> SlotSet {
        var slots = SlotSet()
        for migration in all where migration.isExport == isExport && !migration.current.isFinal {
            slots.formUnion(migration.slots)
        }
        return slots
    }

    /// Refuses to move slots in another way while an atomic migration is running.
    package func requireNone() throws(ClusterError) {
        guard slots(isExport: false).isEmpty else { throw .importIsRunning }
        guard slots(isExport: true).isEmpty else { throw .exportIsRunning }
    }

    /// Adds a new migration. The log keeps the newest `limit`, and older ones that are still running.
    package func add(_ migration: SlotMigration, limit: Int) {
        state.withLock { state in
            state.log.insert(migration, at: 0)
            state.log = state.log.enumerated().filter { $0 < limit || !$1.current.isFinal }.map(\.element)
        }
    }

    /// The migrations to this node that are running.
    var imports: [SlotMigration] { all.filter { !$0.isExport && $0.source != nil && !$0.current.isFinal } }

    func tracked(_ name: NodeID) -> SlotMigration? { all.first { $0.name == name && $0.current == .followsPrimary } }

    /// Ends the records of migrations to the primary, because all data of this node are replaced.
    func forgetTracked() {
        for migration in all where migration.current == .followsPrimary {
            migration.move(to: .failed, "Data was replaced")
        }
    }

    package func notePrimaryExport(_ notice: MigrationNotice) {
        state.withLock { $0.primaryExport = notice.result == .failed ? SlotSet() : notice.ranges.slots }
    }

    func takePrimaryExport() -> SlotSet { state.withLock { exchange(&$0.primaryExport, with: SlotSet()) } }

    /// The running imports that are past `waitsForSource`, as values of auxiliary fields for an RDB file.
    var facts: [String] {
        all.filter { !$0.isExport && !$0.current.isFinal && $0.current != .waitsForSource }.map(\.fact)
    }

    // MARK: Exports

    package func export(_ request: SlotExportRequest, from source: NodeID, limit: Int) {
        var random = SystemRandomNumberGenerator()
        let migration = SlotMigration(
            name: .random(using: &random),
            isExport: true,
            request.ranges,
            from: source,
            to: request.target,
            .connecting
        )
        add(migration, limit: limit)
        state.withLock { $0.waiting.append((migration, request)) }
        startExports()
    }

    /// Starts an export at once, because its target waits on an open connection.
    func start(_ export: SlotExport) { state.withLock { if export.start() { $0.exports.append(export) } } }

    /// Adds a step of an export to the node's timeline.
    func record(_ kind: Incident.Kind, _ migration: SlotMigration) {
        guard let source = migration.source else { return }
        let text = kind == .stayed ? migration.progress.message : ""
        cluster?.record(Incident(kind, node: source, other: migration.target, slots: migration.slots, text: text))
    }

    func didEnd(_ export: SlotExport) {
        state.withLock { $0.exports.removeAll { $0 === export } }
        startExports()
    }

    private func startExports() {
        state.withLock { state in
            while state.exports.count < Self.greatestExportCount, !state.waiting.isEmpty {
                let (migration, request) = state.waiting.removeFirst()
                guard !migration.current.isFinal else { continue }
                let export = SlotExport(migration, request, self)
                if export.start() { state.exports.append(export) }
            }
        }
    }

    /// Ends all exports, except those whose target may already own the slots. Returns the number of cancelled exports.
    package func cancelExports() -> Int {
        let exports = all.filter { $0.isExport && !$0.current.isFinal && $0.current != .isGranted }
        for migration in exports { end(migration, .cancelled) }
        return exports.count
    }

    /// Ends an export, unless its target may already own the slots.
    func abandonExport(_ migration: SlotMigration, _ result: SlotMigrationState, _ failure: SlotMigrationFailure) {
        if migration.current != .isGranted { end(migration, result, failure.message) }
    }

    private func end(_ migration: SlotMigration, _ result: SlotMigrationState, _ message: String = "") {
        guard migration.move(to: result, message) else { return }
        state.withLock { $0.exports }.first { $0.migration === migration }?.events.post(.ended)
    }

    // MARK: Events that end migrations

    /// Passes changes to the exports. A flush ends the migrations of its slots, with the exception in
    /// MigrationFlushes.swift. Partitions are locked.
    func record(_ effects: Effects) {
        let (others, failed) = changes.record(effects)
        for change in others {
            switch change {
            case .everything(let slots): endFlushedMigrations { slots.contains(where: $0.slots.contains) }
            case .spreadDatabase:
                endFlushedMigrations { migration in
                    !core.partitions.placement.hasDatabase(in: migration.slots) || failed.contains { $0 === migration }
                }
            default: endExports(because: "The placement of the databases has changed") { _ in true }
            }
        }
    }

    /// Ends an import that lacks keys because of a flush. All changes of its source have run.
    func checkFlushes(of migration: SlotMigration) {
        migration.flushes.withLock { $0.noteLastChange() }
        if migration.flushes.withLock({ $0.hasLostKeys }) { endFlushedMigrations { $0 === migration } }
    }

    private func endExports(because message: String, where isAffected: (SlotMigration) -> Bool) {
        // Granted slots may have their new owner already.
        for migration in all where migration.isExport && migration.current != .isGranted && isAffected(migration) {
            end(migration, .failed, message)
        }
    }

    private func endFlushedMigrations(where isAffected: (SlotMigration) -> Bool) {
        let message = "Data was flushed"
        endExports(because: message, where: isAffected)
        for migration in imports where isAffected(migration) {
            abandonImport(migration, SlotMigrationFailure(message), evenIfGranted: true)
            cluster?.tell { $0.state.giveUpImport(migration.name) }
        }
    }

    /// Tells an export the result of its offer. After a restart, there is no export. Thread: the cluster's.
    func offerDidEnd(_ name: NodeID, isTaken: Bool) {
        state.withLock { $0.exports }.first { $0.migration.name == name }?.events.post(.offerDidEnd(isTaken: isTaken))
    }

    /// Called when a new slot map is published. Thread: the cluster's.
    func ownersDidChange(_ map: SlotMap) {
        for export in state.withLock({ $0.exports }) { export.events.post(.ownersDidChange(map)) }
        for migration in imports {
            guard let source = migration.source, !map.isPrimary || !map.isOwner(source, of: migration.slots) else {
                continue
            }
            abandonImport(migration, .lostSlots)
        }
    }
}

extension SlotMap {
    /// Whether the node with this id owns all of `slots`.
    func isOwner(_ id: NodeID, of slots: SlotSet) -> Bool {
        var known: NodeIndex?
        return slots.allSatisfy { slot in
            guard let owner = owner(of: slot) else { return false }
            if owner != known, endpoint(of: owner)?.id != id { return false }
            known = owner
            return true
        }
    }
}
