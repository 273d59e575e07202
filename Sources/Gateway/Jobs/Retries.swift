// Decides where and when a request is tried again, and when its client has waited long enough.

internal import ApusCluster
internal import ApusEngine
internal import ApusTransactions

/// The attempts of one request that has not run, or that only reads.
struct Retries {
    enum Step {
        case send(to: SlotMap.Member, GuestOptions)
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
    /// The node that the last detour has named. It knows more than this node's slot map.
    private var hint: (node: NodeID, isAsking: Bool)?
    private var reason = ""
    /// The error of the last detour, if a stand-alone server has it, too.
    private var passedError: String?

    init(at now: Int64) { since = now }

    func isOverdue(_ gateway: Gateway) -> Bool { gateway.now - since >= gateway.timeout }

    /// - Parameter followsHint: false for a request with keys of other slots than that of the detour.
    mutating func note(_ detour: Detour, followsHint: Bool, _ gateway: Gateway) {
        let hint = detour.node.flatMap { followsHint ? ($0, detour.kind == .ask) : nil }
        note(detour.kind == .unavailable ? detour.text : "its slot is moving", gateway)
        self.hint = hint
        if detour.kind == .refused { passedError = detour.text }
        if hint != nil || detour.kind == .missingScript, count <= Self.immediateCount { nextTime = 0 }
    }

    mutating func note(_ reason: String, _ gateway: Gateway) {
        gateway.counters.retryCount += 1
        pause(because: reason, at: gateway.now)
    }

    private mutating func pause(because reason: String, at now: Int64) {
        (self.reason, passedError, hint) = (reason, nil, nil)
        nextTime = now + min(Self.longestPause, 1 << min(count, 6))
        count += 1
    }

    /// Decides on a request for the owner of `slot`.
    mutating func nextStep(for slot: Int, _ client: Forwarder) -> Step {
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
            return .send(to: member, GuestOptions(isAsking: hinted != nil && hint?.isAsking == true))
        }
        guard !link.isRefused else { return .giveUp(.unavailable(reason: link.problem)) }
        // A link that is being opened needs only a moment.
        let keptHint = link.hasFailed || link.isSilent ? nil : hint
        pause(because: link.problem, at: gateway.now)
        hint = keptHint
        return wait(client)
    }

    private func wait(_ client: Forwarder) -> Step {
        guard !isOverdue(client.gateway) else {
            return .giveUp(passedError.map { .passed($0) } ?? .timeout(reason: reason))
        }
        client.wake(at: nextTime)
        return .wait
    }

    /// Goes on with the next request, whose client has waited just as long.
    mutating func skipRequest() { self = Retries(at: since) }
}

extension Circuit {
    /// Ends the circuit if its owner is silent, and was replaced or has had its time. A mere wait for keys also ends if
    /// the owner has lost `slot`, because it can be repeated.
    func abandonIfHopeless(slot: Int, _ retries: Retries, _ gateway: Gateway) {
        guard link.isSilent else { return }
        let isOver = owesWork ? link.isReplaced || retries.isOverdue(gateway) : gateway.topology.owner(of: slot) != node
        if isOver { abandon(because: link.problem) }
    }
}
