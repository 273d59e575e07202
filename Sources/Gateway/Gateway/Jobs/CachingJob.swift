// A MULTI with CLIENT CACHING. The entry node answers that command, and the shards run the others.
//
// A remote session tracks all reads of a transaction or none. It tracks them if the client may cache any of them.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

final class CachingJob: GatewayJob {
    private let others: any GatewayJob
    private let queuedCount: Int
    /// The replies to CLIENT CACHING, by their index in the queue.
    private var ownReplies: [Int: String] = [:]

    /// Returns nil if the transaction has no CLIENT CACHING.
    init?(_ plan: ExecutionPlan, for transaction: Transaction, _ client: Forwarder) {
        guard transaction.queued.contains(where: { $0.command.setsCaching }) else { return nil }
        let session = client.session
        var hasCachedRead = false
        for (index, queued) in transaction.queued.enumerated() {
            if queued.command.setsCaching {
                let refusal = session.refusal(ofCaching: queued.arguments.arguments[2])
                ownReplies[index] = refusal.map { "-\($0)\r\n" } ?? "+OK\r\n"
                if refusal == nil, !hasCachedRead { session.tracking?.isCachingGiven = true }
            } else if !queued.command.flags.isDisjoint(with: [.readonly, .runsScript]) {
                hasCachedRead = session.tracking?.remembersKeys == true
            }
        }
        queuedCount = transaction.queued.count
        others = TransactionJob.make(plan, for: transaction.removing { $0.command.setsCaching }, client)
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard others.advance(client, reply) else {
            assert(reply.isEmpty, "the reply to EXEC is written at once")
            return false
        }
        guard !reply.unsent.isError, !reply.unsent.isNull else { return true }
        reply.unsent.array.withBytes { answer in
            var rest = answer.elements[...]
            reply.clear()
            reply.array(rest.count + ownReplies.count)
            for index in 0..<queuedCount {
                if let own = ownReplies[index] {
                    reply.append(own)
                } else if let next = rest.popFirst() {
                    reply.append(next)
                }
            }
        }
        return true
    }

    var isPreparing: Bool { others.isPreparing }
    var isWorking: Bool { others.isWorking }

    func end(_ client: Forwarder) { others.end(client) }
}
