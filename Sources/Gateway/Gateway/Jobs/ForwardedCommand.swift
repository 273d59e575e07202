// Counts a command that is a job of its own, and the commands that an EXEC has run. Their parts and attempts on other
// nodes do not count in the view of the cluster.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

struct ForwardedCommand {
    private let command: Command
    private let transaction: Transaction?
    /// Those of an EXEC, which MONITOR shows after its commands.
    private var words: OwnedArguments?

    /// Whether the executor has counted it, up to the script that it has undone.
    private let isUndone: Bool

    init?(_ request: ParsedRequest, of session: Session, _ shard: ShardAccess, isUndone: Bool) {
        guard !isUndone || request.command.runsTransaction else { return nil }
        self.isUndone = isUndone
        command = request.command
        transaction = command.runsTransaction ? session.transaction : nil
        guard shard.isMonitored else { return }
        if transaction == nil {
            shard.show(forwarded: command, request.arguments, of: session)
        } else {
            words = OwnedArguments(copying: request.arguments)
        }
    }

    func count(_ reply: Bytes, of session: Session, _ shard: ShardAccess) {
        if !isUndone { shard.count(forwarded: command, reply: reply) }
        var isCounted = isUndone
        guard var rest = transaction?.queued[...] else { return }
        if !reply.isError, !reply.isNull {
            reply.forEachElement { reply in
                guard let queued = rest.popFirst() else { return }
                guard !isCounted else { return isCounted = !queued.command.flags.contains(.runsScript) }
                shard.count(forwarded: queued.command, reply: reply)
                if shard.isMonitored { shard.show(forwarded: queued.command, queued.arguments.arguments, of: session) }
            }
        }
        guard let words else { return }
        withExtendedLifetime(words) { shard.show(forwarded: command, words.arguments, of: session) }
    }
}
