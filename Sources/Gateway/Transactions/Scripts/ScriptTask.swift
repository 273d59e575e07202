// The fiber of one attempt of a script: when it runs, what it costs, and how long it may wait.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusScripting

/// Thread: the worker's. Only `resume` and `cancel` are called outside the fiber.
final class ScriptTask {
    enum Wait {
        /// A shard should answer at once. Otherwise the attempt ends, so that it holds nothing while it waits.
        case call
        /// A command outside the transaction may take long, such as a query.
        case command
        /// The script has not begun, or is undone already.
        case obstacle
    }

    /// The time for which Lua computes before the worker gets a turn.
    private static let sliceMicroseconds: Int64 = 1000
    /// Estimates of the CPU that the links and the shards need.
    private static let stepMicroseconds: Int64 = 30
    private static let callMicroseconds: Int64 = 5
    /// After a wait of this length, other scripts get the CPU that this one was given.
    private static let restMilliseconds: Int64 = 50
    private static let knownStallMilliseconds: Int64 = 10

    /// Waits fail from this steady time on.
    var deadline: Int64
    /// The Lua states in use.
    var interpreter: ScriptInterpreter?
    private(set) var isCancelled = false
    private(set) var waitCount = 0
    private(set) var queuedMilliseconds: Int64 = 0
    private(set) var workMicroseconds: Int64 = 0
    /// The last wait that took longer than the script before it, and than any healthy call; nil if none did.
    private(set) var longWaitMilliseconds: Int64?

    private let fiber: Fiber
    private let state: ScriptState
    private let transport: any TransactionTransport
    private let hints: RetryHints
    private var callCount = 0
    private var networkMicroseconds: Int64 = 0
    private var sliceStartMicroseconds: Int64 = 0
    /// When the script got its first locks, in steady milliseconds.
    private var start: Int64?
    private var wait: (kind: Wait, start: Int64, toleratedMilliseconds: Int64)?

    init(_ fiber: Fiber, _ state: ScriptState, _ policy: RetryPolicy, _ transport: any TransactionTransport) {
        self.fiber = fiber
        self.state = state
        self.transport = transport
        hints = policy.hints
        deadline = policy.deadline
    }

    private var queue: ScriptQueue { state.context.scripts.queue }
    private var now: Int64 { transport.now }
    /// The CPU of a shard is not known here. A stalled script that reads all keys may be what has kept that shard busy.
    private var mayLoadShards: Bool { hints.stallCount > 0 && !state.plan.wholeDatabases.isEmpty }

    var ageMilliseconds: Int64 { start.map { now - $0 } ?? 0 }
    var waitedMilliseconds: Int64 { wait.map { now - $0.start } ?? 0 }
    var isSliceOver: Bool { sliceMicroseconds >= Self.sliceMicroseconds }

    /// Whether it computes, or waits for its turn or for an answer that is not overdue.
    var isWorking: Bool {
        guard let wait else { return true }
        return wait.kind == .obstacle
            ? start == nil && waitedMilliseconds < Session.graceMilliseconds(isBlocking: false)
            : waitedMilliseconds < stepTimeoutMilliseconds
    }

    /// How long a shard counts on the next step. The time grows with the work, because the last steps apply all of it.
    var stepTimeoutMilliseconds: Int { hints.stepTimeoutMilliseconds + callCount / 100 }

    private var sliceMicroseconds: Int64 { state.shard.monotonicMicroseconds - sliceStartMicroseconds }

    // MARK: Outside the fiber

    /// Returns whether the fiber has ended.
    func resume() -> Bool {
        sliceStartMicroseconds = state.shard.monotonicMicroseconds
        guard fiber.resume() else {
            workMicroseconds += sliceMicroseconds
            return false
        }
        assert(state.ticket.state == .away && interpreter == nil)
        state.context.scripts.giveBack(fiber)
        return true
    }

    func cancel() {
        isCancelled = true
        let hasEnded = resume()
        assert(hasEnded, "a cancelled attempt does not wait")
    }

    // MARK: The queue

    /// This time does not count for the deadline. Otherwise, in overload, each script would begin just before it.
    func waitForTurn() throws(AttemptFailure) {
        let (start, end) = (now, now + state.context.patienceMilliseconds - hints.queuedMilliseconds)
        queue.enter(state.ticket, isLong: mayLoadShards)
        while state.ticket.state == .waiting {
            guard now < end, !isCancelled else { throw .final(.timeout(reason: "too many scripts wait before it")) }
            transport.wake(at: end)
            fiber.suspend()
        }
        queuedMilliseconds = now - start
        deadline += queuedMilliseconds
        if isCancelled { throw .cancelled }
    }

