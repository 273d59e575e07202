// Decides whether a command of the gateway runs here. If not, the run ends with `Interruption.elsewhere`: the request
// of a client stays in its input for the gateway, and a remote session has written a `Redirect`.

internal import ApusCluster
public import ApusCommands
internal import ApusKeyspace
public import ApusProtocol
internal import ApusScripting

extension Executor {
    public var isForGateway: Bool { session.map { $0.gateway.role != .none } ?? false }

    /// The commands of a session. Those of the gateway answer as a stand-alone server does.
    @inline(__always)
    public func table(of session: Session) -> CommandTable { session.ownTable ?? core.table }

    /// The step *take* for a client of the gateway or a remote session.
    ///
    /// - Parameter isPrepared: whether the request belongs to the batch, so that its arguments stay in place.
    @inline(never)
    func takeForGateway(_ command: Command, _ arguments: Arguments, isPrepared: Bool, _ session: Session) -> Taking {
        let isClient = session.gateway.role == .client
        if isClient, !canRun(command, arguments, session) { return .elsewhere }
        let needed =
            if isPrepared, let located = call.locateKeys(of: command, arguments) { located } else {
                reachablePartitions(of: command, arguments, session)
            }
        let version = adopted.version
        guard tryLock(needed, for: session) else { return .busy }
        if isClient { return version == adopted.version || canRun(command, arguments, session) ? .taken : .elsewhere }
        guard let map = slotMap, needsOwner(command, session) else { return .taken }
        let taking = examine(command, arguments, session, by: map)
        guard taking == .taken, session.gateway.options.onlyWaits else { return taking }
        var hasKey = false
        command.forEachKey(in: arguments) { index in
            let key = core.partitions.key(arguments[index])
            hasKey = hasKey || call.keyspace(of: key).contains(key, in: call.database)
        }
        guard hasKey else { return taking }
        RemoteNotice.ready.encoded.withBytes(reply.append)
        return .refused
    }

    // MARK: Clients

    /// Whether the entry node can run a command of a client without the gateway.
    public func canRun(_ command: Command, _ arguments: Arguments, _ session: Session) -> Bool {
        // A remote session can fail a write that lacks its quorum, and repeat a read. A client would lose its
        // connection.
        func servesKeys(of command: Command, _ arguments: Arguments) -> Bool {
            !settings.notesUseOfData && self.servesKeys(of: command, arguments)
        }
        switch command.routing {
        case .local: return true
        case .subscription: return session.isAboutToSubscribe
        case .watch: return session.transaction != nil  // It gets an error.
        case .transaction:
            guard let transaction = session.transaction else { return true }
            return !session.gateway.watchesElsewhere && !transaction.isAborted
                && transaction.queued.allSatisfy { queued in
                    let (command, routing) = (queued.command, queued.command.routing)
                    return routing.isByKeys
                        ? servesKeys(of: command, queued.arguments.arguments)
                        : !routing.needsOwner && routing != .subscription
                }
        // A wait must go on when its slot moves.
        case let routing:
            return routing.isByKeys && !command.flags.contains(.blocking) && servesKeys(of: command, arguments)
        }
    }

    /// Whether a call names keys, and this node serves all of them without further checks.
    private func servesKeys(of command: Command, _ arguments: Arguments) -> Bool {
        guard let slotMap else { return false }
        var (hasKeys, servesAll) = (false, true)
        command.forEachKey(in: arguments) { index in
            (hasKeys, servesAll) = (true, servesAll && slotMap.servesHere(hashSlot(of: arguments[index])))
        }
        return hasKeys && servesAll
    }

    /// Stores the script of a forwarded EVAL, so that EVALSHA can run it on any shard.
    public func rememberScript(_ source: Bytes) {
        guard !isStalled, let script = try? core.scripts.script(source, as: .source), script.isNew,
            (try? scriptRunner.compile(script)) != nil
        else { return }
        core.scripts.add(script.program, isEvictable: true)
    }

    /// Ends the suspension of a client whose forwarded commands are done. Removes a reply that it does not want.
    public func endForwarding(of session: Session, _ reply: ReplyBuffer) {
        session.suspension = nil
        // Without a reply, the command has yet to run here.
        if !reply.isEmpty, session.omitsReply() { reply.clear() }
    }

    // MARK: Remote sessions

    /// A command that usually runs on the entry node may also ask the shards (`FeatureHost.ask`).
    private func needsOwner(_ command: Command, _ session: Session) -> Bool {
        command.routing.needsOwner || session.gateway.options.expectedSlots != nil
    }

