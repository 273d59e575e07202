// A whole cluster inside a Swift program, for the tests of cluster clients.

internal import ApusLink

/// Servers in this process that form a cluster on free ports of 127.0.0.1.
///
/// ```swift
/// let cluster = try await ApusCluster.start(primaries: 3, replicasEach: 1)
/// try await cluster.call("SET", "greeting", "hello")
/// await cluster.shutdown()
/// ```
public final class ApusCluster: Sendable {
    /// The servers that were primaries at the start, in the order of their slots.
    public let primaries: [ApusServer]
    /// The servers that were replicas at the start: first those of the first primary, and so on.
    public let replicas: [ApusServer]

    /// The primaries, and then the replicas. Shut one down to test a failover.
    public var servers: [ApusServer] { primaries + replicas }
    /// The addresses of ``servers``, for a client library.
    public var addresses: [ApusAddress] { servers.map(\.address) }

    private static let greatestServerCount = 1000
    private static let greatestRedirectionCount = 16

    private init(primaries: [ApusServer], replicas: [ApusServer]) {
        (self.primaries, self.replicas) = (primaries, replicas)
    }

    /// Starts the servers, gives each primary an equal share of the slots, and returns when all servers agree on this
    /// and the replicas are in sync. This takes a few seconds.
    ///
    /// - Parameter configuration: the settings of each server. Its port must be ``ApusConfiguration/Port/any``. If it
    ///   has a directory, the servers get the folders `0`, `1`, … in it, which must not contain a cluster yet.
    /// - Throws: ``ApusError`` or `CancellationError`. Nothing keeps running then.
    public static func start(
        primaries: Int = 3,
        replicasEach: Int = 0,
        configuration: ApusConfiguration = ApusConfiguration()
    ) async throws -> ApusCluster {
        guard primaries > 0, replicasEach >= 0, replicasEach < greatestServerCount / primaries else {
            throw ApusError.invalidConfiguration(
                "A cluster needs at least one primary, no negative number of replicas, and at most \(greatestServerCount) servers"
            )
        }
        guard configuration.choosesPort else {
            throw ApusError.invalidConfiguration("The servers of a cluster cannot share a port. Use the port .any")
        }
        var servers: [ApusServer] = []
        do {
            for index in 0..<primaries * (1 + replicasEach) {
                servers.append(try await ApusServer.start(configuration.ofMember(index)))
            }
            let cluster = ApusCluster(primaries: Array(servers[..<primaries]), replicas: Array(servers[primaries...]))
            try await ClusterFormation(cluster).run()
            return cluster
        } catch {
            for server in servers.reversed() { await server.shutdown() }
            throw error
        }
    }

    /// Runs a command on the server that has its keys, and returns the reply. A command without keys runs on the first
    /// server that has not stopped.
    ///
    /// - Throws: as ``ApusServer/call(_:)`` does.
    @discardableResult
    public func call(_ arguments: any ApusArgument...) async throws -> ApusReply {
        try await call(arguments: arguments)
    }

    /// Like ``call(_:)``, with the command's name and its arguments in an array.
    @discardableResult
    public func call(arguments: [any ApusArgument]) async throws -> ApusReply {
        let first = servers.first { !$0.hasStopped } ?? primaries[0]
        var route = RedirectChain(from: first, hopLimit: Self.greatestRedirectionCount)
        while true {
            do {
                guard route.isAsking else { return try await route.node.call(arguments: arguments) }
                return try await route.node.withConnection { connection in
                    try await connection.call("ASKING")
                    return try await connection.call(arguments: arguments)
                }
            } catch ApusError.commandFailed(let text) {
                guard route.follow(text, to: { target in servers.first { $0.address.port == target.port } }) else {
                    throw ApusError.commandFailed(text)
                }
            }
        }
    }

    /// Stops all servers, as ``ApusServer/shutdown()`` does.
    public func shutdown() async {
        for server in servers.reversed() { await server.shutdown() }
    }
}

extension ApusConfiguration {
    fileprivate func ofMember(_ index: Int) -> ApusConfiguration {
        var member = self
        member.directory = directory.map { "\($0)/\(index)" }
        member.directives =
            [Directive("repl-diskless-sync-delay", "0")] + directives + [Directive("cluster-enabled", "yes")]
        return member
    }
}
