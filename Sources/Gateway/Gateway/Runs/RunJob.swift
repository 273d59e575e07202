// Sends the next commands of a pipeline to their shards as one transaction (docs/internals/pipelines.md).
//
// The requests stay in the client's input until they have run. So a request that no shard has taken goes the usual
// way.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions
internal import Synchronization

final class RunJob: GatewayJob {
    private let transport: StreamTransport
    private let table: TransactionTable
    private var attempt: RunAttempt
    /// The end of each request in the client's input.
    private let ends: [Int]
    /// The commands for MONITOR; none if no client monitors.
    private let shown: [Statement]

    init(_ layout: RunLayout, ends: [Int], shown: [Statement], _ client: Forwarder) {
        self.ends = ends
        self.shown = shown
        transport = StreamTransport(for: client, hasOwnStreams: false)
        attempt = RunAttempt(layout, client.gateway.coordination, transport)
        table = client.gateway.transactions
        table.drivenCount.add(1, ordering: .relaxed)
    }

    deinit { table.drivenCount.subtract(1, ordering: .relaxed) }

    var isPreparing: Bool { attempt.isPreparing }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        let (gateway, shard) = (client.gateway, ShardAccess(client.gateway.executor))
        let outcome = attempt.advance(reply, shard) { command, reason in
            reply.error(
                gateway.text(
                    of: command.mayChangeAnything ? .unknownOutcome(reason: reason) : .unavailable(reason: reason)
                )
            )
        }
        guard let outcome else { return false }
        let count = outcome.commandCount
        for statement in shown.prefix(count) {
            shard.show(forwarded: statement.command, statement.words.arguments, of: client.session)
        }
        outcome.writtenNodes.forEach(client.noteWrite)
        client.count(commandCount: count)
        client.runs.note(outcome, of: ends, commandNumber: client.session.commandCount)
        gateway.runObstacles.avoid(outcome.failedNodes, at: gateway.now)
        if count > 0 { gateway.counters.runCount += 1 }
        if count < ends.count { gateway.counters.shortenedRunCount += 1 }
        return true
    }

    func end(_ client: Forwarder) {
        attempt.cancel()
        transport.end()
    }
}