    private func examine(_ command: Command, _ arguments: Arguments, _ session: Session, by map: SlotMap) -> Taking {
        if servesKeys(of: command, arguments) { return .taken }
        guard map.isPrimary else {
            return turnAway(command, session, movedRedirect(of: command, arguments, session, map))
        }
        if let expected = session.gateway.options.expectedSlots {
            if map.hasWaitingSlots { return .busy }
            guard expected != map.servedSlots else { return .taken }
            return turnAway(command, session, Redirect(.unavailable, "the nodes do not agree on their slots yet"))
        }
        if command.routing == .cursor { return examine(PortableCursor(arguments[1]), of: command, session, by: map) }

        var keys = routing.routedKeys(of: command, arguments, session)
        let watched = command.runsTransaction ? session.watchedKeys.map { $0.bytes.withBytes { hashSlot(of: $0) } } : []
        if map.hasWaitingSlots, (keys.map(\.key.slot) + watched).contains(where: map.waitsForHandOver) { return .busy }
        // A change of a watched key may have happened elsewhere.
        if let slot = watched.first(where: { !map.servesHere($0) }) {
            return turnAway(command, session, Redirect(.splitSlot, slot: slot))
        }
        if keys.isEmpty, map.health == .fail { return turnAway(command, session, redirect(.down, slot: 0, map)) }
        keys.removeAll { map.servesHere($0.key.slot) }
        for (slot, keys) in Dictionary(grouping: keys, by: \.key.slot).sorted(by: { $0.key < $1.key }) {
            guard let route = routing.redirection(of: command, on: keys, session, by: map)?.route else { continue }
            return turnAway(command, session, redirect(route, slot: slot, map))
        }
        return .taken
    }

    private func examine(_ cursor: PortableCursor, of command: Command, _ session: Session, by map: SlotMap) -> Taking {
        guard !map.waitsForHandOver(cursor.slot) else { return .busy }
        let traits: RequestTraits = session.gateway.options.isAsking ? [.asking, .write] : .write
        let route = map.route(cursor.slot, traits) {
            KeyPresence(distinctCount: 1, missingCount: cursor.isAtTarget ? 1 : 0)
        }
        return route == .here ? .taken : turnAway(command, session, redirect(route, slot: cursor.slot, map))
    }

    /// The redirect of a replica, which may know its successor before the entry node does.
    private func movedRedirect(of command: Command, _ arguments: Arguments, _ session: Session, _ map: SlotMap)
        -> Redirect
    {
        guard let slot = routing.routedKeys(of: command, arguments, session).first?.key.slot,
            let owner = map.owner(of: slot)
        else { return Redirect(.unavailable, "its node is a replica") }
        return redirect(.moved(owner), slot: slot, map)
    }

    private func redirect(_ route: Route, slot: Int, _ map: SlotMap) -> Redirect {
        switch route {
        case .moved(let node): Redirect(.moved, slot: slot, node: map.member(node)?.id)
        case .ask(let node): Redirect(.ask, slot: slot, node: map.member(node)?.id)
        case .tryAgain: Redirect(.splitSlot, slot: slot)
        case .handOver: Redirect(.unavailable, slot: slot, "its slot is being handed over")
        case .unassigned: Redirect(.unavailable, slot: slot, "no node serves slot \(slot)")
        case .here, .down, .downForWrites, .readOnly: Redirect(.unavailable, slot: slot, "the cluster is down")
        }
    }

    /// Writes the redirect of a remote session. The entry node sends a transaction again from its start.
    private func turnAway(_ command: Command, _ session: Session, _ redirect: Redirect) -> Taking {
        guard session.gateway.role == .remote else { return .elsewhere }
        // The look-up may have removed an expired key that clients wait for.
        if call.mustHandleWaits { serveReady() }
        if command.runsTransaction { endTransaction(session) }
        if redirect.kind != .ask, redirect.kind != .splitSlot { noteReplyWithoutData(to: command) }
        RemoteNotice.redirect(redirect).encoded.withBytes(reply.append)
        return .elsewhere
    }

    /// Returns whether the gateway tries again what the state of this node refuses, because a failover may end that.
    func defers(_ command: Command, _ session: Session, refusedWith text: String) -> Bool {
        guard session.gateway.role != .none, needsOwner(command, session), let redirect = Redirect(refusal: text) else {
            return false
        }
        return turnAway(command, session, redirect) == .elsewhere
    }

    /// Returns whether a remote session has asked the entry node for the script of an EVALSHA.
    func asksForScript(_ command: Command, _ session: Session) -> Bool {
        guard session.gateway.role == .remote, session.script == nil, session.transaction == nil,
            case .script(.digest) = command.scope
        else { return false }
        return turnAway(command, session, Redirect(.missingScript, ScriptRegistry.missingText)) == .elsewhere
    }

    public func presence(ofSlot slot: Int) -> SlotPresence {
        guard let map = slotMap, !map.servesHere(slot) else { return .served }
        if map.owner(of: slot) == .myself { return map.migrationTarget(of: slot) == nil ? .absent : .migrating }
        return map.importSource(of: slot) == nil ? .absent : .importing
    }
}

extension ScriptRegistry {
    /// Returns the source of a stored script.
    public func source(ofScript digest: Bytes) -> [UInt8]? { program(digest: digest)?.source }

    /// Stores a script that another node has compiled.
    public func remember(_ source: Bytes) {
        if let script = try? script(source, as: .source), script.isNew { add(script.program, isEvictable: true) }
    }
}
