// Runs the recoveries of this node. Its forwarder belongs to no client, and the job never ends.

internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

final class RecoveryJob: GatewayJob {
    /// Each needs a remote session on the nodes that it asks. The transaction table gives out the others again.
    private static let runLimit = 256

    private var runs: [TransactionID: (recovery: Recovery, transport: StreamTransport)] = [:]

    func add(_ inDoubt: [Recovery.InDoubt], _ client: Forwarder) {
        for transaction in inDoubt.shuffled() where runs[transaction.id] == nil && runs.count < Self.runLimit {
            runs[transaction.id] = (
                Recovery(transaction, at: client.gateway.now), StreamTransport(for: client, hasOwnStreams: true)
            )
        }
        client.alert()
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        for (id, run) in runs {
            guard let isClosed = run.recovery.advance(run.transport) else { continue }
            if isClosed { client.gateway.executor.core.transactions.noteRecovery() }
            runs.removeValue(forKey: id)?.transport.end()
        }
        return false
    }

    func end(_ client: Forwarder) { for run in exchange(&runs, with: [:]).values { run.transport.end() } }
}
