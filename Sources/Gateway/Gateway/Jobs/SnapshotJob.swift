// A MULTI that only reads keys of several shards. It tries a `ReadRound`, and else becomes a `CrossShardJob`.

internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol

final class SnapshotJob: GatewayJob {
    private let transaction: Transaction
    private let batch: Batch
    /// A round that takes longer proves nothing.
    private let deadline: Int64
    private var successor: (any GatewayJob)?

    init(_ transaction: Transaction, _ client: Forwarder) {
        let (gateway, facts) = (client.gateway, ClientFacts(client))
        self.transaction = transaction
        batch = gateway.takeBatch(in: client.session.database)
        deadline = gateway.now + Int64(KeyAges.horizonMicroseconds / 1000)
        batch.kind = .snapshot
        for queued in transaction.queued {
            let arguments = queued.arguments.arguments
            Request(words: arguments.arrays).encoded.withBytes {
                let request = ParsedRequest(command: queued.command, arguments: arguments, bytes: $0, end: 0)
                batch.plan.add(request, isSplittable: facts.splits(queued.command, arguments), gateway)
            }
        }
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if let successor { return successor.advance(client, reply) }
        let isDone = batch.exchangeParts(client)
        guard isDone || client.gateway.now >= deadline else {
            client.wake(at: deadline)
            return false
        }
        // The refusal of one command must fail the whole.
        guard isDone, !batch.spansShards, batch.plan.parts.allSatisfy({ batch.answer(to: $0)?.reply.isError == false })
        else {
            batch.end(client)
            successor = CrossShardJob(transaction, client)
            return advance(client, reply)
        }
        reply.array(transaction.queued.count)
        return batch.writeFinished(to: reply, client.gateway)
    }

    var isPreparing: Bool { successor?.isPreparing == true }

    func end(_ client: Forwarder) { (successor ?? batch).end(client) }
}
