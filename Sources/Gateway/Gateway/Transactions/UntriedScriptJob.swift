// Runs a script across shards that no shard has tried, because its source has lately needed several. If it then works
// long on the shard of its keys, that shard gets it after all.

internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol

final class UntriedScriptJob: GatewayJob {
    private var job: any GatewayJob
    private let makeForwardedJob: (Forwarder) -> any GatewayJob

    /// - Parameter transaction: the commands of `request`, if that is an EXEC.
    init(_ crossing: CrossShardJob, for request: ParsedRequest, _ transaction: Transaction?) {
        crossing.allowReturnToShard()
        job = crossing
        if let transaction {
            makeForwardedJob = { TransactionJob.make(.forward, for: transaction, $0) }
            return
        }
        let (command, words) = (request.command, OwnedArguments(copying: request.arguments))
        makeForwardedJob = { client in
            let batch = client.gateway.takeBatch(in: client.session.database)
            Request(words: words.arguments.arrays).encoded.withBytes {
                let request = ParsedRequest(command: command, arguments: words.arguments, bytes: $0, end: 0)
                batch.plan.add(request, isSplittable: false, client.gateway)
            }
            return batch
        }
    }

    var isPreparing: Bool { job.isPreparing }
    var isWorking: Bool { job.isWorking }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard job.advance(client, reply) else { return false }
        guard (job as? CrossShardJob)?.fitsOneShard == true else { return true }
        job.end(client)
        job = makeForwardedJob(client)
        return job.advance(client, reply)
    }

    func end(_ client: Forwarder) { job.end(client) }
}
