// MIGRATE's connections to other servers, on a thread of their own, so that no worker waits for a network.

internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
package import ApusSystem
internal import Synchronization

/// Sends the keys of many transfers at the same time. Connections are kept for up to ten seconds after a transfer.
///
/// Thread: its own, from `start` on, except for `send` and `connectionCount`. It touches no client and no key: it gets
/// copies, and returns the transfer with the target's answers. It also looks up host names, which may delay other
/// transfers.
package final class MigrationThread: @unchecked Sendable {
    private struct Order: Sendable {
        let transfer: Transfer
        let connector: Connector
        let done: @Sendable () -> Void
    }

    /// An idle connection is closed after this time, as in Redis.
    private static let idleMilliseconds: Int64 = 10_000
    private static let mostConnections = 64

    private let mailbox: Mailbox<Order>
    private let poller: Poller
    private var mail: [Order] = []
    private var connections: [Poller.Token: TargetConnection] = [:]
    private var lastToken: Poller.Token = 0
    private let connectionCounter = Atomic<Int>(0)

    init(_ poller: Poller) {
        self.poller = poller
        mailbox = Mailbox { poller.wake() }
    }

    /// Returns false if the system refuses.
    func start(_ lifecycle: Lifecycle) -> Bool {
        lifecycle.start("migration", interrupt: { [poller] in poller.wake() }) { [self] in
            while !lifecycle.hasEnded { doTurn() }
        }
    }

    /// Closes the connections and drops the transfers. The node's threads must have ended.
    func dispose() {
        connections.values.forEach(discard)
        mailbox.takeAll(swapping: &mail)
        mail = []
    }

    /// The number of open connections. Thread: any.
    package var connectionCount: Int { connectionCounter.load(ordering: .relaxed) }

    /// Sends the keys of `transfer`, and calls `done` on the migration thread when the result is complete.
    package func send(_ transfer: Transfer, with connector: Connector, done: @escaping @Sendable () -> Void) {
        mailbox.post(Order(transfer: transfer, connector: connector, done: done))
    }

    // MARK: The loop

    private func doTurn() {
        mailbox.takeAll(swapping: &mail)
        for order in mail { begin(order) }
        mail.removeAll(keepingCapacity: true)
        lookAtClock()
        let count = poller.wait(milliseconds: mailbox.prepareToSleep() ? timeToSleep() : 0)
        mailbox.didWake()
        for index in 0..<count {
            guard let (token, readiness) = poller.event(at: index), let connection = connections[token] else {
                continue
            }
            handle(connection, readiness)
        }
    }

    private func now() -> Int64 { Clock.monotonicNanoseconds() / 1_000_000 }

    /// Returns the deadline for the target's answer, in monotonic milliseconds. A very long timeout does not overflow.
    private func deadline(of transfer: Transfer) -> Int64 {
        let (deadline, isEndless) = now().addingReportingOverflow(transfer.timeoutMilliseconds)
        return isEndless ? .max : deadline
    }

    /// Returns the time until the next deadline; −1 without one.
    private func timeToSleep() -> Int32 {
        guard let next = connections.values.map(\.deadline).min() else { return -1 }
        return Int32(clamping: next == .max ? -1 : max(0, next - now() + 1))
    }

    private func lookAtClock() {
        let now = now()
        for connection in connections.values.filter({ $0.deadline <= now }).sorted(by: { $0.token < $1.token }) {
            fail(connection, connection.stage)
        }
    }

    // MARK: Transfers

    private func begin(_ order: Order) {
        let target = order.transfer.target
        let isEncrypted = order.connector.tls != nil
        let free = connections.values.filter { $0.job == nil && $0.target == target && $0.isEncrypted == isEncrypted }
        if let connection = free.min(by: { $0.token < $1.token }) {
            start(order, on: connection, isSecondTry: false)
        } else {
            connect(for: order)
        }
    }

    private func connect(for order: Order) {
        let target = order.transfer.target
        let link: Link
        do throws(SystemError) {
            // An invalid port fails like a port on which nothing listens.
            link = try Link(to: SocketAddress(host: target.host, port: Int(UInt16(target.port) ?? 0)), order.connector)
        } catch {
            return finish(order, .init(failure: error.operation == "connect" ? .writing : .connecting))
        }
        lastToken += 1
        let connection = TargetConnection(token: lastToken, link: link, target: target)
        guard poller.watch(link.transport.file, token: connection.token) else {
            return finish(order, .init(failure: .connecting))
        }
        if connections.count >= Self.mostConnections { closeLongestIdle() }
        connections[connection.token] = connection
        countConnections()
        start(order, on: connection, isSecondTry: true)
    }

    private func start(_ order: Order, on connection: TargetConnection, isSecondTry: Bool) {
        let conversation = TransferConversation(
            order.transfer,
            database: connection.database,
            at: Clock.unixMilliseconds()
        )
        connection.job = TargetConnection.Job(
            transfer: order.transfer,
            connector: order.connector,
            done: order.done,
            conversation: conversation,
            mayTryAgain: !isSecondTry
        )
        connection.deadline = deadline(of: order.transfer)
        guard !connection.link.isConnecting else { return }
        continueTransfer(connection)
    }

    /// Sends waiting bytes, and ends the transfer when the target has answered everything.
    private func continueTransfer(_ connection: TargetConnection) {
        connection.send()
        // The target may have told why it has closed the connection.
        if connection.link.isClosed { _ = connection.receive() }
        guard let job = connection.job, job.conversation.isDone else {
            if connection.link.isClosed { fail(connection, .writing, isTimeout: false) }
            return
        }
        connection.job = nil
        connection.deadline = now() + Self.idleMilliseconds
        if let database = job.conversation.database, !connection.link.isClosed {
            connection.database = database
        } else {
            discard(connection)
        }
        finish(Order(transfer: job.transfer, connector: job.connector, done: job.done), job.conversation.result)
    }

    private func finish(_ order: Order, _ result: Transfer.Result) {
        order.transfer.result = result
        order.done()
    }

    /// Closes the connection, and ends its transfer with the answers so far. If a reused connection fails
    /// before the first answer, and not by a timeout, the transfer is retried once, because the target may have closed
    /// the connection while it was idle.
    private func fail(_ connection: TargetConnection, _ failure: Transfer.Failure, isTimeout: Bool = true) {
        discard(connection)
        guard let job = connection.job else { return }
        connection.job = nil
        let order = Order(transfer: job.transfer, connector: job.connector, done: job.done)
        if job.mayTryAgain, !isTimeout, !job.conversation.isAnswered, connection.link.unread.isEmpty {
            return connect(for: order)
        }
        var result = job.conversation.result
        if result.failure == nil { result.failure = failure }
        finish(order, result)
    }

    // MARK: Events

    private func handle(_ connection: TargetConnection, _ readiness: Poller.Readiness) {
        let link = connection.link
        if link.isConnecting {
            guard readiness.contains(.writable) || readiness.contains(.failed) else { return }
            link.finishConnecting()
            guard !link.isClosed else { return fail(connection, .writing, isTimeout: false) }
        }
        if let job = connection.job { connection.deadline = deadline(of: job.transfer) }
        guard connection.receive() else { return fail(connection, .reading, isTimeout: false) }
        // The target may close the connection directly after its last answer.
        guard !link.isClosed || connection.job?.conversation.isDone == true else {
            return fail(connection, connection.stage, isTimeout: false)
        }
        continueTransfer(connection)
    }

    // MARK: Connections

    private func closeLongestIdle() {
        let idle = connections.values.filter { $0.job == nil }
        if let oldest = idle.min(by: { ($0.deadline, $0.token) < ($1.deadline, $1.token) }) { discard(oldest) }
    }

    private func discard(_ connection: TargetConnection) {
        guard connections.removeValue(forKey: connection.token) != nil else { return }
        poller.unwatch(connection.link.transport.file)
        connection.link.close()
        countConnections()
    }

    private func countConnections() { connectionCounter.store(connections.count, ordering: .relaxed) }
}

