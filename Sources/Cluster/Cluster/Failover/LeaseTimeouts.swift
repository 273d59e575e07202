// Keeps leases safe while the members have different node timeouts (docs/internals/lease.md, "Different timeouts").
//
// Each PING names the timeout of its sender. The receiver keeps its promises to that node at least so long, and its PONG
// confirms that. A primary counts only the contacts of members that have confirmed the timeout of its lease.

/// The facts that must outlast a restart. They are pairs of a line `vars` in nodes.conf, which other servers skip.
struct TimeoutRecord: Equatable, Sendable {
    /// The timeout of this node's lease. It rises to the node timeout only when all members have confirmed that.
    var lease: Duration?
    /// The longest one that a member had. It applies to the members that have named none since the start.
    var longest: Duration?

    /// The default of the directive. A node of Apus 1.3 names no timeout, and is assumed to have at most this one.
    static let unnamed = Duration.seconds(15)

    /// The pairs, each with a leading space.
    var text: String {
        [("leaseTimeout", lease), ("longestNodeTimeout", longest)]
            .compactMap { name, time in time.map { " \(name) \($0.wholeMilliseconds)" } }.joined()
    }

    /// Adds a pair, and ignores unknown names. Returns false if the value is invalid.
    mutating func read(_ name: Substring, _ value: Substring) -> Bool {
        guard name == "leaseTimeout" || name == "longestNodeTimeout" else { return true }
        guard let time = UInt64(value).flatMap(Duration.init(timeoutMilliseconds:)) else { return false }
        if name == "leaseTimeout" { lease = time } else { longest = time }
        return true
    }
}

extension ClusterCore {
    // MARK: As a primary

    /// The node timeout on which the lease of this node rests.
    var leaseTimeout: Duration { min(nodeTimeout, max(timeouts.lease ?? nodeTimeout, Lease.leastNodeTimeout)) }

    /// Whether an answer of the member promises the whole `leaseTimeout`. An older version promises its own timeout.
    func hasConfirmedTimeout(_ index: NodeIndex) -> Bool {
        !readsTimeouts(index) || nodes[index].leaseTimes.confirmed?.timeout ?? .zero >= leaseTimeout
    }

    /// A member that cannot save a longer timeout learns of it later.
    func timeoutToName(to index: NodeIndex) -> Duration { nodes[index].canSave ? nodeTimeout : leaseTimeout }

    func readsTimeouts(_ index: NodeIndex) -> Bool {
        nodes[index].reported.featureLevel?.supports(.namedTimeouts) == true
    }

    /// The member has answered this PING.
    mutating func noteConfirmation(of ping: UnansweredPing, by index: NodeIndex) {
        guard let timeout = ping.namedTimeout, nodes[index].leaseTimes.confirmed?.timeout != timeout else { return }
        nodes[index].leaseTimes.confirmed = (timeout, ping.sent)
    }

    /// The configuration has another node timeout. A lower one applies to the lease at once.
    ///
    /// - Parameter former: `leaseTimeout` before that.
    mutating func nodeTimeoutDidChange(formerLeaseTimeout former: Duration) {
        timeouts.lease = min(former, nodeTimeout)
        // The old contacts are promised for longer. If they only counted for the new timeout, the lease could end now.
        for index in nodes.indices where leaseTimeout < former && readsTimeouts(index) {
            nodes[index].leaseTimes.contactedAt = nodes[index].leaseTimes.contactedAt.map {
                min(now, $0 + (Lease.duration(nodeTimeout: former) - Lease.duration(nodeTimeout: leaseTimeout)))
            }
        }
        schedule(.save)
    }

    mutating func nameTimeoutToAll() {
        for index in nodes.indices where readsTimeouts(index) && index != .myself {
            if let link = nodes[index].outbound, links[link].isConnected { sendShortPing(on: link) }
        }
    }

