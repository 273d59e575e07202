// A shard's side of two-phase commit: takes the steps that one remote session brings, and makes the checks that they
// share. The home is a participant, too, and also decides.

internal import ApusCluster
internal import ApusCommands
package import ApusEngine
internal import ApusKeyspace
package import ApusProtocol

/// Memory: the router of the session owns it. Thread: the worker's.
package final class Participant {
    @safe unowned(unsafe) let session: Session
    let shard: ShardAccess
    let table: TransactionTable
    /// The last attempt for which the session has locked keys.
    var attempt: TransactionID?
    /// The last intent that the session has logged. Its vote has waited for the write quorum of these settings.
    private var loggedIntent: (id: TransactionID, settingsChangeCount: Int)?
    var readSet: ReadSet?
    var openAttempt: OpenAttempt?
    /// When the present step first had to wait, in steady milliseconds.
    private var waitStart: Int64?
    /// Whether any wait of the present step was for a pause. A wait for a partition may follow the pause.
    private(set) var hasMetPause = false
    /// The keys that the present step has admitted.
    private var admittedKeys: [KeyName] = []

    /// A step waits at most this long for something that usually ends at once, while other shards hold locks for it.
    private static let shortWaitMilliseconds: Int64 = 100

    package init(_ session: Session, _ shard: ShardAccess, _ table: TransactionTable) {
        self.session = session
        self.shard = shard
        self.table = table
    }

    /// Takes the step in a request of the session.
    package func handle(_ request: Arguments) -> RequestHandling {
        do {
            guard let step = try Step(request) else { return .unknown }
            return .handled(shard.perform(request, for: session) { answer(step) })
        } catch {
            return .handled(.closes)
        }
    }

    /// The session has ended.
    package func close() {
        endReadSet()
        closeAttempt()
        if let attempt { table.orphan(attempt, at: shard.now) }
    }

    private func answer(_ step: Step) -> Postponement? {
        defer { admittedKeys = [] }
        let reply = shard.reply
        let mark = reply.mark
        reply.array(2)
        let start = reply.mark
        if openAttempt?.hasUsedCaches == true { shard.noteUseOfCaches() }
        defer { if shard.hasUsedCaches { openAttempt?.hasUsedCaches = true } }
        switch Result(catching: { () throws(StepError) in try take(step) }) {
        case .success(let answer), .failure(.answer(let answer)):
            (waitStart, hasMetPause) = (nil, false)
            if reply.mark == start { reply.array(0) }
            answer.write(to: reply)
            if !step.isAnswered { reply.rewind(to: mark) } else if answer.dependsOnData { shard.noteUseOfData() }
            return nil
        case .failure(.wait(let reason)):
            assert(reply.mark == start, "a step that waits has run no command")
            waitStart = waitStart ?? shard.now
            if reason == .pause { hasMetPause = true }
            return reason
        }
    }

    private func take(_ step: Step) throws(StepError) -> StepAnswer {
        switch step {
        case .greet: table.greeting(under: try requirePrimary(), at: shard.now)
        case .prepare(let request): try prepare(request)
        case .decide(let request): try decide(request)
        case .commit(let request): try commit(request)
        case .confirm(let commits): try confirm(commits)
        case .resolve(let id, let homeSlot): try resolve(id, homeSlot: homeSlot)
        case .abort(let id, _): try abort(id)
        case .forget(let id, _): try forget(id)
        case .tentative(let step): try take(step)
        case .run(let step): try take(step)
        }
    }

    var hasWaitedLong: Bool { shard.now - (waitStart ?? shard.now) >= Self.shortWaitMilliseconds }
    var hasWaitedForPause: Bool { hasWaitedLong && hasMetPause }

    // MARK: The node

    @discardableResult
    func requirePrimary() throws(StepError) -> SlotMap {
        if let refusal = shard.authorityRefusal { throw .refused(refusal) }
        guard let map = shard.slotMap else { preconditionFailure("a primary has a slot map") }
        return map
    }

    /// Throws if no record may be logged now. Waiting would hold up the session's reads.
    func requireLog() throws(StepError) {
        try requirePrimary()
        if shard.postponement(ofAdmitted: [], writes: true) != nil { throw .later("its writes are paused") }
    }

    /// Throws if an answer would leave although a restart can take its facts back.
    func requireDisk() throws(StepError) {
        if shard.hasUnsavedChanges { throw .later("its append-only file cannot be written") }
    }

    func lock(_ partitions: PartitionSet) throws(StepError) {
        guard shard.lock(partitions, for: session) else { throw .wait(.busy) }
    }

    func log(_ record: @autoclosure () -> Record) { shard.log(record().encoded) }

    func log(intent: Intent) {
        log(.intent(intent))
        loggedIntent = (intent.id, shard.settingsChangeCount)
    }

    /// Whether the present write quorum has the intent. A quorum that was switched on or raised after the vote may lack it.
    func quorumHasIntent(_ id: TransactionID) -> Bool {
        shard.hasWriteQuorum && loggedIntent?.id == id && loggedIntent?.settingsChangeCount == shard.settingsChangeCount
    }

    // MARK: A subtransaction

    /// Locks the partitions of a subtransaction, and checks that its commands may run here now.
    func admit(_ work: ShardWork, adding flags: CommandFlags = [], isOtherFull: Bool = false) throws(StepError)
        -> SlotMap
    {
        let verdict = try shard.admit(
            work.part(adding: flags),
            in: work.partitions,
            for: session,
            isOtherFull: isOtherFull
        ) { () throws(StepError) in
            try checkOwnership(of: work, by: requirePrimary())
        }
        switch verdict {
        case .run, .runUnlocked:
            admittedKeys = work.keys
            // The commit cannot fail, so this check comes before the vote.
            if let first = work.statements.first, first.command.traits.contains(.changesPlacement) {
                if let text = shard.refusal(ofPlacement: first.words.arguments) { throw .answer(.refused(text)) }
                // A standby changes its placement between two steps of the feed, when the databases must be empty.
                shard.advanceTime()
            }
            return try requirePrimary()
        case .postpone(let reason): throw .wait(reason)
        case .refuse(let refusal): throw .refused(refusal)
        }
    }

    func waitForLocks(of work: ShardWork, waits: Bool = true) throws(StepError) {
        guard table.isActive else { return }
        try require(table.admit(work.locks, for: session.sessionAddress, waits: waits, at: shard.now), waits: waits)
    }

    /// Throws unless the step has got its keys.
    func require(_ result: TransactionTable.LockResult, waits: Bool) throws(StepError) {
        switch result {
        case .admitted: break
        case .blocked:
            if waitStart == nil { table.noteWait(among: admittedKeys, shard) }
            throw waits ? .wait(.lock) : .answer(.conflict)
        case .blockedByRun: throw hasWaitedLong ? .answer(.conflict) : .wait(.busy)
        case .stuck(let blocker):
            throw blocker.busyText.map { .answer(.refused($0)) } ?? .later(blocker.reason(on: shard))
        case .closed: throw .later("its slot is moving")
        }
    }

    /// Throws if the subtransaction has watches, and one of their keys has changed.
    func checkWatches(of subtransaction: Subtransaction) throws(StepError) {
        guard subtransaction.isWatched,
            session.watches.isEmpty || !session.watches.allSatisfy(shard.isIntact)
        else { return }
        throw .answer(.brokenWatch)
    }

    /// Throws unless the entry node has rightly asked only this shard for all keys of a database.
    private func checkOwnership(ofDatabases databases: DatabaseMask, _ expected: SlotDigest, by map: SlotMap)
        throws(StepError)
    {
        guard let (database, slot) = shard.placement.singleShard(among: databases),
            expected == SlotDigest(databaseSlot: slot)
        else { throw .later("the nodes do not agree on their slots yet") }
        guard !map.servesHere(slot) else { return }
        guard let target = map.migrationTarget(of: slot).flatMap(map.member) else { throw .later("its slot is moving") }
        throw .answer(.departed([KeyName(anyIn: database)], to: target.id))
    }

    private func checkOwnership(of work: ShardWork, by map: SlotMap) throws(StepError) {
        if map.hasWaitingSlots,
            work.locks.hasAllSlots || work.locks.slots.contains(where: map.waitsForHandOver)
        {
            throw .wait(.busy)
        }
        if let expected = work.subtransaction.expectedSlots, expected != map.servedSlots {
            try checkOwnership(ofDatabases: work.locks.wholeDatabases, expected, by: map)
        }
        // A change of a watched key may have happened elsewhere.
        if work.subtransaction.isWatched,
            session.watchedKeys.contains(where: { !map.servesHere(shard.placement.slot(of: $0)) })
        {
            throw .answer(.brokenWatch)
        }
        guard !work.locks.slots.allSatisfy(map.servesHere) else { return }
        let imports = Set(work.subtransaction.imports)
        var departed: [NodeIndex: [KeyName]] = [:]
        for name in work.keys {
            guard case let slot = shard.placement.slot(of: name), !map.servesHere(slot) else { continue }
            if imports.contains(name), map.importSource(of: slot) != nil { continue }
            guard map.isMine(slot), let target = map.migrationTarget(of: slot) else {
                throw .later("its slot is moving")
            }
            if !shard.contains(name) { departed[target, default: []].append(name) }
        }
        guard let (target, keys) = departed.min(by: { $0.key < $1.key }) else { return }
        throw map.member(target).map { .answer(.departed(keys, to: $0.id)) } ?? .later("its slot is moving")
    }
}

extension StepAnswer {
    /// Whether it must wait for the write quorum.
    fileprivate var dependsOnData: Bool {
        switch self {
        // The vote that follows a call waits in its place.
        case .term, .conflict, .later, .refused, .ran, .outOfMemory, .fullDatabase: false
        // The answer to `confirm` waits in its place.
        case .committedEarly: false
        default: true
        }
    }
}
