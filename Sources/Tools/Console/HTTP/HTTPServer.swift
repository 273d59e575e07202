// The thread `http`: it accepts connections, lets the library read and write them, and enforces `HTTPLimits`.

internal import ApusServer
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Decides what the requests mean.
protocol HTTPService: Sendable {
    /// Thread: `http`, so this must not wait.
    func handling(of request: HTTPRequest) -> HTTPHandling
    /// Called about once a second. Thread: `http`.
    func tick()
}

enum HTTPHandling {
    case now(HTTPResponse)
    case later(@Sendable () -> HTTPResponse)
}

/// Thread: its own, from `start` on.
final class HTTPServer: @unchecked Sendable {
    private struct Link {
        enum Phase: Equatable {
            case receiving, sending, closing
            case working(WorkPool.Ticket)
        }

        let visit: Visit
        let tunnel: Tunnel?
        var request: HTTPRequest?
        private(set) var phase = Phase.closing
        /// When the phase must have ended, in monotonic milliseconds.
        private(set) var deadline = Int64.max

        mutating func enter(_ next: Phase) {
            let milliseconds =
                switch next {
                case .receiving, .closing: HTTPLimits.receivingMilliseconds
                case .working: HTTPLimits.workingMilliseconds
                case .sending: HTTPLimits.sendingMilliseconds
                }
            (phase, deadline) = (next, Clock.coarseMonotonicMilliseconds() + milliseconds)
        }
    }

    private let node: Node
    private let service: any HTTPService
    private let daemon: HTTPDaemon
    private let listeners: [Int32]
    private let pool: WorkPool
    /// By the descriptor that the library has.
    private var links: [Int32: Link] = [:]
    /// A tunnel outlives its link until it has sent the rest.
    private var tunnels: [Tunnel] = []
    /// Whether accepting has failed since the last tick, for example for lack of descriptors.
    private var pausesAccepting = false

    init(_ node: Node, _ service: any HTTPService) throws(StartFailure) {
        (self.node, self.service) = (node, service)
        daemon = try HTTPDaemon(headerByteCount: HTTPLimits.headerByteCount)
        listeners = try node.listenForVisitors()
        do { pool = try WorkPool(node.lifecycle) } catch { throw StartFailure("Cannot start the HTTP port: \(error)") }
        daemon.delegate = self
    }

    func start() throws(StartFailure) {
        guard node.lifecycle.start("http", { self.run() }) else { throw StartFailure(lackingThread: "http") }
    }

    private func run() {
        var buffer = [UInt8](repeating: 0, count: 32 << 10)
        var (hasWork, nextTick) = (false, Int64(0))
        while !node.lifecycle.hasEnded {
            let listening = pausesAccepting ? [] : listeners
            var requests =
                (listening + [daemon.file, pool.file]).map { pollfd($0, POLLIN) } + tunnels.flatMap(\.requests)
            unsafe poll(&requests, nfds_t(requests.count), hasWork ? 0 : 1000)
            for request in requests.prefix(listening.count) where request.revents != 0 { accept(on: request.fd) }
            for (ticket, response) in pool.takeResponses() {
                if let file = links.first(where: { $1.phase == .working(ticket) })?.key {
                    respond(on: file, with: response)
                }
            }
            if case let now = Clock.coarseMonotonicMilliseconds(), now >= nextTick {
                nextTick = now + 900
                tick(at: now)
            }
            hasWork = daemon.run()
            node.isServingVisitors.store(links.values.contains { $0.phase != .receiving }, ordering: .relaxed)
            for tunnel in tunnels where tunnel.step(&buffer) { hasWork = true }
            tunnels.removeAll(where: \.hasEnded)
        }
    }

    private func accept(on listener: Int32) {
        do { try node.acceptVisit(on: listener).map(add) } catch { pausesAccepting = true }
    }

    private func add(_ visit: Visit) {
        let tunnel = visit.transport.isEncrypted ? try? Tunnel(visit.transport) : nil
        guard tunnel != nil || !visit.transport.isEncrypted else { return visit.transport.close() }
        if links.count >= HTTPLimits.connectionCount { displaceLink() }
        let file = tunnel?.plainFile ?? visit.transport.file
        guard daemon.add(file) else { return }
        links[file] = Link(visit: visit, tunnel: tunnel)
        links[file]?.enter(.receiving)
        if let tunnel { tunnels.append(tunnel) }
        if tunnels.count > 2 * HTTPLimits.connectionCount, let index = tunnels.firstIndex(where: { $0.deadline < .max })
        {
            tunnels.remove(at: index)
        }
    }

    /// Closes the connection that has waited longest for a request, or else the one that reads its response slowest.
    private func displaceLink() {
        let oldest = [Link.Phase.receiving, .sending].lazy.compactMap { [links] phase in
            links.filter { $1.phase == phase }.min { $0.value.deadline < $1.value.deadline }
        }
        if let file = oldest.first?.key { close(file) }
    }

    private func tick(at now: Int64) {
        pausesAccepting = false
        for (file, link) in links where link.deadline <= now {
            if case .working = link.phase {
                respond(on: file, with: HTTPResponse(.gatewayTimeout, "The nodes have not answered in time."))
            } else {
                close(file)
            }
        }
        tunnels.removeAll { $0.deadline <= now }
        service.tick()
    }

    private func respond(on file: Int32, with response: HTTPResponse) {
        links[file]?.enter(.sending)
        daemon.respond(on: file, with: response)
    }

    /// Ends the connection. The library notices that, and closes the descriptor.
    private func close(_ file: Int32) {
        links[file]?.enter(.closing)
        shutdown(file, Int32(SHUT_RDWR))
    }
}

extension HTTPServer: HTTPDaemonDelegate {
    func requestDidBegin(on file: Int32, method: String, path: String, headers: [HTTPRequest.Header: String])
        -> HTTPResponse?
    {
        guard let visit = links[file]?.visit, Int(headers[.contentLength] ?? "0") ?? .max <= HTTPLimits.bodyByteCount
        else {
            return HTTPResponse(.contentTooLarge, "The body of a request may have \(HTTPLimits.bodyByteCount) bytes.")
        }
        links[file]?.request = HTTPRequest(
            method: method,
            path: path,
            headers: headers,
            peer: visit.peer,
            local: visit.local,
            isEncrypted: visit.transport.isEncrypted,
            isCertified: visit.isCertified
        )
        return nil
    }

    func request(on file: Int32, didContinueWith bytes: [UInt8]) -> Bool {
        links[file]?.request?.body += bytes
        return links[file]?.request?.body.count ?? .max <= HTTPLimits.bodyByteCount
    }

    func response(on file: Int32) -> HTTPResponse? {
        guard let request = links[file]?.request.take() else {
            return HTTPResponse(.badRequest, "The request has no header.")
        }
        links[file]?.enter(.sending)
        switch service.handling(of: request) {
        case .now(let response): return response
        case .later(let work):
            guard let ticket = pool.start(for: request.peer.host, work) else {
                return HTTPResponse(.tooManyRequests, "Too many requests are running. Try again soon.")
            }
            links[file]?.enter(.working(ticket))
            return nil
        }
    }

    func requestDidEnd(on file: Int32) { links[file]?.enter(.receiving) }

    func connectionWillClose(_ file: Int32) {
        links.removeValue(forKey: file)?.tunnel?.deadline =
            Clock.coarseMonotonicMilliseconds() + HTTPLimits.sendingMilliseconds
    }
}