    /// Called when the script has its first locks.
    func begin() throws(AttemptFailure) {
        start = now
        if waitCount > 0 { try keepTurn() }
    }

    func endTurn() { queue.leave(state.ticket) }

    private func keepTurn() throws(AttemptFailure) {
        let (work, network) = (workMicroseconds + 1, mayLoadShards ? 0 : networkMicroseconds)
        let demand = ScriptQueue.Demand(
            load: Int(work * Int64(ScriptQueue.Demand.fullLoad) / (work + network)),
            byteCount: interpreter?.usedBytes ?? ScriptQueue.Demand.typical.byteCount
        )
        guard queue.keepsTurn(state.ticket, with: demand, workMicroseconds: work, ageMilliseconds: ageMilliseconds)
        else {
            throw .lostTurn
        }
    }

    // MARK: Waiting

    /// Lets the worker do a turn, while the script computes.
    func yield() throws(AttemptFailure) {
        try keepTurn()
        transport.wake(at: now)
        try suspend()
    }

    /// Must precede the steps for whose answers the script then waits.
    func beginWait(_ kind: Wait, callCount: Int = 0, roundTripMicroseconds: Int64 = 0) throws(AttemptFailure) {
        waitCount += 1
        self.callCount += callCount
        workMicroseconds += Self.stepMicroseconds + Int64(callCount) * Self.callMicroseconds
        networkMicroseconds += roundTripMicroseconds
        if kind == .obstacle { queue.rest(state.ticket, byteCount: 0) } else { try keepTurn() }
        wait = (kind, now, max(hints.toleratedWaitMilliseconds, ageMilliseconds) + roundTripMicroseconds / 250)
    }

    func endWait() {
        if let wait, wait.kind == .call, waitedMilliseconds > wait.toleratedMilliseconds {
            longWaitMilliseconds = waitedMilliseconds
        }
        wait = nil
    }

    /// Goes on with the present wait, after the script was undone.
    func outlastStall(of node: NodeID, _ body: () throws(AttemptFailure) -> Void) throws(AttemptFailure) {
        let context = state.context
        wait?.kind = .obstacle
        context.scripts.stallCounts[node, default: 0] += 1
        defer {
            context.scripts.stallCounts[node] = context.scripts.stallCounts[node].flatMap { $0 > 1 ? $0 - 1 : nil }
        }
        try body()
    }

    /// Ends a wait early for a node on which other scripts have stalled. Otherwise each would hold its keys in turn.
    func requireNoStall(of node: NodeID) throws(AttemptFailure) {
        guard wait?.kind == .call, hints.stallCount == 0, state.context.scripts.stallCounts[node] != nil else { return }
        guard waitedMilliseconds < max(Self.knownStallMilliseconds, ageMilliseconds / 2) else {
            throw .stalled(milliseconds: waitedMilliseconds)
        }
        transport.wake(at: now + Self.knownStallMilliseconds)
    }

    /// Returns after the next event of the transport.
    func suspend() throws(AttemptFailure) {
        guard now < deadline else {
            throw .final(
                .timeout(
                    reason:
                        "its script has not ended, or a shard is paused, or another transaction has reserved its keys"
                )
            )
        }
        if let wait, wait.kind != .obstacle {
            let waited = waitedMilliseconds
            if wait.kind == .call,
                waited >= stepTimeoutMilliseconds || waited >= wait.toleratedMilliseconds && queue.isShortOfMemory
            {
                throw .stalled(milliseconds: waited)
            }
            if waited >= Self.restMilliseconds, !mayLoadShards {
                queue.rest(state.ticket, byteCount: interpreter?.usedBytes ?? 0)
            }
            transport.wake(at: now + Self.restMilliseconds)
        }
        transport.wake(at: deadline)
        try suspendWithoutLimit()
    }

    /// For the commit, which has limits of its own.
    func suspendWithoutLimit() throws(AttemptFailure) {
        if !isCancelled { fiber.suspend() }
        if isCancelled { throw .cancelled }
    }
}

extension AttemptFailure {
    fileprivate static var cancelled: Self { .final(.unknown(reason: "the client has left")) }
}
