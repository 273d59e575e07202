// Runs a step of a transaction across shards for a remote session, and makes the checks that the steps share.
//
// A step is no command. So it makes the checks of the admission itself, for all its commands at once, as EXEC does.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

/// Ends a step before it has changed anything.
enum StepError: Error {
    case answer(StepAnswer)
    case wait(Postponement)

    static func later(_ reason: String) -> StepError { .answer(.later(reason, isError: false)) }
}

extension Executor {
    /// Returns nil if the request is no step.
    @inline(never)
    func runStep(_ arguments: Arguments, _ session: Session) -> Interruption?? {
        let step: Step
        do {
            guard let parsed = try Step(arguments) else { return .none }
            step = parsed
        } catch {
            return .some(.closes)
        }
        settle()
        let mark = reply.mark
        frame.beginReply(at: mark)
        reply.array(2)
        let (start, answer) = (reply.mark, Result { () throws(StepError) in try take(step, session) })
        call.restore(TransactionCommands.exec, arguments)
        switch answer {
        case .success(let answer), .failure(.answer(let answer)):
            if reply.mark == start { reply.array(0) }
            answer.write(to: reply)
            if !step.isAnswered { reply.rewind(to: mark) } else if answer.dependsOnData { frame.dataUse = .certain }
        case .failure(.wait(let reason)):
            reply.rewind(to: mark)
            // A look-up may have removed an expired key that clients wait for.
            if call.mustHandleWaits { serveReady() }
            return .postponed(reason)
        }
        recordEffects()
        session.lastCommand = TransactionCommands.exec
        if attend(session, since: mark, ticks: 0) { return .suspended }
        return .some(session.obstacles.contains(.killed) ? .closes : nil)
    }

    private func take(_ step: Step, _ session: Session) throws(StepError) -> StepAnswer {
        switch step {
        case .prepare, .decide: if let slow = adopted.slowScripts.first { return .refused(slow.busyText) }
        default: break
        }
        guard !isStalled else { throw .wait(.busy) }
        switch step {
        case .greet: return core.transactions.greeting(under: try requirePrimary(), at: now)
        case .prepare(let request): return try prepare(request, session)
        case .decide(let request): return try decide(request, session)
        case .commit(let request): return try commit(request, session)
        case .resolve(let id, let homeSlot): return try resolve(id, homeSlot: homeSlot)
        case .abort(let id, _): return try abort(id, session)
        case .forget(let id, _): return try forget(id, session)
        }
    }

    // MARK: The node

    /// Why this node cannot speak for its shard; nil if it can.
    var obstacleToSteps: StepAnswer? {
        if obstacles.contains(.loading) { return .later(Self.loadingText, isError: true) }
        guard let map = slotMap, map.isPrimary, obstacles.isDisjoint(with: [.readOnly, .stale, .staging]),
            !adopted.isChangingRole
        else { return .later("it has no primary", isError: false) }
        return map.health == .ok ? nil : .later("the cluster is down", isError: false)
    }

    @discardableResult
    func requirePrimary() throws(StepError) -> SlotMap {
        if let obstacle = obstacleToSteps { throw .answer(obstacle) }
        guard let map = slotMap else { preconditionFailure("a primary has a slot map") }
        return map
    }

    func waitForPause(of flags: CommandFlags) throws(StepError) {
        if let reason = adopted.postponement(of: flags, at: now) { throw .wait(reason) }
    }

    func lock(_ partitions: PartitionSet, _ session: Session) throws(StepError) {
        guard tryLock(partitions, for: session) else { throw .wait(.busy) }
    }

    // MARK: A subtransaction

    /// Locks the partitions of a subtransaction, and checks that its commands may run here now.
    func admit(_ work: ShardWork, _ session: Session, writes: Bool) throws(StepError) -> SlotMap {
        try lock(work.partitions, session)
        if isShortOfMemory {
            _ = makeRoom(for: TransactionCommands.exec, session)
            if !core.partitions.isShared { takeEverything() }
            try lock(work.partitions, session)
        }
        let map = try requirePrimary()
        try checkRights(to: work, session)
        try waitForPause(of: writes ? .write : .readonly)
        if obstacles.contains(.inTransit), isInTransit(work) {
            core.workspaces.noteWaitingCommand()
            throw .wait(core.workspaces.arePaused(at: now) ? .busy : .conditions)
        }
        try checkOwnership(of: work, session, by: map)
        return map
    }

