// The keys that one attempt has reserved on a node.

public import ApusCluster

public struct Reservation: Sendable {
    public let intent: Intent
    public let footprint: Footprint
    /// Nil if the intent is logged. Otherwise the reservation counts only under this slot map, and ends by itself.
    public let heldUnder: SlotMap?
    /// In steady milliseconds.
    let start: Int64
    /// When `Recovery` takes over.
    var dueTime: Int64

    public init(_ intent: Intent, _ footprint: Footprint, heldUnder: SlotMap?, at now: Int64, patience: Int) {
        (self.intent, self.footprint, self.heldUnder) = (intent, footprint, heldUnder)
        (start, dueTime) = (now, now + Int64(patience))
    }
}
