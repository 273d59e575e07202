// A MULTI that travels in the `Batch` of its pipeline. The entry node's executor has seen none of its requests.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

final class QueuedTransaction {
    let transaction: Transaction
    /// The first error with which the owner has refused to queue a command.
    var refusal: String?

    init(_ transaction: Transaction) { self.transaction = transaction }

    /// Writes and counts the replies from MULTI to EXEC.
    func write(result: Bytes, to output: ReplyBuffer, _ shard: ShardAccess) {
        let start = output.mark
        output.ok()
        shard.count(forwarded: TransactionCommands.multi, reply: output.bytes(since: start))
        for _ in transaction.queued { output.append("+QUEUED\r\n") }
        if result.isError, let refusal {
            output.error("\(ExecutionPlan.abortText): \(refusal)")
        } else {
            output.append(result)
        }
        shard.count(forwarded: TransactionCommands.exec, reply: result)
        guard !result.isError, !result.isNull else { return }
        var rest = transaction.queued[...]
        result.forEachElement { if let queued = rest.popFirst() { shard.count(forwarded: queued.command, reply: $0) } }
    }
}
