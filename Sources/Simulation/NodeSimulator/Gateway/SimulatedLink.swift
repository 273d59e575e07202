// A connection between two simulated gateways. Bytes arrive only when the simulation moves them.

internal import ApusGateway
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem

final class SimulatedLink {
    final class End: LinkConnection {
        let output = ReplyBuffer(capacity: 256)
        fileprivate let input = InputBuffer()
        fileprivate(set) var failure: LinkError?
        fileprivate(set) weak var worker: SimulatedWorker?
        fileprivate var token: Poller.Token = 0

        var unread: Bytes { input.bytes }
        var unsentByteCount: Int { output.count }
        var isConnecting: Bool { false }
        var isClosed: Bool { failure != nil }

        func finishConnecting() {}
        func flush() -> Int { 0 }
        func read(findsEnd: Bool) -> Int { 0 }
        func take(byteCount: Int) { input.consume(byteCount) }
        func close() { failure = failure ?? .stopped }

        /// Ends the connection as the network can.
        func reset() {
            guard !isClosed else { return }
            output.clear()
            failure = .closed
            worker?.gateway.handle(token, .readable)
        }

        func hasNews(from other: End) -> Bool { !isClosed && (other.isClosed || !other.output.isEmpty) }

        /// Takes the bytes of the other end, and then its end of the connection.
        func receive(from other: End) {
            guard hasNews(from: other) else { return }
            input.append(other.output.unsent)
            other.output.clear()
            if other.isClosed { failure = .closed }
            worker?.gateway.handle(token, .readable)
        }
    }

    /// The simulated bus has no secret.
    final class Greeting: LinkGreeting {
        var firstBytes: [UInt8] { [] }
        var isComplete: Bool { true }
        var isOwnerTrusted: Bool { true }
        var isOutdated: Bool { false }
        func answer(to bytes: [UInt8]) -> [UInt8]? { [] }
        func connectionForFrames() -> (any LinkConnection)? { nil }
    }

    let entry = End()
    let owner = End()

    init(from source: SimulatedWorker, token: Poller.Token, to target: SimulatedWorker) {
        entry.worker = source
        entry.token = token
        owner.worker = target
        owner.token = target.gateway.accept(owner, from: source.id, isLocal: true) { true }
    }

    var hasEnded: Bool { entry.isClosed && owner.isClosed }
    var directions: [(from: End, to: End)] { [(entry, owner), (owner, entry)] }
}
