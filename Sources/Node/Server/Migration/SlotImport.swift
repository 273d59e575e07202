// The end of a slot migration on the target: it takes the slots, or deletes the keys. `SlotMigration` has all steps.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusStorage
internal import ApusSystem

/// The state of a connection that moves slots here. Thread: its worker's.
package final class SlotImport {
    let migration: SlotMigration
    /// Allows the source's commands to use the slots, and no others.
    let map: SlotMap
    /// Messages that are sent when the current commands have run.
    var messages: [SlotMigrationMessage] = []
    /// Notes that are applied when the current commands have run.
    var keyNotes: [(key: [UInt8], database: Int, note: KeyNote)] = []
    /// The source's libraries. They are loaded when all keys have arrived, so that a refused migration leaves none.
    var libraries: [[UInt8]] = []
    /// Whether the cluster state of the source is ok; nil if it has not told.
    var doesSourceServe: Bool?
    /// Whether the source must still be told the reason if the migration fails.
    var owesReason = false
    /// When this node asked the source for the slots, in milliseconds since boot. If the source grants them, it pauses
    /// writes for at least two seconds from then.
    var ownershipRequestTime: Int64 = 0
    /// The offset of the change log after the source's last change.
    var keysEnd: Int64 = 0
    /// Whether the source may be Redis.
    var usesProtocolOfRedis = false

    init(_ migration: SlotMigration) { (self.migration, map) = (migration, SlotMap(importing: migration.slots)) }
}

extension SlotMigrations {
    /// Asks the cluster's thread to win the slots that the source has offered.
    ///
    /// - Parameter readsEnd: until when reads of the slots may be answered, in milliseconds since boot.
    func accept(_ transfer: SlotTransfer, of migration: SlotMigration, readsEnd: Int64?) {
        cluster?.tell { [self] context in
            // FLUSHALL may have deleted the keys.
            guard migration.current == .isGranted else { return }
            let readsUntil = readsEnd.map { context.now + .milliseconds($0 - Clock.bootMilliseconds()) }
            do throws(ClusterError) {
                try context.state.accept(transfer, readsUntil: readsUntil, at: context.now)
            } catch {
                abandonImport(migration, SlotMigrationFailure(error.text), evenIfGranted: true)
            }
        }
    }

    /// Makes the keys of an accepted offer visible, or deletes them. Thread: the cluster's, after it has saved
    /// nodes.conf and published the slot map.
    func importDidEnd(_ transfer: SlotTransfer, isTaken: Bool) {
        guard let migration = all.first(where: { $0.name == transfer.name && !$0.isExport }) else {
            // This node has restarted. Its replicas may still hide the slots.
            return core.dropKeys(of: transfer.slots, log) { [storage] _ in
                storage.changeLog.append(words: SlotMigration.end(transfer.name, isTaken ? .succeeded : .failed))
            }
        }
        guard isTaken else { return abandonImport(migration, .cancelledOffer, evenIfGranted: true) }
        guard migration.current == .isGranted, migration.move(to: .succeeded) else { return }
        core.post(.perform { [self] in conclude(migration, $0) }, to: 0)
    }

    /// By the rules of Valkey: asks the cluster's thread to take the slots, and then makes their keys visible.
    ///
    /// - Parameter deadline: in milliseconds since boot.
    func takeSlots(of migration: SlotMigration, before deadline: Int64) {
        guard let cluster, let source = migration.source else { return }
        cluster.tell { [self] context in
            // FLUSHALL may have deleted the keys.
            guard migration.current == .isGranted else { return }
            guard Clock.bootMilliseconds() < deadline else {
                return abandonImport(migration, .silence, evenIfGranted: true)
            }
            do throws(ClusterError) {
                try context.state.take(migration.slots, from: source, at: context.now)
            } catch {
                return abandonImport(migration, SlotMigrationFailure(error.text), evenIfGranted: true)
            }
            migration.move(to: .succeeded)
            // The next request runs after nodes.conf was saved and the slot map was published.
            cluster.tell { [self] _ in core.post(.perform { [self] in conclude(migration, $0) }, to: 0) }
        }
    }

    /// Ends a migration to this node, and deletes the keys that it has brought. Does nothing if the migration has not
    /// begun or has ended, or if the source has granted the slots and `evenIfGranted` is false. Thread: any.
    func abandonImport(_ migration: SlotMigration, _ failure: SlotMigrationFailure, evenIfGranted: Bool = false) {
        guard let importer = migration.abandon(failure.message, evenIfGranted: evenIfGranted) else { return }
        // The source's commands must not run any more while the keys are deleted.
        core.post(
            .perform { [self] executor in
                closeSource(migration, executor)
                core.dropKeys(of: migration.slots, log) { [self] executor in
                    migration.move(to: .failed, failure.message)
                    conclude(migration, executor)
                }
            },
            to: importer
        )
    }

    /// Stops hiding the slots, and tells the replicas the result.
    private func conclude(_ migration: SlotMigration, _ executor: Executor) {
        executor.withPartitions(core.partitions.all) {
            for slot in migration.slots { executor.call.keyspace(ofSlot: slot).reveal(slot) }
            changes.removeImport(migration)
            storage.changeLog.append(words: migration.end)
            tellRedisReplicas(of: migration)
            storage.changeLog.migrationsDidChange(by: -1, executor)
        }
        executor.wakeReaders()
        let progress = migration.progress
        log.notice("\(migration.description): \(progress.state.rawValue). \(progress.message)")
    }
}

extension SlotMigration {
    /// Whether the source's commands must not run any more.
    var hasEnded: Bool { current.isFinal || current == .cleansUp }

    /// The command that tells the replicas of the target the result.
    var end: [String] {
        let progress = progress
        return Self.end(name, progress.state) + (progress.message.isEmpty ? [] : ["MESSAGE", progress.message])
    }

    static func end(_ name: NodeID, _ result: SlotMigrationState) -> [String] {
        ["CLUSTER", "SYNCSLOTS", "FINISH", "STATE", result.rawValue, "NAME", "\(name)"]
    }
}
