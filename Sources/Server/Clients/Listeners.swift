// The sockets on which the node listens for clients, or for the cluster bus.

internal import Configuration
internal import Glibc
internal import Synchronization

/// Thread: any. The thread of the poller gets the events of new connections.
final class Listeners: Sendable {
    enum Kind { case tcp, tls, unix }

    private struct Listener {
        let token: Poller.Token
        let file: Int32
        let kind: Kind
    }

    private let listeners = Mutex<[Listener]>([])
    private let poller: Poller

    init(poller: Poller) { self.poller = poller }

    var tokens: [Poller.Token] { listeners.withLock { $0.map(\.token) } }

    /// Accepts the next connection of the socket of `token`; nil if none waits.
    func accept(_ token: Poller.Token) throws(SystemError) -> (file: Int32, kind: Kind)? {
        let result = listeners.withLock { listeners -> Result<(Int32, Kind)?, SystemError> in
            guard let listener = listeners.first(where: { $0.token == token }) else { return .success(nil) }
            do throws(SystemError) {
                return .success(try Socket.accept(listener.file).map { ($0, listener.kind) })
            } catch {
                return .failure(error)
            }
        }
        return try result.get()
    }

    /// Whether other machines can reach one of the sockets.
    var areExposed: Bool { listeners.withLock { $0.contains { Socket.local(of: $0.file)?.isLoopback == false } } }

    func add(_ files: [Int32], kind: Kind) {
        listeners.withLock { listeners in
            for file in files {
                let token = (listeners.map(\.token).max() ?? 0) + 1
                listeners.append(Listener(token: token, file: file, kind: kind))
                _ = poller.watch(file, token: token, for: .readable)
            }
        }
    }

    func close(keepingUnixSocket: Bool = false) {
        listeners.withLock { listeners in
            for listener in listeners where !(keepingUnixSocket && listener.kind == .unix) {
                poller.unwatch(listener.file)
                Glibc.close(listener.file)
            }
            listeners.removeAll { !(keepingUnixSocket && $0.kind == .unix) }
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
