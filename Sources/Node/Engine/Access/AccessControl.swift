// Checks calls against the rights of a session's user.
//
// Each session has a copy of its user, so a check needs no lock. The check is skipped if one selector of the user
// allows everything, or has allowed the command with any arguments before. After a change of users, each worker renews the copies of its sessions.

public import ApusCommands
public import ApusProtocol
internal import Synchronization

public struct AccessControl {
    let executor: Executor

    /// Returns the error, with its code, if the session must not make this call, and adds the denial to the ACL log.
    ///
    /// The number of arguments must be valid for the command. The selected database is that of a queued SELECT, or else
    /// that of `call`.
    public func accessRefusal(
        of command: Command,
        _ arguments: Arguments,
        _ session: Session,
        in context: Denial.Context
    ) -> String? { accessRefusal(of: command, arguments, session, in: context, database: nil) }

    /// Like `accessRefusal`, for commands that each have their database.
    func firstRefusal(among statements: [Statement], _ session: Session) -> String? {
        for statement in statements {
            let (command, arguments) = (statement.command, statement.words.arguments)
            let refusal = accessRefusal(of: command, arguments, session, in: .toplevel, database: statement.database)
            if let refusal { return refusal }
        }
        return nil
    }

    /// Records the database if the queued command is SELECT, so that the next commands are checked for this database.
    func noteQueuedSelect(_ command: Command, _ arguments: Arguments, _ session: Session) {
        guard command.traits.contains(.selectsDatabase), let number = parseInteger(arguments[1]) else { return }
        if number >= 0, number < executor.call.selectableDatabaseCount {
            session.transaction?.selectedDatabase = Int(number)
        }
    }

    /// Makes the same check as `accessRefusal`, but adds nothing to the ACL log.
    public func isAllowed(_ command: Command, _ arguments: Arguments, _ session: Session) -> Bool {
        denial(of: command, arguments, session, database: executor.call.database) == nil
    }

    public var mayReadAllKeys: Bool {
        guard let session = executor.session, isRestricted(session), let user = session.user else { return true }
        return [user, session.secondUser ?? user].allSatisfy { user in
            user.selectors.contains {
                $0.keys.allowReadingAll
                    && $0.denial(of: executor.call.command, executor.call.arguments, database: executor.call.database)
                        == nil
            }
        }
    }

    /// Adds an event to the ACL log.
    public func logDenial(
        _ reason: String,
        of object: [UInt8],
        userName: [UInt8],
        _ session: Session,
        in context: Denial.Context = .toplevel
    ) {
        let event = DenialLog.Event(
            reason: reason,
            context: context == .toplevel && (session.transaction != nil || executor.isInTransaction)
                ? .multi : context,
            object: Array(object.prefix(DenialLog.nameByteLimit)),
            userName: Array(userName.prefix(DenialLog.nameByteLimit))
        )
        let client = String(session.summary(now: executor.now).prefix(DenialLog.nameByteLimit))
        executor.core.denials.withLock {
            $0.add(event, client: client, at: executor.now, limit: executor.settings.denialLogLength)
        }
    }

    /// Gives a session the present rights of its user. A blocked command that is now forbidden ends with an error.
    ///
    /// - Returns: false if the connection must be closed, because the user is gone or has lost a subscribed channel.
    public func renewUser(of session: Session, from users: UserTable) -> Bool {
        guard let former = session.user else { return true }
        guard let user = users[former.name], user.number == former.number else { return false }
        session.setUser(user, isAuthenticated: session.isAuthenticated)
        guard session.obstacles.contains(.restricted) else { return true }
        guard mayKeepSubscriptions(of: session, as: user) else { return false }
        if case .keys(let wait) = session.suspension,
            let refusal = accessRefusal(
                of: wait.command,
                wait.arguments,
                session,
                in: .toplevel,
                database: wait.database
            )
        {
            _ = executor.unblock(session) { $0.error(refusal) }
        }
        return true
    }

    /// Whether `user` has the rights to all channels and patterns to which the session has subscribed.
    public func mayKeepSubscriptions(of session: Session, as user: User) -> Bool {
        [ChannelKind.plain, .pattern, .sharded].allSatisfy { kind in
            (session.subscriptions?[kind].names ?? []).allSatisfy { name in
                name.withBytes { name in
                    user.selectors.contains { $0.channels.allow(name, isPattern: kind == .pattern) }
                }
            }
        }
    }

    /// - Parameter database: nil for the selected one.
    func accessRefusal(
        of command: Command,
        _ arguments: Arguments,
        _ session: Session,
        in context: Denial.Context,
        database: Int?
    ) -> String? {
        let database = database ?? session.transaction?.selectedDatabase ?? executor.call.database
        guard let denial = denial(of: command, arguments, session, database: database), let user = session.user else {
            return nil
        }
        if context == .toplevel { session.lastCommand = command }
        logDenial(denial.reason.name, of: denial.object(command, arguments), userName: user.name, session, in: context)
        return denial.error(user, command, in: context, followsRedis70: executor.followsRedis70)
    }

    func denial(of command: Command, _ arguments: Arguments, _ session: Session, database: Int) -> Denial? {
        guard !session.granted.contains(command), isRestricted(session), session.router?.exempts(command) != true
        else { return nil }
        if session.granted.isPossible, session.user?.allowsAnyCall(of: command) == true,
            session.secondUser?.allowsAnyCall(of: command) != false
        {
            session.granted.insert(command)
            return nil
        }
        return session.user?.denial(of: command, arguments, database: database)
            ?? session.secondUser?.denial(of: command, arguments, database: database)
    }

    /// Whether the session's commands must be checked. Replayed commands, such as those of a slot import, were checked
    /// when they first ran.
    private func isRestricted(_ session: Session) -> Bool {
        session.obstacles.contains(.restricted) && !executor.isReplaying
    }
}

extension Session {
    /// - Parameter isAuthenticated: false only for the default user, before AUTH.
    public final func setUser(_ user: User, isAuthenticated: Bool) {
        (self.user, self.isAuthenticated) = (user, isAuthenticated)
        obstacles.subtract([.unauthenticated, .restricted])
        if isAuthenticated || user.isOpen { hasHadAccess = true } else { obstacles.insert(.unauthenticated) }
        if user.isRestricted || secondUser != nil { obstacles.insert(.restricted) }
        granted = GrantedCommands(isPossible: user.mayUseAllKeys && secondUser?.mayUseAllKeys != false)
    }

    /// Returns the changed keys of which a tracking client may learn. With BCAST, its user must be allowed to read them.
    /// Without BCAST, the client has read each key itself, and needs the message to drop the value.
    package final func visibleKeys(among keys: [[UInt8]]) -> [[UInt8]] {
        guard obstacles.contains(.restricted), tracking?.options.contains(.broadcast) == true, let user else {
            return keys
        }
        return keys.filter { key in
            key.withBytes { name in user.selectors.contains { $0.keys.allow(name, writing: false) } }
        }
    }
}
