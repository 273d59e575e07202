// How much of its shard's data a node has. Elections compare positions, so that the winner has all acknowledged writes.

struct CopyPosition: Equatable, Sendable {
    enum Standing: String, Sendable {
        /// The node has not copied a primary of this shard.
        case empty
        /// The node is loading its files, or has deleted its data for a snapshot.
        case loading
        /// The node has loaded its files. They may lack changes that it has confirmed.
        case restarted
        /// The node has all changes that it has confirmed.
        case intact
    }

    var standing: Standing
    /// The beginning of the replication ID to which `offset` belongs.
    var history: UInt64 = 0
    /// A config epoch of the primary that has made the last changes. Known only for an intact position.
    var epoch: UInt64 = 0
    var offset: UInt64 = 0

    var hasData: Bool { standing == .restarted || standing == .intact }
    /// Whether the node may have confirmed changes that it does not have.
    var mayLackConfirmedChanges: Bool { standing == .loading || standing == .restarted }

    /// Whether this node may have acknowledged changes that the node at `other` lacks.
    ///
    /// A former primary can have a greater offset than the replicas of its successor, with changes that nobody has
    /// confirmed. So offsets are compared only within one history, or if nothing else is known.
    func isAhead(of other: CopyPosition) -> Bool {
        guard hasData else { return false }
        guard other.hasData else { return true }
        if history == other.history { return offset > other.offset }
        if standing != other.standing { return standing == .intact }
        return (epoch, offset) > (other.epoch, other.offset)
    }

    /// Whether this node has more changes than the node at `other`, if none needs a confirmation.
    ///
    /// A primary then goes on alone, so an intact replica may have missed whole histories. Each history continues the
    /// offsets of the one before.
    func hasMore(than other: CopyPosition) -> Bool {
        let areComparable = hasData && other.hasData && history != 0 && other.history != 0
        return areComparable && standing != other.standing ? offset > other.offset : isAhead(of: other)
    }
}
