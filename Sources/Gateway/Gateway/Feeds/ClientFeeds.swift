// All that a client of the gateway gets from other nodes besides replies: messages, lines of MONITOR, and invalidations.
//
// The reply to SUBSCRIBE, MONITOR or CLIENT TRACKING waits until the members know, but the client's next requests do
// not. Clients such as Celery send many SUBSCRIBEs without waiting, and expect them to overtake the work that they
// start on other connections.

internal import ApusCluster
internal import ApusEngine
internal import ApusTransactions

/// Memory: its forwarder owns it. Thread: the worker's.
final class ClientFeeds {
    /// A member that takes longer gets the change later.
    private static let patienceMilliseconds: Int64 = 1000

    /// Nil unless the client tracks keys.
    private(set) var tracking: TrackingRelay?
    @safe private unowned(unsafe) let client: Forwarder
    private let mirror = SessionMirror()
    /// `Broker.changeCount` after the client's last change of subscriptions, until the members have confirmed it.
    private var awaitedSerial: Int?
    private var deadline: Int64?
    private var isReplying = false

    init(_ client: Forwarder) { self.client = client }

    var holdsOutput: Bool { deadline != nil || isReplying }

    // MARK: Changes

    func subscriptionDidChange(_ topic: Topic, isOn: Bool) {
        client.gateway.changeSubscriptions { $0.change(topic, isOn: isOn) }
        mirror.change(topic, isOn: isOn)
        awaitedSerial = client.gateway.executor.broker.changeCount
        holdOutput()
    }

    func setMonitoring(_ isOn: Bool) {
        mirror.isMonitor = isOn
        mirror.linksDidChange()
        holdOutput()
    }

    func trackingDidChange() {
        guard let options = client.session.tracking else { return tracking.take()?.close() ?? () }
        tracking = tracking ?? TrackingRelay(client.gateway.cachedKeyBudget)
        tracking?.optionsDidChange(options)
        if options.options.contains(.broadcast) || options.targetNode != nil { holdOutput() }
    }

    func linksDidChange() {
        mirror.linksDidChange()
        tracking?.linksDidChange()
        client.alert()
    }

    /// The invalidations for a client's own changes must leave together with their replies, at the next `advance`.
    func willReply() {
        tracking?.didReply()
        isReplying = tracking != nil
    }

    func close() {
        mirror.close()
        tracking.take()?.close()
        client.gateway.subscriptions?.forget(client)
    }

    private func holdOutput() {
        deadline = deadline ?? client.gateway.now + Self.patienceMilliseconds
        client.alert()
    }

    // MARK: Turns

    /// - Parameter awaitsData: whether replies with data may be on their way.
    func advance(awaitsData: Bool) {
        mirror.advance(client)
        tracking?.advance(client, mayHaveOldValues: awaitsData, isStarting: deadline != nil)
        let (gateway, wasHeld) = (client.gateway, holdsOutput)
        isReplying = false
        if let deadline {
            if gateway.now < deadline, gateway.topology.map.members.contains(where: isAwaited) {
                return client.wake(at: min(deadline, gateway.now + 10))
            }
            (self.deadline, awaitedSerial) = (nil, nil)
            if tracking != nil { client.alert() }
        }
        if wasHeld { gateway.host.sendOutput(of: client.session) }
    }

    private func isAwaited(_ member: SlotMap.Member) -> Bool {
        var isAwaited = mirror.awaits(member, client.session) || tracking?.awaits(member, client) == true
        if let awaitedSerial, !isAwaited, member.index != .myself, !member.lacks(.clusterView) {
            isAwaited = client.gateway.subscriptions?.isAwaited(awaitedSerial, from: member.id, by: client) == true
        }
        guard isAwaited else { return false }
        let link = client.gateway.link(to: member)
        return !link.hasFailed && !link.isSilent
    }
}
