// The one way in which a client waits: `suspend` sets its session aside, and `resume` gives it back to the worker.
//
// No thread waits with the client, and the worker reads no requests from it meanwhile. If the client disconnects,
// `abandon` ends its wait at once.

internal import ApusCluster
internal import ApusCommands
public import ApusProtocol

/// Why a session waits.
public enum Suspension {
    /// Its next command has not begun, and must be tried again.
    case postponed(Postponement)
    /// Its command waits for keys.
    case keys(Wait)
    /// Other threads write parts of its reply, or report that replicas or the disk have reached an offset.
    case parts(LateReply)
    /// Its command runs beside those of other clients, as a `LongCommand` or a `KeyListing`.
    case longCommand(AnyObject)
    /// Its command is still on the worker's stack, while the worker serves others (`Executor+Stalls`).
    case stalled
    /// Its router has passed its commands on.
    case forwarded
}

/// Why a command cannot begin yet.
public enum Postponement: Sendable {
    /// A needed partition is locked, or another short delay applies: try again in the worker's next turn.
    case busy
    /// Another thread must finish its work, for example with keys in transit: try again when the conditions have
    /// changed.
    case conditions
    /// As `conditions`, but the delay is a pause, which can be very long.
    case pause
    /// As `pause`, but a `KeyGuard` withholds a key, and resumes the session itself.
    case lock
    /// Its values are being read from the tier, and the `Fetcher` resumes the session.
    case disk
}

extension Executor {
    /// Sets a session aside. For `Suspension.keys`, the partitions of the keys must be locked.
    public func suspend(_ session: Session, for suspension: Suspension) {
        session.suspension = suspension
        switch suspension {
        case .postponed(let reason):
            session.postponedSince = frame.waitStart ?? now
            waitingRoom.postpone(session, for: reason)
        case .keys(let wait): register(wait)
        case .parts, .longCommand, .stalled, .forwarded: break  // The work that the session waits for refers to it.
        }
    }

    /// Ends the suspension of a session, and sends it the content of `reply` if its command has run. If the reply
    /// exceeds the output limit, the connection ends.
    func resume(_ session: Session) {
        if isAbandoned(session) { session.obstacles.insert(.killed) }
        session.isPostponedToBlock = false
        let hasRun = session.awaitsReply
        session.suspension = nil
        guard hasRun else { return host.resume(session, with: nil) }
        if reply.hasOverflowed { session.obstacles.insert(.killed) }
        mute(
            session,
            since: session.lastCommand?.repliesWithPushes == true && session.replyMode != .forbidden ? reply.mark : 0
        )
        host.resume(session, with: reply)
    }

    /// Ends the suspension of a client whose forwarded commands are done. Removes a reply that it does not want.
    public func endForwarding(of session: Session, _ reply: ReplyBuffer) {
        session.suspension = nil
        // Without a reply, the command has yet to run here.
        if !reply.isEmpty, session.omitsReply() { reply.clear() }
    }

    /// Lets a session try again whose turn has come.
    func resumePostponed(_ id: Int64, for reason: Postponement = .lock) {
        guard let session = host.session(id), case .postponed(reason) = session.suspension else { return }
        waitingRoom.remove(session, postponedFor: reason)
        resume(session)
    }

    /// Ends the sessions whose commands wait in vain, because their clients have left. Called at each tick.
    public func endAbandonedWaits() {
        waitingRoom.takeSessionsAwaitingConditions(where: isAbandoned).forEach(resume)
    }

    /// One server would run a command that waits only for other commands, so such a one stays.
    private func isAbandoned(_ session: Session) -> Bool {
        guard session.hasHungUp, case .postponed(let reason) = session.suspension, let start = session.postponedSince,
            reason == .pause || reason == .lock || reason == .busy && slotMap?.hasWaitingSlots == true
        else { return false }
        return now - start >= Session.graceMilliseconds(isBlocking: session.isPostponedToBlock)
    }

    /// Whether the worker's next turn must try commands again.
    public var hasBusySessions: Bool { waitingRoom.hasBusySessions }

    /// Resumes the sessions that were postponed for a short delay. Called in each turn of the worker.
    public func resumeBusySessions() { waitingRoom.takeBusySessions().forEach(resume) }

    /// Continues the transactions and commands that have waited for changed conditions.
    public func resumeAfterChangedConditions() {
        resumeHeldTransactions()
        waitingRoom.takeSessionsAwaitingConditions().forEach(resume)
    }

    /// Makes sure that no thread serves the blocked command of a session, which the caller closes next.
    ///
    /// - Returns: false if the command was served already. Its reply will arrive.
    public func withdrawWait(of session: Session) -> Bool {
        guard case .keys(let wait) = session.suspension else { return true }
        guard wait.tryEnd() else { return false }
        unlist(.wait(wait))
        return true
    }

    /// Ends the wait, transaction, watches, subscriptions and tracking of a session whose client has disconnected.
    public func abandon(_ session: Session) {
        switch session.suspension.take() {
        case .postponed(let reason): waitingRoom.remove(session, postponedFor: reason)
        case .keys(let wait):
            waitingRoom.remove(wait)
            guard wait.tryEnd() else { break }
            // The removal of a wait that only signals may signal others, which no running command must do.
            if wait.onlySignals { waitingRoom.deferRemoval(of: .wait(wait)) } else { unlist(.wait(wait)) }
        case .parts(let late): late.abandon()
        case .longCommand, .stalled, .forwarded, nil: break  // The work goes on, and its reply is dropped.
        }
        session.transaction = nil
        unwatch(session)
        session.router?.sessionDidEnd()
        for keyGuard in core.keyGuards { keyGuard.sessionDidEnd(session.sessionAddress, at: now) }
        broker.endSubscriptions(of: session)
        if session.tracking != nil { tracker.setTracking(nil, for: session) }
    }
}