    func refuseIfFull(_ work: ShardWork, isOtherFull: Bool = false) throws(StepError) {
        guard work.flags.contains(.denyoom), isOutOfMemory || isOtherFull else { return }
        throw .answer(.refused(CommandError.outOfMemory.message?.description ?? "OOM"))
    }

    private func checkRights(to work: ShardWork, _ session: Session) throws(StepError) {
        guard session.obstacles.contains(.restricted) || obstacles.contains(.refusesWrites) else { return }
        defer { call.database = session.database }
        for (command, item) in work.commands + work.checks {
            call.database = item.database
            if let refusal = access.accessRefusal(of: command, item.words.arguments, session, in: .toplevel) {
                throw .answer(.refused(refusal))
            }
            guard let refusal = adopted.refusal(of: command, session) else { continue }
            throw .answer(
                Redirect(refusal: refusal).map { .later($0.text, isError: $0.kind == .refused) } ?? .refused(refusal)
            )
        }
    }

    private func isInTransit(_ work: ShardWork) -> Bool {
        work.commands.contains { touchesTransit($0.command, $0.item.words.arguments) }
            || work.keys.contains { withKey($0) { observers(of: $0).transit.contains($0.hash) } }
    }

    private func checkOwnership(of work: ShardWork, _ session: Session, by map: SlotMap) throws(StepError) {
        if map.hasWaitingSlots,
            work.locks.isEverything || work.locks.slots.contains(where: map.waitsForHandOver)
        {
            throw .wait(.busy)
        }
        if let expected = work.subtransaction.expectedSlots, expected != map.servedSlots {
            throw .later("the nodes do not agree on their slots yet")
        }
        // A change of a watched key may have happened elsewhere.
        if work.subtransaction.isWatched,
            session.watchedKeys.contains(where: { !map.servesHere($0.bytes.withBytes { hashSlot(of: $0) }) })
        {
            throw .answer(.brokenWatch)
        }
        guard !work.locks.slots.allSatisfy(map.servesHere) else { return }
        let imports = Set(work.subtransaction.imports)
        var departed: [NodeIndex: [KeyName]] = [:]
        for name in work.keys where !map.servesHere(name.slot) {
            if imports.contains(name), map.importSource(of: name.slot) != nil { continue }
            guard map.isMine(name.slot), let target = map.migrationTarget(of: name.slot) else {
                throw .later("its slot is moving")
            }
            if withEntry(name, { _, _ in }) == nil { departed[target, default: []].append(name) }
        }
        guard let (target, keys) = departed.min(by: { $0.key < $1.key }) else { return }
        throw map.member(target).map { .answer(.departed(keys, to: $0.id)) } ?? .later("its slot is moving")
    }

    /// Throws if the subtransaction has watches, and one of their keys has changed.
    func checkWatches(of subtransaction: Subtransaction, _ session: Session) throws(StepError) {
        guard subtransaction.isWatched,
            session.watches.isEmpty || session.watches.contains(where: { $0.isBroken || hasExpired($0) })
        else { return }
        throw .answer(.brokenWatch)
    }

    // MARK: Keys and commands

    func withKey<Result>(_ name: KeyName, _ body: (Key) -> Result) -> Result {
        name.bytes.withBytes { body(core.partitions.key($0)) }
    }

    /// Returns nil if the key does not exist.
    func withEntry<Result>(_ name: KeyName, _ body: (Entry, Keyspace) -> Result) -> Result? {
        withKey(name) { key in
            let keyspace = call.keyspace(of: key)
            return keyspace.lookUp(key, in: name.database, touching: false).map { body($0, keyspace) }
        }
    }

    /// Runs commands as those of a transaction, and writes their replies as one array.
    ///
    /// - Parameter prepare: called before each command, and with nil after the last.
    func runSubtransaction(_ commands: [ShardWork.Item], _ session: Session, prepare: (ShardCommand?) -> Void) {
        let database = session.database
        frame.enterTransaction()
        reply.array(commands.count)
        for (command, item) in commands {
            prepare(item)
            (call.database, session.database) = (item.database, item.database)
            performInside(command, item.words.arguments, session)
            _ = frame.takePauseRequest()
        }
        prepare(nil)
        frame.leaveTransaction()
        (call.database, session.database) = (database, database)
    }
}

extension StepAnswer {
    /// Whether it must wait for the write quorum.
    fileprivate var dependsOnData: Bool {
        switch self {
        case .term, .conflict, .later, .refused: false
        default: true
        }
    }
}
