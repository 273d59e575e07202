// Admits and runs the commands of a script.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScripting
internal import Synchronization

extension ScriptRunner: ScriptHost {
    func runForScript(_ arguments: Arguments, version: UInt8) -> Bytes {
        guard let run else { preconditionFailure("the sandbox offers commands only to running scripts") }
        let executor = executor
        let reply = executor.reply
        reply.clear()
        reply.version = version
        guard let command = rules.command(for: arguments) else {
            return refuse(ScriptCallRules.unknownCommandText)
        }
        if let refusal = admit(command, arguments, run) ?? noteWrite(command, run) {
            guard executor.frame.tentative?.isAbandoned != true else {
                reply.null()
                return reply.unsent
            }
            executor.meter.countRefusal(of: command.index)
            return refuse(refusal)
        }
        executor.performInside(command, arguments, session)
        if let late = executor.frame.takeLateReply(), !complete(late) {
            return refuse("ERR The command has not replied in time")
        }
        return reply.hasOverflowed ? refuse(ScriptCallRules.largeReplyText) : reply.unsent
    }

    func permitsForScript(_ arguments: Arguments) -> Bool? {
        guard let command = rules.command(for: arguments), command.arity.allows(arguments.count) else { return nil }
        return executor.access.isAllowed(command, arguments, session)
    }

    func recordScript(inFile: Bool, forReplicas: Bool) {
        executor.call.effects?.readers = [inFile ? .file : [], forReplicas ? .replicas : []]
    }

    func logForScript(_ text: String, level: Int) { executor.host.logForScript(text, level: level) }

    private var session: Session { executor.call.session }
    private var rules: ScriptCallRules { ScriptCallRules(executor: executor, session: session) }

    private func refuse(_ text: String) -> Bytes {
        executor.reply.clear()
        executor.reply.error(text)
        executor.countError(since: 0)
        return executor.reply.unsent
    }

    // MARK: Admission

    /// Returns an error if the script must not run the command.
    private func admit(_ command: Command, _ arguments: Arguments, _ run: Run) -> String? {
        var work = WorkUnit(
            .scriptCall(arguments, CallingScript(isReadOnly: run.isReadOnly, hasWritten: run.hasWritten)),
            command,
            of: session
        )
        work.isOutOfMemory = run.isOutOfMemory
        work.fullDatabases = run.fullDatabases
        if case .refuse(let refusal) = executor.admission.verdictBeforeLocking(on: work) { return refusal.text }
        if let tentative = executor.frame.tentative {
            guard !takeTentatively(command, arguments, tentative) else { return nil }
            abandon()
            return Self.undoneText
        }
        if let error = take(command, arguments, run) { return error }
        if case .refuse(let refusal) = executor.admission.verdict(on: work) { return refusal.text }
        return nil
    }

    /// Makes the script unkillable at its first write. Returns an error if the script was killed already.
    private func noteWrite(_ command: Command, _ present: Run) -> String? {
        guard command.flags.contains(.write), !present.hasWritten else { return nil }
        guard slow?.beginWriting() ?? true else { return "ERR " + Self.killedText }
        run?.hasWritten = true
        return nil
    }

    // MARK: Keys in a cluster

    @inline(__always)
    private func forEachSlot(of command: Command, _ arguments: Arguments, _ visit: (Int) -> Void) {
        executor.placement.forEachSlot(of: command, arguments, in: executor.call.database, visit)
    }

    /// Returns false if the script must be undone, because it cannot have the keys of the command here and now.
    private func takeTentatively(_ command: Command, _ arguments: Arguments, _ tentative: TentativeRun) -> Bool {
        guard lockMore(for: command, arguments) == nil, !executor.admission.areKeysInUse(command, arguments) else {
            return false
        }
        guard let map = executor.slotMap else {
            // With all partitions, nothing can stop a concurrent script any more.
            if executor.call.hold.set == executor.core.partitions.all { tentative.commit() }
            return true
        }
        var areHere = !command.usesWholeKeyspace(arguments)
        // A flush cannot be undone here.
        if let slot = executor.call.databaseSlot,
            !command.keys.isEmpty || command.coversDatabase && !command.mayChangeAnything
        {
            areHere = map.servesHere(slot)
        }
        forEachSlot(of: command, arguments) { slot in
            areHere = areHere && map.servesHere(slot)
            if run?.slot == nil { run?.slot = slot }
        }
        return areHere
    }

