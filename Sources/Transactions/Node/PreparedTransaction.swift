// The keys that one attempt has locked on a node.

public import ApusCluster

public struct PreparedTransaction: Sendable {
    public let intent: Intent
    public let locks: LockSet
    /// Nil if the intent is logged. Otherwise the prepared transaction counts only under this slot map, and ends by
    /// itself.
    public let heldUnder: SlotMap?
    /// In steady milliseconds.
    let start: Int64
    /// When `Recovery` takes over.
    var dueTime: Int64
    /// Whether it is among the `StuckLocks`.
    var isStuck = false
    /// The nodes that may have its decision. Empty until the next tick.
    var homeShard: [NodeID] = []

    public init(_ intent: Intent, _ locks: LockSet, heldUnder: SlotMap?, at now: Int64, timeoutMilliseconds: Int) {
        self.intent = intent
        self.locks = locks
        self.heldUnder = heldUnder
        start = now
        dueTime = now + Int64(timeoutMilliseconds)
    }

    var blocker: Blocker { Blocker(homeSlot: heldUnder == nil ? intent.homeSlot : nil) }
}
