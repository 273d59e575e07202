// Closes the clients of a worker whose node has ended.

internal import ApusEngine
internal import ApusGateway

extension Worker {
    /// Handles the last messages, which may bring connections, and closes all clients. The node's threads must have
    /// ended.
    func closeEverything() {
        handleMessages()
        clients.all.forEach(close)
        gateway?.closeLinks()
        clients.releaseClosed()
        executor.removeEndedRegistrations()
    }
}
