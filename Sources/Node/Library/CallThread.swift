// Sends the calls of a program to its node, over pairs of sockets, and completes them with their replies.
//
// A worker serves such a connection like any other. A call gets an idle connection, so that it does not wait behind a
// slow or paused one. Only many calls at the same time share connections, and blocking commands never do.

internal import ApusEngine
internal import ApusServer
internal import ApusSystem

/// Thread: `calls`, except for `orders`.
final class CallThread: @unchecked Sendable {
    enum Order {
        case send(PendingCall)
        case cancel(PendingCall)
        case open(PendingCall.ConnectionID)
        case close(PendingCall.ConnectionID)
    }

    private static let greatestSharedCount = 16
    private static let cancellationMilliseconds: Int64 = 10

    let orders: Mailbox<Order>
    private let node: Node
    private let poller: Poller
    private var links: [Poller.Token: CallLink] = [:]
    /// The links for calls that name no connection and cannot block.
    private var shared: [CallLink] = []
    /// The links of the open `ApusConnection`s.
    private var named: [PendingCall.ConnectionID: Result<CallLink, ApusError>] = [:]
    /// The links that may have cancelled calls, and when their cancellation is repeated.
    private var cancelling: [CallLink] = []
    private var nextCancellation: Int64 = 0
    private var lastToken: Poller.Token = 0

    /// Starts the thread.
    init(_ node: Node) throws(StartFailure) {
        let poller = try Poller.needed()
        (self.node, self.poller, orders) = (node, poller, Mailbox { poller.wake() })
        guard node.lifecycle.start("calls", interrupt: { poller.wake() }, { [self] in run() }) else {
            throw StartFailure(lackingThread: "calls")
        }
    }

    /// Fails all calls. The thread must have ended, and no order may follow.
    func dispose(with error: ApusError) {
        for link in links.values { close(link, with: error) }
        var rest: [Order] = []
        orders.takeAll(swapping: &rest)
        for case .send(let call) in rest { call.fail(error) }
    }

    private func run() {
        var mail: [Order] = []
        while !node.lifecycle.hasEnded {
            orders.takeAll(swapping: &mail)
            mail.forEach(carryOut)
            mail.removeAll(keepingCapacity: true)
            if !cancelling.isEmpty { repeatCancellations() }
            let patience = cancelling.isEmpty ? -1 : Self.cancellationMilliseconds
            let count = poller.wait(milliseconds: orders.prepareToSleep() ? .init(patience) : 0)
            orders.didWake()
            for index in 0..<count {
                if let event = poller.event(at: index), let link = links[event.token] { serve(link) }
            }
        }
    }

    private func carryOut(_ order: Order) {
        switch order {
        case .send(let call):
            do throws(ApusError) { try send(call) } catch { call.fail(error) }
        case .cancel(let call):
            // A blocking command may have taken an element, so its call waits for the node. Other commands run anyway.
            guard let link = links.values.first(where: { $0.isBlocked(by: call) }) else {
                return call.fail(CancellationError())
            }
            link.cancel(call)
            cancelling.append(link)
        case .open(let id): named[id] = Result { () throws(ApusError) in try connect() }
        case .close(let id):
            if case .success(let link) = named.removeValue(forKey: id) { close(link, with: Self.closed) }
        }
    }

    /// The node can end a command only after it has read it and made it wait.
    private func repeatCancellations() {
        let now = Clock.coarseMonotonicMilliseconds()
        guard now >= nextCancellation else { return }
        nextCancellation = now + Self.cancellationMilliseconds
        cancelling.removeAll { !$0.isCancelling }
        for link in cancelling { link.repeatCancellation() }
    }

    private static let closed = ApusError.connectionLost("its connection was closed")

    private func send(_ call: PendingCall) throws(ApusError) {
        let mayBlock = try call.check(for: node)
        let link: CallLink
        if let id = call.connection {
            guard let own = try named[id]?.get(), links[own.token] != nil else { throw Self.closed }
            link = own
        } else if mayBlock {
            link = try connect()
            link.isForOneCall = true
        } else {
            link = try sharedLink()
        }
        link.send(call, mayBlock: mayBlock)
    }

    private func sharedLink() throws(ApusError) -> CallLink {
        let best = shared.min { $0.callCount < $1.callCount }
        if let best, best.callCount == 0 || shared.count >= Self.greatestSharedCount { return best }
        let link = try connect()
        shared.append(link)
        return link
    }

    private func connect() throws(ApusError) -> CallLink {
        do throws(SystemError) {
            lastToken += 1
            let link = CallLink(try InProcessConnection(to: node), token: lastToken)
            guard poller.watch(link.transport.file, token: link.token) else {
                throw SystemError("epoll_ctl")
            }
            links[link.token] = link
            return link
        } catch {
            throw .connectionLost(error.description)
        }
    }

    private func serve(_ link: CallLink) {
        do throws(ApusError) {
            try link.serve()
            if link.isForOneCall, link.callCount == 0 { close(link, with: Self.closed) }
        } catch {
            // After the node's end, `dispose` gives the better reason.
            if !node.lifecycle.hasEnded { close(link, with: error) }
        }
    }

    private func close(_ link: CallLink, with error: ApusError) {
        guard links.removeValue(forKey: link.token) != nil else { return }
        shared.removeAll { $0 === link }
        poller.unwatch(link.transport.file)
        link.close(with: error)
    }
}
