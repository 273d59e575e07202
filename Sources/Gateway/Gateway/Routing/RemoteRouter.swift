// Decides whether a remote session runs a forwarded command. An owner never forwards, but answers with a `Redirect`.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

/// Thread: the worker's.
final class RemoteRouter: SessionRouter {
    var options = RemoteOptions() {
        didSet {
            if options.isOrdinary { (session.router, session.ownTable) = (nil, nil) }
            session.obstacles.subtract([.reportsAges, .repeatsReads])
            if options.reportsAges { session.obstacles.insert(.reportsAges) }
            if options.isRepeated { session.obstacles.insert(.repeatsReads) }
        }
    }
    /// Nil after its end. A weak reference would slow down each use of the remote session.
    @safe unowned(unsafe) var remote: RemoteSession?

    @safe private unowned(unsafe) let session: Session
    private let shard: ShardAccess
    private let participant: Participant

    init(_ session: Session, on executor: Executor) {
        self.session = session
        shard = ShardAccess(executor)
        participant = Participant(session, shard, executor.core.transactions)
    }

    var servesAnotherNode: Bool { true }
    var isAsking: Bool { options.isAsking }
    var wantsShare: Bool { options.wantsShare }

    func place(_ command: Command, _ arguments: Arguments) -> CommandPlacement {
        guard let map = shard.slotMap, needsOwner(command) else { return .here }
        let placement =
            map.servesKeys(of: command, arguments, in: session.database) ? .here : place(command, arguments, by: map)
        guard placement == .here else { return placement }
        if shard.lacksScript(for: command, arguments, session) {
            return answer(command, with: Redirect(.missingScript, ScriptRegistry.missingText))
        }
        guard options.onlyWaits, hasKey(of: command, arguments) else { return .here }
        RemoteNotice.ready.encoded.withBytes(shard.reply.append)
        return .answered
    }

    func retries(_ command: Command, after refusal: CommandRefusal) -> Bool {
        guard needsOwner(command), let redirect = Redirect(refusal) else { return false }
        return answer(command, with: redirect) == .elsewhere
    }

    func scriptNeedsOtherShards() {
        shard.endQueue(of: session)
        RemoteNotice.redirect(Redirect(.otherShards)).encoded.withBytes(shard.reply.append)
    }

    /// Without MULTI or EXEC, the commands between them would run one by one, or never.
    func exempts(_ command: Command) -> Bool { command === TransactionCommands.multi || command.runsTransaction }

    func handle(unknown request: Arguments) -> RequestHandling { participant.handle(request) }

    /// The entry node has the deadline, and decides where to take an element.
    func beginWait(_ request: WaitRequest) -> WaitSignal? {
        let replacements = Dictionary(request.replacements.map { ($0.index, $0.text) }) { $1 }
        let notice = RemoteNotice.waiting(
            milliseconds: request.deadline.map { $0 - shard.unixTime },
            replacements: replacements
        )
        notice.encoded.withBytes(shard.reply.append)
        return WaitSignal(reply: RemoteSession.readyNotice, waitedMilliseconds: Int64(options.waitedMilliseconds))
    }

    func relays(_ message: Bytes, to channel: Bytes) -> Bool { remote?.relay(message, to: channel) == true }
    func relaysWithReply(_ commit: CommittedMessages) -> Bool { remote?.relayWithReply(commit) == true }

    func didRead(slot: Int, ageMicroseconds: UInt32) {
        remote?.send(.age, KeyAge(slot: slot, microseconds: ageMicroseconds).encoded)
    }

    func role(of command: Command, isQueued: Bool) -> CommandLog.Role? {
        if wantsShare, command.usesCommandLog { return remote?.isAtEntryNode == true ? .whole : nil }
        let hasRunAtEntry =
            [.local, .subscription, .information].contains(command.routing) && !isQueued && options.expectedSlots == nil
        return hasRunAtEntry || options.wantsShare ? .copy : options.commandNumber.map(CommandLog.Role.part) ?? .whole
    }

    func track(_ event: TrackingEvent) {
        switch event {
        case .invalidated(let keys) where session.tracking?.target == nil: remote?.send(InvalidatedKeys(keys: keys))
        case .lostTarget: remote?.send(.lostTarget)
        case .invalidated, .optionsChanged: break
        }
    }

    func sessionDidEnd() { participant.close() }

    // MARK: Ownership

    /// A command that usually runs on the entry node may also ask the shards (`FeatureHost.ask`).
    private func needsOwner(_ command: Command) -> Bool { command.routing.needsOwner || options.expectedSlots != nil }

