// The state of a member that no longer confirms writes: a new node has its address, or it cannot be elected.

package struct Succession: Sendable {
    /// How this replica learns that it has all changes that the member has confirmed.
    enum Coverage: Equatable, Sendable {
        /// The primary's answer to a PING after this time names an offset that the member has not confirmed.
        case asking(after: Instant)
        case needs(offset: UInt64)
        case complete
    }

    /// The address of an occupant that is still to be asked to join, and when it has answered there.
    struct Invitation: Sendable {
        let ip: String
        let port: UInt16
        let busPort: UInt16
        let since: Instant
    }

    /// A process without files that has answered at the member's address.
    var occupant: NodeID?
    var invitation: Invitation?
    /// That process, when it has joined the cluster. The member's files then count as lost, until it sends a packet.
    package internal(set) var successor: NodeID?
    var coverage: Coverage?
}