    /// Even a member that is no voter must know the longer timeout first, because it could take the place of one.
    mutating func raiseLeaseTimeoutIfConfirmed() {
        let former = leaseTimeout
        guard former < nodeTimeout, standing.canSave else { return }
        let isConfirmed = nodes.indices.allSatisfy { index in
            index == .myself || nodes[index].isInHandshake
                || nodes[index].reported.featureLevel?.supports(.namedTimeouts) == false
                || nodes[index].leaseTimes.confirmed?.timeout == nodeTimeout
        }
        guard isConfirmed else { return }
        timeouts.lease = nodeTimeout
        // A contact from before the confirmation must end when it would have.
        let gain = Lease.duration(nodeTimeout: nodeTimeout) - Lease.duration(nodeTimeout: former)
        for index in nodes.indices {
            guard let contact = nodes[index].leaseTimes.contactedAt, let confirmed = nodes[index].leaseTimes.confirmed,
                contact <= confirmed.since
            else { continue }
            nodes[index].leaseTimes.contactedAt = contact - gain
            if let link = nodes[index].outbound, links[link].isConnected { sendShortPing(on: link) }
        }
        schedule(.save)
    }

    // MARK: As a voter

    /// How long after a contact this node votes for no successor of the member.
    func promiseDuration(to index: NodeIndex) -> Duration {
        max(nodeTimeout, assumedTimeout(of: index) ?? longestTimeout ?? .zero)
    }

    /// Must precede the answer to the PING that has named `timeout`.
    mutating func noteNamed(_ timeout: Duration, by index: NodeIndex) {
        guard nodes[index].leaseTimes.named != timeout else { return }
        let (former, longest) = (promiseDuration(to: index), longestTimeout)
        let wasNamed = nodes[index].leaseTimes.named != nil
        nodes[index].leaseTimes.named = timeout
        // The member lets its old contacts count for longer, as in `nodeTimeoutDidChange`.
        if wasNamed, case let loss = former - timeout, loss > .zero {
            nodes[index].leaseTimes.backedAt = min(now, (nodes[index].leaseTimes.backedAt ?? epochs.votesSince) + loss)
        }
        if longestTimeout != longest { schedule(timeout > longest ?? .zero ? .durableSave : .save) }
    }

    /// Nil if the member has not named one since the start, although it may do so.
    private func assumedTimeout(of index: NodeIndex) -> Duration? {
        guard nodes[index].reported.featureLevel?.supports(.namedTimeouts) == false else {
            return nodes[index].leaseTimes.named
        }
        // Redis and Valkey have no lease.
        return nodes[index].hasIdentity ? TimeoutRecord.unnamed : .zero
    }

    private var longestTimeout: Duration? {
        nodes.indices.lazy.filter { $0 != .myself && !nodes[$0].isInHandshake }
            .compactMap { assumedTimeout(of: $0) ?? timeouts.longest }.max()
    }

    // MARK: nodes.conf

    /// Empty while this node is alone.
    var timeoutRecord: TimeoutRecord {
        hasOtherMembers ? TimeoutRecord(lease: leaseTimeout, longest: longestTimeout ?? .zero) : TimeoutRecord()
    }

    /// The file of an older version has no record.
    mutating func restore(_ record: TimeoutRecord) {
        timeouts = record
        if hasOtherMembers, record.longest == nil { timeouts.longest = TimeoutRecord.unnamed }
    }
}

extension PingExtension {
    private static let nodeTimeoutType: UInt16 = 0x4154

    /// It needs `ClusterFeature.namedTimeouts`.
    static func nodeTimeout(_ timeout: Duration) -> PingExtension {
        let number = UInt64(clamping: timeout.wholeMilliseconds)
        return .unknown(
            type: nodeTimeoutType,
            content: (0..<8).map { UInt8(truncatingIfNeeded: number >> (56 - 8 * $0)) }
        )
    }

    var nodeTimeout: Duration? {
        guard case .unknown(Self.nodeTimeoutType, let content) = self, content.count == 8 else { return nil }
        return Duration(timeoutMilliseconds: content.reduce(0) { $0 << 8 | UInt64($1) })
    }
}

extension Duration {
    /// Nil beyond the bound of `ClusterConfiguration`.
    fileprivate init?(timeoutMilliseconds count: UInt64) {
        guard count <= 1 << 40 else { return nil }
        self = .milliseconds(count)
    }
}
