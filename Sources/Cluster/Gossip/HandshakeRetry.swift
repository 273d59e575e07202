// Decides when to send another MEET to a known node that answers, but opens no link to this node.

/// The retry state for one member of the cluster. The first handshake does not use it.
struct HandshakeRetry: Sendable {
    /// When the member was added, or when its last link to this node was closed.
    private var withoutInboundSince: Instant
    private var meetSent: Instant?

    init(at now: Instant) { withoutInboundSince = now }

    mutating func noteInboundClosed(at now: Instant) { withoutInboundSince = now }

    mutating func noteMeetSent(at now: Instant) { meetSent = now }

    /// Whether more than `timeout` has passed both since the last inbound link and since the last MEET. Call this only
    /// while the member has no inbound link.
    func isDue(after timeout: Duration, at now: Instant) -> Bool {
        now - withoutInboundSince > timeout && meetSent.map { now - $0 > timeout } ?? true
    }
}