    /// Makes sure that this node serves the keys of the command, and that their partitions are locked. Returns an error
    /// otherwise.
    private func take(_ command: Command, _ arguments: Arguments, _ present: Run) -> String? {
        guard executor.isClusterEnabled else {
            return lockMore(for: command, arguments)
        }
        if command.needsAllShards, executor.isRouted, executor.slotMap?.ownsAllSlots == false,
            !command.coversDatabase || executor.call.databaseSlot.map({ executor.slotMap?.servesHere($0) }) != true
        {
            return "ERR \(command.name.uppercased()) needs all shards, and the gateway runs a script on one"
        }
        var (slot, isOneSlot): (Int?, Bool) = (nil, true)
        forEachSlot(of: command, arguments) { next in
            (slot, isOneSlot) = (next, isOneSlot && (slot ?? next) == next)
        }
        let isOwnSlot = slot != nil && slot == present.slot && isOneSlot
        let isLocked = if case .everything = command.scope { false } else { isOwnSlot }
        if !isLocked, let refusal = lockMore(for: command, arguments) { return refusal }
        if !isOwnSlot { noteOtherSlots(of: command, arguments, present) }
        guard let slot, let map = executor.slotMap else { return nil }
        if let overlay = executor.frame.overlay {
            var isOffered = true
            command.forEachKey(
                in: arguments,
                selected: executor.call.database,
                databaseCount: executor.call.databaseCount
            ) {
                isOffered = isOffered && overlay.offers(KeyName(arguments[$0].array, in: $1), under: map)
            }
            // The other keys of a pattern have not come with the copy.
            return isOffered && (map.servesHere(slot) || !command.reachesBeyondKeys(arguments))
                ? nil : Self.otherShardText
        }
        // The gateway has found the declared keys here, also those of a slot that moves key by key.
        if session.isRouted, !isOneSlot || !map.servesHere(slot),
            hasOnlyKeys(command, arguments, declaredBy: present, orServedUnder: map)
        {
            return nil
        }
        // The script was admitted for its own slot. But keys of a migrating slot may have left, and a cluster that is
        // down allows only reads.
        let mustFinish = (present.hasWritten || session.isRouted && executor.frame.limits != nil) && map.health == .fail
        let isAdmitted =
            isOwnSlot && (map.servesHere(slot) || !map.isMine(slot) || mustFinish)
            || mustFinish && executor.allowsCrossSlot
        if !isAdmitted, let redirection = executor.routing.redirection(of: command, arguments, session, by: map) {
            return refusal(for: redirection)
        }
        if present.slot == nil { run?.slot = slot }
        guard present.flags?.contains(.allowCrossSlotKeys) == false, slot != run?.slot, !executor.allowsCrossSlot else {
            return nil
        }
        return "ERR Script attempted to access keys that do not hash to the same slot"
    }

    private func hasOnlyKeys(
        _ command: Command,
        _ arguments: Arguments,
        declaredBy present: Run,
        orServedUnder map: SlotMap
    ) -> Bool {
        guard map.health == .ok, !command.reachesBeyondKeys(arguments) else { return false }
        let declared =
            declaredKeys
            ?? Set(present.command.allKeyPositions(in: present.arguments).map { HashableBytes(present.arguments[$0]) })
        declaredKeys = declared
        var hasOthers = false
        command.forEachKey(in: arguments, selected: executor.call.database, databaseCount: executor.call.databaseCount)
        { position, database in
            let isDeclared = database == present.database && declared.contains(HashableBytes(arguments[position]))
            if !isDeclared, !map.servesHere(executor.placement.slot(of: arguments[position], in: database)) {
                hasOthers = true
            }
        }
        return !hasOthers
    }

    private static let otherShardText =
        "ERR Script attempted to access a key of another shard. Pass it in KEYS, or give it the hash tag of the first key"

    private func noteOtherSlots(of command: Command, _ arguments: Arguments, _ present: Run) {
        guard !command.keys.isEmpty || command.needsAllShards, let program = script?.program,
            !program.usesOtherSlots.load(ordering: .relaxed)
        else { return }
        let declared =
            declaredSlots
            ?? Set(executor.placement.slots(of: present.command, present.arguments, in: present.database))
        declaredSlots = declared
        var isOther = command.needsAllShards
        forEachSlot(of: command, arguments) { isOther = isOther || !declared.contains($0) }
        if isOther { program.usesOtherSlots.store(true, ordering: .relaxed) }
    }

    private func refusal(for redirection: RoutingRefusal) -> String {
        switch redirection.route {
        case .down?: "ERR Script attempted to execute a command while the cluster is down"
        case .downForWrites?: "ERR Script attempted to execute a write command while the cluster is down and readonly"
        case .readOnly?: redirection.text
        case _ where executor.isRouted: Self.otherShardText
        default: "ERR Script attempted to access a non local key in a cluster node"
        }
    }

    /// Locks partitions that the script has not declared. Locking out of order could deadlock, so the attempt returns
    /// an error after a timeout.
    private func lockMore(for command: Command, _ arguments: Arguments) -> String? {
        let call = executor.call
        let all = executor.core.partitions.all
        guard call.hold.set != all else { return nil }
        var needed = executor.reachablePartitions(of: command, arguments)
        guard !call.hold.set.isSuperset(of: needed) else { return nil }
        // Outside a cluster, a client that waits for one of the keys may also wait for keys of any other partition.
        if !executor.isClusterEnabled { needed = all }
        script?.program.needsAllPartitions.store(true, ordering: .relaxed)
        // Two such scripts would wait for each other until both fail.
        let scripts = executor.core.scripts
        if needed == all, scripts.isOneTakingAll.exchange(true, ordering: .relaxed) {
            return CommandRefusal.undeclaredKeysInUse.text
        }
        defer { if needed == all { scripts.isOneTakingAll.store(false, ordering: .relaxed) } }
        guard wait(until: { call.hold.tryExtend(to: needed, at: call.now) }) else {
            return CommandRefusal.undeclaredKeysInUse.text
        }
        slow?.partitions = call.hold.set
        executor.didTake()
        return nil
    }

    // MARK: Waiting for other threads

    /// Waits for the parts of a reply that other threads write, as for INFO. Returns whether they have arrived.
    private func complete(_ late: LateReply) -> Bool {
        late.setWritten(executor.reply.unsent)
        guard wait(until: { late.isComplete }) else { return false }
        executor.reply.clear()
        late.write(to: executor.reply)
        return true
    }

    /// The timeout of `wait`. It prevents a deadlock with a thread that itself waits for the script.
    private static let waitMilliseconds: Int64 = 2000

    private func wait(until isDone: () -> Bool) -> Bool {
        executor.core.scripts.stalledCount.add(1, ordering: .relaxed)
        defer { executor.core.scripts.stalledCount.subtract(1, ordering: .relaxed) }
        let end = ticks(inMilliseconds: Self.waitMilliseconds)
        while !isDone() {
            guard executor.core.ticks.now() < end, pollScript() == nil else { return false }
            executor.serveOthers(sleeps: true)
        }
        return true
    }
}
