// The sessions, transactions and deadlines that wait on one worker.
//
// The room only keeps them. The executor takes them out before it continues them, because they may have to wait again.

internal import ApusProtocol

/// Thread: the worker's.
struct WaitingRoom {
    // The sessions whose next command has not begun, in the order in which they came.
    private var untilNextTurn: [Session] = []
    /// These leave one by one as they get their locks, so their order is a number.
    private var untilConditionsChange: [ObjectIdentifier: (arrival: Int, session: Session)] = [:]
    private var arrivalCount = 0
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
        guard reason != .busy else { return untilNextTurn.append(session) }
        arrivalCount += 1
        untilConditionsChange[ObjectIdentifier(session)] = (arrivalCount, session)
    }

    mutating func remove(_ session: Session, postponedFor reason: Postponement) {
        if reason == .busy {
            untilNextTurn.removeAll { $0 === session }
        } else {
            untilConditionsChange[ObjectIdentifier(session)] = nil
        }
    }

    mutating func takeBusySessions() -> [Session] { exchange(&untilNextTurn, with: []) }
    mutating func takeSessionsAwaitingConditions(where isTaken: (Session) -> Bool = { _ in true }) -> [Session] {
        let taken = untilConditionsChange.values.filter { isTaken($0.session) }.sorted { $0.arrival < $1.arrival }
        for (_, session) in taken { untilConditionsChange[ObjectIdentifier(session)] = nil }
        return taken.map(\.session)
    }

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
