// Answers "may this run here now?" for a command, an EXEC, a call of a script, and a part of a transaction. It also
// admits the requests and calls that an entry node sends to other nodes.
//
// The caller asks twice: before it locks the partitions, and when it has them and knows that this node serves the keys.
// The first rule that applies decides, in the order of Redis and Valkey. A command without any obstacle bit needs no
// verdict, because no rule can apply to it.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
struct Admission {
    let executor: Executor

    /// Applies the rules that need no keys: the state of the session, its rights, and slow scripts.
    @inline(__always)
    func verdictBeforeLocking(on work: WorkUnit) -> Verdict {
        switch work.kind {
        case .request(let arguments):
            if let refusal = sessionRefusal(of: work.command, work.session) ?? denial(of: work) {
                return .refuse(refusal)
            }
            // This pause comes first, because it also holds the requests that would be forwarded. The share of
            // a command passes, because its entry node has admitted the whole.
            if executor.obstacles.contains(.paused), work.session.replyMode != .forbidden,
                executor.adopted.isPausedByGateway(work.flags, at: executor.now),
                work.session.router?.wantsShare != true
            {
                work.session.isPostponedToBlock = work.command.flags.contains(.blocking)
                return .postpone(.pause)
            }
            return executor.obstacles.contains(.besideScript) ? verdictBesideScripts(on: work, arguments) : .run
        case .scriptCall(let arguments, let script):
            return scriptRefusal(of: work, arguments, by: script).map(Verdict.refuse) ?? .run
        case .part:
            if let refusal = denial(of: work) ?? executor.adopted.slowScripts.first?.refusal { return .refuse(refusal) }
            return executor.isStalled ? .postpone(.busy) : .run
        }
    }

    /// Applies the rules on memory, on the state of the node, and on keys that other work has. The partitions must be
    /// locked, unless the request is only queued.
    @inline(__always)
    func verdict(on work: WorkUnit) -> Verdict {
        if case .scriptCall(let arguments, _) = work.kind {
            // The script has waited for its keys before it began. So these are keys that it has not declared.
            return areKeysInUse(work.command, arguments) ? .refuse(.undeclaredKeysInUse) : .run
        }
        if let refusal = memoryRefusal(of: work) { return .refuse(refusal) }
        if work.session.obstacles.union(executor.obstacles).contains(.standby), let refusal = standbyRefusal(of: work) {
            return .refuse(refusal)
        }
        // A user with limited rights and a MULTI come here with each command, and usually meet no other obstacle.
        guard !executor.obstacles.isEmpty || work.session.obstacles.contains(.onlySubscribes) else {
            return verdictOnColdValues(of: work)
        }
        let verdict = executor.adopted.verdict(
            on: work,
            at: executor.now,
            followsRedis70: executor.followsRedis70,
            isInCache: executor.isInCache(work)
        )
        guard case .run = verdict else { return verdict }
        let coldVerdict = verdictOnColdValues(of: work)
        guard case .run = coldVerdict else { return coldVerdict }
        return verdictBesideOtherWork(on: work)
    }

    @inline(__always)
    private func verdictOnColdValues(of work: WorkUnit) -> Verdict {
        executor.settings.hasColdValues && !work.isQueued ? executor.cooler.verdict(on: work) : .run
    }

    /// Whether other work has a key of a command that cannot queue for it, such as a blocked one that is tried again.
    func areKeysInUse(_ command: Command, _ arguments: Arguments) -> Bool {
        let database = executor.call.database
        if executor.obstacles.contains(.inTransit), executor.touchesTransit(command, arguments, in: database) {
            return true
        }
        if executor.obstacles.contains(.recovering), usesRecoveringSlot(command, arguments, in: database) {
            return true
        }
        if executor.obstacles.contains(.misplaced), isMisplaced(command, arguments, in: database) { return true }
        return executor.obstacles.contains(.guarded) && !namesOnlyFreeKeys(command, arguments)
            && executor.core.keyGuards.contains {
                $0.withholdsKeys(of: command, arguments, in: database, ShardAccess(executor))
            }
    }

    /// Whether a client beyond `maxclients` may run a command for which it has the rights.
    func admitsOnSparePlace(_ command: Command, _ session: Session) -> Bool {
        // Applications may have a few administrative commands, such as MODULE LIST, and the default user may be one.
        let proofs = ["psync", "config|set"].compactMap(executor.core.table.command(declaredAs:))
        if session.user.map({ proofs.contains(where: $0.allowsAnyCall) }) ?? true {
            let isNamed = session.user.map { $0.name != User.defaultName } ?? false
            if command.flags.contains(.admin)
                || isNamed && command.group == .connection && !command.flags.contains(.noAuth)
            {
                session.hasAdministered = true
            }
        }
        let isAboutNode =
            !command.flags.isDisjoint(with: [.noAuth, .stale])
            && command.flags.isDisjoint(with: [.write, .readonly, .mayReplicate, .pubsub, .runsScript])
        return isAboutNode || command.flags.contains(.admin) || session.hasAdministered
    }

