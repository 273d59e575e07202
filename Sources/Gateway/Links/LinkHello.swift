// The first message of a gateway link. The entry node sends it to the port of the cluster bus, in place of a packet.
// So it needs the bus's secret or certificate, and no client can send it.
//
//     "GATEWAY1"   id of the entry node (40 digits)   id of the owner (40 digits)

package import ApusCluster

package struct LinkHello: Equatable {
    /// No packet of the bus begins like this.
    private static let signature = Array("GATEWAY1".utf8)

    package let entry: NodeID
    package let owner: NodeID

    package init(entry: NodeID, owner: NodeID) {
        self.entry = entry
        self.owner = owner
    }

    package init?(_ bytes: [UInt8]) {
        let ids = bytes.dropFirst(Self.signature.count)
        guard bytes.starts(with: Self.signature), ids.count == 2 * NodeID.textLength,
            let entry = NodeID(digits: ids.prefix(NodeID.textLength)),
            let owner = NodeID(digits: ids.suffix(NodeID.textLength))
        else { return nil }
        self.init(entry: entry, owner: owner)
    }

    package var encoded: [UInt8] { Self.signature + entry.description.utf8 + owner.description.utf8 }

    /// Returns the frame with which an owner refuses a link for now.
    package static func refusal(because reason: String) -> [UInt8] {
        Frame.encoded(.close, CloseReason.lost(reason: reason).encoded)
    }
}

/// Proves the secret of the cluster bus on a new link, and then sends the `LinkHello`.
package protocol LinkGreeting: AnyObject {
    var firstBytes: [UInt8] { get }
    /// Whether the hello was sent, so that frames follow.
    var isComplete: Bool { get }
    /// Whether the secrets of this node have changed since, so that the owner may stop trusting the link.
    var isOutdated: Bool { get }
    /// Returns the answer to bytes of the owner; nil if the owner has not proved the secret.
    func answer(to bytes: [UInt8]) -> [UInt8]?
}
