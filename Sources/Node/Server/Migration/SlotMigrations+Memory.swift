// Keeps slot imports from evicting keys. An import fails instead, at one of three moments:
//
// 1. A source of Apus tells the size of the slots, and it exceeds `MemoryBudget.roomForMoves`.
// 2. The node reaches `maxmemory`, by the import or by its clients. Eviction waits until the hidden keys are deleted.
// 3. All keys have arrived, and have taken more than the memory that is really free.
//
// At the first and the last of these moments, it also fails for the limit of a database that cannot evict keys.
//
// A replica with a limit of its own cannot end an import of its primary. So its eviction waits for the result.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace

/// The memory of an import, as the target counts it.
struct ImportMemory: Sendable {
    enum Keys {
        case none
        /// Commands of the source are running, and may bring the first keys. Eviction waits, but the import goes on.
        case possible
        case present
    }

    /// The size of the slots; nil if the source has not told it.
    var neededByteCount: Int?
    /// `MemoryBudget.roomForMoves` when the import began; nil if there was no limit.
    var freeByteCount: Int?
    /// The parts of `neededByteCount` by database.
    var shares: [Int: Int] = [:]
    var keys = Keys.none

    /// The failure of an import that has begun.
    fileprivate var shortage: SlotMigrationFailure {
        let needed = neededByteCount.map { "the slots need \($0) bytes" } ?? "the source has not told the size"
        let free = freeByteCount.map { ", and \(max(0, $0)) bytes were free below maxmemory at the start" } ?? ""
        return SlotMigrationFailure("The target has too little memory left during the move: \(needed)\(free)")
    }
}

extension SlotMigration {
    /// Whether this node may have hidden keys of the migration, and may still delete them.
    var hasRevocableKeys: Bool {
        let progress = progress
        return progress.memory.keys != .none && !progress.state.isFinal && progress.state != .isGranted
    }
}

extension SlotMigrations {
    /// Must be called before the keys use memory.
    func noteKeys(_ keys: ImportMemory.Keys, of migration: SlotMigration) {
        migration.update { $0.memory.keys = keys }
        publishImportsWithKeys()
    }

    /// Ends an import whose slots do not fit.
    func checkRoom(for byteCount: Int, of migration: SlotMigration) {
        migration.update { $0.memory.neededByteCount = byteCount }
        publishImportsWithKeys()
        // The room is not known while removed values are freed. The later checks decide then.
        guard let room = core.memory.roomForMoves, byteCount > max(0, room), !core.memory.isFreeing else { return }
        let reason = "the slots need \(byteCount) bytes, and \(max(0, room)) bytes are free below maxmemory"
        abandonImport(migration, SlotMigrationFailure("The target has too little memory: \(reason)"))
    }

    /// Ends an import whose slots bring a database more bytes than it may take.
    func checkRoom(for share: DatabaseShare, in database: Int, of migration: SlotMigration, _ executor: Executor) {
        let limiter = executor.databaseLimiter
        guard
            let (limit, needed, free) = limiter.shortage(
                of: database,
                adding: share.byteCount,
                permanent: share.permanentByteCount
            )
        else { return migration.update { $0.memory.shares[database] = share.byteCount } }
        let amounts = needed > 0 ? "the slots need \(needed) bytes, and \(free) bytes are free" : "the slots do not fit"
        let reason = "in database \(database), \(amounts) below its database-maxmemory of \(limit.byteCount) bytes"
        abandonImport(migration, SlotMigrationFailure("The target has too little memory: \(reason)"))
    }

    /// Ends an import whose keys have taken too much memory. No command may be running.
    func checkRoomLeft(by migration: SlotMigration, _ executor: Executor) {
        let limiter = executor.databaseLimiter
        for database in limiter.limitedDatabases where limiter.shortage(of: database, adding: 0) != nil {
            var hasKeys = false
            executor.withPartitions(core.partitions.all) {
                hasKeys = migration.slots.contains {
                    executor.call.keyspace(ofSlot: $0).count(inSlot: $0, of: database) > 0
                }
            }
            if hasKeys { checkRoom(for: DatabaseShare(), in: database, of: migration, executor) }
        }
        let memory = migration.progress.memory
        guard memory.keys == .present, let room = core.memory.presentRoomForMoves, room < 0 else { return }
        if !executor.borrowRoom(-room, canBecomeCold: false) { abandonImport(migration, memory.shortage) }
    }

    /// Ends the newest import with keys, unless one is deleting its keys already. Returns false if no import has keys.
    func giveUpImportForMemory() -> Bool {
        let imports = publishImportsWithKeys()
        if !imports.contains(where: \.hasEnded),
            let newest = imports.first(where: { $0.progress.memory.keys == .present })
        {
            abandonImport(newest, newest.progress.memory.shortage)
        }
        return !imports.isEmpty
    }
}