    // MARK: Refusals

    private func sessionRefusal(of command: Command, _ session: Session) -> CommandRefusal? {
        let obstacles = session.obstacles
        if command.flags.contains(.protected), !session.mayDebug {
            let text = """
                ERR \(command.containerName.uppercased()) command not allowed. If the enable-debug-command option is set to \
                "local", you can run it from a local connection, otherwise you need to set this option in the \
                configuration file, and then restart the server.
                """
            return CommandRefusal(.noPermission, text)
        }
        if obstacles.contains(.unauthenticated), !command.flags.contains(.noAuth) {
            return CommandRefusal(.noPermission, "NOAUTH Authentication required.")
        }
        if obstacles.contains(.recovering), let refusal = refusal(ofRecovering: session) { return refusal }
        if obstacles.contains(.onlyListens), !command.flags.isDisjoint(with: [.write, .readonly, .mayReplicate]) {
            return CommandRefusal(.wrongContext, "ERR Replica can't interact with the keyspace")
        }
        // A command that runs elsewhere gets no second verdict here.
        if obstacles.contains(.onlySubscribes), session.isRouted, !command.isForSubscribers {
            return .notForSubscribers(command)
        }
        if obstacles.contains(.transaction), command.flags.contains(.noMulti) {
            let name = executor.followsRedis70 || executor.followsRedis88 ? "" : "'\(command.name)' "
            return CommandRefusal(.wrongContext, "ERR Command \(name)not allowed inside a transaction")
        }
        return nil
    }

    @inline(__always)
    func denial(of work: WorkUnit) -> CommandRefusal? {
        let (access, session) = (executor.access, work.session)
        guard session.obstacles.contains(.restricted) else { return nil }
        let text =
            switch work.kind {
            case .request(let arguments): access.accessRefusal(of: work.command, arguments, session, in: .toplevel)
            case .scriptCall(let arguments, let script):
                access.accessRefusal(of: work.command, arguments, session, in: .lua, database: script.remoteDatabase)
            case .part(let part): access.firstRefusal(among: part.statements + part.remoteStatements, session)
            }
        return text.map { CommandRefusal(.noPermission, $0) }
    }

    @inline(__always)
    func memoryRefusal(of work: WorkUnit) -> CommandRefusal? {
        guard work.isOutOfMemory, work.flags.contains(.denyoom) else {
            return work.fullDatabases.isEmpty ? nil : executor.databaseLimiter.limit(against: work)?.refusal
        }
        return work.session.isApplier && executor.settings.replicaIgnoresLimit ? nil : .outOfMemory
    }

    // MARK: Other work

    /// Whether no guard need be asked, which would take its lock. A request that has waited must leave its queue.
    private func passesGuards(_ work: WorkUnit) -> Bool {
        guard case .request(let arguments) = work.kind, executor.frame.waitStart == nil else { return false }
        return namesOnlyFreeKeys(work.command, arguments)
    }

    private func namesOnlyFreeKeys(_ command: Command, _ arguments: Arguments) -> Bool {
        guard command.usesOnlyNamedKeys else { return false }
        var areFree = true
        command.forEachKey(in: arguments) {
            areFree = areFree && executor.core.pinnedKeys.isFree(executor.core.partitions.hash(of: arguments[$0]))
        }
        return areFree
    }

    private func verdictBesideOtherWork(on work: WorkUnit) -> Verdict {
        let (obstacles, core) = (executor.obstacles, executor.core)
        if obstacles.contains(.congested), executor.broker.waitsForSubscribers(work) { return .postpone(.busy) }
        guard !work.isQueued else { return .run }
        if obstacles.contains(.recovering), let refusal = recoveryRefusal(of: work) { return .refuse(refusal) }
        if obstacles.contains(.misplaced), let refusal = placementRefusal(of: work) { return .refuse(refusal) }
        if obstacles.contains(.inTransit), executor.waitsForTransit(work) {
            core.workspaces.noteWaitingCommand()
            // A command that pauses long commands must renew the pause until it runs.
            return .postpone(core.workspaces.arePaused(at: executor.now) ? .busy : .conditions)
        }
        if obstacles.contains(.guarded), !passesGuards(work) {
            for keyGuard in core.keyGuards {
                let verdict = keyGuard.verdict(on: work, ShardAccess(executor))
                guard case .run = verdict else { return verdict }
            }
        }
        return obstacles.contains(.inSnapshot) && executor.waitsForSnapshot(work) ? .postpone(.busy) : .run
    }
}
