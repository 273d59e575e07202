// The facts that a node has told about itself, beyond its address, role and slots. They are not saved.

internal import ApusProtocol

package struct SelfReport: Sendable {
    /// The lasting flags in the node's last header; nil before its first packet.
    var handOverFlags: HandOverFlags?
    /// The config epoch in which the node has last announced `HandOverFlags.yields`.
    var yieldEpoch: UInt64?
    /// Nil before its first packet.
    package internal(set) var featureLevel: FeatureLevel?
    /// Whether the node's last header has shown fewer databases than a gateway has by default.
    var lacksGatewayDatabases = false
    /// Nil before its first heartbeat that tells.
    var placement: PlacementReport?
    /// The node's `cache-databases`; empty until it tells.
    var caches: DatabaseMask = []
    /// Whether the node has keys; nil if it has not told.
    var holdsKeys: Bool?
    /// Whether the node takes part in CLUSTER EVERYWHERE; nil before its first packet.
    package internal(set) var sharesState: Bool?
    /// The node's last message about the voters.
    var rollMessage: RollMessage?
    /// Nil if the node has not told during the last seconds, which a fit one does only for a sick primary.
    var fitness: Fitness?
    /// The secret in the node's last heartbeat; nil unless the node runs Redis 8.
    var internalSecret: InternalSecret?
}
