// Runs the requests that wait for nodes, so that the thread `http` never waits.

internal import ApusProtocol
internal import ApusSystem
internal import Synchronization

/// Thread: any.
final class WorkPool: Sendable {
    typealias Ticket = Int

    private struct State {
        var lastTicket = 0
        /// The peer of each running request.
        var peers: [Ticket: String] = [:]
        var responses: [Ticket: HTTPResponse] = [:]
    }

    private let state = Mutex(State())
    private let lifecycle: Lifecycle
    private let bell: (near: Transport, far: Transport)

    init(_ lifecycle: Lifecycle) throws(SystemError) { (self.lifecycle, bell) = (lifecycle, try Transport.pair()) }

    /// A descriptor that is readable when `takeResponses` has some.
    var file: Int32 { bell.near.file }

    /// Returns nil if too many requests are running, in all or for this peer.
    func start(for peer: String, _ work: @escaping @Sendable () -> HTTPResponse) -> Ticket? {
        state.withLock { state in
            guard state.peers.count < HTTPLimits.workCount,
                state.peers.values.count(where: { $0 == peer }) < HTTPLimits.workCountOfOnePeer
            else { return nil }
            state.lastTicket += 1
            let ticket = state.lastTicket
            guard lifecycle.start("http-request", { self.finish(ticket, with: work()) }) else { return nil }
            state.peers[ticket] = peer
            return ticket
        }
    }

    func takeResponses() -> [Ticket: HTTPResponse] {
        var rings = [UInt8](repeating: 0, count: HTTPLimits.workCount)
        _ = bell.near.receive(into: &rings)
        return state.withLock { exchange(&$0.responses, with: [:]) }
    }

    private func finish(_ ticket: Ticket, with response: HTTPResponse) {
        state.withLock { ($0.peers[ticket], $0.responses[ticket]) = (nil, response) }
        _ = [UInt8(1)].withBytes { bell.far.send($0) }
    }
}
