// Passes the changes of commands to a recorder, while the partitions are still locked.

public import ApusCommands
internal import ApusKeyspace
public import ApusProtocol

/// Receives all changes of the data as commands. The server's recorder is `ChangeLog`.
public protocol ChangeRecorder: AnyObject, Sendable {
    /// Records effects that must be applied as a whole, such as those of one command or transaction. They are valid
    /// only during the call.
    ///
    /// The partitions of the keys are still locked, so the calls about one key come in the order of its changes.
    /// Several workers may call this function at the same time, for keys of different partitions.
    func record(_ effects: Effects)

    /// Like `record`, for changes of caches, for which the replies about other databases need not wait.
    func record(ofCaches effects: Effects)

    /// The workers that send changes to replicas, as bits. They are woken when partitions are unlocked after changes.
    /// Bit 0 also stands for worker 64, and so on.
    var readingWorkers: UInt64 { get }

    /// Sees the argument of each PING of the primary.
    func follow(record: Bytes)

    /// A command empties a database. A restore must be able to stop just before it.
    func willRecordFlush()

    /// The later changes must have a later time in the archive than all earlier ones.
    func advanceTime()

    /// The data of a replica have got a change that did not come from its primary.
    func noteLocalChange()

    /// Whether past times can be restored from the changes and a snapshot.
    var isArchived: Bool { get }

    var isMovingSlots: Bool { get }
    /// If a recorded command names keys of several slots, returns those that it changes in moving slots.
    func movingKeys(ofSpanning command: Bytes, in database: Int) -> [KeyName]
}

extension ChangeRecorder {
    public func record(ofCaches effects: Effects) { record(effects) }
    public var readingWorkers: UInt64 { 0 }
    public func follow(record: Bytes) {}
    public func willRecordFlush() {}
    public func advanceTime() {}
    public func noteLocalChange() {}
    public var isArchived: Bool { false }
    public var isMovingSlots: Bool { false }
    public func movingKeys(ofSpanning command: Bytes, in database: Int) -> [KeyName] { [] }
}

extension Executor {
    /// Sends all later changes to `recorder`, or to no recorder if it is nil. No command may be running.
    public func setRecorder(_ recorder: (any ChangeRecorder)?) {
        // While all partitions are locked, no command can change anything.
        withPartitions(core.partitions.all) { record(to: recorder) }
    }

    /// Like `setRecorder`, but all partitions must already be locked.
    public func record(to recorder: (any ChangeRecorder)?) {
        core.conditions.change { $0.recorder = recorder }
        for observers in core.observers { observers.isRecorded = recorder != nil }
        confirmConditions()
    }

    /// Whether the call must report changes even if no locked partition needs them (`KeyObservers.areNeeded`).
    var reportsAllChanges: Bool {
        settings.recordsChanges || recorder != nil || adopted.isBroadcasting || adopted.isWritableReplica
            || adopted.agePeriod != nil
    }

    /// Records the changes of the command that has just run. Those of a transaction or script are recorded together at
    /// its end.
    @inline(never)
    func log() {
        call.concludeEffects()
        if let overlay = frame.overlay, let effects = call.effects { overlay.divert(effects) }
        if !call.command.keyRange.isSingle, let recorder, recorder.isMovingSlots, frame.tentative?.keepsDrafts != true,
            let effects = call.effects
        {
            recorder.addResults(to: effects, on: self)
        }
        if !isInTransaction { recordEffects() }
    }

    /// Passes the changes since the last call to the recorder.
    func recordEffects() {
        guard let recorder, let effects = call.effects else { return }
        if !effects.isEmpty {
            if adopted.isWritableReplica, effects.hasChange { recorder.noteLocalChange() }
            if areOnlyOfCaches(effects) { recorder.record(ofCaches: effects) } else { recorder.record(effects) }
            notices.noteRecording()
            frame.noteRecording()
        }
        effects.removeAll()
    }

    /// Applies the argument of a PING of the primary or of the append-only file, if it is the record of a `KeyGuard`.
    func follow(record bytes: Bytes) throws(CommandError) {
        if isFollowing { recorder?.follow(record: bytes) }
        if let rule = PlacementRule(record: bytes) { return try follow(rule) }
        if StandbyRecord.isOne(bytes) { return try standby.follow(record: bytes) }
        guard isClusterEnabled, origin.importMap == nil else { return }
        for keyGuard in core.keyGuards {
            if try keyGuard.replay(bytes, at: now) { return call.propagate("PING", bytes) }
        }
    }
}