/// The connection to one target, and its current transfer. Thread: the migration thread.
private final class TargetConnection {
    struct Job {
        let transfer: Transfer
        let connector: Connector
        let done: @Sendable () -> Void
        var conversation: TransferConversation
        let mayTryAgain: Bool
    }

    let token: Poller.Token
    let link: Link
    let target: TransferTarget
    /// The selected database.
    var database: Int64 = 0
    var job: Job?
    /// When the target must have answered, or when an idle connection is closed; monotonic milliseconds.
    var deadline: Int64 = .max
    /// The blocks that the link has yet to get. It gets them in portions, so that it holds no copy of a large value.
    private var unqueued: [[UInt8]] = []
    /// The link has got the first of these blocks up to here.
    private var queuedOffset = 0

    init(token: Poller.Token, link: Link, target: TransferTarget) {
        self.token = token
        self.link = link
        self.target = target
    }

    var isEncrypted: Bool { link.transport.isEncrypted }

    /// The failure to report if the target does not respond now.
    var stage: Transfer.Failure { link.isConnecting ? .connecting : link.unsentByteCount > 0 ? .writing : .reading }

    /// Writes until everything is sent, the socket is full, or the connection is broken.
    func send() {
        unqueued += job?.conversation.takeOutput() ?? []
        link.flush()
        while let block = unqueued.first, link.unsentByteCount == 0, !link.isClosed {
            let end = min(block.count, queuedOffset + Link.portion)
            block.withBytes { link.queue($0[queuedOffset..<end]) }
            queuedOffset = end < block.count ? end : 0
            if end == block.count { unqueued.removeFirst() }
            link.flush()
        }
    }

    /// Passes the answers that have arrived to the conversation. Returns false if the target has sent anything else.
    func receive() -> Bool {
        while true {
            let isDrained = link.read() < Link.portion
            do {
                while job != nil, let line = try link.takeLine() {
                    try job?.conversation.receive(line: line, at: Clock.unixMilliseconds())
                }
            } catch {
                return false
            }
            guard job != nil else { return link.unread.isEmpty }
            if isDrained { return true }
        }
    }
}
