// Serves the HTTP port, which is a floor above this one. Its clients are called visitors, and get no more rights than
// they would have on the port for clients.

internal import ApusCluster
package import ApusConfiguration
internal import ApusEngine
internal import ApusStorage
package import ApusSystem

/// An accepted connection of the HTTP port.
package struct Visit: Sendable {
    package let transport: Transport
    package let peer: SocketAddress
    package let local: SocketAddress

    /// Whether the peer has shown a valid certificate. This is known when the first bytes were received.
    package var isCertified: Bool { transport.tls?.peerCertificate != nil }
}

/// Thread: any.
extension Node {
    package var currentConfiguration: Configuration { configuration.current }

    /// Returns the listening sockets of `http-port`.
    package func listenForVisitors() throws(StartFailure) -> [Int32] {
        var configuration = configuration.current
        let (port, files): (Int, [Int32])
        (configuration.binds, port) = (configuration.http.binds, configuration.http.port)
        do throws(SystemError) { files = try Listeners.open(on: port, configuration, log) } catch {
            throw StartFailure("Failed listening on port \(port) (http), aborting.", cause: error.description)
        }
        guard !files.isEmpty else { throw StartFailure("This machine has none of the addresses of 'http-bind'.") }
        return files
    }

    /// Accepts the next connection; nil if none waits. A TLS handshake runs within its first reads.
    package func acceptVisit(on listener: Int32) throws -> Visit? {
        guard let file = try Socket.accept(listener) else { return nil }
        var transport = Transport(file: file)
        do {
            guard let peer = Socket.peer(of: file), let local = Socket.local(of: file) else {
                throw SystemError("getpeername")
            }
            Socket.sendSmallPackets(file)
            if case let tls = configuration.current.tls, tls.encryptsHTTP {
                guard let context = encryption.credentials.current?.server else { throw TLSError("No certificate") }
                // Probes have no certificate, so the need for one is checked for each request.
                transport.tls = try TLSConnection(
                    context,
                    as: .server(tls.clientAuthentication == .no ? .no : .optional)
                )
            }
            return Visit(transport: transport, peer: peer, local: local)
        } catch {
            transport.close()
            throw error
        }
    }

    /// Whether a client that sends no AUTH is the default user.
    package var needsNoLogin: Bool { defaultUser.isOpen }

    /// Whether AUTH would succeed. This leaves no entry in ACL LOG, so it is only for credentials that AUTH has accepted.
    package func stillAccepts(user name: String, password: [UInt8]) -> Bool {
        user(named: Array(name.utf8)).map { $0.isEnabled && $0.accepts(password) } ?? false
    }

    /// Returns a connection to a worker, on which the client has the visitor's address and has not logged in.
    package func connectInProcess(for peer: SocketAddress, at local: SocketAddress) throws(SystemError) -> Transport {
        let (near, far) = try Transport.pair()
        let view = ClientView(usesTLS: configuration.current.callsMembersWithTLS, isIPv6: local.host.contains(":"))
        core.post(.performWithoutKeys { $0.worker.adoptVisitor(far, peer: peer, local: local, view) }, to: nextWorker())
        return near
    }

    /// Connects to the addresses in `memberLines`.
    package var memberConnector: Connector {
        let configuration = configuration.current
        return encryption.connector(usingTLS: configuration.callsMembersWithTLS, configuration)
    }

    /// The text of CLUSTER NODES; nil without cluster mode. Thread: neither a worker's nor the cluster's.
    package var memberLines: String? {
        let view = ClientView(usesTLS: configuration.current.callsMembersWithTLS)
        return cluster?.wait { $0.nodesText(for: view) }
    }
}

extension Configuration {
    fileprivate var callsMembersWithTLS: Bool { tls.encryptsCluster || port == 0 && tls.port != 0 }
}
