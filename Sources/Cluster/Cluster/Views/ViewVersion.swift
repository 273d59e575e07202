// Supports caching the replies to CLUSTER SLOTS, SHARDS and NODES, which are called views here.

/// The version of what a view shows. On one node, equal versions mean equal views, except for the `NodeTimes` in
/// CLUSTER NODES.
public struct ViewVersion: Equatable, Sendable {
    /// Counts changes of roles, slots, addresses, failures, epochs and the configuration.
    let structure: UInt64
    /// Counts added, removed and renamed nodes, including those in handshake.
    let membership: UInt64
    /// Counts changes of replication offsets, 0 for views that do not show them.
    let offsets: UInt64
}

/// Caches the lines of CLUSTER NODES. Only the times, epochs and link states are formatted again for each reply.
///
/// With a thousand nodes, heartbeats change a time every few milliseconds, but rarely slots, addresses or flags.
public struct NodesTextCache: Sendable {
    private struct Line {
        let index: NodeIndex
        let head: String
        let tail: String
    }

    private var version: ViewVersion?
    private var client: ClientView?
    private var lines: [Line] = []

    public init() {}

    /// The same text as `ClusterState.nodesText(for:)`.
    public mutating func text(of state: ClusterState, for client: ClientView) -> String {
        guard let version = state.viewVersion(offsets: false) else { return state.nodesText(for: client) }
        if version != self.version || client != self.client {
            (self.version, self.client) = (version, client)
            lines = state.nodes.indices.map { index in
                let entry = state.core.entry(for: index)
                return Line(
                    index: index,
                    head: entry.head(address: state.address(of: index, for: client)),
                    tail: entry.tail
                )
            }
        }
        var text = ""
        text.reserveCapacity(lines.count * 160)
        for line in lines {
            text += line.head
            text += state.core.times(of: line.index).text
            text += line.tail
            text += "\n"
        }
        return text
    }
}
