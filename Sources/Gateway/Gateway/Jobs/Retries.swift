// Decides where and when a request is tried again, and when its client has waited long enough.

internal import ApusCluster
internal import ApusTransactions

/// The attempts of one request that has not run, or that only reads.
struct Retries {
    enum Action {
        case send(to: SlotMap.Member, RemoteOptions)
        /// The client is woken when it is time to ask again.
        case wait
        case giveUp(GatewayError)
    }

    /// So many redirections in a row are followed without a pause.
    private static let immediateCount = 2
    private static let longestPause: Int64 = 50

    /// Since when the client waits, in steady milliseconds.
    private var since: Int64
    private var count = 0
    private var nextTime: Int64 = 0
    /// The node that the last redirect has named. It knows more than this node's slot map.
    private var hint: (node: NodeID, isAsking: Bool)?
    private var reason = ""
    /// The error of the last redirect, if a stand-alone server has it, too.
    private var passedError: String?

    init(at now: Int64) { since = now }

    func isOverdue(_ gateway: Gateway) -> Bool { gateway.now - since >= gateway.timeout }

    /// - Parameter followsHint: false for a request with keys of other slots than that of the redirect.
    mutating func note(_ redirect: Redirect, followsHint: Bool, _ gateway: Gateway) {
        let hint = redirect.node.flatMap { followsHint ? ($0, redirect.kind == .ask) : nil }
        note(redirect.kind == .unavailable ? redirect.text : "its slot is moving", gateway)
        self.hint = hint
        if redirect.kind == .refused { passedError = redirect.text }
        if hint != nil || redirect.kind == .missingScript, count <= Self.immediateCount { nextTime = 0 }
    }

    mutating func note(_ reason: String, _ gateway: Gateway) {
        gateway.counters.retryCount += 1
        pause(because: reason, at: gateway.now)
    }

    private mutating func pause(because reason: String, at now: Int64) {
        self.reason = reason
        passedError = nil
        hint = nil
        nextTime = now + min(Self.longestPause, 1 << min(count, 6))
        count += 1
    }

    /// Decides on a request for the owner of `slot`.
    ///
    /// - Parameter failsFast: whether the request does not wait for a shard that is down.
    mutating func nextAction(for slot: Int, _ client: Forwarder, failsFast: Bool) -> Action {
        let gateway = client.gateway
        guard gateway.now >= nextTime else { return wait(client) }
        let map = gateway.topology.map
        let hinted = hint.flatMap { hint in map.members.first { $0.id == hint.node } }
        guard let member = hinted ?? map.owner(of: slot).flatMap(map.member) else {
            pause(because: "no node serves slot \(slot)", at: gateway.now)
            return wait(client)
        }
        let link = gateway.link(to: member)
        if link.takesRequests {
            return .send(to: member, RemoteOptions(isAsking: hinted != nil && hint?.isAsking == true))
        }
        guard !link.isRefused else { return .giveUp(.unavailable(reason: link.problem)) }
        if failsFast, hinted == nil, link.isDown { return .giveUp(.shardIsDown(reason: link.problem)) }
        // A link that is being opened needs only a moment.
        let keptHint = link.hasFailed || link.isSilent ? nil : hint
        pause(because: link.problem, at: gateway.now)
        hint = keptHint
        return wait(client)
    }

    private func wait(_ client: Forwarder) -> Action {
        guard !isOverdue(client.gateway) else {
            return .giveUp(passedError.map { .passed($0) } ?? .timeout(reason: reason))
        }
        client.wake(at: nextTime)
        return .wait
    }

    /// Goes on with the next request, whose client has waited just as long.
    mutating func skipRequest() { self = Retries(at: since) }
}

extension LinkStream {
    /// Ends the stream if its owner is silent, and was replaced or has had its time. A mere wait for keys also ends if
    /// the owner has lost `slot`, because it can be repeated.
    func abandonIfUnresponsive(slot: Int, _ retries: Retries, failsFast: Bool, _ gateway: Gateway) {
        guard link.isSilent else { return }
        let isOver = owesWork ? link.isReplaced || retries.isOverdue(gateway) : gateway.topology.owner(of: slot) != node
        if isOver || failsFast && link.isDown { abandon(because: link.problem) }
    }
}
