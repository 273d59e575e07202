// The state that all attempts of an interactive request share.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Thread: the worker's.
final class ScriptState {
    let request: TransactionRequest
    let session: Session
    let shard: ShardAccess
    let context: CoordinatorContext
    let ticket: ScriptQueue.Ticket
    let plan = LockPlan()
    /// Whether a full server would refuse the whole request.
    let needsMemory: Bool
    /// The replies of commands that must not run again, by their indices.
    var lastingReplies: [Int: [UInt8]] = [:]

    init(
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
        ticket = context.scripts.queue.makeTicket { transport.wake(at: transport.now) }
        needsMemory = request.commands.contains { shard.flags(of: $0.command, $0.words.arguments).contains(.denyoom) }
    }
}
