// The future events in the order of their time. Events at the same time keep the order in which they were inserted.

internal import ApusProtocol

struct EventQueue<Event> {
    private struct Item: HeapElement {
        let due: Moment
        let number: UInt64
        let event: Event

        func precedes(_ other: Item) -> Bool { (due, number) < (other.due, other.number) }
    }

    private var items = Heap<Item>()
    private var nextNumber: UInt64 = 0

    mutating func insert(_ event: Event, at due: Moment) {
        items.insert(Item(due: due, number: nextNumber, event: event))
        nextNumber += 1
    }

    /// Removes and returns the earliest event; nil if no event is due by `end`.
    mutating func removeFirst(notAfter end: Moment) -> (due: Moment, event: Event)? {
        guard let first = items.first, first.due <= end else { return nil }
        items.remove(at: 0)
        return (first.due, first.event)
    }
}
