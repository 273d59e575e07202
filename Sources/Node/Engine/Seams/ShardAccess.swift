// All that a floor above may do with this node's keys outside of a command: lock, admit, read, apply and record.

package import ApusCluster
package import ApusCommands
package import ApusKeyspace
package import ApusPersistence
package import ApusProtocol
internal import Synchronization

/// Memory: does not keep the executor alive. Thread: the worker's.
package struct ShardAccess {
    @safe unowned(unsafe) let executor: Executor

    package init(_ executor: Executor) { self.executor = executor }

    // MARK: The node

    package var partitions: Partitions { executor.core.partitions }
    package var slotMap: SlotMap? { executor.slotMap }
    /// That of the data of this node.
    package var placement: Placement { executor.placement }
    package var reply: ReplyBuffer { executor.reply }
    /// In steady milliseconds.
    package var now: Int64 { executor.now }
    /// The time by which keys expire, in Unix milliseconds.
    package var unixTime: Int64 { executor.call.now }
    package var payloadVersion: RDBVersion { executor.payloadVersion }
    package var hasOlderMember: Bool { executor.hasOlderMember }
    package var readingRules: RDBReadingRules { executor.readingRules }
    /// Grows with each change of the configuration.
    package var settingsChangeCount: Int { executor.settingsChangeCount }
    package var hasWriteQuorum: Bool { executor.settings.notesUseOfData }
    package var isOutOfMemory: Bool { executor.isOutOfMemory }
    /// The databases that are caches now.
    package var caches: DatabaseMask { executor.adopted.caches }
    /// Whether the disk has failed, so that a reply would not wait until the changes before it are safe.
    package var hasUnsavedChanges: Bool { executor.host.hasUnsavedChanges }
    /// Since when the request that is being admitted has waited, in steady milliseconds.
    package var waitStart: Int64 { executor.frame.waitStart ?? now }
    /// When the request that is being admitted has waited long enough for its keys, in steady milliseconds.
    package var lockDeadline: Int64 { waitStart + executor.settings.lockTimeoutMilliseconds }
    /// Why this node cannot speak for its shard; nil if it can.
    package var authorityRefusal: CommandRefusal? { executor.adopted.authorityRefusal }

    package func refusalOfWrites(for session: Session) -> CommandRefusal? {
        executor.adopted.refusalOfWrites(for: session)
    }

    /// Returns the limit of a full database for which one of the commands needs memory.
    package func fullDatabase(among statements: [Statement], for session: Session) -> DatabaseLimit? {
        guard executor.settings.limitsDatabases else { return nil }
        let part = TransactionPart(statements, remote: [], keys: [], flags: [])
        var work = WorkUnit(.part(part), TransactionCommands.exec, of: session)
        work.fullDatabases = executor.databaseLimiter.fullDatabases(for: session)
        return executor.databaseLimiter.limit(against: work)
    }

    /// Adopts changed conditions.
    package func confirmConditions() { executor.confirmConditions() }

    // MARK: Commands

    /// Finds a command by its original name, whatever `rename-command` says.
    package func command(recordedAs arguments: Arguments, for session: Session? = nil) -> Command? {
        (session.map(executor.table) ?? executor.core.table).command(recordedAs: arguments)
    }

    /// Returns the flags of a call. The header of a script can change them.
    package func flags(of command: Command, _ arguments: Arguments) -> CommandFlags {
        executor.script(of: command, arguments)?.admissionFlags(of: command) ?? command.flags
    }

    package func partitions(of command: Command, _ arguments: Arguments, in database: Int) -> PartitionSet {
        executor.reachablePartitions(of: command, arguments, in: database)
    }

    /// Visits each command with its database.
    package func forEachCall(of work: WorkUnit, _ visit: (Command, Arguments, Int) -> Void) {
        work.forEachCall(on: executor, visit)
    }

    /// See `Executor.refusal(ofPlacement:)`.
    package func refusal(ofPlacement arguments: Arguments) -> String? { executor.refusal(ofPlacement: arguments) }

    /// See `ChangeRecorder.advanceTime`.
    package func advanceTime() { executor.recorder?.advanceTime() }

    /// A script reaches the slots of its keys, until one of its runs has used another.
    package func reach(of command: Command, _ arguments: Arguments) -> KeyReach {
        switch command.scope {
        case .script:
            let usesOtherSlots = executor.script(of: command, arguments)?.program.usesOtherSlots.load(
                ordering: .relaxed
            )
            return usesOtherSlots == true || command.allKeyPositions(in: arguments).isEmpty ? .everything : .slotsOfKeys
        case .slot(let position):
            let slot = position < arguments.count ? parseInteger(arguments[position]) ?? -1 : -1
            return slot >= 0 && slot < slotCount ? .slot(Int(slot)) : .none
        case .keysAndBeyond(let reachesBeyond) where reachesBeyond(arguments):
            return slotMap?.ownsAllSlots == true ? .everything : .slotsOfKeys
        case .keysAndCompanions(let reachesBeyond): return reachesBeyond(arguments, partitions) ? .slotsOfKeys : .none
        default:
            if command.needsAllShards, !command.flags.isDisjoint(with: [.write, .readonly]) { return .everything }
            return command.traits.contains(.hasCursorAsKey) ? .slotsOfKeys : .none
        }
    }

    // MARK: Locking and admission

    /// Returns false if a partition is busy.
    package func lock(_ partitions: PartitionSet, for session: Session) -> Bool {
        !executor.isStalled && executor.tryLock(partitions, for: session)
    }

    /// Locks `partitions`, and admits a part of a transaction in the same steps as an EXEC.
    ///
    /// - Parameters:
    ///   - isOtherFull: whether another shard that the commands change has no memory left.
    ///   - confirm: throws unless this node serves the keys.
    package func admit<Failure>(
        _ part: TransactionPart,
        in partitions: PartitionSet,
        for session: Session,
        isOtherFull: Bool,
        confirm: () throws(Failure) -> Void
    ) throws(Failure) -> Verdict {
        var work = WorkUnit(.part(part), TransactionCommands.exec, of: session)
        session.isPostponedToBlock = part.statements.count == 1 && part.flags.contains(.blocking)
        let verdict = executor.admission.verdictBeforeLocking(on: work)
        guard case .run = verdict else { return verdict }
        guard lock(partitions, for: session) else { return .postpone(.busy) }
        work.isOutOfMemory = executor.isShortOfMemory && !executor.makeRoom() || isOtherFull
        if executor.settings.limitsDatabases { _ = executor.databaseLimiter.makeRoom(for: work) }
        guard lock(partitions, for: session) else { return .postpone(.busy) }
        // The entry node of a script decides whether a call may be refused (`fullDatabase`).
        if executor.settings.limitsDatabases, !part.isTentative {
            work.fullDatabases = executor.databaseLimiter.fullDatabases(for: session)
        }
        executor.noteDatabases(of: part)
        if session.isApplier {
            executor.standby.beginBatch()
        } else if part.statements.first?.command.traits.contains(.beginsBatch) == true {
            return .refuse(CommandRefusal(.noPermission, "ERR Only a standby itself sends this command"))
        }
        try confirm()
        return executor.admission.verdict(on: work)
    }

    /// Returns why work must wait that was admitted before, and that nothing may refuse any more.
    package func postponement(ofAdmitted statements: [Statement], writes: Bool) -> Postponement? {
        if let reason = executor.adopted.postponement(of: writes ? .write : .readonly, at: now) { return reason }
        // Only a command on the whole shard can meet keys that a long command has borrowed since.
        let isInTransit =
            executor.obstacles.contains(.inTransit)
            && statements.contains { executor.touchesTransit($0.command, $0.words.arguments, in: $0.database) }
        return isInTransit ? .busy : nil
    }

    /// Lets the blocked commands try again that a guard has kept from keys of the locked partitions.
    package func keysDidBecomeFree() { executor.resumeDeferred() }

    // MARK: Keys

    package func withKey<Result>(_ name: KeyName, _ body: (Key) -> Result) -> Result {
        name.bytes.withBytes { body(partitions.key($0, in: name.database)) }
    }

    /// Returns nil if the key does not exist.
    ///
    /// - Parameter isUse: whether the look-up counts for eviction and OBJECT IDLETIME.
    package func withEntry<Result>(_ name: KeyName, isUse: Bool = false, _ body: (Entry, Keyspace) -> Result) -> Result?
    {
        withKey(name) { key in
            let keyspace = executor.call.keyspace(of: key)
            return keyspace.lookUp(key, in: name.database, touching: isUse && executor.call.notesAccess).map {
                body($0, keyspace)
            }
        }
    }

    /// Like `withEntry`, but the value may be cold, and must not be read.
    package func withKeyEntry<Result>(_ name: KeyName, _ body: (Entry, Keyspace) -> Result) -> Result? {
        withKey(name) { key in
            let keyspace = executor.call.keyspace(of: key)
            return keyspace.lookUpKey(key, in: name.database).map { body($0, keyspace) }
        }
    }

    package func contains(_ name: KeyName) -> Bool {
        withKey(name) { executor.call.keyspace(of: $0).contains($0, in: name.database) }
    }

    /// Lends a key to `body`, in which no key expires. No client, replica or file learns of a change.
    package func withRawKey(_ name: KeyName, _ body: (Key, Keyspace) -> Void) {
        withKey(name) { key in
            let keyspace = executor.call.keyspace(of: key)
            keyspace.withLazyExpiry(.ignore) {
                executor.preserve(key, in: name.database)
                body(key, keyspace)
            }
        }
    }

    /// Notes for a tracking session that it has read a key outside of a command.
    package func track(_ name: KeyName, for session: Session) {
        guard session.tracking?.remembersKeys == true else { return }
        withKey(name) { executor.tracker.remember($0, for: session.sessionAddress) }
    }

    /// Tells a tracking session to forget keys that another session has read for it.
    package func invalidate(_ keys: [[UInt8]], for session: Session) {
        if session.tracking?.remembersKeys == true, !keys.isEmpty { session.router?.track(.invalidated(keys)) }
    }

    /// Lets indexes read a key again after a raw change.
    package func reindex(_ key: Key, in database: Int) {
        if executor.observers(of: key).hasFeatures { executor.report(.written, of: key, database: database) }
    }

    // MARK: Watches

    /// `unwatch` must follow.
    package func watch(_ keys: [KeyName]) -> Watch {
        let items = keys.map {
            Watch.Item(key: $0, partition: partitions.partition(ofSlot: placement.slot(of: $0)), wasThere: contains($0))
        }
        let watch = Watch(items: items)
        executor.register(watch)
        return watch
    }

    package func isIntact(_ watch: Watch) -> Bool { !watch.isBroken && !executor.hasExpired(watch) }
    package func unwatch(_ watch: Watch) { executor.unlist(.watch(watch)) }
}
