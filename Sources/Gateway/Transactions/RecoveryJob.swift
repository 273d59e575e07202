// Runs the recoveries of this node. Its forwarder belongs to no client, and the job never ends.

internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

final class RecoveryJob: GatewayJob {
    /// Each needs a remote session on the nodes that it asks. The ledger gives out the others again.
    private static let runLimit = 256

    private var runs: [TransactionID: (recovery: Recovery, courier: CircuitCourier)] = [:]

    func add(_ errands: [Recovery.Errand], _ client: Forwarder) {
        for errand in errands.shuffled() where runs[errand.id] == nil && runs.count < Self.runLimit {
            runs[errand.id] = (
                Recovery(errand, at: client.gateway.now), CircuitCourier(for: client, hasOwnStreams: true)
            )
        }
        client.alert()
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        for (id, run) in runs {
            guard let isClosed = run.recovery.advance(run.courier) else { continue }
            if isClosed { client.gateway.executor.core.ledger.noteRecovery() }
            runs.removeValue(forKey: id)?.courier.end()
        }
        return false
    }

    func end(_ client: Forwarder) { for run in exchange(&runs, with: [:]).values { run.courier.end() } }
}
