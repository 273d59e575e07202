// Decides when to repeat the handshake with a member that answers but opens no link to this node.

/// The state for one member. A first handshake needs none: it is an entry of the node table with the flag `handshake`.
struct HandshakeRetry: Sendable {
    /// When the member was added, or when its last link to this node was closed.
    private var withoutInboundSince: Instant
    private var meetSent: Instant?

    init(at now: Instant) { withoutInboundSince = now }

    mutating func noteInboundClosed(at now: Instant) { withoutInboundSince = now }

    mutating func noteMeetSent(at now: Instant) { meetSent = now }

    /// Whether more than `timeout` has passed without a link and without a MEET. The member must have no link to this
    /// node.
    func isDue(after timeout: Duration, at now: Instant) -> Bool {
        now - withoutInboundSince > timeout && meetSent.map { now - $0 > timeout } ?? true
    }
}
