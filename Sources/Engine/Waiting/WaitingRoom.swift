// The sessions, transactions and deadlines that wait on one worker.
//
// The room only keeps them. The executor takes them out before it continues them, because they may have to wait again.

internal import ApusProtocol

/// Thread: the worker's.
struct WaitingRoom {
    // The sessions whose next command has not begun, in the order in which they came.
    private var untilNextTurn: [Session] = []
    private var untilConditionsChange: [Session] = []
    /// Invariant: contains exactly those waits of this worker's sessions that have a deadline.
    private var deadlines = Deadlines<Wait>()
    /// The replies of paused transactions that must not continue during a pause of writes.
    private var heldTransactions: [LateReply] = []
    /// Waits and watches that have ended, but are still registered because their partitions were not locked.
    private var endedRegistrations: [Registration] = []
    /// Keeps the executor's replies while a reply to a waiting session is written.
    private let otherReply = ReplyBuffer()

    // MARK: Postponed sessions

    var hasBusySessions: Bool { !untilNextTurn.isEmpty }

    mutating func postpone(_ session: Session, for reason: Postponement) {
        if reason == .busy { untilNextTurn.append(session) } else { untilConditionsChange.append(session) }
    }

    mutating func remove(_ session: Session, postponedFor reason: Postponement) {
        if reason == .busy {
            untilNextTurn.removeAll { $0 === session }
        } else {
            untilConditionsChange.removeAll { $0 === session }
        }
    }

    var sessionsAwaitingConditions: [Session] { untilConditionsChange }

    /// Removes some of `sessionsAwaitingConditions`.
    mutating func remove(_ sessions: [Session]) {
        let ids = Set(sessions.map(\.id))
        untilConditionsChange.removeAll { ids.contains($0.id) }
    }

    mutating func takeBusySessions() -> [Session] { exchange(&untilNextTurn, with: []) }
    mutating func takeSessionsAwaitingConditions() -> [Session] { exchange(&untilConditionsChange, with: []) }

    // MARK: Deadlines

    /// In steady milliseconds; `Int64.max` for none.
    var firstDeadline: Int64 { deadlines.first }
    var deadlineCount: Int { deadlines.count }

    /// Returns the wait with the first deadline if that has passed. The wait stays in the room.
    func due(at now: Int64) -> Wait? { deadlines.due(at: now) }

    mutating func add(_ wait: Wait) { if wait.deadline != nil { deadlines.insert(wait) } }
    mutating func remove(_ wait: Wait) { if wait.deadline != nil { deadlines.remove(wait) } }

    /// Makes a wait due at `time`, unless it times out earlier. Nil leaves only its timeout.
    mutating func setRetryTime(_ time: Int64?, of wait: Wait) {
        remove(wait)
        wait.retryTime = time
        add(wait)
    }

    /// Cancels the deadline of a wait that another thread has served.
    mutating func cancelDeadline(of wait: Wait) {
        remove(wait)
        wait.isLate = true
    }

    // MARK: Paused transactions

    var hasHeldTransactions: Bool { !heldTransactions.isEmpty }

    mutating func holdTransaction(_ late: LateReply) { heldTransactions.append(late) }
    mutating func takeHeldTransactions() -> [LateReply] { exchange(&heldTransactions, with: []) }

    // MARK: Ended registrations

    var hasEndedRegistrations: Bool { !endedRegistrations.isEmpty }

    mutating func deferRemoval(of registration: Registration) { endedRegistrations.append(registration) }
    mutating func takeEndedRegistrations() -> [Registration] { exchange(&endedRegistrations, with: []) }

    // MARK: Replies

    /// Sets the content of `reply` aside, so that the reply to a waiting session can be written there.
    mutating func setAside(_ reply: ReplyBuffer) { reply.exchange(with: otherReply) }

    /// Drops the content of `reply`, and puts back the content from before `setAside`.
    mutating func restore(_ reply: ReplyBuffer) {
        reply.clear()
        reply.exchange(with: otherReply)
    }
}
