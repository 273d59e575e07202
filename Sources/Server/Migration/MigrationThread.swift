// MIGRATE's connections to other servers, on a thread of their own, so that no worker waits for a network.

internal import ApusEngine
internal import ApusProtocol
package import ApusSystem
internal import Glibc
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
    private var received = [UInt8](repeating: 0, count: 64 * 1024)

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
        let transport: Transport
        do throws(SystemError) {
            // An invalid port fails like a port on which nothing listens.
            transport = try order.connector.connect(host: target.host, port: Int(UInt16(target.port) ?? 0))
        } catch {
            return finish(order, .init(failure: error.operation == "connect" ? .writing : .connecting))
        }
        lastToken += 1
        let connection = TargetConnection(token: lastToken, transport: transport, target: target)
        guard poller.watch(transport.file, token: connection.token) else {
            transport.close()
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
        guard connection.isConnected else { return }
        continueTransfer(connection)
    }

    /// Sends waiting bytes, and ends the transfer when the target has answered everything.
    private func continueTransfer(_ connection: TargetConnection) {
        connection.takeOutput()
        guard connection.send() else { return fail(connection, .writing, isTimeout: false) }
        guard let job = connection.job, job.conversation.isDone else { return }
        connection.job = nil
        connection.deadline = now() + Self.idleMilliseconds
        if let database = job.conversation.database {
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
        if job.mayTryAgain, !isTimeout, !job.conversation.isAnswered { return connect(for: order) }
        var result = job.conversation.result
        if result.failure == nil { result.failure = failure }
        finish(order, result)
    }

    // MARK: Events

    private func handle(_ connection: TargetConnection, _ readiness: Poller.Readiness) {
        if !connection.isConnected {
            guard readiness.contains(.writable) || readiness.contains(.failed) else { return }
            guard Socket.pendingError(connection.transport.file) == 0 else {
                return fail(connection, .writing, isTimeout: false)
            }
            connection.isConnected = true
        }
        noteProgress(connection)
        if readiness.contains(.writable) {
            continueTransfer(connection)
            guard connections[connection.token] != nil else { return }
        }
        if readiness.contains(.readable) || readiness.contains(.peerClosed) || readiness.contains(.failed) {
            receive(connection)
            // Commands may have waited for the end of the TLS handshake.
            if connection.isEncrypted, connections[connection.token] != nil { continueTransfer(connection) }
        }
    }

    private func noteProgress(_ connection: TargetConnection) {
        guard let job = connection.job else { return }
        connection.deadline = deadline(of: job.transfer)
    }

    private func receive(_ connection: TargetConnection) {
        while connections[connection.token] != nil {
            let count = connection.transport.receive(into: &received)
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { return }
            guard count > 0, connection.job != nil else {
                // The target has closed the connection, or has sent an answer without a request.
                return fail(connection, .reading, isTimeout: false)
            }
            do throws(TransferConversation.UnknownAnswer) {
                try connection.job?.conversation.receive(received[..<count], at: Clock.unixMilliseconds())
            } catch {
                return fail(connection, .reading, isTimeout: false)
            }
            continueTransfer(connection)
        }
    }

    // MARK: Connections

    private func closeLongestIdle() {
        let idle = connections.values.filter { $0.job == nil }
        if let oldest = idle.min(by: { ($0.deadline, $0.token) < ($1.deadline, $1.token) }) { discard(oldest) }
    }

    private func discard(_ connection: TargetConnection) {
        guard connections.removeValue(forKey: connection.token) != nil else { return }
        poller.unwatch(connection.transport.file)
        connection.transport.close()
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
    let transport: Transport
    let target: TransferTarget
    var isConnected = false
    /// The selected database.
    var database: Int64 = 0
    var job: Job?
    /// When the target must have answered, or when an idle connection is closed; monotonic milliseconds.
    var deadline: Int64 = .max
    private var unsent: [[UInt8]] = []
    /// The number of bytes of the first block that have been sent.
    private var sentByteCount = 0

    init(token: Poller.Token, transport: Transport, target: TransferTarget) {
        (self.token, self.transport, self.target) = (token, transport, target)
    }

    var isEncrypted: Bool { transport.tls != nil }

    /// The failure to report if the target does not respond now.
    var stage: Transfer.Failure { !isConnected ? .connecting : unsent.isEmpty ? .reading : .writing }

    func takeOutput() { unsent += job?.conversation.takeOutput() ?? [] }

    /// Writes until everything is sent or the socket is full. Returns false if the connection is broken.
    func send() -> Bool {
        while let block = unsent.first {
            let count = block.withBytes { transport.send($0[sentByteCount..<$0.count]) }
            guard count >= 0 else {
                if errno == EINTR { continue }
                return errno == EAGAIN
            }
            sentByteCount += count
            guard sentByteCount == block.count else { continue }
            unsent.removeFirst()
            sentByteCount = 0
        }
        return true
    }
}
