// Empties database 0 on all shards, and then removes the definitions of all indexes, as one server does.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import Synchronization

final class FlushJob: GatewayJob {
    /// The reply, which the cluster's thread writes.
    private final class Outcome: Sendable {
        let reply = Mutex<String?>(nil)
    }

    private let flush: any GatewayJob
    private var outcome: Outcome?

    init(_ flush: any GatewayJob) { self.flush = flush }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if outcome == nil {
            guard flush.advance(client, reply) else { return false }
            guard !reply.unsent.isError, let host = client.gateway.executor.featureHost, host.hasSharedDefinitions
            else {
                return true
            }
            reply.clear()
            let outcome = Outcome()
            self.outcome = outcome
            host.removeSharedDefinitions { error in
                outcome.reply.withLock { $0 = error.map { "-\($0)\r\n" } ?? "+OK\r\n" }
            }
        }
        guard let text = outcome?.reply.withLock({ $0 }) else {
            client.wake(at: client.gateway.now + 1)
            return false
        }
        reply.append(text)
        return true
    }

    var isPreparing: Bool { flush.isPreparing }

    func end(_ client: Forwarder) { flush.end(client) }
}
