// Runs the recoveries of this node. Its forwarder belongs to no client, and the job never ends.

internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

final class RecoveryJob: GatewayJob {
    /// Each needs a remote session on the nodes that it asks. The transaction table gives out the others again.
    private static let runLimit = 256

    private var runs: [(id: TransactionID, recovery: Recovery, transport: StreamTransport)] = []
    private var random: SplitMix

    init(seed: UInt64) { random = SplitMix(state: seed) }

    func add(_ inDoubt: [Recovery.InDoubt], _ client: Forwarder) {
        let running = Set(runs.map(\.id))
        for transaction in inDoubt.shuffled(using: &random)
        where !running.contains(transaction.id) && runs.count < Self.runLimit {
            let transport = StreamTransport(for: client, hasOwnStreams: true)
            runs.append((transaction.id, Recovery(transaction, at: client.gateway.now), transport))
        }
        client.alert()
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        runs.removeAll { run in
            guard let isClosed = run.recovery.advance(run.transport) else { return false }
            if isClosed { client.gateway.executor.core.transactions.noteRecovery() }
            run.transport.end()
            return true
        }
        return false
    }

    func end(_ client: Forwarder) { for run in exchange(&runs, with: []) { run.transport.end() } }
}
