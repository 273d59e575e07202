// Drives a transaction on its entry node: makes attempts until one is decided, or the `RetryPolicy` gives up.

internal import ApusCluster
internal import ApusCommands
package import ApusEngine
package import ApusProtocol

/// Has no I/O and no clock of its own. `cancel` must be called before it is released. Thread: the worker's.
package final class TransactionCoordinator {
    private var request: TransactionRequest
    private let session: Session
    private let shard: ShardAccess
    private let context: CoordinatorContext
    private let transport: any TransactionTransport
    private var policy: RetryPolicy
    private var attempt: (any Attempt)?
    private var lastKind: TransactionKind?
    /// When the next attempt may begin, in steady milliseconds.
    private var nextTime = Int64.min
    private var attemptStart: Int64 = 0
    /// Whether the last attempt was a script that lacked only a new link.
    private var scriptAwaitsLink = false
    private lazy var script = ScriptState(request, for: session, shard, context, transport)

    package init(
        _ request: TransactionRequest,
        for session: Session,
        _ shard: ShardAccess,
        _ context: CoordinatorContext,
        _ transport: any TransactionTransport
    ) {
        self.request = request
        self.session = session
        self.shard = shard
        self.context = context
        self.transport = transport
        policy = RetryPolicy(context, suitsHashTags: request.suitsHashTags(under: shard.placement), at: transport.now)
    }

    /// Whether no home has been asked to decide the present attempt.
    package var isPreparing: Bool { attempt?.isPreparing ?? true }

    /// See `Attempt.isWorking`.
    package var isWorking: Bool { attempt?.isWorking ?? scriptAwaitsLink }

    /// Must precede the first attempt.
    package func allowReturnToShard() { request.allowReturnToShard() }

    /// Goes on as far as possible. Returns nil if it must be called again, after an answer or at the transport's time.
    package func advance(_ output: ReplyBuffer) -> TransactionOutcome? {
        while attempt != nil || transport.now >= nextTime {
            if attempt == nil, let command = tooNewCommand { return .unsupported("ERR " + command.upgradeAdvice) }
            do throws(AttemptFailure) {
                if attempt == nil { attempt = try makeAttempt() }
                guard let outcome = try attempt?.advance(output) else { return nil }
                attempt = nil
                return outcome
            } catch {
                let (work, queued) = attempt.take().map { ($0.workMilliseconds, $0.queuedMilliseconds) } ?? (0, 0)
                scriptAwaitsLink = if case .connecting = error { lastKind == .interactive } else { false }
                policy.noteQueued(milliseconds: queued)
                switch policy.next(
                    after: error,
                    workMilliseconds: work,
                    lockingMilliseconds: transport.now - attemptStart - work - queued,
                    under: transport.topology.map,
                    at: transport.now
                ) {
                case .retry(let time): nextTime = time
                case .end(let outcome): return outcome
                }
            }
        }
        transport.wake(at: nextTime)
        return nil
    }

    /// Ends the attempt, because the client has left. `Recovery` completes one that is decided.
    package func cancel() { attempt.take()?.cancel() }

    /// A member may have gone back to an older version since the request was planned, such as while BZMOVE waited.
    private var tooNewCommand: Command? {
        let map = transport.topology.map
        return request.commands.first { map.lacks($0.command, $0.words.arguments) }?.command
    }

    /// The kind is chosen for each attempt, because a member may join or be upgraded meanwhile.
    private func makeAttempt() throws(AttemptFailure) -> any Attempt {
        attemptStart = transport.now
        let kind = TransactionKind(of: request, under: transport.topology.map)
        let isNewKind = exchange(&lastKind, with: kind) != kind
        guard kind != .interactive else { return try ScriptAttempt(script, policy, transport) }
        if isNewKind, request.writes, request.flags.isDisjoint(with: [.write, .admin]) { policy.allowReadTrial() }
        return try DeclaredAttempt(request, policy, context, transport)
    }
}
