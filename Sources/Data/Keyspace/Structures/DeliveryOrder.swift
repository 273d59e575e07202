// An index of a consumer group's pending entries by delivery time. It serves claims for the entries that have been idle
// longest.
//
// Entries that their consumers have released sort by the number of their release (`PendingEntry.stamp`). A group builds
// the index at its first such claim, because the index costs at least 24 bytes for each pending entry.

/// The sort key of a pending entry.
struct Delivery: BitwiseCopyable, Comparable {
    let stamp: Int64
    let id: StreamID

    init(_ entry: PendingEntry) { (stamp, id) = (entry.stamp, entry.id) }

    static func < (one: Delivery, other: Delivery) -> Bool {
        one.stamp != other.stamp ? one.stamp < other.stamp : one.id < other.id
    }
}

enum DeliveryOrder: TreeContent {
    typealias Element = Delivery
    typealias Separator = Delivery

    static func separator(of element: Delivery) -> Delivery { element }
}

extension StreamGroup {
    /// Creates the tree of deliveries if there is none. From now on it is kept up to date.
    func orderDeliveries(memory: Memory) {
        guard deliveries == nil else { return }
        var order = OrderedTree<DeliveryOrder>()
        pending.forEach(in: 0..<pending.count) { entry in
            let delivery = Delivery(entry)
            order.insert(delivery, at: DeliveryOrder.Bound(before: delivery), memory: memory)
        }
        deliveries = order
    }

    /// Updates the order after `entry` has replaced `former`. `former` is nil for a new entry, `entry` is nil after a
    /// removal.
    func noteDelivery(of entry: PendingEntry?, insteadOf former: PendingEntry?, memory: Memory) {
        guard let order = deliveries, entry?.stamp != former?.stamp else { return }
        if let former {
            let place = DeliveryOrder.Bound(after: Delivery(former))
            deliveries?.remove(at: order.path(toLastBefore: place), memory: memory)
        }
        if let entry {
            let delivery = Delivery(entry)
            deliveries?.insert(delivery, at: DeliveryOrder.Bound(before: delivery), memory: memory)
        }
    }

    /// Stops the process if the order does not match the pending entries.
    func checkDeliveries() {
        guard let deliveries else { return }
        deliveries.checkInvariants { $0 < $1 }
        precondition(deliveries.count == pending.count, "the order of deliveries does not contain all pending entries")
        deliveries.forEach(in: 0..<deliveries.count) { delivery in
            precondition(pendingEntry(delivery.id)?.stamp == delivery.stamp, "a delivery has the wrong time")
        }
    }
}
