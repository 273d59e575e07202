// Turns the next requests of a client into a job, by their `ExecutionPlan`.

internal import ApusCluster
internal import ApusCommands
package import ApusEngine
internal import ApusKeyspace
package import ApusProtocol
internal import ApusTransactions

extension Forwarder {
    /// Like `Executor.run`, but suspends the client at the first request that must be forwarded.
    package func run(_ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        guard runs.answeredByteCount > 0 else { return runUnanswered(input) }
        let answered = runs.takeAnsweredByteCount()
        let (consumed, interruption) = runUnanswered(input[answered..<input.count])
        return (answered + consumed, interruption)
    }

    /// The size up to which the input should be filled before the next `run`, so that a long pipeline makes long runs.
    package var wantedInputByteCount: Int {
        runs.answeredByteCount > 0 ? runs.answeredByteCount + RunHistory.greatestByteCount : 0
    }

    private func runUnanswered(_ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        let executor = gateway.executor
        if hasPublished, executor.broker.isCongested(for: session) {
            executor.forgetLastRun()
            return (0, .postponed(.busy))
        }
        hasPublished = false
        if session.database != 0, !executor.isStalled, var pipeline = ShardPipeline(input, of: self),
            let count = pipeline.begin()
        {
            executor.forgetLastRun()
            return (count, .suspended)
        }
        // With a write quorum, the executor must not run a command on its fast path, where it does not ask the router.
        if !executor.isStalled, expectsForwarding || ShardAccess(executor).hasWriteQuorum,
            let count = take(input, isAdmitted: false)
        {
            executor.forgetLastRun()
            return (count, .suspended)
        }
        let (consumed, interruption) =
            executor.isStalled ? executor.runWhileStalled(session, input) : executor.run(session, input)
        if consumed > 0 { missingScripts.noteAnswers() }
        if executor.hasRecordedInRun { noteOwnWrite() }
        guard case .elsewhere = interruption else { return (consumed, interruption) }
        if session.database != 0, !router.isUndone,
            var pipeline = ShardPipeline(input[consumed..<input.count], of: self), let count = pipeline.begin()
        {
            return (consumed + count, .suspended)
        }
        guard let count = take(input[consumed..<input.count], isAdmitted: true) else { return (input.count, .closes) }
        return (consumed + count, .suspended)
    }

    /// Begins a job with the first requests of `input`.
    ///
    /// - Parameter isAdmitted: whether the executor has admitted the first request, and has found that it cannot run it.
    /// - Returns: the number of bytes that were taken, which a run does only at its end; nil if the executor must run the first request.
    private func take(_ input: Bytes, isAdmitted: Bool) -> Int? {
        let shard = ShardAccess(gateway.executor)
        shard.confirmConditions()
        guard isAdmitted || shard.mayForward(for: session) else { return nil }
        expectsForwarding = false
        var parser = RequestReader(input, for: session, gateway, into: gateway.requests)
        guard let first = parser.next(), isAdmitted || mayForward(first) else { return nil }
        let (gateway, session, facts) = (gateway, session, ClientFacts(self))
        let isUndone = router.takeUndone()
        if !isUndone, let search = missingScripts.search(before: first, of: self) {
            begin(search, commandCount: 0, byteCount: 0)
            return 0
        }
        watches.releaseIfEnded(by: router)
        var plan = ExecutionPlan(
            first.command,
            first.arguments,
            after: isUndone ? .undone : isAdmitted ? .notHere : .none,
            facts
        )
        if case .here = plan { return nil }
        if let refusal = Gateway.refusal(under: gateway.topology.map) { plan = .refuse(error: refusal) }
        if case .transaction = plan, let error = errorOfDownShard(for: first) { plan = .refuse(error: error) }
        if runs.takeContention() { avoidKeys(of: first) }
        var runOffset: Int?
        if first.end < input.count, facts.databaseSlot == nil, plan.fitsBatch || plan == .transaction(.declared),
            let finder = RunFinder(input, of: self, isTransactionNext: !plan.fitsBatch)
        {
            runOffset = finder.firstOffset(amongCommands: BatchLimit.greatestCount)
            if runOffset == 0 { return beginRun(finder, with: first) }
        }
        guard plan.fitsBatch, !first.command.runsTransaction else {
            counted = ForwardedCommand(first, of: session, shard, isUndone: isUndone)
            let transaction = first.command.runsTransaction ? session.transaction : nil
            let job = makeJob(plan, for: first)
            guard !isUndone, plan == .transaction(.interactive), let crossing = job as? CrossShardJob else {
                return begin(job, for: first)
            }
            return begin(UntriedScriptJob(crossing, for: first, transaction), for: first)
        }

        let batch = gateway.takeBatch(in: session.database)
        (batch.kind, batch.plan.isStrict) = (.pipeline, !isPerKey)
        var request = first
        while true {
            if request.command.flags.contains(.runsScript), case .script(.source) = request.command.scope {
                gateway.executor.rememberScript(request.arguments[1])
            }
            noteCachedKeys(of: request.command, request.arguments)
            batch.plan.add(request, isSplittable: plan == .split, gateway)
            if shard.isMonitored { shard.show(forwarded: request.command, request.arguments, of: session) }
            guard request.end < runOffset ?? input.count, shard.mayForward(for: session),
                batchLimit.allowsMore(after: batch.plan.commandCount, byteCount: request.end),
                let next = parser.next(), mayForward(next),
                MissingScripts.digests(in: next.command, next.arguments, of: self).isEmpty
            else { break }
            plan = ExecutionPlan(next.command, next.arguments, after: .notHere, facts)
            guard plan.fitsBatch else { break }
            request = next
        }
        session.lastCommand = request.command
        expectsForwarding = true
        if batch.plan.commandCount == 1, batch.plan.parts.count > 1 { splitCommandNumber = session.commandNumber }
        begin(batch, commandCount: batch.plan.commandCount, byteCount: request.end)
        return request.end
    }

