// The future events in the order of their time. Events at the same time keep the order in which they were inserted.

/// A binary heap.
struct EventQueue<Event> {
    private struct Item {
        let due: Moment
        let number: UInt64
        let event: Event

        func precedes(_ other: Item) -> Bool { (due, number) < (other.due, other.number) }
    }

    private var items: [Item] = []
    private var nextNumber: UInt64 = 0

    mutating func insert(_ event: Event, at due: Moment) {
        items.append(Item(due: due, number: nextNumber, event: event))
        nextNumber += 1
        var child = items.count - 1
        while child > 0, items[child].precedes(items[(child - 1) / 2]) {
            items.swapAt(child, (child - 1) / 2)
            child = (child - 1) / 2
        }
    }

    /// Removes and returns the earliest event; nil if no event is due by `end`.
    mutating func removeFirst(notAfter end: Moment) -> (due: Moment, event: Event)? {
        guard let first = items.first, first.due <= end else { return nil }
        let last = items.removeLast()
        if !items.isEmpty {
            items[0] = last
            siftDown()
        }
        return (first.due, first.event)
    }

    private mutating func siftDown() {
        var parent = 0
        while true {
            var child = 2 * parent + 1
            if child + 1 < items.count, items[child + 1].precedes(items[child]) { child += 1 }
            guard child < items.count, items[child].precedes(items[parent]) else { return }
            items.swapAt(parent, child)
            parent = child
        }
    }
}
