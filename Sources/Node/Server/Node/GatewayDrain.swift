// Lets the clients of the gateway leave a node before it ends, so that no request is cut off.
//
// The probe fails and the gateway's ports close. A client that has asked for notifications gets MOVING, and leaves by
// itself. Any other connection is closed when it has all its replies.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

struct GatewayDrain: Sendable {
    enum Reason: Sendable { case shutdown, departure }

    /// After the deadline, the requests that have begun get so long.
    fileprivate static let lastRepliesMilliseconds: Int64 = 1000
    /// A new client gets so long to ask for notifications.
    fileprivate static let greetingMilliseconds: Int64 = 200

    fileprivate var reasons: Set<Reason> = []
    /// In steady milliseconds; nil while no drain has begun.
    fileprivate var deadline: Int64?
    /// The workers that may still have clients of the gateway.
    fileprivate var busyWorkers: Set<Int> = []
}

extension Node {
    /// Whether a shutdown or a drain has begun, so that new clients should choose another node.
    var isLeaving: Bool { gatewayDrain.withLock { $0.deadline != nil } || shutdown.withLock { $0 != nil } }
    var isGatewayDrained: Bool { gatewayDrain.withLock { $0.deadline != nil && $0.busyWorkers.isEmpty } }

    /// Returns the time at which the drain is over at the latest. Thread: any.
    @discardableResult
    func beginGatewayDrain(for reason: GatewayDrain.Reason, _ configuration: Configuration) -> Int64 {
        let (deadline, isNew) = gatewayDrain.withLock { drain in
            drain.reasons.insert(reason)
            if let deadline = drain.deadline { return (deadline, false) }
            let deadline = Clock.steadyMilliseconds() + Int64(configuration.gateway.drainSeconds) * 1000
            (drain.deadline, drain.busyWorkers) = (deadline, Set(workers.indices))
            return (deadline, true)
        }
        if isNew { core.post(.perform { $0.worker.closeGatewayPorts() }, to: 0) }
        return deadline + GatewayDrain.lastRepliesMilliseconds
    }

    /// Opens the gateway again if no other reason is left. Thread: any.
    func endGatewayDrain(for reason: GatewayDrain.Reason) {
        let isOver = gatewayDrain.withLock { drain in
            guard drain.reasons.remove(reason) != nil, drain.reasons.isEmpty else { return false }
            drain = GatewayDrain()
            return true
        }
        guard isOver else { return }
        core.post(.perform { [self] in reopenGatewayPorts($0.worker.configuration) }, to: 0)
    }

    private func reopenGatewayPorts(_ configuration: Configuration) {
        listeners.close(where: \.isOfGateway)
        for (port, kind) in configuration.clientPorts where kind.isOfGateway {
            // The log names an address that is no longer free.
            listeners.add((try? Listeners.open(on: port, configuration, log)) ?? [], kind: kind)
        }
    }
}

extension Worker {
    /// CLIENT MAINT_NOTIFICATIONS.
    package func setMaintenanceNotifications(_ isOn: Bool, for client: Client) {
        client.wantsMaintenanceNotifications = isOn
        if isOn, isDrainingGateway { core.post(.perform { [id = client.id] in $0.worker.tellToMove(id) }, to: index) }
    }

    /// Thread: the first worker's.
    fileprivate func closeGatewayPorts() {
        // Closing a port would reset the connections that wait for `accept`.
        node.listeners.tokens.forEach(acceptClients)
        node.listeners.close(where: \.isOfGateway)
        node.onAllWorkers { worker in
            worker.isDrainingGateway = true
            for client in Array(worker.clients.all) where client.wantsMaintenanceNotifications {
                worker.tellToMove(client.id)
            }
            worker.continueGatewayDrain()
        }
    }

    /// Called at each tick while `isDrainingGateway` is set.
    func continueGatewayDrain() {
        guard let deadline = node.gatewayDrain.withLock({ $0.deadline }) else {
            lingering.closeAll()
            return isDrainingGateway = false
        }
        lingering.tend()
        // A sender of SHUTDOWN stays, because it must learn of a failure.
        let left = clients.all.filter { $0.forwarder != nil && $0.lastCommand?.name != "shutdown" }
        for client in left where executor.now >= deadline || mayLeave(client) { closeAfterReplies(client) }
        // A blocking command may never end, so it is not waited for.
        let isOver = executor.now >= deadline + GatewayDrain.lastRepliesMilliseconds
        guard isOver || left.allSatisfy({ $0.isClosed || $0.waitsForData }) else { return }
        left.forEach(close)
        lingering.tend()
        guard isOver || lingering.isEmpty else { return }
        lingering.closeAll()
        guard node.gatewayDrain.withLock({ $0.busyWorkers.remove(index) != nil && $0.busyWorkers.isEmpty }) else {
            return
        }
        node.storage.confirmationWaits.answer(now: executor.now)
    }

    /// Whether the client is in no transaction, has sent nothing that has not begun, and does not leave by itself.
    private func mayLeave(_ client: Client) -> Bool {
        !client.wantsMaintenanceNotifications && executor.now - client.createdAt >= GatewayDrain.greetingMilliseconds
            && client.transaction == nil && client.input.isEmpty && !client.isReadable
    }

    func closeAfterReplies(_ client: Client) {
        if case .postponed = client.suspension { return }
        client.obstacles.insert(.closing)
        sendWaitingReplies(to: client)
        if !client.hasOutput, !client.awaitsReply { close(client) }
    }

    /// Sends `MOVING <number> <seconds> <endpoint>`. Without an endpoint, a client connects to its configured address again
    /// after half of the time. It may not reach any other node directly.
    private func tellToMove(_ id: Int64) {
        guard let client = clients[id], client.version == 3, let deadline = node.gatewayDrain.withLock({ $0.deadline })
        else { return }
        let notice = ReplyBuffer()
        notice.version = 3
        notice.push(4)
        notice.bulk("MOVING")
        notice.integer(Int(deadline / 1000))
        notice.integer(Int(max(0, deadline - executor.now + 500) / 1000))
        notice.null()
        deliver(notice.unsent.array, to: id)
    }
}
