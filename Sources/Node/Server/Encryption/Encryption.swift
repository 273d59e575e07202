// Applies the TLS settings to the node, and decides which connections are encrypted.

package import ApusConfiguration
internal import ApusEngine
package import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: any.
package final class Encryption: Sendable {
    /// The threads for the handshakes of incoming connections. The bus has its own, so that clients cannot delay it.
    private struct HandshakeThreads {
        /// One for each worker; none before `tls-port` is set.
        var clients: [HandshakeThread] = []
        var bus: HandshakeThread?
    }

    package let credentials = CredentialStore()
    private let handshakeThreads = Mutex(HandshakeThreads())
    private let core: Core
    private let lifecycle: Lifecycle
    private let log: Log

    init(_ core: Core, _ lifecycle: Lifecycle, _ log: Log) {
        (self.core, self.lifecycle, self.log) = (core, lifecycle, log)
    }

    /// Loads the certificates and starts the threads that `settings` need. Logs the reason of a failure.
    package func configure(_ settings: TLSSettings) throws(TLSError) {
        do throws(TLSError) {
            try credentials.load(settings)
            guard startThreads(settings) else { throw TLSError("Cannot start TLS: \(Thread.refusalReason)") }
        } catch {
            log.warning(error.description)
            throw error
        }
    }

    private func startThreads(_ settings: TLSSettings) -> Bool {
        handshakeThreads.withLock { threads in
            while settings.servesClients, threads.clients.count < core.workerCount {
                guard let thread = HandshakeThread(credentials, lifecycle, log: log) else { return false }
                threads.clients.append(thread)
            }
            guard settings.encryptsCluster, core.isClusterEnabled, threads.bus == nil else { return true }
            threads.bus = HandshakeThread(credentials, lifecycle, log: log)
            return threads.bus != nil
        }
    }

    // MARK: Incoming connections

    /// Runs the handshake of a client of `worker`.
    ///
    /// - Parameter room: the unused part of `maxclients`.
    func secureClient(_ file: Int32, of worker: Int, room: Int, done: @escaping @Sendable (Transport) -> Void) {
        let threads = handshakeThreads.withLock { $0.clients }
        guard let settings = credentials.current?.settings, !threads.isEmpty else { return _ = close(file) }
        // Handshakes may use this room. A few more let a full server send its error.
        let limit = (max(0, room) + 8) / threads.count + 1
        threads[worker].accept(file, settings.clientAuthentication, limit: limit, done: done)
    }

    /// Runs the handshake of a bus link. Nodes always need a certificate.
    func secureLink(_ file: Int32, done: @escaping @Sendable (Transport) -> Void) {
        guard let thread = handshakeThreads.withLock({ $0.bus }) else { return _ = close(file) }
        thread.accept(file, .yes, limit: 1024, done: done)
    }

    // MARK: Outgoing connections

    /// The connector for bus links and MIGRATE.
    package func clusterConnector(_ configuration: Configuration) -> Connector {
        connector(usingTLS: configuration.tls.encryptsCluster, configuration)
    }

    func connector(usingTLS: Bool, _ configuration: Configuration) -> Connector {
        Connector(source: configuration.sourceAddress, usesMultipath: false, tls: usingTLS ? outgoingContext : nil)
    }

    /// The connector for the link to the primary, and for atomic slot migrations.
    func replicationConnector(_ configuration: Configuration) -> Connector {
        let tls = configuration.tls.encryptsReplication ? outgoingContext : nil
        return Connector(
            source: configuration.sourceAddress,
            usesMultipath: configuration.replicatesMultipath,
            tls: tls
        )
    }

    private var outgoingContext: TLSContext {
        guard let current = credentials.current else { preconditionFailure("TLS is used before it is configured") }
        return current.client ?? current.server
    }
}
