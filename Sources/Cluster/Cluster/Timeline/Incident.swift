// Something that has happened in the cluster, as one node has seen it. CLUSTER EVENTS and the console show incidents.

/// Heartbeats between members are no incidents.
public struct Incident: Equatable, Sendable {
    public enum Kind: String, Sendable {
        /// `node` has sent this packet of a handshake to `address`.
        case meet, ping
        /// `node`, at `address`, has answered the handshake of `other`.
        case pong
        /// `node` has become a member, or is none any more.
        case joined, removed
        /// `node` is silent (PFAIL), is declared dead (FAIL), or answers again.
        case suspected, failed, recovered
        /// `node` asks for votes to replace `other`.
        case election
        /// `node` votes for `other`.
        case vote
        /// `node` has replaced the primary `other`.
        case promoted
        /// `node` has become a replica of `other`.
        case following
        /// `slots` are on their way from `node` to `other`, have arrived, or stay because the move has failed.
        case moving, moved, stayed
        /// `node` serves clients again, or has stopped to because the cluster is down.
        case up, down
        /// `text` is a sentence for the operator.
        case note
    }

    public let kind: Kind
    public let node: NodeID
    public let other: NodeID?
    public let address: String
    public internal(set) var slots: SlotSet
    public let text: String

    public init(
        _ kind: Kind,
        node: NodeID,
        other: NodeID? = nil,
        address: String = "",
        slots: SlotSet = SlotSet(),
        text: String = ""
    ) {
        (self.kind, self.node, self.other, self.address, self.slots, self.text) = (
            kind, node, other, address, slots, text
        )
    }
}