    /// A transaction in a cache does not begin if one of its shards is known to be down.
    private func errorOfDownShard(for request: ParsedRequest) -> String? {
        guard failsFast(request.command), session.transaction?.staysInDatabase != false else { return nil }
        let (map, slots) = (
            gateway.topology.map, ShardAccess(gateway.executor).slots(of: request.command, request.arguments, session)
        )
        let links = Set(slots.compactMap(map.owner)).sorted().compactMap(map.member).map(gateway.link)
        return links.first(where: \.isDown).map { gateway.text(of: .shardIsDown(reason: $0.problem)) }
    }

    private func beginRun(_ finder: RunFinder, with first: ParsedRequest) -> Int {
        let (job, byteCount) = finder.makeJob()
        session.lastCommand = first.command
        expectsForwarding = true
        begin(job, commandCount: 0, byteCount: byteCount)
        return 0
    }

    private func avoidKeys(of request: ParsedRequest) {
        let partitions = ShardAccess(gateway.executor).partitions
        request.command.forEachKey(in: request.arguments) {
            gateway.runObstacles.avoid(key: partitions.hash(of: request.arguments[$0]), at: gateway.now)
        }
    }

    private func mayForward(_ request: ParsedRequest) -> Bool {
        ShardAccess(gateway.executor).mayForward(request.command, request.arguments, of: session)
    }

    /// Returns the job for a request that shares no batch with others.
    private func makeJob(_ plan: ExecutionPlan, for request: ParsedRequest) -> any GatewayJob {
        if request.command.runsTransaction, let transaction = session.transaction {
            gateway.executor.endTransaction(session)
            return CachingJob(plan, for: transaction, self) ?? TransactionJob.make(plan, for: transaction, self)
        }
        noteCachedKeys(of: request.command, request.arguments)
        switch plan {
        case .transaction:
            expectsForwarding = true
            return CrossShardJob(request.command, OwnedArguments(copying: request.arguments), self)
        case .moveElement:
            expectsForwarding = true
            return BlockingJob(request, self)
        case .poll: return BlockingJob(request, self)
        case .watch: return WatchJob(request, self)
        case .scan: return ScanJob(request, self)
        case .information: return InfoJob(request)
        case .shards(let merge): return Broadcast(request, to: .shards, merge)
        case .members(let merge):
            return Broadcast(request, to: request.command.name == "script|load" ? .responsiveMembers : .members, merge)
        case .refuse(let error): return FixedReply(error: error)
        case .here, .forward, .split, .readRound: preconditionFailure("the plan has no job of its own")
        }
    }

    private func begin(_ job: any GatewayJob, for request: ParsedRequest) -> Int {
        session.lastCommand = request.command
        let traits = request.command.traits
        if !request.command.runsTransaction, !request.command.flags.contains(.runsScript) {
            splitCommandNumber = session.commandNumber
        }
        let removesIndexes = traits.contains(.empties) && (traits.contains(.usesAllDatabases) || session.database == 0)
        begin(removesIndexes ? FlushJob(job) : job, commandCount: 1, byteCount: request.end)
        return request.end
    }
}

extension Session {
    var commandNumber: UInt32 { UInt32(truncatingIfNeeded: commandCount) }
}

/// Chooses how many requests of a pipeline are forwarded together. A reply stays in memory until those before it have
/// arrived, so the number shrinks if the replies are large.
struct BatchLimit {
    static let greatestCount = 128
    private static let requestByteCount = 256 << 10
    private static let replyByteCount = 1 << 20

    private var limit = 32
    /// The limit for a `ShardPipeline`, whose replies leave as they arrive.
    private(set) var wholeCount = 1 << 15

    func allowsMore(after count: Int, byteCount: Int) -> Bool { count < limit && byteCount < Self.requestByteCount }

    mutating func noteReplies(count: Int, byteCount: Int) {
        let fitting = count * Self.replyByteCount / max(1, byteCount)
        wholeCount = max(1, min(16 * fitting, 1 << 15))
        limit = max(1, min(fitting, max(limit, 2 * count), Self.greatestCount))
    }
}

/// Answers a command without asking a node.
final class FixedReply: GatewayJob {
    private let write: (ReplyBuffer) -> Void

    init(_ write: @escaping (ReplyBuffer) -> Void) { self.write = write }
    convenience init(error: String) { self.init { $0.error(error) } }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        write(reply)
        return true
    }

    func end(_ client: Forwarder) {}
}
