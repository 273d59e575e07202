// A connection from the program around a node, which can end a blocking command without losing its reply.

internal import ApusEngine
package import ApusSystem
internal import Synchronization

/// Memory: the holder closes `transport`. Thread: one that the node's `lifecycle` has started, so that the
/// worker's end is always closed.
package final class InProcessConnection: Sendable {
    package let transport: Transport
    private unowned let node: Node
    private let worker: Int
    private let clientID = Atomic<Int64>(0)
    private let isCancelling = Atomic(false)

    /// Connects to a worker. The connection speaks RESP3, needs no password, and has no idle timeout.
    package init(to node: Node) throws(SystemError) {
        let (near, far) = try Socket.pair()
        transport = Transport(file: near)
        self.node = node
        worker = node.nextWorker()
        node.core.post(
            .performWithoutKeys { [self] in
                clientID.store($0.worker.adoptInProcess(Transport(file: far)) ?? -1, ordering: .relaxed)
            },
            to: worker
        )
    }

    /// Asks the worker to close the connection if its command waits and has changed nothing.
    ///
    /// Otherwise the command has a reply, or has not begun. So repeat this until the reply or the end arrives.
    package func cancelWait() {
        isCancelling.store(true, ordering: .releasing)
        node.core.post(
            .perform { [self] executor in
                guard isCancelling.load(ordering: .acquiring),
                    let client = executor.worker.clients[clientID.load(ordering: .relaxed)],
                    client.suspension != nil, client.endsWithPeer, !client.hasOutput, executor.withdrawWait(of: client)
                else { return }
                executor.worker.close(client)
            },
            to: worker
        )
    }

    /// Keeps earlier calls of `cancelWait` from ending the next command.
    package func stopCancelling() { isCancelling.store(false, ordering: .releasing) }
}
