// Handles what a source of Apus tells the target of a slot migration besides the keys (`SourceNote`).

internal import ApusCluster
internal import ApusCommands
internal import ApusCoordination
internal import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension Worker {
    /// Called while `runImport` runs the note's command.
    package func receive(_ note: SourceNote, for current: SlotImport) {
        switch note {
        case .size(let byteCount):
            current.owesReason = true
            node.slotMigrations.checkRoom(for: byteCount, of: current.migration)
            // The commands that have arrived with the note must not run.
            if current.migration.hasEnded { executor.session?.obstacles.insert(.closing) }
        case .share(let share, let database):
            current.owesReason = true
            node.slotMigrations.checkRoom(for: share, in: database, of: current.migration, executor)
            if current.migration.hasEnded { executor.session?.obstacles.insert(.closing) }
        case .serves(let serves): current.doesSourceServe = serves
        case .time(let time): node.storage.logicalClock.observe(time)
        case .flushed(let database): current.migration.flushes.withLock { $0.noteSourceFlush(of: database) }
        case .library(let source): current.libraries.append(source)
        case .key(let name, let note): current.keyNotes.append((name, executor.call.database, note))
        }
    }

    /// Loads the source's libraries that this node lacks, except those that CLUSTER EVERYWHERE has deleted. No command
    /// may be running.
    func loadLibraries(of current: SlotImport) {
        let sources = exchange(&current.libraries, with: [])
        guard !sources.isEmpty, !current.migration.hasEnded else { return }
        let shared = node.sharedState.table.withLock { $0 }
        let failures = executor.libraries.addMissingLibraries(sources) { name in
            shared[SharedKey(.library, Array(name.utf8))].map { $0.value == nil } ?? false
        }
        for failure in failures {
            node.log.warning("\(current.migration.description): a library is not loaded: \(node.log.userData(failure))")
        }
    }

    /// Carries out the notes that need locked partitions. No command may be running.
    func applyNotes(of current: SlotImport) {
        let notes = exchange(&current.keyNotes, with: [])
        guard !current.migration.hasEnded else { return }
        for (name, database, note) in notes {
            name.withBytes { bytes in
                let key = core.partitions.key(bytes, in: database)
                guard current.migration.slots.contains(key.slot) else { return }
                executor.withPartitions(.only(core.partitions.partition(ofSlot: key.slot))) {
                    let keyspace = executor.call.keyspace(of: key)
                    guard let entry = keyspace.lookUpKey(key, in: database) else { return }
                    note.apply(to: entry, in: keyspace)
                }
            }
        }
    }
}
