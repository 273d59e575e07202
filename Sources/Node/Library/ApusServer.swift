// A whole Apus node inside a Swift program.

/// A Redis-compatible server that runs on threads of this process.
///
/// ```swift
/// let server = try await ApusServer.start(.init(port: .any))
/// try await server.call("SET", "greeting", "hello")
/// await server.shutdown()
/// ```
///
/// The server runs until ``shutdown()`` is called or a client sends SHUTDOWN, also if the program drops this value. It
/// never exits the process, changes its working directory or its limits, or installs a signal handler.
public final class ApusServer: Sendable {
    /// The address for client libraries. CONFIG SET of `port` or `bind` does not update it.
    public let address: ApusAddress
    private let node: EmbeddedNode

    private init(_ node: EmbeddedNode, at address: ApusAddress) { (self.node, self.address) = (node, address) }

    var hasStopped: Bool { node.hasEnded }

    /// Starts a server, and returns when it listens and has loaded its data.
    ///
    /// - Throws: ``ApusError/invalidConfiguration(_:)`` or ``ApusError/startFailed(_:)``; `CancellationError` if the
    ///   task is cancelled while data are loaded. Nothing keeps running then.
    public static func start(_ configuration: ApusConfiguration = ApusConfiguration()) async throws -> ApusServer {
        let node = EmbeddedNode(configuration)
        return ApusServer(node, at: try await node.start(configuration))
    }

    /// Runs a command as the user `default`, in database 0, and returns its reply. It needs no password.
    ///
    /// Many tasks may call at the same time, and a blocking command such as BLPOP delays no other call. Commands that
    /// depend on their connection, such as MULTI, SELECT and WAIT, need ``withConnection(_:)``.
    ///
    /// - Throws: ``ApusError``, also for an error reply; `CancellationError` if the task is cancelled. A blocking
    ///   command has then taken nothing: if it was served first, the call returns its reply. Another command may still
    ///   run.
    @discardableResult
    public func call(_ arguments: any ApusArgument...) async throws -> ApusReply {
        try await call(arguments: arguments)
    }

    /// Like ``call(_:)``, with the command's name and its arguments in an array.
    @discardableResult
    public func call(arguments: [any ApusArgument]) async throws -> ApusReply {
        try await node.calls.call(arguments, on: nil)
    }

    /// Calls `body` with a connection of its own, for transactions, other databases and other users.
    ///
    /// The connection is closed when `body` ends, which discards an open transaction.
    public nonisolated(nonsending) func withConnection<Result>(
        _ body: nonisolated(nonsending) (ApusConnection) async throws -> Result
    ) async throws -> Result {
        let connection = ApusConnection(calls: node.calls, id: try node.calls.openConnection())
        defer { node.calls.closeConnection(connection.id) }
        return try await body(connection)
    }

    /// Stops the server as SHUTDOWN FORCE does, and returns when its threads, descriptors and memory are free.
    ///
    /// The server first lets its replicas catch up, and saves if it has `save` points. If saving fails, it logs the
    /// error and stops anyway. Calling this again, or after the server has stopped, does nothing.
    public func shutdown() async { await node.shutDown() }

    /// Waits until the server has stopped, also if the task is cancelled.
    ///
    /// - Throws: ``ApusError/stopped(failure:)`` if the server could not go on, for example because a cluster node
    ///   cannot write nodes.conf. The executable would exit with an error there.
    public func waitUntilStopped() async throws {
        if let failure = await node.failure { throw ApusError.stopped(failure: failure) }
    }
}

/// One connection to an ``ApusServer``. It runs its calls in their order, and keeps their state, such as a transaction.
public struct ApusConnection: Sendable {
    fileprivate let calls: CallPort
    fileprivate let id: PendingCall.ConnectionID

    /// Runs a command and returns its reply. Cancelling a command that is still blocked closes the connection.
    ///
    /// - Throws: as ``ApusServer/call(_:)`` does.
    @discardableResult
    public func call(_ arguments: any ApusArgument...) async throws -> ApusReply {
        try await call(arguments: arguments)
    }

    /// Like ``call(_:)``, with the command's name and its arguments in an array.
    @discardableResult
    public func call(arguments: [any ApusArgument]) async throws -> ApusReply {
        try await calls.call(arguments, on: id)
    }
}
