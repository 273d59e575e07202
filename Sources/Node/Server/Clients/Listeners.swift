// The sockets on which the node listens for clients, or for the cluster bus.

internal import ApusConfiguration
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: any. The thread of the poller gets the events of new connections.
final class Listeners: Sendable {
    enum Kind {
        case tcp, tls, unix, gateway, gatewayTLS

        var isEncrypted: Bool { self == .tls || self == .gatewayTLS }
        var isOfGateway: Bool { self == .gateway || self == .gatewayTLS }
    }

    private struct Listener {
        let token: Poller.Token
        let file: Int32
        let kind: Kind
        /// The file of a Unix socket.
        let path: String?
        /// The time that all waiting connections have inherited from this socket, which saves five system calls each.
        var inheritedKeepAlive: Int?

        mutating func accept(keepAlive: Int?) throws(SystemError) -> Int32? {
            guard kind != .unix, let keepAlive, keepAlive != inheritedKeepAlive else { return try Socket.accept(file) }
            inheritedKeepAlive = nil
            Socket.tune(file, keepAlive: keepAlive)
            // A connection that has waited since before the change has the former options.
            let accepted = try Socket.accept(file)
            if let accepted { Socket.tune(accepted, keepAlive: keepAlive) } else { inheritedKeepAlive = keepAlive }
            return accepted
        }
    }

    private let listeners = Mutex<[Listener]>([])
    private let poller: Poller

    init(poller: Poller) { self.poller = poller }

    /// Opens a listening socket for each address of `bind`. An address with a minus sign may be missing on this
    /// machine.
    ///
    /// - Parameter port: 0 lets the system choose one.
    static func open(on port: Int, _ configuration: Configuration, _ log: Log) throws(SystemError) -> [Int32] {
        var (files, port): ([Int32], Int) = ([], port)
        do throws(SystemError) {
            for bind in configuration.binds {
                let isOptional = bind.hasPrefix("-")
                let host = isOptional ? String(bind.dropFirst()) : bind
                do throws(SystemError) {
                    files.append(
                        try Socket.listen(host: host, port: port, ListeningOptions(configuration))
                    )
                    if port == 0 { port = Socket.local(of: files[0])?.port ?? 0 }
                } catch {
                    guard isOptional, error.isAboutMissingAddress else {
                        log.warning(
                            "Warning: Could not create server TCP listening socket \(host):\(port): "
                                + error.description
                        )
                        throw error
                    }
                }
            }
        } catch {
            files.forEach { Glibc.close($0) }
            throw error
        }
        return files
    }

    var tokens: [Poller.Token] { listeners.withLock { $0.map(\.token) } }

    /// Accepts the next connection of the socket of `token`; nil if none waits.
    ///
    /// - Parameter keepAlive: unless it is nil, a TCP connection has the options of `Socket.tune` with this time.
    func accept(_ token: Poller.Token, keepAlive: Int? = nil) throws(SystemError) -> (file: Int32, kind: Kind)? {
        let result = listeners.withLock { listeners -> Result<(Int32, Kind)?, SystemError> in
            guard let index = listeners.firstIndex(where: { $0.token == token }) else { return .success(nil) }
            do throws(SystemError) {
                return .success(try listeners[index].accept(keepAlive: keepAlive).map { ($0, listeners[index].kind) })
            } catch {
                return .failure(error)
            }
        }
        return try result.get()
    }

    /// Whether other machines can reach one of the sockets.
    var areExposed: Bool { listeners.withLock { $0.contains { Socket.local(of: $0.file)?.isLoopback == false } } }

    func add(_ files: [Int32], kind: Kind, path: String? = nil) {
        listeners.withLock { listeners in
            for file in files {
                let token = (listeners.map(\.token).max() ?? 0) + 1
                listeners.append(Listener(token: token, file: file, kind: kind, path: path))
                _ = poller.watch(file, token: token, for: .readable)
            }
        }
    }

    func close(keepingUnixSocket: Bool = false) { close { !keepingUnixSocket || $0 != .unix } }

    func close(where isUnwanted: (Kind) -> Bool) {
        listeners.withLock { listeners in
            for listener in listeners where isUnwanted(listener.kind) {
                poller.unwatch(listener.file)
                Glibc.close(listener.file)
                listener.path.map(Files.remove)
            }
            listeners.removeAll { isUnwanted($0.kind) }
        }
    }
}

extension ListeningOptions {
    init(_ configuration: Configuration) {
        self.init(
            backlog: configuration.tcpBacklog,
            usesMultipath: configuration.listensMultipath,
            mark: UInt32(clamping: configuration.socketMark)
        )
    }
}
