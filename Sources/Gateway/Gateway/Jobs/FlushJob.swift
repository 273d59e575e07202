// Empties database 0 on all shards, and then removes the definitions of all indexes, as one server does.

internal import ApusEngine
internal import ApusProtocol
internal import Synchronization

final class FlushJob: GatewayJob {
    private let flush: any GatewayJob
    private var removal: IndexRemoval?

    init(_ flush: any GatewayJob) { self.flush = flush }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if removal == nil {
            guard flush.advance(client, reply) else { return false }
            if !reply.unsent.isError {
                removal = IndexRemoval(holding: reply, since: reply.mark - reply.unsent.count, client)
            }
        }
        return removal?.advance(client, reply) ?? true
    }

    var isPreparing: Bool { flush.isPreparing }

    func end(_ client: Forwarder) { flush.end(client) }
}

/// Removes the shared definitions after a flush, and holds the reply back meanwhile.
final class IndexRemoval: Sendable {
    /// The cluster's thread writes it.
    private let outcome = Mutex<[UInt8]?>(nil)

    /// Nil if there are no definitions.
    init?(holding reply: ReplyBuffer, since mark: Int, _ client: Forwarder) {
        guard let host = client.gateway.executor.featureHost, host.hasSharedDefinitions else { return nil }
        let held = reply.bytes(since: mark).array
        reply.rewind(to: mark)
        host.removeSharedDefinitions { [self] error in
            outcome.withLock { $0 = error.map { Array("-\($0)\r\n".utf8) } ?? held }
        }
    }

    /// Returns whether it has written the reply.
    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard let bytes = outcome.withLock({ $0 }) else {
            client.wake(at: client.gateway.now + 1)
            return false
        }
        bytes.withBytes(reply.append)
        return true
    }
}
