// Connections for code that runs in the node's own process.

internal import ApusCommands
internal import ApusEngine

extension Node {
    /// Returns a connection to a worker. It speaks RESP3, needs no password, and has no idle timeout.
    ///
    /// Thread: one that the node's `lifecycle` has started, so that the worker's end is always closed.
    package func connectInProcess() throws(SystemError) -> Transport {
        let (near, far) = try Socket.pair()
        core.post(.performWithoutKeys { $0.worker.adoptInProcess(Transport(file: far)) }, to: nextWorker())
        return Transport(file: near)
    }

    /// Returns the declared name of the command that clients call `name`, and whether it may wait for other clients.
    package func command(named name: String) -> (name: String, mayBlock: Bool)? {
        core.table.named[name.lowercased()].map { ($0.name, $0.flags.contains(.blocking) || $0.name.hasPrefix("wait")) }
    }
}
