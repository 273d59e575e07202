// One connection from a program to its node, with the calls that wait for their replies.

internal import ApusProtocol
internal import ApusServer
internal import ApusSystem
internal import Glibc

/// Memory: owns its descriptor until `close`. Thread: `calls`.
final class CallLink {
    private let connection: InProcessConnection
    let token: Poller.Token
    /// Whether the link is closed after its first reply.
    var isForOneCall = false
    /// The calls in the order of their replies. Those before `firstWaiting` have one.
    private var calls: [(call: PendingCall, mayBlock: Bool)] = []
    private var firstWaiting = 0
    /// The blocking calls that were cancelled. They end with their replies, or with the link.
    private var cancelled: [PendingCall] = []
    private let output = ReplyBuffer(capacity: 1024)
    private var reader = ReplyParser()

    init(_ connection: InProcessConnection, token: Poller.Token) { (self.connection, self.token) = (connection, token) }

    var transport: Transport { connection.transport }
    var isCancelling: Bool { !cancelled.isEmpty }

    /// The number of calls without a reply.
    var callCount: Int { calls.count - firstWaiting }

    func isBlocked(by call: PendingCall) -> Bool { calls[firstWaiting...].contains { $0.mayBlock && $0.call === call } }

    func send(_ call: PendingCall, mayBlock: Bool) {
        calls.append((call, mayBlock))
        call.write(to: output)
        flush()
    }

    /// Asks the node to end the link, unless it has served the blocking `call`. Only the node knows which comes first.
    func cancel(_ call: PendingCall) {
        cancelled.append(call)
        repeatCancellation()
    }

    func repeatCancellation() { connection.cancelWait() }

    /// Sends as much as the socket takes. `receive` reports an error.
    func flush() {
        while !output.isEmpty {
            let count = transport.send(output.unsent)
            if count > 0 { output.didSend(count) } else if errno != EINTR { return }
        }
        output.clear(keeping: 64 << 10)
    }

    /// Completes the calls whose replies have arrived. Throws if the link cannot be used any more.
    func receive(using buffer: inout [UInt8]) throws(ApusError) {
        while true {
            let count = transport.receive(into: &buffer)
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { return }
            guard count > 0 else { throw .connectionLost("the server has closed its connection") }
            reader.append(buffer[..<count])
            do throws(ReplyParser.Malformed) {
                while callCount > 0, let reply = try reader.next() { takeFirst().finish(with: ApusReply(reply)) }
            } catch {
                throw .connectionLost("the reply is malformed, or has more than \(ReplyParser.greatestDepth) levels")
            }
        }
    }

    func close(with error: ApusError) {
        transport.close()
        let error = isCancelling ? .connectionLost("a blocking call on its connection was cancelled") : error
        for call in cancelled { call.fail(CancellationError()) }
        while callCount > 0 { takeFirst().fail(error) }
    }

    private func takeFirst() -> PendingCall {
        let call = calls[firstWaiting].call
        firstWaiting += 1
        if let index = cancelled.firstIndex(where: { $0 === call }) {
            cancelled.remove(at: index)
            if !isCancelling { connection.stopCancelling() }
        }
        if firstWaiting >= callCount { calls.removeFirst(exchange(&firstWaiting, with: 0)) }
        return call
    }
}
