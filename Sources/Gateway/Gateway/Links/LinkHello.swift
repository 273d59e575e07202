// The first message of a gateway link. The entry node sends it to the port of the cluster bus, in place of a packet.
// So it needs the bus's secret or certificate, and no client can send it.
//
//     "GATEWAY1"   id of the entry node (40 digits)   id of the owner (40 digits)
//
// After "GATEWAY2", which needs `ClusterFeature.signedLinks`, both ends go on signing their bytes.

package import ApusCluster

package struct LinkHello: Equatable {
    /// No packet of the bus begins like this.
    private static func signature(isSigned: Bool) -> [UInt8] { Array((isSigned ? "GATEWAY2" : "GATEWAY1").utf8) }

    package let entry: NodeID
    package let owner: NodeID
    package let isSigned: Bool

    package init(entry: NodeID, owner: NodeID, isSigned: Bool = false) {
        self.entry = entry
        self.owner = owner
        self.isSigned = isSigned
    }

    package init?(_ bytes: [UInt8]) {
        let isSigned = bytes.starts(with: Self.signature(isSigned: true))
        let signature = Self.signature(isSigned: isSigned)
        let ids = bytes.dropFirst(signature.count)
        guard bytes.starts(with: signature), ids.count == 2 * NodeID.textLength,
            let entry = NodeID(digits: ids.prefix(NodeID.textLength)),
            let owner = NodeID(digits: ids.suffix(NodeID.textLength))
        else { return nil }
        self.init(entry: entry, owner: owner, isSigned: isSigned)
    }

    package var encoded: [UInt8] {
        Self.signature(isSigned: isSigned) + entry.description.utf8 + owner.description.utf8
    }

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
    /// Whether a new link would be greeted differently, for example because the secret has changed.
    var isOutdated: Bool { get }
    /// Whether the certificate of the owner is that of a member. Known when its first frame has arrived.
    var isOwnerTrusted: Bool { get }
    /// Returns the answer to bytes of the owner; nil if the owner has not proved the secret.
    func answer(to bytes: [UInt8]) -> [UInt8]?
    /// Returns a connection that wraps the present one from the hello on; nil if the frames travel as they are.
    func connectionForFrames() -> (any LinkConnection)?
}