    private func hasKey(of command: Command, _ arguments: Arguments) -> Bool {
        let needed = command.leastMovedCount(arguments)
        return command.allKeyPositions(in: arguments).contains {
            shard.withKeyEntry(KeyName(arguments[$0].array, in: session.database)) { entry, keyspace in
                entry.type != .list || keyspace.size(of: entry) ?? 0 >= needed
            } == true
        }
    }

    private func place(_ command: Command, _ arguments: Arguments, by map: SlotMap) -> CommandPlacement {
        let (slots, placement) = (shard.slots(of: command, arguments, session), shard.placement)
        guard map.isPrimary else {
            // A replica may know its successor before the entry node does.
            let moved = slots.first.flatMap { slot in map.owner(of: slot).map { Redirect(.moved($0), slot: slot, map) }
            }
            return answer(command, with: moved ?? Redirect(.unavailable, "its node is a replica"))
        }
        if let expected = options.expectedSlots {
            if map.hasWaitingSlots { return .busy }
            guard expected != map.servedSlots else { return .here }
            return answer(command, with: Redirect(.unavailable, "the nodes do not agree on their slots yet"))
        }
        if command.routing == .cursor {
            let cursor = PortableCursor(
                arguments[command.cursorPosition],
                databaseSlot: placement.slot(ofDatabase: session.database)
            )
            return place(command, at: cursor, by: map)
        }
        // The entry node takes these for single-shard databases. A transaction can ask further shards.
        for database in map.placementRule?.version ?? 0 > 0
            ? shard.coveredDatabases(of: command, arguments, session) : []
        {
            let slot = placement.slot(ofDatabase: database)
            guard !(slot.map(map.servesHere) ?? map.ownsAllSlots) else { continue }
            return answer(command, with: Redirect(.splitSlot, slot: slot ?? 0))
        }
        // The keys of a pattern may be on either node of an open slot.
        if let slot = slots.first(where: { map.migrationTarget(of: $0) != nil }), map.sendsScriptsAcrossShards,
            usesPatterns(command, arguments)
        {
            return answer(command, with: Redirect(.splitSlot, slot: slot))
        }

        let watched = command.runsTransaction ? session.watchedKeys.map(placement.slot(of:)) : []
        if map.hasWaitingSlots, (slots + watched).contains(where: map.waitsForHandOver) { return .busy }
        // A change of a watched key may have happened elsewhere.
        if let slot = watched.first(where: { !map.servesHere($0) }) {
            return answer(command, with: Redirect(.splitSlot, slot: slot))
        }
        if slots.isEmpty, map.health == .fail { return answer(command, with: Redirect(.down, slot: 0, map)) }
        guard !slots.allSatisfy(map.servesHere),
            let (slot, route) = shard.firstUnservedSlot(of: command, arguments, session, by: map)
        else { return .here }
        return answer(command, with: Redirect(route, slot: slot, map))
    }

    private func usesPatterns(_ command: Command, _ arguments: Arguments) -> Bool {
        guard command.runsTransaction, let transaction = session.transaction else {
            return command.reachesBeyondKeys(arguments)
        }
        return transaction.calls.contains { command, arguments in command.reachesBeyondKeys(arguments) }
    }

    private func place(_ command: Command, at cursor: PortableCursor, by map: SlotMap) -> CommandPlacement {
        guard !map.waitsForHandOver(cursor.slot) else { return .busy }
        let route = map.route(cursor.slot, options.isAsking ? [.asking, .write] : .write) {
            KeyPresence(distinctCount: 1, missingCount: cursor.isAtTarget ? 1 : 0)
        }
        return route == .here ? .here : answer(command, with: Redirect(route, slot: cursor.slot, map))
    }

    /// The entry node sends a transaction again from its start.
    private func answer(_ command: Command, with redirect: Redirect) -> CommandPlacement {
        shard.dismiss(command, of: session, showsData: redirect.kind == .ask || redirect.kind == .splitSlot)
        RemoteNotice.redirect(redirect).encoded.withBytes(shard.reply.append)
        return .elsewhere
    }
}

extension Command {
    /// Such a command must not find itself in the log. So its share on the entry node is logged in its place.
    var usesCommandLog: Bool {
        (name.hasPrefix("slowlog|") || name.hasPrefix("commandlog|")) && !name.hasSuffix("|help")
    }

    /// The elements that a list needs so that the command takes any.
    fileprivate func leastMovedCount(_ arguments: Arguments) -> Int64 {
        guard traits.contains(.movesElements), arguments.count >= 8, arguments[arguments.count - 3].isWord("EXACTLY")
        else { return 1 }
        return parseInteger(arguments[arguments.count - 2]) ?? 1
    }
}
