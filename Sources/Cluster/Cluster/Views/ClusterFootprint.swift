// Counts what a node keeps in memory. The simulator compares the counts with limits.

/// The sizes of a node's main tables and buffers.
public struct ClusterFootprint: Equatable, Sendable {
    public var nodes = 0
    /// The number of nodes in handshake. Any peer can add one by sending a MEET.
    public var handshakes = 0
    public var links = 0
    public var failureReports = 0
    public var forgotten = 0
    /// The bytes of incomplete packets.
    public var unreadBytes = 0
}
