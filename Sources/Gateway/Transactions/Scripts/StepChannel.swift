// Sends the steps of one attempt of a script, and suspends its fiber until they are answered.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol

/// Thread: the worker's, on the fiber.
final class StepChannel {
    /// A node that has got a call, and so may have locks.
    struct Shard {
        let node: NodeID
        /// One of its slots; that of a locked key if there is one.
        fileprivate(set) var slot: Int?
        fileprivate(set) var callCount = 0
        fileprivate(set) var hasChanges = false
        fileprivate(set) var hasMessages = false
        fileprivate var lastStepTime: Int64 = 0
    }

    typealias Reply = (answer: StepAnswer, replies: [UInt8])

    private static let renewalMilliseconds: Int64 = 250

    let id: TransactionID
    let transport: any TransactionTransport
    /// The time of all calls, in Unix microseconds.
    var time: Int64
    let task: ScriptTask
    private(set) var shards: [Shard] = []
    /// The nodes whose answers are on their way.
    private var awaitedNodes: ArraySlice<NodeID> = []
    private var busyText: String?

    init(_ id: TransactionID, _ transport: any TransactionTransport, _ task: ScriptTask, time: Int64) {
        self.id = id
        self.transport = transport
        self.task = task
        self.time = time
    }

    var topology: Topology { transport.topology }

    func slot(of key: KeyName) -> Int { topology.placement.slot(of: key) }

    func primary(of shard: Topology.Shard) throws(AttemptFailure) -> NodeID {
        guard let node = topology.map.member(shard.primary)?.id else {
            throw .unavailable(reason: "a primary is not known yet")
        }
        return node
    }

    func owner(of slot: Int) throws(AttemptFailure) -> NodeID {
        guard let node = topology.owner(of: slot) else { throw .unavailable(reason: "no node serves slot \(slot)") }
        return node
    }

    // MARK: Calls

    /// Runs calls on different nodes at once.
    ///
    /// - Parameter calls: with the slot of a key of each, if it has one.
    func call(_ calls: [(node: NodeID, slot: Int?, call: TentativeCall)]) throws(AttemptFailure)
        -> [(result: CallResult, replies: [UInt8])]
    {
        for (node, _, _) in calls where index(of: node) == nil { shards.append(Shard(node: node)) }
        let replies = try exchange(
            calls.map { node, _, call in
                var call = call
                if shards.count > 1 { call.options.insert(.isLimited) }
                return (node, step(.call(call), for: node))
            },
            as: calls.contains { $0.call.options.contains(.waits) } ? .obstacle : .call,
            callCount: calls.reduce(0) { $0 + $1.call.subtransaction.commands.count }
        )
        var (results, failure) = ([(CallResult, [UInt8])](), AttemptFailure?.none)
        for ((node, slot, _), reply) in zip(calls, replies) {
            guard case .ran(let result) = reply.answer, let index = index(of: node) else {
                failure = failure ?? .answer(reply.answer, from: node)
                continue
            }
            shards[index].slot = shards[index].slot ?? slot
            shards[index].callCount += 1
            shards[index].lastStepTime = transport.now
            (shards[index].hasChanges, shards[index].hasMessages) = (result.hasChanges, result.hasMessages)
            results.append((result, reply.replies))
        }
        if let failure { throw failure }
        renewLocks()
        return results
    }

    /// Takes a step whose answer is `done`, and returns its replies.
    func ask(_ action: TentativeStep.Action, of node: NodeID, as wait: ScriptTask.Wait) throws(AttemptFailure)
        -> [UInt8]
    {
        let reply = try exchange([(node, step(action, for: node))], as: wait)[0]
        guard case .done = reply.answer else { throw .answer(reply.answer, from: node) }
        return reply.replies
    }

    func step(_ action: TentativeStep.Action, for node: NodeID) -> Step {
        let callCount = index(of: node).map { shards[$0].callCount } ?? 0
        return .tentative(
            TentativeStep(
                id: id,
                callCount: callCount,
                time: time,
                timeoutMilliseconds: task.stepTimeoutMilliseconds,
                action: action
            )
        )
    }

    // MARK: Waiting

    /// Sends steps to different nodes, and waits for all answers.
    private func exchange(_ steps: [(node: NodeID, step: Step)], as wait: ScriptTask.Wait, callCount: Int = 0)
        throws(AttemptFailure) -> [Reply]
    {
        try requireScriptSupport()
        for (node, _) in steps { try transport.requireLink(to: node) }
        let roundTrip = steps.reduce(0) { max($0, transport.roundTripMicroseconds(to: $1.node)) }
        try task.beginWait(wait, callCount: callCount, roundTripMicroseconds: roundTrip)
        for (node, step) in steps { transport.send(step, to: node) }
        awaitedNodes = steps.map(\.node)[...]
        // Any other wait may be one for a pause or a lock, which must not spread.
        let replies = try receiveAll(renewsLocks: wait == .command)
        task.endWait()
        return replies
    }

    /// Waits for the overdue answers of an attempt that is aborted. They show that the next attempt has a chance.
    func outlastStall() throws(AttemptFailure) {
        guard let node = awaitedNodes.first else { return }
        try task.outlastStall(of: node) { () throws(AttemptFailure) in _ = try receiveAll(renewsLocks: false) }
    }

    private func receiveAll(renewsLocks: Bool) throws(AttemptFailure) -> [Reply] {
        var (replies, loss) = ([Reply](), String?.none)
        while let node = awaitedNodes.first {
            switch transport.receive(from: node) {
            case .answer(let answer, let bytes): replies.append((answer, bytes))
            case .lost(let reason): loss = reason
            case nil:
                if renewsLocks { renewLocks() }
                try task.requireNoStall(of: node)
                try task.suspend()
                continue
            }
            awaitedNodes.removeFirst()
        }
        if let loss { throw .unavailable(reason: loss) }
        return replies
    }

    func requireScriptSupport() throws(AttemptFailure) {
        guard topology.map.supports(.scriptsAcrossShards) else {
            throw .unavailable(reason: "a member has an older version")
        }
    }

    // MARK: Locks

    /// Makes the commands that need the locked keys fail with this error.
    func announce(busyText: String) {
        self.busyText = busyText
        for index in shards.indices { renewLocks(of: index) }
    }

    /// Aborts a slow script, and waits a moment for its shards, so that its client's next command gets no BUSY. No other
    /// step may follow.
    func endBusyState() {
        guard busyText != nil, !task.isCancelled else { return }
        task.deadline = transport.now + Self.renewalMilliseconds
        let free = shards.filter { !awaitedNodes.contains($0.node) }
        _ = try? exchange(free.map { ($0.node, Abort(id).confirmedStep) }, as: .obstacle)
    }

    func renewLocks() {
        let limit = transport.now - Self.renewalMilliseconds
        for index in shards.indices where shards[index].lastStepTime <= limit { renewLocks(of: index) }
    }

    private func renewLocks(of index: Int) {
        shards[index].lastStepTime = transport.now
        transport.send(step(.renew(busyText: busyText), for: shards[index].node), to: shards[index].node)
    }

    private func index(of node: NodeID) -> Int? { shards.firstIndex { $0.node == node } }
}
