// Turns the next requests of a client into a job, by their `ExecutionPlan`.

internal import ApusCluster
internal import ApusCommands
package import ApusEngine
package import ApusProtocol
internal import ApusTransactions

extension Forwarder {
    /// Like `Executor.run`, but suspends the client at the first request that must be forwarded.
    package func run(_ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        let executor = gateway.executor
        if hasPublished, executor.broker.isCongested {
            executor.forgetLastRun()
            return (0, .postponed(.busy))
        }
        hasPublished = false
        // With a write quorum, the executor must not run a command on its fast path, where it does not ask the router.
        if !executor.isStalled, expectsForwarding || ShardAccess(executor).hasWriteQuorum,
            let count = take(input, isAdmitted: false)
        {
            executor.forgetLastRun()
            return (count, .suspended)
        }
        let (consumed, interruption) =
            executor.isStalled ? executor.runWhileStalled(session, input) : executor.run(session, input)
        if executor.hasRecordedInRun { noteOwnWrite() }
        guard case .elsewhere = interruption else { return (consumed, interruption) }
        guard let count = take(input[consumed..<input.count], isAdmitted: true) else { return (input.count, .closes) }
        return (consumed + count, .suspended)
    }

    /// Begins a job with the first requests of `input`.
    ///
    /// - Parameter isAdmitted: whether the executor has admitted the first request, and has found that it cannot run it.
    /// - Returns: the number of bytes that were taken; nil if the executor must run the first request.
    private func take(_ input: Bytes, isAdmitted: Bool) -> Int? {
        let shard = ShardAccess(gateway.executor)
        shard.confirmConditions()
        guard isAdmitted || shard.mayForward(for: session) else { return nil }
        expectsForwarding = false
        var parser = RequestReader(input, for: session, gateway)
        guard let first = parser.next(), isAdmitted || mayForward(first) else { return nil }
        let (gateway, session, facts) = (gateway, session, ClientFacts(self))
        let isUndone = router.takeUndone()
        watches.releaseIfEnded(by: router)
        var plan = ExecutionPlan(
            first.command,
            first.arguments,
            after: isUndone ? .undone : isAdmitted ? .notHere : .none,
            facts
        )
        if case .here = plan { return nil }
        if let refusal = Gateway.refusal(under: gateway.topology.map) { plan = .refuse(error: refusal) }
        guard plan.fitsBatch, !first.command.runsTransaction else {
            counted = ForwardedCommand(first, of: session, shard, isUndone: isUndone)
            return begin(makeJob(plan, for: first), for: first)
        }

        let batch = gateway.takeBatch()
        batch.kind = .pipeline
        var request = first
        while true {
            if request.command.flags.contains(.runsScript), case .script(.source) = request.command.scope {
                gateway.executor.rememberScript(request.arguments[1])
            }
            batch.plan.add(request, isSplittable: plan == .split, gateway)
            if shard.isMonitored { shard.show(forwarded: request.command, request.arguments, of: session) }
            guard request.end < input.count, shard.mayForward(for: session),
                batchLimit.allowsMore(after: batch.plan.commandCount, byteCount: request.end),
                let next = parser.next(), mayForward(next)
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

    private func mayForward(_ request: ParsedRequest) -> Bool {
        ShardAccess(gateway.executor).mayForward(request.command, request.arguments, of: session)
    }

    /// Returns the job for a request that shares no batch with others.
    private func makeJob(_ plan: ExecutionPlan, for request: ParsedRequest) -> any GatewayJob {
        if request.command.runsTransaction, let transaction = session.transaction {
            gateway.executor.endTransaction(session)
            return TransactionJob.make(plan, for: transaction, self)
        }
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
        case .members(let merge): return Broadcast(request, to: .members, merge)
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

/// A request whose bytes and arguments are lent until the next one is parsed.
struct ParsedRequest {
    /// Kept alive by the command table.
    @safe unowned(unsafe) let command: Command
    let arguments: Arguments
    let bytes: Bytes
    /// The end of the request in the client's input.
    let end: Int
}

/// Parses a client's input in batches.
private struct RequestReader {
    private let input: Bytes
    private let requests: RequestBatch
    private let table: CommandTable
    private let limits: RequestLimits
    private var index = 0
    private var count = 0
    private var offset = 0

    init(_ input: Bytes, for session: Session, _ gateway: Gateway) {
        self.input = input
        requests = gateway.requests
        table = gateway.executor.table(of: session)
        limits = gateway.executor.requestLimits(of: session)
    }

    /// Returns nil if the next request is incomplete or invalid, or names no command.
    mutating func next() -> ParsedRequest? {
        if index == count {
            guard offset < input.count else { return nil }
            var partial = PartialRequest()
            _ = requests.fill(from: input, at: offset, limits: limits, partial: &partial)
            index = 0
            count = requests.count
            guard count > 0 else { return nil }
        }
        let (arguments, end) = (requests[index], requests.endOffset(of: index))
        guard let command = table.command(for: arguments) else { return nil }
        defer {
            index = index + 1
            offset = end
        }
        return ParsedRequest(command: command, arguments: arguments, bytes: input[offset..<end], end: end)
    }
}

extension Session {
    var commandNumber: UInt32 { UInt32(truncatingIfNeeded: commandCount) }
}

/// Chooses how many requests of a pipeline are forwarded together. A reply stays in memory until those before it have
/// arrived, so the number shrinks if the replies are large.
struct BatchLimit {
    private static let greatestCount = 128
    private static let requestByteCount = 256 << 10
    private static let replyByteCount = 1 << 20

    private var limit = 32

    func allowsMore(after count: Int, byteCount: Int) -> Bool { count < limit && byteCount < Self.requestByteCount }

    mutating func noteReplies(count: Int, byteCount: Int) {
        let fitting = count * Self.replyByteCount / max(1, byteCount)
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
