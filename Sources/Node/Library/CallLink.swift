// One connection from a program to its node, with the calls that wait for their replies.

internal import ApusLink
internal import ApusServer
internal import ApusSystem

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
    private let link: Link

    init(_ connection: InProcessConnection, token: Poller.Token) {
        self.connection = connection
        self.token = token
        link = Link(connection.transport)
    }

    var transport: Transport { connection.transport }
    var isCancelling: Bool { !cancelled.isEmpty }

    /// The number of calls without a reply.
    var callCount: Int { calls.count - firstWaiting }

    func isBlocked(by call: PendingCall) -> Bool { calls[firstWaiting...].contains { $0.mayBlock && $0.call === call } }

    func send(_ call: PendingCall, mayBlock: Bool) {
        calls.append((call, mayBlock))
        link.queue(Request(words: call.words))
        link.flush()
    }

    /// Asks the node to end the link, unless it has served the blocking `call`. Only the node knows which comes first.
    func cancel(_ call: PendingCall) {
        cancelled.append(call)
        repeatCancellation()
    }

    func repeatCancellation() { connection.cancelWait() }

    /// Sends waiting calls, and completes those whose replies have arrived. Throws if the link cannot be used any more.
    func serve() throws(ApusError) {
        link.flush()
        var isDrained = false
        while !isDrained {
            isDrained = link.read() < Link.portion
            do throws(LinkError) {
                while callCount > 0, let reply = try link.takeReply() { takeFirst().finish(with: ApusReply(reply)) }
            } catch {
                throw .connectionLost("the reply is malformed, or has more than \(ReplyParser.greatestDepth) levels")
            }
        }
        if link.isClosed { throw .connectionLost("the server has closed its connection") }
    }

    func close(with error: ApusError) {
        link.close()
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
