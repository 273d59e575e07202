// Puts the parts of large values into the order in which a file needs them.

internal import ApusEngine
internal import ApusKeyspace

/// The large values of a snapshot that are not written yet, with the parts that have arrived.
///
/// A file contains each value in one piece, so the parts of later values wait until the current one is complete. The
/// nodes of a list also wait for the nodes before them.
struct LargeValueQueue {
    private struct Item {
        let copy: GradualCopy
        /// The parts by their numbers: in a list the position of the first node, otherwise the order of arrival.
        var parts: [Int: CopiedPart] = [:]
        var arrivedCount = 0
        /// The number of the part that is written next.
        var next = 0

        mutating func add(_ part: CopiedPart) {
            parts[copy.value.isOrdered ? part.position : arrivedCount] = part
            arrivedCount += 1
        }

        mutating func takeNext() -> CopiedPart? {
            guard let part = parts.removeValue(forKey: next) else { return nil }
            next += copy.value.isOrdered ? part.count : 1
            return part
        }
    }

    private let snapshot: Snapshot
    private var items: [ObjectIdentifier: Item] = [:]
    private var order: [ObjectIdentifier] = []
    /// The index of the current value in `order`. Nil while small values are written.
    private var current: Int?

    init(of snapshot: Snapshot) { self.snapshot = snapshot }

    mutating func add(_ copy: GradualCopy) {
        items[ObjectIdentifier(copy)] = Item(copy: copy)
        order.append(ObjectIdentifier(copy))
    }

    /// Adds a part, and writes it if its turn has come.
    mutating func add(_ part: CopiedPart, to copy: GradualCopy, _ writer: inout any DataWriter) {
        let name = ObjectIdentifier(copy)
        items[name]?.add(part)
        snapshot.didKeep(part)
        if let current, order[current] == name { writeParts(&writer) }
    }

    /// Begins with the first large value. All small values must have been written.
    mutating func begin(_ writer: inout any DataWriter) {
        current = 0
        beginValue(&writer)
    }

    /// Completes the current value, whose parts have all arrived, and begins with the next one.
    mutating func endValue(_ writer: inout any DataWriter) {
        guard let index = current, let item = items.removeValue(forKey: order[index]) else { return }
        assert(item.parts.isEmpty, "a part of a large value is missing")
        writer.end(item.copy.value)
        current = index + 1
        beginValue(&writer)
    }

    private mutating func beginValue(_ writer: inout any DataWriter) {
        guard let current, current < order.count, let item = items[order[current]] else { return }
        writer.begin(item.copy.value)
        writeParts(&writer)
    }

    private mutating func writeParts(_ writer: inout any DataWriter) {
        guard let current else { return }
        while let part = items[order[current]]?.takeNext(), let value = items[order[current]]?.copy.value {
            writer.write(part, of: value)
            snapshot.didWrite(part)
        }
    }
}
