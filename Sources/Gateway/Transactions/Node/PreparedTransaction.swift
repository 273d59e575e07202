// The keys that one attempt has locked on a node.

public import ApusCluster

public struct PreparedTransaction: Sendable {
    public internal(set) var intent: Intent
    public internal(set) var locks: LockSet
    /// Nil if the intent is logged. Otherwise the prepared transaction counts only under this slot map, and ends by
    /// itself.
    public internal(set) var heldUnder: SlotMap?
    /// In steady milliseconds.
    var start: Int64
    /// When `Recovery` takes over.
    var dueTime: Int64
    /// Until this time, the last step of a script shows that it makes progress, however old it is.
    var aliveUntil = Int64.min
    /// Whether it is among the `StuckLocks`.
    var isStuck = false
    /// The nodes that may have its decision. Empty until the next tick.
    var homeShard: [NodeID] = []
    /// The memory of a script's drafts and effects, or of a run's commands.
    var byteCount = 0
    /// Whether the transaction is a run of a pipeline. A replica or a file does not know that.
    var isRun = false
    /// How much the values of a run may grow.
    var growthByteCount = 0
    /// From this Unix time on, no key of its whole databases expires.
    var firstDelayedExpiry: Int64?
    /// Set while its script is slow.
    var busyText: String?
    /// Whether it is a script that has not voted. Its locks outlast a slot map that changes only other slots.
    var isTentative = false
    /// The map before `heldUnder`, which a worker may still have.
    var formerMap: SlotMap?

    public init(_ intent: Intent, _ locks: LockSet, heldUnder: SlotMap?, at now: Int64, timeoutMilliseconds: Int) {
        self.intent = intent
        self.locks = locks
        self.heldUnder = heldUnder
        start = now
        dueTime = now + Int64(timeoutMilliseconds)
    }

    func looksStuck(at now: Int64) -> Bool {
        now - start >= StuckLocks.ageMilliseconds && now >= aliveUntil || busyText != nil
    }

    var blocker: Blocker { Blocker(homeSlot: heldUnder == nil ? intent.homeSlot : nil, busyText: busyText) }
}
