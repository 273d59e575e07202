// Lets a node that publishes learn which messages each member wants (docs/internals/messages.md).
//
// The publisher asks, and relies on the answer for a short time from its question on. A member that gets a new subscriber
// sends a wider filter to all who may rely on the old one. The subscription counts when each has confirmed that, or its time
// is over. These messages use the link that the receiver has opened, where no published message is in their way.

struct InterestExchange: Sendable {
    /// The time for which an answer binds its sender.
    static let term = Duration.milliseconds(1500)
    /// The publisher stops earlier, because its clock may be slower.
    private static let reliance = Duration.milliseconds(1300)
    private static let questionInterval = Duration.milliseconds(400)

    /// This node's knowledge of a member's subscribers.
    private struct Knowledge {
        var askedAt: Instant?
        var answer: (filter: ChannelFilter, version: UInt64, askedAt: Instant)?
    }

    /// The interest that this node has announced to a member that publishes.
    private struct Promise {
        let questionTime: Int64
        let end: Instant
        var confirmedVersion: UInt64
    }

    private var knowledge = PerMember(initially: Knowledge())
    private var lastPublication: Instant?
    private var promises = PerMember<Promise?>(initially: nil)
    private var lastPromiseEnd: Instant?
    private(set) var ownFilter = ChannelFilter.all
    private(set) var ownVersion: UInt64 = 1

    mutating func remove(_ member: NodeIndex) {
        knowledge.remove(member)
        promises.remove(member)
    }

    mutating func receive(
        _ message: InterestMessage,
        from sender: NodeIndex,
        on link: LinkID,
        _ core: inout ClusterCore
    ) {
        switch message {
        case .question(let time):
            let end = core.now + Self.term
            let confirmed = promises[sender]?.confirmedVersion ?? 0
            (promises[sender], lastPromiseEnd) = (
                Promise(questionTime: time, end: end, confirmedVersion: confirmed), end
            )
            send(.filter(ownFilter, version: ownVersion, questionTime: time), to: sender, or: link, &core)
        case .receipt(let version): promises[sender]?.confirmedVersion = version
        case .filter(let filter, let version, let time):
            guard time <= core.now.milliseconds else { return }
            let askedAt = Instant(milliseconds: time)
            guard isOfPresentRun(askedAt, of: sender, core) else { return }
            let former = knowledge[sender].answer.flatMap { isOfPresentRun($0.askedAt, of: sender, core) ? $0 : nil }
            guard version >= former?.version ?? 0 else { return }
            knowledge[sender].answer = (filter, version, max(askedAt, former?.askedAt ?? askedAt))
            if version != former?.version { send(.receipt(version: version), to: sender, or: link, &core) }
        }
    }

    private func send(_ message: InterestMessage, to member: NodeIndex, or link: LinkID?, _ core: inout ClusterCore) {
        if let link = core.nodes[member].inbound ?? link { core.sendLight(message.message, on: link) }
    }

    // MARK: As a publisher

    /// Asks the members whose answers grow old. A single message is cheaper than that.
    mutating func willPublish(_ core: inout ClusterCore) {
        guard exchange(&lastPublication, with: core.now).isAfter(core.now - .seconds(1)) else { return }
        for index in core.nodes.indices
        where !knowledge[index].askedAt.isAfter(core.now - Self.questionInterval)
            && core.nodes[index].reported.featureLevel?.supports(.channelFilters) == true
        {
            guard let link = core.answeredLink(to: index) else { continue }
            knowledge[index].askedAt = core.now
            send(.question(time: core.now.milliseconds), to: index, or: link, &core)
        }
    }

    /// The messages that a member must get now.
    func filter(of member: NodeIndex, _ core: ClusterCore) -> ChannelFilter {
        guard let answer = knowledge[member].answer, answer.askedAt > core.now - Self.reliance,
            isOfPresentRun(answer.askedAt, of: member, core)
        else { return .all }
        return answer.filter
    }

    /// A member that has restarted knows nothing of its promises, and has a new link.
    private func isOfPresentRun(_ askedAt: Instant, of member: NodeIndex, _ core: ClusterCore) -> Bool {
        core.nodes[member].outbound.map { core.links[$0].createdAt < askedAt } == true
    }

    // MARK: As a node with subscribers

    func hasPromises(at now: Instant) -> Bool { lastPromiseEnd.isAfter(now) }

    mutating func setOwnFilter(_ filter: ChannelFilter, _ core: inout ClusterCore) {
        guard filter != ownFilter else { return }
        (ownFilter, ownVersion) = (filter, ownVersion + 1)
        for index in core.nodes.indices {
            guard let promise = promises[index], promise.end > core.now else { continue }
            let message = InterestMessage.filter(filter, version: ownVersion, questionTime: promise.questionTime)
            send(message, to: index, or: nil, &core)
        }
    }

    /// Whether no member relies on a filter before this version, which this node has had since `time`.
    func isKnown(_ version: UInt64, since time: Instant, at now: Instant, _ core: ClusterCore) -> Bool {
        assert(version <= ownVersion)
        return now >= time + Self.term
            || core.nodes.indices.allSatisfy { index in
                promises[index].map { $0.end <= now || $0.confirmedVersion >= version } ?? true
            }
    }
}
