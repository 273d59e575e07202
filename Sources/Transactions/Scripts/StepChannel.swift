// Sends the steps of one attempt of a script, and suspends its fiber until they are answered.

internal import ApusCluster
internal import ApusProtocol
internal import ApusScripting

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

    let id: TransactionID
    let transport: any TransactionTransport
    /// The time of all calls, in Unix microseconds.
    var time: Int64
    /// Waits fail from this steady time on.
    var deadline: Int64
    /// Makes all waits fail, because the client has left.
    var isCancelled = false
    private(set) var shards: [Shard] = []
    private let fiber: Fiber
    private let timeoutMilliseconds: Int
    private var busyText: String?

    init(
        _ id: TransactionID,
        _ transport: any TransactionTransport,
        on fiber: Fiber,
        time: Int64,
        deadline: Int64,
        timeoutMilliseconds: Int
    ) {
        self.id = id
        self.transport = transport
        self.fiber = fiber
        self.time = time
        self.deadline = deadline
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    var topology: Topology { transport.topology }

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
            }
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
    func ask(_ action: TentativeStep.Action, of node: NodeID, renewsLocks: Bool = false) throws(AttemptFailure)
        -> [UInt8]
    {
        let reply = try exchange([(node, step(action, for: node))], renewsLocks: renewsLocks)[0]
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
                timeoutMilliseconds: timeoutMilliseconds,
                action: action
            )
        )
    }

    // MARK: Waiting

    /// Sends steps to different nodes, and waits for all answers.
    ///
    /// - Parameter renewsLocks: false if the wait may be one for a pause or a lock, which must not spread.
    private func exchange(_ steps: [(node: NodeID, step: Step)], renewsLocks: Bool = false) throws(AttemptFailure)
        -> [Reply]
    {
        try requireScriptSupport()
        for (node, _) in steps { try transport.requireLink(to: node) }
        for (node, step) in steps { transport.send(step, to: node) }
        var (replies, loss) = ([Reply](), String?.none)
        for (node, _) in steps {
            switch try receive(from: node, renewsLocks: renewsLocks) {
            case .answer(let answer, let bytes): replies.append((answer, bytes))
            case .lost(let reason): loss = reason
            }
        }
        if let loss { throw .unavailable(reason: loss) }
        return replies
    }

    func requireScriptSupport() throws(AttemptFailure) {
        guard topology.map.supports(.scriptsAcrossShards) else {
            throw .unavailable(reason: "a member has an older version")
        }
    }

    private func receive(from node: NodeID, renewsLocks: Bool) throws(AttemptFailure) -> StepResult {
        while true {
            if let result = transport.receive(from: node) { return result }
            if renewsLocks {
                renewLocks()
                transport.wake(at: transport.now + renewalMilliseconds)
            }
            try suspend()
        }
    }

    /// Lets the worker do a turn, while the script computes.
    func yield() throws(AttemptFailure) {
        renewLocks()
        transport.wake(at: transport.now)
        try suspend()
    }

    /// Returns after the next event of the transport.
    private func suspend() throws(AttemptFailure) {
        if !isCancelled, transport.now < deadline {
            transport.wake(at: deadline)
            fiber.suspend()
            if !isCancelled { return }
        }
        throw .final(
            .timeout(
                reason: "its script has not ended, or a shard is paused, or another transaction has reserved its keys"
            )
        )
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
        guard busyText != nil, !isCancelled else { return }
        deadline = transport.now + renewalMilliseconds
        _ = try? exchange(shards.map { ($0.node, Abort(id).confirmedStep) })
    }

    private var renewalMilliseconds: Int64 { Int64(timeoutMilliseconds / 4) }

    private func renewLocks() {
        let limit = transport.now - renewalMilliseconds
        for index in shards.indices where shards[index].lastStepTime <= limit { renewLocks(of: index) }
    }

    private func renewLocks(of index: Int) {
        shards[index].lastStepTime = transport.now
        transport.send(step(.renew(busyText: busyText), for: shards[index].node), to: shards[index].node)
    }

    private func index(of node: NodeID) -> Int? { shards.firstIndex { $0.node == node } }
}
