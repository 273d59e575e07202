// A replica follows the slot migrations to its primary. Their keys arrive like all others, but clients must not see them
// before the primary owns the slots.

package import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
internal import ApusStorage
internal import Synchronization

extension SlotMigrations {
    /// Tells replicas that run Redis the state of a migration. If one of them is promoted, it then deletes the keys of
    /// the slots that it does not own. Partitions are locked.
    func tellRedisReplicas(of migration: SlotMigration) {
        guard cluster?.redisMembers.withLock({ $0.wantNotices }) == true, let source = migration.source,
            let target = migration.target
        else { return }
        let notice = MigrationNotice(
            name: migration.name,
            from: source,
            to: target,
            isExport: migration.isExport,
            migration.current,
            migration.ranges
        )
        storage.changeLog.append(words: notice.command)
    }

    /// Hides the keys of slots that the primary is importing. Some of them may have arrived already. Thread: the first
    /// worker's, while no command is running.
    package func track(_ migration: SlotMigration, _ executor: Executor) {
        add(migration, limit: storage.configuration.withLock { $0.slotMigrationLogLength })
        noteKeys(.present, of: migration)
        executor.withPartitions(core.partitions.all) {
            for slot in migration.slots { executor.call.keyspace(ofSlot: slot).hide(slot) }
        }
    }

    package func endTracking(
        _ result: SlotMigrationResult,
        _ executor: Executor,
        then next: @escaping @Sendable () -> Void
    ) {
        guard let migration = tracked(result.name) else { return next() }
        endTracking(migration, result.state, result.message, executor, then: next)
    }

    /// Ends a migration to the primary. If it has failed, the keys are deleted.
    private func endTracking(
        _ migration: SlotMigration,
        _ result: SlotMigrationState,
        _ message: String,
        _ executor: Executor,
        then next: @escaping @Sendable () -> Void = {}
    ) {
        guard migration.move(to: result, message) else { return next() }
        let reveal: @Sendable (Executor) -> Void = { executor in
            executor.withPartitions(executor.core.partitions.all) {
                for slot in migration.slots { executor.call.keyspace(ofSlot: slot).reveal(slot) }
            }
            next()
        }
        // `dropKeys` skips slots that this node or its primary owns.
        if result == .succeeded { reveal(executor) } else { core.dropKeys(of: migration.slots, log, then: reveal) }
    }

    /// Ends the migrations to the former primary, after this node has become a primary. Thread: the first worker's.
    func endTracking(_ executor: Executor) {
        guard let map = core.conditions.current.slotMap, map.isPrimary else { return }
        // The former primary may have failed before it could delete the keys that it had given away.
        let given = SlotSet(takePrimaryExport().filter { map.owner(of: $0) != nil && !map.holds($0) })
        if !given.isEmpty { core.dropKeys(of: given, log) }
        for migration in all where migration.current == .followsPrimary {
            let isOwned = migration.slots.allSatisfy(map.isMine)
            endTracking(migration, isOwned ? .succeeded : .failed, isOwned ? "" : "The primary has failed", executor)
            storage.changeLog.append(words: migration.end)  // Other replicas of the former primary hide the slots, too.
        }
    }
}

extension SlotMigration {
    /// A migration to the primary of this node, as announced in the replication stream.
    package convenience init(tracking name: NodeID, _ ranges: SlotRanges) {
        self.init(name: name, isExport: false, ranges, from: nil, to: nil, .followsPrimary)
    }

    /// The migration as the value of an auxiliary field in an RDB file: `name 0-10 20-30`.
    var fact: String { "\(name) \(ranges)" }

    convenience init?(fact: String) {
        let words = fact.split(separator: " ")
        guard let name = words.first.flatMap({ NodeID(String($0)) }), let ranges = SlotRanges(words.dropFirst()) else {
            return nil
        }
        self.init(tracking: name, ranges)
    }
}
